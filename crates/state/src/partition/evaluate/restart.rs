//! Restarts after which an agent needs its last config again, without waiting for a wave or for the budget.
//!
//! - It lost its storage: the same uid, a fresh start and no config hash. Its collector runs nothing.
//! - Its storage was restored, as from a snapshot of its host: it reports a config that it had applied before.
//! - It was applying the config. A Supervisor then reports APPLYING until the config is sent again.

use fleet::desired_state::{Desired, Reason, RevisionNumber};
use fleet::restored::Doubt;
use otelconfig::family::{ConfigMap, stop_delivery};
use proto::opamp::{AgentCapabilities, AgentToServer};
use proto::sequence::is_fresh;
use proto::store::{self, DeliveryState, Match};

use super::Evaluator;
use super::delivery::count_restart;
use crate::control::digest;
use crate::inventory::reverted;
use crate::inventory::upgrade::awaits_package;
use crate::partition::Delivered;
use crate::partition::merge::transition;

impl Evaluator<'_> {
    /// Records what the first message of a session says about the last config.
    pub(super) fn note_start(&mut self, message: &AgentToServer) {
        if !self.starts_session(message) || !self.can_restore() {
            return;
        }
        let now_ms = self.ctx.now_ms;
        // In a first message, an absent status means "none", not "unchanged".
        if message.remote_config_status.is_none() {
            let forgotten = self.agent.status.take_if(|status| !status.hash.is_empty());
            // If this leader missed number 0, the agent still has the config and would not answer the offer.
            self.asks_full |= forgotten.is_some() && message.sequence_num == 1;
        }
        if self.reports_applying()
            && let Some(delivery) = &mut self.agent.delivery
        {
            count_restart(delivery, now_ms);
        }
    }

    /// Stores what the agent runs in place of its config. The next offer can replace that before the evidence has seen it.
    pub(super) fn note_lost_config(&mut self) {
        let has_news = self.merged.status || self.merged.effective.is_some() || self.was_starting();
        let Some(last) = self
            .agent
            .delivery
            .as_ref()
            .filter(|_| has_news && !self.is_starting())
        else {
            return;
        };
        if last.state() != DeliveryState::Applied || !self.is_lost(last) || !self.can_restore() {
            return;
        }

        let restored = reverted(&self.agent).is_some();
        let ran = match last.effective() {
            _ if !restored => self.first_config(),
            // The effective config is still the one from before the restore.
            Match::Yes | Match::More if self.merged.effective.is_none() => None,
            _ => self.running_config(true),
        };
        if restored || ran.is_some() {
            let seen_ms = self.ctx.now_ms;
            self.agent.lost_config = Some(store::LostConfig {
                seen_ms,
                restored,
                ran,
            });
        }
    }

    /// Sends the last config again if the agent needs it. Returns whether that is due but has to wait.
    pub(super) fn restore_config(&mut self) -> bool {
        let Some(last) = self
            .agent
            .delivery
            .as_ref()
            .filter(|it| self.offer.is_none() && self.can_restore() && !awaits_package(it))
        else {
            return false;
        };
        let is_lost = self.is_lost(last);
        let refused = self
            .agent
            .refused
            .iter()
            .any(|refusal| refusal.hash == last.hash);
        if refused || !is_lost && !self.is_interrupted(last) {
            return false;
        }
        let last = last.clone();
        let hash = digest(&last.hash);
        let config = match hash == stop_delivery() {
            true => self.agent.stopped.then(|| Delivered::new(ConfigMap::new())),
            false => (self.ctx.config)(&last).filter(|config| config.hash == hash),
        };
        let Some(config) = config.and_then(|it| (self.ctx.offered)(&it)) else {
            return false;
        };
        if !self.ctx.lease || !self.ctx.replies || self.offer_must_wait() {
            return true;
        }
        self.repeat_delivery(last, is_lost);
        self.offer = Some((hash, config));
        false
    }

    /// Records a new offer of the last delivery.
    fn repeat_delivery(&mut self, mut last: store::Delivery, is_lost: bool) {
        let (hash, now_ms) = (digest(&last.hash), self.ctx.now_ms);
        if is_lost {
            // Each new offer resets the timeout, so a config that kills its pod must show as a restart loop.
            count_restart(&mut last, now_ms);
            let (kind, detail) = match reverted(&self.agent) {
                Some(_) => (
                    "storage restored",
                    "the agent started with an earlier config",
                ),
                None => ("storage lost", "the agent started without a config"),
            };
            self.merged
                .transitions
                .push(transition(now_ms, kind, "", "", detail));
        }
        let store::Delivery {
            family,
            role,
            revision,
            ..
        } = &last;
        let rollout = if last.rollout.is_empty() {
            "none"
        } else {
            &last.rollout
        };
        self.audit("partition", "offer.grant", format!("{family}/{role} revision {revision} ({hash}) in rollout {rollout}, again after a restart"));
        self.merged.transitions.push(transition(
            now_ms,
            "offered",
            "",
            "offered",
            &format!("{hash} {family}/{role} r{revision}"),
        ));
        self.agent.delivery = Some(store::Delivery {
            state: DeliveryState::Offered.into(),
            epoch: self.ctx.snapshot.epoch.0,
            offered_ms: now_ms,
            answered_ms: 0,
            offers: 1,
            effective: Match::Unknown.into(),
            number: self.agent.number,
            asking: self.poll_digest(),
            connection: self.report.connection,
            repeats: 0,
            repeated_elsewhere: false,
            awaits_restart: false,
            ..last.clone()
        });

        // A host that has lost its storage begins again like a new one.
        let desired = Desired {
            owner: Some((last.family.clone(), last.role.clone())),
            revision: RevisionNumber::stored(last.revision),
            delivery: Some(hash),
            offerable: true,
            reason: Reason::Stable,
            conditions: Vec::new(),
        };
        self.add_package(&desired, Some(&last).filter(|_| !is_lost));
    }

    fn is_lost(&self, delivery: &store::Delivery) -> bool {
        let reported = self.agent.status.as_ref().map(|it| &it.hash);
        if let Some(hash) = reported.filter(|it| !it.is_empty()) {
            // A host can be restored again before it has answered the repeated offer.
            let is_unanswered = matches!(
                delivery.state(),
                DeliveryState::Offered | DeliveryState::NoAnswer
            ) && delivery.converged_ms != 0
                && delivery.earlier.contains(hash);
            if !is_unanswered {
                return reverted(&self.agent).is_some();
            }
        }
        match delivery.state() {
            DeliveryState::Applied => true,
            DeliveryState::Applying => self.may_repeat(delivery),
            DeliveryState::Withdrawn => delivery.converged_ms != 0,
            // Within a session, an agent without a hash may just not have answered yet.
            DeliveryState::Offered | DeliveryState::NoAnswer => {
                let message = self.report.message.as_ref();
                let has_restarted =
                    self.was_starting() || message.is_some_and(|it| self.starts_session(it));
                has_restarted && self.may_repeat(delivery)
            }
            _ => false,
        }
    }

    /// A Supervisor answers a repeated config with APPLIED at once, so the new collector must be healthy first.
    fn is_interrupted(&self, delivery: &store::Delivery) -> bool {
        let restart = delivery
            .restarted_ms
            .last()
            .filter(|at| **at > delivery.offered_ms);
        let recovered = restart
            .zip(self.agent.health.as_ref())
            .is_some_and(|(at, health)| health.healthy && health.since_ms > *at);
        recovered && self.reports_applying() && self.may_repeat(delivery)
    }

    fn reports_applying(&self) -> bool {
        let both = self.agent.status.as_ref().zip(self.agent.delivery.as_ref());
        both.is_some_and(|(status, delivery)| {
            status.hash == delivery.hash && status.state() == store::ConfigState::Applying
        })
    }

    /// A halted rollout must not deliver a config that this agent never ran.
    fn may_repeat(&self, delivery: &store::Delivery) -> bool {
        let desired = self.desired();
        delivery.converged_ms != 0
            || desired.offerable && desired.delivery == Some(digest(&delivery.hash))
    }

    /// Clients count from 0 or from 1. Number 1 after number 0 continues a session.
    pub(super) fn starts_session(&self, message: &AgentToServer) -> bool {
        // The record is not enough: it is not written for a message that changes nothing.
        let last = [
            self.report.session.as_ref().map(|session| session.number),
            self.ctx.last_message.map(|(number, _)| number),
            self.before.map(|before| before.number),
        ];
        is_fresh(message) && (message.sequence_num == 0 || !last.contains(&Some(0)))
    }

    fn can_restore(&self) -> bool {
        let needed = AgentCapabilities::AcceptsRemoteConfig as u64
            | AgentCapabilities::ReportsRemoteConfig as u64;
        self.agent.capabilities & needed == needed
            && !self.agent.duplicate
            // A bridge's resources outlive it, and this path does not check what a config would delete.
            && self.agent.bridge.is_none()
            && self.doubt() == Doubt::None
    }
}
