//! Queries about the members of a rollout.

use std::cell::RefCell;
use std::collections::BTreeSet;

use fleet::rollout::WaveSpec;
use proto::store;
use proto::uid::Uid;
use state::partition::stand::verdicts::Pace;

use super::Query;
use crate::local::Node;
use crate::partition::{Found, MemberCounts, MemberView, Partition, Target};

/// The members that have failed, in uid order.
pub struct Failed<'a>(pub &'a store::Rollout);

impl Query for Failed<'_> {
    type Reply = Vec<MemberView>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.failed(self.0)
    }
}

/// Counts members by role and wave. Replies with the counts, whether all are current, and what is left of the pace.
pub struct Observe<'a>(pub &'a store::Rollout, pub Pace);

impl Query for Observe<'_> {
    type Reply = (MemberCounts, bool, Pace);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut pace = self.1;
        let (counts, is_whole) = partition.count(self.0, &mut pace);
        (counts, is_whole, pace)
    }
}

/// Converged members with when they converged, and how many others still have to.
pub struct Converged<'a>(pub &'a store::Rollout);

impl Query for Converged<'_> {
    type Reply = (Vec<(u64, Uid)>, u64);

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.converged(self.0)
    }
}

/// How many agents joined after the rollout opened.
pub struct CountLate<'a>(pub &'a str);

impl Query for CountLate<'_> {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.late(self.0)
    }
}

/// In how many chunks a rollout's member list is stored.
pub struct CountChunks<'a>(pub &'a str);

impl Query for CountChunks<'_> {
    type Reply = u32;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.chunks(self.0)
    }
}

/// Whether a member has departed or an agent has arrived.
pub struct HasChurn<'a>(pub &'a store::Rollout);

impl Query for HasChurn<'_> {
    type Reply = bool;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.has_churn(self.0)
    }
}

/// Members and the newcomers that could replace them.
pub struct ChurnAgents<'a>(pub &'a store::Rollout, pub &'a Target<'a>);

impl Query for ChurnAgents<'_> {
    type Reply = Vec<Found>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.churn_agents(self.0, self.1)
    }
}

/// The agents that a wave's selector and zone take.
struct Eligible<'a>(&'a WaveSpec);

impl Query for Eligible<'_> {
    type Reply = Vec<Uid>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let rows = columns
            .rows
            .values()
            .filter(|row| fleet::waves::takes(self.0, *row));
        rows.map(|row| row.uid).collect()
    }
}

/// Tells which agents a wave takes, asking the partitions at most once for each wave.
pub struct WaveMatcher<'a> {
    node: &'a Node,
    known: RefCell<Vec<(WaveSpec, BTreeSet<Uid>)>>,
}

impl<'a> WaveMatcher<'a> {
    pub fn new(node: &'a Node) -> Self {
        WaveMatcher {
            node,
            known: RefCell::default(),
        }
    }

    pub fn takes(&self, uid: Uid, wave: &WaveSpec) -> bool {
        if wave.selector.is_none() && wave.zone.is_none() {
            return true;
        }
        let mut known = self.known.borrow_mut();
        let is_same = |other: &WaveSpec| other.selector == wave.selector && other.zone == wave.zone;
        let at = known
            .iter()
            .position(|(other, _)| is_same(other))
            .unwrap_or_else(|| {
                known.push((
                    wave.clone(),
                    self.node.gather(&Eligible(wave)).flatten().collect(),
                ));
                known.len() - 1
            });
        known[at].1.contains(&uid)
    }
}
