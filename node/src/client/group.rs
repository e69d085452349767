//! What control and inventory groups have in common: an audit chain, a position in the log, and an export.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::Arc;

use fleet::governance::actor::is_reserved;
use fleet::governance::grants::is_named;
use partition::client::{Query, StoreError};
use partition::ledger::{Fatal, Mirror};
use partition::{Partition, chain};
use proto::store::ActRecord;

use super::Peers;
use super::remote::{Call, Method, Opened};
use crate::ledger::{Ledger, Replica};

impl<M: Mirror> Ledger<M> {
    /// A linearizable read. Returns the log index that later reads include, or why the group cannot be read.
    pub(crate) async fn synced_index(&self) -> Result<u64, String> {
        let synced = self.sync().await;
        synced.map(|mark| mark.index).map_err(|error| chain(&error))
    }

    /// Writes the group's whole state. The writer may block.
    pub(crate) async fn export(&self, to: Box<dyn Write + Send>) -> Result<(), String> {
        let group = self.group().clone();
        let exported = tokio::task::spawn_blocking(move || group.export(to)).await;
        exported
            .map_err(|error| error.to_string())?
            .map_err(|error| chain(&error))
    }
}

/// The first `limit` audit entries in a range of sequence numbers that pass a filter.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct ReadAudit {
    pub first: u64,
    /// Cut to the newest entry.
    pub last: u64,
    pub newest_first: bool,
    pub limit: usize,
    #[serde(with = "proto::wire")]
    pub filter: proto::api::ListAuditRequest,
    /// Objects that pass in addition to those with the filter's prefix.
    pub objects: BTreeSet<String>,
}

impl ReadAudit {
    /// The entries, and where the range ended.
    pub fn of(&self, group: &Ledger<impl Mirror>) -> Result<(Vec<ActRecord>, u64), StoreError> {
        let any_object = proto::api::ListAuditRequest {
            object: String::new(),
            ..self.filter.clone()
        };
        let wanted = |record: &ActRecord| {
            record
                .act
                .as_ref()
                .is_some_and(|act| match self.objects.contains(&act.object) {
                    true => is_wanted(act, &any_object),
                    false => is_wanted(act, &self.filter),
                })
        };
        let last = self.last.min(group.audit_head().map_err(Fatal::storage)?);
        let seqs = self.first..=last;
        let found = match self.newest_first {
            true => group.audit_among(seqs.rev(), self.limit, wanted),
            false => group.audit_among(seqs, self.limit, wanted),
        };
        Ok((found.map_err(Fatal::storage)?, last))
    }
}

pub fn is_wanted(act: &proto::store::Act, request: &proto::api::ListAuditRequest) -> bool {
    act.object.starts_with(&request.object)
        && act.action.starts_with(&request.action)
        && (request.actor.is_empty() || is_named(&act.actor, &request.actor))
        && !(request.operators_only && is_reserved(&act.actor))
        && is_within(act.at_ms, request.since_ms, request.until_ms)
}

/// Both bounds are inclusive. An `until_ms` of 0 means no upper bound.
pub fn is_within(at_ms: u64, since_ms: u64, until_ms: u64) -> bool {
    at_ms >= since_ms && (until_ms == 0 || at_ms <= until_ms)
}

partition::client::register!(ReadAudit, "read_audit");

impl Query for ReadAudit {
    type Reply = Result<(Vec<ActRecord>, u64), StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        self.of(partition.storage())
    }
}

/// A partition's whole state, confirmed by its leader and ready to be written.
pub struct Export {
    /// The log index that it includes.
    pub applied: u64,
    source: Source,
}

enum Source {
    Local(Arc<Partition>),
    Remote(Box<Opened>),
}

/// Err: why the partition cannot be read.
pub(crate) async fn export(peers: &Peers, partition: usize) -> Result<Export, String> {
    if let Some(replica) = peers.replicas.get(partition) {
        let applied = replica.storage().synced_index().await?;
        return Ok(Export {
            applied,
            source: Source::Local(replica),
        });
    }
    let remote = peers.remote().ok_or("it has no replica")?;
    let call = Call {
        partition,
        method: Method::Export,
        body: Default::default(),
    };
    let opened = remote
        .to_leader(&call)
        .await
        .map_err(|status| status.message().to_owned())?;
    Ok(Export {
        applied: opened.header.applied,
        source: Source::Remote(Box::new(opened)),
    })
}

impl Export {
    /// The writer may block.
    pub async fn write(self, mut to: Box<dyn Write + Send>) -> Result<(), String> {
        let mut opened = match self.source {
            Source::Local(replica) => return replica.storage().export(to).await,
            Source::Remote(opened) => opened,
        };
        while let Some(piece) = opened
            .next()
            .await
            .map_err(|status| status.message().to_owned())?
        {
            tokio::task::block_in_place(|| to.write_all(&piece)).map_err(|error| chain(&error))?;
        }
        tokio::task::block_in_place(|| to.flush()).map_err(|error| chain(&error))
    }
}
