//! Runs CPU-heavy parts of operator calls without delaying agents.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Weak};

use node::Actor;
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Limits concurrent applies. Separate from [`DIFFS`], so that viewers cannot delay a change.
pub(super) static APPLIES: Queue = Queue::new(2);
/// Limits concurrent diffs. A call that is cancelled while it waits uses no CPU.
pub(super) static DIFFS: Queue = Queue::new(1);
/// Limits concurrent diffs of manifests, each of which previews many rollouts. Any viewer can ask for one.
pub(super) static REVIEWS: Queue = Queue::new(1);
/// Limits concurrent upgrade checks, so that viewers cannot take every collector run from an apply.
pub(super) static UPGRADE_CHECKS: Queue = Queue::new(1);

/// Limits concurrent fleet scans to half of the cores.
static SCANS: LazyLock<Semaphore> = LazyLock::new(half_of_the_cores);
/// The same for totals. They take longer, and a list should not wait behind them.
static SUMS: LazyLock<Semaphore> = LazyLock::new(half_of_the_cores);

fn half_of_the_cores() -> Semaphore {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new((cores / 2).max(1))
}

/// Limits the scans that run or wait for other nodes, each of which has a thread.
static SCAN_THREADS: Semaphore = Semaphore::const_new(128);

/// Limits concurrent calls of one kind. Each caller has one call at a time in it, so none holds every permit, or waits in
/// front of another caller more than once.
pub(super) struct Queue {
    permits: Semaphore,
    callers: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

pub(super) struct Permit {
    queue: &'static Queue,
    shared: Mutex<Option<SemaphorePermit<'static>>>,
    _own: Result<OwnedSemaphorePermit, AcquireError>,
}

impl Queue {
    const fn new(permits: usize) -> Self {
        Queue {
            permits: Semaphore::const_new(permits),
            callers: Mutex::new(BTreeMap::new()),
        }
    }

    pub async fn acquire(&'static self, caller: &Actor) -> Permit {
        let own = self.turn_of(caller).acquire_owned().await;
        Permit {
            queue: self,
            shared: Mutex::new(self.permits.acquire().await.ok()),
            _own: own,
        }
    }

    /// A team counts as one caller, because it can have any number of tokens.
    fn turn_of(&self, caller: &Actor) -> Arc<Semaphore> {
        let teams = caller.teams.as_ref().map(|teams| format!("{teams:?}"));
        let mut callers = self.callers.lock();
        callers.retain(|_, turn| turn.strong_count() > 0);
        let known = callers.entry(teams.unwrap_or_else(|| caller.name.clone()));
        let known = known.or_default();
        let turn = known.upgrade().unwrap_or_else(|| Semaphore::new(1).into());
        *known = Arc::downgrade(&turn);
        turn
    }
}

impl Permit {
    /// Lets another caller run while this call only waits.
    pub async fn released<T>(&self, wait: impl Future<Output = T>) -> T {
        let set = |permit| *self.shared.lock() = permit;
        set(None);
        let output = wait.await;
        set(self.queue.permits.acquire().await.ok());
        output
    }
}

/// Runs a query that reads every agent, after waiting for a permit.
pub(super) async fn scan<T>(query: impl FnOnce() -> T) -> T {
    with_permit(&SCANS, query).await
}

/// As [`scan`], for totals.
pub(super) async fn sum<T>(query: impl FnOnce() -> T) -> T {
    with_permit(&SUMS, query).await
}

async fn with_permit<T>(permits: &'static Semaphore, query: impl FnOnce() -> T) -> T {
    let _thread = SCAN_THREADS.acquire().await;
    let permit = permits.acquire().await;
    run(|| partition::client::until_waiting(permit, query))
}

/// Runs blocking work without stalling the other async tasks of this thread.
pub(super) fn run<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::Role;

    #[tokio::test]
    async fn a_team_holds_one_permit_and_none_while_it_waits_for_collectors() {
        static QUEUE: Queue = Queue::new(2);
        let admin = |name: &str| Actor::new(name.into(), Role::Admin);
        let member = |name: &str| Actor {
            teams: Some(["web".to_owned()].into()),
            ..admin(name)
        };
        let gets_one = |caller: Actor| QUEUE.acquire(&caller).now_or_never().is_some();
        let team = QUEUE.acquire(&member("a")).await;
        assert!(!gets_one(member("b")));
        let _second = QUEUE.acquire(&admin("c")).await;
        assert!(!gets_one(admin("d")));
        assert!(team.released(async { gets_one(admin("d")) }).await);
        assert!(!gets_one(admin("d")));
    }
}
