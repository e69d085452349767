//! Add-ons: pieces of config for some of a role's agents.
//!
//! An add-on's files are entries of its role's config map, under names that say whose they are. Code that reads that map
//! therefore judges the role with all its add-ons, and an agent gets the map without those that do not select it.

pub mod follow;
mod hash;

pub use follow::Follows;
pub use hash::Hashes;

use std::collections::BTreeMap;

use primitives::selector::{Facts, Selector};
use serde::{Deserialize, Serialize};

/// For one role.
pub const ADDONS_MAX: usize = 32;

/// Begins the name of each file of an add-on. It sorts after ordinary names.
pub const PREFIX: &str = "~muster-addon.";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addon {
    pub name: String,
    /// Chooses among the role's agents.
    pub selector: Selector,
    /// Peers need only the files that result from it.
    #[serde(skip)]
    pub follows: Follows,
}

/// The files of one add-on. Their names sort in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum File {
    /// As its author wrote it.
    Config,
    /// The processors and exporters that it gets from the pipelines which it follows.
    Connection,
    Durability,
    Overlays,
    Secrets,
}

/// Some of a role's add-ons, by their positions in order of name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Set(u32);

impl File {
    /// Its key in the role's config map.
    pub fn of(self, addon: &str) -> String {
        format!("{PREFIX}{addon}{}", self.suffix())
    }

    /// Whether a key names this file of any add-on.
    pub fn is(self, key: &str) -> bool {
        key.starts_with(PREFIX) && key.ends_with(self.suffix())
    }

    fn suffix(self) -> &'static str {
        match self {
            File::Config => ".config.yaml",
            File::Connection => ".connection.yaml",
            File::Durability => ".durability.yaml",
            File::Overlays => ".overlays.yaml",
            File::Secrets => ".secrets.yaml",
        }
    }
}

impl Set {
    pub const NONE: Set = Set(0);

    /// The add-ons that select an agent.
    pub fn selecting(addons: &[Addon], facts: &(impl Facts + ?Sized)) -> Set {
        Set::of(addons.iter().map(|it| it.selector.matches(facts)))
    }

    /// From one answer for each add-on.
    pub fn of(answers: impl IntoIterator<Item = bool>) -> Set {
        let bits = (0..ADDONS_MAX).zip(answers);
        Set(bits.map(|(at, is_in)| u32::from(is_in) << at).sum())
    }

    pub fn contains(self, position: usize) -> bool {
        position < ADDONS_MAX && (self.0 >> position) & 1 == 1
    }

    pub fn count(self) -> u32 {
        self.0.count_ones()
    }

    #[must_use]
    pub fn without(self, other: Set) -> Set {
        Set(self.0 & !other.0)
    }

    /// Its items, from a list that has one for each add-on.
    pub fn pick<T>(self, all: &[T]) -> impl Iterator<Item = &T> {
        let items = all.iter().enumerate();
        items.filter_map(move |(at, it)| self.contains(at).then_some(it))
    }
}

/// Such as `add-ons nginx, syslog`.
pub fn describe(names: &[String]) -> String {
    match names {
        [] => "no add-ons".to_owned(),
        [one] => format!("add-on {one}"),
        _ => format!("add-ons {}", names.join(", ")),
    }
}

/// The add-on that a key of a config map belongs to. `None` for a file of the role.
pub fn owner(key: &str) -> Option<&str> {
    Some(key.strip_prefix(PREFIX)?.split_once('.')?.0)
}

/// The role's own files and those of the named add-ons.
pub fn with<T: Clone>(files: &BTreeMap<String, T>, names: &[&str]) -> BTreeMap<String, T> {
    filtered(files, |of| of.is_none_or(|it| names.contains(&it)))
}

/// The files of one add-on alone.
pub fn only<T: Clone>(files: &BTreeMap<String, T>, name: &str) -> BTreeMap<String, T> {
    filtered(files, |of| of == Some(name))
}

/// Takes the files of all add-ons out of a role's.
pub fn take<T>(files: &mut BTreeMap<String, T>) -> BTreeMap<String, T> {
    let all = std::mem::take(files).into_iter();
    let (own, taken) = all.partition(|(key, _)| owner(key).is_none());
    *files = own;
    taken
}

fn filtered<T: Clone>(
    files: &BTreeMap<String, T>,
    keeps: impl Fn(Option<&str>) -> bool,
) -> BTreeMap<String, T> {
    let kept = files.iter().filter(|(key, _)| keeps(owner(key)));
    kept.map(|(key, file)| (key.clone(), file.clone()))
        .collect()
}
