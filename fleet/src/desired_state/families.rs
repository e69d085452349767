//! The families of a snapshot, indexed so that deciding for one agent does not take longer with every further family.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::OnceLock;

use super::SnapshotFamily;
use crate::selector::{Facts, Term, Test};

/// Highest precedence first. The index is built on first use, and dropped by any change.
#[derive(Clone, Debug, Default)]
pub struct Families {
    all: Vec<SnapshotFamily>,
    index: OnceLock<Index>,
}

/// Holds positions in [`Families::all`].
#[derive(Clone, Debug, Default)]
struct Index {
    by_name: BTreeMap<String, usize>,
    by_rollout: BTreeMap<String, usize>,
    /// By a key, whether it must be a label, and a value that one of the family's roles requires.
    by_value: BTreeMap<(String, bool), BTreeMap<String, Vec<usize>>>,
    /// The families with a role that requires no particular value.
    unindexed: Vec<usize>,
}

impl Families {
    pub(super) fn named(&self, name: &str) -> Option<&SnapshotFamily> {
        self.index().by_name.get(name).map(|at| &self.all[*at])
    }

    /// The families of these rollouts, highest precedence first.
    pub(super) fn with_rollouts<'i>(
        &self,
        ids: impl Iterator<Item = &'i str>,
    ) -> impl Iterator<Item = &SnapshotFamily> + Clone {
        let positions = ids.filter_map(|id| self.index().by_rollout.get(id).copied());
        self.at(positions.collect())
    }

    pub(super) fn with_rollout(&self, id: &str) -> Option<&SnapshotFamily> {
        self.index().by_rollout.get(id).map(|at| &self.all[*at])
    }

    /// At least the families with a role that matches the agent, highest precedence first.
    pub(super) fn candidates(&self, facts: &impl Facts) -> impl Iterator<Item = &SnapshotFamily> {
        let index = self.index();
        let mut positions = index.unindexed.clone();
        for ((key, labels_only), by_value) in &index.by_value {
            let value = if *labels_only {
                facts.label(key)
            } else {
                facts.get(key)
            };
            positions.extend(value.and_then(|it| by_value.get(it)).into_iter().flatten());
        }
        self.at(positions)
    }

    fn at(&self, mut positions: Vec<usize>) -> impl Iterator<Item = &SnapshotFamily> + Clone {
        positions.sort_unstable();
        positions.dedup();
        positions.into_iter().map(|at| &self.all[at])
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| Index::of(&self.all))
    }
}

impl Index {
    fn of(families: &[SnapshotFamily]) -> Self {
        let roles = || {
            let numbered = families.iter().enumerate();
            numbered
                .flat_map(|(at, it)| it.revisions.values().flatten().map(move |role| (at, role)))
        };
        #[expect(
            clippy::mutable_key_type,
            reason = "a regex's cache has no part in the order"
        )]
        let mut shared: BTreeMap<&Term, usize> = BTreeMap::new();
        for term in roles().flat_map(|(_, role)| role.selector.terms()) {
            *shared.entry(term).or_default() += 1;
        }
        let mut index = Index::default();
        for (at, role) in roles() {
            // Of `role = agent, team = payments`, the rarer term rules out more families.
            let terms = role
                .selector
                .terms()
                .iter()
                .filter(|it| !values(it).is_empty());
            let Some(term) = terms.min_by_key(|it| shared[it]) else {
                index.unindexed.push(at);
                continue;
            };
            let by_value = index
                .by_value
                .entry((term.key().to_owned(), term.labels_only()))
                .or_default();
            for value in values(term) {
                by_value.entry(value.clone()).or_default().push(at);
            }
        }
        index.unindexed.dedup();
        for (at, family) in families.iter().enumerate().rev() {
            index.by_name.insert(family.name.clone(), at);
            index
                .by_rollout
                .extend(family.rollout.as_ref().map(|it| (it.id.clone(), at)));
        }
        index
    }
}

/// The only values for which a term holds. Empty if it does not list them.
fn values(term: &Term) -> Vec<&String> {
    match term.test() {
        Test::Equal(value) => vec![value],
        Test::In(values) => values.iter().collect(),
        _ => vec![],
    }
}

impl From<Vec<SnapshotFamily>> for Families {
    fn from(all: Vec<SnapshotFamily>) -> Self {
        Families {
            all,
            index: OnceLock::new(),
        }
    }
}

impl PartialEq for Families {
    fn eq(&self, other: &Self) -> bool {
        self.all == other.all
    }
}

impl Deref for Families {
    type Target = Vec<SnapshotFamily>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl DerefMut for Families {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.index.take();
        &mut self.all
    }
}
