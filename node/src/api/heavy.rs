//! Runs CPU-heavy parts of operator calls without delaying agents.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

/// Concurrent applies. Separate from [`DIFFS`], so that viewers cannot delay a change.
pub(super) static APPLIES: Semaphore = Semaphore::const_new(2);
/// Concurrent diffs. A call that is cancelled while it waits costs nothing.
pub(super) static DIFFS: Semaphore = Semaphore::const_new(1);

/// Hands this thread's other tasks to another thread, then runs `work`.
pub(super) fn run<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}
