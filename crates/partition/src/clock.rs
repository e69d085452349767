//! The time that a process goes by. It runs with the monotonic clock, and follows the system's clock by at most 1%.
//!
//! Stored records have wall times, and ages are computed from them. A step of the system's clock must neither time out
//! every offer at once nor keep them open for an hour.
//!
//! A process that starts far from where its last run ended cannot tell a long outage from a wrong date. It shows and
//! stores the system's time, but that time is *unconfirmed*: whatever cannot be undone waits, or goes by
//! [`Clock::confirmed_ms`]. Another node, the collectors' timestamps or [`DOUBT_MS`] of running confirm it.

#![expect(clippy::disallowed_methods, reason = "this is the real clock")]

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use proto::cluster::ClockReading;

/// The most that one call of [`Clock::follow`], once a second, moves a confirmed clock towards the system's.
const STEP_MS: i64 = 10;

/// Nodes' clocks agree if they differ by no more than this.
pub const TOLERANCE_MS: u64 = 5_000;

/// A start up to this long after the last run needs no confirmation. A collector whose clock is this close confirms one.
const GAP_MS: i64 = 300_000;

/// The longest time for which a clock stays unconfirmed. A time service corrects a new host well within it.
pub const DOUBT_MS: i64 = 900_000;

/// How often a process notes that it runs. Its last run can have ended this much later than the note says.
pub const NOTE_INTERVAL_MS: u64 = 30_000;

/// How long collectors are heard before they decide. Each exports every 10 s, and the first may share this host's clock.
const HEARING_MS: i64 = 12_000;

/// Where a clock gets its readings, in milliseconds.
pub trait Source: Send + Sync {
    fn monotonic_ms(&self) -> i64;
    /// Since 1970.
    fn system_ms(&self) -> i64;
}

struct System(Instant);

impl Source for System {
    fn monotonic_ms(&self) -> i64 {
        i64::try_from(self.0.elapsed().as_millis()).unwrap_or(i64::MAX)
    }

    fn system_ms(&self) -> i64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        i64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
    }
}

/// The clock of this process. Read it through [`crate::runtime`], which a simulation can replace.
pub static CLOCK: LazyLock<Clock> = LazyLock::new(|| Clock::new(System(Instant::now())));

/// Every time is kept as a *base*: its value when the monotonic clock was zero.
pub struct Clock {
    source: Box<dyn Source>,
    base_ms: AtomicI64,
    /// Saves readers the lock of `doubt`.
    is_confirmed: AtomicBool,
    doubt: Mutex<Option<Doubt>>,
    ahead_ms: AtomicI64,
}

#[derive(Clone, Copy)]
struct Doubt {
    /// The time if the process had started just as its last run ended.
    known_ms: i64,
    /// On the monotonic clock, like the next.
    since_ms: i64,
    first_export_ms: Option<i64>,
    /// The exports that agree with the system's clock, less those that do not.
    votes: i64,
}

/// Another node's clocks, as bases of this one.
#[derive(Clone, Copy, Debug)]
pub struct PeerClock {
    system_ms: i64,
    confirmed_ms: Option<i64>,
}

impl Clock {
    pub fn new(source: impl Source + 'static) -> Self {
        Clock {
            base_ms: (source.system_ms() - source.monotonic_ms()).into(),
            source: Box::new(source),
            is_confirmed: true.into(),
            doubt: Mutex::new(None),
            ahead_ms: 0.into(),
        }
    }

    /// Call it at a start, with the last confirmed time of the previous run.
    pub fn resume(&self, last_ms: u64) {
        *self.doubt.lock() = Some(Doubt {
            known_ms: self.base_of(last_ms),
            since_ms: self.source.monotonic_ms(),
            first_export_ms: None,
            votes: 0,
        });
        self.is_confirmed.store(false, Ordering::SeqCst);
        self.follow(&[], 1);
    }

