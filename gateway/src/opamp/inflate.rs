//! gzip in both directions, with bounds on what comes out.

use std::io::Write;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use zlib_rs::{Inflate, InflateFlush, Status};

use super::body::BodyError;
use crate::budget::Share;
use crate::limits::Limits;

/// Below this size the ratio is not looked at.
const RATIO_FROM_BYTES: usize = 1024 * 1024;
const CHUNK: usize = 64 * 1024;
/// Spare output that the decoder needs to stay in its fast loop.
const SLACK: usize = 512;
/// zlib's notation for a gzip header and the largest window.
const GZIP_WINDOW_BITS: u8 = 16 + 15;

/// Inflates one gzip member. What comes out is taken from the budget while it grows.
pub fn inflate(compressed: &[u8], limits: &Limits, share: &mut Share) -> Result<Bytes, BodyError> {
    let mut decoder = Inflate::new(true, GZIP_WINDOW_BITS);
    let mut inflated = Vec::new();
    // The trailer states the size. Until the decoder has verified it, it only sizes the first step.
    let stated = compressed
        .last_chunk()
        .map_or(0, |size| u32::from_le_bytes(*size));
    let mut step = (stated as usize).saturating_add(SLACK).min(CHUNK);
    loop {
        let before = inflated.len();
        inflated.resize(before + step, 0);
        let rest = &compressed[decoder.total_in() as usize..];
        let status = decoder
            .decompress(rest, &mut inflated[before..], InflateFlush::NoFlush)
            .map_err(|_| BodyError::NotGzip)?;
        let size = decoder.total_out() as usize;
        inflated.truncate(size);
        let bomb = size > RATIO_FROM_BYTES && size / limits.inflate_ratio.max(1) > compressed.len();
        if size > limits.receive_bytes || bomb {
            return Err(BodyError::TooLarge);
        }
        if !share.grow(size - before) {
            return Err(BodyError::Budget);
        }
        match status {
            Status::StreamEnd if decoder.total_in() == compressed.len() as u64 => {
                return Ok(inflated.into());
            }
            Status::Ok | Status::BufError if size == before + step => step = CHUNK,
            _ => return Err(BodyError::NotGzip),
        }
    }
}

/// Compresses a body that is sent once. Responses to agents use [`super::gzip::Compressor`].
pub fn deflate(body: &[u8]) -> Option<Bytes> {
    let mut encoder = GzEncoder::new(Vec::with_capacity(body.len() / 4), Compression::fast());
    encoder.write_all(body).ok()?;
    encoder.finish().ok().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;

    fn inflated(compressed: &[u8]) -> Result<Bytes, BodyError> {
        let limits = Limits {
            receive_bytes: 8 << 20,
            ..Limits::default()
        };
        let budget = Budget::new(64 << 20, Default::default());
        inflate(compressed, &limits, &mut budget.take(0).unwrap())
    }

    #[test]
    fn what_was_deflated_comes_back() {
        let text = b"receivers: processors: exporters: ".repeat(100);
        assert_eq!(inflated(&deflate(&text).unwrap()).unwrap(), text);
        assert_eq!(inflated(&deflate(b"").unwrap()).unwrap(), "");
    }

    #[test]
    fn a_second_member_garbage_behind_and_a_cut_are_refused() {
        let one = deflate(b"hello").unwrap();
        let two = [&one[..], &one[..]].concat();
        let tail = [&one[..], b"x"].concat();
        for bytes in [&two[..], &tail[..], &one[..one.len() - 1], b"plain", b""] {
            assert_eq!(inflated(bytes), Err(BodyError::NotGzip));
        }
    }

    #[test]
    fn sizes_around_a_chunk_come_back() {
        for size in [CHUNK - SLACK, CHUNK - 1, CHUNK, CHUNK + 1, 5 * CHUNK + 7] {
            let text: Vec<u8> = (0..size).map(|at| (at % 251 + at / 9973) as u8).collect();
            assert_eq!(inflated(&deflate(&text).unwrap()).unwrap(), text);
        }
    }

    #[test]
    fn a_wrong_checksum_or_size_in_the_trailer_is_refused() {
        let whole = deflate(&b"receivers".repeat(1000)).unwrap();
        for at in whole.len() - 8..whole.len() {
            for bits in [0x20, 0xff] {
                let mut bytes = whole.to_vec();
                bytes[at] ^= bits;
                assert_eq!(inflated(&bytes), Err(BodyError::NotGzip));
            }
        }
    }

    #[test]
    fn a_bomb_is_refused_by_ratio_and_by_size() {
        assert_eq!(
            inflated(&deflate(&vec![0; 4 << 20]).unwrap()),
            Err(BodyError::TooLarge)
        );
        let mut state = 1u64;
        let noise: Vec<u8> = std::iter::repeat_with(|| {
            state = state
                .wrapping_mul(6364136223846793005)
                .wrapping_add(1442695040888963407);
            (state >> 56) as u8
        })
        .take((8 << 20) + 1)
        .collect();
        assert_eq!(
            inflated(&deflate(&noise).unwrap()),
            Err(BodyError::TooLarge)
        );
    }
}
