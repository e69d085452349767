//! The replicated documents of one group, behind the [`Log`] trait.

use std::any::Any;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use prost::Message;
use proto::store::{Act, Conflict, Entry, Outcome, StaleEpoch, outcome};

pub use crate::runtime::now_ms;
pub use fleet::audit;
pub use primitives::digest;
pub use state::ledger::{
    Key, Mirror, delete, delete_any, entry, once, put, put_any, record, table,
};

/// This node's replica of one Raft group.
pub trait Log: Any + Send + Sync {
    /// `control`, `inventory-0`, and so on.
    fn name(&self) -> &str;
    fn leadership(&self) -> Leadership;
    /// Waits until the leadership differs from `seen`. False: the replica has shut down.
    fn leadership_changed(&self, seen: Leadership) -> BoxFuture<'_, bool>;
    /// The index of the last applied entry.
    fn applied(&self) -> u64;
    /// Whether the replica has stopped after an error.
    fn is_stopped(&self) -> bool;
    /// On a leader, the time since a majority last responded.
    fn quorum_silence(&self) -> Option<Duration>;
    /// Commits an entry wherever the leader is, and applies it here. Returns the version of its documents.
    fn propose(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>>;
    /// As [`Log::propose`], only if this node leads.
    fn propose_here(&self, entry: Entry) -> BoxFuture<'_, Result<u64, ProposeError>>;
    /// As [`Log::propose_here`], for entries that succeed or fail separately. The results are in the same order.
    fn propose_batch(&self, entries: Vec<Entry>) -> BoxFuture<'_, Vec<Result<u64, ProposeError>>> {
        Box::pin(join_all(
            entries.into_iter().map(|it| self.propose_here(it)),
        ))
    }
    /// Confirms with a quorum that this node leads, and applies everything committed before the call.
    fn linearize(&self) -> BoxFuture<'_, Result<(), ReadError>>;
    /// Waits until this replica has everything that was acknowledged before the call, wherever the leader is.
    fn sync(&self) -> BoxFuture<'_, Result<ReadMark, ReadError>>;
    fn view(&self) -> Result<View, Fatal>;
    /// One applied document. A log overrides this if it can read one for less than a view costs.
    fn stored(&self, table: u8, key: &[u8]) -> Result<Option<Stored>, Fatal> {
        self.view()?.0.get(table, key)
    }
    /// Whether a change with this idempotency key was stored recently.
    fn has_done(&self, key: &str) -> Result<bool, Fatal>;
    /// The end of the audit chain.
    fn chain_head(&self) -> Result<audit::Head, Fatal>;
}

impl dyn Log {
    /// A document with its version.
    pub fn get<T: Message + Default>(
        &self,
        table: u8,
        key: &[u8],
    ) -> Result<Option<(u64, T)>, Fatal> {
        self.stored(table, key)?.map(decode).transpose()
    }
}

/// A replica's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub term: u64,
    /// This node is the leader, as far as it knows.
    pub leads: bool,
}

/// A document's version and encoded value.
pub type Stored = (u64, Bytes);

/// Documents with their keys, in key order.
pub type Scan<'a> = Box<dyn Iterator<Item = Result<(Vec<u8>, Stored), Fatal>> + 'a>;

/// Encoded documents at one applied position.
pub trait Snapshot: Send + Sync {
    fn get(&self, table: u8, key: &[u8]) -> Result<Option<Stored>, Fatal>;
    fn scan(&self, table: u8, prefix: &[u8]) -> Scan<'_>;
}

/// Documents at one applied position.
pub struct View(Box<dyn Snapshot>);

impl View {
    pub fn new(snapshot: impl Snapshot + 'static) -> Self {
        View(Box::new(snapshot))
    }

    /// A document with its version.
    pub fn get<T: Message + Default>(
        &self,
        table: u8,
        key: &[u8],
    ) -> Result<Option<(u64, T)>, Fatal> {
        self.0.get(table, key)?.map(decode).transpose()
    }

    /// All documents whose key begins with `prefix`, by key.
    pub fn scan<T: Message + Default>(
        &self,
        table: u8,
        prefix: &[u8],
    ) -> impl Iterator<Item = Result<(Vec<u8>, u64, T), Fatal>> {
        self.0.scan(table, prefix).map(|row| {
            let (key, stored) = row?;
            let (version, document) = decode(stored)?;
            Ok((key, version, document))
        })
    }
}

