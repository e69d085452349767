//! Are all replicas of a group the same? Its leader asks each for the digest of its state at one index of the log.
//!
//! Replicas that have applied the same entries differ only where a disk or a program has failed silently: nothing else would
//! ever tell, until such a replica leads. What is found stands in the document of its node, so that it outlives who has found it.

use std::sync::Arc;
use std::time::Duration;

use partition::chain;
use partition::control::Documents;
use partition::ledger::{ProposeError, act, entry, put, table};
use prost::Message;
use proto::store::{ClusterNode, Entry};
use raft::{GroupId, NodeId};

use crate::local::Node;
use crate::peers::Cluster;
use crate::peers::group::AnyGroup;

/// How far ahead the index lies: a busy group passes a near one before everybody has been asked, and a quiet one comes to a
/// far one only by entries that are made for it.
const AHEAD: [u64; 3] = [4, 256, 8_192];

/// At most so many entries that change nothing are made to come to the index.
const PUSHES_MAX: u64 = 256;

/// After so long everybody has been asked.
const ASKED: Duration = Duration::from_millis(300);

/// What a comparison has shown.
struct Shown {
    index: u64,
    /// Nodes that have a replica.
    members: Vec<u64>,
    /// Nodes whose replica was seen at that index.
    seen: Vec<u64>,
    /// Those of them whose replica differs from the others'. None: they differ, and no majority says which is right.
    differs: Option<Vec<u64>>,
}

/// Nodes whose replica of this group was found to differ, until nothing of them is left.
pub fn found_differing(documents: &Documents, group: u32) -> Vec<u64> {
    found(documents, |node| node.differs.contains(&group))
}

/// Nodes whose replicas of this group were found to differ, until a majority has said of each whether it is right.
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
        let Some(shown) = compare_group(cluster, node.id(), &*group).await else {
            tracing::debug!(group = id, "skipped comparing the replicas of a group");
            continue;
        };
        match shown.differs.as_deref() {
            Some([]) => {
                node.compared.lock().insert(id, shown.index);
            }
            Some(nodes) => {
                tracing::error!(
                    group = id,
                    index = shown.index,
                    ?nodes,
                    "these nodes' replicas differ from the majority: replace the nodes"
                );
            }
            None => {
                tracing::error!(group = id, index = shown.index, nodes = ?shown.seen, "replicas of a group differ, and no majority agrees: bring all the group's nodes back");
            }
        }
        if let Err(error) = write_down(&node, id, &shown).await {
            tracing::warn!(group = id, error = %chain(&error), "cannot store the result of a replica comparison; will retry after the next one");
        }
    }
}

async fn write_down(node: &Node, group: u32, shown: &Shown) -> Result<(), ProposeError> {
    let mut tries = 0;
    loop {
        tries += 1;
        let news = news(&node.control.read(), group, shown);
        if news.writes.is_empty() {
            return Ok(());
        }
        match node.control_ledger.propose(news).await {
            // The leader of another group has found the same node.
            Err(ProposeError::Conflict(_)) if tries <= node.layout().partitions().len() => {}
            stored => return stored.map(drop),
        }
    }
}

/// What the documents of nodes do not say yet. Of who was not seen they go on saying what they do.
fn news(documents: &Documents, group: u32, shown: &Shown) -> Entry {
    let (mut writes, mut acts) = (vec![], vec![]);
    let blamed = found_differing(documents, group);
    // What a majority has said once stands: to differ from who is known to be wrong casts no doubt on anybody.
    let unblamed: Vec<u64> = shown
        .seen
        .iter()
        .copied()
        .filter(|id| !blamed.contains(id))
        .collect();
    for (id, known) in &documents.nodes {
        let mut next = ClusterNode::clone(&known.value);
        let (action, differs, disputed) = match &shown.differs {
            None if unblamed.len() > 1 && unblamed.contains(id) => {
                ("replica.disputed", false, true)
            }
            Some(wrong) if wrong.contains(id) => ("replica.differs", true, false),
            Some(_) if shown.seen.contains(id) => ("replica.same", false, false),
            Some(_) if !shown.members.contains(id) => {
                ("replica.moved", next.differs.contains(&group), false)
            }
            _ => continue,
        };
        mark(&mut next.differs, group, differs);
        mark(&mut next.disputed, group, disputed);
        if next == *known.value {
            continue;
        }
        let detail = format!("group {group} at index {}", shown.index);
        acts.push(act(
            "controller",
            action,
            format!("node/{}", next.id),
            detail,
        ));
        writes.push(put(
            table::NODE,
            next.id.to_be_bytes(),
            known.version,
            &next,
        ));
    }
    entry(writes, acts)
}

fn mark(groups: &mut Vec<u32>, group: u32, is_among: bool) {
    if !is_among {
        groups.retain(|other| *other != group);
    } else if !groups.contains(&group) {
        groups.push(group);
    }
}

/// None: no two replicas were seen at one index. Everybody who answers is seen, unless somebody is too far behind each time.
async fn compare_group(cluster: &Cluster, own: NodeId, group: &dyn AnyGroup) -> Option<Shown> {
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
            tokio::time::sleep(ASKED).await;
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
        // Who does not answer is compared another time.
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
        let seen = (known.len() > 1).then(|| Shown {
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

/// Who differs from most of them. None: there is nobody to compare, or no majority to say who is right; to believe the
/// leader then could have the only good copy replaced.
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
            for write in news(
                &documents,
                3,
                &Shown {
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
