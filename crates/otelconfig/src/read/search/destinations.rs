//! Where an exporter sends data, judged by the names of its settings.

mod vendors;

use crate::read::model::{Output, SIGNALS, type_of};
use crate::read::redact::{is_marked, redact_text};
use crate::read::spelling::{has_reference, is_unresolved};
use crate::value::Value;
use primitives::selector::Pattern;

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

/// Address settings that take a list. The collector splits a string at its commas.
const LIST_KEYS: [&str; 4] = ["endpoints", "urls", "brokers", "addresses"];

/// The last words of maps whose keys the user chooses.
const FREE_FORM: [&str; 6] = [
    "headers",
    "labels",
    "tags",
    "attributes",
    "metadata",
    "dimensions",
];

/// The address of an exporter that has no address setting.
const IMPLIED: &str = "${}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Backend,
    Proxy,
    /// Where the exporter gets its credentials, or makes other calls that carry no telemetry.
    Authentication,
    /// The default of a reference. It applies only on hosts that lack the variable.
    Fallback,
    /// A URL in a setting that is not named like an address. Previews show it, but searches and policies ignore it.
    Unclear,
}

#[derive(Debug)]
pub(crate) struct Destination {
    /// In lower case, without secrets.
    address: String,
    /// The whole setting, in the same form. Empty if the address is derived from other settings.
    written: String,
    pub(crate) purpose: Purpose,
    /// For a vendor's `site` or `domain`, what stands before it in the name of the host.
    subdomain: &'static str,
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
    if Output::of(id) <= Output::File {
        return found;
    }
    // A load balancer reports a placeholder endpoint under `protocol`, and sends only to its resolver's hosts.
    let resolver = config.at(&["exporters", id, "resolver"]);
    let resolver = resolver.filter(|_| type_of(id).replace('_', "") == "loadbalancing");
    let settings = resolver
        .or(config.at(&["exporters", id]))
        .unwrap_or(&Value::Null);
    collect(settings, "", Purpose::Backend, &mut found);
    if settings.at(&["private_link"]) == Some(&Value::Bool(true)) {
        let domains = found.iter_mut().filter(|it| !it.subdomain.is_empty());
        domains.for_each(|it| it.subdomain = vendors::PRIVATE_LINK);
    }
    // The address comes from a default or from other settings, such as a cloud region.
    if !found
        .iter()
        .any(|it| it.purpose == Purpose::Backend && it.only.is_none())
    {
        let derived = vendors::addresses(type_of(id), settings);
        found.extend(
            derived
                .iter()
                .map(|it| Destination::new(it, "", "", Purpose::Backend)),
        );
        found.extend(
            derived
                .is_empty()
                .then(|| Destination::new(IMPLIED, "", "", Purpose::Backend)),
        );
    }
    let specific: Vec<_> = found
        .iter()
        .filter(|it| it.purpose != Purpose::Unclear)
        .filter_map(|it| it.only)
        .collect();
    found
        .iter_mut()
        .filter(|it| it.only.is_none() && it.purpose != Purpose::Proxy)
        // A vendor's site gets metadata, wherever a signal goes.
        .filter(|it| it.subdomain.is_empty())
        .for_each(|it| it.except.clone_from(&specific));
    found
}

/// The addresses in the settings of an extension, such as where an authenticator gets its tokens.
pub(crate) fn of_extension(config: &Value, id: &str) -> Vec<Destination> {
    let mut found = vec![];
    let settings = config.at(&["extensions", id]).unwrap_or(&Value::Null);
    collect(settings, "", Purpose::Authentication, &mut found);
    found
}

