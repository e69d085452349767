//! A watch channel that wakes its receivers in the order in which they waited. Tokio's wakes them in a random order.

use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Poll, Waker};

use openraft::async_runtime::watch::{self, RecvError, SendError, WatchReceiver, WatchSender};
use tokio::sync::watch as tokio_watch;

pub struct Watch;

type Waiters = Arc<Mutex<Vec<Waker>>>;

pub struct Sender<T> {
    inner: tokio_watch::Sender<T>,
    waiters: Waiters,
}

pub struct Receiver<T> {
    inner: tokio_watch::Receiver<T>,
    waiters: Waiters,
}

fn lock(waiters: &Waiters) -> MutexGuard<'_, Vec<Waker>> {
    waiters.lock().expect("no panic holds this lock")
}

fn wake(waiters: &Waiters) {
    let woken = std::mem::take(&mut *lock(waiters));
    woken.into_iter().for_each(Waker::wake);
}

impl watch::Watch for Watch {
    type Sender<T: Send + Sync> = Sender<T>;
    type Receiver<T: Send + Sync> = Receiver<T>;
    type Ref<'a, T: Send + 'a> = tokio_watch::Ref<'a, T>;

    fn channel<T: Send + Sync>(value: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender {
            inner: tokio_watch::Sender::new(value),
            waiters: Waiters::default(),
        };
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: Send + Sync> WatchSender<Watch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        wake(&self.waiters);
        self.inner.send(value).map_err(|error| SendError(error.0))
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = self.inner.send_if_modified(modify);
        if is_modified {
            wake(&self.waiters);
        }
        is_modified
    }

    fn borrow_watched(&self) -> tokio_watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver {
            inner: self.inner.subscribe(),
            waiters: self.waiters.clone(),
        }
    }
}

impl<T: Send + Sync> WatchReceiver<Watch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        std::future::poll_fn(|cx| {
            if self.inner.borrow_and_update().has_changed() {
                return Poll::Ready(Ok(()));
            }
            if self.inner.has_changed().is_err() {
                return Poll::Ready(Err(RecvError(())));
            }
            let mut waiters = lock(&self.waiters);
            // Not `will_wake`, whose answer depends on addresses. Waking a task twice is harmless.
            waiters.push(cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    fn borrow_watched(&self) -> tokio_watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn borrow_and_update(&mut self) -> tokio_watch::Ref<'_, T> {
        self.inner.borrow_and_update()
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        wake(&self.waiters);
    }
}

// Derived impls would require `T: Clone`.
impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender {
            inner: self.inner.clone(),
            waiters: self.waiters.clone(),
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver {
            inner: self.inner.clone(),
            waiters: self.waiters.clone(),
        }
    }
}
