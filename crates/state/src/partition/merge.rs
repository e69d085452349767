//! Merges a message into an agent's record. An absent field is unchanged, and timestamps and ordering are not changes.

use itertools::Itertools;
use otelconfig::add::variables::Mask;
use otelconfig::read::redact::redact_text;
use primitives::digest::Digest;
use prost::Message;
use proto::opamp::{self, AgentToServer, any_value};
use proto::sequence::is_fresh;
use proto::store::{self, Attribute, ConfigState, Link, Transition, Write};
use proto::uid::Uid;

use super::body::{self, BodyCache, Redacted};
use super::effective::{Fingerprint, merge_effective};
use super::errors::without_secrets;
use super::evaluate::Context;
use super::supervisor::{has_restarted, without_log_noise};
use crate::bridge::with_pod_health;
use crate::control::masks::Text;

/// Limits on a stored agent description.
pub(super) const ATTRIBUTES_MAX: usize = 128;
const TEXT_BYTES_MAX: usize = 1024;

/// Limit on the compressed bodies of one report.
const BODIES_BYTES_MAX: usize = 2 << 20;

/// Error texts are truncated to this, since Supervisors include log tails of up to 1 MiB.
pub const ERROR_BYTES_MAX: usize = 8 * 1024;

/// Finds the secrets to hide in a text from this agent.
pub type Secrets<'a> = &'a dyn Fn(&store::Agent, Text) -> Mask;

/// The side effects of merging one message.
#[derive(Default)]
pub struct Merged {
    /// Writes that store new bodies.
    pub bodies: Vec<Write>,
    /// Entries to add to the body cache once those are committed.
    pub cache_entries: Vec<(Digest, Redacted)>,
    /// For the agent's history.
    pub transitions: Vec<Transition>,
    /// The message carried a config status.
    pub status: bool,
    /// The message carried an effective config, and the agent has a delivery to compare it with.
    pub effective: Option<Fingerprint>,
    /// The message carried package statuses.
    pub package: bool,
    /// The package status differs from the stored one.
    pub package_progress: bool,
    /// The message had `agent_disconnect`.
    pub disconnect: bool,
    /// The collector process has restarted.
    pub restarted: bool,
}

impl Merged {
    /// Stores a message as a body, and returns its address. The address is empty if the message is too large.
    fn keep(&mut self, message: &impl Message, body_cache: &BodyCache) -> Vec<u8> {
        let bytes = message.encode_to_vec();
        if bytes.len() > body::KEPT_BYTES_MAX {
            return Vec::new();
        }
        let (address, write) = body_cache.keep(&bytes);
        self.bodies.extend(write);
        address.as_bytes().to_vec()
    }
}

pub fn merge(
    agent: &mut store::Agent,
    uid: Uid,
    message: &AgentToServer,
    ctx: &Context<'_>,
) -> Merged {
    let (body_cache, secrets, now_ms) = (ctx.body_cache, ctx.secrets, ctx.now_ms);
    let mut merged = Merged::default();
    if message.capabilities != 0 {
        agent.capabilities = message.capabilities;
    }
    if let Some(description) = &message.agent_description {
        merge_description(agent, description, now_ms, &mut merged);
    }
    // The description comes first, because it decides whose secrets a new agent may know.
    let masked = without_secrets(message, || secrets(agent, Text::Error));
    let message = masked.as_ref().unwrap_or(message);
    if let Some(health) = &message.health {
        let (health, fresh) = (with_pod_health(agent, health), is_fresh(message));
        merge_health(agent, &health, fresh, body_cache, now_ms, &mut merged);
    }
    if let Some(status) = &message.remote_config_status {
        merge_status(agent, status, now_ms, &mut merged);
    }
    if let Some(statuses) = &message.package_statuses {
        let status = super::packages::status(statuses).map(Box::new);
        merged.package = true;
        merged.package_progress = status != agent.package;
        agent.package = status;
    }
    merge_effective(agent, uid, message, ctx, &mut merged);
    if let Some(components) = &message.available_components {
        merge_components(agent, components, body_cache, &mut merged);
    }
    if let Some(custom) = &message.custom_capabilities {
        agent.custom_capabilities = custom
            .capabilities
            .iter()
            .take(ATTRIBUTES_MAX)
            .map(|c| cut(c, TEXT_BYTES_MAX))
            .collect();
    }
    crate::bridge::note_report(agent, message);
    merged.disconnect = message.agent_disconnect.is_some();
    drop_oversized_bodies(agent, &mut merged);
    merged
}

