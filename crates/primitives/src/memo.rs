//! A bounded cache for the results of a pure function.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::digest::Digest;

/// Results by the digest of their input. It has two generations, so a result that is in use survives when it fills up.
pub struct Memo<T> {
    weight_max: usize,
    generations: Mutex<Generations<T>>,
}

struct Generations<T> {
    young: BTreeMap<Digest, T>,
    young_weight: usize,
    old: BTreeMap<Digest, T>,
}

impl<T: Clone> Memo<T> {
    /// `weight_max` is in the unit that callers give to [`Memo::get_or`], such as bytes or entries.
    pub const fn new(weight_max: usize) -> Self {
        Memo {
            weight_max,
            generations: Mutex::new(Generations {
                young: BTreeMap::new(),
                young_weight: 0,
                old: BTreeMap::new(),
            }),
        }
    }

    /// Unlike [`Memo::get_or`], this does not count as a use.
    pub fn get(&self, key: &Digest) -> Option<T> {
        let known = self.generations.lock();
        known.young.get(key).or_else(|| known.old.get(key)).cloned()
    }

    /// `compute` runs without the lock, so two threads may both run it.
    pub fn get_or(&self, key: Digest, weight: usize, compute: impl FnOnce() -> T) -> T {
        let mut known = self.generations.lock();
        if let Some(value) = known.young.get(&key) {
            return value.clone();
        }
        let old = known.old.remove(&key);
        drop(known);
        let value = old.unwrap_or_else(compute);
        let mut known = self.generations.lock();
        if known.young_weight + weight > self.weight_max / 2 {
            known.old = std::mem::take(&mut known.young);
            known.young_weight = 0;
        }
        known.young_weight += weight;
        known.young.insert(key, value.clone());
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_in_use_stays_and_the_others_make_room() {
        let (memo, key) = (Memo::new(8), |it| Digest::from_bytes([it; 32]));
        for other in 1..100 {
            assert_eq!(memo.get_or(key(0), 1, || other), 1);
            assert_eq!(memo.get_or(key(other), 1, || other), other);
            let known = memo.generations.lock();
            assert!(known.young.len() + known.old.len() <= 8);
        }
        assert_eq!([1, 99].map(|it| memo.get(&key(it))), [None, Some(99)]);
    }
}
