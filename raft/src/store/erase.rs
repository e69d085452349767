//! Erasing the replica of a group that has moved to other nodes.
//!
//! The vote and the last log position stay. A former member that missed the move may still ask this node for a vote, and
//! an empty log would grant it: two of three former voters could then elect a second leader.

use rocksdb::WriteBatch;

use super::keys::{self, Kind};
use super::{Db, Shared, Store, records};
use crate::types::LogId;
use crate::{Fatal, GroupId, snapshot, stored};

/// What a store has of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    /// Nothing: only then may the node bootstrap the group.
    Nothing,
    /// A vote, or the record of an erased replica.
    Trace,
    /// A log or state.
    Replica,
}

impl Store {
    /// What this store has of a group. Blocks briefly.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn holding(&self, group: GroupId) -> Result<Holding, Fatal> {
        let db = &self.shared.db;
        let records = records(db, group)?;
        if records.last.is_some() || db.applied(group)?.last.is_some() {
            return Ok(Holding::Replica);
        }
        match records.vote.is_some() || erased_at(db, group)?.is_some() {
            true => Ok(Holding::Trace),
            false => Ok(Holding::Nothing),
        }
    }

    /// Whether anything of a group was applied here. A new replica can have a log without that. Blocks briefly.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn has_state(&self, group: GroupId) -> Result<bool, Fatal> {
        Ok(self.shared.db.applied(group)?.last.is_some())
    }

    /// Erases a group's log, state and snapshots. The group can be started again, to be added as a learner.
    ///
    /// First call [`crate::Group::release`], then confirm that a leader of this node's term or a later one does not
    /// list this node as a member. In the other order the leader could add it again and count on its log.
    ///
    /// # Errors
    /// The group is running, or the store failed.
    pub async fn erase(&self, group: GroupId) -> Result<(), Fatal> {
        self.shared.queue.drained().await?;
        let shared = self.shared.clone();
        let erasing = tokio::task::spawn_blocking(move || {
            if !shared.enter(group) {
                return Err(Fatal::new(format!("{group} is running")));
            }
            let erased = erase(&shared, group);
            shared.leave(group);
            erased
        });
        erasing
            .await
            .map_err(|error| Fatal::because("erase a replica", error))?
    }
}

/// The last position that an erased replica of the group had.
pub(crate) fn erased_at(db: &Db, group: GroupId) -> Result<Option<LogId>, Fatal> {
    match db.get(keys::RAFT_META, &keys::meta(group, Kind::Erased))? {
        Some(bytes) => stored::decode_position("erased position", &bytes),
        None => Ok(None),
    }
}

fn erase(store: &Shared, group: GroupId) -> Result<(), Fatal> {
    let db = &store.db;
    let last = records(db, group)?
        .last
        .max(db.applied(group)?.last)
        .max(erased_at(db, group)?);
    // First, or a crash would leave a store that is behind its mark and never opens again.
    let forgotten = store.marks.forget_log(group);
    forgotten.map_err(|error| Fatal::because("write the durable mark", error))?;

    let (first, end) = (group.0.to_be_bytes(), (group.0 + 1).to_be_bytes());
    let meta = db.family(keys::RAFT_META);
    let mut batch = WriteBatch::default();
    for family in [keys::RAFT_LOG, keys::STATE] {
        batch.delete_range_cf(db.family(family), first, end);
    }
    batch.delete_cf(db.family(keys::SM_META), keys::applied(group));
    for kind in [Kind::Purged, Kind::Committed, Kind::Snapshot] {
        batch.delete_cf(meta, keys::meta(group, kind));
    }
    if let Some(last) = last {
        let position = stored::encode_position(&last);
        batch.put_cf(meta, keys::meta(group, Kind::Erased), position);
    }
    let written = store.stop.write(&db.engine, batch);
    written
        .and_then(|()| store.stop.sync(&db.engine))
        .map_err(|fatal| store.stop.stop(fatal))?;

    snapshot::remove_files(&store.snapshots, group)
        .map_err(|error| Fatal::because("remove snapshots", error))?;
    // Nothing writes to these ranges any more, so no compaction would free them by itself.
    for family in [keys::RAFT_LOG, keys::STATE] {
        db.engine
            .compact_range_cf(db.family(family), Some(first), Some(end));
    }
    Ok(())
}
