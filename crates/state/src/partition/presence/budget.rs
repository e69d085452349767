//! A token bucket per agent that limits how often its record is written.

use std::collections::HashMap;

use proto::uid::Uid;

/// The burst size. The bucket gains one write every [`WRITE_EVERY_MS`].
pub(super) const WRITES: u32 = 30;
pub(super) const WRITE_EVERY_MS: u64 = 2_000;

/// Dropped changes are recovered once the bucket holds this many writes, which takes 6 s without any.
const RECOVERED_WRITES: u32 = 3;

/// Only agents that wrote recently have an entry.
#[derive(Default)]
pub(super) struct Budgets(HashMap<Uid, Budget>);

#[derive(Clone, Copy, Debug)]
struct Budget {
    left: u32,
    since_ms: u64,
    /// Number of changes that were dropped.
    skipped: u64,
}

impl Budgets {
    /// Whether a change may be written. If not, it counts as skipped.
    pub(super) fn may_write(&mut self, uid: Uid, now_ms: u64) -> bool {
        let budget = self.0.entry(uid).or_insert(Budget {
            left: WRITES,
            since_ms: now_ms,
            skipped: 0,
        });
        budget.refill(now_ms);
        let may = budget.left > 0;
        budget.skipped += u64::from(!may);
        may
    }

    /// Charges a committed write. Failed attempts are free.
    pub(super) fn wrote(&mut self, uid: Uid) {
        if let Some(budget) = self.0.get_mut(&uid) {
            budget.left = budget.left.saturating_sub(1);
        }
    }

    /// Returns and resets the number of skipped changes, once the bucket has recovered.
    pub(super) fn take_skipped(&mut self, uid: Uid, now_ms: u64) -> Option<u64> {
        let budget = self.0.get_mut(&uid)?;
        budget.refill(now_ms);
        // Not at the first free write, or a busy agent would be asked for full state at every other message.
        let recovered = budget.left >= RECOVERED_WRITES && budget.skipped > 0;
        recovered.then(|| std::mem::take(&mut budget.skipped))
    }

    pub(super) fn has_skipped(&self, uid: Uid) -> bool {
        let budget = self.0.get(&uid);
        budget.is_some_and(|budget| budget.skipped > 0)
    }

    /// Drops the buckets that are full and have no skipped changes.
    pub(super) fn prune_budgets(&mut self, now_ms: u64) {
        self.0.retain(|_, budget| {
            budget.refill(now_ms);
            budget.left < WRITES || budget.skipped > 0
        });
    }

    pub(super) fn forget(&mut self, uid: Uid) {
        self.0.remove(&uid);
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Budget {
    fn refill(&mut self, now_ms: u64) {
        let earned = now_ms.saturating_sub(self.since_ms) / WRITE_EVERY_MS;
        self.since_ms += earned * WRITE_EVERY_MS;
        let earned = u32::try_from(earned).unwrap_or(WRITES);
        self.left = self.left.saturating_add(earned).min(WRITES);
    }
}
