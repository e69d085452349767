//! The agents that have the same attribute keys, one dictionary-encoded column per key.

use std::sync::Arc;

use foldhash::HashMap;
use memchr::memmem::Finder;
use proto::uid::Uid;

use super::{Class, Texts};
use crate::inventory::{Row, Shape};

/// Distinct values of a column that are stored only once. Keys with more, such as host names, rarely repeat a value.
const SHARED_MAX: usize = 4096;

/// Slots are only appended. A removed agent's slot stays, with [`Class::VACANT`], until the catalog is rebuilt.
pub struct Table {
    columns: Vec<Column>,
    uids: Vec<Uid>,
    pub(super) classes: Vec<Class>,
    pub(super) absent_since_ms: Vec<u64>,
    pub(super) versions: Vec<u64>,
    /// Indexes into the catalog's effective configs.
    pub(super) configs: Vec<u32>,
    /// Equal for agents with the same [`crate::inventory::Profile`].
    pub(super) profiles: Vec<u32>,
}

pub struct Column {
    key: Arc<str>,
    pub(super) is_label: bool,
    /// For each slot, an index into `values`.
    codes: Codes,
    values: Texts,
    shared: HashMap<Box<str>, u32>,
    /// For text search: the lower-case form of the values that have another, and their codes.
    lowered: (Texts, Vec<u32>),
}

/// Most columns have few values, so a code takes one byte until the first that does not fit.
#[derive(Default)]
struct Codes {
    narrow: Vec<u8>,
    wide: Vec<u32>,
}

impl Codes {
    fn push(&mut self, code: u32) {
        match u8::try_from(code) {
            Ok(code) if self.wide.is_empty() => self.narrow.push(code),
            _ => self.wide.push(code),
        }
    }

    #[inline]
    fn get(&self, slot: usize) -> usize {
        match self.narrow.get(slot) {
            Some(code) => usize::from(*code),
            None => self.wide[slot - self.narrow.len()] as usize,
        }
    }
}

impl Table {
    pub(super) fn new(shape: &Shape) -> Self {
        let column = |(key, is_label): &(Arc<str>, bool)| Column {
            key: key.clone(),
            is_label: *is_label,
            codes: Codes::default(),
            values: Texts::default(),
            shared: HashMap::default(),
            lowered: Default::default(),
        };
        Table {
            columns: shape.iter().map(column).collect(),
            uids: Vec::new(),
            classes: Vec::new(),
            absent_since_ms: Vec::new(),
            versions: Vec::new(),
            configs: Vec::new(),
            profiles: Vec::new(),
        }
    }

    /// Appends a row of this table's shape, and returns its slot, which is still vacant.
    pub(super) fn push(&mut self, row: &Row) -> u32 {
        for (column, (_, value)) in self.columns.iter_mut().zip(row.facts()) {
            column.push(value);
        }
        self.uids.push(row.uid);
        self.classes.push(Class::VACANT);
        self.absent_since_ms.push(u64::MAX);
        self.versions.push(row.version);
        self.configs.push(0);
        self.profiles.push(0);
        self.uids.len() as u32 - 1
    }

    /// Whether the slot has exactly the facts of this row.
    pub(super) fn holds(&self, slot: u32, row: &Row) -> bool {
        let facts = row.facts_with_origin();
        facts.len() == self.columns.len()
            && facts
                .zip(&self.columns)
                .all(|((key, value, is_label), column)| {
                    *key == column.key && is_label == column.is_label && value == column.value(slot)
                })
    }

    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    pub fn column(&self, key: &str) -> Option<&Column> {
        let found = self
            .columns
            .binary_search_by(|column| column.key().cmp(key));
        found.ok().map(|at| &self.columns[at])
    }

    /// The column that names these agents. None: their uids do.
    pub fn names(&self) -> Option<&Column> {
        crate::inventory::NAME_KEYS
            .iter()
            .find_map(|key| self.column(key))
    }

    #[inline]
    pub fn uid(&self, slot: u32) -> Uid {
        self.uids[slot as usize]
    }

    #[inline]
    pub fn class(&self, slot: u32) -> Class {
        self.classes[slot as usize]
    }

    /// The version of the record that the slot shows.
    pub fn version(&self, slot: u32) -> u64 {
        self.versions[slot as usize]
    }

    /// When the agent was lost or left. `u64::MAX`: it is connected.
    #[inline]
    pub fn absent_since_ms(&self, slot: u32) -> u64 {
        self.absent_since_ms[slot as usize]
    }
}

impl Column {
    fn push(&mut self, value: &str) {
        if let Some(code) = self.shared.get(value) {
            return self.codes.push(*code);
        }
        let code = self.values.len() as u32;
        self.values.push(value);
        self.codes.push(code);
        if self.shared.len() < SHARED_MAX {
            self.shared.insert(value.into(), code);
        }
        if !value.is_ascii() || value.bytes().any(|byte| byte.is_ascii_uppercase()) {
            self.lowered.0.push(&value.to_lowercase());
            self.lowered.1.push(code);
        }
    }

    pub fn key(&self) -> &str {
        &self.key
    }

    /// The column's values by code. Two codes can have the same value.
    pub fn values(&self) -> &Texts {
        &self.values
    }

    #[inline]
    pub fn code(&self, slot: u32) -> usize {
        self.codes.get(slot as usize)
    }

    #[inline]
    pub fn value(&self, slot: u32) -> &str {
        self.values.get(self.code(slot))
    }

    /// By code, whether the value contains a lower-case needle in any case. None: no value does.
    pub(super) fn containing(&self, needle: &Finder<'_>) -> Option<Vec<bool>> {
        let mut found: Option<Vec<bool>> = None;
        let mut mark =
            |code: usize| found.get_or_insert_with(|| vec![false; self.values.len()])[code] = true;
        self.values.search(needle, &mut mark);
        let (lowered, codes) = &self.lowered;
        lowered.search(needle, |index| mark(codes[index] as usize));
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_keep_their_slots_when_they_outgrow_a_byte() {
        let (pushed, mut codes) = ([0, 255, 3, 256, 3, 70_000], Codes::default());
        pushed.into_iter().for_each(|code| codes.push(code));
        assert_eq!(std::array::from_fn(|slot| codes.get(slot) as u32), pushed);
    }
}