fn decode<T: Message + Default>((version, value): Stored) -> Result<(u64, T), Fatal> {
    let document = T::decode(&*value).map_err(|e| Fatal::because("decode a stored document", e))?;
    Ok((version, document))
}

/// An audit event that happens now.
pub fn act(actor: &str, action: &str, object: String, detail: String) -> Act {
    state::ledger::act(actor, action, object, detail, now_ms())
}

/// The version that an entry's documents got, or why the state machine refused it.
pub fn version_of(group: &str, outcome: Outcome) -> Result<u64, ProposeError> {
    match outcome.outcome {
        Some(outcome::Outcome::Stored(stored)) => Ok(stored.version),
        Some(outcome::Outcome::Conflict(conflict)) => Err(ProposeError::Conflict(conflict)),
        Some(outcome::Outcome::StaleEpoch(stale)) => Err(ProposeError::StaleEpoch(stale)),
        None => Err(ProposeError::Answer(group.to_owned())),
    }
}

/// Where a linearizable read stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadMark {
    /// Whoever has applied it reads everything that was answered before.
    pub index: u64,
    /// How long ago a partition's leader looked at its agents; 0 for the control group.
    pub looked_ms: u64,
}

/// A linearizable read failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ReadError(pub String);

type Source = Box<dyn std::error::Error + Send + Sync>;

/// Stored data cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// The operation that failed, and why.
    #[error("{0}")]
    Failed(String, #[source] Option<Source>),
    /// An error of the storage engine.
    #[error(transparent)]
    Storage(Source),
}

impl Fatal {
    pub fn new(what: impl Into<String>) -> Self {
        Fatal::Failed(what.into(), None)
    }

    pub fn because(what: impl Into<String>, source: impl Into<Source>) -> Self {
        Fatal::Failed(what.into(), Some(source.into()))
    }

    pub fn storage(source: impl Into<Source>) -> Self {
        Fatal::Storage(source.into())
    }
}

/// Why a log did not acknowledge an entry.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("it has no leader at the moment")]
    NotLeader,
    /// It may have been committed, or may be later.
    #[error("outcome unknown")]
    Unknown,
    #[error("the group stopped: {0}")]
    Fatal(String),
    #[error("entry of {bytes} bytes is too large")]
    TooLarge { bytes: usize },
}

/// Why an entry was not stored.
#[derive(Debug, thiserror::Error)]
pub enum ProposeError {
    /// Somebody else changed the document meanwhile.
    #[error("other changes to the same object kept coming first")]
    Conflict(Conflict),
    /// The program it was decided on is not the newest that the group accepted.
    #[error("decided on program {}, the group accepts none before {}", .0.epoch, .0.floor)]
    StaleEpoch(StaleEpoch),
    /// No leader, no answer, or the node stops.
    #[error("group {group} did not store it")]
    Group {
        /// Which.
        group: String,
        /// Why.
        #[source]
        source: LogError,
    },
    /// An answer of the machine that this version does not know.
    #[error("group {0} answered something unknown")]
    Answer(String),
}

impl ProposeError {
    /// Is it sure that nothing was stored, and that nothing of it will be? Everything else may be committed yet.
    pub fn stored_nothing(&self) -> bool {
        match self {
            ProposeError::Conflict(_) | ProposeError::StaleEpoch(_) => true,
            ProposeError::Group { source, .. } => {
                matches!(source, LogError::NotLeader | LogError::TooLarge { .. })
            }
            ProposeError::Answer(_) => false,
        }
    }

    /// Was there no leader, so that nothing has happened?
    pub fn is_leaderless(&self) -> bool {
        matches!(
            self,
            ProposeError::Group {
                source: LogError::NotLeader,
                ..
            }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_an_unknown_outcome_may_be_stored() {
        let of_group = |source| ProposeError::Group {
            group: "inventory-0".to_owned(),
            source,
        };
        let never = [
            ProposeError::Conflict(Conflict::default()),
            ProposeError::StaleEpoch(StaleEpoch::default()),
            of_group(LogError::NotLeader),
            of_group(LogError::TooLarge { bytes: 5 << 20 }),
        ];
        assert!(never.iter().all(ProposeError::stored_nothing));
        let perhaps = [
            of_group(LogError::Unknown),
            of_group(LogError::Fatal("it stopped".to_owned())),
            ProposeError::Answer("inventory-0".to_owned()),
        ];
        assert!(!perhaps.iter().any(ProposeError::stored_nothing));
    }
}