    /// Milliseconds since 1970: for people and for ages, never for order.
    pub fn now_ms(&self) -> u64 {
        self.time_of(self.base_ms.load(Ordering::Relaxed))
    }

    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::SeqCst)
    }

    /// A time that has certainly come. It equals [`Clock::now_ms`] once that is confirmed.
    pub fn confirmed_ms(&self) -> u64 {
        let doubt = (!self.is_confirmed()).then(|| *self.doubt.lock()).flatten();
        doubt.map_or_else(|| self.now_ms(), |it| self.time_of(it.known_ms))
    }

    /// How far the system's clock has jumped since the last run. 0 once the time is confirmed.
    pub fn jump_ms(&self) -> i64 {
        let doubt = *self.doubt.lock();
        doubt.map_or(0, |it| self.system_base_ms() - it.known_ms)
    }

    /// How far the system's clock is ahead of a majority's. 0 if it agrees, or if no majority agrees on a time.
    pub fn ahead_ms(&self) -> i64 {
        self.ahead_ms.load(Ordering::Relaxed)
    }

    /// What this node tells the others.
    pub fn reading(&self) -> ClockReading {
        ClockReading {
            // First, so that a time that is being corrected is never sent as confirmed.
            is_confirmed: self.is_confirmed(),
            system_ms: self.time_of(self.system_base_ms()),
            now_ms: self.now_ms(),
        }
    }

    /// Takes a reading that has just arrived.
    pub fn compare(&self, other: ClockReading) -> PeerClock {
        PeerClock {
            system_ms: self.base_of(other.system_ms),
            confirmed_ms: other.is_confirmed.then(|| self.base_of(other.now_ms)),
        }
    }

    /// Takes the times at which collectors have just exported, by their own clocks.
    pub fn witness(&self, times_ms: impl Iterator<Item = u64>) {
        if self.is_confirmed() {
            return;
        }
        if let Some(doubt) = &mut *self.doubt.lock() {
            for time_ms in times_ms {
                let apart_ms = self.base_of(time_ms).abs_diff(self.system_base_ms());
                doubt.votes += if apart_ms <= GAP_MS as u64 { 1 } else { -1 };
                (doubt.first_export_ms).get_or_insert(self.source.monotonic_ms());
            }
        }
    }

    /// Call it once a second, with the peers that have answered in a cluster of so many `nodes`. Returns how far the time
    /// has moved.
    pub fn follow(&self, peers: &[PeerClock], nodes: usize) -> i64 {
        let (own_ms, before_ms) = (self.system_base_ms(), self.base_ms.load(Ordering::Relaxed));
        let systems = peers.iter().map(|it| it.system_ms).chain([own_ms]);
        let others_ms = agreed(systems.collect(), nodes).filter(|it| !agree(*it, own_ms));
        let system_ms = others_ms.unwrap_or(own_ms);
        self.ahead_ms.store(own_ms - system_ms, Ordering::Relaxed);

        let mut confirmed = Vec::from_iter(peers.iter().filter_map(|it| it.confirmed_ms));
        let mut doubt = self.doubt.lock();
        let after_ms = match *doubt {
            None => {
                confirmed.push(before_ms);
                let majority_ms = agreed(confirmed, nodes).filter(|it| !agree(*it, before_ms));
                majority_ms.unwrap_or(before_ms + (system_ms - before_ms).clamp(-STEP_MS, STEP_MS))
            }
            Some(it) => {
                let is_settled = it.is_settled(system_ms, self.source.monotonic_ms());
                let settled_ms = median(&mut confirmed).or(is_settled.then_some(system_ms));
                doubt.take_if(|_| settled_ms.is_some());
                // A clock that is behind must not bring expired tokens back.
                settled_ms.unwrap_or(system_ms.max(it.known_ms))
            }
        };

        self.base_ms.store(after_ms, Ordering::SeqCst);
        self.is_confirmed.store(doubt.is_none(), Ordering::SeqCst);
        after_ms - before_ms
    }

    fn system_base_ms(&self) -> i64 {
        self.source.system_ms() - self.source.monotonic_ms()
    }

    fn base_of(&self, time_ms: u64) -> i64 {
        // Half the range, so that no difference of two bases overflows.
        time_ms.min(i64::MAX as u64 / 2) as i64 - self.source.monotonic_ms()
    }

    fn time_of(&self, base_ms: i64) -> u64 {
        u64::try_from(base_ms + self.source.monotonic_ms()).unwrap_or(0)
    }
}

impl Doubt {
    fn is_settled(&self, system_ms: i64, monotonic_ms: i64) -> bool {
        let is_continuous =
            (-(TOLERANCE_MS as i64)..=GAP_MS).contains(&(system_ms - self.known_ms));
        let has_heard = (self.first_export_ms).is_some_and(|it| monotonic_ms - it >= HEARING_MS);
        is_continuous || has_heard && self.votes > 0 || monotonic_ms - self.since_ms >= DOUBT_MS
    }
}

fn agree(one_ms: i64, other_ms: i64) -> bool {
    one_ms.abs_diff(other_ms) <= TOLERANCE_MS
}

fn median(times_ms: &mut [i64]) -> Option<i64> {
    times_ms.sort_unstable();
    times_ms.get(times_ms.len() / 2).copied()
}

