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

/// Dropping it ends its tasks.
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
        // Dropping a runtime blocks, which tokio forbids within another one.
        self.runtime
            .take()
            .into_iter()
            .for_each(Runtime::shutdown_background);
    }
}
