//! How a supervisor merges the bodies of a config map into the one config that its collector gets.
//!
//! What it is not: the supervisor's whole composition. Own telemetry, local files and the opamp extension come before the
//! remote config; [`over`] merges them one step at a time where they are known. References (`${env:X}`) stay as they are:
//! the collector resolves them.
//!
//! The rules, as the supervisor's `confmap.go` has them:
//! - bodies by name, sorted by bytes, except that "" comes last and so wins;
//! - a key `a::b` is the key `b` in the map `a`, except inside lists;
//! - maps merge deeply; everything else is replaced, lists too, and a null replaces a map;
//! - `service.extensions` is the union, the earlier ones first, so that no body can drop one;
//! - an empty body is an empty map; any other body that is no map makes the supervisor refuse the whole config.

use crate::value::build::nested;
use crate::value::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The file of `localConfig: replace`. It sorts first, and so clears only what the host's own files have.
pub const CLEARING_FILE: &str = "!muster-replace-local.yaml";

/// Keys are not split below this depth, because functions over values recurse. Only stored configs can be deeper.
const EXPANDED_DEPTH_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "config body {name:?} is {found}, but a supervisor accepts only maps: it would report FAILED at once"
    )]
    NotAMap { name: String, found: &'static str },
}

/// The merged config of a config map, given as name → parsed body. No bodies give an empty map. The resources of an
/// opamp-bridge stay apart: see [`crate::read::bridge::specs`].
///
/// # Errors
///
/// [`Error::NotAMap`] for the first body, in merge order, whose root is neither a map nor empty.
pub fn merge(bodies: &BTreeMap<String, Value>) -> Result<Value, Error> {
    into_merged(bodies.clone())
}

/// As [`merge`], without a copy of the bodies.
///
/// # Errors
///
/// Those of [`merge`].
pub fn into_merged(mut bodies: BTreeMap<String, Value>) -> Result<Value, Error> {
    if let Some(specs) = crate::read::bridge::specs(&bodies) {
        return Ok(specs);
    }

    let names = Vec::from_iter(bodies.keys().cloned());
    let mut merged = Map::new();
    for name in order(names.iter().map(String::as_str)) {
        match bodies.remove(name).unwrap_or_default() {
            _ if name == CLEARING_FILE => {}
            Value::Null => {}
            Value::Map(body) => merged = merge_into(merged, into_expanded(body)),
            other => {
                return Err(Error::NotAMap {
                    name: name.to_owned(),
                    found: other.kind(),
                });
            }
        }
    }
    Ok(Value::Map(merged))
}

/// The entries of a reported effective config that make up what runs. The opamp extension can add the entry `raw`, a
/// copy of the config before references are resolved. It counts only where nothing else is reported.
pub fn in_effect<T>(
    entries: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
    name: impl Fn(&T) -> &str,
) -> impl Iterator<Item = T> {
    let entries = entries.into_iter();
    let is_alone = entries.len() == 1;
    entries.filter(move |entry| is_alone || name(entry) != "raw")
}

/// The body with its `::` keys written as nested maps.
pub fn expand(body: &Map) -> Map {
    expand_within(body, EXPANDED_DEPTH_MAX)
}

/// As [`expand`]. Most bodies have no such keys, and are not copied.
pub fn into_expanded(body: Map) -> Map {
    match may_have_paths(&body) {
        true => expand(&body),
        false => body,
    }
}

fn may_have_paths(map: &Map) -> bool {
    map.iter()
        .any(|(key, value)| key.contains("::") || value.as_map().is_some_and(may_have_paths))
}

/// The merged bodies as the Supervisor writes them for its collector: only top-level `::` keys are split.
pub fn as_written(bodies: &BTreeMap<String, Value>) -> Map {
    let mut merged = Map::new();
    for name in order(bodies.keys().map(String::as_str)) {
        for (key, value) in bodies[name].as_map().into_iter().flatten() {
            let keys: Vec<&str> = key.splitn(EXPANDED_DEPTH_MAX, "::").collect();
            insert_at(&mut merged, &keys, value.clone());
        }
    }
    merged
}

fn expand_within(map: &Map, levels: usize) -> Map {
    let mut expanded = Map::new();
    for (key, value) in map {
        let keys: Vec<&str> = key.splitn(levels.max(1), "::").collect();
        let value = match value {
            Value::Map(inner) => {
                Value::Map(expand_within(inner, levels.saturating_sub(keys.len())))
            }
            other => other.clone(),
        };
        insert_at(&mut expanded, &keys, value);
    }
    expanded
}

fn insert_at(map: &mut Map, keys: &[&str], value: Value) {
    insert(map, keys[0].to_owned(), nested(&keys[1..], value));
}

fn insert(map: &mut Map, key: String, value: Value) {
    match (map.entry(key).or_default(), value) {
        (Value::Map(lower), Value::Map(upper)) => {
            for (key, value) in upper {
                insert(lower, key, value);
            }
        }
        (slot, value) => *slot = value,
    }
}

/// The order in which bodies are merged: sorted, "" last.
pub fn order<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let mut names: Vec<&str> = names.into_iter().collect();
    names.sort_unstable_by_key(|name| (name.is_empty(), *name));
    names
}

/// `top` merged over `base`.
pub fn over(base: Map, top: &Map) -> Map {
    merge_into(base, top.clone())
}

