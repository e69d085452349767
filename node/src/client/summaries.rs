//! Pushes this node's partition summaries to the other nodes when they change, and repeats them now and then.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use partition::client::SUMMARY_INTERVAL;
use partition::runtime::Instant;
use proto::cluster::PartitionSummary;
use raft::NodeId;

use crate::peers::Cluster;

#[derive(Default)]
pub(crate) struct Pusher(Mutex<BTreeMap<NodeId, Push>>);

/// The last push to one node.
struct Push {
    summaries: Vec<PartitionSummary>,
    began: Instant,
    /// One push at a time keeps them in order.
    is_in_flight: bool,
}

impl Push {
    /// A push that failed is not retried before the next repeat. The receiver's summary then expires or is replaced.
    fn is_due(&self, summaries: &[PartitionSummary], now: Instant) -> bool {
        let is_old = now.duration_since(self.began) >= SUMMARY_INTERVAL;
        !self.is_in_flight && (is_old || self.summaries != summaries)
    }
}

impl Pusher {
    /// Returns at once.
    pub(super) fn push(self: &Arc<Self>, cluster: &Arc<Cluster>, summaries: &[PartitionSummary]) {
        let (mut nodes, now) = (cluster.channels.addresses(), Instant::now());
        nodes.remove(&cluster.config.node);
        let mut pushes = self.0.lock();
        pushes.retain(|node, _| nodes.contains_key(node));
        for node in nodes.into_keys() {
            if pushes
                .get(&node)
                .is_some_and(|last| !last.is_due(summaries, now))
            {
                continue;
            }
            let push = Push {
                summaries: summaries.to_vec(),
                began: now,
                is_in_flight: true,
            };
            pushes.insert(node, push);
            let sending = self.clone().send(cluster.clone(), node, summaries.to_vec());
            tokio::spawn(supervise::task("summaries", sending));
        }
    }

    async fn send(
        self: Arc<Self>,
        cluster: Arc<Cluster>,
        to: NodeId,
        summaries: Vec<PartitionSummary>,
    ) {
        if let Err(status) = cluster.push_summaries(to, summaries).await {
            tracing::debug!(%to, %status, "could not push partition summaries");
        }
        if let Some(push) = self.0.lock().get_mut(&to) {
            push.is_in_flight = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_pushed_at_once_and_a_repeat_later_but_never_beside_another_push() {
        let of_term = |term| {
            vec![PartitionSummary {
                term,
                ..PartitionSummary::default()
            }]
        };
        let now = Instant::now();
        let mut last = Push {
            summaries: of_term(1),
            began: now,
            is_in_flight: false,
        };
        assert!(!last.is_due(&of_term(1), now));
        assert!(last.is_due(&of_term(2), now));
        assert!(last.is_due(&of_term(1), now + SUMMARY_INTERVAL));
        last.is_in_flight = true;
        assert!(!last.is_due(&of_term(2), now + SUMMARY_INTERVAL));
    }
}
