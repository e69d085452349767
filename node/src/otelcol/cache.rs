//! Results of collector runs. The oldest are evicted first.

use std::collections::{BTreeMap, VecDeque};

use primitives::digest::Digest;

/// Room for some ten thousand passed tests.
const BYTES_MAX: usize = 4 << 20;

pub(super) struct Cache<V> {
    values: BTreeMap<Digest, V>,
    /// Keys with the size of their values.
    order: VecDeque<(Digest, usize)>,
    bytes: usize,
}

impl<V> Default for Cache<V> {
    fn default() -> Self {
        Cache {
            values: BTreeMap::new(),
            order: VecDeque::new(),
            bytes: 0,
        }
    }
}

impl<V> Cache<V> {
    pub fn get(&self, key: &Digest) -> Option<&V> {
        self.values.get(key)
    }

    pub fn insert(&mut self, key: Digest, value: V, bytes: usize) {
        if self.values.insert(key, value).is_none() {
            self.order.push_back((key, bytes));
            self.bytes += bytes;
        }
        while self.bytes > BYTES_MAX
            && let Some((oldest, bytes)) = self.order.pop_front()
        {
            self.values.remove(&oldest);
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_evicts_the_oldest_results() {
        let mut cache = Cache::default();
        let key = |n: u8| Digest::of("test", &[&[n]]);
        for n in [0, 1, 1, 2] {
            cache.insert(key(n), n, BYTES_MAX / 3 + 1);
        }
        let kept = [0, 1, 2].map(|n| cache.get(&key(n)).is_some());
        assert_eq!(kept, [false, true, true]);
    }
}
