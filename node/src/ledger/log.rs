//! A [`Ledger`] as partition leaders and the controller use it.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use partition::Partition;
use partition::ledger::{
    Fatal, Leadership, Log, Mirror, ProposeError, ReadError, ReadMark, Scan, Snapshot, Stored,
    View, audit,
};
use proto::store::Entry;
use state::inventory::IndexMirror;
use state::ledger::Archive;

use super::Ledger;
use super::machine::{head_of, versioned};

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
        raft::quorum_silence(&self.group().progress().unwrap_or_default())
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

pub(super) struct Documents(pub raft::View);

impl Snapshot for Documents {
    fn get(&self, table: u8, key: &[u8]) -> Result<Option<Stored>, Fatal> {
        let stored = self.0.get(table, key).map_err(Fatal::storage)?;
        stored.map(split).transpose()
    }

    fn scan(&self, table: u8, prefix: &[u8]) -> Scan<'_> {
        Box::new(self.0.scan_prefix(table, prefix).map(|row| {
            let (key, stored) = row.map_err(Fatal::storage)?;
            Ok((key, split(stored)?))
        }))
    }
}

pub(super) const UNREADABLE: &str = "the control group's documents cannot be read";

impl Archive for Documents {
    fn get(&self, table: u8, key: &[u8]) -> Option<Stored> {
        Snapshot::get(self, table, key).expect(UNREADABLE)
    }

    fn versions(&self, table: u8) -> Box<dyn Iterator<Item = (Vec<u8>, u64)> + '_> {
        let rows = self.scan(table, &[]).map(|row| row.expect(UNREADABLE));
        Box::new(rows.map(|(key, (version, _))| (key, version)))
    }

    fn renewed(&self) -> Option<Arc<dyn Archive>> {
        let view = self.0.source().view().ok()?;
        (view.applied_index() == self.0.applied_index()).then(|| Arc::new(Documents(view)) as _)
    }
}

/// Separates version and value without copying.
fn split(stored: Vec<u8>) -> Result<Stored, Fatal> {
    let (version, value) = versioned(&stored).map_err(Fatal::storage)?;
    let header = stored.len() - value.len();
    let mut value = Bytes::from(stored);
    value.advance(header);
    Ok((version, value))
}
