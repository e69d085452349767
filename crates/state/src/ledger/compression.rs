//! Compresses an entry that would not fit the log. Only groups in format 2 can read the result.
//!
//! Large entries repeat themselves: a rollout has the same test results for each of thousands of roles.

use std::io::{self, Read};

use prost::Message;
use proto::store::Entry;

use crate::control::storage::FORMAT;

/// The limit of an entry before compression.
pub const EXPANDED_BYTES_MAX: usize = 32 << 20;
/// Smaller entries stay as they are.
pub const BYTES_MIN: usize = 1 << 20;

/// The bytes that a group in format 2 logs for an encoded entry.
pub fn compress(encoded: Vec<u8>) -> Vec<u8> {
    if !(BYTES_MIN..=EXPANDED_BYTES_MAX).contains(&encoded.len()) {
        return encoded;
    }
    match zstd::bulk::compress(&encoded, 3) {
        Ok(zstd) => Entry {
            format: FORMAT,
            zstd,
            ..Entry::default()
        }
        .encode_to_vec(),
        Err(_) => encoded,
    }
}

/// # Errors
/// The entry is damaged, or expands beyond the limit.
pub fn expand(entry: Entry) -> io::Result<Entry> {
    if entry.zstd.is_empty() {
        return Ok(entry);
    }
    let mut encoded = Vec::new();
    zstd::Decoder::new(&entry.zstd[..])?
        .take(EXPANDED_BYTES_MAX as u64 + 1)
        .read_to_end(&mut encoded)?;
    match encoded.len() {
        ..=EXPANDED_BYTES_MAX => Ok(Entry::decode(&encoded[..])?),
        _ => Err(io::ErrorKind::FileTooLarge.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_entry_is_compressed_and_none_expands_beyond_the_limit() {
        let entry = |bytes| Entry {
            format: 1,
            idempotency_key: "a".repeat(bytes),
            ..Entry::default()
        };
        for (bytes, format) in [(1_000, 1), (5 << 20, 2), (EXPANDED_BYTES_MAX, 1)] {
            let logged = Entry::decode(&compress(entry(bytes).encode_to_vec())[..]).unwrap();
            assert_eq!(logged.format, format);
            assert!(expand(logged).unwrap() == entry(bytes));
        }
        let zstd = zstd::bulk::compress(&entry(EXPANDED_BYTES_MAX).encode_to_vec(), 1).unwrap();
        assert!(expand(Entry { zstd, ..entry(0) }).is_err());
    }
}
