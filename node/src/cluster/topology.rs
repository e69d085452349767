//! The current nodes and Raft groups of a cluster, from which replica placement is planned.

use std::collections::{BTreeMap, BTreeSet};

use proto::store::Placement;
use state::layout::Layout;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeState {
    pub answers: bool,
    /// The node has been removed, and all its replicas must move.
    pub leaves: bool,
    /// The node should not lead, for example because it is shutting down or its disk is slow.
    pub hands_over: bool,
    /// The node has started so recently that it lacks the usage and errors that the others hold in memory.
    pub is_cold: bool,
}

/// A group as its leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// Without a leader, the membership cannot be changed.
    pub leader: Option<u64>,
    /// During an unfinished membership change, both the old and the new voters.
    pub voters: BTreeSet<u64>,
    /// The new voters of an unfinished change. Until it completes, the old voters must also form a quorum.
    pub unfinished: Option<BTreeSet<u64>>,
    pub learners: BTreeSet<u64>,
    /// Learners that are close enough to the leader to become voters.
    pub caught_up: BTreeSet<u64>,
}

impl GroupState {
    pub(super) fn has(&self, node: u64) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    pub nodes: BTreeMap<u64, NodeState>,
    /// By group ID; 0 is the control group.
    pub groups: BTreeMap<u32, GroupState>,
    /// By node ID. A node that is missing here has the defaults.
    pub placements: BTreeMap<u64, Placement>,
    pub layout: Layout,
    /// Some node runs a version that cannot query remote partitions, so each control voter needs a replica of all of them.
    pub replicate_all: bool,
}

impl Cluster {
    /// The nodes that have not been removed.
    pub fn staying(&self) -> impl Iterator<Item = u64> {
        let staying = self.nodes.iter().filter(|(_, state)| !state.leaves);
        staying.map(|(node, _)| *node)
    }

    pub fn responds(&self, node: u64) -> bool {
        self.nodes.get(&node).is_some_and(|state| state.answers)
    }

    pub fn region_of(&self, node: u64) -> &str {
        let named = self.placements.get(&node).map_or("", |p| &p.region);
        self.layout.resolve(named)
    }

    pub fn stores_partitions(&self, node: u64) -> bool {
        self.placements.get(&node).is_none_or(|p| !p.control_only)
    }

    /// Whether the node has a partition replica. A leaderless partition's members are unknown, so its whole region counts.
    pub(super) fn may_hold_partitions(&self, node: u64) -> bool {
        self.groups
            .range(1..)
            .any(|(group, state)| match state.leader {
                Some(_) => state.has(node),
                None => {
                    let region = self.layout.region_of(*group as usize - 1);
                    self.stores_partitions(node)
                        && region.is_some_and(|region| region.name == self.region_of(node))
                }
            })
    }

    pub fn may_lead(&self, node: u64) -> bool {
        let state = self.nodes.get(&node);
        state.is_some_and(|state| state.answers && !state.leaves && !state.hands_over)
    }
}
