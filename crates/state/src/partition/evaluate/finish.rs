//! Builds the result of an evaluation: the response, and the entry to commit before it is sent.

use proto::opamp::{AgentCapabilities, CustomCapabilities, ServerToAgent, ServerToAgentFlags};
use proto::store::{self, Link};
use proto::uid::Uid;

use super::{Evaluation, Evaluator, SERVER_CAPABILITIES};
use crate::inventory::upgrade::awaits_package;
use crate::ledger::{entry, put, put_any, table};
use crate::partition::merge::link_name;

impl Evaluator<'_> {
    /// Whether the message names a component list that no agent has sent yet.
    pub(super) fn asks_components(&self) -> bool {
        let reports = AgentCapabilities::ReportsAvailableComponents as u64;
        let message = self.report.message.as_deref();
        let named = message.is_some_and(|m| m.available_components.is_some());
        self.agent.capabilities & reports != 0 && named && self.has_unknown_components()
    }

    pub(super) fn has_unknown_components(&self) -> bool {
        self.agent.components.as_ref().is_some_and(|list| {
            !list.hash.is_empty()
                && list.body.is_empty()
                && !(self.ctx.knows_components)(&list.hash)
        })
    }

    /// The messages to send, and whether they contain an offer.
    fn replies(&mut self) -> (Vec<ServerToAgent>, bool) {
        let mut flags = 0;
        if self.asks_full {
            self.agent.full_asked = true;
            flags |= ServerToAgentFlags::ReportFullState as u64;
        }
        if self.asks_components() {
            flags |= ServerToAgentFlags::ReportAvailableComponents as u64;
        }
        let base = ServerToAgent {
            instance_uid: self.uid.as_bytes().to_vec(),
            capabilities: SERVER_CAPABILITIES,
            ..ServerToAgent::default()
        };
        let mut replies = Vec::new();
        if self.restart {
            let command = proto::opamp::ServerToAgentCommand {
                r#type: proto::opamp::CommandType::Restart.into(),
            };
            replies.push(ServerToAgent {
                command: Some(command),
                ..base.clone()
            });
        }
        let identification = self.new_uid.map(|uid| proto::opamp::AgentIdentification {
            new_instance_uid: uid.as_bytes().to_vec(),
        });
        let offer = self.offer.take();
        let is_package = self.agent.delivery.as_ref().is_some_and(awaits_package);
        let packages_available = (offer.as_ref())
            .filter(|_| is_package)
            .and_then(|_| self.packages_available());
        let is_pair = packages_available.is_some() && self.switches_pairs();
        let remote_config = offer
            .filter(|_| !is_package || is_pair)
            .map(|(hash, config)| proto::opamp::AgentRemoteConfig {
                config: Some(config),
                config_hash: hash.as_bytes().to_vec(),
            });
        let offers = remote_config.is_some() || packages_available.is_some();
        let has_content = flags != 0 || identification.is_some() || offers;
        if !self.restart || has_content {
            replies.push(ServerToAgent {
                flags,
                agent_identification: identification,
                remote_config,
                packages_available,
                custom_capabilities: self.cancellation.as_ref().map(|it| CustomCapabilities {
                    capabilities: vec![it.capability.clone()],
                }),
                custom_message: self.cancellation.take(),
                ..base
            });
        }
        (replies, offers)
    }

    pub(super) fn finish(mut self) -> Evaluation {
        let (replies, offers) = self.replies();
        let same_delivery = self.before.is_some_and(|before| {
            before.delivery == self.agent.delivery
                && before.drain == self.agent.drain
                && before.restart_pending == self.agent.restart_pending
        });
        let can_wait = same_delivery
            && !offers
            && !self.asks_full
            && !self.got_full_state
            && !self.merged.status
            && !self.merged.package_progress
            && !self.merged.disconnect
            && self.new_uid.is_none()
            && self.events.is_empty();
        Evaluation {
            can_wait,
            entry: self.entry(offers),
            cache_entries: std::mem::take(&mut self.merged.cache_entries),
            replies,
            offers,
            pending: false,
            must_retry: false,
            got_full_state: self.got_full_state,
            asks_full: self.asks_full,
            asks_full_later: self.asks_full_later,
            new_uid: self.new_uid,
            disconnect: self.merged.disconnect,
            capabilities: self.agent.capabilities,
            epoch: self.ctx.snapshot.epoch,
        }
    }

    pub(super) fn entry(&mut self, offers: bool) -> Option<store::Entry> {
        if self.report.message.is_none() && self.before.is_none() {
            return None;
        }
        if let Some(new_uid) = self.new_uid
            && !self.agent.duplicate
        {
            self.agent.alias_of = new_uid.as_bytes().to_vec();
            if self.agent.link() != Link::Left {
                self.note_transition(
                    "left",
                    link_name(self.agent.link()),
                    "left",
                    &format!("goes by {new_uid}"),
                );
            }
            self.agent.link = Link::Left.into();
        }
        let is_uneventful = self.merged.transitions.is_empty() && self.events.is_empty();
        if is_uneventful
            && self
                .before
                .is_some_and(|before| is_same_record(before, &self.agent))
        {
            return None;
        }
        let mut writes = std::mem::take(&mut self.writes);
        writes.push(put(
            table::AGENT,
            *self.uid.as_bytes(),
            self.version,
            &self.agent,
        ));
        writes.append(&mut self.merged.bodies);
        if self.before.is_none() {
            let by = match self.report.token.as_str() {
                "" => String::new(),
                token => format!(", token `{token}`"),
            };
            let detail = format!("{} from {}{by}", self.agent.transport, self.report.peer);
            self.audit("agent", "agent.register", detail);
        }
        for (i, transition) in self.merged.transitions.iter().enumerate() {
            writes.push(put_any(
                table::HISTORY,
                history_key(self.uid, transition.at_ms, self.version, i),
                transition,
            ));
        }
        let epoch = if offers { self.ctx.snapshot.epoch.0 } else { 0 };
        Some(store::Entry {
            epoch,
            ..entry(writes, std::mem::take(&mut self.events))
        })
    }
}

/// Keys sort by time. The record's previous version separates transitions within one millisecond.
pub fn history_key(uid: Uid, at_ms: u64, version: u64, i: usize) -> Vec<u8> {
    let mut key = uid.as_bytes().to_vec();
    key.extend_from_slice(&at_ms.to_be_bytes());
    key.extend_from_slice(&version.to_be_bytes());
    key.push(u8::try_from(i).unwrap_or(u8::MAX));
    key
}

/// Ignores the fields that change with every message.
fn is_same_record(a: &store::Agent, b: &store::Agent) -> bool {
    let neutral = |agent: &store::Agent| {
        let mut agent = agent.clone();
        agent.number = 0;
        agent.digest.clear();
        agent.last_seen_ms = 0;
        agent.peer.clear();
        // Stored with the change that caused it; never worth a write of its own.
        if let Some(delivery) = &mut agent.delivery {
            delivery.converged_ms = 0;
        }
        agent
    };
    // Compare the fields that change most often first, to avoid the clones.
    a.health == b.health
        && a.status == b.status
        && a.effective == b.effective
        && neutral(a) == neutral(b)
}
