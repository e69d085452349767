//! Which collectors an opamp-bridge has, which of them its family owns, and whether a config may be sent to it.

use std::borrow::Cow;
use std::collections::BTreeSet;

use fleet::desired_state::{Desired, Reason, Snapshot, SnapshotRole};
use otelconfig::family::ConfigMap;
use otelconfig::read::bridge::{
    FIRST_THAT_CHECKS_LABELS, Managed, Obstacle, SERVICE, Sender, holds_specs, is_key, is_reporting,
};
use primitives::digest::Digest;
use primitives::selector::{Facts, Version};
use proto::opamp::{AgentCapabilities, AgentConfigObject, AgentToServer, ComponentHealth};
use proto::store;
use proto::yaml::Budget;

use crate::inventory::{RecordFacts, Row, owner};
use crate::partition::merge::{attribute, cut};
use crate::partition::merged_config;

/// A bridge that reports more is not configured.
const COLLECTORS_MAX: usize = 256;

/// A namespace, a slash and a name.
const KEY_BYTES_MAX: usize = 63 + 1 + 253;

/// A bridge sends its resources only when asked, or when it has applied a config. With its default heartbeat, asking at
/// every fourth message notices an edit within 90 s.
const REFRESH_EVERY: u64 = 4;

/// A pod that is pending for longer than this is stuck, usually because its image cannot be pulled.
const PENDING_NS_MAX: u64 = 120_000_000_000;

/// The keys of a config map that consists of resources.
pub fn resource_keys(config: &ConfigMap) -> Option<BTreeSet<String>> {
    // The keys rule out most maps without parsing them.
    let is_resources = config.keys().all(|key| is_key(key))
        && merged_config(config).is_some_and(|merged| holds_specs(&merged));
    is_resources.then(|| config.keys().cloned().collect())
}

/// Records the collectors that a message lists.
pub(crate) fn note_report(agent: &mut store::Agent, message: &AgentToServer) {
    if attribute(agent, "service.name") != SERVICE {
        agent.bridge = None;
        return;
    }
    // Bridges before 0.157 report no version.
    let version = Version::parse(attribute(agent, "service.version"));
    let bridge = agent.bridge.get_or_insert_default();
    bridge.checks_labels = version.is_some_and(|it| it.release() >= FIRST_THAT_CHECKS_LABELS);
    // Before the list changes: a resource whose label is removed disappears from it.
    bridge.applied = applied(bridge);
    if let Some(health) = &message.health {
        let keys = health.component_health_map.keys().filter(|key| is_key(key));
        // An unhealthy bridge could not read the Kubernetes API.
        bridge.listed = health.healthy && keys.clone().count() <= COLLECTORS_MAX;
        if bridge.listed {
            bridge.collectors = keys.map(|key| cut(key, KEY_BYTES_MAX)).collect();
        }
    }
    let effective = message.effective_config.as_ref();
    if let Some(files) = effective.and_then(|config| config.config_map.as_ref()) {
        let resources = files.config_map.iter().filter(|(key, _)| is_key(key));
        let mut budget = Budget::for_report();
        bridge.reporting = resources
            .take(COLLECTORS_MAX)
            .filter(|(_, file)| is_read_only(file, &mut budget))
            .map(|(key, _)| cut(key, KEY_BYTES_MAX))
            .collect();
    }
    release_removed(bridge);
}

/// See [`Managed::applied`]. A resource that Kubernetes refused to create is not among them, so it holds no rollback back.
fn applied(bridge: &store::Bridge) -> Vec<String> {
    let has_existed =
        |key: &&String| bridge.collectors.contains(key) || bridge.applied.contains(key);
    let named = bridge.named.iter().filter(|_| !bridge.checks_labels);
    named.filter(has_existed).cloned().collect()
}

