//! The fleet as it is: questions about it, and what a person may do to an agent.

mod bridge;
mod counts;
mod drifted;
mod filter;
mod find;
mod forget;
mod groups;
mod guards;
mod moment;
mod owner;
mod page;
mod show;
mod summary;
mod top;

use std::collections::BTreeMap;

use fleet::governance::actor::Act;
use fleet::governance::grants::TEAM_LABEL;
use futures::StreamExt;
use guards::Guards;
use partition::client::agents::{GetRecord, HasDone};
use partition::client::{Located, StoreError, Unreadable};
use partition::ledger::{act, now_ms, once};
use partition::{Decided, chain, merge};
use proto::api::agent_service_server::AgentService;
use proto::api::{self, ChangedAgents};
use proto::opamp::AgentCapabilities;
use proto::store;
use tonic::{Request, Response, Status};

use super::watch::Watch;
use super::{Api, heavy, secrets, short, teams};

const HISTORY: usize = 100;

/// Changes of agents that one call has under way.
const CHANGES: usize = 256;

const NOT_OURS_TO_STOP: &str =
    "no config was ever delivered to it: stop it on its host, or add it to a family first";

const NO_RESTARTS: &str =
    "it does not accept restart commands: set accepts_restart_command in its supervisor";

/// A person's order to agents, for the audit chain.
struct Order<'a> {
    actor: &'a str,
    action: &'a str,
    detail: &'a str,
    /// Of the call; empty: none.
    key: &'a str,
}

/// What an order makes of an agent.
struct Change {
    transition: store::Transition,
    /// For the audit chain.
    detail: String,
    /// For who gave the order; empty: that it is changed.
    words: String,
}

/// Why an agent is left as it is.
struct Left(String);

impl From<partition::Error> for Left {
    fn from(error: partition::Error) -> Self {
        Left(chain(&error))
    }
}

impl From<Unreadable> for Left {
    fn from(error: Unreadable) -> Self {
        Left(error.to_string())
    }
}

impl From<StoreError> for Left {
    fn from(error: StoreError) -> Self {
        Left(chain(&error))
    }
}

impl Api {
    /// Changes each of these agents, once for each key, and has their gateways ask what follows; `Err` from the
    /// closure names why one is left as it is.
    async fn change_each(
        &self,
        uids: &[Located],
        order: Order<'_>,
        change: impl Fn(&mut store::Agent) -> Result<Option<store::Transition>, String> + Sync,
    ) -> ChangedAgents {
        let detail = order.detail;
        self.decide_each(uids, order, |_, agent| {
            Ok(change(agent)?.map(|transition| Change {
                transition,
                detail: detail.to_owned(),
                words: String::new(),
            }))
        })
        .await
    }

    /// As [`Api::change_each`], where each agent's own record decides what is said of it.
    async fn decide_each(
        &self,
        uids: &[Located],
        order: Order<'_>,
        decide: impl Fn(Located, &mut store::Agent) -> Result<Option<Change>, String> + Sync,
    ) -> ChangedAgents {
        let Order {
            actor, action, key, ..
        } = order;
        let mut answer = ChangedAgents::default();
        let one = async |(at, uid): Located| -> Result<Option<String>, Left> {
            let partition = self.node.client(at);
            let key = once(action, &uid.to_string(), key);
            if !key.is_empty() && partition.fetch(&HasDone(key.clone())).await?? {
                return Ok(Some(String::new()));
            }
            let stored = partition.fetch(&GetRecord(uid)).await??;
            stored.ok_or_else(|| Left("there is no such agent".to_owned()))?;
            let decide = |agent: &mut store::Agent| {
                let decided = decide((at, uid), agent).map_err(Left)?;
                Ok(decided.map(|change| Decided {
                    transition: change.transition,
                    acts: vec![act(actor, action, format!("agent/{uid}"), change.detail)],
                    said: change.words,
                }))
            };
            partition.decide(uid, key, decide).await
        };
        // Many at a time, so that they share their fsyncs; told in the order of the request.
        let mut changes = futures::stream::iter(uids.to_vec())
            .map(one)
            .buffered(CHANGES);
        let mut told = uids.iter();
        let mut words: BTreeMap<String, u64> = BTreeMap::new();
        while let (Some(changed), Some((_, uid))) = (changes.next().await, told.next()) {
            match changed {
                Ok(None) => {}
                Ok(Some(said)) => {
                    answer.changed += 1;
                    *words.entry(said).or_default() += 1;
                }
                Err(Left(why)) => answer.refused.push(format!("{uid}: {why}")),
            }
        }
        let words = words.into_iter().filter(|(what, _)| !what.is_empty());
        answer.decided = words
            .map(|(what, agents)| api::Decided { what, agents })
            .collect();
        self.node.wake(uids).await;
        answer
    }
}

