//! What a node's probes have shown: which nodes are silent, and which cannot call it.
//!
//! Raft does not notice the latter: a leader's heartbeats use only the connections that the leader has opened.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use proto::cluster::HelloReply;
use raft_ids::NodeId;

/// How often a node calls the others.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// So many calls in a row must fail before a node counts as not reached. A restart or one lost packet takes fewer.
const FAILURES_MIN: u32 = 3;

/// What the last calls have shown.
pub struct Contacts {
    repair_after: Duration,
    nodes: Mutex<BTreeMap<NodeId, Contact>>,
}

enum Contact {
    /// With the nodes that it does not reach. An older release does not say.
    Answers(Option<Vec<u64>>),
    /// Silence is counted in calls, so that a process that was frozen does not blame the others.
    Silent(u32),
}

impl Contacts {
    /// A node that is silent for `repair_after` is lost.
    pub fn new(repair_after: Duration) -> Self {
        Contacts {
            repair_after,
            nodes: Mutex::default(),
        }
    }

    /// The nodes that this one cannot call.
    pub fn unreached(&self) -> Vec<u64> {
        let nodes = self.nodes.lock();
        let silent = nodes
            .iter()
            .filter(|(_, it)| matches!(it, Contact::Silent(FAILURES_MIN..)));
        silent.map(|(id, _)| id.0).collect()
    }

    /// Whether `own` cannot be called by the control leader, or by so many of the control group's voters that the rest
    /// are no majority. A silent voter does not count against it.
    pub fn is_unreachable(&self, own: NodeId, leader: u64, voters: &[u64]) -> bool {
        let nodes = self.nodes.lock();
        let fails = |id: u64| matches!(nodes.get(&NodeId(id)), Some(Contact::Answers(Some(it))) if it.contains(&own.0));
        let failing = voters.iter().filter(|id| fails(**id)).count();
        fails(leader) || failing > 0 && voters.len() - failing <= voters.len() / 2
    }

    /// Whether a node has been silent for too long, and no node that answers can reach it either.
    pub fn is_lost(&self, node: NodeId) -> bool {
        let nodes = self.nodes.lock();
        let is_long = |calls: u32| PROBE_INTERVAL * calls >= self.repair_after;
        let agrees = |other: &Contact| match other {
            Contact::Answers(unreached) => unreached.iter().flatten().any(|id| *id == node.0),
            Contact::Silent(_) => true,
        };
        matches!(nodes.get(&node), Some(Contact::Silent(calls)) if is_long(*calls))
            && nodes.values().all(agrees)
    }

    pub(crate) fn record(&self, replies: Vec<(NodeId, Option<HelloReply>)>) {
        let mut nodes = self.nodes.lock();
        let contact = |(id, reply): (NodeId, Option<HelloReply>)| match (reply, nodes.get(&id)) {
            (Some(reply), _) => (id, Contact::Answers(reply.clock.map(|_| reply.unreached))),
            (None, Some(Contact::Silent(calls))) => (id, Contact::Silent(calls.saturating_add(1))),
            (None, _) => (id, Contact::Silent(1)),
        };
        *nodes = replies.into_iter().map(contact).collect();
    }
}

#[cfg(test)]
mod tests {
    use proto::cluster::ClockReading;

    use super::*;

    /// What nodes 2 and 3 tell node 1.
    fn after(rounds: u32, replies: [Option<&[u64]>; 2]) -> Contacts {
        let contacts = Contacts::new(Duration::from_secs(600));
        let reply = |unreached: &[u64]| HelloReply {
            unreached: unreached.to_vec(),
            clock: Some(ClockReading::default()),
            ..HelloReply::default()
        };
        for _ in 0..rounds {
            contacts.record(Vec::from_iter(
                (2..).map(NodeId).zip(replies.map(|it| it.map(reply))),
            ));
        }
        contacts
    }

    #[test]
    fn a_node_is_unreachable_for_a_majority_or_for_the_control_leader() {
        let is_unreachable =
            |leader, replies| after(1, replies).is_unreachable(NodeId(1), leader, &[1, 2, 3]);
        assert!(is_unreachable(1, [Some(&[1]), Some(&[1])]));
        assert!(is_unreachable(2, [Some(&[1]), Some(&[])]));
        assert!(!is_unreachable(1, [Some(&[1]), Some(&[])]));
        assert!(!is_unreachable(1, [Some(&[1]), None]));
    }

    #[test]
    fn a_node_is_lost_after_ten_minutes_unless_another_reaches_it() {
        let is_lost = |rounds, unreached| after(rounds, [Some(unreached), None]).is_lost(NodeId(3));
        assert!(is_lost(600, &[3]));
        assert!(!is_lost(599, &[3]));
        assert!(!is_lost(600, &[]));

        let returned = after(599, [Some(&[3]), None]);
        returned.record(vec![(NodeId(3), Some(HelloReply::default()))]);
        returned.record(vec![(NodeId(3), None)]);
        assert!(!returned.is_lost(NodeId(3)) && returned.unreached().is_empty());
    }
}
