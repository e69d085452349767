//! Paces the offers that a gateway fetches for WebSocket agents.
//!
//! A wave notifies all of its agents at once, and each offer causes several reports. Unpaced, offers would queue behind
//! those until they had expired, and would then be fetched again. So an offer is fetched only while few requests wait for
//! the leaders, and a wave goes as fast as they respond.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// With this many reports and fetches under way, further fetches wait.
const REQUESTS_MAX: usize = 64;

/// This many fetches never wait, so that a flood of reports cannot hold up a rollback.
const FETCHES_MIN: usize = 8;

/// A slower request stops counting, so that one stalled partition does not hold up the offers of the others.
const COUNTED_FOR: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Pushes(Mutex<State>);

#[derive(Default)]
struct State {
    reports: usize,
    fetches: usize,
    waiting: VecDeque<oneshot::Sender<Request>>,
}

/// A report or a fetch, which counts as under way until this is dropped.
pub struct Request {
    pushes: Arc<Pushes>,
    is_fetch: bool,
}

impl Pushes {
    /// Counts an agent's message. It does not wait.
    pub fn report(self: &Arc<Self>) -> Request {
        self.0.lock().reports += 1;
        Request {
            pushes: self.clone(),
            is_fetch: false,
        }
    }

    /// Waits until an offer may be fetched.
    pub async fn fetch(self: &Arc<Self>) -> Option<Request> {
        let (admit, admitted) = oneshot::channel();
        self.0.lock().waiting.push_back(admit);
        self.admit_waiting();
        admitted.await.ok()
    }

    fn admit_waiting(self: &Arc<Self>) {
        loop {
            // A request locks the state when it is dropped, so it is sent without the lock.
            let Some(waiter) = self.0.lock().admit_next() else {
                return;
            };
            let _gone = waiter.send(Request {
                pushes: self.clone(),
                is_fetch: true,
            });
        }
    }
}

/// Waits for a leader's response. `request` counts until that comes or is overdue.
pub async fn counted<T>(request: Option<Request>, response: impl Future<Output = T>) -> T {
    let mut response = std::pin::pin!(response);
    let in_time = tokio::time::timeout(COUNTED_FOR, &mut response).await;

    drop(request);
    match in_time {
        Ok(response) => response,
        Err(_) => response.await,
    }
}

impl State {
    fn admit_next(&mut self) -> Option<oneshot::Sender<Request>> {
        if self.fetches >= FETCHES_MIN && self.reports + self.fetches >= REQUESTS_MAX {
            return None;
        }

        let mut waiting = std::iter::from_fn(|| self.waiting.pop_front());
        let waiter = waiting.find(|it| !it.is_closed())?;
        self.fetches += 1;
        Some(waiter)
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        let mut state = self.pushes.0.lock();
        if self.is_fetch {
            state.fetches -= 1;
        } else {
            state.reports -= 1;
        }

        drop(state);
        self.pushes.admit_waiting();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// As many fetches as can begin now.
    fn begin_all(pushes: &Arc<Pushes>) -> Vec<Request> {
        std::iter::from_fn(|| pushes.fetch().now_or_never()?).collect()
    }

    #[test]
    fn offers_are_fetched_only_as_fast_as_reports_are_answered() {
        let pushes = Arc::<Pushes>::default();
        let mut reports = Vec::from_iter((0..40).map(|_| pushes.report()));
        let fetches = begin_all(&pushes);
        assert_eq!(fetches.len(), REQUESTS_MAX - 40);

        let mut next = Box::pin(pushes.fetch());
        assert!((&mut next).now_or_never().is_none());
        reports.pop();
        assert!(next.now_or_never().flatten().is_some());
    }

    #[tokio::test]
    async fn a_stalled_request_gives_way() {
        let pushes = Arc::<Pushes>::default();
        let mut fetches = begin_all(&pushes);
        tokio::spawn(counted(fetches.pop(), std::future::pending::<()>()));

        let began = std::time::Instant::now();
        assert!(pushes.fetch().await.is_some());
        assert!(began.elapsed() >= COUNTED_FOR);
    }

    #[test]
    fn a_flood_of_reports_does_not_stop_offers() {
        let pushes = Arc::<Pushes>::default();
        let _reports = Vec::from_iter((0..5000).map(|_| pushes.report()));
        assert_eq!(begin_all(&pushes).len(), FETCHES_MIN);
    }
}
