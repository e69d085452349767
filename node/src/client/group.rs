//! What control and inventory groups have in common: an audit chain, a position in the log, and an export.

use std::io::Write;
use std::ops::ControlFlow;

use fleet::audit::{Broken, Head};
use futures::FutureExt;
use futures::future::BoxFuture;
use proto::store::ActRecord;
use raft::{Fatal, GroupStatus};

use crate::ledger::{Ledger, Mirror};
use crate::partition::chain;

/// Access to one Raft group, wherever it is stored.
pub trait GroupClient: Send + Sync {
    fn name(&self) -> &str;

    fn status(&self) -> GroupStatus;

    /// Whether a change with this idempotency key was stored.
    fn has_done(&self, key: &str) -> Result<bool, Fatal>;

    /// The sequence number of the newest audit entry.
    fn audit_head(&self) -> Result<u64, Fatal>;

    /// The first `limit` wanted entries among those with these sequence numbers.
    fn audit_among(
        &self,
        seqs: &mut dyn Iterator<Item = u64>,
        limit: usize,
        wanted: &dyn Fn(&ActRecord) -> bool,
    ) -> Result<Vec<ActRecord>, Fatal>;

    /// Streams the audit chain, oldest first.
    fn each_audit(&self, visit: &mut dyn FnMut(ActRecord) -> ControlFlow<()>) -> Result<(), Fatal>;

    fn verify(&self) -> Result<Result<Head, Broken>, Fatal>;

    /// A linearizable read. Returns the log index that later reads include, or why the group cannot be read.
    fn sync(&self) -> BoxFuture<'_, Result<u64, String>>;

    /// Writes the group's whole state. The writer may block.
    fn export(&self, to: Box<dyn Write + Send>) -> BoxFuture<'_, Result<(), String>>;
}

impl<M: Mirror> GroupClient for Ledger<M> {
    fn name(&self) -> &str {
        Ledger::name(self)
    }

    fn status(&self) -> GroupStatus {
        self.group().status()
    }

    fn has_done(&self, key: &str) -> Result<bool, Fatal> {
        Ledger::has_done(self, key)
    }

    fn audit_head(&self) -> Result<u64, Fatal> {
        Ledger::audit_head(self)
    }

    fn audit_among(
        &self,
        seqs: &mut dyn Iterator<Item = u64>,
        limit: usize,
        wanted: &dyn Fn(&ActRecord) -> bool,
    ) -> Result<Vec<ActRecord>, Fatal> {
        Ledger::audit_among(self, seqs, limit, wanted)
    }

    fn each_audit(&self, visit: &mut dyn FnMut(ActRecord) -> ControlFlow<()>) -> Result<(), Fatal> {
        Ledger::each_audit(self, visit)
    }

    fn verify(&self) -> Result<Result<Head, Broken>, Fatal> {
        Ledger::verify(self)
    }

    fn sync(&self) -> BoxFuture<'_, Result<u64, String>> {
        Ledger::sync(self)
            .map(|synced| synced.map(|mark| mark.index).map_err(|error| chain(&error)))
            .boxed()
    }

    fn export(&self, to: Box<dyn Write + Send>) -> BoxFuture<'_, Result<(), String>> {
        let group = self.group().clone();
        let exporting = async move {
            let exported = tokio::task::spawn_blocking(move || group.export(to)).await;
            exported
                .map_err(|error| error.to_string())?
                .map_err(|error| chain(&error))
        };
        exporting.boxed()
    }
}
