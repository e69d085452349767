//! Pod churn: which agents are the same workload, and what departures mean for a rollout.
//!
//! A successor usually lands in another partition than its predecessor, so no partition can pair them. The controller
//! gathers the agents of a role from all partitions, calls [`reconcile`], and stores the list entries that changed.
//! The result depends on stored state only, so a pass that was cut off is completed by the next one.
//!
//! A wave that keeps most of its members goes on soaking:
//!
//! - Successors of converged members do not count against `success` while they catch up.
//! - The soak restarts when a pod that got the revision departs, and then its successor does too, since the config may
//!   be killing them. It does not restart if members without the revision are departing as well, which points to
//!   ordinary churn.
//! - Once a role has had departures, converged members that miss two check-ins count as `left`, up to a tenth of a
//!   wave.

mod departures;
mod identity;
mod outage;
mod places;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use identity::{IDENTITY_KEYS_MAX, Identity};
pub use outage::{Outage, is_long_gap};
pub use places::reconcile;

use crate::bucket::{Bucket, Counts};
use crate::offer::Failure;
use crate::reasons::Cause;

const VANISHED: Bucket = Bucket::Failed(Failure::Vanished);

/// A member of one role of a rollout, or a connected agent that could become one. Times are wall clock.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Agent {
    /// Instance uid.
    pub uid: [u8; 16],
    /// None if it lacks the identifying attributes.
    pub identity: Option<Identity>,
    /// Its list entry; none for a newcomer.
    pub entry: Option<Entry>,
    /// Its status in the rollout; `Waiting` for a newcomer.
    pub bucket: Bucket,
    /// Healthy, not pinned and not refusing the config, so that it can refill a wave.
    pub eligible: bool,
    /// When it registered.
    pub arrived_ms: u64,
    /// When it was last seen.
    pub seen_ms: u64,
    /// When it was offered the revision.
    pub offered_ms: Option<u64>,
    /// It converged on the revision at some time.
    pub converged: bool,
    /// When it left or was declared lost; 0 if its record is gone.
    pub gone_ms: Option<u64>,
    /// It went without a goodbye.
    pub lost: bool,
    /// When it last checked in after a long silence; 0 if it never has.
    pub returned_ms: u64,
    /// Any number that is the same for the agents of one region. The controller sets it.
    #[serde(skip)]
    pub region: u32,
    /// Its group, if the plan has `groupBy`. The controller sets it.
    #[serde(skip)]
    pub group: Option<crate::waves::Group>,
}

/// The part of a list entry that churn changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Entry {
    /// Wave index from 0.
    pub wave: u32,
    /// The member whose place it took.
    pub replaces: Option<[u8; 16]>,
    /// That member had converged, so the wave goes on soaking while this one catches up.
    pub proven: bool,
    /// When earlier holders of the place departed after their offer, oldest first.
    pub departures_ms: Vec<u64>,
    /// It is gone and its place needs no further replacement.
    pub vacated: bool,
    /// It is not counted while it is gone.
    pub retired: bool,
}

/// The times that a pass goes by, wall clock.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// The time of the pass.
    pub now_ms: u64,
    /// When the rollout opened.
    pub started_ms: u64,
    /// Departures up to this time were accepted by a resume.
    pub accepted_ms: u64,
    /// How long an agent is silent before it is lost.
    pub lost_after_ms: u64,
}

/// The result of one pass over a role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Indexes of the agents whose entries changed.
    pub changed: BTreeSet<usize>,
    /// The wave of each vanished member that got a successor.
    pub excused: Vec<u32>,
    /// A wave that had lost its evidence and has new members. Its soak starts again.
    pub refilled: Option<u32>,
    /// What gates need to know, by wave.
    pub waves: BTreeMap<u32, Findings>,
}

/// What churn means for one wave's gate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Why its departures fail the gate.
    pub failure: Option<Cause>,
    /// Its silent members are no verdict on the revision.
    pub outage: Option<Outage>,
    /// Its members may have just been replaced, so it must not pass yet.
    pub unconfirmed: bool,
    /// Whether it gets new members, if it has lost them all.
    pub refill: Refill,
}

/// The prospects of a wave that has lost its members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Refill {
    /// Successors or other agents are still expected.
    #[default]
    Pending,
    /// No agent can be drawn now, and the wave must not pass without one.
    Stalled,
    /// No agent is left to draw, members departed after their offer, and none of the role has finished a soak.
    Untested,
    /// As `Untested`, but every member left before its offer. That says nothing against the revision.
    NoAgents,
    /// No agent is left to draw, and the wave holds nothing up.
    Exhausted,
}

/// Members of a wave that are between one pod and the next. A large fleet always has some.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Turnover {
    /// Converged or rolled back, then silent for two intervals, and not yet lost.
    pub overdue: u64,
    /// Successors of converged members that have not converged yet.
    pub catching_up: u64,
    /// Members that departed or were replaced.
    pub departed: u64,
}

impl Agent {
    fn wave(&self) -> Option<u32> {
        self.entry.as_ref().map(|entry| entry.wave)
    }

    fn is_present(&self) -> bool {
        self.gone_ms.is_none()
    }

    /// It is gone and its place can be filled. A failure, a refusal or a pin keeps the place.
    fn is_vacancy(&self) -> bool {
        let open = matches!(
            self.bucket,
            Bucket::Waiting | Bucket::NotReached | Bucket::Left | Bucket::Deleted | VANISHED
        );
        open && !self.is_present() && self.entry.as_ref().is_some_and(|entry| !entry.vacated)
    }
}

impl Turnover {
    /// Adds another partition's members.
    pub fn merge(&mut self, other: Turnover) {
        self.overdue += other.overdue;
        self.catching_up += other.catching_up;
        self.departed += other.departed;
    }

    /// Counts overdue members as left, if they are a tenth of the wave at most. Call it only for a role with departures:
    /// there, waiting until no member is overdue would restart the soak, or delay the end, for ever.
    pub fn write_off(&self, counts: &mut Counts) {
        let fresh = counts.of(Bucket::Converged) + counts.of(Bucket::Returned);
        if self.overdue < fresh && self.overdue <= (fresh + self.overdue).div_ceil(10) {
            counts.transfer(Bucket::Soaking, Bucket::Left, self.overdue);
        }
    }
}
