//! Paces the offers that a gateway fetches for WebSocket agents.
//!
//! A wave notifies all of its agents at once. Unpaced, their configs would queue between the leaders and the gateway until
//! the offers had expired, and would then be fetched again.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore, oneshot};

const BYTES_MAX: usize = 8 << 20;
/// What a fetch counts as at least, which bounds their number.
const BYTES_MIN: usize = 16 << 10;
/// A slower fetch stops counting, so that a partition without a leader does not hold up the others.
const COUNTED_FOR: Duration = Duration::from_secs(2);

pub struct Pushes {
    bytes: Semaphore,
    /// The size of the last offer, as the estimate for the next.
    expected: AtomicUsize,
    /// Fetches wait here, so that each reads the estimate only when it is next.
    queue: Mutex<()>,
}

impl Default for Pushes {
    fn default() -> Self {
        Pushes {
            bytes: Semaphore::new(BYTES_MAX),
            expected: AtomicUsize::new(BYTES_MIN),
            queue: Default::default(),
        }
    }
}

impl Pushes {
    pub fn note_offer(&self, bytes: usize) {
        self.expected
            .store(bytes.clamp(BYTES_MIN, BYTES_MAX), Ordering::Relaxed);
    }

    /// Waits for a turn, which lasts until the result is dropped.
    pub async fn turn(self: &Arc<Self>) -> Option<oneshot::Sender<()>> {
        let ((begin, begun), pushes) = (oneshot::channel(), self.clone());
        // In a task, because a connection that is blocked in a write would otherwise block the queue.
        tokio::spawn(async move {
            let first = pushes.queue.lock().await;
            let expected = pushes.expected.load(Ordering::Relaxed);
            let _permit = pushes.bytes.acquire_many(expected as u32).await;
            drop(first);
            let (turn, ended) = oneshot::channel();
            if begin.send(turn).is_ok() {
                let _slow = tokio::time::timeout(COUNTED_FOR, ended).await;
            }
        });
        begun.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test]
    async fn large_offers_are_fetched_a_few_at_a_time_and_a_stuck_fetch_gives_way() {
        let (pushes, began) = (Arc::<Pushes>::default(), Instant::now());
        pushes.note_offer(BYTES_MAX / 2);
        let _stuck = [pushes.turn().await, pushes.turn().await];
        assert!(pushes.turn().await.is_some());
        assert!(began.elapsed() >= COUNTED_FOR);
    }
}
