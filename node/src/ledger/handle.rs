//! A group as the rest of the node uses it: propose entries, read documents, verify the audit chain.
//!
//! Wherever the leader is: an entry goes there, and what was stored there is waited for here, so that whoever has changed
//! something reads it.

use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use fleet::audit;
use partition::ledger::{LogError, Mirror, ProposeError, ReadMark, record, table, version_of};
use primitives::digest::Digest;
use prost::Message;
use proto::store::{ActRecord, Entry, Outcome, outcome};
use raft::{Fatal, Group, GroupId, NodeId, ReadError};
use state::control::storage::FORMAT;
use state::ledger::compression;

use super::machine::{Machine, checkpoint, head_of};
use super::view::versioned;

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Without a leader a change waits for one for so long.
const HOLD: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

/// A replica that has a leader is behind it by less.
const CATCH_UP: Duration = Duration::from_secs(5);

/// The way to leaders on other nodes.
pub trait Leaders: Send + Sync + 'static {
    /// Proposes there. Only `NotLeader` says that nothing has happened.
    fn propose(
        &self,
        leader: NodeId,
        group: GroupId,
        entry: Bytes,
    ) -> BoxFuture<Result<Proposed, raft::ProposeError>>;

    /// Where a linearizable read stands.
    fn read_index(&self, leader: NodeId, group: GroupId) -> BoxFuture<Result<ReadMark, ReadError>>;
}

/// A leader's answer to an entry.
#[derive(Clone, Debug)]
pub struct Proposed {
    /// Of the state machine.
    pub answer: Vec<u8>,
    /// What the leader had applied by then.
    pub applied: u64,
}

/// One group.
pub struct Ledger<M: Mirror> {
    name: String,
    group: Group<Machine<M>>,
    /// None: there is no other node.
    leaders: Option<Arc<dyn Leaders>>,
}

// === impl Ledger ===

impl<M: Mirror> Clone for Ledger<M> {
    fn clone(&self) -> Self {
        Ledger {
            name: self.name.clone(),
            group: self.group.clone(),
            leaders: self.leaders.clone(),
        }
    }
}

impl<M: Mirror> Ledger<M> {
    /// A started group under its name, and the way to its other replicas where there are any.
    pub fn new(
        name: impl Into<String>,
        group: Group<Machine<M>>,
        leaders: Option<Arc<dyn Leaders>>,
    ) -> Self {
        Ledger {
            name: name.into(),
            group,
            leaders,
        }
    }

    /// Its name: `control`, `inventory-0`…
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The group below.
    pub fn group(&self) -> &Group<Machine<M>> {
        &self.group
    }

    /// Does this node lead it?
    pub fn leads(&self) -> bool {
        self.group.leadership().borrow().role == raft::Role::Leader
    }

