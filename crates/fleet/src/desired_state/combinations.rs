//! The deliveries of a role whose agents get different files. Its size grows with rows, add-ons and sets of abilities,
//! and not with the combinations of add-ons.

use std::collections::BTreeMap;
use std::sync::Arc;

use otelconfig::add::addon::{Addon, Hashes, Set};
use otelconfig::family::ability::Abilities;
use otelconfig::judge::components::Used;
use primitives::digest::Digest;
use primitives::selector::Facts;

use super::Rows;

#[derive(Debug, PartialEq, Eq)]
pub struct Combinations {
    pub addons: Vec<Addon>,
    /// What each add-on's own files use.
    pub needs: Vec<Arc<Used>>,
    /// If the role uses variables. These hashes are of the configs with all add-ons and no extras.
    pub rows: Option<Arc<Rows>>,
    /// For each subset of the abilities that the role uses, one entry for each row, or just one.
    hashes: BTreeMap<Abilities, Vec<Hashes>>,
    /// The deliveries without add-ons.
    plain: BTreeMap<Digest, Combination>,
}

/// What decides an agent's delivery within its role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Combination {
    /// A position in [`Rows::all`], or 0 if the role uses no variable.
    pub row: usize,
    pub addons: Set,
    pub abilities: Abilities,
}

impl Combinations {
    pub fn new(
        addons: Vec<Addon>,
        needs: Vec<Arc<Used>>,
        rows: Option<Arc<Rows>>,
        hashes: BTreeMap<Abilities, Vec<Hashes>>,
    ) -> Self {
        let plain = each_row(&hashes).map(|(it, hashes)| (hashes.delivery(Set::NONE), it));
        Combinations {
            plain: plain.collect(),
            addons,
            needs,
            rows,
            hashes,
        }
    }

    /// The abilities that change what an agent gets.
    pub fn abilities(&self) -> Abilities {
        self.hashes.keys().next_back().copied().unwrap_or_default()
    }

    /// Panics if the role has no such row.
    pub fn delivery(&self, of: Combination) -> Digest {
        self.hashes[&(of.abilities & self.abilities())][of.row].delivery(of.addons)
    }

    /// The hash by which checks know a row: with all add-ons and no extras.
    pub fn whole(&self, row: usize) -> Digest {
        self.hashes[&Abilities::NONE][row].whole()
    }

    /// The position of an agent's row.
    pub fn row_of(&self, facts: &(impl Facts + ?Sized)) -> Option<usize> {
        self.rows.as_ref().map_or(Some(0), |it| it.position(facts))
    }

    /// The hashes of an agent's row, without extras.
    fn of_agent(&self, facts: &impl Facts) -> Option<&Hashes> {
        self.hashes[&Abilities::NONE].get(self.row_of(facts)?)
    }

    /// The hashes of all deliveries without add-ons.
    pub fn plain(&self) -> impl Iterator<Item = Digest> {
        self.plain.keys().copied()
    }

    /// The inverse of [`Self::delivery`].
    pub fn find(&self, delivery: Digest) -> Option<Combination> {
        let plain = self.plain.get(&delivery).copied();
        if plain.is_some() || self.addons.is_empty() {
            return plain;
        }

        each_row(&self.hashes).find_map(|(it, hashes)| {
            let addons = hashes.find(delivery)?;
            Some(Combination { addons, ..it })
        })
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

fn each_row(
    hashes: &BTreeMap<Abilities, Vec<Hashes>>,
) -> impl Iterator<Item = (Combination, &Hashes)> {
    hashes.iter().flat_map(|(abilities, rows)| {
        rows.iter().enumerate().map(|(row, hashes)| {
            let (addons, abilities) = (Set::NONE, *abilities);
            (
                Combination {
                    row,
                    addons,
                    abilities,
                },
                hashes,
            )
        })
    })
}
