//! Asks every node for its status, and derives the planner's input from the responses.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use proto::cluster::{GroupDescription, NodeDescription};
use raft_ids::{GroupId, NodeId};
use state::layout::Layout;

use crate::peers::Peers;
use crate::topology::{CONTROL, GroupState, NodeState, Topology, group_of};

/// By then a node has seen every error that is current, and enough metrics to tell which agents lose data.
const COLD_MS: u64 = fleet::usage::errors::QUIET_MS;

pub struct Observed {
    pub id: NodeId,
    /// `host:port`, or empty for a single server.
    pub address: String,
    /// `None` if the node did not respond.
    pub status: Option<NodeDescription>,
    /// An operator has removed the node, but it still has replicas.
    pub removed: bool,
    /// It has been silent for too long, or has been replaced.
    pub lost: bool,
}

impl Observed {
    /// A node finishes its plan even after it has stopped leading the control group, which a plan can cause.
    pub fn is_applying_plan(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.arranging)
    }

    fn state(&self) -> NodeState {
        let status = self.status.as_ref();
        NodeState {
            reachable: status.is_some(),
            removed: self.removed,
            lost: self.lost,
            draining: status.is_some_and(|it| it.stops || why_unfit(it).is_some()),
            is_cold: status.is_some_and(|it| it.running_ms < COLD_MS),
        }
    }
}

/// Every node, except the removed ones that have no replica left.
pub async fn nodes(peers: &dyn Peers) -> Vec<Observed> {
    let observe = |(id, address): (NodeId, String)| async move {
        let record = peers.local().control.read().nodes.get(&id.0).cloned();
        let status = match &record {
            Some(record) if record.value.gone => return None,
            _ if id == peers.id() => Some(peers.status()),
            _ => peers.status_of(id).await,
        };
        let is_replaced = record.as_ref().is_some_and(|it| it.value.replaced_by != 0);
        Some(Observed {
            id,
            address,
            lost: status.is_none() && (is_replaced || peers.contacts().is_lost(id)),
            status,
            removed: record.is_some_and(|record| record.value.removed),
        })
    };
    let all = join_all(peers.addresses().into_iter().map(observe)).await;
    let mut nodes: Vec<Observed> = all.into_iter().flatten().collect();
    if is_leader_unreachable(&nodes) {
        let statuses = nodes.iter_mut().flat_map(|node| &mut node.status);
        statuses.for_each(|it| it.deaf = false);
    }

    let members = members(&nodes);
    nodes.retain(|node| !node.removed || members.contains(&node.id.0));
    nodes
}

/// The control group's voters, as far as this node knows.
pub fn control_voters(peers: &dyn Peers) -> Vec<u64> {
    let mut groups = peers.status().groups.into_iter();
    let control = groups.find(|it| it.group == CONTROL.0);
    control.unwrap_or_default().voters
}

/// Whether the control leader says that it cannot be called. The others are then not to blame for failing to reach it.
fn is_leader_unreachable(nodes: &[Observed]) -> bool {
    let leader = leader_of(nodes, CONTROL).map(|it| it.leader);
    let mut statuses = nodes.iter().flat_map(|node| &node.status);
    statuses.any(|it| Some(it.node) == leader && it.unreachable)
}

/// Every reported replica, and whether it is its group's leader.
fn replicas(nodes: &[Observed]) -> impl Iterator<Item = (&GroupDescription, bool)> {
    let statuses = nodes.iter().flat_map(|node| &node.status);
    statuses.flat_map(|status| (status.groups.iter()).map(|it| (it, it.leader == status.node)))
}

/// The nodes that have a replica of some group, by the most recent description of each group.
fn members(nodes: &[Observed]) -> BTreeSet<u64> {
    let mut replicas: Vec<_> = replicas(nodes).collect();
    replicas.sort_by_key(|(it, leads)| (it.term, *leads, it.last_log));
    let newest: BTreeMap<_, _> = replicas.iter().map(|(it, _)| (it.group, it)).collect();
    let members = newest.values().flat_map(|it| [&it.voters, &it.learners]);
    members.flatten().copied().collect()
}

/// Of the replicas that claim to lead a group, the newest. One term can have several leaders, in the order of their IDs.
pub(crate) fn leader_of(nodes: &[Observed], group: GroupId) -> Option<&GroupDescription> {
    let leaders = replicas(nodes).filter(|(it, leads)| *leads && it.group == group.0);
    leaders
        .map(|(it, _)| it)
        .max_by_key(|it| (it.term, it.leader))
}

/// Whether a group's leader, the one that `replica` follows or a later one, no longer lists `node`. Raft does not tell a
/// replica that it was removed.
pub fn has_moved(nodes: &[Observed], replica: &GroupDescription, node: NodeId) -> bool {
    leader_of(nodes, GroupId(replica.group)).is_some_and(|it| {
        (it.term, it.leader) >= (replica.term, replica.leader) && !group_state(it).has(node)
    })
}

pub(crate) fn group_state(leader: &GroupDescription) -> GroupState {
    let set = |nodes: &[u64]| -> BTreeSet<_> { nodes.iter().copied().map(NodeId).collect() };
    GroupState {
        leader: Some(NodeId(leader.leader)),
        voters: set(&leader.voters),
        unfinished: leader.joint.last().map(|half| set(&half.nodes)),
        learners: set(&leader.learners),
        // In a quiet group, a dead member never falls behind.
        caught_up: &set(&leader.caught_up) - &set(&leader.unheard),
    }
}

pub fn topology(peers: &dyn Peers, nodes: &[Observed]) -> Topology {
    let (layout, documents) = (peers.local().layout(), peers.local().control.read());
    let records = || documents.nodes.values().map(|known| &known.value);
    let placements = records().filter_map(|it| Some((NodeId(it.id), it.placement.clone()?)));
    let groups = layout.live_partitions().map(group_of).chain([CONTROL]);
    let state = |group| leader_of(nodes, group).map(group_state).unwrap_or_default();
    Topology {
        nodes: nodes.iter().map(|node| (node.id, node.state())).collect(),
        groups: groups.map(|group| (group, state(group))).collect(),
        placements: placements.collect(),
        layout: Layout::clone(&layout),
    }
}

/// Why the node with this status should not lead any group, or `None` if it may.
pub fn why_unfit(status: &NodeDescription) -> Option<&'static str> {
    let differs = (status.groups.iter()).any(|group| group.differs.contains(&status.node));
    let reasons = [
        (status.slow, "fsyncs of the log take more than a second"),
        (status.unreachable, "other nodes cannot call this one"),
        (
            status.clock_ahead_ms != 0,
            "this node's clock differs from the others'",
        ),
        (status.deaf, "this node cannot reach the control leader"),
        (status.controller_stalled, "the controller is stalled"),
        (differs, "a replica of this node differs from the others"),
    ];
    reasons.into_iter().find_map(|(is, why)| is.then_some(why))
}