/// A bridge's health, made bad by a stuck pod of a collector that its family configures. The bridge itself stays healthy
/// whatever its pods do. Its own verdict on a collector is bad during every rolling update, so that is not used.
pub(crate) fn with_pod_health<'h>(
    agent: &store::Agent,
    health: &'h ComponentHealth,
) -> Cow<'h, ComponentHealth> {
    let is_stuck = |pod: &ComponentHealth| {
        let age_ns = pod
            .status_time_unix_nano
            .saturating_sub(pod.start_time_unix_nano);
        pod.status == "Pending" && pod.start_time_unix_nano != 0 && age_ns > PENDING_NS_MAX
    };
    let mut named = agent.bridge.iter().flat_map(|bridge| &bridge.named);
    let stuck = named.find(|key| {
        let collector = health.component_health_map.get(*key);
        collector.is_some_and(|it| it.component_health_map.values().any(is_stuck))
    });
    match stuck.filter(|_| health.healthy) {
        None => Cow::Borrowed(health),
        Some(key) => Cow::Owned(ComponentHealth {
            healthy: false,
            last_error: format!("a pod of {key} has been pending for more than 2 minutes"),
            ..health.clone()
        }),
    }
}

/// A collector that the family no longer names is not its own once it is gone, or has been handed over as reporting.
fn release_removed(bridge: &mut store::Bridge) {
    let is_kept = |key: &String| bridge.collectors.contains(key) && !bridge.reporting.contains(key);
    bridge.removing.retain(is_kept);
    let is_owned = |key: &String| bridge.named.contains(key) || bridge.removing.contains(key);
    bridge.adopted.retain(is_owned);
}

/// A resource that is too large to read may have the label.
fn is_read_only(file: &AgentConfigObject, budget: &mut Budget) -> bool {
    let text = std::str::from_utf8(&file.body).unwrap_or_default();
    budget
        .read(text)
        .map_or_else(|it| it.is_over_budget(), |(it, _)| is_reporting(&it))
}

/// Records that the family now owns the collectors of this delivery.
pub(crate) fn note_offer(agent: &mut store::Agent, snapshot: &Snapshot, delivery: Digest) {
    let (Some(bridge), Some(names)) = (&mut agent.bridge, snapshot.resources.get(&delivery)) else {
        return;
    };
    let owned: BTreeSet<String> = bridge
        .named
        .drain(..)
        .chain(bridge.removing.drain(..))
        .collect();
    let existing = names
        .difference(&owned)
        .filter(|key| bridge.collectors.contains(key));
    bridge.adopted.extend(existing.cloned());
    bridge.removing = owned.difference(names).cloned().collect();
    bridge.named = names.iter().cloned().collect();
    release_removed(bridge);
}

/// Whether to answer this message with a request for full state.
pub(crate) fn needs_refresh(agent: &store::Agent, message: &AgentToServer) -> bool {
    agent.bridge.is_some() && message.sequence_num.is_multiple_of(REFRESH_EVERY)
}

/// `None`: the agent has not listed its collectors.
pub(crate) fn managed(agent: &store::Agent) -> Option<Managed> {
    let bridge = agent.bridge.as_ref().filter(|bridge| bridge.listed)?;
    let mut managed = Managed {
        applied: applied(bridge),
        ..Managed::default()
    };
    for key in bridge
        .collectors
        .iter()
        .filter(|key| !bridge.reporting.contains(key))
    {
        let list = if bridge.adopted.contains(key) {
            &mut managed.adopted
        } else if bridge.named.contains(key) || bridge.removing.contains(key) {
            &mut managed.created
        } else {
            &mut managed.foreign
        };
        list.push(key.clone());
    }
    Some(managed)
}

/// See [`fleet::sdk::is_sdk`]. The index decodes a record without its attributes, so the facts come separately.
pub(crate) fn is_sdk(agent: &store::Agent, facts: &impl Facts) -> bool {
    let lists_components =
        agent.capabilities & AgentCapabilities::ReportsAvailableComponents as u64 != 0;
    agent.bridge.is_none() && fleet::sdk::is_sdk(facts, lists_components)
}

