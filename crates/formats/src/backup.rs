//! The backup file: the state of each partition's Raft group in order, then that of the control group.
//!
//! `file` has the byte format and `key` the encryption. A backup can be trusted only once its final hash is verified.

mod file;
mod key;

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use itertools::Itertools;
use proto::api::backup_part::Part;
use proto::api::{BackupGroup, BackupHeader};

pub use file::{DATA_MAX, Reader, Writer};
pub use key::Key;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{} cannot be read", path.display())]
    Open {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("the backup cannot be read")]
    Read(#[source] std::io::Error),
    #[error("the backup cannot be written")]
    Write(#[source] std::io::Error),
    #[error("this is not a Muster backup")]
    NotABackup,
    #[error(
        "the backup has format {found}, this version reads {}: use the version of muster that made it",
        file::FORMAT
    )]
    Format { found: u32 },
    #[error("the backup is truncated and cannot be restored: use another backup")]
    Truncated,
    #[error("the backup is damaged ({0}) and cannot be restored: use another backup")]
    Damaged(String),
    #[error("the backup is encrypted: give its key with --key-file or --identity")]
    NeedsKey,
    #[error(
        "the backup is not encrypted, so the key cannot authenticate it: omit --key-file and --identity to read it anyway"
    )]
    NotEncrypted,
    #[error("the backup was encrypted with a different key")]
    WrongKey,
    #[error("{} does not contain a valid key: expected 32 bytes, raw or as 64 hex digits, e.g. from `openssl rand -hex 32`", path.display())]
    InvalidKey { path: PathBuf },
    #[error("{0}")]
    AgeKey(String),
    #[error("the state of group {group} in the backup cannot be used")]
    Group {
        group: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("the backup holds {found}; expected each partition in order, then the control group")]
    Groups { found: String },
}

#[derive(Clone, Debug)]
pub struct Summary {
    pub header: BackupHeader,
    /// The Raft groups in file order, each with the summary of its snapshot.
    pub groups: Vec<(BackupGroup, snapshot_format::Summary)>,
}

/// The indexes of the partitions in a backup. Partition `n` is Raft group `n + 1`; group 0 is the control group.
pub fn partitions(header: &BackupHeader) -> impl Iterator<Item = usize> {
    let held = (0..).filter(|at| !header.omitted_groups.contains(&(*at as u32 + 1)));
    held.take((header.groups as usize).saturating_sub(1))
}

/// Reads the whole file with blocking I/O, and checks its hash and that it has the expected groups.
pub fn verify(path: &Path, key: Option<&Key>) -> Result<Summary, Error> {
    let summary = each_group(path, key, |_, stream| snapshot_format::verify(stream))?;
    check_groups(&summary)?;
    Ok(summary)
}

/// Passes each group's snapshot to `take`, which must read it to the end.
pub fn each_group<E: std::error::Error + Send + Sync + 'static>(
    path: &Path,
    key: Option<&Key>,
    mut take: impl FnMut(&BackupGroup, &mut dyn Read) -> Result<snapshot_format::Summary, E>,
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
                let is_complete =
                    end.groups == header.groups && groups.len() as u64 == u64::from(end.groups);
                return match is_complete {
                    true => Ok(Summary { header, groups }),
                    false => Err(Error::Damaged("groups are missing".into())),
                };
            }
            Part::Header(_) | Part::Data(_) => {
                return Err(Error::Damaged("its parts are out of order".into()));
            }
        };
        let mut state = SnapshotReader {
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
            source: source.into(),
        })?;
        groups.push((group, exported));
        next = after.ok_or_else(|| Error::Damaged("a group has trailing data".into()))?;
    }
}

/// Reads one group's snapshot by joining its data frames. It ends at the first frame of another kind.
struct SnapshotReader<'a, R> {
    reader: &'a mut Reader<R>,
    chunk: Vec<u8>,
    at: usize,
    /// The frame that ended the snapshot, once it has been read.
    next: Option<Part>,
    failed: Option<Error>,
}

impl<R: Read> Read for SnapshotReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        while self.at == self.chunk.len() && self.next.is_none() {
            match self.reader.read_part() {
                Ok(Part::Data(data)) => (self.chunk, self.at) = (data, 0),
                Ok(other) => self.next = Some(other),
                Err(error) => {
                    let io_error = std::io::Error::other(error.to_string());
                    self.failed = Some(error);
                    return Err(io_error);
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

/// Expects each partition that the header does not omit, in order, and then the control group.
fn check_groups(Summary { header, groups }: &Summary) -> Result<(), Error> {
    let expected = partitions(header).map(|at| at as u32 + 1).chain([0]);
    let found = groups.iter().map(|(_, exported)| exported.group);
    if expected.eq(found) {
        return Ok(());
    }
    let found = match groups.is_empty() {
        true => "no group".to_owned(),
        false => groups.iter().map(|(group, _)| &group.name).join(", "),
    };
    Err(Error::Groups { found })
}
