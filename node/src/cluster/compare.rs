//! Checks that a group's replicas hold the same data. The leader asks each for a digest of its state at one log index.
//!
//! Replicas differ only after a silent fault of a disk or a bug, which would otherwise show only once such a replica
//! leads. The result is stored in the node's record, so that it survives a change of leader.

use std::sync::Arc;
use std::time::Duration;

use membership::registry::stage;
use partition::chain;
use partition::control::Documents;
use partition::ledger::{ProposeError, entry};
use prost::Message;
use proto::store::{ClusterNode, Entry};
use raft::{GroupId, NodeId};

use crate::local::Node;
use crate::peers::Cluster;
use crate::peers::group::AnyGroup;

/// Distances from the end of the log to the index, tried in turn. A busy group passes a near index before every replica
/// has the request, and a quiet group reaches a far one only through empty entries.
const AHEAD: [u64; 3] = [4, 256, 8_192];

/// The most empty entries that are proposed to reach the index.
const PUSHES_MAX: u64 = 256;

/// Time for the requests to arrive before the log is advanced.
const REQUEST_DELAY: Duration = Duration::from_millis(300);

struct Comparison {
    index: u64,
    /// Nodes that have a replica.
    members: Vec<u64>,
    /// Nodes whose replica was seen at that index.
    seen: Vec<u64>,
    /// Those of them whose replica differs from the others'. None: they differ, and no majority says which is right.
    differs: Option<Vec<u64>>,
}

/// The nodes whose replica of this group differs from the majority's.
pub fn found_differing(documents: &Documents, group: u32) -> Vec<u64> {
    found(documents, |node| node.differs.contains(&group))
}

/// The nodes whose replicas of this group differ, with no majority to say which is right.
pub fn found_disputed(documents: &Documents, group: u32) -> Vec<u64> {
    found(documents, |node| node.disputed.contains(&group))
}

fn found(documents: &Documents, is: impl Fn(&ClusterNode) -> bool) -> Vec<u64> {
    let nodes = documents.nodes.values().map(|known| &known.value);
    let found = nodes.filter(|known| !known.gone && is(known));
    found.map(|known| known.id).collect()
}

/// Compares the replicas of every group that is led here, one group after the other.
pub async fn compare(node: Arc<Node>) {
    let Some(cluster) = &node.cluster else { return };
    for id in node.group_ids() {
        let Some(group) = node.group(GroupId(id)) else {
            continue;
        };
        if group.describe().leader != node.id().0 {
            continue;
        }
        let Some(result) = compare_group(cluster, node.id(), &*group).await else {
            tracing::debug!(group = id, "skipped comparing the replicas of a group");
            continue;
        };
        match result.differs.as_deref() {
            Some([]) => {
                node.compared.lock().insert(id, result.index);
            }
            Some(nodes) => {
                tracing::error!(
                    group = id,
                    index = result.index,
                    ?nodes,
                    "these nodes' replicas differ from the majority: replace the nodes"
                );
            }
            None => {
                tracing::error!(group = id, index = result.index, nodes = ?result.seen, "replicas of a group differ, and no majority agrees: bring all the group's nodes back");
            }
        }
        if let Err(error) = record(&node, id, &result).await {
            tracing::warn!(group = id, error = %chain(&error), "cannot store the result of a replica comparison; will retry after the next one");
        }
    }
}

async fn record(node: &Node, group: u32, result: &Comparison) -> Result<(), ProposeError> {
    let mut tries = 0;
    loop {
        tries += 1;
        let updates = updates(&node.control.read(), group, result);
        if updates.writes.is_empty() {
            return Ok(());
        }
        match node.control_ledger.propose(updates).await {
            // The leader of another group has found the same node.
            Err(ProposeError::Conflict(_)) if tries <= node.layout().partitions().len() => {}
            stored => return stored.map(drop),
        }
    }
}

/// Updates the nodes' records. A node that was not compared keeps its last result.
fn updates(documents: &Documents, group: u32, result: &Comparison) -> Entry {
    let mut entry = entry(vec![], vec![]);
    let blamed = found_differing(documents, group);
    // A replica is not disputed merely because it differs from one that is known to be wrong.
    let unblamed: Vec<u64> = result
        .seen
        .iter()
        .copied()
        .filter(|id| !blamed.contains(id))
        .collect();
    for (id, known) in &documents.nodes {
        let mut next = ClusterNode::clone(&known.value);
        let (action, differs, disputed) = match &result.differs {
            None if unblamed.len() > 1 && unblamed.contains(id) => {
                ("replica.disputed", false, true)
            }
            Some(wrong) if wrong.contains(id) => ("replica.differs", true, false),
            Some(_) if result.seen.contains(id) => ("replica.same", false, false),
            Some(_) if !result.members.contains(id) => {
                ("replica.moved", next.differs.contains(&group), false)
            }
            _ => continue,
        };
        mark(&mut next.differs, group, differs);
        mark(&mut next.disputed, group, disputed);
        if next == *known.value {
            continue;
        }
        let detail = format!("group {group} at index {}", result.index);
        stage(&mut entry, documents, &next, "controller", action, &detail);
    }
    entry
}

fn mark(groups: &mut Vec<u32>, group: u32, is_among: bool) {
    if !is_among {
        groups.retain(|other| *other != group);
    } else if !groups.contains(&group) {
        groups.push(group);
    }
}

