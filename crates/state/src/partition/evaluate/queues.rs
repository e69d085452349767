//! Holds an offer while the collector has a backlog in memory, and records what its restart drops.
//!
//! Both are kept in the agent's record, so a failover neither restarts the timeout nor forgets a loss.

use fleet::desired_state::Desired;
use fleet::offer::{Failure, State, failure_of};
use fleet::usage::exits::Failed;
use primitives::wording::plural;
use proto::store::{self, DeliveryState};
use proto::uid::Uid;

use super::Evaluator;
use super::delivery::APPLY_RESTART_MS;
use crate::inventory::queue_loss::Accounting;
use crate::partition::merge::transition;

/// What an agent's configs and own metrics show about its exporters' queues.
pub trait Queues {
    /// `None` if this offer need not wait.
    fn hold(&self, uid: Uid, agent: &store::Agent, desired: &Desired) -> Option<Hold>;

    fn exposure(&self, uid: Uid, agent: &store::Agent) -> Exposure;

    /// See [`fleet::queues::Exporters::may_repeat`].
    fn may_repeat(&self, uid: Uid, agent: &store::Agent) -> bool;

    /// From the last export of the collector that was running at this time, if that has arrived.
    fn exit(&self, uid: Uid, at_ms: u64) -> Option<Failed>;
}

/// Why an offer waits.
#[derive(Clone, Debug)]
pub struct Hold {
    pub rollout: String,
    pub timeout_ms: u64,
    /// Set if it only waits for metrics, which are overdue at this time.
    pub until_ms: Option<u64>,
}

/// What restarting a collector now could drop.
#[derive(Clone, Debug, Default)]
pub enum Exposure {
    #[default]
    Nothing,
    /// It has data in memory that no metrics cover.
    Unmeasured,
    Measured {
        so_far: Failed,
        persistent: Vec<String>,
    },
}

impl Evaluator<'_> {
    /// Ends the wait, unless [`Self::awaits_drain`] renews it. After a pause, the timeout starts again.
    pub(super) fn reset_drain(&mut self, desired: &Desired) {
        match &mut self.agent.drain {
            Some(drain) if desired.offerable => drain.until_ms = 0,
            drain => *drain = None,
        }
    }

    pub(super) fn awaits_drain(&mut self, desired: &Desired) -> bool {
        // The new binary may be the cause of the backlog, and gates judge it only once it has its config.
        if (desired.delivery).is_some_and(|it| self.is_half_delivered(it)) {
            return false;
        }
        let Some(hold) = self.ctx.queues.hold(self.uid, &self.agent, desired) else {
            return false;
        };
        let now_ms = self.ctx.now_ms;
        let begun = self.agent.drain.as_ref();
        let begun_ms = (begun.filter(|it| it.rollout == hold.rollout)).map(|it| it.since_ms);
        // An earlier leader's clock may have been ahead.
        let since_ms = begun_ms.map_or(now_ms, |it| it.min(now_ms));
        let deadline_ms = since_ms.saturating_add(hold.timeout_ms);
        let until_ms = hold.until_ms.map_or(deadline_ms, |it| it.min(deadline_ms));
        if now_ms >= until_ms {
            return false;
        }
        if begun_ms.is_none() {
            let detail = format!("rollout {} waits for its queues", hold.rollout);
            let event = transition(now_ms, "draining", "", "", &detail);
            self.merged.transitions.push(event);
        }
        self.agent.drain = Some(Box::new(store::Drain {
            rollout: hold.rollout,
            since_ms,
            until_ms,
        }));
        true
    }

    /// The account to store with a delivery of `rollout`. Call it before the last delivery is replaced.
    pub(super) fn loss_with_offer(
        &self,
        rollout: &str,
        state: State,
    ) -> Option<store::RestartLoss> {
        if rollout.is_empty() {
            return None;
        }
        let last = self.agent.delivery.as_ref();
        let last = last.filter(|it| it.rollout == rollout);
        let mut loss = last.and_then(|it| it.loss.clone()).unwrap_or_default();
        loss.unknown |= last.is_some_and(|it| it.loss.is_none());
        let unhealthy = self.agent.health.as_ref().filter(|it| !it.healthy);
        let has_exited = unhealthy.is_some_and(|it| failure_of(&it.last_error) == Failure::Crashed);
        let is_awaited = loss
            .pending
            .as_deref()
            .is_some_and(|it| self.still_runs(it));
        if state != State::Offered || has_exited || is_awaited {
            return Some(loss);
        }
        loss.unknown |= loss.pending.take().is_some();
        loss.may_repeat |= self.ctx.queues.may_repeat(self.uid, &self.agent);
        match self.ctx.queues.exposure(self.uid, &self.agent) {
            Exposure::Nothing => {}
            Exposure::Unmeasured => loss.unknown = true,
            Exposure::Measured {
                so_far,
                mut persistent,
            } => {
                // A rollback also accounts for what the collector dropped while it ran the rollout's config.
                let ran_target = last.is_some_and(|it| {
                    !matches!(
                        it.state(),
                        DeliveryState::Failed | DeliveryState::RolledBackByAgent
                    )
                });
                // Storage does not keep what the backend has rejected.
                persistent
                    .retain(|id| !ran_target || so_far.by_exporter.iter().all(|it| it.0 != *id));
                loss.pending = Some(Box::new(store::PendingRestart {
                    offered_ms: self.ctx.now_ms,
                    started_unix_nano: self.healthy_since(),
                    process: so_far.process,
                    failed: if ran_target {
                        0
                    } else {
                        so_far.from_memory(&persistent)
                    },
                    persistent,
                }));
            }
        }
        Some(loss)
    }

    /// A Supervisor that rejects a config leaves its collector running.
    fn still_runs(&self, pending: &store::PendingRestart) -> bool {
        pending.started_unix_nano != 0 && pending.started_unix_nano == self.healthy_since()
    }

    /// The start time that a healthy collector reports, or 0.
    fn healthy_since(&self) -> u64 {
        let health = self.agent.health.as_ref().filter(|it| it.healthy);
        health.map_or(0, |it| it.started_unix_nano)
    }

    /// Records what the old collector dropped, once its last export has arrived or is overdue.
    pub(super) fn account_for_restart(&mut self) {
        let Some(delivery) = &self.agent.delivery else {
            return;
        };
        let Some(pending) = delivery.loss.as_ref().and_then(|it| it.pending.as_deref()) else {
            return;
        };
        let is_overdue = Accounting::of(delivery) == Accounting::Due
            && self.ctx.now_ms.abs_diff(delivery.answered_ms) >= APPLY_RESTART_MS;
        let dropped = match self.ctx.queues.exit(self.uid, pending.offered_ms) {
            Some(exit) => {
                let before = if exit.process == pending.process {
                    pending.failed
                } else {
                    0
                };
                Some(exit.from_memory(&pending.persistent).saturating_sub(before))
            }
            None if is_overdue => self.still_runs(pending).then_some(0),
            None => return,
        };
        if let Some(records @ 1..) = dropped {
            let detail = format!(
                "{} in rollout {}",
                plural(records, "record"),
                delivery.rollout
            );
            let event = transition(self.ctx.now_ms, "data lost", "", "", &detail);
            self.merged.transitions.push(event);
            self.audit("agent", "queue.drop", detail);
        }
        if let Some(loss) = self.agent.delivery.as_mut().and_then(|it| it.loss.as_mut()) {
            loss.records = loss.records.saturating_add(dropped.unwrap_or(0));
            loss.unknown |= dropped.is_none();
            loss.pending = None;
        }
    }
}
