//! Recognises collectors that export so often that a kept connection costs less than their handshakes.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use proto::uid::Uid;

/// An interval up to this long always counts as frequent, and one over twice as long never does.
const PERIOD: Duration = Duration::from_secs(15);

/// The most collectors that are remembered for one period.
const COLLECTORS_MAX: usize = 200_000;

/// The collectors that have exported in this period and in the one before.
pub struct RecentExports {
    current: HashSet<Uid>,
    previous: HashSet<Uid>,
    since: Instant,
}

impl RecentExports {
    pub fn new(now: Instant) -> Self {
        RecentExports {
            current: HashSet::new(),
            previous: HashSet::new(),
            since: now,
        }
    }

    /// Notes an export, and returns whether it follows another one closely.
    pub fn is_frequent(&mut self, uid: Uid, now: Instant) -> bool {
        if now >= self.since + 2 * PERIOD {
            *self = RecentExports::new(now);
        } else if now >= self.since + PERIOD {
            self.previous = std::mem::take(&mut self.current);
            self.since += PERIOD;
        }

        let is_frequent = self.current.contains(&uid) || self.previous.contains(&uid);
        if self.current.len() < COLLECTORS_MAX {
            self.current.insert(uid);
        }
        is_frequent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_ten_seconds_is_frequent_and_every_minute_is_not() {
        let (start, uid) = (Instant::now(), |it| Uid::from_wire(&[it; 16]).unwrap());
        let mut recent = RecentExports::new(start);
        for second in (0..600).step_by(10) {
            let now = start + Duration::from_secs(second);
            assert_eq!(recent.is_frequent(uid(1), now), second > 0);
            if second % 60 == 0 {
                assert!(!recent.is_frequent(uid(2), now));
            }
        }
    }
}
