//! Operator actions on many agents at once: label, restart, retry, stop and start.

use std::collections::BTreeMap;

use control::ops::retry::clear_failures;
use fleet::governance::actor::Act;
use fleet::governance::grants::TEAM_LABEL;
use futures::StreamExt;
use partition::client::agents::{GetRecord, HasDone};
use partition::client::{Located, StoreError, Unreadable};
use partition::ledger::{act, now_ms, once};
use partition::{Decided, chain, merge};
use proto::api::{self, ChangedAgents};
use proto::opamp::AgentCapabilities;
use proto::store;
use tonic::Status;

use super::guards::{self, Guards};
use crate::{Actor, Api, check_text_length};

pub(super) const CONCURRENT_CHANGES: usize = 256;

const NEVER_CONFIGURED: &str =
    "no config was ever delivered to it: stop it on its host, or add it to a family first";

const NO_RESTARTS: &str =
    "it does not accept restart commands: set accepts_restart_command in its supervisor";

/// An operator's command, as the audit log records it for each agent.
pub(super) struct Order<'a> {
    pub actor: &'a str,
    pub action: &'a str,
    pub detail: &'a str,
    /// The request's idempotency key, or empty.
    pub key: &'a str,
}

/// The effect of a command on one agent.
pub(super) struct Change {
    pub transition: store::Transition,
    /// The text of the audit event.
    pub detail: String,
    /// A summary for the operator. Empty if the number of changed agents says enough.
    pub words: String,
}

/// Why a command was not applied to an agent.
struct Refused(String);

impl From<partition::Error> for Refused {
    fn from(error: partition::Error) -> Self {
        Refused(chain(&error))
    }
}

impl From<Unreadable> for Refused {
    fn from(error: Unreadable) -> Self {
        Refused(error.to_string())
    }
}

impl From<StoreError> for Refused {
    fn from(error: StoreError) -> Self {
        Refused(chain(&error))
    }
}

fn check_labels(request: &api::LabelAgentsRequest) -> Result<(), Status> {
    if request.set.is_empty() && request.remove.is_empty() {
        return Err(Status::invalid_argument(
            "no label changes specified: use KEY=VALUE to set a label and KEY- to remove one",
        ));
    }
    let is_reserved = |c: char| c.is_whitespace() || c.is_control() || ",=!()<>".contains(c);
    let is_invalid = |key: &&String| key.is_empty() || key.contains(is_reserved);
    if let Some(key) = request.set.keys().find(is_invalid) {
        return Err(Status::invalid_argument(format!(
            "`{key}` is not a valid label key: use letters, digits and . _ / -"
        )));
    }
    let mut labels = request.set.iter();
    if let Some((key, _)) = labels.find(|(k, v)| k.len() > 128 || v.len() > 256) {
        return Err(Status::invalid_argument(format!(
            "label `{key}` is too long: keys have 1 to 128 bytes, values up to 256"
        )));
    }
    Ok(())
}

impl Api {
    pub(super) async fn label(
        &self,
        request: &api::LabelAgentsRequest,
        caller: &Actor,
    ) -> Result<ChangedAgents, Status> {
        check_labels(request)?;
        let uids = self.resolve_targets(&request.uids, &request.selector)?;
        let set = request.set.iter().map(|(k, v)| format!("{k}={v}"));
        let removed = request.remove.iter().map(|k| format!("{k}-"));
        let text = set.chain(removed).collect::<Vec<_>>().join(" ");
        let (actor, guards) = (caller.name.as_str(), Guards::new(self, caller));
        let keys = || request.set.keys().chain(&request.remove);
        // A team's family selects only that team's agents, so no rollout could move an agent to another team. An admin
        // may therefore change the team label without approvals.
        let admin_moves_team =
            caller.role.may(Act::BreakGlass) && keys().all(|key| key == TEAM_LABEL);
        let order = Order {
            actor,
            action: "agent.label",
            detail: &text,
            key: &request.idempotency_key,
        };
        let relabel = |agent: &mut store::Agent| {
            let (before, was) = (agent.operator_labels.clone(), guards::row(agent));
            agent.operator_labels.extend(request.set.clone());
            agent
                .operator_labels
                .retain(|key, _| !request.remove.contains(key));
            if agent.operator_labels.len() > 64 {
                return Err("it would have more than 64 labels: remove some first".to_owned());
            }
            self.drop_obsolete_override(agent);
            if let Some((was, is)) = was.zip(guards::row(agent)) {
                if !admin_moves_team {
                    guards.check_approvals(&was, &is)?;
                }
                guards.check_freeze(&was, &is)?;
            }
            let same = agent.operator_labels == before;
            Ok((!same).then(|| merge::transition(now_ms(), "labelled", "", &text, actor)))
        };
        let changed = self.change_each(&uids, order, relabel).await;
        if keys().any(|key| key == TEAM_LABEL) {
            self.end_pins_outside_team(&uids, actor).await?;
        }
        Ok(changed)
    }

