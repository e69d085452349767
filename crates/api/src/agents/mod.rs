//! The agent service: queries about the fleet, and operator actions on agents.

mod addons;
mod archive;
mod bridge;
mod changes;
mod counts;
mod detail;
mod drift;
mod filter;
mod find;
mod flows;
mod groups;
mod page;
mod pipeline;
mod replay;
mod search;
mod show;
mod summary;
mod top;
mod uncollected;

use control::ops::{agents, ownership};
use fleet::governance::actor::Act;
use partition::chain;
use partition::client::agents::GetRecord;
use proto::api::agent_service_server::AgentService;
use proto::api::{self, ChangedAgents};
use tonic::{Request, Response, Status};

use super::errors::no_agent;
use super::operations::status;
use super::watch::Watch;
use super::{Api, check_text_length, heavy, redaction, teams};
use crate::Reply;

const HISTORY_PAGE_DEFAULT: usize = 100;

#[tonic::async_trait]
impl AgentService for Api {
    async fn list_agents(
        &self,
        request: Request<api::ListAgentsRequest>,
    ) -> Reply<api::ListAgentsResponse> {
        let mut page = self.scan_fleet(&request, Api::page).await?.into_inner();
        if Api::hides_secrets(&request) {
            page = redaction::redacted(page, redaction::hide_in_list).await?;
        }
        Ok(Response::new(page))
    }

    async fn list_attribute_keys(
        &self,
        request: Request<api::ListAttributeKeysRequest>,
    ) -> Reply<api::ListAttributeKeysResponse> {
        self.scan_fleet(&request, Api::attribute_keys).await
    }

    async fn get_status(&self, request: Request<api::GetStatusRequest>) -> Reply<api::FleetStatus> {
        let teams = self.operator(&request, Act::Read)?.0.teams;
        let status = self.status(request.get_ref(), teams.as_ref());
        Ok(Response::new(status.await))
    }

    async fn get_fleet_summary(
        &self,
        request: Request<api::GetFleetSummaryRequest>,
    ) -> Reply<api::FleetSummary> {
        self.sum_fleet(&request, Api::fleet_summary).await
    }

    type WatchFleetStream = Watch<api::FleetSummary>;

    async fn watch_fleet(
        &self,
        request: Request<api::WatchFleetRequest>,
    ) -> Reply<Self::WatchFleetStream> {
        self.require(&request, Act::Read)?;
        let read = |api: Api| async move {
            let all = api::GetFleetSummaryRequest::default();
            let read = heavy::sum(|| api.partial(|| api.fleet_summary(&all)));
            api.reads.get(&all, read).await
        };
        self.changes(read).map(Response::new)
    }

    async fn group_agents(
        &self,
        request: Request<api::GroupAgentsRequest>,
    ) -> Reply<api::GroupAgentsResponse> {
        let mut groups = self.sum_fleet(&request, Api::groups).await?.into_inner();
        if Api::hides_secrets(&request) {
            groups = redaction::redacted(groups, redaction::hide_in_groups).await?;
        }
        Ok(Response::new(groups))
    }

    async fn list_errors(
        &self,
        request: Request<api::ListErrorsRequest>,
    ) -> Reply<api::ListErrorsResponse> {
        self.sum_fleet(&request, Api::errors).await
    }

    async fn get_agent(&self, request: Request<api::GetAgentRequest>) -> Reply<api::AgentDetail> {
        self.require(&request, Act::Read)?;
        let (hides_secrets, caller) = (Api::hides_secrets(&request), self.caller(&request)?);
        let request = request.into_inner();
        let (partition, uid) = self.find_to_read(&request.uid)?;
        let stored = self.node.client(partition).query(&GetRecord(uid))??;
        let (_, agent) = stored.ok_or_else(|| no_agent(uid))?;
        let mut detail = match request.only_agent {
            true => self.only_agent((partition, uid))?,
            false => self.detail((partition, uid), &agent)?,
        };
        if !request.why.is_empty() {
            detail.why = self.role_matches((partition, uid), &request.why)?;
        }
        let is_foreign = agent.delivery.as_ref().is_some_and(|delivered| {
            let documents = self.node.control.read();
            !teams::reads_secrets_of(&documents, &caller, &delivered.family, delivered.revision)
        });
        if hides_secrets || is_foreign {
            let documents = self.node.control.shared();
            let hide = move |detail: &mut _| redaction::hide_in_agent(detail, &documents);
            detail = redaction::redacted(detail, hide).await?;
        } else if caller.grants.fleet_role(Act::ReadSecrets).is_none() {
            detail = redaction::redacted(detail, redaction::hide_in_overlays).await?;
        }
        Ok(Response::new(detail))
    }

