//! Whether an agent has left, and whether its collector may still run.

use proto::store::{self, Link};

use super::{Delivery, Reported, Row};

/// Whether this is the [`Row::left_ms`] of its present absence. A mark with that time lapses when the agent returns.
pub fn has_left_at(agent: &store::Agent, at_ms: u64) -> bool {
    at_ms != 0 && [agent.link_since_ms, agent.last_seen_ms].contains(&at_ms)
}

impl Row {
    /// Whether its last health report is also what a Supervisor sends as it stops: unhealthy, with no error of the collector.
    pub fn may_be_stopping(&self) -> bool {
        !self.healthy && matches!(&*self.health_error, "" | "Supervisor is shutdown")
    }

    /// Whether its last health report says that its collector is stopping. Over HTTP a Supervisor sends no other goodbye.
    pub fn has_reported_stop(&self) -> bool {
        !self.healthy && matches!(&*self.health_status, "StatusStopping" | "StatusStopped")
    }

    /// Whether its last report is a stop without an error.
    ///
    /// A Supervisor also reports a stop when it restarts its collector for a config. That stop does not count, because
    /// the new collector may have killed the pod, or may still be running.
    pub fn is_stopping(&self) -> bool {
        self.has_reported_stop() && self.may_be_stopping() && !self.is_between_collectors()
    }

    /// Whether it is lost after such a stop.
    pub fn has_stopped_cleanly(&self) -> bool {
        self.link == Link::Lost && self.is_stopping()
    }

    /// Whether it is applying a config, and no collector has reported that config yet.
    fn is_between_collectors(&self) -> bool {
        let is_applying = matches!(self.reported, Some((_, Reported::Applying)));
        is_applying && !self.delivery.as_deref().is_some_and(Delivery::is_effective)
    }

    /// Whether it is lost, and its collector may still run: it reported no stop, and no agent has taken its place.
    pub fn may_run_unseen(&self) -> bool {
        self.link == Link::Lost && !self.has_stopped_cleanly() && !self.is_replaced()
    }

    /// Whether it has disconnected or reported a stop. After a stop over HTTP, its link stays connected until it is lost.
    pub fn has_said_goodbye(&self) -> bool {
        self.link == Link::Left || self.is_stopping()
    }

    /// When it said goodbye, or else was declared lost.
    pub fn left_ms(&self) -> u64 {
        match self.link != Link::Left && self.is_stopping() {
            true => self.last_seen_ms,
            false => self.link_since_ms,
        }
    }

    /// Whether its present absence is explained: another agent has its place, or an operator has retired its workload.
    pub fn is_replaced(&self) -> bool {
        self.exceptions.as_ref().is_some_and(|it| it.is_replaced)
    }

    /// When an absent agent was last heard from, if one is lost after this long.
    pub fn heard_ms(&self, lost_after_ms: u64) -> u64 {
        match self.link {
            Link::Lost => self.link_since_ms.saturating_sub(lost_after_ms),
            _ => self.link_since_ms,
        }
    }

    /// Whether it was among the last pods of its workload, and none has come since.
    pub fn has_vanished(&self) -> bool {
        let is_marked = self.exceptions.as_ref().is_some_and(|it| it.has_vanished);
        is_marked && self.has_said_goodbye() && !self.is_replaced()
    }
}
