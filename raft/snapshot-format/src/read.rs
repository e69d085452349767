//! Reads a snapshot stream and verifies it.

use std::io::Read;

use crate::{BLOCK, Error, HEADER, MAGIC, RECORD_BYTES_MAX, Row, TRAILER};

/// Reads a stream block by block. Its rows are unverified until [`Reader::block`] has returned `None`.
pub struct Reader<R> {
    source: R,
    hash: blake3::Hasher,
    header: Vec<u8>,
    last_key: Option<Vec<u8>>,
}

impl<R: Read> Reader<R> {
    pub fn new(mut source: R) -> Result<Self, Error> {
        let mut hash = blake3::Hasher::new();
        let mut magic = [0; MAGIC.len()];
        fill(&mut source, &mut magic)?;
        if magic != *MAGIC {
            return Err(Error::invalid("not a snapshot"));
        }
        hash.update(&magic);
        let (kind, payload) = record(&mut source, &mut hash)?;
        if kind != HEADER {
            return Err(Error::invalid("snapshot without header"));
        }
        Ok(Self {
            source,
            hash,
            header: payload,
            last_key: None,
        })
    }

    /// An encoded `SnapshotHeader` of the `raft` crate.
    pub fn header(&self) -> &[u8] {
        &self.header
    }

    /// The next rows in ascending order, or `None` once the whole stream has been verified.
    pub fn block(&mut self) -> Result<Option<Vec<Row>>, Error> {
        let Some(compressed) = self.compressed()? else {
            return Ok(None);
        };
        let rows = zstd::bulk::decompress(&compressed, RECORD_BYTES_MAX)
            .map_err(|error| Error::Io("decompress a block", error))?;
        self.rows(&rows).map(Some)
    }

    /// As [`Reader::block`], without decompressing.
    pub fn compressed(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let hash = *self.hash.finalize().as_bytes();
        match record(&mut self.source, &mut self.hash)? {
            (BLOCK, compressed) => Ok(Some(compressed)),
            (TRAILER, payload) if payload == hash => self.end(),
            (TRAILER, _) => Err(Error::invalid("snapshot hash does not match")),
            (kind, _) => Err(Error::invalid(format!("unknown snapshot record {kind}"))),
        }
    }

    fn rows(&mut self, mut rest: &[u8]) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::new();
        while !rest.is_empty() {
            let row;
            (row, rest) =
                split_row(rest).ok_or_else(|| Error::invalid("snapshot row cut short"))?;
            let before = self.last_key.replace(row.0.clone());
            if before.is_some_and(|before| before >= row.0) || row.0.is_empty() {
                return Err(Error::invalid("snapshot rows out of order"));
            }
            rows.push(row);
        }
        Ok(rows)
    }

    fn end(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let extra = self
            .source
            .read(&mut [0])
            .map_err(|error| Error::Io("read the snapshot", error))?;
        match extra {
            0 => Ok(None),
            _ => Err(Error::invalid("snapshot goes on after its end")),
        }
    }
}

fn split_row(bytes: &[u8]) -> Option<(Row, &[u8])> {
    let (key_length, rest) = bytes.split_first_chunk::<4>()?;
    let (value_length, rest) = rest.split_first_chunk::<4>()?;
    let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*key_length) as usize)?;
    let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value_length) as usize)?;
    Some(((key.to_vec(), value.to_vec()), rest))
}

fn record(source: &mut impl Read, hash: &mut blake3::Hasher) -> Result<(u8, Vec<u8>), Error> {
    let mut head = [0; 9];
    fill(source, &mut head)?;
    let [kind, l0, l1, l2, l3, c0, c1, c2, c3] = head;
    let length = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
    if length > RECORD_BYTES_MAX {
        return Err(Error::invalid(format!("snapshot record of {length} bytes")));
    }
    let mut payload = vec![0; length];
    fill(source, &mut payload)?;
    if crc32c::crc32c(&payload) != u32::from_le_bytes([c0, c1, c2, c3]) {
        return Err(Error::invalid("snapshot record checksum does not match"));
    }
    hash.update(&head);
    hash.update(&payload);
    Ok((kind, payload))
}

fn fill(source: &mut impl Read, buffer: &mut [u8]) -> Result<(), Error> {
    source
        .read_exact(buffer)
        .map_err(|error| Error::Io("read the snapshot", error))
}
