//! Makes and restores backups in the format of [`formats::backup`].
//!
//! `send` streams a backup from a running node, `offline` reads one from a stopped node, and `restore` creates a new
//! cluster from one. The control group is read last, so it is at least as recent as the partitions.
//!
//! A rollout that starts in between would lack its member lists, so the backup restarts.
//!
//! A restore verifies the file and seeds each group as a single voter. It keeps the log index, because versions are
//! indexes, and adds a million terms to outrank the old cluster. One audited entry then increments the incarnation,
//! halts rollouts and removes the old nodes. An epoch is 16 bits of incarnation and 48 bits of log index, so all old
//! leases and fences are lower.
//!
//! Conflicts are decided once, at an agent's first full report after the restore. Three hashes are accepted: the last
//! offered, the last reported and the desired one. An older offered hash is a conflict, since an operator may have
//! rolled back to it after the backup. Later mismatches are ordinary drift.

mod offline;
mod restore;
pub mod send;

use std::path::PathBuf;

use proto::api::{BackupHeader, UnreadablePartition};
use state::layout::{Layout, partition_name};

pub use offline::of_data_dir;
pub use restore::{Restored, restore};

use crate::store::{StartError, group_of};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] formats::backup::Error),
    #[error("{} is not empty: restore into an empty directory", dir.display())]
    NotEmpty { dir: PathBuf },
    #[error("{} has no replica of the control group: give the --data-dir of a node or server", dir.display())]
    NoData { dir: PathBuf },
    /// The data directory of a stopped node cannot be opened.
    #[error(transparent)]
    Source(StartError),
    #[error("{} cannot be written", dir.display())]
    Directory {
        dir: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("the restored cluster failed to start")]
    Start(#[source] StartError),
    #[error("the audit log of group {group} does not verify: {why}")]
    Audit { group: String, why: String },
    #[error("the restored cluster failed to store its first entry")]
    Store(#[source] partition::ledger::ProposeError),
    #[error("the restored control group cannot be written as a snapshot")]
    Snapshot(#[source] raft::SnapshotError),
    /// Each restore increments a 16-bit counter that tells the new cluster apart from its predecessors.
    #[error("a cluster can be restored at most {} times", u16::MAX)]
    TooOften,
}

/// Builds the part of a backup's header that says which groups it contains and which are missing.
pub fn contents(layout: &Layout, is_missing: impl Fn(usize) -> bool) -> BackupHeader {
    let mut header = BackupHeader {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        groups: 1,
        ..BackupHeader::default()
    };
    for partition in layout.partitions() {
        let region = layout.region_of(partition);
        if region.is_some() && !is_missing(partition) {
            header.groups += 1;
            continue;
        }
        header.omitted_groups.push(group_of(partition).0);
        header
            .missing
            .extend(region.map(|region| UnreadablePartition {
                name: partition_name(partition),
                region: region.name.clone(),
                missing: true,
            }));
    }
    header
}

/// Names the partitions that a backup lacks, for the audit log. Empty if it is complete.
pub fn without(header: &BackupHeader) -> String {
    let names: Vec<&str> = header.missing.iter().map(|it| it.name.as_str()).collect();
    match names.is_empty() {
        true => String::new(),
        false => format!("without {}", names.join(", ")),
    }
}
