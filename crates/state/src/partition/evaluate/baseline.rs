//! Applies [`fleet::baseline`] to an agent that a rollback is about to send the baseline.

use fleet::baseline::{Action, Outcome, decide};
use fleet::desired_state::{Desired, Reason};

use super::Evaluator;
use crate::inventory::{is_healthy, state};

impl Evaluator<'_> {
    /// `None`: make the offer. Otherwise, whether the decision is still pending.
    pub(super) fn withhold_baseline(&mut self, desired: &Desired) -> Option<bool> {
        let (Reason::RolledBack { rollout }, None) = (&desired.reason, desired.revision) else {
            return None;
        };
        // A bridge applies each resource separately, so a rejected config may have changed some.
        let delivery = self
            .agent
            .delivery
            .as_ref()
            .filter(|_| self.agent.bridge.is_none())?;
        let action = decide(&Outcome {
            state: state(delivery.state())?,
            error: &delivery.error,
            age_ms: self.ctx.now_ms.saturating_sub(delivery.answered_ms),
            healthy: is_healthy(&self.agent),
            was_healthy: delivery.was_healthy,
            had_config: !delivery.previous.is_empty(),
        });
        match action {
            Action::Send => None,
            Action::Keep if self.ctx.lease => {
                // No revision describes what the agent runs, so it is unassigned again. Its refusal stays.
                self.agent.delivery = None;
                let detail = format!(
                    "rollout {rollout} was rolled back; the agent still runs its earlier config"
                );
                self.note_transition("config kept", "", "unassigned", &detail);
                self.audit("partition", "config.kept", detail);
                Some(false)
            }
            Action::Keep | Action::Wait => Some(true),
        }
    }
}
