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

    fn term(self) -> u64 {
        self.0 >> 32
    }

    fn round(self) -> u64 {
        self.0 & u64::from(u32::MAX)
    }
}

impl Counting {
    /// # Errors
    /// A newer count has begun.
    pub fn begin(&mut self, count: Count) -> Result<(), StaleCount> {
        if count <= self.newest {
            let newest = self.newest;
            return Err(StaleCount { count, newest });
        }
        self.newest = count;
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
    /// Sets the number of `counted`, and moves the uids of its waiting agents here.
    pub fn of(counted: &mut Counted, Count(number): Count, at_ms: u64) -> Self {
        counted.number = Some(number);
        let waiting = counted.occupancy.waiting.iter_mut();
        let agents = waiting.map(|(key, (_, uids))| (key.clone(), std::mem::take(uids)));
        PendingCount {
            number,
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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_of_a_deposed_controller_are_refused() {
        let mut counting = Counting::default();
        let old = |round| Count::of(4, round);
        let successor = |round| Count::of(5, round);
        assert_eq!(counting.begin(old(7)), Ok(()));
        assert_eq!(counting.begin(successor(1)), Ok(()));
        let refused = counting.begin(old(8)).unwrap_err();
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
        assert_eq!(counting.begin(Count::of(4, 2)), Ok(()));
        for late in [1, 2] {
            assert!(counting.begin(Count::of(4, late)).is_err(), "{late}");
        }
        assert_eq!(counting.begin(Count::of(4, 3)), Ok(()));
        assert!(Count::of(4, u32::MAX) < Count::of(5, 1));
    }
}
