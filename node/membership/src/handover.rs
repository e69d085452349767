//! Transfers leadership, so that no group has to wait for an election when a node stops.
//!
//! A transfer and a stop can race, so each side publishes its intent before it reads the other's status:
//!
//! - The leader lists the target in `transfers_to`, and then checks that the target is not stopping.
//! - The stopping node sets `stops`, and then waits until no node lists it.
//!
//! At least one of them sees the other. Either the transfer is refused, or the stopping node waits for it and passes
//! the group on.

use std::time::Duration;

use futures::future::join_all;
use partition::runtime::{sleep, timeout};
use proto::cluster::GroupDescription;
use proto::cluster::change_request::Change;
use raft_ids::{GroupId, NodeId};

use crate::error::ChangeError;
use crate::observe::{self, why_unfit};
use crate::peers::Peers;

/// How often [`resign_if_unfit`] should run.
pub const FITNESS_INTERVAL: Duration = Duration::from_secs(1);

/// A frozen voter costs one status timeout for the transfer, and another for the check.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Changes a group that this node leads, at its own request or a peer's.
pub async fn change_as_leader(
    peers: &dyn Peers,
    group: GroupId,
    change: Change,
) -> Result<(), ChangeError> {
    if let Change::SetVoters(voters) = &change
        && let Some(state) = led_here(peers).find(|it| it.group == group.0)
    {
        check_voters(&state, &voters.nodes)?;
    }

    let _announcement;
    if let Change::MoveLeader(target) = change {
        let target = NodeId(target);
        _announcement = peers.transfers().announce(target);
        if peers.status_of(target).await.is_none_or(|it| it.stops) {
            return Err(ChangeError::TargetUnavailable(target));
        }
    }
    peers.change(peers.id(), group, change).await
}

/// Refuses voters that could cost the group its quorum. The plan that chose them may be out of date.
fn check_voters(leader: &GroupDescription, voters: &[u64]) -> Result<(), ChangeError> {
    let state = observe::group_state(leader);
    let is_ready = |id: &NodeId| state.voters.contains(id) || state.caught_up.contains(id);
    if let Some(NodeId(late)) = voters.iter().copied().map(NodeId).find(|id| !is_ready(id)) {
        return Err(ChangeError::Behind(format!(
            "node {late} is silent, or has not caught up"
        )));
    }

    let is_heard = |id: &&u64| **id == leader.leader || !leader.unheard.contains(id);
    match voters.iter().filter(is_heard).count() > voters.len() / 2 {
        true => Ok(()),
        false => Err(ChangeError::Behind(
            "most of the new voters are silent".to_owned(),
        )),
    }
}

/// Gives up all leadership before this node stops. Its status must already say `stops`.
pub async fn drain(peers: &dyn Peers) {
    let is_intact = |node: NodeId| {
        let documents = peers.local().control.read();
        (documents.nodes.get(&node.0)).is_none_or(|known| known.value.differs.is_empty())
    };
    let draining = async {
        // Transfer first, because an unreachable node delays the check by a second.
        transfer_all(peers, is_intact).await;
        while !is_drained(peers).await {
            sleep(DRAIN_POLL_INTERVAL).await;
            transfer_all(peers, is_intact).await;
        }
    };
    if timeout(DRAIN_TIMEOUT, Box::pin(draining)).await.is_none() {
        tracing::warn!("leadership transfer was incomplete; some groups may hold elections");
    }
}

/// No transfer to this node is in progress, and it leads no group that a running node could take over.
async fn is_drained(peers: &dyn Peers) -> bool {
    let nodes = observe::nodes(peers).await;
    let statuses = || nodes.iter().flat_map(|node| &node.status);
    let keeps_running = |voter: &u64| statuses().any(|it| it.node == *voter && !it.stops);
    // The own groups are read last, so they include every transfer that has ended.
    !statuses().any(|it| it.transfers_to.contains(&peers.id().0))
        && !led_here(peers).any(|group| group.voters.iter().any(keeps_running))
}

/// Transfers this node's groups if it should not lead, and another node may.
pub async fn resign_if_unfit(peers: &dyn Peers) {
    let Some(why) = why_unfit(&peers.status()).filter(|_| led_here(peers).count() > 0) else {
        return;
    };
    let topology = observe::topology(peers, &observe::nodes(peers).await);
    let groups = transfer_all(peers, |node| topology.may_lead(node)).await;
    if groups > 0 {
        tracing::warn!(why, groups, "transferred leadership to other nodes");
    }
}

fn led_here(peers: &dyn Peers) -> impl Iterator<Item = GroupDescription> {
    let groups = peers.status().groups.into_iter();
    groups.filter(|group| group.leader == peers.id().0)
}

/// Transfers each group that this node leads to an up-to-date voter that may lead. Returns how many it transferred.
async fn transfer_all(peers: &dyn Peers, may_lead: impl Fn(NodeId) -> bool + Copy) -> usize {
    let transfer = |group: GroupDescription| async move {
        for &to in &group.voters {
            let is_ready = group.caught_up.contains(&to) && !group.unheard.contains(&to);
            if to != group.leader && is_ready && may_lead(NodeId(to)) {
                match change_as_leader(peers, GroupId(group.group), Change::MoveLeader(to)).await {
                    Ok(()) => return 1,
                    Err(error) => tracing::debug!(group.group, to, %error, "transfer failed"),
                }
            }
        }
        0
    };
    join_all(led_here(peers).map(transfer)).await.iter().sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_gives_no_vote_to_a_silent_learner_and_keeps_a_majority_that_responds() {
        let leader = GroupDescription {
            leader: 1,
            voters: vec![1, 2, 3],
            learners: vec![4, 5, 6],
            caught_up: vec![1, 2, 3, 4, 5],
            unheard: vec![3, 5],
            ..GroupDescription::default()
        };
        let accepts = |voters: &[u64]| check_voters(&leader, voters).is_ok();

        assert!(accepts(&[1, 2, 4]) && accepts(&[1, 3, 4]));
        assert!(!accepts(&[1, 2, 5]) && !accepts(&[1, 2, 6]) && !accepts(&[1, 3]));
    }
}
