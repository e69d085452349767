//! Time, blocking work and randomness: from tokio and the system, unless the thread runs a simulation.

use std::cell::Cell;
use std::pin::pin;
use std::sync::LazyLock;
use std::time::Duration;

use futures::future::{BoxFuture, Either, select};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use crate::clock::CLOCK;

/// A single-threaded replacement for tokio's timers, the system's clocks and its entropy.
pub trait Runtime {
    /// Monotonic time since any fixed moment.
    fn elapsed(&self) -> Duration;
    /// Milliseconds since 1970.
    fn wall_ms(&self) -> u64;
    /// See [`Clock::confirmed_ms`](crate::clock::Clock::confirmed_ms). `None` if it is the wall time.
    fn confirmed_ms(&self) -> Option<u64>;
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()>;
    fn random(&self) -> u64;
    /// Replaces the sizes given to [`batch`], so that a small fleet also needs several passes.
    fn batch(&self) -> usize;
}

thread_local! {
    static SIMULATED: Cell<Option<&'static dyn Runtime>> = const { Cell::new(None) };
}

/// Uses `runtime` on this thread from now on.
pub fn simulate(runtime: &'static dyn Runtime) {
    SIMULATED.set(Some(runtime));
}

/// A reading of the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(Duration);

impl Instant {
    pub fn now() -> Self {
        #[expect(clippy::disallowed_methods, reason = "this is the real clock")]
        static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
        Instant(match SIMULATED.get() {
            Some(runtime) => runtime.elapsed(),
            None => ORIGIN.elapsed(),
        })
    }

    pub fn elapsed(self) -> Duration {
        Instant::now().duration_since(self)
    }

    /// The time until the next tick of this period. All callers in a process get the same ticks.
    pub fn until_multiple_of(self, period: Duration) -> Duration {
        period - Duration::from_nanos((self.0.as_nanos() % period.as_nanos()) as u64)
    }

    /// The time `duration` earlier, but not before the clock's first reading.
    pub fn saturating_sub(self, duration: Duration) -> Instant {
        Instant(self.0.saturating_sub(duration))
    }

    /// Zero if `earlier` is later.
    pub fn duration_since(self, earlier: Instant) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl std::ops::Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, duration: Duration) -> Instant {
        Instant(self.0 + duration)
    }
}

/// Wall time in milliseconds since 1970. Use it for display and for ages, never for order.
pub fn now_ms() -> u64 {
    SIMULATED
        .get()
        .map_or_else(|| CLOCK.now_ms(), Runtime::wall_ms)
}

/// False for a while after a start with a clock that has jumped. Nothing may then be deleted or ended for its age.
pub fn is_time_confirmed() -> bool {
    let simulated = SIMULATED.get();
    simulated.map_or_else(|| CLOCK.is_confirmed(), |it| it.confirmed_ms().is_none())
}

/// As [`now_ms`], but a time that has certainly come.
pub fn confirmed_ms() -> u64 {
    match SIMULATED.get() {
        Some(runtime) => runtime.confirmed_ms().unwrap_or_else(now_ms),
        None => CLOCK.confirmed_ms(),
    }
}

/// The present time. While that is unconfirmed, also the earliest and the latest time that it is if the clock is wrong.
pub fn possible_times_ms() -> impl Iterator<Item = u64> {
    let known_ms = (!is_time_confirmed()).then(confirmed_ms).into_iter();
    let others = known_ms.flat_map(|it| [it, it + crate::clock::NOTE_INTERVAL_MS]);
    std::iter::once(now_ms()).chain(others)
}

/// Paces the attempts of a write that conflicts with others.
pub struct Conflicts {
    first: Instant,
    count: u32,
}

impl Conflicts {
    /// Longer than an election, during which a replica does not learn what it conflicts with.
    const RETRIED_FOR: Duration = Duration::from_secs(10);

    pub fn none() -> Self {
        Conflicts {
            first: Instant::now(),
            count: 0,
        }
    }

    /// Waits before the next attempt. Returns false if there is to be none.
    pub async fn retry(&mut self) -> bool {
        self.count += 1;
        match self.count {
            1 => self.first = Instant::now(),
            2..5 => {}
            // A random pause keeps writers from meeting again and again.
            _ => sleep(Duration::from_millis(random() % u64::from(5 * self.count))).await,
        }
        self.first.elapsed() < Self::RETRIED_FOR
    }
}

pub async fn sleep(duration: Duration) {
    let simulated = SIMULATED.get().map(|runtime| runtime.sleep(duration));
    match simulated {
        Some(sleep) => sleep.await,
        None => tokio::time::sleep(duration).await,
    }
}

/// None: `work` did not finish in time.
pub async fn timeout<F: Future + Unpin>(limit: Duration, work: F) -> Option<F::Output> {
    match select(work, pin!(sleep(limit))).await {
        Either::Left((output, _)) => Some(output),
        Either::Right(_) => None,
    }
}

/// Calls `act` once per `period` until `stop`. A call that has begun finishes, and a slow one delays the next.
pub async fn every<T: Clone, F: Future<Output = ()> + Send>(
    period: Duration,
    stop: CancellationToken,
    of: T,
    act: impl Fn(T) -> F + Send,
) {
    while !stop.is_cancelled() {
        let began = Instant::now();
        act(of.clone()).await;
        let rest = period.saturating_sub(began.elapsed());
        stop.run_until_cancelled(sleep(rest)).await;
    }
}

/// Runs `work` off the threads that serve agents. Its panic continues in the caller. Err: the process is stopping.
pub async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    if SIMULATED.get().is_some() {
        return Ok(work());
    }
    match tokio::task::spawn_blocking(work).await {
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        done => done,
    }
}

/// Runs `work` as a task of its own, whose panic continues in the caller. `None` if the process is stopping.
pub fn beside<T: Send + 'static>(work: BoxFuture<'static, T>) -> BoxFuture<'static, Option<T>> {
    Box::pin(async move {
        if SIMULATED.get().is_some() {
            return Some(work.await);
        }
        tokio::spawn(work)
            .await
            .map_err(|error| error.try_into_panic().map(std::panic::resume_unwind))
            .ok()
    })
}

/// As [`unblock`], for `work` that borrows: it runs on this thread, whose other tasks move to another one.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// How many agents one pass of an incremental scan reads.
pub fn batch(size: usize) -> usize {
    SIMULATED.get().map_or(size, Runtime::batch)
}

/// Not for secrets.
pub fn random() -> u64 {
    SIMULATED.get().map_or_else(rand::random, Runtime::random)
}

/// A UUID of version 7.
pub fn new_uuid() -> [u8; 16] {
    let mut bytes = [0; 10];
    bytes[..8].copy_from_slice(&random().to_be_bytes());
    bytes[8..].copy_from_slice(&random().to_be_bytes()[..2]);
    let uuid = uuid::Builder::from_unix_timestamp_millis(now_ms(), &bytes);
    uuid.into_uuid().into_bytes()
}
