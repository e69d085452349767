//! Keeps needless wake-ups of a connection's task away from the scheduler and from shared locks.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::FutureExt;
use futures::task::AtomicWaker;

const WOKEN: u8 = 1;
const POLLING: u8 = 2;

struct Flag {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.fetch_or(WOKEN, Ordering::AcqRel) & POLLING == 0 {
            self.task.wake();
        }
    }
}

/// The output of `future`, which is polled at first and then only after its own waker was called.
///
/// A future that wakes itself while it is polled, as hyper does for every request with a body, is polled once more at
/// once. Tokio would take that for a yield, and wake another thread.
pub fn when_woken<F: Future + Unpin>(mut future: F) -> impl Future<Output = F::Output> {
    let flag = Arc::new(Flag {
        state: AtomicU8::new(WOKEN),
        task: AtomicWaker::new(),
    });
    let waker = Waker::from(flag.clone());
    poll_fn(move |context| {
        flag.task.register(context.waker());
        if flag.state.load(Ordering::Acquire) & WOKEN == 0 {
            return Poll::Pending;
        }
        for _ in 0..2 {
            flag.state.swap(POLLING, Ordering::AcqRel);
            let polled = future.poll_unpin(&mut Context::from_waker(&waker));
            let is_woken = flag.state.fetch_and(WOKEN, Ordering::AcqRel) & WOKEN != 0;
            if polled.is_ready() || !is_woken {
                return polled;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn other_wake_ups_of_the_task_do_not_poll_the_future() {
        let (sender, mut receiver) = tokio::sync::oneshot::channel();
        let polls = Cell::new(0);
        let counted = poll_fn(|context| {
            polls.set(polls.get() + 1);
            receiver.poll_unpin(context)
        });
        let busy = async {
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            sender.send(7).unwrap();
        };
        let (received, ()) = tokio::join!(when_woken(counted), busy);
        assert_eq!((received, polls.get()), (Ok(7), 2));
    }

    #[tokio::test]
    async fn a_future_that_keeps_waking_itself_still_yields_and_completes() {
        let polls = Cell::new(0);
        let mut restless = std::pin::pin!(when_woken(poll_fn(|context| {
            polls.set(polls.get() + 1);
            context.waker().wake_by_ref();
            match polls.get() {
                7 => Poll::Ready(()),
                _ => Poll::Pending,
            }
        })));
        assert!(futures::poll!(&mut restless).is_pending());
        assert_eq!(polls.get(), 2);
        restless.await;
        assert_eq!(polls.get(), 7);
    }
}
