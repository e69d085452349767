//! Writes a snapshot stream.

use std::io::Write;

use crate::{BLOCK, BLOCK_BYTES, Error, HEADER, LEVEL, MAGIC, Row, TRAILER};

/// Writes a whole stream. `rows` must ascend by key.
pub fn write<E: From<Error>>(
    sink: impl Write,
    header: &[u8],
    rows: impl IntoIterator<Item = Result<Row, E>>,
) -> Result<(), E> {
    let mut stream = Stream {
        sink,
        hash: blake3::Hasher::new(),
    };
    stream.bytes(MAGIC)?;
    stream.record(HEADER, header)?;
    let mut block = Vec::new();
    let mut before: Option<Vec<u8>> = None;
    for row in rows {
        let (key, value) = row?;
        if before.as_ref().is_some_and(|before| *before >= key) {
            return Err(Error::invalid("state is out of order").into());
        }
        for length in [key.len(), value.len()] {
            let length =
                u32::try_from(length).map_err(|_| Error::invalid("snapshot row is too long"))?;
            block.extend_from_slice(&length.to_le_bytes());
        }
        block.extend_from_slice(&key);
        block.extend_from_slice(&value);
        before = Some(key);
        if block.len() >= BLOCK_BYTES {
            stream.block(&block)?;
            block.clear();
        }
    }
    if !block.is_empty() {
        stream.block(&block)?;
    }
    let hash = *stream.hash.finalize().as_bytes();
    stream.record(TRAILER, &hash)?;
    stream
        .sink
        .flush()
        .map_err(|error| Error::Io("write the snapshot", error).into())
}

struct Stream<W> {
    sink: W,
    hash: blake3::Hasher,
}

impl<W: Write> Stream<W> {
    fn block(&mut self, rows: &[u8]) -> Result<(), Error> {
        let packed = zstd::bulk::compress(rows, LEVEL)
            .map_err(|error| Error::Io("compress a block", error))?;
        self.record(BLOCK, &packed)
    }

    fn record(&mut self, kind: u8, payload: &[u8]) -> Result<(), Error> {
        let length = u32::try_from(payload.len())
            .map_err(|_| Error::invalid("snapshot record is too long"))?;
        let mut head = [kind; 9];
        head[1..5].copy_from_slice(&length.to_le_bytes());
        head[5..].copy_from_slice(&crc32c::crc32c(payload).to_le_bytes());
        self.bytes(&head)?;
        self.bytes(payload)
    }

    fn bytes(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.hash.update(bytes);
        self.sink
            .write_all(bytes)
            .map_err(|error| Error::Io("write the snapshot", error))
    }
}
