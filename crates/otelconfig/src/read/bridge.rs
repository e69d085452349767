//! The OpenTelemetry Operator's opamp-bridge, whose config map holds `OpenTelemetryCollector` resources by `namespace/name`.
//!
//! A bridge deletes every managed resource that a config map lacks. [`Managed::obstacle`] keeps such a map from being sent.

use std::collections::{BTreeMap, BTreeSet};

use crate::value::{Path, Value};
use primitives::wording::first_few;

/// The `service.name` of a bridge in operator mode.
pub const SERVICE: &str = "io.opentelemetry.operator-opamp-bridge";

/// Set to `true` or to a bridge's name, it lets that bridge change and delete the resource.
pub const MANAGED_LABEL: &str = "opentelemetry.io/opamp-managed";

const REPORTING_LABEL: &str = "opentelemetry.io/opamp-reporting";

/// An older bridge deletes each resource that it has applied and that a later config lacks, whatever its labels are by then.
pub const FIRST_THAT_CHECKS_LABELS: (u64, u64) = (0, 163);

/// Collectors that a message names; it counts the others.
const NAMED_MAX: usize = 5;

/// The collectors that a bridge may delete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Managed {
    /// Created by the family that owns the bridge.
    pub created: Vec<String>,
    /// They existed when that family first named them.
    pub adopted: Vec<String>,
    /// All others.
    pub foreign: Vec<String>,
    /// Those that a bridge before [`FIRST_THAT_CHECKS_LABELS`] has applied. They may have another owner by now.
    pub applied: Vec<String>,
}

/// Where a config map comes from, which decides what it may drop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// May drop created and adopted collectors.
    Owner,
    /// May drop created collectors.
    Rollback,
    /// May drop none.
    OtherFamily,
}

/// Why a config map is not sent to an agent that is no collector.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Obstacle {
    /// The agent is an application: see `fleet::sdk`.
    #[display("it is an application with an OpenTelemetry SDK, not a collector")]
    Sdk,
    #[display(
        "it is an opamp-bridge, and the config is not a set of OpenTelemetryCollector resources"
    )]
    NotResources,
    #[display(
        "the bridge has not listed its collectors: it needs the ReportsHealth capability, good health and at most 256 collectors"
    )]
    Unlisted,
    #[display(
        "the bridge would delete {}, which this family did not create: add each to the role's config and baseline, or label it \
         `{REPORTING_LABEL}: \"true\"`",
        first_few(_0, NAMED_MAX)
    )]
    WouldDelete(Vec<String>),
    #[display(
        "a bridge before 0.163 would delete {_0}, whatever its labels: delete it or label it as reporting, then restart or upgrade the bridge"
    )]
    OldBridgeWouldDelete(String),
}

pub fn is_resource(body: &Value) -> bool {
    body.at(&["kind"]).and_then(Value::as_str) == Some("OpenTelemetryCollector")
}

/// Whether a config map key, or a top-level key of a merged config, names a resource.
pub fn is_key(key: &str) -> bool {
    key.contains('/')
}

/// Whether the bridge only reports this resource, and never changes or deletes it.
pub fn is_reporting(resource: &Value) -> bool {
    let label = resource.at(&["metadata", "labels", REPORTING_LABEL]);
    label
        .and_then(Value::as_str)
        .is_some_and(|label| label.eq_ignore_ascii_case("true"))
}

/// An image's repository, and its tag with any digest.
pub fn split_tag(image: &str) -> Option<(&str, &str)> {
    // A registry's port has a colon too.
    let name_at = image.rfind('/').unwrap_or(0);
    let tag_at = name_at + image[name_at..].find(':')?;
    Some((&image[..tag_at], &image[tag_at + 1..]))
}

/// The resources' specs by key, or `None` for an ordinary config map. Collectors that connect through a bridge's proxy add
/// entries of their own, which are left out.
pub fn specs(bodies: &BTreeMap<String, Value>) -> Option<Value> {
    let specs: crate::value::Map = bodies
        .iter()
        .filter(|(key, body)| is_key(key) && is_resource(body))
        .map(|(key, body)| (key.clone(), body.at(&["spec"]).cloned().unwrap_or_default()))
        .collect();
    (!specs.is_empty()).then_some(Value::Map(specs))
}

/// The collector configs in a merged config, with their paths: one for each resource, or the merged config itself.
pub fn configs(merged: &Value) -> Vec<(Path, &Value)> {
    let specs = merged.as_map().into_iter().flatten();
    if !holds_specs(merged) {
        return vec![(Path::root(), merged)];
    }
    specs
        .filter_map(|(key, spec)| Some((Path::of([key, "config"]), spec.at(&["config"])?)))
        .collect()
}

/// Whether this merged config came from [`specs`].
pub fn holds_specs(merged: &Value) -> bool {
    merged
        .as_map()
        .is_some_and(|map| !map.is_empty() && map.keys().all(|key| is_key(key)))
}

impl Managed {
    /// `names` are the resources in the config map.
    pub fn obstacle(
        managed: Option<&Self>,
        names: Option<&BTreeSet<String>>,
        sender: Sender,
    ) -> Option<Obstacle> {
        let Some(names) = names else {
            return Some(Obstacle::NotResources);
        };
        let Some(managed) = managed else {
            return Some(Obstacle::Unlisted);
        };
        if let Some(key) = managed.applied.iter().find(|key| !names.contains(*key)) {
            return Some(Obstacle::OldBridgeWouldDelete(key.clone()));
        }
        let created = managed
            .created
            .iter()
            .filter(|_| sender == Sender::OtherFamily);
        let adopted = managed.adopted.iter().filter(|_| sender != Sender::Owner);
        let protected = managed.foreign.iter().chain(adopted).chain(created);
        let missing: Vec<String> = protected
            .filter(|key| !names.contains(*key))
            .cloned()
            .collect();
        (!missing.is_empty()).then_some(Obstacle::WouldDelete(missing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys<C: FromIterator<String>>(keys: &[&str]) -> C {
        keys.iter().map(|key| (*key).to_owned()).collect()
    }

    #[test]
    fn what_a_config_may_drop_depends_on_its_sender() {
        let managed = Managed {
            created: keys(&["a/created"]),
            adopted: keys(&["a/adopted"]),
            foreign: keys(&["a/foreign"]),
            applied: vec![],
        };
        let all = ["a/foreign", "a/adopted", "a/created"];
        for (sender, protected) in [
            (Sender::Owner, &all[..1]),
            (Sender::Rollback, &all[..2]),
            (Sender::OtherFamily, &all),
        ] {
            let obstacle = |names| Managed::obstacle(Some(&managed), Some(&keys(names)), sender);
            assert_eq!(obstacle(&[]), Some(Obstacle::WouldDelete(keys(protected))));
            assert_eq!(obstacle(protected), None);
        }
    }

    #[test]
    fn nothing_is_sent_without_both_lists() {
        let none = Managed::default();
        assert_eq!(
            Managed::obstacle(Some(&none), None, Sender::Owner),
            Some(Obstacle::NotResources)
        );
        assert_eq!(
            Managed::obstacle(None, Some(&keys(&["a/b"])), Sender::Owner),
            Some(Obstacle::Unlisted)
        );
    }
}
