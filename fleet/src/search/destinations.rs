//! Where an exporter sends data, judged by the names of its settings.

use super::SIGNALS;
use crate::components::type_of;
use crate::redact::{is_marked, redact_text};
use crate::selector::Pattern;
use crate::spelling::{has_reference, is_unresolved};
use crate::value::Value;

/// Stands for the agent's host name or uid in a config that many agents share.
pub const AGENT_SPECIFIC: &str = "agent-specific-text";

/// A setting is an address if its name is one of these, or ends in `_` and one of these.
const ADDRESS_KEYS: [&str; 9] = [
    "endpoint",
    "endpoints",
    "url",
    "urls",
    "brokers",
    "addresses",
    "dsn",
    "domain",
    "site",
];

/// The address of an exporter that has no address setting.
pub(crate) const IMPLIED: &str = "${}";

/// Exporters whose data stays on the host.
const LOCAL_EXPORTERS: [&str; 4] = ["debug", "file", "logging", "nop"];

#[derive(Debug)]
pub(crate) struct Destination {
    /// In lower case, without secrets.
    address: String,
    is_known: bool,
    has_known_host: bool,
    /// Set for a setting such as `logs_endpoint`.
    only: Option<&'static str>,
    /// The signals for which another setting replaces this one.
    except: Vec<&'static str>,
}

/// The destinations of the exporter with this ID.
pub(crate) fn of(config: &Value, id: &str) -> Vec<Destination> {
    let mut found = vec![];
    if LOCAL_EXPORTERS.contains(&type_of(id)) {
        return found;
    }
    // A load balancer reports a placeholder endpoint under `protocol`, and sends only to its resolver's hosts.
    let resolver = config.at(&["exporters", id, "resolver"]);
    let resolver = resolver.filter(|_| type_of(id).replace('_', "") == "loadbalancing");
    if let Some(settings) = resolver.or(config.at(&["exporters", id])) {
        collect(settings, "", &mut found);
    }
    // The address comes from a reference, a default or other settings, such as a cloud region.
    if found.iter().all(|it| it.only.is_some()) {
        found.push(Destination::new(IMPLIED, ""));
    }
    let specific: Vec<_> = found.iter().filter_map(|it| it.only).collect();
    found
        .iter_mut()
        .filter(|it| it.only.is_none())
        .for_each(|it| it.except.clone_from(&specific));
    found
}

fn collect(value: &Value, key: &str, found: &mut Vec<Destination>) {
    match value {
        Value::Map(settings) => {
            for (name, value) in settings.iter().filter(|(name, _)| *name != "headers") {
                // The load-balancing exporter's resolvers have hosts. Elsewhere, `hostname` describes the sender.
                let is_resolved = matches!(
                    (key, name.as_str()),
                    ("dns", "hostname") | ("static", "hostnames") | ("k8s", "service")
                );
                collect(value, if is_resolved { "endpoint" } else { name }, found);
            }
        }
        Value::List(items) => items.iter().for_each(|item| collect(item, key, found)),
        Value::String(text)
            if !text.is_empty() && (is_address(key) || key.is_empty() && is_unresolved(value)) =>
        {
            found.push(Destination::new(text, key));
        }
        _ => {}
    }
}

fn is_address(key: &str) -> bool {
    key.rsplit('_')
        .next()
        .is_some_and(|last| ADDRESS_KEYS.contains(&last))
}

impl Destination {
    fn new(text: &str, key: &str) -> Self {
        // Redacted again, or a glob could guess a secret that an older release has stored.
        let address = redact_text(text);
        let authority = authority(&address);
        let scheme = address.split_once("://").map_or("", |(scheme, _)| scheme);
        let has_known_host = !(has_reference(scheme)
            || has_reference(authority)
            || is_marked(authority)
            || authority.contains(AGENT_SPECIFIC));
        Destination {
            is_known: has_known_host && !has_reference(&address),
            has_known_host,
            only: SIGNALS
                .into_iter()
                .find(|signal| key.strip_suffix("_endpoint") == Some(signal)),
            except: vec![],
            address: address.to_lowercase(),
        }
    }

    pub(crate) fn takes(&self, signal: &str) -> bool {
        self.only.is_none_or(|only| only == signal) && !self.except.contains(&signal)
    }

    pub(super) fn is_known(&self) -> bool {
        self.is_known
    }

    pub(super) fn has_known_host(&self) -> bool {
        self.has_known_host
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// The glob may match the whole address, its host and port, or its host.
    pub(super) fn matches(&self, glob: &Pattern) -> bool {
        glob.matches(&self.address) || self.is_at(glob)
    }

    /// Whether the glob matches its host and port, or its host.
    pub(super) fn is_at(&self, glob: &Pattern) -> bool {
        let authority = authority(&self.address);
        let port = authority
            .rsplit_once(':')
            .filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
        let host = port
            .map_or(authority, |(host, _)| host)
            .trim_matches(['[', ']']);
        glob.matches(authority) || glob.matches(host)
    }
}

/// Host and port, without credentials. gRPC writes `dns:///host:4317` or `dns://resolver/host:4317`.
pub(crate) fn authority(address: &str) -> &str {
    let rest = match address.split_once("://") {
        Some(("dns", rest)) => rest.split_once('/').map_or(rest, |(_, target)| target),
        Some((_, rest)) => rest.trim_start_matches('/'),
        None => address,
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    authority.rsplit('@').next().unwrap_or(authority)
}
