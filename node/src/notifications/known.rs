//! Decides which lasting conditions, such as coverage gaps, are new.

use std::collections::{BTreeMap, BTreeSet};

use proto::store::NotifierProgress;

/// A condition that returns within this time is not announced again. It also covers the evidence that a new leader
/// has yet to collect.
pub const QUIET_MS: u64 = 3_600_000;
/// Conditions that are remembered, so that the stored document stays below the entry limit. More are not announced.
pub const OPEN_MAX: usize = 200_000;
const ENDED_MAX: usize = 50_000;

/// The conditions that have been seen but not announced. A new leader starts their hold again.
pub struct Known {
    /// New conditions in one pass. The others follow in later passes.
    limit: usize,
    seen_ms: BTreeMap<u64, u64>,
}

impl Known {
    pub fn new(limit: usize) -> Self {
        Known {
            limit,
            seen_ms: BTreeMap::new(),
        }
    }

    pub fn reset(&mut self) {
        self.seen_ms.clear();
    }

    /// Updates `progress` to the conditions that hold now, and returns the new ones that have lasted for `hold_ms`.
    pub fn advance(
        &mut self,
        progress: &mut NotifierProgress,
        current: &BTreeSet<u64>,
        now_ms: u64,
        hold_ms: u64,
    ) -> BTreeSet<u64> {
        let ended = &mut progress.ended;
        ended.retain(|_, since_ms| now_ms.saturating_sub(*since_ms) < QUIET_MS);
        let (mut open, gone): (BTreeSet<u64>, BTreeSet<u64>) =
            progress.open.iter().partition(|key| current.contains(key));
        ended.extend(
            gone.into_iter()
                .take(ENDED_MAX.saturating_sub(ended.len()))
                .map(|key| (key, now_ms)),
        );
        self.seen_ms
            .retain(|key, _| current.contains(key) && !open.contains(key));
        let mut new = BTreeSet::new();
        for key in current {
            if open.contains(key) || open.len() >= OPEN_MAX {
                continue;
            }
            if ended.remove(key).is_none() {
                let seen_ms = *self.seen_ms.entry(*key).or_insert(now_ms);
                if now_ms.saturating_sub(seen_ms) < hold_ms || new.len() >= self.limit {
                    continue;
                }
                new.insert(*key);
            }
            open.insert(*key);
        }
        progress.open = open.into_iter().collect();
        new
    }
}
