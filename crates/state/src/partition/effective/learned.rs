//! What a node has learned from reports, whichever partition they came to.
//!
//! With many families or combinations of add-ons, one partition sees too few agents of each to learn from them alone.
//! Nothing here says that a body is stored: only a partition's own cache does.

use parking_lot::{Mutex, MutexGuard};
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::store::{Match, Write};

use super::templates::{Origin, Templates};
use crate::partition::body::Redacted;

/// Each has its own lock and limits.
const SHARDS: usize = 8;
const BODIES_BYTES_MAX: usize = 8 << 20;
const COMPARISONS_MAX: usize = 65_536;

pub struct Learned {
    pub(super) shards: [Mutex<Templates>; SHARDS],
    bodies: Memo<(Redacted, Write)>,
    comparisons: Memo<Match>,
}

impl Default for Learned {
    fn default() -> Self {
        Learned {
            shards: Default::default(),
            bodies: Memo::new(BODIES_BYTES_MAX),
            comparisons: Memo::new(COMPARISONS_MAX),
        }
    }
}

impl Learned {
    pub(super) fn templates(&self, origin: &Origin) -> MutexGuard<'_, Templates> {
        let shard = &self.shards[usize::from(origin.kind.as_bytes()[0]) % SHARDS];
        shard.lock()
    }

    /// The body of the reports that fill a template alike, and the write that stores it.
    pub(super) fn body(
        &self,
        filled: Digest,
        make: impl FnOnce() -> Option<(Redacted, Write)>,
    ) -> Option<(Redacted, Write)> {
        self.bodies.try_get_or(filled, || {
            let body = make()?;
            let bytes = size_of_val(&body) + body.1.value.len();
            Some((body, bytes))
        })
    }

    /// How a delivery compares with an effective config, given the digest that the config has without own texts.
    pub fn comparison(
        &self,
        delivery: Digest,
        reported: Digest,
        compare: impl FnOnce() -> Match,
    ) -> Match {
        let key = Digest::of(
            "muster.comparison.v1",
            &[delivery.as_bytes(), reported.as_bytes()],
        );
        self.comparisons.get_or(key, 1, compare)
    }
}
