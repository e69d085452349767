//! Recognises files, listening addresses, secret references and TLS settings by their names.

use crate::read::model::{Component, Kind, Trait};
use crate::read::redact::{expects_secret, redact_text};
use crate::read::spelling::{has_reference, scalar};
use crate::value::{Path, Segment, Value};

/// Settings that name a part of a URL, although they end in `path`.
const URL_PATHS: [&str; 4] = ["url_path", "metrics_path", "health_path", "raw_path"];

/// The keys of a path, innermost first.
fn keys(path: &Path) -> impl Iterator<Item = &str> {
    let segments = path.segments().iter().rev();
    segments.filter_map(|segment| match segment {
        Segment::Key(key) => Some(key.as_str()),
        Segment::Index(_) => None,
    })
}

fn key(path: &Path) -> &str {
    keys(path).next().unwrap_or_default()
}

fn last_word(path: &Path) -> &str {
    key(path).rsplit('_').next().unwrap_or_default()
}

pub(super) fn is_listener(component: &Component, path: &Path, text: &str) -> bool {
    let is_wildcard = ["0.0.0.0:", "[::]:", ":"]
        .iter()
        .any(|it| text.starts_with(it));
    match key(path) {
        "listen_address" => true,
        "endpoint" => is_wildcard || component.has(Trait::Listens),
        _ => false,
    }
}

/// Whether a listener at `new` may accept the connections that one at `old` did.
pub(super) fn may_serve(new: &str, old: &str) -> bool {
    let is_loopback =
        |host: &str| host == "localhost" || host == "[::1]" || host.starts_with("127.");
    let split = |it| str::rsplit_once(it, ':').filter(|(_, port)| port.parse::<u16>().is_ok());
    match (split(new), split(old)) {
        (Some((new, port)), Some((old, old_port))) => {
            port == old_port && (is_loopback(old) || !is_loopback(new))
        }
        _ => new == old || has_reference(new),
    }
}

/// The addresses that a server listens on because its settings name none.
pub(super) fn default_listeners(component: &Component) -> Vec<(Path, String)> {
    let lacks_address = |settings: &Value| {
        let is_address = |(path, _): &(Path, &Value)| key(path) == "endpoint";
        !settings.leaves().iter().any(is_address)
    };
    let default = format!("the default address of {}", component.name());
    let Some(protocols) = component
        .settings
        .at(&["protocols"])
        .and_then(Value::as_map)
    else {
        let listens = lacks_address(component.settings) && !component.is_one_of(&["otlp"]);
        return listens
            .then(|| (Path::root(), default))
            .into_iter()
            .collect();
    };
    let unset = protocols.iter().filter(|(_, it)| lacks_address(it));
    unset
        .map(|(protocol, _)| {
            let address = match (component.is_one_of(&["otlp"]), protocol.as_str()) {
                (true, "grpc") => "localhost:4317".to_owned(),
                (true, "http") => "localhost:4318".to_owned(),
                _ => format!("{default} ({protocol})"),
            };
            (Path::of(["protocols", protocol]), address)
        })
        .collect()
}

pub(super) fn is_file(component: &Component, path: &Path, text: &str) -> bool {
    if keys(path).any(|key| key == "exclude" || key == "headers") {
        return false;
    }
    match last_word(path) {
        "file" | "files" | "filename" | "directory" | "dir" => true,
        "path" | "paths" => {
            !component.has(Trait::Listens) && !URL_PATHS.iter().any(|it| key(path).ends_with(it))
        }
        // Deeper down, `include` lists names of metrics, devices and the like.
        "include" => {
            component.kind == Kind::Receiver
                && keys(path).count() == 1
                && text.contains(['/', '\\', '*', '.', '$'])
        }
        _ => false,
    }
}

/// Whether the setting says where an exporter without an address sends, as with a cloud service.
pub(super) fn is_location(path: &Path) -> bool {
    matches!(
        last_word(path),
        "bucket" | "cloudid" | "project" | "realm" | "region"
    )
}

