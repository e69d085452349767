//! Changes in collector releases that leave a config valid, but make it do something else.

use otelconfig::read::model::{Config, Kind, is_same_type, type_of};
use otelconfig::value::Value;
use primitives::selector::Version;
use proto::api::VersionCount;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// The first release that has it. `None` if that depends on a component's own version.
    since: Option<(u64, u64)>,
    pub text: &'static str,
}

const CPU: Change = Change {
    since: Some((0, 157)),
    text: "from 0.157, receiver host_metrics omits the attribute cpu by default: check queries by core",
};
const ROUTING: Change = Change {
    since: Some((0, 157)),
    text: "from 0.157, connector routing ignores errors by default: set its error_mode",
};
const KUBERNETES: Change = Change {
    since: None,
    text: "processor k8s_attributes 1.x renames attributes that this config uses, such as k8s.pod.labels.* to k8s.pod.label.*: match both names",
};

const OLD_KUBERNETES_NAMES: [&str; 6] = [
    "k8s.pod.labels.",
    "k8s.pod.annotations.",
    "k8s.node.labels.",
    "k8s.node.annotations.",
    "k8s.namespace.labels.",
    "k8s.namespace.annotations.",
];

impl Change {
    /// False if the role's agents all run a release that has it.
    pub fn is_ahead_of(&self, versions: &[VersionCount]) -> bool {
        let has_it = |it: &VersionCount| {
            Version::parse(&it.version)
                .zip(self.since)
                .is_some_and(|(version, since)| version.release() >= since)
        };
        versions.is_empty() || !versions.iter().all(has_it)
    }
}

/// The changes up to the `candidate` that affect this config.
pub fn affecting(merged: &Value, candidate: Option<&Version>) -> Vec<Change> {
    let config = Config::of(merged);
    let any = |kind: Kind, name: &str, holds: fn(&Value) -> bool| {
        let ids = config
            .defined(kind)
            .filter(|id| is_same_type(kind, type_of(id), name));
        ids.filter_map(|id| config.settings(kind, id)).any(holds)
    };
    // The processor may run on another collector, before this one.
    let has_old_name = merged
        .leaves()
        .into_iter()
        .filter_map(|(_, it)| it.as_str())
        .any(|text| {
            let unescaped = text.replace('\\', "");
            OLD_KUBERNETES_NAMES
                .iter()
                .any(|name| unescaped.contains(name))
        });
    let changes = [
        any(Kind::Receiver, "host_metrics", |it| {
            it.at(&["scrapers", "cpu"]).is_some()
        })
        .then_some(CPU),
        any(Kind::Connector, "routing", |it| {
            it.at(&["error_mode"]).is_none()
        })
        .then_some(ROUTING),
        has_old_name.then_some(KUBERNETES),
    ];
    let is_reached = |it: &Change| {
        candidate
            .zip(it.since)
            .is_none_or(|(version, since)| version.release() >= since)
    };
    changes.into_iter().flatten().filter(is_reached).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_named_if_the_config_depends_on_it_and_the_upgrade_crosses_it() {
        let cpu = "receivers: {hostmetrics/a: {scrapers: {cpu: }}}";
        for (yaml, candidate, expected) in [
            (cpu, "0.157.0", Some(CPU)),
            (cpu, "0.156.0", None),
            (
                "receivers: {host_metrics: {scrapers: {load: }}}",
                "0.165.0",
                None,
            ),
            (
                "connectors: {routing: {table: []}}",
                "0.165.0",
                Some(ROUTING),
            ),
            (
                "connectors: {routing: {error_mode: propagate}}",
                "0.165.0",
                None,
            ),
            (
                "processors: {groupbyattrs: {keys: [k8s.pod.labels.app]}}",
                "0.165.0",
                Some(KUBERNETES),
            ),
        ] {
            let found = affecting(
                &proto::yaml::parse(yaml).unwrap(),
                Version::parse(candidate).as_ref(),
            );
            assert_eq!(found, Vec::from_iter(expected), "{yaml}");
        }
        let versions = ["0.157.0", "0.156.0"].map(|it| VersionCount {
            version: it.to_owned(),
            agents: 1,
        });
        assert!(CPU.is_ahead_of(&versions) && !CPU.is_ahead_of(&versions[..1]));
    }
}
