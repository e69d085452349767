//! How long fsyncs of the log take, and whether the disk is fit for a leader.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Followers take a leader for gone after a few seconds. One of whose log a single fsync takes so long answers too late for
/// whatever waits for it.
const SLOW: Duration = Duration::from_secs(1);

/// One alone is a hiccup, and over before anybody else could lead.
const IN_A_ROW: u32 = 2;

/// After the last slow one, before the disk counts as fit again.
const CALM: Duration = Duration::from_secs(10);

/// One that has not ended after so long may never do. Nobody has to wait for the next to know that the disk is unfit.
const HANGS: Duration = Duration::from_secs(5);

/// Of everybody who syncs the log.
pub(crate) struct Syncs {
    opened: Instant,
    /// When those began that have not ended.
    under_way: Mutex<Vec<Instant>>,
    count: AtomicU64,
    micros: AtomicU64,
    slow_in_a_row: AtomicU32,
    /// When the last slow one has ended, since the store was opened.
    slow_ms: AtomicU64,
    /// Two were slow, and none was quick since.
    in_doubt: AtomicBool,
    /// Since the store was opened; 0: it never was.
    unfit_until_ms: AtomicU64,
    /// See [`crate::Store::on_log_sync`].
    pub(crate) observer: OnceLock<Box<dyn Fn(Duration) + Send + Sync>>,
}

impl Syncs {
    pub(crate) fn new() -> Self {
        Self {
            opened: Instant::now(),
            under_way: Mutex::new(Vec::new()),
            count: AtomicU64::new(0),
            micros: AtomicU64::new(0),
            slow_in_a_row: AtomicU32::new(0),
            slow_ms: AtomicU64::new(0),
            in_doubt: AtomicBool::new(false),
            unfit_until_ms: AtomicU64::new(0),
            observer: OnceLock::new(),
        }
    }

    /// How many there were, and what they took, all together.
    pub(crate) fn all(&self) -> (u64, Duration) {
        let micros = self.micros.load(Ordering::Relaxed);
        let count = self.count.load(Ordering::Relaxed);
        (count, Duration::from_micros(micros))
    }

    /// Has one after the other taken so long that this node should lead nothing, or does one hang?
    pub(crate) fn are_slow(&self) -> bool {
        self.were_slow_at(self.opened.elapsed()) || self.hang_at(Instant::now())
    }

    /// Something else was made durable: where nothing is written to the log, that tells when the disk is well again.
    pub(crate) fn other_took(&self, time: Duration) {
        if time < SLOW {
            self.in_doubt.store(false, Ordering::Relaxed);
        }
    }

    /// Runs one, and says how long it took.
    pub(crate) fn run<T>(&self, sync: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.under_way.lock().push(began);
        let result = sync();
        let mut under_way = self.under_way.lock();
        if let Some(at) = under_way.iter().position(|one| *one == began) {
            under_way.swap_remove(at);
        }
        drop(under_way);
        self.took_until(self.opened.elapsed(), began.elapsed());
        result
    }

    fn hang_at(&self, now: Instant) -> bool {
        let under_way = self.under_way.lock();
        let mut ages = under_way
            .iter()
            .map(|began| now.saturating_duration_since(*began));
        ages.any(|age| age >= HANGS)
    }

    fn were_slow_at(&self, now: Duration) -> bool {
        let unfit_until_ms = self.unfit_until_ms.load(Ordering::Relaxed);
        millis(now) < unfit_until_ms || self.in_doubt.load(Ordering::Relaxed)
    }

    fn took_until(&self, now: Duration, time: Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.count.fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(micros, Ordering::Relaxed);
        if let Some(observer) = self.observer.get() {
            observer(time);
        }
        if time < SLOW {
            self.slow_in_a_row.store(0, Ordering::Relaxed);
            self.in_doubt.store(false, Ordering::Relaxed);
            return;
        }
        // Two that were held up by the same hiccup are one.
        let before_ms = self.slow_ms.swap(millis(now), Ordering::Relaxed);
        if millis(now.saturating_sub(time)) < before_ms {
            return;
        }
        let slow = self.slow_in_a_row.fetch_add(1, Ordering::Relaxed) + 1;
        if slow >= IN_A_ROW || time >= HANGS {
            let until = millis(now + CALM);
            self.unfit_until_ms.store(until, Ordering::Relaxed);
            self.in_doubt.store(true, Ordering::Relaxed);
        }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_unfit_after_two_slow_fsyncs_in_a_row_until_it_was_quick_for_a_while() {
        let second = Duration::from_secs;
        let syncs = Syncs::new();
        let quick = Duration::from_millis(900);
        for (at, time) in [(3, second(3)), (4, quick), (7, second(3))] {
            syncs.took_until(second(at), time);
            assert!(!syncs.were_slow_at(second(at)), "a hiccup");
        }
        syncs.took_until(second(7), second(2));
        assert!(!syncs.were_slow_at(second(7)), "the same hiccup");
        syncs.took_until(second(8), SLOW);
        assert!(syncs.were_slow_at(second(8)));
        assert!(syncs.were_slow_at(second(60)), "nobody has tried since");
        syncs.other_took(quick);
        assert!(syncs.were_slow_at(second(17)));
        assert!(!syncs.were_slow_at(second(18)));
        assert_eq!(syncs.all(), (5, second(9) + quick));
    }

    #[test]
    fn one_that_does_not_end_makes_a_disk_unfit_without_a_second_one() {
        let syncs = Syncs::new();
        let later = |after| Instant::now() + after;
        syncs.run(|| {
            assert!(!syncs.hang_at(later(SLOW)), "it may be a hiccup");
            assert!(syncs.hang_at(later(HANGS)));
        });
        assert!(!syncs.hang_at(later(HANGS)));
        // Nor is it fit at once when that has ended.
        let second = Duration::from_secs;
        syncs.took_until(second(20), HANGS);
        assert!(syncs.were_slow_at(second(29)));
    }
}