    pub(super) async fn restart(
        &self,
        request: &api::RestartAgentsRequest,
        actor: &str,
    ) -> Result<ChangedAgents, Status> {
        let uids = self.resolve_targets(&request.uids, &request.selector)?;
        let order = Order {
            actor,
            action: "agent.restart",
            detail: "",
            key: &request.idempotency_key,
        };
        let changed = self.change_each(&uids, order, |agent| {
            if agent.capabilities & AgentCapabilities::AcceptsRestartCommand as u64 == 0 {
                return Err(NO_RESTARTS.to_owned());
            }
            let already = std::mem::replace(&mut agent.restart_pending, true);
            Ok((!already).then(|| merge::transition(now_ms(), "restart ordered", "", "", actor)))
        });
        Ok(changed.await)
    }

    pub(super) async fn retry(
        &self,
        request: &api::RetryAgentsRequest,
        actor: &str,
    ) -> Result<ChangedAgents, Status> {
        let uids = self.resolve_targets(&request.uids, &request.selector)?;
        let order = Order {
            actor,
            action: "agent.retry",
            detail: "",
            key: &request.idempotency_key,
        };
        let changed = self.change_each(&uids, order, |agent| {
            let transition = || merge::transition(now_ms(), "retry ordered", "", "", actor);
            Ok(clear_failures(agent).then(transition))
        });
        Ok(changed.await)
    }

    pub(super) async fn stop_or_start(
        &self,
        request: &api::StopCollectorsRequest,
        actor: &str,
    ) -> Result<ChangedAgents, Status> {
        check_text_length("reason", &request.reason)?;
        if request.reason.trim().is_empty() && !request.start {
            return Err(Status::invalid_argument(
                "stopping collectors needs a reason: they collect no telemetry until they are started again",
            ));
        }
        let uids = self.resolve_targets(&request.uids, &request.selector)?;
        let (action, kind) = match request.start {
            true => ("agent.start", "start ordered"),
            false => ("agent.stop", "stop ordered"),
        };
        let order = Order {
            actor,
            action,
            detail: &request.reason,
            key: &request.idempotency_key,
        };
        let mut changed = self
            .change_each(&uids, order, |agent| {
                if agent.delivery.is_none() && !request.start {
                    return Err(NEVER_CONFIGURED.to_owned());
                }
                let before = std::mem::replace(&mut agent.stopped, !request.start);
                Ok((before == request.start)
                    .then(|| merge::transition(now_ms(), kind, "", "", actor)))
            })
            .await;
        if request.start {
            changed.decided.extend(self.without_config(&uids));
        }
        Ok(changed)
    }

    /// Applies `change` to each agent's record, at most once per idempotency key, then notifies the agents' gateways.
    ///
    /// `change` returns `None` if there is nothing to do, and an error to refuse that agent.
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

    /// As [`Api::change_each`], but `decide` also supplies each agent's audit detail and summary.
    pub(super) async fn decide_each(
        &self,
        uids: &[Located],
        order: Order<'_>,
        decide: impl Fn(Located, &mut store::Agent) -> Result<Option<Change>, String> + Sync,
    ) -> ChangedAgents {
        let Order {
            actor, action, key, ..
        } = order;
        let mut response = ChangedAgents::default();
        let change_one = async |(at, uid): Located| -> Result<Option<String>, Refused> {
            let partition = self.node.client(at);
            let key = once(action, &uid.to_string(), key);
            if !key.is_empty() && partition.fetch(&HasDone(key.clone())).await?? {
                return Ok(Some(String::new()));
            }
            let stored = partition.fetch(&GetRecord(uid)).await??;
            stored.ok_or_else(|| Refused("there is no such agent".to_owned()))?;
            let decide = |agent: &mut store::Agent| {
                let decided = decide((at, uid), agent).map_err(Refused)?;
                Ok(decided.map(|change| Decided {
                    transition: change.transition,
                    acts: vec![act(actor, action, format!("agent/{uid}"), change.detail)],
                    said: change.words,
                }))
            };
            partition.decide(uid, key, decide).await
        };
        // Concurrent changes share fsyncs. `buffered` keeps the results in request order.
        let mut changes = futures::stream::iter(uids.to_vec())
            .map(change_one)
            .buffered(CONCURRENT_CHANGES);
        let mut agents = uids.iter();
        let mut summaries: BTreeMap<String, u64> = BTreeMap::new();
        while let (Some(changed), Some((_, uid))) = (changes.next().await, agents.next()) {
            match changed {
                Ok(None) => {}
                Ok(Some(summary)) => {
                    response.changed += 1;
                    *summaries.entry(summary).or_default() += 1;
                }
                Err(Refused(why)) => response.refused.push(format!("{uid}: {why}")),
            }
        }
        let summaries = summaries.into_iter().filter(|(what, _)| !what.is_empty());
        response.decided = summaries
            .map(|(what, agents)| api::Decided { what, agents })
            .collect();
        self.node.wake(uids).await;
        response
    }
}