    async fn agent_history(
        &self,
        request: Request<api::AgentHistoryRequest>,
    ) -> Reply<api::AgentHistoryResponse> {
        let caller = self.operator(&request, Act::Read)?.0;
        let request = request.into_inner();
        let (partition, uid) = self.find_to_read(&request.uid)?;
        let limit = match request.limit {
            0 => HISTORY_PAGE_DEFAULT,
            limit => limit as usize,
        };
        let (transitions, next_page_token) = heavy::run(|| {
            self.history(
                (partition, uid),
                (limit, &request.page_token),
                Some(&caller),
            )
        })?;
        Ok(Response::new(api::AgentHistoryResponse {
            uid: uid.to_string(),
            transitions,
            next_page_token,
        }))
    }

    async fn label_agents(
        &self,
        request: Request<api::LabelAgentsRequest>,
    ) -> Reply<ChangedAgents> {
        let operator = self.operator(&request, Act::ManageAgents)?;
        let request = request.get_ref();
        agents::check_labels(request).map_err(status)?;
        let selected = self.resolve_targets(&request.uids, &request.selector)?;
        let changed = agents::label(&self.node, &selected, request, &operator, teams::team_of);
        changed.await.map(Response::new).map_err(status)
    }

    async fn restart_agents(
        &self,
        request: Request<api::RestartAgentsRequest>,
    ) -> Reply<ChangedAgents> {
        let operator = self.operator(&request, Act::ManageAgents)?;
        let request = request.get_ref();
        let selected = self.resolve_targets(&request.uids, &request.selector)?;
        let changed = control::ops::restart(&self.node, &selected, request, &operator);
        changed.await.map(Response::new).map_err(status)
    }

    async fn forget_agent(
        &self,
        request: Request<api::ForgetAgentRequest>,
    ) -> Reply<ChangedAgents> {
        let operator = self.operator(&request, Act::ManageAgents)?;
        let request = request.get_ref();
        let agent = self.find(&request.uid)?;
        let forgotten = agents::forget(&self.node, agent, &operator, &request.idempotency_key);
        forgotten.await.map_err(status)?;
        Ok(Response::new(ChangedAgents {
            changed: 1,
            ..ChangedAgents::default()
        }))
    }

    async fn forget_agents(
        &self,
        request: Request<api::ForgetAgentsRequest>,
    ) -> Reply<ChangedAgents> {
        let operator = self.operator(&request, Act::ManageAgents)?;
        let request = request.get_ref();
        if request.selector.trim().is_empty() && request.state.is_empty() {
            return Err(Status::invalid_argument(
                "no agents selected: give a selector, a state such as `absent`, or both",
            ));
        }
        let selected =
            self.matching_versions(self.filter(&request.selector, "", &request.state)?)?;
        let changed = agents::forget_all(&self.node, selected, &operator, &request.idempotency_key);
        Ok(Response::new(changed.await))
    }

    async fn retry_agents(
        &self,
        request: Request<api::RetryAgentsRequest>,
    ) -> Reply<ChangedAgents> {
        let actor = self.require(&request, Act::ManageAgents)?;
        let request = request.get_ref();
        let selected = self.resolve_targets(&request.uids, &request.selector)?;
        let changed = agents::retry(&self.node, &selected, &actor, &request.idempotency_key);
        Ok(Response::new(changed.await))
    }

    async fn resolve_owner(
        &self,
        request: Request<api::ResolveOwnerRequest>,
    ) -> Reply<ChangedAgents> {
        let operator = self.operator(&request, Act::ManageAgents)?;
        let request = request.get_ref();
        check_text_length("reason", &request.reason)?;
        let unreadable = ownership::sync(&self.node).await.map_err(status)?;
        let selected = self.resolve_targets(&request.uids, &request.selector)?;
        let selected = (selected.as_slice(), unreadable);
        let changed = agents::resolve(&self.node, selected, request, &operator, teams::team_of);
        changed.await.map(Response::new).map_err(status)
    }

    async fn stop_collectors(
        &self,
        request: Request<api::StopCollectorsRequest>,
    ) -> Reply<ChangedAgents> {
        let actor = self.require(&request, Act::StopCollectors)?;
        let request = request.get_ref();
        agents::check_stop(request).map_err(status)?;
        let selected = self.resolve_targets(&request.uids, &request.selector)?;
        let changed = agents::stop_or_start(&self.node, &selected, request, &actor);
        Ok(Response::new(changed.await))
    }

    async fn agents_at(
        &self,
        request: Request<api::AgentsAtRequest>,
    ) -> Reply<api::AgentsAtResponse> {
        self.require(&request, Act::Read)?;
        let api = self.clone();
        let request = request.into_inner();
        // Reading many histories would block a runtime thread that serves agents.
        let found =
            tokio::task::spawn_blocking(move || api.node.complete(|| api.replay_agents(&request)))
                .await;
        let found = found.map_err(|error| Status::internal(chain(&error)))?;
        Ok(Response::new(found??))
    }
}
