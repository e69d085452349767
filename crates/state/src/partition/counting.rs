//! A partition leader's state between a count and the quotas that answer it.

use std::collections::BTreeMap;

use proto::uid::Uid;

use super::occupancy::Occupancy;
use super::occupancy::cache::Counter;
use super::quota::QuotaKey;

/// A partition's response to a count.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Counted {
    pub occupancy: Occupancy,
    /// Upper bounds of the offers in flight.
    pub bounds: BTreeMap<QuotaKey, u64>,
    /// The number that the quotas must cite. `None` if the leader did not count, and so accepts no quotas.
    pub number: Option<u64>,
}

/// A count's number: the controller's term in the high 32 bits, and its round in the low ones. Partitions refuse lower
/// numbers, which fences a deposed controller once its successor has counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Count(pub u64);

/// The state that is locked during a count.
#[derive(Default)]
pub struct Counting {
    /// The highest count number seen.
    newest: Count,
    /// The partition group's term when `newest` was set.
    numbered_in: Option<u64>,
    pub counter: Counter,
}

/// The count was delayed or came from a deposed controller: the partition has already begun a newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("count {}.{} comes after {}.{}: it is of an older round, or of a controller that leads no more", .count.term(), .count.round(), .newest.term(), .newest.round())]
pub struct StaleCount {
    pub count: Count,
    pub newest: Count,
}

/// A count that waits for its quotas.
#[derive(Debug)]
pub struct PendingCount {
    pub number: u64,
    /// Whether the controller assigned `number`, and not this partition.
    pub is_numbered: bool,
    /// When the count was made, on this partition's monotonic clock.
    pub at_ms: u64,
    /// The agents to notify when quota arrives.
    pub agents: BTreeMap<QuotaKey, Vec<Uid>>,
}

impl Count {
    /// Rounds start at 1.
    pub fn of(term: u64, round: u32) -> Self {
        let term = u32::try_from(term).unwrap_or(u32::MAX);
        Count(u64::from(term) << 32 | u64::from(round))
    }

    /// Sent by controllers of older versions.
    pub const UNNUMBERED: Count = Count(0);

    fn term(self) -> u64 {
        self.0 >> 32
    }

    fn round(self) -> u64 {
        self.0 & u64::from(u32::MAX)
    }
}

impl Counting {
    /// Admits a count while this node leads the partition in `term`.
    ///
    /// Unnumbered counts are accepted until a numbered one arrives, which fences an old controller that wakes from a
    /// pause. They are accepted again in the partition's next term, since an older version may lead the control group by
    /// then.
    ///
    /// # Errors
    /// A newer count has begun.
    pub fn begin(&mut self, count: Count, term: u64) -> Result<(), StaleCount> {
        let is_older = match count {
            Count::UNNUMBERED => self.numbered_in == Some(term),
            numbered => numbered <= self.newest,
        };
        if is_older {
            let newest = self.newest;
            return Err(StaleCount { count, newest });
        }
        if count != Count::UNNUMBERED {
            self.newest = count;
            self.numbered_in = Some(term);
        }
        Ok(())
    }
}

impl Counted {
    /// Estimates the count of a partition whose leader is unreachable and may have used up `quotas`. It requests no
    /// quota.
    pub fn unanswered(
        mut occupancy: Occupancy,
        mut bounds: BTreeMap<QuotaKey, u64>,
        quotas: &BTreeMap<QuotaKey, u64>,
    ) -> Self {
        occupancy.waiting.clear();
        for (key, quota) in quotas {
            let bound = bounds.entry(key.clone()).or_default();
            *bound = (*bound).max(*quota);
        }
        Counted {
            occupancy,
            bounds,
            number: None,
        }
    }
}