/// The settings of `all` that `known` lacks or has otherwise. `None` if there are none.
pub fn subtract(all: &Value, known: Option<&Value>) -> Option<Value> {
    match (all, known) {
        _ if Some(all) == known => None,
        (Value::Map(all), Some(Value::Map(known))) => {
            let rest = all
                .iter()
                .filter_map(|(key, it)| Some((key.clone(), subtract(it, known.get(key))?)));
            Some(Value::Map(rest.collect()))
        }
        _ => Some(all.clone()),
    }
}

fn merge_into(mut merged: Map, top: Map) -> Map {
    let extensions = union(extensions(&merged), extensions(&top));
    for (key, upper) in top {
        insert(&mut merged, key, upper);
    }
    if let (Some(extensions), Some(Value::Map(service))) = (extensions, merged.get_mut("service")) {
        service.insert("extensions".to_owned(), Value::List(extensions));
    }
    merged
}

fn extensions(config: &Map) -> Option<Vec<Value>> {
    config
        .get("service")?
        .as_map()?
        .get("extensions")?
        .as_list()
        .map(<[Value]>::to_vec)
}

/// The union where both sides have a list; where only one has, the plain merge has done what is right.
fn union(base: Option<Vec<Value>>, top: Option<Vec<Value>>) -> Option<Vec<Value>> {
    let mut all = base?;
    let mut seen = BTreeSet::from_iter(all.iter().cloned());
    all.extend(top?.into_iter().filter(|it| seen.insert(it.clone())));
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::{any_map, flow, list, map, names};
    use proptest::prelude::*;

    fn bodies<const N: usize>(entries: [(&str, Value); N]) -> BTreeMap<String, Value> {
        entries
            .into_iter()
            .map(|(name, body)| (name.to_owned(), body))
            .collect()
    }

    #[test]
    fn a_path_is_expanded_at_any_depth_of_an_owned_body() {
        let nested = |inner: Value| Map::from_iter([("a".to_owned(), inner)]);
        let expanded = nested(map([("b", map([("c", Value::Null)]))]));

        assert_eq!(
            into_expanded(nested(map([("b::c", Value::Null)]))),
            expanded
        );
        assert_eq!(into_expanded(expanded.clone()), expanded);
    }

    #[test]
    fn the_empty_name_comes_last_and_wins() {
        let merged = merge(&bodies([
            ("", map([("a", Value::Int(0))])),
            ("b", map([("a", Value::Int(2)), ("b", Value::Int(2))])),
            ("a", map([("b", Value::Int(1))])),
        ]));
        assert_eq!(
            merged,
            Ok(map([("a", Value::Int(0)), ("b", Value::Int(2))]))
        );
    }

    #[test]
    fn maps_merge_and_lists_are_replaced() {
        let merged = merge(&bodies([
            (
                "1",
                map([("p", map([("x", names(["a"])), ("y", Value::Int(1))]))]),
            ),
            ("2", map([("p", map([("x", names(["b"]))]))])),
        ]));
        assert_eq!(
            merged,
            Ok(map([(
                "p",
                map([("x", names(["b"])), ("y", Value::Int(1))])
            )]))
        );
    }

    #[test]
    fn a_null_replaces_a_map() {
        let merged = merge(&bodies([
            ("1", map([("p", map([]))])),
            ("2", map([("p", Value::Null)])),
        ]));
        assert_eq!(merged, Ok(map([("p", Value::Null)])));
    }

    #[test]
    fn service_extensions_are_united() {
        let service = |extensions| map([("service", map([("extensions", extensions)]))]);
        let merged = merge(&bodies([
            ("1", service(names(["opamp", "zpages"]))),
            ("2", service(names(["pprof", "opamp"]))),
        ]));
        assert_eq!(merged, Ok(service(names(["opamp", "zpages", "pprof"]))));
    }

    #[test]
    fn an_empty_body_counts_as_an_empty_map_and_a_list_is_refused() {
        assert_eq!(merge(&bodies([("1", Value::Null)])), Ok(map([])));
        let refused = merge(&bodies([("x", list([]))]));
        assert_eq!(
            refused,
            Err(Error::NotAMap {
                name: "x".into(),
                found: "a list"
            })
        );
    }

    #[test]
    fn double_colon_keys_are_expanded_outside_lists_to_a_bounded_depth() {
        let body = flow(r#"{"a::b::c": 1, a: {"b::d": [{"x::y": 2}]}}"#);
        let nested = flow(r#"{a: {b: {c: 1, d: [{"x::y": 2}]}}}"#);
        assert_eq!(merge(&bodies([("", body)])), Ok(nested));
        let deep = map([("a::".repeat(100_000).as_str(), Value::Null)]);
        assert_eq!(
            merge(&bodies([("", deep)])).unwrap().depth(),
            EXPANDED_DEPTH_MAX
        );
    }

    proptest! {
        #[test]
        fn merging_a_config_over_itself_changes_nothing(a in any_map()) {
            let Value::Map(a) = a else { return Ok(()) };
            let once = over(a.clone(), &a);
            prop_assert_eq!(over(once.clone(), &a), once);
        }

        #[test]
        fn the_last_body_is_in_the_result(a in any_map(), b in any_map()) {
            let (Value::Map(a), Value::Map(b)) = (a, b) else { return Ok(()) };
            let merged = Value::Map(over(a, &b));
            for (path, leaf) in Value::Map(b).leaves() {
                let extension = path.to_string().starts_with("service.extensions");
                prop_assert!(extension || !leaf.is_container() && merged.get(&path) == Some(leaf)
                    || leaf.is_container() && merged.get(&path).is_some());
            }
        }
    }
}
