//! The families of a snapshot, indexed so that deciding for one agent does not take longer with every further family.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use super::SnapshotFamily;
use primitives::selector::{Facts, Term, Test};

/// Highest precedence first. The indexes are built on first use.
#[derive(Clone, Debug, Default)]
pub struct Families {
    all: Vec<SharedFamily>,
    index: OnceLock<Arc<Index>>,
    by_rollout: OnceLock<Arc<BTreeMap<Arc<str>, usize>>>,
}

/// A family that consecutive snapshots share, so that it is neither copied nor compared until it changes.
#[derive(Clone, Debug, derive_more::From)]
#[from(SnapshotFamily)]
pub struct SharedFamily(Arc<SnapshotFamily>);

/// Holds positions in [`Families::all`].
#[derive(Clone, Debug, Default)]
struct Index {
    by_name: BTreeMap<String, usize>,
    /// By a key, whether it must be a label, and a value that one of the family's roles requires.
    by_value: BTreeMap<(String, bool), BTreeMap<String, Vec<usize>>>,
    /// The families with a role that requires no particular value.
    unindexed: Vec<usize>,
}

impl Families {
    pub(super) fn named(&self, name: &str) -> Option<&SnapshotFamily> {
        self.index().by_name.get(name).map(|at| &*self.all[*at])
    }

    /// The families of these rollouts, highest precedence first.
    pub(super) fn with_rollouts<'i>(
        &self,
        ids: impl Iterator<Item = &'i str>,
    ) -> impl Iterator<Item = &SnapshotFamily> + Clone {
        let positions = ids.filter_map(|id| self.by_rollout().get(id).copied());
        self.at(positions.collect())
    }

    pub(super) fn with_rollout(&self, id: &str) -> Option<&SnapshotFamily> {
        self.by_rollout().get(id).map(|at| &*self.all[*at])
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
        positions.into_iter().map(|at| &*self.all[at])
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| Arc::new(Index::of(&self.all)))
    }

    fn by_rollout(&self) -> &BTreeMap<Arc<str>, usize> {
        self.by_rollout.get_or_init(|| {
            let numbered = self.all.iter().enumerate().rev();
            Arc::new(
                numbered
                    .flat_map(|(at, it)| rollout_ids(it).map(move |id| (id.into(), at)))
                    .collect(),
            )
        })
    }

    /// Replaces, adds or removes a family. It keeps the indexes that the change leaves valid.
    pub fn set(&mut self, name: &str, family: Option<SnapshotFamily>) {
        let at = self.all.iter().position(|it| it.name == name);
        match (at, family) {
            (Some(at), Some(new)) if new.precedence == self.all[at].precedence => {
                let old = &self.all[at];
                if !has_selectors_of(old, &new) || !has_selectors_of(&new, old) {
                    self.index.take();
                }
                if !rollout_ids(old).eq(rollout_ids(&new))
                    && let Some(by_rollout) = self.by_rollout.get_mut()
                {
                    let by_rollout = Arc::make_mut(by_rollout);
                    for id in rollout_ids(old) {
                        by_rollout.remove(id);
                    }
                    by_rollout.extend(rollout_ids(&new).map(|id| (id.into(), at)));
                }
                self.all[at] = new.into();
            }
            (None, None) => {}
            (_, new) => {
                self.retain(|it| it.name != name);
                if let Some(new) = new {
                    let at = self.partition_point(|it| {
                        (new.precedence, &it.name) < (it.precedence, &new.name)
                    });
                    self.insert(at, new.into());
                }
            }
        }
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &SnapshotFamily> + Clone {
        self.all.iter().map(|it| &**it)
    }

    /// The families that `other` lacks, or has in another version.
    pub(super) fn missing_in<'f>(
        &'f self,
        other: &'f Families,
    ) -> impl Iterator<Item = &'f SharedFamily> {
        let moved = self
            .all
            .iter()
            .enumerate()
            .filter(|(at, it)| other.all.get(*at) != Some(it));
        moved
            .map(|(_, it)| it)
            .filter(|it| other.named(&it.name) != Some(it))
    }
}

fn rollout_ids(family: &SnapshotFamily) -> impl Iterator<Item = &str> {
    family.rollouts().map(|it| it.id.as_str())
}

fn has_selectors_of(family: &SnapshotFamily, other: &SnapshotFamily) -> bool {
    let mut roles = other.revisions.values().flatten();
    roles.all(|role| {
        family
            .revisions
            .values()
            .flatten()
            .any(|it| it.selector == role.selector)
    })
}

impl Index {
    fn of(families: &[SharedFamily]) -> Self {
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
        all.into_iter().map(SharedFamily::from).collect()
    }
}

impl FromIterator<SharedFamily> for Families {
    fn from_iter<I: IntoIterator<Item = SharedFamily>>(all: I) -> Self {
        Families {
            all: all.into_iter().collect(),
            ..Families::default()
        }
    }
}

impl PartialEq for SharedFamily {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

impl Deref for SharedFamily {
    type Target = SnapshotFamily;

    fn deref(&self) -> &SnapshotFamily {
        &self.0
    }
}

impl DerefMut for SharedFamily {
    fn deref_mut(&mut self) -> &mut SnapshotFamily {
        Arc::make_mut(&mut self.0)
    }
}

impl PartialEq for Families {
    fn eq(&self, other: &Self) -> bool {
        self.all == other.all
    }
}

impl Deref for Families {
    type Target = Vec<SharedFamily>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl DerefMut for Families {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.index.take();
        self.by_rollout.take();
        &mut self.all
    }
}
