//! An async runtime on one thread and virtual time. Tasks run in the order in which they were woken, and the clock
//! jumps to the next timer when none is ready, so a run depends only on its seed. A task's panic ends the run.

mod watch;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures::channel::oneshot;
use futures::executor::{LocalPool, LocalSpawner};
use futures::task::SpawnExt;
use openraft::async_runtime::{AsyncRuntime, Instant};
use openraft_rand::SeedableRng;
use openraft_rand::rngs::SmallRng;
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};

#[derive(Debug)]
pub struct SimRuntime {
    seed: u64,
}

/// The time since the run began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimInstant(pub Duration);

/// The deadline, and a sequence number that orders timers with the same one.
type TimerId = (SimInstant, u64);

#[derive(Default)]
struct Scheduler {
    now: SimInstant,
    timers: BTreeMap<TimerId, Waker>,
    timers_created: u64,
    next_seed: u64,
    spawner: Option<LocalSpawner>,
}

thread_local! {
    static SCHEDULER: RefCell<Scheduler> = RefCell::default();
}

pub struct Sleep(TimerId);

pub struct Timeout<F> {
    work: Pin<Box<F>>,
    deadline: Sleep,
}

/// Records that the main future was woken.
struct Woken(AtomicBool);

impl SimRuntime {
    pub fn with_seed(seed: u64) -> Self {
        SimRuntime { seed }
    }
}

fn fire_next_timer() {
    let waker = SCHEDULER.with_borrow_mut(|scheduler| {
        let next = scheduler.timers.pop_first();
        let ((deadline, _), waker) = next.expect("deadlock: no task is ready and no timer is set");
        scheduler.now = deadline;
        waker
    });
    waker.wake();
}

impl AsyncRuntime for SimRuntime {
    type JoinError = oneshot::Canceled;
    type JoinHandle<T: Send + 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = SimInstant;
    type TimeoutError = &'static str;
    type Timeout<R, F: Future<Output = R> + Send> = Timeout<F>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = TokioMpsc;
    type Watch = watch::Watch;
    type Oneshot = TokioOneshot;
    type Mutex<T: Send + 'static> = TokioMutex<T>;

    fn new(_threads: usize) -> Self {
        Self::with_seed(0)
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, main: F) -> T {
        let mut pool = LocalPool::new();
        SCHEDULER.set(Scheduler {
            next_seed: self.seed << 32,
            spawner: Some(pool.spawner()),
            ..Scheduler::default()
        });
        let woken = Arc::new(Woken(AtomicBool::new(true)));
        let waker = Waker::from(woken.clone());
        let mut main = pin!(main);
        loop {
            if !woken.0.swap(false, Ordering::Relaxed) {
                fire_next_timer();
            } else if let Poll::Ready(output) = main.as_mut().poll(&mut Context::from_waker(&waker))
            {
                return output;
            }
            pool.run_until_stalled();
        }
    }

    fn spawn<F>(task: F) -> oneshot::Receiver<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let (sender, handle) = oneshot::channel();
        let spawner = SCHEDULER.with_borrow(|scheduler| scheduler.spawner.clone());
        let (spawner, task) = (spawner.expect("called inside `block_on`"), Box::pin(task));
        // This fails only after the run has ended, and the handle then reports that the task was cancelled.
        let _ended = spawner.spawn(async move { drop(sender.send(task.await)) });
        handle
    }

    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = std::io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        std::future::ready(Ok(work()))
    }

    fn sleep(duration: Duration) -> Sleep {
        Self::sleep_until(SimInstant::now() + duration)
    }

    fn sleep_until(deadline: SimInstant) -> Sleep {
        SCHEDULER.with_borrow_mut(|scheduler| {
            scheduler.timers_created += 1;
            Sleep((deadline, scheduler.timers_created))
        })
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, work: F) -> Timeout<F> {
        Self::timeout_at(SimInstant::now() + duration, work)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: SimInstant, work: F) -> Timeout<F> {
        Timeout {
            work: Box::pin(work),
            deadline: Self::sleep_until(deadline),
        }
    }

    fn is_panic(_: &oneshot::Canceled) -> bool {
        false
    }

    fn thread_rng() -> SmallRng {
        SCHEDULER.with_borrow_mut(|scheduler| {
            scheduler.next_seed += 1;
            SmallRng::seed_from_u64(scheduler.next_seed)
        })
    }
}

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if SimInstant::now() >= self.0.0 {
            return Poll::Ready(());
        }
        let waker = cx.waker().clone();
        SCHEDULER.with_borrow_mut(|scheduler| scheduler.timers.insert(self.0, waker));
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        // The scheduler may be gone already if the thread is ending.
        let _gone = SCHEDULER.try_with(|scheduler| scheduler.borrow_mut().timers.remove(&self.0));
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.work.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => Pin::new(&mut self.deadline)
                .poll(cx)
                .map(|()| Err("timed out")),
        }
    }
}

impl Instant for SimInstant {
    fn now() -> Self {
        SCHEDULER.with_borrow(|scheduler| scheduler.now)
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(SimInstant)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(SimInstant)
    }
}

impl Add<Duration> for SimInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        SimInstant(self.0.saturating_add(duration))
    }
}

impl Sub<Duration> for SimInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        SimInstant(self.0.saturating_sub(duration))
    }
}

impl Sub for SimInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl AddAssign<Duration> for SimInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for SimInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use openraft::async_runtime::{Watch, WatchReceiver, WatchSender};

    use super::*;

    #[test]
    fn timers_fire_by_deadline_and_then_in_the_order_of_their_creation() {
        let fired = Arc::new(Mutex::new(Vec::new()));
        SimRuntime::with_seed(0).block_on(async {
            for (name, hours) in [("late", 2), ("first", 1), ("second", 1)] {
                let fired = fired.clone();
                drop(SimRuntime::spawn(async move {
                    SimRuntime::sleep(Duration::from_hours(hours)).await;
                    let hours = SimInstant::now().0.as_secs() / 3600;
                    fired.lock().unwrap().push((name, hours));
                }));
            }
            SimRuntime::sleep(Duration::from_hours(3)).await;
        });
        assert_eq!(
            *fired.lock().unwrap(),
            [("first", 1), ("second", 1), ("late", 2)]
        );
    }

    #[test]
    fn a_watcher_sees_the_last_change_and_then_the_end() {
        SimRuntime::with_seed(0).block_on(async {
            let (sender, mut receiver) = watch::Watch::channel(0);
            let unchanged = SimRuntime::timeout(Duration::from_secs(1), receiver.changed());
            assert!(unchanged.await.is_err());
            drop(SimRuntime::spawn(async move { sender.send(1) }));
            assert!(receiver.changed().await.is_ok());
            assert_eq!(*receiver.borrow_watched(), 1);
            assert!(receiver.changed().await.is_err());
        });
    }
}
