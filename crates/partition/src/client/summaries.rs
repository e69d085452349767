//! What the leaders of other nodes' partitions have pushed about them, so that an idle cluster need not poll.
//!
//! A summary only ever saves a query. Without a recent one, as from a node that is down or runs an older release, the
//! partition is asked.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use proto::cluster::PartitionSummary;

use super::{PartitionClient, Partitions};
use crate::runtime::Instant;

/// How often a node repeats summaries that have not changed.
pub const SUMMARY_INTERVAL: Duration = Duration::from_secs(3);

/// Allows for one lost repeat.
const SUMMARY_LIFE: Duration = Duration::from_secs(7);

/// An idle controller leaves a follower alone until its evidence is this old. Readers accept more than twice as much.
const SYNC_AFTER_MS: u64 = 1_800;

/// By partition, with the time of arrival.
type Received = BTreeMap<usize, (PartitionSummary, Instant)>;

#[derive(Default)]
pub(super) struct Summaries(Mutex<Received>);

impl Summaries {
    fn insert(&self, summary: PartitionSummary, now: Instant) {
        let partition = summary.partition as usize;
        let mut received = self.0.lock();
        // A deposed leader can still push for a moment.
        let known = received.get(&partition);
        if known.is_none_or(|(known, _)| known.term <= summary.term) {
            received.insert(partition, (summary, now));
        }
    }

    fn get(&self, partition: usize, now: Instant) -> Option<PartitionSummary> {
        let received = self.0.lock();
        let (summary, arrived) = received.get(&partition)?;
        (now.duration_since(*arrived) < SUMMARY_LIFE).then(|| summary.clone())
    }
}

impl PartitionClient<'_> {
    /// Its leader's last summary, if that is recent.
    pub fn summary(&self) -> Option<PartitionSummary> {
        self.partitions.summaries.get(self.index, Instant::now())
    }
}

impl Partitions {
    /// Tells the other nodes about the partitions that this one leads. Call it more often than [`SUMMARY_INTERVAL`].
    pub fn push_summaries(&self, summaries: Vec<PartitionSummary>) {
        self.transport.push_summaries(summaries);
    }

    /// Takes what another node has pushed.
    pub fn receive_summaries(&self, summaries: Vec<PartitionSummary>) {
        let known = self.layout().partitions();
        for summary in summaries {
            if known.contains(&(summary.partition as usize)) {
                self.summaries.insert(summary, Instant::now());
            }
        }
    }

    /// As [`Partitions::sync_all`], but a recent summary or sync stands in for asking another node. The result can be some
    /// seconds old, so it is for metrics and not for evidence.
    pub async fn sync_outdated(&self) -> Vec<String> {
        let is_recent = |client: &PartitionClient<'_>| match client.local() {
            Some(it) => !it.leads() && !it.is_unconfirmed() && it.evidence_age_ms() < SYNC_AFTER_MS,
            None => client.summary().is_some(),
        };

        let recent = self.live_clients().into_iter().filter(is_recent);
        let rest = self.without(recent.map(|client| client.index).collect());
        rest.sync_all().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(term: u64, has_newcomers: bool) -> PartitionSummary {
        PartitionSummary {
            partition: 2,
            term,
            has_newcomers,
            ..PartitionSummary::default()
        }
    }

    #[test]
    fn a_summary_expires() {
        let (summaries, now) = (Summaries::default(), Instant::now());
        summaries.insert(summary(1, false), now);
        let after_a_lost_repeat = now + 2 * SUMMARY_INTERVAL;
        assert_eq!(
            summaries.get(2, after_a_lost_repeat),
            Some(summary(1, false))
        );
        assert_eq!(summaries.get(2, now + SUMMARY_LIFE), None);
        assert_eq!(summaries.get(1, now), None);
    }

    #[test]
    fn a_deposed_leader_neither_replaces_nor_renews_a_summary() {
        let (summaries, now) = (Summaries::default(), Instant::now());
        summaries.insert(summary(2, false), now);
        summaries.insert(summary(2, true), now);
        summaries.insert(summary(1, false), now + SUMMARY_INTERVAL);
        assert_eq!(summaries.get(2, now), Some(summary(2, true)));
        assert_eq!(summaries.get(2, now + SUMMARY_LIFE), None);
    }
}
