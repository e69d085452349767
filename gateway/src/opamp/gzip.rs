//! Compresses responses once for all agents that get the same one.
//!
//! Offers of one config differ only in the agent's uid, which comes first. The uid goes into an uncompressed deflate
//! block, and the compressed rest is taken from a cache. The result is one ordinary gzip member (RFC 1951 and 1952).

use std::io::Write;

use bytes::{BufMut, Bytes};
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};
use foldhash::HashMap;
use parking_lot::RwLock;

/// The tag, length and value of `ServerToAgent.instance_uid`.
const UID_FIELD_BYTES: usize = 18;

/// The cache is emptied when it would exceed this size. That is about 1,500 configs of 8 KiB.
const CACHE_BYTES_MAX: usize = 16 << 20;

/// Deflate, without a file name or time, from an unknown system.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

/// Starts an uncompressed block that is not the last one.
const STORED_BLOCK: u8 = 0;

#[derive(Default)]
pub struct Compressor(RwLock<Cache>);

#[derive(Default)]
struct Cache {
    /// Deflate blocks by their whole text.
    blocks: HashMap<Bytes, Bytes>,
    bytes: usize,
}

impl Compressor {
    /// None: the encoder failed, and the response must be sent as it is.
    pub fn gzip(&self, response: &[u8]) -> Option<Bytes> {
        let (uid, shared) = response.split_at(UID_FIELD_BYTES.min(response.len()));
        let blocks = self.blocks(shared)?;
        let mut crc = Crc::new();
        crc.update(response);

        let mut member = Vec::with_capacity(blocks.len() + 64);
        member.put_slice(&GZIP_HEADER);
        member.put_u8(STORED_BLOCK);
        member.put_u16_le(uid.len() as u16);
        member.put_u16_le(!(uid.len() as u16));
        member.put_slice(uid);
        member.put_slice(&blocks);
        member.put_u32_le(crc.sum());
        member.put_u32_le(crc.amount());
        Some(member.into())
    }

    fn blocks(&self, text: &[u8]) -> Option<Bytes> {
        let cache = self.0.read();
        if let Some(blocks) = cache.blocks.get(text) {
            return Some(blocks.clone());
        }
        drop(cache);
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text).ok()?;
        let blocks = Bytes::copy_from_slice(&encoder.finish().ok()?);

        let mut cache = self.0.write();
        let size = text.len() + blocks.len();
        if cache.bytes + size > CACHE_BYTES_MAX {
            *cache = Cache::default();
        }
        let text = Bytes::copy_from_slice(text);
        if cache.blocks.insert(text, blocks.clone()).is_none() {
            cache.bytes += size;
        }
        Some(blocks)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use proto::opamp::{AgentRemoteConfig, ServerToAgent};
    use proto::uid::Uid;

    use super::*;
    use crate::opamp::reply::Reply;

    fn offer(agent: u8, config: &[u8]) -> Bytes {
        let offer = ServerToAgent {
            remote_config: Some(AgentRemoteConfig {
                config: None,
                config_hash: config.to_vec(),
            }),
            ..ServerToAgent::default()
        };
        Reply::of(&Uid::from_wire(&[agent; 16]).unwrap(), offer).into_body()
    }

    /// Checks the trailer, and that nothing follows the first member.
    fn gunzip(member: &[u8]) -> Vec<u8> {
        let (mut decoder, mut text) = (flate2::bufread::GzDecoder::new(member), Vec::new());
        decoder.read_to_end(&mut text).unwrap();
        assert!(decoder.into_inner().is_empty());
        text
    }

    #[test]
    fn agents_with_one_config_share_its_blocks_and_keep_their_uids() {
        let compressor = Compressor::default();
        for config in ["receivers: ", "exporters: "] {
            for agent in 1..4 {
                let offer = offer(agent, config.repeat(1000).as_bytes());
                let member = compressor.gzip(&offer).unwrap();
                assert_eq!(gunzip(&member), offer);
                assert!(member.len() < offer.len() / 10);
            }
        }
        assert_eq!(compressor.0.read().blocks.len(), 2);
    }

    #[test]
    fn responses_around_the_length_of_a_uid_come_back() {
        let compressor = Compressor::default();
        for length in 0..2 * UID_FIELD_BYTES as u8 {
            let response: Vec<u8> = (0..length).collect();
            assert_eq!(gunzip(&compressor.gzip(&response).unwrap()), response);
        }
    }

    #[test]
    fn the_cache_stays_within_its_limit() {
        let compressor = Compressor::default();
        for config in 0..20 {
            compressor.gzip(&offer(1, &vec![config; 1 << 20])).unwrap();
            let cache = compressor.0.read();
            let sizes = cache.blocks.iter().map(|(text, to)| text.len() + to.len());
            assert!(sizes.sum::<usize>() <= CACHE_BYTES_MAX);
        }
    }
}
