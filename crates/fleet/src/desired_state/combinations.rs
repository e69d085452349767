//! The deliveries of a role with add-ons. Its size grows with rows and add-ons, and not with their combinations.

use std::sync::Arc;

use otelconfig::addon::{Addon, Hashes, Set};
use otelconfig::components::Used;
use primitives::digest::Digest;
use primitives::selector::Facts;

use super::Rows;

#[derive(Debug, PartialEq, Eq)]
pub struct Combinations {
    pub addons: Vec<Addon>,
    /// What each add-on's own files use.
    pub needs: Vec<Arc<Used>>,
    /// If the role uses variables. These hashes are of the configs with all add-ons.
    pub rows: Option<Arc<Rows>>,
    /// One for each row, or just one.
    pub hashes: Vec<Hashes>,
}

impl Combinations {
    /// The hashes of an agent's row.
    pub fn of_agent(&self, facts: &(impl Facts + ?Sized)) -> Option<&Hashes> {
        self.hashes.get(
            self.rows
                .as_ref()
                .map_or(Some(0), |it| it.position(facts))?,
        )
    }

    /// The hashes of a row that has this delivery, and the add-ons in it.
    pub fn find(&self, delivery: Digest) -> Option<(&Hashes, Set)> {
        self.hashes
            .iter()
            .find_map(|row| Some((row, row.find(delivery)?)))
    }

    pub fn names(&self, set: Set) -> Vec<&str> {
        set.pick(&self.addons).map(|it| it.name.as_str()).collect()
    }

    /// The add-ons that an agent gets here, and would not get with the same files from `before`.
    pub fn new_for(&self, facts: &impl Facts, before: Option<&Combinations>) -> Set {
        let had = |digest: &Digest| {
            let before = before?;
            let at = before
                .of_agent(facts)?
                .addons()
                .iter()
                .position(|it| it == digest)?;
            Some(before.addons.get(at)?.selector.matches(facts))
        };
        let digests = self.of_agent(facts).into_iter().flat_map(Hashes::addons);
        Set::selecting(&self.addons, facts)
            .without(Set::of(digests.map(|it| had(it) == Some(true))))
    }
}
