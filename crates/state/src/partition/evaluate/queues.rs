//! Holds an offer while the collector has a backlog that its restart would lose.
//!
//! The wait is kept in the agent's record, so a failover does not restart its timeout.

use fleet::desired_state::Desired;
use fleet::usage::account::{Exit, Loss};
use fleet::usage::components::Key;
use proto::store;
use proto::uid::Uid;

use super::Evaluator;
use crate::partition::merge::transition;

/// What an agent's configs and own metrics show about its exporters.
pub trait Queues {
    /// `None` if this offer need not wait.
    fn hold(&self, uid: Uid, agent: &store::Agent, desired: &Desired) -> Option<Hold>;
    /// `next` is `None` if the collector keeps its config.
    fn exposure(&self, uid: Uid, agent: &store::Agent, next: Option<&Desired>) -> Exposure;
    /// Those of the last hour, oldest first.
    fn losses(&self, uid: Uid) -> Vec<Loss>;
    /// An estimate of the backlog in each persistent queue, at the collector's latest export.
    fn left_on_disk(&self, uid: Uid, agent: &store::Agent) -> Vec<(Key, u64)>;
    /// The last export of the collector that was running at this time, if that has arrived.
    fn exit(&self, uid: Uid, at_ms: u64) -> Option<Exit>;
}

/// What restarting a collector now could lose.
#[derive(Clone, Debug, Default)]
pub struct Exposure {
    /// It can lose data that no counter would show.
    pub is_unmeasured: bool,
    /// Its disk queues. `None` unless it has exporters, and will send a last export.
    pub stop: Option<store::Stop>,
}

/// Why an offer waits.
#[derive(Clone, Debug)]
pub struct Hold {
    pub rollout: String,
    pub timeout_ms: u64,
    /// Set if it only waits for metrics, which are overdue at this time.
    pub until_ms: Option<u64>,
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
}
