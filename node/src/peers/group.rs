//! One interface to the control group and the partitions' groups, for the code that serves other nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use membership::ChangeError;
use proto::cluster::change_request::Change;
use proto::cluster::{GroupDescription, Voters};
use raft::{
    Fatal, Group, GroupCounts, GroupStatus, Incoming, NodeId, Progress, ProposeError, ReadError,
    StateMachine,
};

/// A member that lags by fewer entries counts as caught up. A busy group writes this many in about a second.
const LAG_ENTRIES_MAX: u64 = 5_000;

/// A member that has not responded to its leader for this long counts as unreachable. It exceeds the message timeout.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);

/// How long `digest_at` waits for the replica to reach the requested index.
const DIGEST_WAIT: Duration = Duration::from_secs(10);

/// A Raft group with its state machine type erased.
#[tonic::async_trait]
pub trait AnyGroup: Incoming {
    /// The status that is reported to other nodes.
    fn describe(&self) -> GroupDescription;

    fn status(&self) -> GroupStatus;

    /// Each member's replication progress, or `None` if this node is not the leader.
    fn progress(&self) -> Option<Vec<Progress>>;

    fn quorum_silence(&self) -> Option<Duration>;

    fn counts(&self) -> GroupCounts;

    /// On the leader, commits an entry and returns the state machine's response and the applied index.
    async fn propose(&self, entry: Bytes) -> Result<(Vec<u8>, u64), ProposeError>;

    /// On the leader, confirms leadership and returns the index for a linearizable read.
    async fn linearize(&self) -> Result<u64, ReadError>;

    /// On the leader, changes the membership or transfers leadership.
    async fn change(&self, change: Change) -> Result<(), ChangeError>;

    /// A hash of this replica's state at a log index. `None` if it is already past that index, or does not reach it in
    /// time.
    async fn digest_at(&self, index: u64) -> Result<Option<[u8; 32]>, Fatal>;
}

#[tonic::async_trait]
impl<M: StateMachine> AnyGroup for Group<M> {
    fn describe(&self) -> GroupDescription {
        let status = Group::status(self);
        let progress = Group::progress(self).unwrap_or_default();
        // In a new group the log is so short that even an empty replica would seem caught up.
        let has_entries = |member: &&Progress| member.matched.is_some();
        let caught_up = progress.iter().filter(has_entries);
        let caught_up = caught_up.filter(|member| member.behind < LAG_ENTRIES_MAX);
        let is_unreachable =
            |member: &&Progress| member.heard.is_none_or(|ago| ago > UNREACHABLE_AFTER);
        let unheard = progress.iter().filter(is_unreachable);
        GroupDescription {
            group: status.group.0,
            leader: status.leadership.leader.map_or(0, |leader| leader.0),
            term: status.leadership.term,
            last_log: status.last_log.unwrap_or(0),
            applied: status.applied.unwrap_or(0),
            voters: status.voters.iter().map(|node| node.0).collect(),
            learners: status.learners.iter().map(|node| node.0).collect(),
            stopped: status.stopped.unwrap_or_default(),
            caught_up: caught_up.map(|member| member.node.0).collect(),
            unheard: unheard.map(|member| member.node.0).collect(),
            same_at: 0,
            differs: vec![],
            disputed: vec![],
            joint: status.joint.iter().map(|half| to_voters(half)).collect(),
        }
    }

    fn status(&self) -> GroupStatus {
        Group::status(self)
    }

    fn progress(&self) -> Option<Vec<Progress>> {
        Group::progress(self)
    }

    fn quorum_silence(&self) -> Option<Duration> {
        Group::quorum_silence(self)
    }

    fn counts(&self) -> GroupCounts {
        Group::counts(self)
    }

    async fn propose(&self, entry: Bytes) -> Result<(Vec<u8>, u64), ProposeError> {
        let response = Group::propose(self, entry).await?;
        // The status is updated after the response, so its index may not include this entry yet.
        let view = self.view().map_err(|_| ProposeError::Unknown)?;
        Ok((response, view.applied_index().unwrap_or(0)))
    }

    async fn linearize(&self) -> Result<u64, ReadError> {
        Group::linearize(self).await
    }

    async fn change(&self, change: Change) -> Result<(), ChangeError> {
        let changed = match change {
            Change::AddLearner(node) => self.add_learner(NodeId(node)).await,
            Change::RemoveLearner(node) => self.remove_learner(NodeId(node)).await,
            Change::SetVoters(Voters { nodes }) => {
                let voters: BTreeSet<NodeId> = nodes.into_iter().map(NodeId).collect();
                self.change_voters(&voters, true).await
            }
            Change::MoveLeader(to) => {
                let moved = self.transfer_leader(NodeId(to)).await;
                return moved.map(drop).map_err(|error| match error {
                    raft::TransferError::NotLeader { .. } => ChangeError::NotLeader,
                    raft::TransferError::Behind { .. } => ChangeError::Behind(error.to_string()),
                    error => ChangeError::Raft(error.into()),
                });
            }
        };
        changed.map_err(|error| match error {
            raft::ChangeError::NotLeader { .. } => ChangeError::NotLeader,
            error => ChangeError::Raft(error.into()),
        })
    }

    async fn digest_at(&self, index: u64) -> Result<Option<[u8; 32]>, Fatal> {
        let digest = Group::digest_at(self, index, DIGEST_WAIT).await?;
        Ok(digest.map(|digest| digest.hash))
    }
}

fn to_voters(half: &[NodeId]) -> Voters {
    let nodes = half.iter().map(|node| node.0).collect();
    Voters { nodes }
}

pub fn any<M: StateMachine>(group: &Group<M>) -> Arc<dyn AnyGroup> {
    Arc::new(group.clone())
}

#[cfg(test)]
mod tests {
    use partition::ledger::{entry, put_any, table, version_of};
    use prost::Message;
    use proto::store::{Outcome, Plan};

    use super::*;
    use crate::local::Node;

    /// The forwarding node waits for this index before it reads what it has written.
    #[tokio::test(flavor = "multi_thread")]
    async fn the_index_returned_for_a_forwarded_entry_includes_that_entry() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let group = any(node.control_ledger.group());
        let change = entry(vec![put_any(table::PLAN, "a", &Plan::default())], vec![]);
        for _ in 0..200 {
            let (outcome, applied) = group.propose(change.encode_to_vec().into()).await.unwrap();
            let index = version_of("", Outcome::decode(outcome.as_slice()).unwrap()).unwrap();
            assert!(applied >= index, "{applied} is before entry {index}");
        }
        node.stop().await;
    }
}
