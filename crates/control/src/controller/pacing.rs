//! How often the scans beside the reconcile passes run, and how much they write at once.

use std::time::Duration;

/// The shortest pause between two scans.
pub(super) const PAUSE: Duration = Duration::from_millis(500);

/// In a large fleet, the pause is this many times as long as the scan.
pub(super) const PAUSE_FACTOR: u32 = 30;

/// Concurrent record updates, so that they share their fsyncs.
pub(super) const CONCURRENCY: usize = 64;
