//! Checks for a role that configures an opamp-bridge.

use std::collections::BTreeMap;

use super::{Finding, marks, validate};
use crate::family::Role;
use crate::read::bridge::{MANAGED_LABEL, SERVICE, is_key, is_reporting, is_resource};
use crate::value::{Map, Path, Value};
use primitives::selector::Selector;

const API_VERSION: &str = "opentelemetry.io/v1beta1";

/// Checks parsed files of which at least one is an `OpenTelemetryCollector`. Paths start at each resource's spec.
pub fn check_resources(bodies: &BTreeMap<String, Value>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (key, body) in bodies {
        let at = Path::of([key.as_str()]);
        if let Some(problem) = envelope(key, body) {
            findings.push(Finding::error(at, format!("`{key}` {problem}")));
            continue;
        }
        let mut spec: Map = body
            .at(&["spec"])
            .and_then(Value::as_map)
            .cloned()
            .unwrap_or_default();
        let config = spec.remove("config").unwrap_or_default();
        findings.extend(within(&at.key("config"), validate(&config)));
        findings.extend(within(&at, marks::check(&Value::Map(spec))));
    }
    findings
}

/// Checks the rest of such a role.
pub fn check_bridge_role(role: &Role) -> Vec<Finding> {
    let bridges = format!("service.name = {SERVICE}");
    let mut problems = Vec::new();
    if !Selector::parse(&bridges).is_ok_and(|bridges| role.selector.implies(&bridges)) {
        problems.push(format!(
            "only an opamp-bridge can apply OpenTelemetryCollector resources: add `{bridges}` to the selector"
        ));
    }
    if role.baseline.is_empty() {
        problems.push(
            "a role for an opamp-bridge needs a baseline: give the resources that a rollback of its first rollout restores"
                .to_owned(),
        );
    }
    let error = |message| Finding::error(Path::root(), message);
    problems.into_iter().map(error).collect()
}

/// Moves findings about a part of a merged config to that part's path.
pub fn within(part: &Path, findings: Vec<Finding>) -> Vec<Finding> {
    let Some(crate::value::Segment::Key(resource)) = part.segments().first() else {
        return findings;
    };
    let moved = |finding: Finding| Finding {
        path: part.join(&finding.path),
        message: format!("`{resource}`: {}", finding.message),
        // A resource has no local files that could supply what it lacks.
        incomplete: false,
        ..finding
    };
    findings.into_iter().map(moved).collect()
}

fn envelope(key: &str, body: &Value) -> Option<String> {
    let text = |path: &[&str]| body.at(path).and_then(Value::as_str);
    if !is_resource(body) {
        return Some("is not an OpenTelemetryCollector, as the role's other files are: move it to another role".to_owned());
    }
    let (namespace, name) = key.split_once('/').unwrap_or_default();
    if !is_key(key) || !is_name(namespace) || !is_name(name) {
        return Some("is not a valid key for a resource: write the config as a map from `namespace/name` to each resource".to_owned());
    }
    if text(&["apiVersion"]) != Some(API_VERSION) {
        return Some(format!("needs `apiVersion: {API_VERSION}`"));
    }
    let differs = |field, expected| text(&["metadata", field]).is_some_and(|it| it != expected);
    if differs("namespace", namespace) || differs("name", name) {
        return Some("has another namespace or name in its metadata: make them agree".to_owned());
    }
    if text(&["metadata", "labels", MANAGED_LABEL]).is_none() || is_reporting(body) {
        return Some(format!(
            "would be refused by the bridge: label it `{MANAGED_LABEL}: \"true\"`, in quotes, and not as reporting"
        ));
    }
    None
}

fn is_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c);
    (1..=253).contains(&name.len()) && name.chars().all(is_allowed)
}

#[cfg(test)]
mod tests;
