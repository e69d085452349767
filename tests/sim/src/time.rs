//! Virtual time, in milliseconds since the world began.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::runtime::{SimInstant, SimRuntime};
use futures::future::BoxFuture;
use openraft::async_runtime::AsyncRuntime;
use openraft::async_runtime::Instant;
use partition::clock::{Clock, Source};

use crate::chance::Chance;

pub fn now_ms() -> u64 {
    u64::try_from(now().as_millis()).expect("a run is short")
}

pub fn now() -> Duration {
    SimInstant::now().0
}

pub async fn sleep_ms(ms: u64) {
    SimRuntime::sleep(Duration::from_millis(ms)).await;
}

/// What the work gives, if it is done within so long.
pub fn within_ms<'a, T: Send + 'a>(
    ms: u64,
    work: impl Future<Output = T> + Send + 'a,
) -> impl Future<Output = Option<T>> + Send + 'a {
    // Boxed: those of the consensus library are large, and would be in whoever waits for them.
    let work = Box::pin(work);
    async move {
        SimRuntime::timeout(Duration::from_millis(ms), work)
            .await
            .ok()
    }
}

/// Runs beside everything else, and to its end whoever waits for it.
pub fn spawn<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Option<T>> + Send {
    let handle = SimRuntime::spawn(work);
    async move { handle.await.ok() }
}

/// Wall time when the world began.
const BEGAN_MS: u64 = 1_700_000_000_000;

/// The true wall time.
pub fn wall_ms() -> u64 {
    BEGAN_MS + SKIPPED_MS.get() + now_ms()
}

/// Moves the wall clock on without running any timer, so that months can pass.
pub fn skip_ms(ms: u64) {
    SKIPPED_MS.set(SKIPPED_MS.get() + ms);
}

/// A host's clocks. Its system's clock is so many milliseconds ahead of the true time.
pub struct Host(pub Arc<AtomicI64>);

impl Source for Host {
    fn monotonic_ms(&self) -> i64 {
        wall_ms() as i64
    }

    fn system_ms(&self) -> i64 {
        self.monotonic_ms() + self.0.load(Relaxed)
    }
}

/// The server's code reads this clock while `work` runs. Otherwise it gets the true time.
pub fn with_clock<T>(clock: &Arc<Clock>, work: impl FnOnce() -> T) -> T {
    let outer = CLOCK.replace(Some(clock.clone()));
    let output = work();
    CLOCK.set(outer);
    output
}

thread_local! {
    static CLOCK: RefCell<Option<Arc<Clock>>> = const { RefCell::new(None) };
    static ENTROPY: RefCell<Chance> = RefCell::new(Chance::new(0));
    static BATCH: Cell<usize> = const { Cell::new(0) };
    static SKIPPED_MS: Cell<u64> = const { Cell::new(0) };
}

/// Puts the server's code on this thread on virtual time, with random numbers from `seed`. Work that the server
/// spreads over several passes takes `batch` agents in each.
pub fn simulate(seed: u64, batch: usize) {
    BATCH.set(batch);
    SKIPPED_MS.set(0);
    ENTROPY.set(Chance::new(!seed));
    partition::runtime::simulate(&Virtual);
}

struct Virtual;

impl partition::runtime::Runtime for Virtual {
    fn elapsed(&self) -> Duration {
        now()
    }

    fn wall_ms(&self) -> u64 {
        CLOCK.with_borrow(|clock| clock.as_ref().map_or_else(wall_ms, |it| it.now_ms()))
    }

    fn confirmed_ms(&self) -> Option<u64> {
        CLOCK.with_borrow(|clock| {
            Some(
                clock
                    .as_ref()
                    .filter(|it| !it.is_confirmed())?
                    .confirmed_ms(),
            )
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(SimRuntime::sleep(duration))
    }

    fn random(&self) -> u64 {
        ENTROPY.with_borrow_mut(|chance| chance.below(u64::MAX))
    }

    fn batch(&self) -> usize {
        BATCH.get()
    }
}
