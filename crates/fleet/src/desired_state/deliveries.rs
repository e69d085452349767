//! The hashes of a role's configs: one, or one for each row of its family's variables.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::waves::group_of;
use otelconfig::add::variables::DEFAULT_KEY;
use primitives::digest::Digest;
use primitives::selector::Facts;

#[derive(Clone, Debug, PartialEq, Eq, derive_more::From)]
pub enum Deliveries {
    /// The role uses no variable.
    #[from]
    One(Digest),
    /// Snapshots share the table, so comparing two of them usually compares pointers.
    ByRow(Arc<Rows>),
    /// It has add-ons or extras, with or without variables.
    WithAddons(Arc<super::Combinations>),
}

/// The delivery hash of each row.
#[derive(Debug, PartialEq, Eq)]
pub struct Rows {
    by: String,
    /// Sorted by key, so the default row is first.
    rows: Vec<(String, Digest)>,
    /// Rows that render the same config share a hash, and this has the position of one of them.
    by_hash: BTreeMap<Digest, usize>,
}

/// An agent's value for `by`, or the default row's key if it has none.
pub fn key<'f>(by: &str, facts: &'f (impl Facts + ?Sized)) -> &'f str {
    group_of(by, facts).unwrap_or(DEFAULT_KEY)
}

impl Rows {
    pub fn new(by: &str, hashes: BTreeMap<String, Digest>) -> Self {
        Rows {
            by: by.to_owned(),
            by_hash: hashes.values().copied().zip(0..).collect(),
            rows: hashes.into_iter().collect(),
        }
    }

    /// See [`otelconfig::add::variables::Variables::by`].
    pub fn by(&self) -> &str {
        &self.by
    }

    /// Each row's key and delivery hash.
    pub fn all(&self) -> &[(String, Digest)] {
        &self.rows
    }

    /// The position in [`Self::all`] of an agent's row. `None` if it has no row and there is no default.
    pub fn position(&self, facts: &(impl Facts + ?Sized)) -> Option<usize> {
        self.position_of(key(&self.by, facts))
    }

    pub(super) fn position_of(&self, key: &str) -> Option<usize> {
        let find = |key| self.rows.binary_search_by(|(it, _)| it.as_str().cmp(key));
        find(key).or_else(|_| find(DEFAULT_KEY)).ok()
    }

    /// The delivery for agents with this key.
    pub fn delivery(&self, key: &str) -> Option<Digest> {
        self.position_of(key).map(|at| self.rows[at].1)
    }

    /// The key of a row that renders this delivery.
    pub fn key_of(&self, hash: Digest) -> Option<&str> {
        self.by_hash.get(&hash).map(|at| self.rows[*at].0.as_str())
    }

    pub fn delivers(&self, hash: Digest) -> bool {
        self.by_hash.contains_key(&hash)
    }
}
