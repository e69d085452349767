//! Verifies snapshot files.

use std::io::Read;

use super::{Contents, open};
use crate::{Fatal, SnapshotFile};

/// Checks a file to its last byte and returns what it is of.
pub(crate) fn verify(file: &SnapshotFile) -> Result<Contents, Fatal> {
    let (mut reader, contents) = open(Bytes::new(file))?;
    while reader.block()?.is_some() {}
    Ok(contents)
}

/// As [`verify`] without decompressing, for a file that this node wrote or verified: only damage can have changed it.
pub(crate) fn verify_digest(file: &SnapshotFile) -> Result<Contents, Fatal> {
    let (mut reader, contents) = open(Bytes::new(file))?;
    while reader.compressed()?.is_some() {}
    Ok(contents)
}

/// A file handle from its start, buffered.
pub(crate) struct Bytes<'a> {
    file: &'a SnapshotFile,
    offset: u64,
}

impl<'a> Bytes<'a> {
    pub(crate) fn new(file: &'a SnapshotFile) -> std::io::BufReader<Self> {
        std::io::BufReader::with_capacity(1 << 20, Self { file, offset: 0 })
    }
}

impl Read for Bytes<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let read = self.file.read_at(buffer, self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}
