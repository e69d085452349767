//! What this node leads is given to others: before it stops, and while nobody should have to wait for it.

use std::sync::Arc;
use std::time::Duration;

use proto::cluster::change_request::Change;
use tokio_util::sync::CancellationToken;

use super::members::{find, state, why_unfit};
use crate::local::Node;

/// So often it is looked whether somebody else should lead.
const LOOK: Duration = Duration::from_secs(1);

/// A stopping node goes on transferring leadership for this many pauses, which together outlast a transfer to it.
const RESIGN_PASSES: u32 = 10;
const RESIGN_PAUSE: Duration = Duration::from_millis(50);

/// Hands over what this node leads while it is unfit for that, and others are not.
pub async fn spare_others(node: Arc<Node>, stop: CancellationToken) {
    if node.cluster.is_none() {
        return;
    }
    while stop
        .run_until_cancelled(tokio::time::sleep(LOOK))
        .await
        .is_some()
    {
        let leads =
            |(_, status): (_, raft::GroupStatus)| status.leadership.role == raft::Role::Leader;
        let Some(why) = why_unfit(&node.describe()) else {
            continue;
        };
        if !node.groups().into_iter().any(leads) {
            continue;
        }
        let cluster = state(&node, &find(&node).await);
        if !cluster.nodes.keys().any(|to| cluster.may_lead(*to)) {
            continue;
        }
        let handed_over = hand_over(&node, |to| cluster.may_lead(to)).await;
        if handed_over > 0 {
            tracing::warn!(
                why,
                groups = handed_over,
                "transferred leadership to other nodes"
            );
        }
    }
}

/// Gives up all leadership before this node stops, so that no group has to wait for an election.
///
/// One pass is not enough. A transfer to this node may already be under way, and a new leader cannot transfer before its
/// followers have answered it.
pub async fn resign(node: &Node, may_lead: impl Fn(u64) -> bool) {
    if node.cluster.is_none() {
        return;
    }
    for _ in 0..RESIGN_PASSES {
        hand_over(node, &may_lead).await;
        tokio::time::sleep(RESIGN_PAUSE).await;
    }
    hand_over(node, &may_lead).await;
}

/// Transfers each group that this node leads to a voter that may lead. Returns the number of groups transferred.
async fn hand_over(node: &Node, may_lead: impl Fn(u64) -> bool) -> usize {
    let Some(cluster) = &node.cluster else {
        return 0;
    };
    let (here, may_lead) = (cluster.config.node, &may_lead);
    let hand = node
        .groups()
        .into_iter()
        .filter(|(_, status)| status.leadership.role == raft::Role::Leader);
    let hand = hand.map(|(name, status)| async move {
        let group = node.group(status.group)?;
        let others = group.describe();
        let voters = others
            .voters
            .iter()
            .filter(|id| **id != here.0 && may_lead(**id));
        for to in voters.filter(|id| others.caught_up.contains(id)) {
            match group.change(Change::MoveLeader(*to)).await {
                Ok(()) => return Some(()),
                Err(why) => tracing::debug!(group = name, to, why, "cannot transfer leadership"),
            }
        }
        None
    });
    let handed_over = futures::future::join_all(hand).await;
    handed_over.into_iter().flatten().count()
}
