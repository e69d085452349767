//! A runtime that wakes on a tick, for connections whose responses may be a little late.
//!
//! Waking a thread and refilling its caches is a large part of what one export costs. Here, all the exports of one tick
//! share that cost.

use std::cell::Cell;
use std::io;
use std::num::NonZero;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Handle, Runtime};

/// The longest that an export waits unread.
pub const TICK: Duration = Duration::from_millis(25);

/// Fewer threads make larger batches, and the other cores serve OpAMP.
const CORES_PER_THREAD: usize = 4;

thread_local! {
    static WOKE: Cell<Instant> = Cell::new(Instant::now());
}

/// Dropping it ends its tasks, and blocks for up to a tick until they are gone.
pub struct Batching {
    runtime: Option<Runtime>,
    pub handle: Handle,
}

impl Batching {
    pub fn start() -> io::Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let runtime = Builder::new_multi_thread()
            .worker_threads(cores.div_ceil(CORES_PER_THREAD))
            .thread_name("exports")
            .on_thread_park(await_tick)
            .enable_all()
            .build()?;

        Ok(Batching {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }
}

/// A thread that has worked for a whole tick goes on at once, so batching does not limit throughput.
fn await_tick() {
    std::thread::sleep(TICK.saturating_sub(WOKE.get().elapsed()));
    WOKE.set(Instant::now());
}

impl Drop for Batching {
    fn drop(&mut self) {
        // A task can hold the last handle of the store, which must close before the process runs RocksDB's static
        // destructors. Tokio forbids waiting for a runtime within another one, so a thread does that.
        let runtime = self.runtime.take();
        let _joined = std::thread::spawn(|| drop(runtime)).join();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn what_its_tasks_hold_is_released_when_it_is_dropped() {
        let (batching, store) = (Batching::start().unwrap(), Arc::new(()));
        let (held, (started, has_started)) = (store.clone(), tokio::sync::oneshot::channel());
        batching.handle.spawn(async move {
            started.send(()).unwrap();
            std::future::pending::<()>().await;
            drop(held);
        });
        has_started.await.unwrap();

        drop(batching);
        assert_eq!(Arc::strong_count(&store), 1);
    }
}
