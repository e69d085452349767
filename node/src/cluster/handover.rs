//! What this node leads is given to others: before it stops, and while nobody should have to wait for it.

use std::sync::Arc;
use std::time::Duration;

use proto::cluster::change_request::Change;
use tokio_util::sync::CancellationToken;

use super::members::{find, state, why_unfit};
use crate::local::Node;

/// So often it is looked whether somebody else should lead.
const LOOK: Duration = Duration::from_secs(1);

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

/// Hands over what this node leads, to whom that may be given, before it stops say: nobody has to wait for an election.
/// Answers how many groups that were.
pub async fn hand_over(node: &Node, may_lead: impl Fn(u64) -> bool) -> usize {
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
