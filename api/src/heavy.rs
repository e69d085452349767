//! Runs CPU-heavy parts of operator calls without delaying agents.

use std::sync::LazyLock;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

/// Limits concurrent applies. Separate from [`DIFFS`], so that viewers cannot delay a change.
pub(super) static APPLIES: Semaphore = Semaphore::const_new(2);
/// Limits concurrent diffs. A call that is cancelled while it waits uses no CPU.
pub(super) static DIFFS: Semaphore = Semaphore::const_new(1);
/// Limits concurrent diffs of manifests, each of which previews many rollouts. Any viewer can ask for one.
pub(super) static REVIEWS: Semaphore = Semaphore::const_new(1);
/// Limits concurrent upgrade checks, so that viewers cannot take every collector run from an apply.
pub(super) static UPGRADE_CHECKS: Semaphore = Semaphore::const_new(1);

/// Limits concurrent fleet scans to half of the cores, leaving the rest to serve agents.
static SCANS: LazyLock<Semaphore> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new((cores / 2).max(1))
});

/// Runs a query that reads every agent, after waiting for a permit.
pub(super) async fn scan<T>(query: impl FnOnce() -> T) -> T {
    let _permit = SCANS.acquire().await;
    run(query)
}

/// Runs blocking work without stalling the other async tasks of this thread.
pub(super) fn run<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}
