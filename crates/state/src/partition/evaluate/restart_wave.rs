//! The wave of a rollout that only restarts collectors.
//!
//! A member's restart is recorded as a new offer of the config that it has, so gates and timeouts treat it like any other.
//! The agent is sent a restart command in place of that config, and a new collector process counts as its answer.

use fleet::desired_state::Desired;
use fleet::offer::State;
use primitives::digest::Digest;

use super::Evaluator;
use crate::control::digest;

impl Evaluator<'_> {
    pub(super) fn is_restart(&self, desired: &Desired) -> bool {
        self.agent.delivery.as_ref().is_some_and(|last| {
            desired.is_restart(self.ctx.snapshot, &last.rollout)
                && Some(digest(&last.hash)) == desired.delivery
        })
    }

    pub(super) fn order_restart(&mut self, desired: &Desired, hash: Digest) {
        self.deliver(desired, hash, State::Offered);
        self.agent.restart_pending = true;
        if let Some(delivery) = &mut self.agent.delivery {
            (delivery.awaits_restart, delivery.converged_ms) = (true, 0);
        }
    }

    /// Until then, the config status that the agent reports is about its old process.
    pub(super) fn awaits_restart(&self) -> bool {
        self.agent
            .delivery
            .as_ref()
            .is_some_and(|it| it.awaits_restart)
    }

    pub(super) fn note_awaited_restart(&mut self) {
        let has_restarted = self.merged.restarted && !self.agent.restart_pending;
        if let Some(delivery) = self.agent.delivery.as_mut().filter(|_| has_restarted) {
            delivery.awaits_restart = false;
            // A further restart is the collector's own.
            self.agent.restart_sent_ms = 0;
            self.set_delivery_state(State::Applied, "");
        }
    }
}
