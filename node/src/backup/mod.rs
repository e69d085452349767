//! Makes and restores backups in the format of [`formats::backup`].
//!
//! `send` streams one from a running node, `offline` reads a stopped node, and `restore` makes a new cluster. The control
//! group is read last, so it is at least as recent as the inventory groups.

mod offline;
mod restore;
pub mod send;

use std::path::PathBuf;

use proto::api::{BackupHeader, UnreadablePartition};
use state::layout::{Layout, partition_name};

pub use offline::of_data_dir;
pub use restore::{Restored, restore};

use crate::store::{StartError, group_of};

/// Why a backup is not made, read or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] formats::backup::Error),
    #[error("{} is not empty: restore into an empty directory", dir.display())]
    NotEmpty {
        /// Which.
        dir: PathBuf,
    },
    /// No node has stored anything in it.
    #[error("{} has no replica of the control group: give the --data-dir of a node or server", dir.display())]
    NoData {
        /// Which.
        dir: PathBuf,
    },
    /// A stopped node's data does not open.
    #[error(transparent)]
    Source(StartError),
    /// The directory.
    #[error("{} cannot be written", dir.display())]
    Directory {
        /// Which.
        dir: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// A group does not start from it.
    #[error("the restored cluster failed to start")]
    Start(#[source] StartError),
    /// An audit chain.
    #[error("the audit log of group {group} does not verify: {why}")]
    Audit {
        /// Its name.
        group: String,
        /// What is wrong with it.
        why: String,
    },
    /// The first entry of the new cluster.
    #[error("the restored cluster failed to store its first entry")]
    Store(#[source] partition::ledger::ProposeError),
    /// The new cluster's first snapshot could not be made.
    #[error("the restored control group cannot be written as a snapshot")]
    Snapshot(#[source] raft::SnapshotError),
    /// It was restored too often to be told apart from its past.
    #[error("a cluster can be restored at most {} times", u16::MAX)]
    TooOften,
}

/// The part of a header that says which groups follow.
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

/// What a backup lacks, for the audit log; empty if it is complete.
pub fn without(header: &BackupHeader) -> String {
    let names: Vec<&str> = header.missing.iter().map(|it| it.name.as_str()).collect();
    match names.is_empty() {
        true => String::new(),
        false => format!("without {}", names.join(", ")),
    }
}
