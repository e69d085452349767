//! A bounded cache for the results of a pure function.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::digest::Digest;

/// Results by their input, or by its digest. When it is full, the least recently used ones are evicted.
pub struct Memo<T, K = Digest> {
    weight_max: usize,
    state: Mutex<State<T, K>>,
}

struct State<T, K> {
    entries: BTreeMap<K, Entry<T>>,
    /// The keys by [`Entry::used`], so the first is the next to be evicted.
    by_use: BTreeMap<u64, K>,
    uses: u64,
    weight: usize,
}

struct Entry<T> {
    value: T,
    weight: usize,
    /// The value of [`State::uses`] at its last use.
    used: u64,
}

impl<T: Clone, K: Ord + Clone> Memo<T, K> {
    /// `weight_max` is in the unit of the entries' weights, such as bytes or entries. An entry that is heavier stays
    /// until the next one is added.
    pub const fn new(weight_max: usize) -> Self {
        Memo {
            weight_max,
            state: Mutex::new(State {
                entries: BTreeMap::new(),
                by_use: BTreeMap::new(),
                uses: 0,
                weight: 0,
            }),
        }
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<T>
    where
        K: Borrow<Q>,
    {
        let state = &mut *self.state.lock();
        let entry = state.entries.get_mut(key)?;

        state.uses += 1;
        let key = state.by_use.remove(&entry.used)?;
        state.by_use.insert(state.uses, key);
        entry.used = state.uses;
        Some(entry.value.clone())
    }

    pub fn insert(&self, key: K, weight: usize, value: T) {
        let state = &mut *self.state.lock();
        state.remove(&key);
        while state.weight + weight > self.weight_max
            && let Some((_, oldest)) = state.by_use.pop_first()
        {
            state.remove(&oldest);
        }

        state.uses += 1;
        state.weight += weight;
        let used = state.uses;
        state.by_use.insert(used, key.clone());
        state.entries.insert(
            key,
            Entry {
                value,
                weight,
                used,
            },
        );
    }

    /// `compute` runs without the lock, so two threads may both run it.
    pub fn get_or(&self, key: K, weight: usize, compute: impl FnOnce() -> T) -> T {
        self.get(&key).unwrap_or_else(|| {
            let value = compute();
            self.insert(key, weight, value.clone());
            value
        })
    }

    /// Like [`Memo::get_or`], but `compute` also returns the weight, and can fail. A failure is not remembered.
    pub fn try_get_or(&self, key: K, compute: impl FnOnce() -> Option<(T, usize)>) -> Option<T> {
        self.get(&key).or_else(|| {
            let (value, weight) = compute()?;
            self.insert(key, weight, value.clone());
            Some(value)
        })
    }
}

impl<T: Clone> Memo<T, Arc<str>> {
    /// As [`Memo::get_or`], weighted by the text's bytes. Comparing a long text takes a fraction of the time of hashing it.
    pub fn of_text(&self, text: &str, compute: impl FnOnce(&str) -> T) -> T {
        self.get(text).unwrap_or_else(|| {
            let value = compute(text);
            self.insert(text.into(), text.len(), value.clone());
            value
        })
    }
}

impl<T, K> fmt::Debug for Memo<T, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memo").finish_non_exhaustive()
    }
}

impl<T, K: Ord> State<T, K> {
    fn remove(&mut self, key: &K) {
        if let Some(entry) = self.entries.remove(key) {
            self.by_use.remove(&entry.used);
            self.weight -= entry.weight;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u8) -> Digest {
        Digest::from_bytes([number; 32])
    }

    #[test]
    fn a_result_in_use_stays_and_the_others_make_room() {
        let memo = Memo::new(8);
        for other in 1..100 {
            assert_eq!(memo.get_or(key(0), 1, || other), 1);
            assert_eq!(memo.get_or(key(other), 1, || other), other);
        }

        let kept = Vec::from_iter((0..100).filter(|it| memo.get(&key(*it)).is_some()));
        assert_eq!(kept, [0, 93, 94, 95, 96, 97, 98, 99]);
    }

    #[test]
    fn a_replaced_entry_counts_once_and_a_heavy_one_evicts_several() {
        let memo = Memo::new(8);
        for number in [1, 2, 2, 3, 4] {
            memo.insert(key(number), 2, number);
        }
        assert_eq!(memo.get(&key(1)), Some(1));

        memo.insert(key(5), 4, 5);
        let kept = [1, 2, 3, 4, 5].map(|it| memo.get(&key(it)).is_some());
        assert_eq!(kept, [true, false, false, true, true]);
    }

    #[test]
    fn texts_are_told_apart_and_weigh_their_bytes() {
        let memo = Memo::new(8);
        assert_eq!(memo.of_text("abcd", |_| 1), 1);
        assert_eq!(memo.of_text("abce", |_| 2), 2);
        assert_eq!(memo.of_text("abcd", |_| 3), 1);

        memo.of_text("x", |_| 4);
        assert_eq!([memo.get("abcd"), memo.get("abce")], [Some(1), None]);
    }

    #[test]
    fn a_failure_is_not_remembered() {
        let memo = Memo::new(8);
        assert_eq!(memo.try_get_or(key(0), || None), None);
        assert_eq!(memo.try_get_or(key(0), || Some((1, 1))), Some(1));
        assert_eq!(memo.try_get_or(key(0), || None), Some(1));
    }
}
