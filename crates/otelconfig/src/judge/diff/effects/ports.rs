//! The ports and addresses on which a config listens.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use super::settings::{default_listeners, is_listener, is_udp, may_serve};
use crate::read::model::{Component, Config, Kind, Trait, type_of};
use crate::read::spelling::has_reference;
use crate::value::{Path, Segment, Value};

/// A port that a component opens.
#[derive(PartialEq)]
pub(crate) struct Listener {
    pub path: Path,
    /// The whole address, if a reference or a default hides the number.
    pub port: String,
    /// As written.
    address: String,
    /// `None` for all of the host's addresses, or an unknown one.
    host: Option<IpAddr>,
    is_udp: bool,
}

impl Listener {
    fn new(component: &Component<'_>, path: &Path, address: &str) -> Self {
        let port = address
            .rsplit(':')
            .next()
            .filter(|it| it.parse::<u16>().is_ok());
        let host = address.parse::<SocketAddr>().ok().map(|it| it.ip());
        Listener {
            path: component.path(path),
            port: port.unwrap_or(address).to_owned(),
            address: address.to_ascii_lowercase(),
            host: host.filter(|it| !it.is_unspecified()),
            is_udp: is_udp(component, path),
        }
    }

    /// Whether a collector could open only one of the two.
    pub(crate) fn collides(&self, other: &Listener) -> bool {
        self.path != other.path
            && self.port != "0"
            && (&self.port, self.is_udp) == (&other.port, other.is_udp)
            && self
                .host
                .zip(other.host)
                .is_none_or(|(one, other)| one == other)
    }

    /// Whether a connection from its own collector to this `host:port` is certain to arrive here.
    pub(crate) fn accepts_own(&self, authority: &str) -> bool {
        const EVERY_ADDRESS: [&str; 3] = ["", "0.0.0.0", "[::]"];
        const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];

        let (Some((host, port)), Some((own_host, own_port))) =
            (authority.rsplit_once(':'), self.address.rsplit_once(':'))
        else {
            return false;
        };
        if self.is_udp || port != own_port || port.parse::<u16>().is_err() {
            return false;
        }

        let is_local = |host| EVERY_ADDRESS.contains(&host) || LOOPBACK.contains(&host);
        host == own_host || is_local(host) && is_local(own_host)
    }
}

/// Of the components in use.
pub(crate) fn listeners(config: &Value) -> Vec<Listener> {
    let components = Config::of(config).in_use();
    components.iter().flat_map(listeners_of).collect()
}

pub(crate) fn listeners_of(component: &Component<'_>) -> Vec<Listener> {
    let mut found = Vec::new();
    for (path, value) in component.settings.leaves() {
        let address = value
            .as_str()
            .filter(|it| is_listener(component, &path, it));
        found.extend(address.map(|it| Listener::new(component, &path, it)));
    }
    if !component.has(Trait::Listens) {
        return found;
    }

    let has_address = !found.is_empty();
    for (path, address) in default_listeners(component) {
        if !has_address || !path.is_root() {
            // Components of one type have the same default.
            let address = address.replace(component.id, type_of(component.id));
            found.push(Listener::new(component, &path, &address));
        }
    }
    found
}

/// Whether other hosts may be able to connect to this TCP port. What a reference hides counts as a yes.
pub fn listens_on(config: &Value, port: u16) -> bool {
    let (wanted, suffix) = (format!("0.0.0.0:{port}"), format!(":{port}"));
    let serves = |component: &Component<'_>| {
        let is_it = |(path, value): &(Path, &Value)| {
            let text = value.as_str().unwrap_or_default();
            // A receiver that Muster does not know may be a server too.
            let is_address = is_listener(component, path, text)
                || is_key(path, "endpoint") && text.ends_with(&suffix);
            is_address && !is_udp(component, path) && may_serve(text, &wanted)
                || component.has(Trait::Listens)
                    && text.starts_with("${file:")
                    && text.ends_with('}')
        };
        (component.kind == Kind::Receiver || component.has(Trait::Listens))
            && component.settings.leaves().iter().any(is_it)
    };
    let readers = config.at(&["service", "telemetry", "metrics", "readers"]);
    let is_scraped = |reader: &Value| {
        reader.at(&["pull", "exporter", "prometheus", "port"]) == Some(&Value::Int(port.into()))
    };

    Config::of(config).in_use().iter().any(serves)
        || (readers.and_then(Value::as_list)).is_some_and(|all| all.iter().any(is_scraped))
        || [Kind::Receiver, Kind::Extension]
            .iter()
            .any(|it| Config::of(config).hides(*it))
}

