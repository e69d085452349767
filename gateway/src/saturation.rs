//! Notices that the process cannot keep up, even though it refuses nothing: check-ins then wait in socket buffers.

use std::time::{Duration, Instant};

use tokio::runtime::Handle;

const WINDOW: Duration = Duration::from_secs(1);

/// The share of a window for which the runtime's workers must have been busy.
const BUSY_SHARE: f64 = 0.95;

/// Measures the current runtime. Call [`Saturation::is_saturated`] several times a second.
pub struct Saturation {
    since: Instant,
    busy: Duration,
}

impl Saturation {
    pub fn new() -> Self {
        Saturation {
            since: Instant::now(),
            busy: busy_per_worker(),
        }
    }

    /// True at the end of a window in which the workers hardly rested, or which ended much too late.
    pub fn is_saturated(&mut self) -> bool {
        let elapsed = self.since.elapsed();
        if elapsed < WINDOW {
            return false;
        }
        let before = std::mem::replace(self, Saturation::new());
        let busy = self.busy.saturating_sub(before.busy);
        elapsed > 2 * WINDOW || busy >= elapsed.mul_f64(BUSY_SHARE)
    }
}

fn busy_per_worker() -> Duration {
    let metrics = Handle::current().metrics();
    let workers = metrics.num_workers();
    let busy = (0..workers).map(|worker| metrics.worker_total_busy_duration(worker));
    busy.sum::<Duration>() / u32::try_from(workers).unwrap_or(u32::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_blocked_runtime_is_saturated() {
        let mut saturation = Saturation::new();
        assert!(!saturation.is_saturated());
        std::thread::sleep(2 * WINDOW + WINDOW / 10);
        assert!(saturation.is_saturated());
        assert!(!saturation.is_saturated(), "a new window has begun");
    }
}