/// Whether the agent is an SDK, or a bridge that must not be sent what is desired.
pub(crate) fn withholds(agent: &store::Agent, snapshot: &Snapshot, desired: &Desired) -> bool {
    if is_sdk(agent, &RecordFacts(agent)) {
        return desired.delivery.is_some();
    }
    let is_bridge = attribute(agent, "service.name") == SERVICE
        || RecordFacts(agent).label("service.name") == Some(SERVICE);
    is_bridge && {
        let names = desired.delivery.and_then(|it| snapshot.resources.get(&it));
        Managed::obstacle(
            managed(agent).as_ref(),
            names,
            sender(owner(agent), desired),
        )
        .is_some()
    }
}

/// Why a row is not sent what is desired. `None` for a collector.
pub fn withheld<S: AsRef<str>>(
    row: &Row,
    snapshot: &Snapshot,
    desired: &Desired<S>,
) -> Option<Obstacle> {
    if row.is_sdk() {
        return desired.delivery.map(|_| Obstacle::Sdk);
    }
    let delivery = desired.delivery.filter(|_| row.many_collectors())?;
    let names = snapshot.resources.get(&delivery);
    Managed::obstacle(row.managed(), names, sender(row.owner(), desired))
}

/// Why a rollout of `family` cannot bring a row to this role of its target. `None` for a collector.
pub fn unfit(
    row: &Row,
    snapshot: &Snapshot,
    family: &str,
    role: &SnapshotRole,
) -> Option<Obstacle> {
    if !row.many_collectors() {
        return row.is_sdk().then_some(Obstacle::Sdk);
    }
    let delivery = role.delivery_for(row)?;
    let obstacle =
        |hash, sender| Managed::obstacle(row.managed(), snapshot.resources.get(hash), sender);
    match row.owner() {
        Some((owner, _)) if owner == family => obstacle(&delivery, Sender::Owner),
        Some(_) => obstacle(&delivery, Sender::OtherFamily),
        None => obstacle(&delivery, Sender::OtherFamily)
            .or_else(|| obstacle(&role.baseline, Sender::Rollback)),
    }
}