    /// Stores an entry, wherever the leader is: answered after commit and apply, also here, with the version its
    /// documents got.
    #[tracing::instrument(name = "commit", skip_all, fields(group = self.name))]
    pub async fn propose(&self, entry: Entry) -> Result<u64, ProposeError> {
        let entry = self.encode(&entry);
        let begun = Instant::now();
        loop {
            let leader = match self.group.propose(entry.clone()).await {
                Err(raft::ProposeError::NotLeader { leader }) => leader,
                answer => return self.outcome(answer),
            };
            let (Some(leaders), true) = (&self.leaders, begun.elapsed() < HOLD) else {
                return self.outcome(Err(raft::ProposeError::NotLeader { leader }));
            };
            if let Some(leader) = leader {
                let there = leaders.propose(leader, self.group.id(), entry.clone());
                match there.await {
                    Err(raft::ProposeError::NotLeader { .. }) => {}
                    Err(error) => return self.outcome(Err(error)),
                    Ok(Proposed { answer, applied }) => {
                        // A conflict is decided anew by what made it one, so that has to be here, too. If it does not
                        // come in time, it is stored all the same.
                        self.group.wait_applied(applied, CATCH_UP).await;
                        return self.outcome(Ok(answer));
                    }
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Stores an entry if this node leads the group.
    #[tracing::instrument(name = "commit", skip_all, fields(group = self.name))]
    pub async fn propose_here(&self, entry: Entry) -> Result<u64, ProposeError> {
        let answer = self.group.propose(self.encode(&entry)).await;
        self.outcome(answer)
    }

    /// Stores many entries, each by itself, if this node leads the group; the answers in the same order.
    pub async fn propose_many(&self, entries: Vec<Entry>) -> Vec<Result<u64, ProposeError>> {
        let entries = entries.into_iter().map(|e| Bytes::from(e.encode_to_vec()));
        let answers = self.group.propose_many(entries.collect()).await;
        answers.into_iter().map(|a| self.outcome(a)).collect()
    }

    /// Waits until this replica has everything that was answered before the call, wherever the leader is.
    pub async fn sync(&self) -> Result<ReadMark, ReadError> {
        let leader = match self.group.linearize().await {
            Ok(index) => {
                return Ok(ReadMark {
                    index,
                    ..ReadMark::default()
                });
            }
            Err(ReadError::NotLeader { leader }) => leader,
            Err(error) => return Err(error),
        };
        let (Some(leaders), Some(at)) = (&self.leaders, leader) else {
            return Err(ReadError::NotLeader { leader });
        };
        let mark = leaders.read_index(at, self.group.id()).await?;
        match self.group.wait_applied(mark.index, CATCH_UP).await {
            true => Ok(mark),
            false => Err(ReadError::Timeout),
        }
    }

    /// Was a change with this idempotency key stored lately?
    pub fn has_done(&self, key: &str) -> Result<bool, partition::ledger::Fatal> {
        self.is_stored(key)
            .map_err(partition::ledger::Fatal::storage)
    }

    fn encode(&self, entry: &Entry) -> Bytes {
        let encoded = entry.encode_to_vec();
        let can_expand = || self.group.view().is_ok_and(|it| it.format() >= FORMAT);
        match encoded.len() >= compression::BYTES_MIN && can_expand() {
            true => compression::compress(encoded).into(),
            false => encoded.into(),
        }
    }

    fn is_stored(&self, key: &str) -> Result<bool, Fatal> {
        if key.is_empty() {
            return Ok(false);
        }
        let Some(stored) = self.group.view()?.get(table::OUTCOME, key.as_bytes())? else {
            return Ok(false);
        };
        let outcome = Outcome::decode(versioned(&stored)?.1)
            .map_err(|e| Fatal::because("decode a stored outcome", e))?;
        Ok(matches!(outcome.outcome, Some(outcome::Outcome::Stored(_))))
    }

    fn outcome(&self, answer: Result<Vec<u8>, raft::ProposeError>) -> Result<u64, ProposeError> {
        let answer = answer.map_err(|error| ProposeError::Group {
            group: self.name.clone(),
            source: match error {
                raft::ProposeError::NotLeader { .. } => LogError::NotLeader,
                raft::ProposeError::Unknown => LogError::Unknown,
                raft::ProposeError::Fatal(why) => LogError::Fatal(why),
                raft::ProposeError::TooLarge { bytes } => LogError::TooLarge { bytes },
            },
        })?;
        let outcome = Outcome::decode(answer.as_slice()).unwrap_or_default();
        version_of(&self.name, outcome)
    }

    /// Documents as they are now on this node.
    pub fn view(&self) -> Result<partition::ledger::View, partition::ledger::Fatal> {
        let view = self
            .group
            .view()
            .map_err(partition::ledger::Fatal::storage)?;
        Ok(partition::ledger::View::new(super::view::Documents(view)))
    }

    /// Recomputes the chain from its checkpoint to its head: number of entries and head, or what is broken.
    pub fn verify(&self) -> Result<Result<audit::Head, audit::Broken>, Fatal> {
        let view = self.group.view()?;
        let head = head_of(&self.name, &view)?;
        let mut verifier = audit::Verifier::after_checkpoint(checkpoint(&self.name, &view)?.1);
        for row in view.scan_prefix(table::AUDIT, &[]) {
            let entry = audit_entry(&row?.1)?;
            if let Err(broken) = verifier.check(&entry) {
                return Ok(Err(broken));
            }
        }
        Ok(verifier.finish(head).map(|()| head))
    }

    /// Shows every audit entry, oldest first, until `look` breaks.
    pub fn each_audit(
        &self,
        mut look: impl FnMut(ActRecord) -> ControlFlow<()>,
    ) -> Result<(), Fatal> {
        let view = self.group.view()?;
        for row in view.scan_prefix(table::AUDIT, &[]) {
            let entry = ActRecord::decode(row?.1.as_slice())
                .map_err(|e| Fatal::because("decode an audit entry", e))?;
            if look(entry).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Sequence number of the newest audit entry. Entries are dense from the checkpoint to it.
    pub fn audit_head(&self) -> Result<u64, Fatal> {
        Ok(head_of(&self.name, &self.group.view()?)?.seq)
    }

    /// The first `limit` wanted entries among those with these sequence numbers.
    pub fn audit_among(
        &self,
        seqs: impl Iterator<Item = u64>,
        limit: usize,
        wanted: impl Fn(&ActRecord) -> bool,
    ) -> Result<Vec<ActRecord>, Fatal> {
        let view = self.group.view()?;
        let mut found = Vec::new();
        let pruned = checkpoint(&self.name, &view)?.1.seq;
        // Whether the numbers rise or fall, the pruned ones are at one end.
        let seqs = seqs.skip_while(|seq| *seq <= pruned);
        for seq in seqs.take_while(|seq| *seq > pruned) {
            let Some(bytes) = view.get(table::AUDIT, &seq.to_be_bytes())? else {
                continue;
            };
            let entry = ActRecord::decode(bytes.as_slice())
                .map_err(|e| Fatal::because("decode an audit entry", e))?;
            if wanted(&entry) {
                found.push(entry);
                if found.len() >= limit {
                    break;
                }
            }
        }
        Ok(found)
    }
}

pub(super) fn audit_entry(bytes: &[u8]) -> Result<audit::Entry, Fatal> {
    let stored =
        ActRecord::decode(bytes).map_err(|e| Fatal::because("decode an audit entry", e))?;
    let damaged = || Fatal::new(format!("audit entry {} is damaged", stored.seq));
    Ok(audit::Entry {
        seq: stored.seq,
        prev: Digest::from_slice(&stored.prev).ok_or_else(damaged)?,
        digest: Digest::from_slice(&stored.hash).ok_or_else(damaged)?,
        record: record(stored.act.as_ref().ok_or_else(damaged)?),
    })
}
