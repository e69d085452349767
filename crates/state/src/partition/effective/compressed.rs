//! A report that is kept compressed.
//!
//! With stock masking a report has about 200 KB, most of which repeat. A fleet needs one for each of its roles.

use std::sync::Arc;

use primitives::digest::Digest;
use primitives::memo::Memo;

const ZSTD_LEVEL: i32 = 1;

/// The texts that were used lately. A wave brings many reports of a few roles.
static EXPANDED: Memo<Arc<str>> = Memo::new(8 << 20);

#[derive(Clone)]
pub(super) struct Compressed {
    id: Digest,
    zstd: Arc<[u8]>,
    text_bytes: usize,
}

impl Compressed {
    pub fn of(text: &str) -> Option<Self> {
        let zstd = zstd::bulk::compress(text.as_bytes(), ZSTD_LEVEL).ok()?;
        Some(Compressed {
            id: Digest::of("muster.compressed.v1", &[&zstd]),
            zstd: zstd.into(),
            text_bytes: text.len(),
        })
    }

    pub fn bytes(&self) -> usize {
        self.zstd.len()
    }

    pub fn text(&self) -> Option<Arc<str>> {
        EXPANDED.try_get_or(self.id, || {
            let bytes = zstd::bulk::decompress(&self.zstd, self.text_bytes).ok()?;
            Some((str::from_utf8(&bytes).ok()?.into(), self.text_bytes))
        })
    }
}
