//! Which node to ask for a partition, learned from the nodes' own descriptions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use proto::cluster::GroupDescription;
use raft::NodeId;
use tokio::sync::Notify;

use crate::peers::Cluster;
use crate::store::group_of;

/// The shortest pause between two descriptions of a node, while some partition has no known leader.
const REFRESH: Duration = Duration::from_millis(250);

/// For so long after a node failed to respond, reads do not wait for it.
const UNREACHABLE: Duration = Duration::from_secs(10);

/// For so long after a query from the control leader, partition leaders keep their catalogs.
const QUERIED: Duration = Duration::from_secs(60);

/// The state that a node's partition clients share.
#[derive(Default)]
pub struct Routes {
    known: Mutex<Known>,
    described: Notify,
}

#[derive(Default)]
struct Known {
    peers: BTreeMap<NodeId, Peer>,
    /// Partitions whose leader does not count this node as a member.
    excluded: BTreeSet<usize>,
    queried: Option<Instant>,
}

#[derive(Default)]
struct Peer {
    /// The groups that it is a member of.
    groups: BTreeMap<u32, GroupDescription>,
    is_being_asked: bool,
    described: Option<Instant>,
    failed: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub node: NodeId,
    pub leads: bool,
}

impl Known {
    /// The leader with the highest term, or else the replica that has applied most.
    fn best(&self, partition: usize) -> Option<Target> {
        let replicas = self.peers.iter().filter_map(|(node, peer)| {
            let group = peer.groups.get(&group_of(partition).0)?;
            let leads = group.leader == node.0;
            Some((leads, if leads { group.term } else { group.applied }, *node))
        });
        replicas
            .max()
            .map(|(leads, _, node)| Target { node, leads })
    }

    fn expects_news(&self) -> bool {
        let is_reachable = |peer: &Peer| peer.failed.is_none_or(|at| at.elapsed() > UNREACHABLE);
        self.peers
            .values()
            .any(|peer| peer.is_being_asked && is_reachable(peer))
    }
}

impl Routes {
    /// The other node to ask for a partition. None: no replica is reachable.
    pub(crate) async fn find(
        self: &Arc<Self>,
        cluster: &Arc<Cluster>,
        partition: usize,
    ) -> Option<Target> {
        let best = self.known.lock().best(partition);
        if best.is_some_and(|target| target.leads) {
            return best;
        }
        let asked = Instant::now();
        self.refresh(cluster);
        loop {
            let described = self.described.notified();
            {
                let known = self.known.lock();
                let best = known.best(partition);
                // Other callers keep starting refreshes, so the wait needs an end of its own.
                if best.is_some_and(|target| target.leads)
                    || !known.expects_news()
                    || asked.elapsed() > 4 * REFRESH
                {
                    return best;
                }
            }
            described.await;
        }
    }

    fn refresh(self: &Arc<Self>, cluster: &Arc<Cluster>) {
        let others = cluster.channels.addresses().into_keys();
        for node in others.filter(|node| *node != cluster.config.node) {
            let mut known = self.known.lock();
            let peer = known.peers.entry(node).or_default();
            if peer.is_being_asked || peer.described.is_some_and(|at| at.elapsed() < REFRESH) {
                continue;
            }
            peer.is_being_asked = true;
            drop(known);
            let (routes, cluster) = (self.clone(), cluster.clone());
            tokio::spawn(supervise::task("routes", async move {
                let described = cluster.describe(node).await.ok();
                routes.learn(node, described.map(|described| described.groups));
            }));
        }
    }

    fn learn(&self, node: NodeId, groups: Option<Vec<GroupDescription>>) {
        let is_member = |group: &GroupDescription| {
            group.stopped.is_empty()
                && (group.voters.contains(&node.0) || group.learners.contains(&node.0))
        };
        let peer = Peer {
            failed: groups.is_none().then(Instant::now),
            groups: groups
                .into_iter()
                .flatten()
                .filter(is_member)
                .map(|group| (group.group, group))
                .collect(),
            is_being_asked: false,
            described: Some(Instant::now()),
        };
        self.known.lock().peers.insert(node, peer);
        self.described.notify_waiters();
    }

    /// The node is not the one to ask for this partition any more. The next search asks all nodes again.
    pub(crate) fn moved(&self, node: NodeId, partition: usize) {
        let mut known = self.known.lock();
        let peer = known.peers.entry(node).or_default();
        if let Some(group) = peer
            .groups
            .remove(&group_of(partition).0)
            .filter(|group| group.leader == node.0)
        {
            peer.groups
                .insert(group.group, GroupDescription { leader: 0, ..group });
            known
                .peers
                .values_mut()
                .for_each(|peer| peer.described = None);
        }
    }

    /// The node did not respond.
    pub(crate) fn failed(&self, node: NodeId) {
        let mut known = self.known.lock();
        let peer = known.peers.entry(node).or_default();
        peer.groups.clear();
        peer.failed = Some(Instant::now());
    }

    pub(super) fn is_excluded(&self, partition: usize) -> bool {
        self.known.lock().excluded.contains(&partition)
    }

    pub(super) fn set_excluded(&self, partition: usize, excluded: bool) {
        match excluded {
            true => self.known.lock().excluded.insert(partition),
            false => self.known.lock().excluded.remove(&partition),
        };
    }

    /// Whether the control leader has lately read a partition of this node over gRPC.
    pub fn is_queried(&self) -> bool {
        self.known
            .lock()
            .queried
            .is_some_and(|at| at.elapsed() < QUERIED)
    }

    pub(crate) fn set_queried(&self) {
        self.known.lock().queried = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_leader_is_asked_first_and_then_the_most_current_member() {
        let routes = Routes::default();
        for (node, leader, term, applied) in
            [(1, 1, 4, 10), (2, 2, 5, 20), (3, 2, 5, 30), (4, 0, 9, 99)]
        {
            let group = GroupDescription {
                group: 1,
                leader,
                term,
                applied,
                voters: vec![1, 2, 3],
                ..GroupDescription::default()
            };
            routes.learn(NodeId(node), Some(vec![group]));
        }
        let best = || {
            routes
                .known
                .lock()
                .best(0)
                .map(|target| (target.node.0, target.leads))
        };
        assert_eq!(best(), Some((2, true)));
        routes.failed(NodeId(2));
        assert_eq!(best(), Some((1, true)));
        routes.moved(NodeId(1), 0);
        assert_eq!(best(), Some((3, false)));
        routes.failed(NodeId(3));
        routes.moved(NodeId(1), 0);
        assert_eq!(best(), None, "node 4 is no member");
    }
}