fn collect(value: &Value, key: &str, purpose: Purpose, found: &mut Vec<Destination>) {
    match value {
        Value::Map(settings) if !FREE_FORM.contains(&last_word(key)) => {
            for (name, value) in settings {
                let (name, purpose) = match (key, name.as_str()) {
                    // The load-balancing exporter's resolvers have hosts. Elsewhere, `hostname` describes the sender.
                    ("dns", "hostname") | ("static", "hostnames") | ("k8s", "service") => {
                        ("endpoints", purpose)
                    }
                    (_, name) if name.starts_with("proxy") => (name, Purpose::Proxy),
                    (_, name @ ("auth" | "token_url" | "sts_endpoint" | "api_url")) => {
                        (name, Purpose::Authentication)
                    }
                    (_, name) => (name, purpose),
                };
                let before = found.len();
                collect(value, name, purpose, found);
                // As in `metrics: {endpoint: …}`, which some exporters write in the singular.
                let is_named =
                    |signal: &&str| *signal == name || signal.strip_suffix('s') == Some(name);
                if let Some(signal) = SIGNALS
                    .into_iter()
                    .find(is_named)
                    .filter(|_| key.is_empty())
                {
                    found[before..]
                        .iter_mut()
                        .for_each(|it| it.only = Some(signal));
                }
            }
        }
        Value::List(items) => items
            .iter()
            .for_each(|item| collect(item, key, purpose, found)),
        Value::String(text) if key.is_empty() && is_unresolved(value) => {
            found.push(Destination::new(text, text, key, purpose));
        }
        Value::String(text) if is_address(key) => {
            let literal = resolved(text, false);
            let fallback = Some(resolved(text, true)).filter(|it| *it != literal);
            let fallback = fallback.map(|it| (it, Purpose::Fallback));
            for (addresses, purpose) in [(literal, purpose)].into_iter().chain(fallback) {
                let is_list = LIST_KEYS.contains(&last_word(key)) && !has_reference(&addresses);
                let addresses = addresses.split(|c| c == ',' && is_list).map(str::trim);
                let addresses = addresses
                    .filter(|it| !it.is_empty())
                    .flat_map(one_host_each);
                found.extend(addresses.map(|it| Destination::new(&it, text, key, purpose)));
            }
        }
        Value::String(text)
            if ["http://", "https://"]
                .iter()
                .any(|it| text.starts_with(it)) =>
        {
            found.push(Destination::new(text, text, key, Purpose::Unclear));
        }
        _ => {}
    }
}

/// A database's URL can list several hosts: `clickhouse://a:9000,b:9000/db`.
fn one_host_each(address: &str) -> Vec<String> {
    let hosts = authority(address);
    let around = address
        .rsplit_once(hosts)
        .filter(|_| hosts.contains(',') && !has_reference(hosts));
    let Some((before, after)) = around.filter(|(before, _)| before.contains("://")) else {
        return vec![address.to_owned()];
    };
    hosts
        .split(',')
        .map(|host| [before, host, after].concat())
        .collect()
}

/// The text with the content of each `${yaml:…}` in its place, and if asked, each reference's default.
fn resolved(text: &str, defaults: bool) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, (inner, after))) = rest
        .split_once("${")
        .and_then(|(before, it)| Some((before, it.split_once('}')?)))
    {
        let default = inner
            .split_once(":-")
            .filter(|_| defaults)
            .map(|(_, it)| it);
        let content = inner.strip_prefix("yaml:").or(default);
        // Escapes, tags and anchors could spell anything.
        let content = content
            .filter(|it| !before.ends_with('$') && !it.contains(['$', '{', '\\', '!', '&', '\n']));
        out += before;
        match content {
            Some(content) => {
                let list = content
                    .trim()
                    .strip_prefix('[')
                    .and_then(|it| it.strip_suffix(']'));
                out += &list.unwrap_or(content).replace(['"', '\''], "");
            }
            None => out += &format!("${{{inner}}}"),
        }
        rest = after;
    }
    out + rest
}

fn last_word(key: &str) -> &str {
    key.rsplit('_').next().unwrap_or(key)
}

/// Whether an exporter's setting of this name, or one below it, can change where the exporter sends.
pub(crate) fn decides_destination(key: &str) -> bool {
    is_address(key) || matches!(key, "resolver" | "region" | "realm")
}

fn is_address(key: &str) -> bool {
    ADDRESS_KEYS.contains(&last_word(key)) || key == "proxy_address"
}

impl Destination {
    fn new(text: &str, written: &str, key: &str, purpose: Purpose) -> Self {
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
            written: redact_text(written).to_lowercase(),
            purpose,
            subdomain: vendors::subdomain(key),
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

    /// Its host and port, or the whole address of a socket. `None` if only the agent knows the host.
    pub(crate) fn host(&self) -> Option<String> {
        self.has_known_host
            .then(|| match self.address.starts_with("unix:") {
                true => self.address.clone(),
                false => format!("{}{}", self.subdomain, authority(&self.address)),
            })
    }

    pub(crate) fn is_private_link(&self) -> bool {
        self.subdomain == vendors::PRIVATE_LINK
    }

    pub(crate) fn written(&self) -> &str {
        &self.written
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
        let is_below =
            || !self.subdomain.is_empty() && glob.matches(&format!("{}{host}", self.subdomain));
        glob.matches(authority) || glob.matches(host) || is_below()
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