impl PendingCount {
    /// Sets the number of `counted`, and moves the uids of its waiting agents here. `count` is the controller's number.
    pub fn of(counted: &mut Counted, number: u64, count: Count, at_ms: u64) -> Self {
        counted.number = Some(number);
        let waiting = counted.occupancy.waiting.iter_mut();
        let agents = waiting.map(|(key, (_, uids))| (key.clone(), std::mem::take(uids)));
        PendingCount {
            number,
            is_numbered: count != Count::UNNUMBERED,
            at_ms,
            agents: agents.collect(),
        }
    }

    /// The agents to notify: for each key, as many as its unused quota allows.
    pub fn within_quota(
        self,
        quotas: &BTreeMap<QuotaKey, u64>,
        bounds: &BTreeMap<QuotaKey, u64>,
    ) -> Vec<Uid> {
        let of = |by_key: &BTreeMap<QuotaKey, u64>, key: &QuotaKey| {
            by_key.get(key).copied().unwrap_or(0)
        };
        let of_key = |(key, uids): (QuotaKey, Vec<Uid>)| {
            let free = of(quotas, &key).saturating_sub(of(bounds, &key));
            let free = usize::try_from(free).unwrap_or(usize::MAX);
            uids.into_iter().take(free)
        };
        self.agents.into_iter().flat_map(of_key).collect()
    }

    /// Whether quotas that cite `count` answer this count. Unnumbered quotas answer any unnumbered count.
    pub fn is_answered_by(&self, count: u64) -> bool {
        self.number == count || count == Count::UNNUMBERED.0 && !self.is_numbered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_of_a_deposed_controller_are_refused() {
        let mut counting = Counting::default();
        let old = |round| Count::of(4, round);
        let successor = |round| Count::of(5, round);
        assert_eq!(counting.begin(old(7), 1), Ok(()));
        assert_eq!(counting.begin(successor(1), 1), Ok(()));
        // Even in a later term of the partition.
        let refused = counting.begin(old(8), 2).unwrap_err();
        assert_eq!(
            (refused.newest, counting.newest),
            (successor(1), successor(1))
        );
        assert_eq!(
            refused.to_string(),
            "count 4.8 comes after 5.1: it is of an older round, or of a controller that leads no more"
        );
    }

    #[test]
    fn a_delayed_round_is_refused() {
        let mut counting = Counting::default();
        assert_eq!(counting.begin(Count::of(4, 2), 1), Ok(()));
        for late in [1, 2] {
            assert!(counting.begin(Count::of(4, late), 1).is_err(), "{late}");
        }
        assert_eq!(counting.begin(Count::of(4, 3), 1), Ok(()));
        assert!(Count::of(4, u32::MAX) < Count::of(5, 1));
    }

    #[test]
    fn unnumbered_counts_are_accepted_until_a_numbered_one() {
        let mut counting = Counting::default();
        let frozen = Count(0);
        assert_eq!(counting.begin(frozen, 1), Ok(()));
        assert_eq!(counting.begin(frozen, 1), Ok(()), "each is the newest");
        let successor = Count::of(5, 1);
        assert_eq!(counting.begin(successor, 1), Ok(()));
        let refused = counting.begin(frozen, 1).unwrap_err();
        assert_eq!((refused.count, refused.newest), (frozen, successor));
        // By the partition's next term, an older version may lead the control group again.
        assert_eq!(counting.begin(frozen, 2), Ok(()));
        assert_eq!(counting.newest, successor);
    }

    #[test]
    fn unnumbered_quotas_do_not_answer_a_numbered_count() {
        let waiting = |number, is_numbered| PendingCount {
            number,
            is_numbered,
            at_ms: 0,
            agents: BTreeMap::new(),
        };
        let numbered = waiting(Count::of(5, 1).0, true);
        assert!(numbered.is_answered_by(Count::of(5, 1).0));
        assert!(!numbered.is_answered_by(0) && !numbered.is_answered_by(7));
        let own = waiting(7, false);
        assert!(own.is_answered_by(0) && own.is_answered_by(7));
        assert!(!own.is_answered_by(6));
    }
}