fn sender<S: AsRef<str>>(owner: Option<(&str, &str)>, desired: &Desired<S>) -> Sender {
    let next = desired.owner.as_ref().map(|(family, _)| family.as_ref());
    match desired.reason {
        Reason::RolledBack { .. } => Sender::Rollback,
        _ if owner.map(|(family, _)| family) == next => Sender::Owner,
        _ => Sender::OtherFamily,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reports(agent: &mut store::Agent, healthy: bool, keys: &[&str]) {
        let child = |key: &&str| ((*key).to_owned(), ComponentHealth::default());
        let message = AgentToServer {
            health: Some(ComponentHealth {
                healthy,
                component_health_map: keys.iter().map(child).collect(),
                ..ComponentHealth::default()
            }),
            ..AgentToServer::default()
        };
        note_report(agent, &message);
    }

    fn is_offered(agent: &mut store::Agent, keys: &[&str]) {
        let (mut snapshot, hash) = (Snapshot::default(), Digest::of("test", &[]));
        let keys = keys.iter().map(|key| (*key).to_owned());
        snapshot.resources.insert(hash, keys.collect());
        note_offer(agent, &snapshot, hash);
    }

    fn bridge() -> store::Agent {
        store::Agent {
            attributes: vec![store::Attribute {
                key: "service.name".to_owned(),
                value: SERVICE.to_owned(),
                identifying: true,
            }],
            ..store::Agent::default()
        }
    }

    #[test]
    fn a_removed_collector_is_owned_until_it_is_gone_and_not_when_it_comes_back() {
        let agent = &mut bridge();
        reports(agent, true, &["a/x", "a/y", "proxied-uid"]);
        assert_eq!(managed(agent).unwrap().foreign, ["a/x", "a/y"]);
        is_offered(agent, &["a/x", "a/y"]);
        is_offered(agent, &["a/x"]);
        reports(agent, true, &["a/x", "a/y"]);
        assert_eq!(managed(agent).unwrap().adopted, ["a/x", "a/y"]);
        reports(agent, true, &["a/x"]);
        reports(agent, true, &["a/x", "a/y"]);
        assert_eq!(managed(agent).unwrap().foreign, ["a/y"]);
    }

    #[test]
    fn a_collector_that_was_handed_over_stays_foreign_when_it_is_managed_again() {
        let agent = &mut bridge();
        reports(agent, true, &[]);
        is_offered(agent, &["a/x", "a/y"]);
        reports(agent, true, &["a/x", "a/y"]);
        agent.bridge.as_mut().unwrap().reporting = vec!["a/y".to_owned()];
        is_offered(agent, &["a/x"]);
        agent.bridge.as_mut().unwrap().reporting.clear();
        let managed = managed(agent).unwrap();
        assert_eq!(managed.created, ["a/x"]);
        assert_eq!(managed.foreign, ["a/y"]);
    }

    #[test]
    fn only_a_stuck_pod_of_its_familys_collectors_makes_a_bridge_unhealthy() {
        let agent = &mut bridge();
        reports(agent, true, &["a/ours", "a/theirs"]);
        is_offered(agent, &["a/ours"]);
        for (key, phase, age_ns, healthy) in [
            ("a/ours", "Pending", PENDING_NS_MAX + 1, false),
            ("a/ours", "Pending", PENDING_NS_MAX, true),
            ("a/ours", "Running", PENDING_NS_MAX + 1, true),
            ("a/theirs", "Pending", PENDING_NS_MAX + 1, true),
        ] {
            let pod = ComponentHealth {
                status: phase.into(),
                start_time_unix_nano: 1,
                status_time_unix_nano: 1 + age_ns,
                ..ComponentHealth::default()
            };
            let parent = |key: &str, child| ComponentHealth {
                healthy: true,
                component_health_map: [(key.to_owned(), child)].into(),
                ..ComponentHealth::default()
            };
            let health = parent(key, parent("a/pod", pod));
            let judged = with_pod_health(agent, &health);
            assert_eq!(judged.healthy, healthy, "{key} {phase} {age_ns}");
        }
    }

    #[test]
    fn an_old_bridge_is_sent_no_config_that_lacks_a_collector_which_it_has_applied() {
        for (version, is_old) in [
            ("", true),
            ("0.158.0", true),
            ("v0.162.1", true),
            ("0.163.0", false),
        ] {
            // Handed over as reporting, or hidden from the bridge by removing its label.
            for listed in [&["a/x", "a/y"][..], &["a/x"]] {
                let agent = &mut bridge();
                agent.attributes.push(store::Attribute {
                    key: "service.version".into(),
                    value: version.into(),
                    identifying: true,
                });
                reports(agent, true, &[]);
                is_offered(agent, &["a/x", "a/y", "a/refused"]);
                reports(agent, true, &["a/x", "a/y"]);
                agent.bridge.as_mut().unwrap().reporting = vec!["a/y".to_owned()];
                reports(agent, true, listed);
                for sender in [Sender::Owner, Sender::Rollback, Sender::OtherFamily] {
                    let found = Managed::obstacle(
                        managed(agent).as_ref(),
                        Some(&["a/x".to_owned()].into()),
                        sender,
                    );
                    assert_eq!(
                        found,
                        is_old.then(|| Obstacle::OldBridgeWouldDelete("a/y".into())),
                        "{version}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_bridge_that_cannot_read_its_cluster_has_no_list() {
        let agent = &mut bridge();
        reports(agent, true, &["a/x"]);
        reports(agent, false, &[]);
        assert_eq!(managed(agent), None);
    }
}
