//! Finds a secret's value in text without knowing the value.
//!
//! A host that was away can still report a value that has been erased, so each version keeps fingerprints of its spellings.
//! They are the hashes of the Rabin-Karp search. They are stored, so their computation must not change.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use primitives::memo::Memo;

use super::{VALUE_BYTES_MIN, escaped};
use crate::value::Value;

const BASE: u64 = 0x9e37_79b9_7f4a_7c15;

/// The low bits of a fingerprint are the length of its text, and the others are from the hash.
const LENGTH_MASK: u64 = 0xffff;

/// Shorter words of a value, such as `Bearer`, are not secret by themselves.
const WORD_BYTES_MIN: usize = 12;

/// A shorter text is searched sooner than it is looked up.
const REMEMBERED_BYTES_MIN: usize = 128;
const REMEMBERED_BYTES_MAX: usize = 1 << 20;

/// The fingerprints of many values.
#[derive(Debug)]
pub struct Fingerprints {
    /// Sorted, by the length of their texts.
    by_length: BTreeMap<usize, Vec<u64>>,
    /// Long texts that have none of the values. Every masked config has the same statements, and a search takes a pass
    /// over them for each length.
    clean: Memo<(), Arc<str>>,
}

/// The fingerprints of a value as it is, as a config has it, and as messages quote it. A message can also quote a token
/// without its scheme, or be cut between two lines, so each long word has its own.
pub fn of(value: &str) -> Vec<u64> {
    let is_secret = |word: &&str| word.len() >= WORD_BYTES_MIN && !word.contains("-----");
    let token = value.split_once(' ').map(|(_, token)| token);
    let words = value.split_whitespace().filter(is_secret);

    let spellings = [value.trim(), value]
        .into_iter()
        .chain(token)
        .chain(words)
        .flat_map(|text| {
            let once = quoted(text);
            [
                quoted(&once),
                once,
                text.to_owned(),
                escaped(text),
                text.to_lowercase(),
            ]
        });
    let fits = |text: &String| (VALUE_BYTES_MIN..=LENGTH_MASK as usize).contains(&text.len());
    let mut all = Vec::from_iter(
        spellings
            .filter(fits)
            .map(|it| fingerprint(it.bytes().fold(0, roll), it.len())),
    );
    all.sort_unstable();
    all.dedup();
    all
}

fn quoted(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    let inner = quoted.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    inner.unwrap_or(text).to_owned()
}

/// Multiplying last spreads the final byte over the high bits too.
fn roll(hash: u64, byte: u8) -> u64 {
    hash.wrapping_add(byte.into()).wrapping_mul(BASE)
}

fn fingerprint(hash: u64, length: usize) -> u64 {
    hash & !LENGTH_MASK | length as u64
}

impl FromIterator<u64> for Fingerprints {
    fn from_iter<T: IntoIterator<Item = u64>>(all: T) -> Self {
        let mut by_length: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
        for it in all {
            by_length
                .entry((it & LENGTH_MASK) as usize)
                .or_default()
                .push(it);
        }
        by_length.values_mut().for_each(|it| it.sort_unstable());
        let clean = Memo::new(REMEMBERED_BYTES_MAX);
        Fingerprints { by_length, clean }
    }
}

impl Fingerprints {
    pub fn is_empty(&self) -> bool {
        self.by_length.is_empty()
    }

    /// Where the values occur, in no order. The ranges can overlap.
    pub fn find(&self, text: &str) -> Vec<Range<usize>> {
        if text.len() < REMEMBERED_BYTES_MIN {
            return self.search(text);
        }
        if self.clean.get(text).is_some() {
            return vec![];
        }

        let found = self.search(text);
        if found.is_empty() {
            self.clean.insert(text.into(), text.len(), ());
        }
        found
    }

    fn search(&self, text: &str) -> Vec<Range<usize>> {
        let mut lengths = self.by_length.range(..=text.len()).peekable();
        if lengths.peek().is_none() {
            return vec![];
        }

        let mut prefixes = vec![0; text.len() + 1];
        for (at, byte) in text.bytes().enumerate() {
            prefixes[at + 1] = roll(prefixes[at], byte);
        }

        let mut found = Vec::new();
        for (&length, known) in lengths {
            let shift = BASE.wrapping_pow(length as u32);
            for (start, (before, after)) in prefixes.iter().zip(&prefixes[length..]).enumerate() {
                let hash = after.wrapping_sub(before.wrapping_mul(shift));
                let range = start..start + length;
                if known.binary_search(&fingerprint(hash, length)).is_ok()
                    && text.get(range.clone()).is_some()
                {
                    found.push(range);
                }
            }
        }
        found
    }
}
