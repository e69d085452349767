//! Uids mostly rise, and a B-tree that grows at its end leaves every node half empty. Rebuilding it fills them.

use std::collections::BTreeMap;

/// Less growth than this is not worth a rebuild.
const GROWTH_MIN: usize = 1024;

/// Remembers the length of one map at its last rebuild.
#[derive(Default)]
pub(crate) struct Repack(usize);

impl Repack {
    /// Rebuilds a map that has grown by an eighth, which keeps the cost for each insertion constant.
    pub(crate) fn if_grown<K: Ord, V>(&mut self, map: &mut BTreeMap<K, V>) {
        if map.len() >= self.0 + GROWTH_MIN.max(self.0 / 8) {
            *map = std::mem::take(map).into_iter().collect();
            self.0 = map.len();
        }
    }
}