/// Retries until every reachable replica has a digest at one index. Returns `None` if not even two have.
async fn compare_group(cluster: &Cluster, own: NodeId, group: &dyn AnyGroup) -> Option<Comparison> {
    let mut without_some = None;
    for ahead in AHEAD {
        let described = group.describe();
        let index = described.last_log + ahead;
        let members = described.voters.iter().chain(&described.learners);
        let others = members.filter(|node| **node != own.0).map(|node| async {
            let digest = cluster.digest(NodeId(*node), GroupId(described.group), index);
            (*node, digest.await)
        });
        let push = async {
            tokio::time::sleep(REQUEST_DELAY).await;
            for _ in 0..ahead.min(PUSHES_MAX) {
                let nothing = entry(vec![], vec![]).encode_to_vec().into();
                if group.describe().applied >= index || group.propose(nothing).await.is_err() {
                    return;
                }
            }
        };
        let others = futures::future::join_all(others);
        let (mine, others, ()) = futures::join!(group.digest_at(index), others, push);
        let unread = |node: u64, why: &dyn std::fmt::Display| {
            tracing::warn!(group = described.group, node, %why, "cannot read a replica for comparison: if this persists, replace its node");
        };
        let mine = mine.inspect_err(|why| unread(own.0, why)).ok()?;
        let mut replicas = vec![(own.0, mine)];
        // An unreachable replica is compared next time.
        replicas.extend(
            others
                .into_iter()
                .filter_map(|(node, d)| Some((node, d.inspect_err(|why| unread(node, why)).ok()?))),
        );
        let all = replicas.len();
        let known: Vec<(u64, [u8; 32])> = replicas
            .into_iter()
            .filter_map(|(node, digest)| Some((node, digest?)))
            .collect();
        let seen = (known.len() > 1).then(|| Comparison {
            index,
            members: [&described.voters[..], &described.learners].concat(),
            seen: known.iter().map(|(node, _)| *node).collect(),
            differs: differing(&known),
        });
        if seen.is_some() && known.len() == all {
            return seen;
        }
        without_some = seen.or(without_some);
    }
    without_some
}

/// The nodes that differ from the majority. Returns `None` without a majority: trusting the leader instead could get the
/// only good copy replaced.
fn differing(replicas: &[(u64, [u8; 32])]) -> Option<Vec<u64>> {
    let alike = |digest: &[u8; 32]| replicas.iter().filter(|(_, other)| other == digest).count();
    let majority = (replicas.len() / 2 + 1).max(2);
    let (_, right) = replicas
        .iter()
        .find(|(_, digest)| alike(digest) >= majority)?;
    let wrong = replicas.iter().filter(|(_, digest)| digest != right);
    Some(wrong.map(|(node, _)| *node).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_differs_from_most_is_named() {
        let named = |digests: [u8; 3]| {
            let replicas: Vec<_> = (1..).zip(digests.map(|digest| [digest; 32])).collect();
            differing(&replicas)
        };
        assert_eq!(named([7, 7, 7]), Some(vec![]));
        assert_eq!(named([7, 8, 7]), Some(vec![2]));
        assert_eq!(named([8, 7, 7]), Some(vec![1]), "also the one that asks");
    }

    #[test]
    fn without_a_majority_nobody_is_blamed() {
        let replicas = [(1, [7; 32]), (2, [8; 32]), (3, [9; 32])];
        assert_eq!(differing(&replicas), None);
        assert_eq!(differing(&replicas[..2]), None);
    }

    #[test]
    fn a_replica_that_is_alone_is_not_found_to_be_the_same() {
        assert_eq!(differing(&[]), None);
        assert_eq!(differing(&[(1, [7; 32])]), None);
    }

    #[test]
    fn what_was_found_is_told_until_it_is_found_to_be_otherwise() {
        let mut documents = Documents::default();
        let keep = |documents: &mut Documents, node: ClusterNode| {
            let value = Arc::new(node);
            documents
                .nodes
                .insert(value.id, partition::control::Doc { version: 1, value });
        };
        for id in 1..=4 {
            keep(
                &mut documents,
                ClusterNode {
                    id,
                    ..ClusterNode::default()
                },
            );
        }
        let mut after = |seen: &[u64], differs: Option<&[u64]>| {
            let (seen, differs) = (seen.to_vec(), differs.map(<[u64]>::to_vec));
            for write in updates(
                &documents,
                3,
                &Comparison {
                    index: 10,
                    members: vec![1, 2, 3],
                    seen,
                    differs,
                },
            )
            .writes
            {
                keep(&mut documents, ClusterNode::decode(&*write.value).unwrap());
            }
            assert!(found_differing(&documents, 4).is_empty());
            (
                found_differing(&documents, 3),
                found_disputed(&documents, 3),
            )
        };
        assert_eq!(after(&[1, 2, 4], None), (vec![], vec![1, 2, 4]));
        // The replica of node 4 has moved to node 3.
        assert_eq!(after(&[1, 2, 3], Some(&[2])), (vec![2], vec![]));
        assert_eq!(after(&[1, 2], None), (vec![2], vec![]));
        assert_eq!(
            after(&[1, 3], Some(&[])),
            (vec![2], vec![]),
            "it was not seen"
        );
        assert_eq!(after(&[1, 2, 3], Some(&[])), (vec![], vec![]));
    }
}