/// The references in a text that may hold a secret, without their defaults.
///
/// Most environment variables hold a host's name or address, so one counts only if it or its setting is named like a secret.
pub(super) fn secret_references(path: &Path, text: &str) -> Vec<String> {
    let references = text.split("$$").flat_map(|part| part.split("${").skip(1));
    let secret = |rest: &str| {
        // Without a closing brace, its default is another reference.
        let (reference, _) = rest.split_once('}').or_else(|| rest.split_once(":-"))?;
        let reference = reference.split(":-").next()?;
        match reference.split_once(':').unwrap_or(("env", reference)) {
            ("var" | "yaml", _) => None,
            ("env", name) => expects_secret(path, name).then(|| format!("${{env:{name}}}")),
            (provider @ ("http" | "https"), _) => {
                let host = crate::read::search::destinations::authority(reference);
                Some(format!("${{{provider}://{host}/…}}"))
            }
            (provider, name) => Some(format!("${{{provider}:{}}}", redact_text(name))),
        }
    };
    references.filter_map(secret).collect()
}

fn is(value: &Value, word: &str) -> bool {
    scalar(value).is_some_and(|text| text.eq_ignore_ascii_case(word))
}

pub(super) fn disables_tls(path: &Path, value: &Value) -> bool {
    key(path) == "insecure" && is_on(value)
}

pub(super) fn disables_verification(path: &Path, value: &Value) -> bool {
    key(path).ends_with("skip_verify") && is_on(value)
}

/// A reference counts by its default.
fn is_on(value: &Value) -> bool {
    is(value, "true") || value.as_str().is_some_and(|it| it.ends_with(":-true}"))
}

pub(super) fn leaves_tls_to_host(path: &Path, value: &Value) -> bool {
    let is_switch = key(path) == "insecure" || key(path).ends_with("skip_verify");
    is_switch && value.as_str().is_some_and(has_reference) && !is_on(value)
}

/// Whether the address at this path takes datagrams, and so does not share its port with a TCP listener.
pub(super) fn is_udp(component: &Component, path: &Path) -> bool {
    component.has(Trait::Datagrams)
        || keys(path).any(|it| matches!(it, "udp" | "thrift_compact" | "thrift_binary"))
}

/// The `tls` blocks without which the component would not use TLS: a server's with a certificate, and any of Kafka's.
pub(super) fn enabling_blocks(component: &Component) -> Vec<Path> {
    let is_kafka = component.is_one_of(&["kafka", "kafkametrics"]);
    let accepts = |path: &Path| {
        let listens =
            component.is_one_of(&["syslog", "tcplog"]) && component.kind == Kind::Receiver;
        (listens || component.has(Trait::Listens)) && matches!(key(path), "cert_file" | "cert_pem")
    };
    tls_blocks(component, |path| is_kafka || accepts(path))
}

/// The `tls` blocks that demand client certificates.
pub(super) fn verifying_blocks(component: &Component) -> Vec<Path> {
    tls_blocks(component, |path| key(path) == "client_ca_file")
}

/// For each `tls` block that has such a setting, the path of the map that the block is in.
fn tls_blocks(component: &Component, is_wanted: impl Fn(&Path) -> bool) -> Vec<Path> {
    let leaves = component.settings.leaves().into_iter();
    // A collector reports the settings that no file sets, too.
    let set = leaves.filter(|(path, value)| !value.is_null() && !is(value, "") && is_wanted(path));
    set.filter_map(|(path, _)| {
        let mut keys: Vec<&str> = keys(&path).collect();
        keys.reverse();
        let at = keys.iter().position(|key| *key == "tls")?;
        // Kafka's `auth.tls` has moved to `tls`.
        Some(Path::of(
            keys[..at].iter().copied().filter(|key| *key != "auth"),
        ))
    })
    .collect()
}
