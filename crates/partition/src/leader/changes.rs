//! Read-modify-write of one agent's record, retried on conflict.

use proto::edge::notice;
use proto::store;
use proto::uid::Uid;
use state::partition::history_key;

use super::{Error, Partition};
use crate::ledger::{ProposeError, entry, put, put_any, table};
use crate::runtime::Conflicts;

/// The outcome of a change to a record.
pub struct Decided<T> {
    /// Appended to the agent's history.
    pub transition: store::Transition,
    /// Appended to the audit chain.
    pub acts: Vec<store::Act>,
    /// Returned to the caller.
    pub output: T,
}

/// Which leader may commit a change.
#[derive(Clone, Copy)]
pub(super) enum Through {
    /// The current leader, on any node.
    Leader,
    /// Only this node, for changes based on its presence data. A leader that was cut off finds every agent silent, and
    /// must not forward that conclusion to its successor.
    ThisNode,
}

// === impl Partition ===

impl Partition {
    /// The stored record of an agent with its version.
    pub fn agent(&self, uid: Uid) -> Result<Option<(u64, store::Agent)>, Error> {
        self.stored(uid)
    }

    pub(super) fn stored(&self, uid: Uid) -> Result<Option<(u64, store::Agent)>, Error> {
        // Most first messages come from agents that are not in the index, which saves the database read.
        if self.index.read().row(&uid).is_none() {
            return Ok(None);
        }
        self.document(uid, table::AGENT)
    }

    pub(super) fn document(
        &self,
        uid: Uid,
        table: u8,
    ) -> Result<Option<(u64, store::Agent)>, Error> {
        let read = || self.ledger.get(table, uid.as_bytes());
        read().map_err(|source| Error::Read { uid, source })
    }

    /// Changes a record and adds `acts` to the audit chain. A non-empty `key` makes the call idempotent. If `change`
    /// returns `None`, nothing is written. Returns whether the record changed.
    pub async fn change_with(
        &self,
        uid: Uid,
        key: String,
        acts: Vec<store::Act>,
        change: impl Fn(&mut store::Agent) -> Option<store::Transition>,
    ) -> Result<bool, Error> {
        self.change_through(Through::Leader, uid, (key, acts), change)
            .await
    }

    /// As [`Partition::change_with`], with a choice of which leader may store it.
    pub(super) async fn change_through(
        &self,
        through: Through,
        uid: Uid,
        (key, acts): (String, Vec<store::Act>),
        change: impl Fn(&mut store::Agent) -> Option<store::Transition>,
    ) -> Result<bool, Error> {
        let decide = |agent: &mut store::Agent| {
            let decided = |transition| Decided {
                transition,
                acts: acts.clone(),
                output: (),
            };
            Ok(change(agent).map(decided))
        };
        let done: Result<_, Error> = self.decide_through(through, uid, key, decide).await;
        done.map(|done| done.is_some())
    }

    /// Changes a record and returns the decision's output. A non-empty `key` makes the call idempotent. If `decide`
    /// returns `None`, nothing is written. It runs again after a conflict, so it always sees the version that is
    /// replaced.
    pub async fn decide<T, E: From<Error>>(
        &self,
        uid: Uid,
        key: String,
        decide: impl Fn(&mut store::Agent) -> Result<Option<Decided<T>>, E>,
    ) -> Result<Option<T>, E> {
        self.decide_through(Through::Leader, uid, key, decide).await
    }

    async fn decide_through<T, E: From<Error>>(
        &self,
        through: Through,
        uid: Uid,
        key: String,
        decide: impl Fn(&mut store::Agent) -> Result<Option<Decided<T>>, E>,
    ) -> Result<Option<T>, E> {
        let mut conflicts = Conflicts::none();
        loop {
            let Some((version, mut agent)) = self.stored(uid)? else {
                return Ok(None);
            };
            let Some(decided) = decide(&mut agent)? else {
                return Ok(None);
            };
            let Decided {
                transition,
                acts,
                output,
            } = decided;
            let history = put_any(
                table::HISTORY,
                history_key(uid, transition.at_ms, version, 0),
                &transition,
            );
            let writes = vec![put(table::AGENT, *uid.as_bytes(), version, &agent), history];
            let change = store::Entry {
                idempotency_key: key.clone(),
                ..entry(writes, acts)
            };
            let stored = match through {
                Through::Leader => self.ledger.propose(change).await,
                Through::ThisNode => self.ledger.propose_here(change).await,
            };
            match stored {
                Ok(_) => return Ok(Some(output)),
                Err(ProposeError::Conflict(_)) if conflicts.retry().await => {}
                Err(source) => return Err(Error::Store { uid, source }.into()),
            }
        }
    }

    /// Drops the session of an agent whose record was removed.
    pub fn forget(&self, uid: Uid) {
        self.core().forget(uid);
        self.notify_agent(uid, notice::Kind::Drop);
    }
}
