//! One lock for each agent, so that its reports are evaluated in order and never wait for another agent's commit.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use proto::uid::Uid;
use tokio::sync::OwnedMutexGuard;

/// Only agents whose lock is held or awaited have an entry.
#[derive(Default)]
pub(super) struct AgentLocks(Mutex<HashMap<Uid, Entry>>);

#[derive(Default)]
struct Entry {
    mutex: Arc<tokio::sync::Mutex<()>>,
    /// The holder and the waiters.
    users: usize,
}

pub(super) struct AgentGuard<'a> {
    locks: &'a AgentLocks,
    uid: Uid,
    /// None while it waits.
    held: Option<OwnedMutexGuard<()>>,
}

impl AgentLocks {
    /// Waiters get the lock in the order of their calls.
    pub(super) async fn lock(&self, uid: Uid) -> AgentGuard<'_> {
        let mutex = {
            let mut entries = self.0.lock();
            let entry = entries.entry(uid).or_default();
            entry.users += 1;
            entry.mutex.clone()
        };
        // Created before the wait, so that a cancelled caller also decrements `users`.
        let mut guard = AgentGuard {
            locks: self,
            uid,
            held: None,
        };
        guard.held = Some(mutex.lock_owned().await);
        guard
    }
}

impl Drop for AgentGuard<'_> {
    fn drop(&mut self) {
        self.held = None;
        let mut entries = self.locks.0.lock();
        let is_unused = entries.get_mut(&self.uid).is_some_and(|entry| {
            entry.users -= 1;
            entry.users == 0
        });
        if is_unused {
            entries.remove(&self.uid);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn uid(first: u8) -> Uid {
        let mut bytes = [7; 16];
        bytes[0] = first;
        Uid::from_wire(&bytes).unwrap()
    }

    #[test]
    fn an_agent_waits_only_for_itself_and_in_order() {
        let locks = AgentLocks::default();
        let first = locks.lock(uid(1)).now_or_never().unwrap();
        assert!(locks.lock(uid(2)).now_or_never().is_some());
        let [mut second, mut third] = [(); 2].map(|()| Box::pin(locks.lock(uid(1))));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(third.as_mut().now_or_never().is_none());
        drop(first);
        assert!(third.as_mut().now_or_never().is_none());
        let second = second.now_or_never().unwrap();
        assert!(third.as_mut().now_or_never().is_none());
        drop(second);
        assert!(third.now_or_never().is_some());
        assert!(locks.0.lock().is_empty());
    }

    #[test]
    fn a_cancelled_waiter_leaves_no_entry() {
        let locks = AgentLocks::default();
        let holder = locks.lock(uid(1)).now_or_never().unwrap();
        let mut waiter = Box::pin(locks.lock(uid(1)));
        assert!(waiter.as_mut().now_or_never().is_none());
        drop(holder);
        assert_eq!(locks.0.lock().len(), 1);
        drop(waiter);
        assert!(locks.0.lock().is_empty());
    }
}