/// Drops a report's bodies if they would make its entry too large. The rest of the report still counts.
fn drop_oversized_bodies(agent: &mut store::Agent, merged: &mut Merged) {
    if merged
        .bodies
        .iter()
        .map(|write| write.value.len())
        .sum::<usize>()
        <= BODIES_BYTES_MAX
    {
        return;
    }
    merged.bodies.clear();
    merged.cache_entries.clear();
    for file in agent
        .effective
        .iter_mut()
        .flat_map(|effective| &mut effective.files)
    {
        file.body.clear();
        file.dropped = "too large to keep".to_owned();
    }
    if let Some(health) = &mut agent.health {
        health.tree.clear();
    }
    if let Some(components) = &mut agent.components {
        components.body.clear();
    }
}

pub fn transition(at_ms: u64, kind: &str, from: &str, to: &str, detail: &str) -> Transition {
    let detail = cut(detail, 512);
    Transition {
        hash: vec![],
        at_ms,
        kind: kind.to_owned(),
        from: from.to_owned(),
        to: to.to_owned(),
        detail,
    }
}

/// The name used in transitions; empty if the agent was never seen.
pub fn link_name(link: Link) -> &'static str {
    match link {
        Link::Unspecified => "",
        Link::Connected => "connected",
        Link::Lost => "lost",
        Link::Left => "left",
    }
}

/// Value of an attribute; empty if there is none.
pub fn attribute<'a>(agent: &'a store::Agent, key: &str) -> &'a str {
    agent
        .attributes
        .iter()
        .find(|a| a.key == key)
        .map_or("", |a| &a.value)
}

fn merge_description(
    agent: &mut store::Agent,
    description: &opamp::AgentDescription,
    now_ms: u64,
    merged: &mut Merged,
) {
    let of = |pairs: &[opamp::KeyValue], identifying: bool| -> Vec<Attribute> {
        let attribute = |kv: &opamp::KeyValue| Attribute {
            key: cut(&kv.key, 256),
            value: cut(
                &redact_attribute(&kv.key, text(kv.value.as_ref())),
                TEXT_BYTES_MAX,
            ),
            identifying,
        };
        pairs
            .iter()
            .filter(|kv| !kv.key.is_empty())
            .map(attribute)
            .collect()
    };
    let mut attributes = of(&description.identifying_attributes, true);
    attributes.extend(of(&description.non_identifying_attributes, false));
    attributes.sort_by(|a, b| a.key.cmp(&b.key));
    attributes.dedup_by(|later, first| later.key == first.key);
    let dropped = attributes.len().saturating_sub(ATTRIBUTES_MAX);
    agent.attributes_dropped = u32::try_from(dropped).unwrap_or(u32::MAX);
    if dropped > 0 {
        attributes.sort_by_key(|a| (!a.identifying, !is_well_known(&a.key)));
        attributes.truncate(ATTRIBUTES_MAX);
        attributes.sort_by(|a, b| a.key.cmp(&b.key));
    }
    let before = attribute(agent, "service.version").to_owned();
    agent.attributes = attributes;
    let after = attribute(agent, "service.version");
    if !before.is_empty() && before != after {
        merged
            .transitions
            .push(transition(now_ms, "version changed", &before, after, ""));
    }
}

/// Attributes that names, budgets and most selectors rely on. Longer keys, such as `k8s.pod.label.*`, come in bulk.
fn is_well_known(key: &str) -> bool {
    const NAMESPACES: [&str; 12] = [
        "service",
        "host",
        "os",
        "k8s",
        "cloud",
        "deployment",
        "zone",
        "region",
        "cluster",
        "env",
        "environment",
        "role",
    ];
    let mut parts = key.split('.');
    parts
        .next()
        .is_some_and(|first| NAMESPACES.contains(&first))
        && parts.count() <= 2
}

fn merge_health(
    agent: &mut store::Agent,
    health: &opamp::ComponentHealth,
    fresh: bool,
    body_cache: &BodyCache,
    now_ms: u64,
    merged: &mut Merged,
) {
    let before = agent.health.take();
    let error = error_text(&health.last_error);
    let was = before.as_ref().map(|b| b.healthy);
    if was != Some(health.healthy) {
        let name = |healthy: bool| if healthy { "healthy" } else { "unhealthy" };
        let from = was.map_or("", name);
        merged.transitions.push(transition(
            now_ms,
            name(health.healthy),
            from,
            name(health.healthy),
            &error,
        ));
    }
    let started = before.as_ref().map_or(0, |b| b.started_unix_nano);
    if before
        .as_ref()
        .is_some_and(|before| has_restarted(before, health, fresh))
    {
        merged.restarted = true;
        merged
            .transitions
            .push(transition(now_ms, "collector restarted", "", "", ""));
    }
    // Keep the last start time if this message has none, since the next one is compared with it.
    let started_unix_nano = if health.start_time_unix_nano == 0 {
        started
    } else {
        health.start_time_unix_nano
    };
    if merged.restarted || started == 0 {
        agent.started_ms = started_unix_nano / 1_000_000;
    }
    let tree = match health.component_health_map.is_empty() {
        true => Vec::new(),
        false => merged.keep(&without_times(health), body_cache),
    };
    agent.health = Some(store::HealthState {
        healthy: health.healthy,
        status: redact_text(&cut(&health.status, TEXT_BYTES_MAX)),
        last_error: error,
        started_unix_nano,
        tree,
        since_ms: if was == Some(health.healthy) {
            before.map_or(now_ms, |b| b.since_ms)
        } else {
            now_ms
        },
    });
}

