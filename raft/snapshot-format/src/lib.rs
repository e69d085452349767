//! The byte format of a Raft group's snapshot. It has its own crate so that a backup can be verified without RocksDB.
//!
//! A stream is the magic bytes, then records of `kind u8, length u32 le, crc32c u32 le, payload`: one header, any number of
//! blocks, and one trailer. A block is zstd of rows `key length u32 le, value length u32 le, key, value`. Keys start with
//! their table and ascend over the whole stream. The trailer is BLAKE3 of all bytes before it.

mod read;
mod write;

use prost::Message;

pub use read::Reader;
pub use write::write;

/// The version of the header.
pub const VERSION: u32 = 1;

const MAGIC: &[u8; 8] = b"MUSTSNAP";
const HEADER: u8 = 1;
const BLOCK: u8 = 2;
const TRAILER: u8 = 3;
/// The size of a block before compression. Its last row may exceed it.
const BLOCK_BYTES: usize = 1 << 20;
/// The longest payload, and the longest block after decompression, that a reader accepts.
const RECORD_BYTES_MAX: usize = 64 << 20;
/// The fastest zstd level: writing a snapshot is bound by CPU, not by the disk.
const LEVEL: i32 = 1;

/// A key and its value.
pub type Row = (Vec<u8>, Vec<u8>);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The operation that failed, and its cause.
    #[error("{0}")]
    Io(&'static str, #[source] std::io::Error),
    #[error("{0}")]
    Invalid(String),
}

impl Error {
    fn invalid(what: impl Into<String>) -> Self {
        Error::Invalid(what.into())
    }
}

/// What a verified stream contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    pub group: u32,
    /// The log index of the last entry that it includes.
    pub applied: u64,
    /// The storage format of the state machine that wrote it.
    pub format: u32,
    pub rows: u64,
}

/// The fields of `raft`'s `SnapshotHeader` that need no consensus library.
#[derive(Message)]
struct Header {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(uint32, tag = "2")]
    group: u32,
    #[prost(uint32, tag = "3")]
    format: u32,
    #[prost(message, optional, tag = "4")]
    last: Option<Position>,
}

#[derive(Message)]
struct Position {
    #[prost(uint64, tag = "3")]
    index: u64,
}

impl Summary {
    pub fn new(header: &[u8], rows: u64) -> Result<Self, Error> {
        let header = Header::decode(header)
            .map_err(|error| Error::invalid(format!("decode snapshot header: {error}")))?;
        if header.version != VERSION {
            return Err(Error::invalid(format!(
                "snapshot header has format {}, this version knows {VERSION}",
                header.version
            )));
        }
        let last = header
            .last
            .ok_or_else(|| Error::invalid("the snapshot includes no log entry"))?;
        Ok(Summary {
            group: header.group,
            applied: last.index,
            format: header.format,
            rows,
        })
    }
}

/// Reads a stream to its end without keeping the rows.
pub fn verify(stream: impl std::io::Read) -> Result<Summary, Error> {
    let mut reader = Reader::new(stream)?;
    let mut rows = 0;
    while let Some(block) = reader.block()? {
        rows += block.len() as u64;
    }
    Summary::new(reader.header(), rows)
}
