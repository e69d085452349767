//! Forgets agents one by one, or by selector and state.

use futures::StreamExt;
use proto::api::{ChangedAgents, ForgetAgentsRequest};
use proto::store::{self, Link};
use proto::uid::Uid;
use tonic::Status;

use super::CHANGES;
use super::filter::Filter;
use crate::api::{Api, broken, not_stored};
use crate::client::PartitionClient;
use crate::client::agents::GetRecord;
use crate::control::Documents;
use crate::ledger::{act, once};
use crate::partition::chain;

/// A connected agent would enrol again at once, perhaps in another family, which would bypass its family's approvals.
fn check_forgotten(documents: &Documents, uid: Uid, agent: &store::Agent) -> Result<(), Status> {
    let owner = agent.delivery.as_ref().map(|d| d.family.as_str());
    let asked = owner.map_or(0, |family| documents.asked_for(family));
    match (agent.link(), owner) {
        (Link::Connected, Some(family)) if asked > 0 => Err(Status::failed_precondition(format!(
            "agent {uid} is connected and belongs to family {family}, which requires {asked} approvals: forget it \
             after it disconnects, or have a rollout of another family take it over"
        ))),
        _ => Ok(()),
    }
}

impl Api {
    /// Forgets one agent. With `selected`, only if its record still has that version.
    pub(super) async fn forget(
        &self,
        uid: Uid,
        selected: Option<u64>,
        actor: &str,
        key: &str,
    ) -> Result<(), Status> {
        let partition = self.node.client(uid);
        let key = once("agent.forget", &uid.to_string(), key);
        if partition
            .group()
            .has_done(&key)
            .map_err(|error| broken(&error))?
        {
            return Ok(());
        }
        let stored = partition
            .query(&GetRecord(uid))
            .map_err(|error| Status::internal(chain(&error)))?;
        let (version, agent) =
            stored.ok_or_else(|| Status::not_found(format!("there is no agent {uid}")))?;
        if selected.is_some_and(|selected| selected != version) {
            return Err(Status::aborted(
                "the agent changed after it was selected: run the command again",
            ));
        }
        check_forgotten(&self.node.control.read(), uid, &agent)?;
        let event = act(actor, "agent.forget", format!("agent/{uid}"), String::new());
        partition
            .remove(uid, (version, agent), event, key)
            .await
            .map_err(|error| not_stored(&error))
    }

    pub(super) async fn forget_matching(
        &self,
        request: &ForgetAgentsRequest,
        actor: &str,
    ) -> Result<ChangedAgents, Status> {
        if request.selector.trim().is_empty() && request.state.is_empty() {
            return Err(Status::invalid_argument(
                "no agents selected: give a selector, a state such as `absent`, or both",
            ));
        }
        let selected = self.versions(&Filter::new(&request.selector, "", &request.state)?);
        let forget = |(uid, version)| async move {
            (
                uid,
                self.forget(uid, Some(version), actor, &request.idempotency_key)
                    .await,
            )
        };
        let mut results = futures::stream::iter(selected)
            .map(forget)
            .buffered(CHANGES);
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