/// The time on which more than half of `nodes` agree.
fn agreed(mut times_ms: Vec<i64>, nodes: usize) -> Option<i64> {
    let median_ms = median(&mut times_ms)?;
    let close = times_ms.iter().filter(|it| agree(**it, median_ms));
    (close.count() > nodes / 2).then_some(median_ms)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;
    const HOUR_MS: i64 = 3_600_000;

    /// The time that has passed, and how far the system's clock is ahead.
    #[derive(Clone, Default)]
    struct Host(Arc<[AtomicI64; 2]>);

    impl Source for Host {
        fn monotonic_ms(&self) -> i64 {
            self.0[0].load(Ordering::Relaxed)
        }

        fn system_ms(&self) -> i64 {
            NOW_MS + self.monotonic_ms() + self.0[1].load(Ordering::Relaxed)
        }
    }

    impl Host {
        fn wait(&self, ms: i64) {
            self.0[0].fetch_add(ms, Ordering::Relaxed);
        }

        fn set_ahead(&self, ms: i64) {
            self.0[1].store(ms, Ordering::Relaxed);
        }

        fn error_of(&self, time_ms: u64) -> i64 {
            time_ms as i64 - NOW_MS - self.monotonic_ms()
        }
    }

    fn start(ahead_ms: i64, down_ms: i64) -> (Host, Clock) {
        let host = Host::default();
        host.set_ahead(ahead_ms);
        let clock = Clock::new(host.clone());
        clock.resume((NOW_MS - down_ms) as u64);
        (host, clock)
    }

    #[test]
    fn a_step_of_a_running_clock_is_followed_slowly() {
        let (host, clock) = start(0, 60_000);
        assert!(clock.is_confirmed());
        for (ahead_ms, moved_ms) in [(3, 3), (HOUR_MS, STEP_MS), (-HOUR_MS, -STEP_MS)] {
            host.set_ahead(ahead_ms);
            assert_eq!(clock.follow(&[], 1), moved_ms);
        }
    }

    #[test]
    fn a_wrong_date_at_a_start_confirms_nothing_and_its_correction_is_taken_at_once() {
        for ahead_ms in [9 * HOUR_MS, -9 * HOUR_MS] {
            let (host, clock) = start(ahead_ms, 0);
            for _ in 0..600 {
                host.wait(1_000);
                clock.witness([(NOW_MS + host.monotonic_ms()) as u64].into_iter());
                clock.follow(&[], 1);
            }
            assert_eq!((clock.is_confirmed(), clock.jump_ms()), (false, ahead_ms));
            assert_eq!(host.error_of(clock.confirmed_ms()), 0);
            assert_eq!(host.error_of(clock.now_ms()), ahead_ms.max(0));

            host.set_ahead(0);
            clock.follow(&[], 1);
            assert!(clock.is_confirmed());
            assert_eq!(host.error_of(clock.now_ms()), 0);
        }
    }

    #[test]
    fn a_long_outage_is_confirmed_by_collectors_or_by_waiting() {
        for (exports, wait_ms) in [(1, HEARING_MS), (0, DOUBT_MS)] {
            let (host, clock) = start(0, 9 * HOUR_MS);
            clock.witness(std::iter::repeat_n(NOW_MS as u64, exports));
            host.wait(wait_ms - 1);
            clock.follow(&[], 1);
            assert_eq!(host.error_of(clock.confirmed_ms()), -9 * HOUR_MS);
            assert_eq!(host.error_of(clock.now_ms()), 0);

            host.wait(1);
            clock.follow(&[], 1);
            assert_eq!(host.error_of(clock.confirmed_ms()), 0);
        }
    }

    #[test]
    fn a_node_goes_by_its_peers_and_knows_that_its_own_clock_is_wrong() {
        let right = start(0, 0).1.reading();
        let (host, clock) = start(9 * HOUR_MS, 0);
        clock.follow(&[clock.compare(right)], 3);
        assert!(clock.is_confirmed());
        assert_eq!((host.error_of(clock.now_ms()), clock.ahead_ms()), (0, 0));

        // A new disk has no last run to compare with.
        let new = Clock::new(host.clone());
        for clock in [clock, new] {
            clock.follow(&[clock.compare(right); 2], 3);
            assert!(host.error_of(clock.now_ms()).abs() <= STEP_MS);
            assert_eq!(clock.ahead_ms(), 9 * HOUR_MS);
        }
    }

    #[test]
    fn one_wrong_node_moves_no_other() {
        let (host, clock) = start(0, 0);
        let wrong_host = Host::default();
        wrong_host.set_ahead(HOUR_MS);
        let wrong = clock.compare(Clock::new(wrong_host).reading());

        for peers in [&[wrong][..], &[wrong, clock.compare(clock.reading())]] {
            assert_eq!((clock.follow(peers, 3), clock.ahead_ms()), (0, 0));
        }
        assert_eq!(host.error_of(clock.now_ms()), 0);
    }
}