/// The addresses that a config binds to and that only one host can have.
pub fn bound_addresses(config: &Value) -> BTreeSet<IpAddr> {
    let mut found = BTreeSet::new();
    for component in Config::of(config).in_use() {
        for (path, value) in component.settings.leaves() {
            let listener = value
                .as_str()
                .filter(|it| is_listener(&component, &path, it));
            found.extend(listener.and_then(own_address).map(|it| it.ip()));
        }
    }
    found
}

/// Whether `new` leaves its host to a reference, and `old` is what a collector could have made of that.
pub(super) fn may_resolve_to(new: &str, old: &str) -> bool {
    let resolved = old.replace(crate::read::sharing::OWN, "192.0.2.1");
    let new = new.rsplit_once(':').filter(|(host, _)| has_reference(host));
    (new.zip(own_address(&resolved))).is_some_and(|((_, port), old)| port.parse() == Ok(old.port()))
}

fn own_address(listener: &str) -> Option<SocketAddr> {
    let address = listener.parse::<SocketAddr>().ok();
    address.filter(|it| !it.ip().is_loopback() && !it.ip().is_unspecified())
}

fn is_key(path: &Path, wanted: &str) -> bool {
    matches!(path.segments().last(), Some(Segment::Key(key)) if key == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    fn with_receiver(id: &str, settings: &str) -> Value {
        flow(&format!(
            "{{receivers: {{{id}: {settings}}}, service: {{pipelines: {{logs: {{receivers: [{id}]}}}}}}}}"
        ))
    }

    fn otlp(http: &str) -> Value {
        with_receiver("otlp", &format!("{{protocols: {{http: {http}}}}}"))
    }

    #[test]
    fn a_port_counts_only_if_other_hosts_can_reach_it() {
        for (http, expected) in [
            (r#"{endpoint: ":4318"}"#, true),
            (r#"{endpoint: "${env:MY_POD_IP}:4318"}"#, true),
            (r#"{endpoint: "${env:ADDRESS}"}"#, true),
            (r#"{endpoint: ":4319"}"#, false),
            (r#"{endpoint: "localhost:4318"}"#, false),
            ("{}", false),
        ] {
            assert_eq!(listens_on(&otlp(http), 4318), expected, "{http}");
        }
        let endpoint = r#"{endpoint: "${env:IP}:4318"}"#;
        assert!(listens_on(&with_receiver("vendor", endpoint), 4318));
        assert!(!listens_on(&with_receiver("statsd", endpoint), 4318));
    }

    #[test]
    fn a_reference_to_the_pods_address_is_no_new_listener() {
        let at = |address: &str| otlp(&format!(r#"{{endpoint: "{address}"}}"#));
        let effects = |old, new| super::super::effects(&at(old), &at(new)).len();
        assert_eq!(effects("10.1.2.3:4318", "${env:MY_POD_IP}:4318"), 0);
        assert_eq!(effects("(own):4318", "${env:MY_POD_IP}:4318"), 0);
        assert_eq!(effects("127.0.0.1:4318", "${env:MY_POD_IP}:4318"), 1);
        assert_eq!(effects("10.1.2.3:4317", "${env:MY_POD_IP}:4318"), 2);
    }
}
