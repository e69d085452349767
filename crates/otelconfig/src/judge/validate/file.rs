//! What one delivered file does to the config that the Supervisor merges it over.
//!
//! Files are checked one by one, because a later file does not restore what an earlier one erased.

use std::collections::BTreeMap;

use super::Finding;
use crate::read::merge::{as_written, expand};
use crate::read::spelling::is_unresolved;
use crate::value::{Map, Path, Value};

/// Checks one parsed file of a role's config.
pub fn check_file(body: &Value) -> Vec<Finding> {
    let Value::Map(written) = body else {
        return vec![];
    };
    let mut findings = overlapping_keys(written);
    let body = Value::Map(expand(written));
    if let Some(Value::Null | Value::String(_)) = body.at(&["extensions"]) {
        findings.push(Finding::error(Path::of(["extensions"]),
            "extensions is not a map, so it erases the Supervisor's opamp extension and the collector exits: \
             list the extensions under it, write `extensions: {}`, or remove the key"));
    }
    if body
        .at(&["service"])
        .is_some_and(|service| service.as_map().is_none())
    {
        findings.push(Finding::error(Path::of(["service"]),
            "service is not a map, so the Supervisor's merge drops every pipeline: put `pipelines` under it"));
    }
    if body
        .at(&["service", "telemetry"])
        .is_some_and(Value::is_null)
    {
        findings.push(Finding::warning(Path::of(["service", "telemetry"]),
            "service.telemetry has no value, which erases the Supervisor's telemetry settings: remove the key"));
    }
    for keys in [["service", "extensions"], ["service", "telemetry"]] {
        if body.at(&keys).is_some_and(is_unresolved) {
            let path = Path::of(keys);
            let message = format!(
                "{path} is a reference, which the Supervisor overwrites with its own value: use references only inside it"
            );
            findings.push(Finding::warning(path, message));
        }
    }
    findings.extend(body.at(&["extensions", "opamp"]).map(opamp));
    findings
}

fn opamp(settings: &Value) -> Finding {
    let path = Path::of(["extensions", "opamp"]);
    match settings
        .as_map()
        .is_some_and(|map| map.keys().eq(["agent_description"]))
    {
        true => Finding::warning(
            path,
            "extensions.opamp can change the attributes that agents report, and so the selectors they match",
        ),
        false => Finding::error(
            path,
            "extensions.opamp overrides the extension that connects the collector to its Supervisor, which can cut \
             the agent off: remove it, or rename it to opamp/NAME",
        ),
    }
}

/// The collector's loader splits top-level `::` keys in Go's random map order, and `a` then overwrites `a::b`.
fn overlapping_keys(written: &Map) -> Vec<Finding> {
    let overlap = |key: &String| {
        let mut prefixes = key.match_indices("::").map(|(at, _)| &key[..at]);
        let prefix = prefixes.find(|prefix| written.contains_key(*prefix))?;
        let message = format!(
            "`{key}` and `{prefix}` are in one file, so the Supervisor drops the former at random: move it under `{prefix}`"
        );
        Some(Finding::warning(Path::of([key.as_str()]), message))
    };
    written.keys().filter_map(overlap).collect()
}

/// Finds nested `a::b` keys that the collector drops at random, given all parsed files of a role by name.
///
/// The collector flattens its config to leaves and rebuilds it in Go's random map order. A leaf at `a` or `a.b`, from
/// any file, then overwrites `a::b` or is overwritten by it.
pub fn check_nested_keys(bodies: &BTreeMap<String, Value>) -> Vec<Finding> {
    let mut findings = Vec::new();
    nested_keys(&as_written(bodies), &[], &mut findings);
    findings
}

fn nested_keys(map: &Map, parents: &[&str], findings: &mut Vec<Finding>) {
    for (key, value) in map {
        let keys = [parents, &[key.as_str()]].concat();
        if let Some((first, rest)) = key.split_once("::")
            && map.get(first).is_some_and(|other| has_leaf_on(other, rest))
        {
            let message = format!(
                "`{key}` overlaps `{first}` beside it, so the collector drops one of them at random: move it under `{first}`"
            );
            let path = Path::of(keys.iter().copied());
            findings.push(Finding::warning(path, message));
        }
        if let Value::Map(inner) = value {
            nested_keys(inner, &keys, findings);
        }
    }
}

/// Whether `value` ends before the `::` path does, or has a value there.
fn has_leaf_on(value: &Value, path: &str) -> bool {
    let Some(map) = value.as_map().filter(|map| !map.is_empty()) else {
        return true;
    };
    match path.split_once("::") {
        Some((first, rest)) => map.get(first).is_some_and(|inner| has_leaf_on(inner, rest)),
        None => map.contains_key(path),
    }
}
