//! Deletes agents' records, one by one or by selector and state.

use futures::StreamExt;
use partition::client::Located;
use partition::client::agents::{GetRecord, HasDone};
use partition::control::Documents;
use partition::ledger::{act, once};
use proto::api::{ChangedAgents, ForgetAgentsRequest};
use proto::store::{self, Link};
use proto::uid::Uid;
use tonic::Status;

use super::actions::CONCURRENT_CHANGES;
use super::guards::{self, Guards};
use crate::errors::no_agent;
use crate::{Api, write_error};

/// Refuses to forget a connected agent whose family requires approvals. It would register again at once, perhaps in
/// another family, and so bypass them.
fn check_approvals(documents: &Documents, uid: Uid, agent: &store::Agent) -> Result<(), Status> {
    let owner = agent.delivery.as_ref().map(|d| d.family.as_str());
    let approvals = owner.map_or(0, |family| documents.asked_for(family));
    match (agent.link(), owner) {
        (Link::Connected, Some(family)) if approvals > 0 => {
            Err(Status::failed_precondition(format!(
                "agent {uid} is connected and belongs to family {family}, which requires approval: forget it \
             after it disconnects, or have a rollout of another family take it over"
            )))
        }
        _ => Ok(()),
    }
}

/// Refuses to forget a connected agent of a frozen family if registering again would change its family or role.
fn check_freeze(guards: &Guards<'_>, uid: Uid, agent: &store::Agent) -> Result<(), Status> {
    if agent.link() != Link::Connected {
        return Ok(());
    }
    let enrolled = store::Agent {
        uid: agent.uid.clone(),
        attributes: agent.attributes.clone(),
        token_labels: agent.token_labels.clone(),
        capabilities: agent.capabilities,
        ..store::Agent::default()
    };
    let rows = guards::row(agent).zip(guards::row(&enrolled));
    rows.map_or(Ok(()), |(before, after)| {
        guards.check_freeze(&before, &after)
    })
    .map_err(|why| Status::failed_precondition(format!("agent {uid} would enrol again, and {why}")))
}

impl Api {
    /// With `selected`, fails unless the agent's record still has that version.
    pub(super) async fn forget(
        &self,
        (partition, uid): Located,
        selected: Option<u64>,
        (actor, guards): (&str, &Guards<'_>),
        key: &str,
    ) -> Result<(), Status> {
        let partition = self.node.client(partition);
        let key = once("agent.forget", &uid.to_string(), key);
        if !key.is_empty() && partition.fetch(&HasDone(key.clone())).await?? {
            return Ok(());
        }
        let stored = partition.fetch(&GetRecord(uid)).await??;
        let (version, agent) = stored.ok_or_else(|| no_agent(uid))?;
        if selected.is_some_and(|selected| selected != version) {
            return Err(Status::aborted(
                "the agent changed after it was selected: run the command again",
            ));
        }
        check_approvals(&self.node.control.read(), uid, &agent)?;
        check_freeze(guards, uid, &agent)?;
        let event = act(actor, "agent.forget", format!("agent/{uid}"), String::new());
        partition
            .remove(uid, (version, agent), event, key)
            .await
            .map_err(|error| write_error(&error))
    }

    pub(super) async fn forget_matching(
        &self,
        request: &ForgetAgentsRequest,
        by: (&str, &Guards<'_>),
    ) -> Result<ChangedAgents, Status> {
        if request.selector.trim().is_empty() && request.state.is_empty() {
            return Err(Status::invalid_argument(
                "no agents selected: give a selector, a state such as `absent`, or both",
            ));
        }
        let selected =
            self.matching_versions(self.filter(&request.selector, "", &request.state)?)?;
        let forget = |(agent, version): (Located, u64)| async move {
            (
                agent.1,
                self.forget(agent, Some(version), by, &request.idempotency_key)
                    .await,
            )
        };
        let mut results = futures::stream::iter(selected)
            .map(forget)
            .buffered(CONCURRENT_CHANGES);
        let mut response = ChangedAgents::default();
        while let Some((uid, result)) = results.next().await {
            match result {
                Ok(()) => response.changed += 1,
                Err(status) => response
                    .refused
                    .push(format!("{uid}: {}", status.message())),
            }
        }
        Ok(response)
    }
}