#[tonic::async_trait]
impl AgentService for Api {
    async fn list_agents(
        &self,
        request: Request<api::ListAgentsRequest>,
    ) -> Result<Response<api::ListAgentsResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let mut page = heavy::scan(|| self.partial(|| self.page(request.get_ref()))).await?;
        if Api::hides_secrets(&request) {
            page = secrets::redacted(page, secrets::hide_in_list).await?;
        }
        Ok(Response::new(page))
    }

    async fn list_attribute_keys(
        &self,
        request: Request<api::ListAttributeKeysRequest>,
    ) -> Result<Response<api::ListAttributeKeysResponse>, Status> {
        self.actor(&request, Act::Read)?;
        heavy::scan(|| self.partial(|| self.attribute_keys(request.get_ref())))
            .await
            .map(Response::new)
    }

    async fn get_fleet_summary(
        &self,
        request: Request<api::GetFleetSummaryRequest>,
    ) -> Result<Response<api::FleetSummary>, Status> {
        self.actor(&request, Act::Read)?;
        heavy::scan(|| self.partial(|| Ok(self.fleet_summary())))
            .await
            .map(Response::new)
    }

    type WatchFleetStream = Watch<api::FleetSummary>;

    async fn watch_fleet(
        &self,
        request: Request<api::WatchFleetRequest>,
    ) -> Result<Response<Self::WatchFleetStream>, Status> {
        self.actor(&request, Act::Read)?;
        let read =
            |api: Api| async move { heavy::scan(|| api.partial(|| Ok(api.fleet_summary()))).await };
        self.changes(read).map(Response::new)
    }

    async fn group_agents(
        &self,
        request: Request<api::GroupAgentsRequest>,
    ) -> Result<Response<api::GroupAgentsResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let mut groups = heavy::scan(|| self.partial(|| self.groups(request.get_ref()))).await?;
        if Api::hides_secrets(&request) {
            groups = secrets::redacted(groups, secrets::hide_in_groups).await?;
        }
        Ok(Response::new(groups))
    }

    async fn list_errors(
        &self,
        request: Request<api::ListErrorsRequest>,
    ) -> Result<Response<api::ListErrorsResponse>, Status> {
        self.actor(&request, Act::Read)?;
        heavy::scan(|| self.partial(|| self.errors(request.get_ref())))
            .await
            .map(Response::new)
    }

    async fn get_agent(
        &self,
        request: Request<api::GetAgentRequest>,
    ) -> Result<Response<api::AgentDetail>, Status> {
        self.actor(&request, Act::Read)?;
        let (hides_secrets, caller) = (Api::hides_secrets(&request), self.caller(&request)?);
        let request = request.into_inner();
        let (partition, uid) = self.find_to_read(&request.uid)?;
        let stored = self.node.client(partition).query(&GetRecord(uid))??;
        let (_, agent) = stored.ok_or_else(|| {
            Status::not_found(format!(
                "there is no agent {uid}: list them with `muster agents list`"
            ))
        })?;
        let mut detail = self.detail((partition, uid), &agent)?;
        if !request.why.is_empty() {
            detail.why = self.why((partition, uid), &request.why)?;
        }
        let is_foreign = agent.delivery.as_ref().is_some_and(|delivered| {
            let documents = self.node.control.read();
            !teams::reads_secrets_of(&documents, &caller, &delivered.family, delivered.revision)
        });
        if hides_secrets || is_foreign {
            detail = secrets::redacted(detail, secrets::hide_in_agent).await?;
        }
        Ok(Response::new(detail))
    }

    async fn agent_history(
        &self,
        request: Request<api::AgentHistoryRequest>,
    ) -> Result<Response<api::AgentHistoryResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let request = request.into_inner();
        let (partition, uid) = self.find_to_read(&request.uid)?;
        let limit = if request.limit == 0 {
            HISTORY
        } else {
            request.limit as usize
        };
        let (transitions, next_page_token) =
            self.history((partition, uid), limit, &request.page_token)?;
        Ok(Response::new(api::AgentHistoryResponse {
            uid: uid.to_string(),
            transitions,
            next_page_token,
        }))
    }

    async fn label_agents(
        &self,
        request: Request<api::LabelAgentsRequest>,
    ) -> Result<Response<ChangedAgents>, Status> {
        let actor = self.actor(&request, Act::ManageAgents)?;
        let caller = self.caller(&request)?;
        let request = request.into_inner();
        if request.set.is_empty() && request.remove.is_empty() {
            return Err(Status::invalid_argument(
                "no label changes specified: use KEY=VALUE to set a label and KEY- to remove one",
            ));
        }
        let is_odd = |c: char| c.is_whitespace() || c.is_control() || ",=!()<>".contains(c);
        let odd = request
            .set
            .keys()
            .find(|key| key.is_empty() || key.contains(is_odd));
        if let Some(key) = odd {
            return Err(Status::invalid_argument(format!(
                "`{key}` is not a valid label key: use letters, digits and . _ / -"
            )));
        }
        let long = request
            .set
            .iter()
            .find(|(k, v)| k.len() > 128 || v.len() > 256);
        if let Some((key, _)) = long {
            return Err(Status::invalid_argument(format!(
                "label `{key}` is too long: keys have 1 to 128 bytes, values up to 256"
            )));
        }
        let uids = self.chosen(&request.uids, &request.selector)?;
        let set: Vec<String> = request
            .set
            .iter()
            .map(|(k, v)| format!("{k}={v}"))
            .collect();
        let removed: Vec<String> = request.remove.iter().map(|k| format!("{k}-")).collect();
        let text = [set, removed].concat().join(" ");
        let guards = Guards::new(self, &caller);
        let keys = || request.set.keys().chain(&request.remove);
        // No takeover can move an agent between teams, since a team's family selects only its own.
        let admin_moves_team =
            caller.role.may(Act::BreakGlass) && keys().all(|key| key == TEAM_LABEL);
        let changed = self
            .change_each(
                &uids,
                Order {
                    actor: &actor,
                    action: "agent.label",
                    detail: &text,
                    key: &request.idempotency_key,
                },
                |agent| {
                    let (before, was) = (agent.operator_labels.clone(), guards::row(agent));
                    agent.operator_labels.extend(request.set.clone());
                    agent
                        .operator_labels
                        .retain(|key, _| !request.remove.contains(key));
                    if agent.operator_labels.len() > 64 {
                        return Err("it would have more than 64 labels".to_owned());
                    }
                    self.forget_answered(agent);
                    if let Some((was, is)) = was.zip(guards::row(agent)) {
                        if !admin_moves_team {
                            guards.check_approvals(&was, &is)?;
                        }
                        guards.check_freeze(&was, &is)?;
                    }
                    let same = agent.operator_labels == before;
                    Ok((!same).then(|| merge::transition(now_ms(), "labelled", "", &text, &actor)))
                },
            )
            .await;
        if keys().any(|key| key == TEAM_LABEL) {
            self.end_pins_outside_team(&uids, &actor).await?;
        }
        Ok(Response::new(changed))
    }

    async fn restart_agents(
        &self,
        request: Request<api::RestartAgentsRequest>,
    ) -> Result<Response<ChangedAgents>, Status> {
        let actor = self.actor(&request, Act::ManageAgents)?;
        let request = request.into_inner();
        let uids = self.chosen(&request.uids, &request.selector)?;
        let changed = self
            .change_each(
                &uids,
                Order {
                    actor: &actor,
                    action: "agent.restart",
                    detail: "",
                    key: &request.idempotency_key,
                },
                |agent| {
                    if agent.capabilities & AgentCapabilities::AcceptsRestartCommand as u64 == 0 {
                        return Err(NO_RESTARTS.to_owned());
                    }
                    let already = std::mem::replace(&mut agent.restart_pending, true);
                    Ok((!already)
                        .then(|| merge::transition(now_ms(), "restart ordered", "", "", &actor)))
                },
            )
            .await;
        Ok(Response::new(changed))
    }

    async fn forget_agent(
        &self,
        request: Request<api::ForgetAgentRequest>,
    ) -> Result<Response<ChangedAgents>, Status> {
        let actor = self.actor(&request, Act::ManageAgents)?;
        let guards = Guards::new(self, &self.caller(&request)?);
        let request = request.into_inner();
        let uid = self.find(&request.uid)?;
        self.forget(uid, None, (&actor, &guards), &request.idempotency_key)
            .await?;
        Ok(Response::new(ChangedAgents {
            changed: 1,
            ..ChangedAgents::default()
        }))
    }

    async fn forget_agents(
        &self,
        request: Request<api::ForgetAgentsRequest>,
    ) -> Result<Response<ChangedAgents>, Status> {
        let actor = self.actor(&request, Act::ManageAgents)?;
        let guards = Guards::new(self, &self.caller(&request)?);
        Ok(Response::new(
            self.forget_matching(request.get_ref(), (&actor, &guards))
                .await?,
        ))
    }

    async fn retry_agents(
        &self,
        request: Request<api::RetryAgentsRequest>,
    ) -> Result<Response<ChangedAgents>, Status> {
        let actor = self.actor(&request, Act::ManageAgents)?;
        let request = request.into_inner();
        let uids = self.chosen(&request.uids, &request.selector)?;
        let changed = self
            .change_each(
                &uids,
                Order {
                    actor: &actor,
                    action: "agent.retry",
                    detail: "",
                    key: &request.idempotency_key,
                },
                |agent| {
                    let refusals = agent.refused.len() + usize::from(agent.duplicate);
                    agent.refused.clear();
                    agent.duplicate = false;
                    agent.reassigned_to.clear();
                    agent.reassigned_hosts.clear();
                    agent.reassigned_ms = 0;
                    // A conflict is resolved: it gets what it should run, whatever it runs now.
                    let conflict = !std::mem::take(&mut agent.conflict).is_empty();
                    let open = agent.delivery.as_ref().is_some_and(|d| {
                        use store::DeliveryState::{Failed, NoAnswer, RolledBackByAgent};
                        // Who has fallen silent after its offer stays a failure until it is heard.
                        let silent = agent.link() != store::Link::Connected;
                        matches!(d.state(), Failed | RolledBackByAgent)
                            || d.state() == NoAnswer && !silent
                    });
                    if let Some(delivery) = agent.delivery.as_mut().filter(|_| open || conflict) {
                        delivery.state = store::DeliveryState::Withdrawn.into();
                        delivery.offers = 0;
                    }
                    Ok((refusals > 0 || open || conflict)
                        .then(|| merge::transition(now_ms(), "retry ordered", "", "", &actor)))
                },
            )
            .await;
        Ok(Response::new(changed))
    }

    async fn resolve_owner(
        &self,
        request: Request<api::ResolveOwnerRequest>,
    ) -> Result<Response<ChangedAgents>, Status> {
        let actor = self.actor(&request, Act::ManageAgents)?;
        let guards = Guards::new(self, &self.caller(&request)?);
        let request = request.into_inner();
        short("reason", &request.reason)?;
        Ok(Response::new(
            self.resolve(&request, &actor, &guards).await?,
        ))
    }

    async fn stop_collectors(
        &self,
        request: Request<api::StopCollectorsRequest>,
    ) -> Result<Response<ChangedAgents>, Status> {
        let actor = self.actor(&request, Act::StopCollectors)?;
        let request = request.into_inner();
        short("reason", &request.reason)?;
        if request.reason.trim().is_empty() && !request.start {
            return Err(Status::invalid_argument(
                "stopping collectors needs a reason: they collect no telemetry until they are started again",
            ));
        }
        let uids = self.chosen(&request.uids, &request.selector)?;
        let (action, word) = match request.start {
            true => ("agent.start", "start ordered"),
            false => ("agent.stop", "stop ordered"),
        };
        let order = Order {
            actor: &actor,
            action,
            detail: &request.reason,
            key: &request.idempotency_key,
        };
        let mut changed = self
            .change_each(&uids, order, |agent| {
                if agent.delivery.is_none() && !request.start {
                    return Err(NOT_OURS_TO_STOP.to_owned());
                }
                let before = std::mem::replace(&mut agent.stopped, !request.start);
                Ok((before == request.start)
                    .then(|| merge::transition(now_ms(), word, "", "", &actor)))
            })
            .await;
        if request.start {
            changed.decided.extend(self.without_config(&uids));
        }
        Ok(Response::new(changed))
    }

    async fn agents_at(
        &self,
        request: Request<api::AgentsAtRequest>,
    ) -> Result<Response<api::AgentsAtResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let api = self.clone();
        let request = request.into_inner();
        // Reads the history of many agents: not on a thread that answers agents.
        let found =
            tokio::task::spawn_blocking(move || api.node.complete(|| api.moment(&request))).await;
        let found = found.map_err(|error| Status::internal(chain(&error)))?;
        Ok(Response::new(found??))
    }
}