fn error_text(reported: &str) -> String {
    redact_text(&cut(&without_log_noise(reported), ERROR_BYTES_MAX))
}

/// The tree without times, so that repeating it changes nothing and equal agents share it. Errors are redacted.
fn without_times(health: &opamp::ComponentHealth) -> opamp::ComponentHealth {
    opamp::ComponentHealth {
        start_time_unix_nano: 0,
        status_time_unix_nano: 0,
        healthy: health.healthy,
        status: health.status.clone(),
        last_error: redact_text(&cut(&health.last_error, ERROR_BYTES_MAX)),
        component_health_map: health
            .component_health_map
            .iter()
            .map(|(k, v)| (k.clone(), without_times(v)))
            .collect(),
        attributes: Vec::new(),
    }
}

fn merge_status(
    agent: &mut store::Agent,
    status: &opamp::RemoteConfigStatus,
    now_ms: u64,
    merged: &mut Merged,
) {
    merged.status = true;
    let state = match status.status() {
        opamp::RemoteConfigStatuses::Unset => ConfigState::Unset,
        opamp::RemoteConfigStatuses::Applied => ConfigState::Applied,
        opamp::RemoteConfigStatuses::Applying => ConfigState::Applying,
        opamp::RemoteConfigStatuses::Failed => ConfigState::Failed,
    };
    let error = error_text(&status.error_message);
    let same = agent
        .status
        .as_ref()
        .filter(|s| s.hash == status.last_remote_config_hash && s.state() == state);
    let since_ms = same.map_or(now_ms, |s| s.since_ms);
    agent.status = Some(store::ConfigStatus {
        hash: cut_bytes(&status.last_remote_config_hash),
        state: state.into(),
        error,
        since_ms,
    });
}

fn merge_components(
    agent: &mut store::Agent,
    components: &opamp::AvailableComponents,
    body_cache: &BodyCache,
    merged: &mut Merged,
) {
    let mut list = store::ComponentList {
        hash: cut_bytes(&components.hash),
        body: Vec::new(),
    };
    if components.components.is_empty() {
        if let Some(before) = agent
            .components
            .as_ref()
            .filter(|before| before.hash == list.hash)
        {
            list.body.clone_from(&before.body);
        }
    } else {
        list.body = merged.keep(components, body_cache);
    }
    agent.components = Some(list);
}

/// A command line may hold a password. Other attributes are rarely secret, and selectors need them.
fn redact_attribute(key: &str, value: String) -> String {
    if key.starts_with("process.command") {
        redact_text(&value)
    } else {
        value
    }
}

/// An attribute value as the text that selectors compare.
fn text(value: Option<&opamp::AnyValue>) -> String {
    match value.and_then(|v| v.value.as_ref()) {
        None => String::new(),
        Some(any_value::Value::StringValue(s)) => s.clone(),
        Some(any_value::Value::BoolValue(b)) => b.to_string(),
        Some(any_value::Value::IntValue(i)) => i.to_string(),
        Some(any_value::Value::DoubleValue(d)) => d.to_string(),
        Some(any_value::Value::BytesValue(b)) => hex::encode(b),
        Some(any_value::Value::ArrayValue(a)) => {
            format!("[{}]", a.values.iter().map(|v| text(Some(v))).join(","))
        }
        Some(any_value::Value::KvlistValue(l)) => {
            format!(
                "{{{}}}",
                l.values
                    .iter()
                    .map(|kv| format!("{}={}", kv.key, text(kv.value.as_ref())))
                    .join(",")
            )
        }
    }
}

/// Truncates to at most `bytes_max` bytes, on a character boundary.
pub fn cut(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

pub(super) fn cut_bytes(hash: &[u8]) -> Vec<u8> {
    hash[..hash.len().min(64)].to_vec()
}
