//! The current nodes and Raft groups of a cluster, from which replica placement is planned.

use std::collections::{BTreeMap, BTreeSet};

use proto::store::Placement;
use raft_ids::{GroupId, NodeId};
use state::layout::Layout;

pub const CONTROL: GroupId = GroupId(0);

/// The Raft group of a partition.
pub fn group_of(partition: usize) -> GroupId {
    GroupId(partition as u32 + 1)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeState {
    pub reachable: bool,
    /// The node has been removed, and all its replicas must move.
    pub removed: bool,
    /// The node is not expected back, so its votes move by themselves.
    pub lost: bool,
    /// The node should not lead, for example because it is shutting down or its disk is slow.
    pub draining: bool,
    /// The node has started so recently that it lacks the usage and errors that the others hold in memory.
    pub is_cold: bool,
}

/// A group as its leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// Without a leader, the membership cannot be changed.
    pub leader: Option<NodeId>,
    /// During an unfinished membership change, both the old and the new voters.
    pub voters: BTreeSet<NodeId>,
    /// The new voters of an unfinished change. Until it completes, the old voters must also form a quorum.
    pub unfinished: Option<BTreeSet<NodeId>>,
    pub learners: BTreeSet<NodeId>,
    /// Learners that respond, and are close enough to the leader to become voters.
    pub caught_up: BTreeSet<NodeId>,
}

impl GroupState {
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    pub nodes: BTreeMap<NodeId, NodeState>,
    pub groups: BTreeMap<GroupId, GroupState>,
    /// A node that is missing here has the defaults.
    pub placements: BTreeMap<NodeId, Placement>,
    pub layout: Layout,
}

impl Topology {
    /// The nodes that have not been removed.
    pub fn staying(&self) -> impl Iterator<Item = NodeId> {
        let staying = self.nodes.iter().filter(|(_, state)| !state.removed);
        staying.map(|(node, _)| *node)
    }

    pub fn responds(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|state| state.reachable)
    }

    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|state| state.lost)
    }

    pub fn region_of(&self, node: NodeId) -> &str {
        let named = self.placements.get(&node).map_or("", |p| &p.region);
        self.layout.resolve(named)
    }

    pub fn stores_partitions(&self, node: NodeId) -> bool {
        self.placements.get(&node).is_none_or(|p| !p.control_only)
    }

    /// Whether the node has a partition replica. A leaderless partition's members are unknown, so its whole region counts.
    pub(crate) fn may_hold_partitions(&self, node: NodeId) -> bool {
        self.groups
            .range(group_of(0)..)
            .any(|(group, state)| match state.leader {
                Some(_) => state.has(node),
                None => self.may_store(node, *group),
            })
    }

    /// Whether a group without a leader may have a replica on the node.
    pub(crate) fn may_be_needed(&self, node: NodeId) -> bool {
        let mut leaderless = self.groups.iter().filter(|(_, it)| it.leader.is_none());
        leaderless.any(|(group, _)| self.may_store(node, *group))
    }

    pub(crate) fn may_store(&self, node: NodeId, group: GroupId) -> bool {
        let is_near = |partition| {
            let region = self.layout.region_of(partition);
            region.is_some_and(|region| region.name == self.region_of(node))
        };
        let partition = (group.0 as usize).checked_sub(1);
        partition.is_none_or(|it| self.stores_partitions(node) && is_near(it))
    }

    pub fn may_lead(&self, node: NodeId) -> bool {
        let state = self.nodes.get(&node);
        state.is_some_and(|state| state.reachable && !state.removed && !state.draining)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub fn set(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }
}
