//! Runs CPU-heavy parts of operator calls without delaying agents.

use std::sync::LazyLock;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

/// Concurrent applies. Separate from [`DIFFS`], so that viewers cannot delay a change.
pub(super) static APPLIES: Semaphore = Semaphore::const_new(2);
/// Concurrent diffs. A call that is cancelled while it waits costs nothing.
pub(super) static DIFFS: Semaphore = Semaphore::const_new(1);

/// Concurrent scans of the fleet. More would take the cores that answer agents.
static SCANS: LazyLock<Semaphore> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new((cores / 2).max(1))
});

/// Runs a query that reads every agent, once it is its turn.
pub(super) async fn scan<T>(query: impl FnOnce() -> T) -> T {
    let _permit = SCANS.acquire().await;
    run(query)
}

/// Hands this thread's other tasks to another thread, then runs `work`.
pub(super) fn run<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}
