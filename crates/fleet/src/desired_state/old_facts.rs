//! The facts that chose an agent's add-ons, kept from a change of labels or attributes until an operator accepts it.
//!
//! Facts are kept instead of names, so that they also choose the add-ons of a pinned or an earlier revision.

use std::collections::BTreeSet;

use otelconfig::add::addon::Addon;
use primitives::selector::Facts;

use super::SnapshotFamily;

#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct OldFact {
    pub key: String,
    pub value: Option<String>,
    pub is_label: bool,
}

/// An agent's facts with the old ones on top.
pub struct Earlier<'a, F>(pub &'a [OldFact], pub &'a F);

impl<F: Facts> Facts for Earlier<'_, F> {
    fn get(&self, key: &str) -> Option<&str> {
        match self.0.iter().find(|it| it.key == key) {
            Some(old) => old.value.as_deref(),
            None => self.1.get(key),
        }
    }

    fn label(&self, key: &str) -> Option<&str> {
        match self.0.iter().find(|it| it.key == key) {
            Some(old) => old.value.as_deref().filter(|_| old.is_label),
            None => self.1.label(key),
        }
    }
}

impl OldFact {
    fn of(key: &str, facts: &impl Facts) -> Self {
        OldFact {
            key: key.to_owned(),
            value: facts.get(key).map(str::to_owned),
            is_label: facts.label(key).is_some(),
        }
    }
}

impl SnapshotFamily {
    /// What replaces `kept` when the facts of an agent in this role change. Empty if they choose the same add-ons as
    /// the kept ones did.
    pub fn old_facts(
        &self,
        role: &str,
        kept: &[OldFact],
        before: &impl Facts,
        after: &impl Facts,
    ) -> Vec<OldFact> {
        let earlier = Earlier(kept, before);
        let addons: Vec<&Addon> = self.history(role).flat_map(|(_, it)| it.addons()).collect();
        if addons
            .iter()
            .all(|it| it.selector.matches(&earlier) == it.selector.matches(after))
        {
            return vec![];
        }
        let keys: BTreeSet<&str> = addons.iter().flat_map(|it| it.selector.keys()).collect();
        let old = keys.into_iter().map(|key| OldFact::of(key, &earlier));
        old.filter(|it| *it != OldFact::of(&it.key, after))
            .collect()
    }
}
