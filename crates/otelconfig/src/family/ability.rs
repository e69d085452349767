//! What an agent can run beyond its role's own config, and the files that it gets for that.
//!
//! A role's config is what every agent can run. Own metrics, durability and native masking are [`Extras`]: files that go
//! only to the agents that can run them, as an add-on's files go only to the agents that it selects.

use std::collections::BTreeMap;
use std::ops::{BitAnd, BitOr};

use super::ConfigMap;
use serde::{Deserialize, Serialize};

/// A set of abilities. Its bits are a stored format, and a set sorts after each of its subsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Abilities(u32);

/// Files by the abilities that an agent needs to get them. They are laid over the role's files in this order, and one
/// with an empty body removes the file of its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extras(pub BTreeMap<Abilities, ConfigMap>);

impl Abilities {
    pub const NONE: Abilities = Abilities(0);
    /// It can send its own metrics and errors to Muster.
    pub const OWN_METRICS: Abilities = Abilities(1);
    /// It can keep queues and file positions below its Supervisor's storage.
    pub const DURABILITY: Abilities = Abilities(2);
    /// Its build has Muster's masking processor.
    pub const NATIVE_MASKING: Abilities = Abilities(4);

    /// Those that every family uses unless it declines them.
    pub const DEFAULTS: [Abilities; 2] = [Self::OWN_METRICS, Self::DURABILITY];

    pub fn from_bits(bits: u32) -> Abilities {
        Abilities(bits)
    }

    pub fn bits(self) -> u32 {
        self.0
    }

    /// These if the condition holds, and otherwise none.
    #[must_use]
    pub fn when(self, condition: bool) -> Abilities {
        if condition { self } else { Self::NONE }
    }

    pub fn contains(self, other: Abilities) -> bool {
        self & other == other
    }

    #[must_use]
    pub fn without(self, other: Abilities) -> Abilities {
        Abilities(self.0 & !other.0)
    }

    /// In ascending order, from none to all.
    pub fn subsets(self) -> impl Iterator<Item = Abilities> {
        (0..=self.0)
            .map(Abilities)
            .filter(move |it| self.contains(*it))
    }
}

impl BitOr for Abilities {
    type Output = Abilities;

    fn bitor(self, other: Abilities) -> Abilities {
        Abilities(self.0 | other.0)
    }
}

impl BitAnd for Abilities {
    type Output = Abilities;

    fn bitand(self, other: Abilities) -> Abilities {
        Abilities(self.0 & other.0)
    }
}

impl Extras {
    /// The abilities that change what an agent gets.
    pub fn used(&self) -> Abilities {
        let filled = self.0.iter().filter(|(_, files)| !files.is_empty());
        filled.fold(Abilities::NONE, |all, (needed, _)| all | *needed)
    }

    /// What an agent with these abilities gets, in a role with this config.
    pub fn over(&self, config: &ConfigMap, abilities: Abilities) -> ConfigMap {
        let mut config = config.clone();
        let layers = self.0.iter().filter(|(it, _)| abilities.contains(**it));
        for (name, file) in layers.flat_map(|(_, files)| files) {
            match file.body.is_empty() {
                true => config.remove(name),
                false => config.insert(name.clone(), file.clone()),
            };
        }
        config
    }

    /// Adds the files by which an agent with exactly these abilities gets `wanted`. Call it for a set's subsets first.
    pub fn set(&mut self, config: &ConfigMap, abilities: Abilities, wanted: ConfigMap) {
        let mut present = self.over(config, abilities);
        let mut files = ConfigMap::new();
        for (name, file) in wanted {
            if present.remove(&name).as_ref() != Some(&file) {
                files.insert(name, file);
            }
        }

        for (name, mut file) in present {
            file.body.clear();
            files.insert(name, file);
        }
        if !files.is_empty() {
            self.0.entry(abilities).or_default().extend(files);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::family::ConfigFile;

    const METRICS: Abilities = Abilities::OWN_METRICS;
    const DURABLE: Abilities = Abilities::DURABILITY;
    const NATIVE: Abilities = Abilities::NATIVE_MASKING;

    fn files(entries: &[(&str, &str)]) -> ConfigMap {
        let file = |body: &str| ConfigFile {
            body: body.to_owned(),
            content_type: "text/yaml".to_owned(),
        };
        let entries = entries.iter();
        entries
            .map(|(name, body)| (name.to_string(), file(body)))
            .collect()
    }

    #[test]
    fn each_set_of_abilities_gets_exactly_the_files_that_were_set_for_it() {
        let config = files(&[("own", "a"), ("shared", "b")]);
        let all = METRICS | DURABLE | NATIVE;
        let wanted = |abilities: Abilities| match abilities.bits() {
            0 | 6 => config.clone(),
            3 => files(&[("own", "a")]),
            bits => files(&[("own", "a"), ("shared", &bits.to_string()), ("more", "c")]),
        };

        let mut extras = Extras::default();
        for abilities in all.subsets() {
            extras.set(&config, abilities, wanted(abilities));
        }

        assert_eq!(extras.used(), all);
        for abilities in all.subsets() {
            assert_eq!(extras.over(&config, abilities), wanted(abilities));
        }
    }
}
