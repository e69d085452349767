//! The partition's side of quotas: counts agents by failure domain, offers in flight and waiting agents, and applies the
//! controller's quotas.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use proto::edge::notice;
pub use state::partition::counting::{Count, Counted, StaleCount};
use state::partition::counting::{Counting, PendingCount};
use state::partition::millis;
pub use state::partition::occupancy::Occupancy;
use state::partition::occupancy::cache::{Counter, EVALUATIONS_PER_COUNT};
use state::partition::quota::{QUOTA_LIFE, QuotaKey, QuotaTracker};

use super::Partition;
use crate::ledger::entry;

/// A partition's quota and its use, summed over all quota keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuotaUsage {
    /// Agents that may be in flight.
    pub quota: u64,
    /// An upper bound of the agents in flight.
    pub in_flight: u64,
    /// Agents that had an offer due in the last count.
    pub wanted: u64,
}

// === impl Partition ===

impl Partition {
    /// `None` if nothing is limited or this node does not lead.
    pub fn quota_usage(&self) -> Option<QuotaUsage> {
        if !self.leads() || self.quotas.limits().is_empty() {
            return None;
        }
        let is_valid = self.quotas_until_ms.load(Ordering::SeqCst) >= self.monotonic_ms();
        let granted = self.granted_quota.load(Ordering::Relaxed);
        Some(QuotaUsage {
            quota: if is_valid { granted } else { 0 },
            in_flight: self.quotas.in_flight(),
            wanted: self.wanted_quota.load(Ordering::Relaxed),
        })
    }

    /// Counts occupancy, and suspends all limited offers until [`Partition::grant_quotas`]. The waiting agents' uids
    /// stay on this node. Counts run one at a time, in increasing order.
    ///
    /// # Errors
    /// A newer count has begun. Nothing is suspended.
    pub fn suspend_quotas(&self, count: Count) -> Result<Counted, StaleCount> {
        let mut counting = self.counting();
        counting.begin(count)?;
        let occupancy = self.scan_occupancy(&mut counting.counter);
        let wanted = occupancy.waiting.values().map(|(wanted, _)| wanted).sum();
        self.wanted_quota.store(wanted, Ordering::Relaxed);
        let mut counted = Counted {
            occupancy,
            bounds: self.quotas.hold(),
            number: None,
        };
        let waiting = PendingCount::of(&mut counted, count, self.monotonic_ms());
        *self.waiting() = Some(waiting);
        Ok(counted)
    }

    /// Counts on this replica for a leader that does not respond, and may have used up to `quotas` meanwhile. The result
    /// has no waiting agents.
    pub fn count_on_replica(&self, quotas: &BTreeMap<QuotaKey, u64>) -> Counted {
        let mut counting = self.counting();
        let occupancy = self.scan_occupancy(&mut counting.counter);
        Counted::unanswered(occupancy, self.quotas.hold(), quotas)
    }

    /// Applies new quotas, and notifies the waiting agents that now fit. Quotas last [`QUOTA_LIFE`] from their count.
    ///
    /// Only quotas for this leader's latest count are accepted. Without a count it does not know what is in flight, and
    /// quotas for an older count may have gone to another partition since.
    pub fn grant_quotas(&self, count: u64, quotas: &BTreeMap<QuotaKey, u64>) {
        let answered = |waiting: &mut PendingCount| waiting.number == count;
        let mut counted = self.waiting();
        let Some(waiting) = counted.take_if(answered) else {
            return;
        };
        // Applied under the lock, so that `sync_desired_state` cannot change the limits in between.
        let bounds = self.quotas.open(quotas);
        drop(counted);
        let granted = quotas
            .values()
            .fold(0u64, |sum, quota| sum.saturating_add(*quota));
        self.granted_quota.store(granted, Ordering::Relaxed);
        let until = waiting.at_ms + millis(QUOTA_LIFE);
        self.quotas_until_ms.store(until, Ordering::SeqCst);
        for uid in waiting.within_quota(quotas, &bounds) {
            self.notify_agent(uid, notice::Kind::Pending);
        }
    }

    /// Commits an empty entry if offers with an unknown outcome use quota. Any of them that was stored precedes that
    /// entry in the log, so the next count sees it. Call it periodically.
    pub async fn learn_outcomes(&self) {
        let Some(unknowns) = self.quotas.unknown().filter(|_| self.leads()) else {
            return;
        };
        // If this fails too, the next call retries.
        if self
            .ledger
            .propose_here(entry(vec![], vec![]))
            .await
            .is_ok()
        {
            self.quotas.resolve(unknowns);
        }
    }

    /// Held during a count. If two counts overlapped, both could miss an offer that was stored between their starts.
    fn counting(&self) -> MutexGuard<'_, Counting> {
        self.counting.lock()
    }

    pub(super) fn waiting(&self) -> MutexGuard<'_, Option<PendingCount>> {
        self.waiting.lock()
    }

    /// Drops quotas that were not renewed in time, because another controller may have taken over.
    pub(super) fn expire_quotas(&self) {
        if self.quotas_until_ms.load(Ordering::SeqCst) < self.monotonic_ms() {
            self.quotas.hold();
        }
    }

    /// The limits that apply to this partition, and its use of them.
    pub fn quotas(&self) -> &QuotaTracker {
        &self.quotas
    }

    /// Counts every agent, and evaluates up to [`EVALUATIONS_PER_COUNT`] of those that have changed.
    pub fn occupancy(&self) -> Occupancy {
        self.scan_occupancy(&mut self.counting().counter)
    }

    fn scan_occupancy(&self, counter: &mut Counter) -> Occupancy {
        let limits = self.quotas.limits();
        let snapshot = self.snapshot();
        let re_offering = self.re_offering.load_full();
        self.quotas.begin_count();
        let counted = {
            let columns = self.index.read();
            counter.count(
                &columns,
                &snapshot,
                &re_offering,
                &limits,
                crate::runtime::batch(EVALUATIONS_PER_COUNT),
            )
        };
        let (occupancy, in_flight) = counted;
        self.quotas.end_count(&in_flight);
        occupancy
    }
}
