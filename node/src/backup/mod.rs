//! Backup and restore: every group's state in one file, the inventory groups first and the control group last.
//!
//! `send` streams it from a running node, `offline` reads a stopped one,
//! `file` is how it is kept, `key` encrypts it, `restore` makes a new cluster of it.
//! Each group is as its leader had confirmed it when its turn came, so the control group knows at least what the others
//! do. Invariant: what does not verify to the last byte is not a backup, and nothing is restored of it.

mod file;
mod key;
mod offline;
mod restore;
pub(crate) mod send;

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use proto::api::backup_part::Part;
use proto::api::{BackupGroup, BackupHeader, UnreadablePartition};
use raft::Exported;
use state::layout::{Layout, partition_name};

pub use file::{DATA_MAX, Reader, Writer};
pub use key::Key;
pub use offline::of_data_dir;
pub(crate) use restore::UNFINISHED;
pub use restore::{Restored, restore};

use crate::local::{StartError, group_of};
use crate::partition::chain;

/// Why a backup is not made, read or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file.
    #[error("{} cannot be read", path.display())]
    Open {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// While reading it.
    #[error("the backup cannot be read")]
    Read(#[source] std::io::Error),
    /// While writing it.
    #[error("the backup cannot be written")]
    Write(#[source] std::io::Error),
    /// Something else.
    #[error("this is not a Muster backup")]
    NotOne,
    /// Of a newer version.
    #[error(
        "the backup has format {found}, this version reads {}: use the version of muster that made it",
        file::FORMAT
    )]
    Format {
        /// As found.
        found: u32,
    },
    /// It ends too early.
    #[error("the backup is truncated and cannot be restored: use another backup")]
    Cut,
    /// It is not what was written.
    #[error("the backup is damaged ({0}) and cannot be restored: use another backup")]
    Damaged(String),
    /// It is encrypted.
    #[error("the backup is encrypted: give its key with --key-file or --identity")]
    NeedsKey,
    /// It is not.
    #[error(
        "the backup is not encrypted, so the key cannot authenticate it: omit --key-file and --identity to read it anyway"
    )]
    NotEncrypted,
    /// Another key.
    #[error("the backup was encrypted with a different key")]
    WrongKey,
    /// A file that is no key.
    #[error("{} does not contain a valid key: expected 32 bytes, raw or as 64 hex digits, e.g. from `openssl rand -hex 32`", path.display())]
    NoKey {
        /// Which.
        path: PathBuf,
    },
    /// An age recipient or identity that cannot be used.
    #[error("{0}")]
    AgeKey(String),
    /// A group of it.
    #[error("the state of group {group} in the backup cannot be used")]
    Group {
        /// Its name.
        group: String,
        /// Why.
        #[source]
        source: raft::Fatal,
    },
    /// Other groups than this version has.
    #[error("the backup holds {found}; expected each partition in order, then the control group")]
    Groups {
        /// In words.
        found: String,
    },
    /// There is something.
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
    Store(#[source] crate::ledger::ProposeError),
    /// The new cluster's first snapshot could not be made.
    #[error("the restored control group cannot be written as a snapshot")]
    Snapshot(#[source] raft::SnapshotError),
    /// It was restored too often to be told apart from its past.
    #[error("a cluster can be restored at most {} times", u16::MAX)]
    TooOften,
}

/// What a backup is of.
#[derive(Clone, Debug)]
pub struct Summary {
    /// Of which cluster, and when it was made.
    pub header: BackupHeader,
    /// Every group in it, in order.
    pub groups: Vec<(BackupGroup, Exported)>,
}

/// The part of a header that says which groups follow.
pub(crate) fn contents(layout: &Layout, is_missing: impl Fn(usize) -> bool) -> BackupHeader {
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

/// The partitions that a backup holds, in order.
fn partitions(header: &BackupHeader) -> impl Iterator<Item = usize> {
    let held = (0..).filter(|at| !header.omitted_groups.contains(&group_of(*at).0));
    held.take((header.groups as usize).saturating_sub(1))
}

/// What a backup lacks, for the audit log; empty if it is complete.
pub(crate) fn without(header: &BackupHeader) -> String {
    let names: Vec<&str> = header.missing.iter().map(|it| it.name.as_str()).collect();
    match names.is_empty() {
        true => String::new(),
        false => format!("without {}", names.join(", ")),
    }
}

/// Reads a backup to its end and says what it is of. Blocks.
///
/// # Errors
/// It is not one, not whole, not with this key, or holds other groups than this version has.
pub fn verify(path: &Path, key: Option<&Key>) -> Result<Summary, Error> {
    let summary = each_group(path, key, |_, stream| raft::check_export(stream))?;
    check_groups(&summary)?;
    Ok(summary)
}

/// Hands the state of each group to `take`, which reads it to its end.
fn each_group(
    path: &Path,
    key: Option<&Key>,
    mut take: impl FnMut(&BackupGroup, &mut dyn Read) -> Result<Exported, raft::Fatal>,
) -> Result<Summary, Error> {
    let file = File::open(path).map_err(|source| Error::Open {
        path: path.to_owned(),
        source,
    })?;
    let mut reader = Reader::open(BufReader::with_capacity(1 << 20, file), key)?;
    let header = reader.header().clone();
    let mut groups = Vec::new();
    let mut next = reader.read_part()?;
    loop {
        let group = match next {
            Part::Group(group) => group,
            Part::End(end) => {
                reader.finish()?;
                let is_whole =
                    end.groups == header.groups && groups.len() as u64 == u64::from(end.groups);
                return match is_whole {
                    true => Ok(Summary { header, groups }),
                    false => Err(Error::Damaged("groups are missing".into())),
                };
            }
            Part::Header(_) | Part::Data(_) => {
                return Err(Error::Damaged("its parts are out of order".into()));
            }
        };
        let mut state = State {
            reader: &mut reader,
            chunk: Vec::new(),
            at: 0,
            next: None,
            failed: None,
        };
        let taken = take(&group, &mut state);
        let (failed, after) = (state.failed, state.next);
        if let Some(error) = failed {
            return Err(error);
        }
        let exported = taken.map_err(|source| Error::Group {
            group: group.name.clone(),
            source,
        })?;
        groups.push((group, exported));
        next = after.ok_or_else(|| Error::Damaged("a group has trailing data".into()))?;
    }
}

/// One group's state, as a stream that ends where the next part begins.
struct State<'a, R> {
    reader: &'a mut Reader<R>,
    chunk: Vec<u8>,
    at: usize,
    /// What follows the state; set at its end.
    next: Option<Part>,
    failed: Option<Error>,
}

impl<R: Read> Read for State<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        while self.at == self.chunk.len() && self.next.is_none() {
            match self.reader.read_part() {
                Ok(Part::Data(data)) => (self.chunk, self.at) = (data, 0),
                Ok(other) => self.next = Some(other),
                Err(error) => {
                    let told = std::io::Error::other(chain(&error));
                    self.failed = Some(error);
                    return Err(told);
                }
            }
        }
        let rest = &self.chunk[self.at..];
        let length = rest.len().min(buffer.len());
        buffer[..length].copy_from_slice(&rest[..length]);
        self.at += length;
        Ok(length)
    }
}

/// The control group last, and every inventory group that the header does not omit once, in order.
fn check_groups(Summary { header, groups }: &Summary) -> Result<(), Error> {
    let expected = partitions(header).map(|at| group_of(at).0).chain([0]);
    let found = groups.iter().map(|(_, exported)| exported.group.0);
    if expected.eq(found) {
        return Ok(());
    }
    let names: Vec<&str> = groups
        .iter()
        .map(|(group, _)| group.name.as_str())
        .collect();
    Err(Error::Groups {
        found: match names.is_empty() {
            true => "no group".to_owned(),
            false => names.join(", "),
        },
    })
}
