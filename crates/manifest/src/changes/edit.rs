//! Whether one version of a family has the changes that led to another.

use otelconfig::judge::diff::Change;
use otelconfig::value::{Map, Path, Value};

use super::{compare, settings};
use crate::{FamilySpec, Manifest, variables, written_config};

/// What an author changed in a family, setting by setting. It holds secrets, so only its paths may be shown.
pub struct Edit(Vec<Change>);

impl Edit {
    pub fn between(before: &FamilySpec, after: &FamilySpec) -> Edit {
        let mut changes = Vec::new();
        compare(
            Some(&authored(before)),
            Some(&authored(after)),
            Path::root(),
            &mut changes,
        );
        Edit(changes)
    }

    /// Whether the family has all of its changes. An edit that changes nothing is in no family.
    pub fn is_in(&self, family: &FamilySpec) -> bool {
        let family = authored(family);
        !self.0.is_empty() && self.0.iter().all(|it| has(family.get(&it.path), it))
    }

    /// The paths at which the family is as it was before the edit.
    pub fn missing_from(&self, family: &FamilySpec) -> Vec<String> {
        let family = authored(family);
        let missing = self
            .0
            .iter()
            .filter(|it| family.get(&it.path) == it.before.as_ref());
        missing.map(|it| it.path.to_string()).collect()
    }
}

/// A list or map has a change even if it has gained other entries since.
fn has(value: Option<&Value>, change: &Change) -> bool {
    match (value, &change.after) {
        (Some(Value::List(now)), Some(Value::List(after))) => {
            let before = change
                .before
                .as_ref()
                .and_then(Value::as_list)
                .unwrap_or_default();
            let mut removed = before.iter().filter(|it| !after.contains(it));
            let mut added = after.iter().filter(|it| !before.contains(it)).peekable();
            let is_reordered = added.peek().is_none() && before.len() == after.len();
            match is_reordered {
                true => now == after,
                false => added.all(|it| now.contains(it)) && !removed.any(|it| now.contains(it)),
            }
        }
        (Some(Value::Map(now)), Some(Value::Map(after))) => {
            after.iter().all(|(key, it)| now.get(key) == Some(it))
        }
        (now, after) => now == after.as_ref(),
    }
}

/// The family's settings, with its variables and with parsed configs in place of their hashes.
fn authored(family: &FamilySpec) -> Value {
    let mut all = settings(&Manifest::Family(Box::new(family.clone())));

    for role in &family.roles {
        if let Some(config) = all.at_mut(&["roles", &role.name, "config"]) {
            *config = written_config(role, None);
        }
        for addon in &role.addons {
            if let Some(config) =
                all.at_mut(&["roles", &role.name, "addons", &addon.name, "config"])
            {
                *config = written_config(role, Some(&addon.name));
            }
        }
    }

    if let Value::Map(all) = &mut all {
        let rows = family
            .variables
            .as_ref()
            .map_or(Value::Map(Map::new()), variables::write);
        all.insert("variables".to_owned(), rows);
    }
    all
}
