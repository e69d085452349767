//! A [`Ledger`] as partition leaders and the controller use it.

use std::any::Any;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use partition::Partition;
use partition::ledger::{
    Fatal, Leadership, Log, Mirror, ProposeError, ReadError, ReadMark, Stored, View, audit,
};
use proto::store::Entry;
use state::inventory::IndexMirror;

use super::Ledger;
use super::machine::head_of;
use super::view::split;

/// The Raft group and the storage below a partition of this node.
pub trait Replica {
    fn storage(&self) -> &Ledger<IndexMirror>;
}

impl Replica for Partition {
    fn storage(&self) -> &Ledger<IndexMirror> {
        let log: &dyn Any = &*self.ledger;
        log.downcast_ref()
            .expect("a node builds each partition on its own ledger")
    }
}

impl<M: Mirror> Log for Ledger<M> {
    fn name(&self) -> &str {
        Ledger::name(self)
    }

    fn leadership(&self) -> Leadership {
        leadership(&self.group().leadership().borrow())
    }

    fn leadership_changed(&self, seen: Leadership) -> BoxFuture<'_, bool> {
        let mut changes = self.group().leadership();
        Box::pin(async move {
            changes
                .wait_for(|now| leadership(now) != seen)
                .await
                .is_ok()
        })
    }

    fn applied(&self) -> u64 {
        self.group().status().applied.unwrap_or(0)
    }

    fn is_stopped(&self) -> bool {
        self.group().status().stopped.is_some()
    }

    fn quorum_silence(&self) -> Option<Duration> {
        self.group().quorum_silence()
    }

    fn propose(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        Ledger::propose(self, entry).boxed()
    }

    fn propose_here(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>> {
        Ledger::propose_here(self, entry).boxed()
    }

    fn propose_batch(&self, entries: Vec<Entry>) -> BoxFuture<'_, Vec<Result<u64, ProposeError>>> {
        self.propose_many(entries).boxed()
    }

    fn linearize(&self) -> BoxFuture<'_, Result<(), ReadError>> {
        let read = self.group().linearize();
        read.map_ok(drop).map_err(unconfirmed).boxed()
    }

    fn sync(&self) -> BoxFuture<'_, Result<ReadMark, ReadError>> {
        Ledger::sync(self).map_err(unconfirmed).boxed()
    }

    fn view(&self) -> Result<View, Fatal> {
        Ledger::view(self)
    }

    fn stored(&self, table: u8, key: &[u8]) -> Result<Option<Stored>, Fatal> {
        let stored = self.group().get(table, key).map_err(Fatal::storage)?;
        stored.map(split).transpose()
    }

    fn has_done(&self, key: &str) -> Result<bool, Fatal> {
        Ledger::has_done(self, key)
    }

    fn chain_head(&self) -> Result<audit::Head, Fatal> {
        let view = self.group().view().map_err(Fatal::storage)?;
        head_of(Ledger::name(self), &view).map_err(Fatal::storage)
    }
}

fn leadership(of: &raft::Leadership) -> Leadership {
    Leadership {
        term: of.term,
        leads: of.role == raft::Role::Leader,
    }
}

fn unconfirmed(error: raft::ReadError) -> ReadError {
    ReadError(error.to_string())
}
