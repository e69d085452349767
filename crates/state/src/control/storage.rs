//! Writes revisions in the cluster's storage format, migrates them to format 2, and removes unused parts.
//!
//! In format 1 a revision contains its files. In format 2 it names their [parts](super::files), and each is stored once.
//!
//! - Memory holds a summary of each revision and rollout. A document is read on first use, and dropped after one to two
//!   minutes without a reader. Each copy of `Documents` has a database snapshot of its own position, so these reads are
//!   consistent.
//! - The leader removes unused parts about a minute after a family is deleted. Each revision's entry expects the
//!   versions of the parts that it reuses, and rewrites a marker whose version the removal expects. One of the two is
//!   therefore refused if they race.
//! - Only the control group has format 2. Its state, snapshots and backups get that stamp from the first entry of that
//!   format.
//! - The migration proposes ordinary entries, so replicas stay identical. It converts each revision that was last
//!   written before the switch.
//! - An entry of 1 MiB or more is compressed.
//! - The desired state is rebuilt only for the families whose documents changed.

use std::collections::BTreeSet;

use otelconfig::add::overlay::PREFIX;
use prost::Message;
use proto::store::{Entry, FilePart, Revision, Write};

use super::{Documents, files, revision_key};
use crate::ledger::{act, compression, delete, entry, put, put_any, table, unchanged};

pub const FORMAT: u32 = 2;
/// The first release that reads [`FORMAT`].
pub const FIRST_RELEASE: &str = "0.4.0";

/// An empty document, written by the switch to format 2.
pub(super) const SWITCH_KEY: &str = "format-2";
/// An empty document, written with every revision. A removal of parts expects its version, so it cannot miss a new reference.
const REFERENCES_KEY: &str = "references";

const MIGRATED_BYTES_MAX: usize = 512 << 10;
const MIGRATED_REVISIONS_MAX: usize = 200;
const REMOVED_PARTS_MAX: usize = 10_000;

impl Documents {
    pub fn format(&self) -> u32 {
        if self.switch_version == 0 { 1 } else { FORMAT }
    }

    /// Adds the writes that store a revision, provided that it is still as these documents have it.
    pub fn put_revision(&self, mut revision: Revision, writes: &mut Vec<Write>) {
        for file in files::all(&mut revision) {
            if self.format() < FORMAT {
                file.body = files::text(file).into_owned();
                file.parts.clear();
            }
            for part in &mut file.parts {
                let text = std::mem::take(&mut part.text);
                add_once(writes, table::FILE_PART, &part.hash, || {
                    match self.stored_version(table::FILE_PART, &part.hash) {
                        0 => Write {
                            if_absent: true,
                            ..put(
                                table::FILE_PART,
                                &*part.hash,
                                0,
                                &FilePart { hash: vec![], text },
                            )
                        },
                        version => unchanged(table::FILE_PART, &*part.hash, version),
                    }
                });
                add_once(writes, table::STORAGE, REFERENCES_KEY.as_bytes(), || {
                    put_any(table::STORAGE, REFERENCES_KEY, &())
                });
            }
        }
        let stored = self.revisions.summary(&revision.family, revision.number);
        let key = revision_key(&revision.family, revision.number);
        writes.push(put(
            table::REVISION,
            key,
            stored.map_or(0, |it| it.version),
            &revision,
        ));
    }

    /// The size that an entry would have in the log.
    pub fn logged_bytes(&self, entry: &Entry) -> usize {
        match self.format() {
            FORMAT => compression::compress(entry.encode_to_vec()).len(),
            _ => entry.encoded_len(),
        }
    }

    fn stored_version(&self, table: u8, key: &[u8]) -> u64 {
        let stored = self
            .revisions
            .disk
            .as_ref()
            .and_then(|it| it.get(table, key));
        stored.map_or(0, |(version, _)| version)
    }
}

fn add_once(writes: &mut Vec<Write>, table: u8, key: &[u8], write: impl FnOnce() -> Write) {
    if !writes
        .iter()
        .any(|it| it.table == u32::from(table) && it.key == key)
    {
        writes.push(write());
    }
}

/// The entry that switches to format 2, once every node reads it. `members` are the IDs of the control group's other replicas.
pub fn switch(documents: &Documents, members: &[u64], now_ms: u64) -> Option<Entry> {
    let is_ready = members.iter().all(|id| documents.nodes.contains_key(id))
        && documents.node_before(FIRST_RELEASE).is_none();
    if documents.format() == FORMAT || !is_ready {
        return None;
    }
    let nodes = documents.nodes.iter();
    let mut writes =
        Vec::from_iter(nodes.map(|(id, it)| unchanged(table::NODE, id.to_be_bytes(), it.version)));
    writes.push(put(table::STORAGE, SWITCH_KEY, 0, &()));
    let detail = format!("format {FORMAT}, which releases before {FIRST_RELEASE} cannot read");
    let event = act(
        "controller",
        "storage.upgrade",
        "cluster/storage".to_owned(),
        detail,
        now_ms,
    );
    Some(Entry {
        format: FORMAT,
        ..entry(writes, vec![event])
    })
}

/// The revisions that were last written before the switch. Their versions are the only record of the migration's progress.
pub fn unmigrated(documents: &Documents) -> impl Iterator<Item = (&str, u64)> {
    let families = documents
        .revisions
        .names()
        .filter(|it| !it.starts_with(PREFIX) && !otelconfig::add::secret::is_qualified(it));
    families.flat_map(|name| {
        let old = documents
            .revisions
            .summaries(name)
            .filter(|it| it.version < documents.switch_version);
        old.map(move |it| (name, it.number))
    })
}

/// The entry that converts the next revisions. `None` when all are converted.
pub fn migration(documents: &Documents) -> Option<Entry> {
    let mut change = entry(vec![], vec![]);
    let readable = unmigrated(documents)
        .filter_map(|(family, number)| documents.revisions.peek(family, number));
    for revision in readable.take(MIGRATED_REVISIONS_MAX) {
        let mut revision = Revision::clone(&revision);
        for file in files::all(&mut revision) {
            *file = files::of(&files::text(file), &file.content_type);
        }
        let before = change.writes.len();
        documents.put_revision(revision, &mut change.writes);
        if before > 0 && change.encoded_len() > MIGRATED_BYTES_MAX {
            change.writes.truncate(before);
            break;
        }
    }
    (!change.writes.is_empty()).then_some(change)
}

/// The entry that removes parts which no revision names. It reads every revision, and only a family's deletion leaves any.
pub fn removal(documents: &Documents) -> Option<Entry> {
    let mut used = BTreeSet::new();
    for name in documents.revisions.names() {
        for summary in documents.revisions.summaries(name) {
            let revision = documents.revisions.peek(name, summary.number)?;
            let files = revision.roles.iter().flat_map(files::of_role);
            used.extend(files.flat_map(|it| &it.parts).map(|it| it.hash.clone()));
        }
    }
    let stored = documents
        .revisions
        .disk
        .as_ref()?
        .versions(table::FILE_PART);
    let unused = stored
        .filter(|(hash, _)| !used.contains(hash))
        .take(REMOVED_PARTS_MAX);
    let mut writes =
        Vec::from_iter(unused.map(|(hash, version)| delete(table::FILE_PART, hash, version)));
    writes.first()?;
    let references = documents.stored_version(table::STORAGE, REFERENCES_KEY.as_bytes());
    writes.push(unchanged(table::STORAGE, REFERENCES_KEY, references));
    Some(entry(writes, vec![]))
}

#[cfg(test)]
mod tests;
