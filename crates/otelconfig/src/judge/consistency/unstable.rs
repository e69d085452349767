//! Delivered keys that the config loader drops at random, because a `::` key overlaps another key.
//!
//! [`crate::judge::validate`] warns about them. Whether one runs says nothing about the host.

use std::collections::{BTreeMap, BTreeSet};

use crate::read::merge::{as_written, expand, order};
use crate::value::{Map, Path, Value};

/// The paths of those keys, given the parsed files of a role by name.
pub fn unstable_keys(bodies: &BTreeMap<String, Value>) -> BTreeSet<Path> {
    let mut found = BTreeSet::new();
    for name in order(bodies.keys().map(String::as_str)) {
        let Some(written) = bodies[name].as_map() else {
            continue;
        };
        let body = Value::Map(expand(written));
        found.retain(|path| body.get(path).is_none());
        // The Supervisor splits top-level keys in random order, and either value of `a::b` replaces the other whole.
        for key in written
            .keys()
            .filter(|key| overlapped(written, key).next().is_some())
        {
            let path = Path::of(key.split("::"));
            if let Some(value) = body.get(&path) {
                conflicts(value, &Value::Null, path, &mut found);
            }
        }
    }
    nested(&as_written(bodies), &Path::root(), &mut found);
    found
}

/// The values beside `key` whose own keys are a prefix of it, each between that prefix and the rest of `key`.
fn overlapped<'a>(
    map: &'a Map,
    key: &'a str,
) -> impl Iterator<Item = (&'a str, &'a Value, &'a str)> {
    key.match_indices("::")
        .filter_map(|(at, _)| Some((&key[..at], map.get(&key[..at])?, &key[at + 2..])))
}

/// The collector rebuilds its config leaf by leaf, so only leaves conflict.
fn nested(map: &Map, parent: &Path, found: &mut BTreeSet<Path>) {
    let below = |key: &str| {
        key.split("::")
            .fold(parent.clone(), |path, key| path.key(key))
    };
    let mut expanded = BTreeMap::new();
    for (key, value) in map {
        for (prefix, other, rest) in overlapped(map, key) {
            let own = expand(&Map::from([(rest.to_owned(), value.clone())]));
            let other = expanded.entry(prefix).or_insert_with(|| {
                other
                    .as_map()
                    .map_or(Value::Null, |it| Value::Map(expand(it)))
            });
            conflicts(&Value::Map(own), other, below(prefix), found);
        }
        if let Value::Map(inner) = value {
            nested(inner, &below(key), found);
        }
    }
}

/// Adds the leaves of `own` that are at, above or below a leaf of `other`.
fn conflicts(own: &Value, other: &Value, path: Path, found: &mut BTreeSet<Path>) {
    let Some(own) = own.as_map().filter(|map| !map.is_empty()) else {
        found.insert(path);
        return;
    };
    let others = other.as_map().filter(|map| !map.is_empty());
    for (key, value) in own {
        if let Some(other) = others.map_or(Some(other), |others| others.get(key)) {
            conflicts(value, other, path.key(key), found);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::consistency::content;
    use crate::read::merge::merge;
    use crate::value::testing::flow;

    fn drifts(files: &[&str], effective: &str) -> bool {
        let named = files
            .iter()
            .enumerate()
            .map(|(at, file)| (at.to_string(), flow(file)));
        let bodies = named.collect();
        content(&merge(&bodies).unwrap(), &flow(effective), &[])
            .ignoring(|| unstable_keys(&bodies))
            .is_drift()
    }

    #[test]
    fn only_keys_that_the_loader_may_drop_are_not_compared() {
        let top = r#"{"processors::batch::timeout": 4s, processors: {batch: {size: 10}}}"#;
        let dropped = "{processors: {batch: {timeout: 200ms, size: 10}}}";
        assert!(!drifts(&[top], dropped));
        assert!(drifts(
            &[top],
            "{processors: {batch: {timeout: 4s, size: 11}}}"
        ));
        assert!(drifts(&[top], "{processors: {}}"));
        assert!(drifts(
            &[top, "{processors: {batch: {timeout: 4s}}}"],
            dropped
        ));
        assert!(drifts(&[r#"{"processors::batch::timeout": 4s}"#], dropped));

        let nested = r#"{processors: {"batch::timeout": 4s}}"#;
        assert!(!drifts(&["{processors: {batch: {}}}", nested], dropped));
        assert!(!drifts(
            &[nested, "{processors: {batch: {timeout: 1s}}}"],
            dropped
        ));
        assert!(drifts(
            &["{processors: {batch: {size: 10}}}", nested],
            dropped
        ));

        let component = r#"{"processors::other::size": 1, processors: {batch: {}}}"#;
        assert!(!drifts(&[component], dropped));
    }
}
