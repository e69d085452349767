//! Waiting with a deadline.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// For everything that should happen at once. Only a fault reaches it, also on a loaded machine.
pub const SOON: Duration = Duration::from_secs(60);

/// A poll costs the server a query, and often the test a process. Long waits therefore poll less often.
fn pause(waited: Duration) -> Duration {
    (waited / 5).clamp(Duration::from_millis(25), Duration::from_millis(300))
}

/// Looks until the closure answers `Ok`; its last `Err` is shown when it does not within `within`.
pub async fn eventually<T>(
    within: Duration,
    what: &str,
    mut look: impl AsyncFnMut() -> Result<T, String>,
) -> T {
    let began = Instant::now();
    loop {
        match look().await {
            Ok(found) => return found,
            Err(seen) if began.elapsed() >= within => {
                panic!("waited {within:?} for {what}; last seen: {seen}")
            }
            Err(_) => tokio::time::sleep(pause(began.elapsed())).await,
        }
    }
}

/// As [`eventually`], without a runtime.
pub fn eventually_blocking<T>(
    within: Duration,
    what: &str,
    mut look: impl FnMut() -> Result<T, String>,
) -> T {
    let began = Instant::now();
    loop {
        match look() {
            Ok(found) => return found,
            Err(seen) if began.elapsed() >= within => {
                panic!("waited {within:?} for {what}; last seen: {seen}")
            }
            Err(_) => std::thread::sleep(pause(began.elapsed())),
        }
    }
}

/// `Ok` if it holds, else what was seen instead.
pub fn holds(condition: bool, seen: impl Debug) -> Result<(), String> {
    if condition {
        Ok(())
    } else {
        Err(format!("{seen:?}"))
    }
}
