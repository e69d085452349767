//! The views of rollouts that have been built for lists and watches.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use proto::{api, store};

#[derive(Default)]
pub(crate) struct Views {
    pub by_id: Mutex<BTreeMap<String, Arc<View>>>,
    /// What readers are waiting for. One of them builds it all.
    pub wanted: Mutex<BTreeMap<String, Source>>,
    pub building: tokio::sync::Mutex<()>,
}

/// A rollout, with the versions of its own document and of the revision that has its approvals.
pub(crate) type Source = (Arc<store::Rollout>, [u64; 2]);

pub(crate) struct View {
    pub versions: [u64; 2],
    pub built_ms: u64,
    pub counted_ms: u64,
    pub shown: api::Rollout,
}

impl Views {
    /// Fills the gaps in `found`, and notes the rest as wanted. Returns whether it has them all.
    pub fn find(&self, sources: &[Source], since_ms: u64, found: &mut [Option<Arc<View>>]) -> bool {
        let (by_id, mut wanted) = (self.by_id.lock(), self.wanted.lock());
        for ((stored, versions), slot) in
            sources.iter().zip(&mut *found).filter(|it| it.1.is_none())
        {
            *slot = by_id
                .get(&stored.id)
                .filter(|it| it.built_ms >= since_ms && it.versions >= *versions)
                .cloned();
            let is_newer_wanted = wanted.get(&stored.id).is_some_and(|it| it.1 > *versions);
            match slot {
                _ if is_newer_wanted => None,
                Some(_) => wanted.remove(&stored.id),
                None => wanted.insert(stored.id.clone(), (stored.clone(), *versions)),
            };
        }
        found.iter().all(Option::is_some)
    }
}
