//! The reader that a family adds to its configs for the collectors' own metrics.
//!
//! The reader goes into a config file of its own, [`FILE`], so the author's files stay byte for byte as written. Lists
//! replace each other when files are merged, so that file repeats the author's readers. What differs between hosts
//! (endpoint, token, CA) is a reference to a variable that `muster supervisor-config` sets.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use crate::value::build::{map, nested};
use crate::value::{Map, Value};
use primitives::selector::Version;

mod blind;
mod bytes;
mod logs;

pub use blind::{blind_spots, hidden_bytes, hides_counts, hides_delivery, why_ignored};
pub(crate) use bytes::views;
pub use bytes::{FIRST_WITH_BYTES, FIRST_WITH_VIEWS, remove_views};
pub use logs::{exports_log_elsewhere, quoted_data, remove_log_exporter};

/// The first collector release that can run the reader. Earlier ones crash on its unset header, or ignore its client
/// certificate.
pub const FIRST_RELEASE: (u64, u64) = (0, 122);

/// No collector before this release has the opamp extension, so a lower version is a distribution's own numbering.
const FIRST_WITH_OPAMP: (u64, u64) = (0, 80);

/// Whether a collector that reports this `service.version` is known to be too old for the reader.
pub fn is_too_old(version: &str) -> bool {
    is_before(version, FIRST_RELEASE)
}

/// Whether a collector that reports this `service.version` is known to predate an upstream release.
pub fn is_before(version: &str, first: (u64, u64)) -> bool {
    let release = Version::parse(version).map(|version| version.release());
    release.is_some_and(|release| (FIRST_WITH_OPAMP..first).contains(&release))
}

/// Name of the generated file. It sorts after ordinary names, so the Supervisor merges it over them.
pub const FILE: &str = "~muster-telemetry.yaml";

/// Variables of the collector's environment.
pub const ENDPOINT_VARIABLE: &str = "MUSTER_METRICS_ENDPOINT";
pub const AUTHORIZATION_VARIABLE: &str = "MUSTER_METRICS_AUTHORIZATION";
pub const CA_FILE_VARIABLE: &str = "MUSTER_METRICS_CA_FILE";
pub const CERT_FILE_VARIABLE: &str = "MUSTER_METRICS_CERT_FILE";
pub const KEY_FILE_VARIABLE: &str = "MUSTER_METRICS_KEY_FILE";

/// Reported by agents whose Supervisor config sets those variables.
pub const READY_ATTRIBUTE: &str = "muster.own_metrics";

/// Reported by collectors without a Supervisor, whose own config has the reader.
pub const OWN_READER_ATTRIBUTE: &str = "muster.own_reader";

/// The endpoint on a host without [`ENDPOINT_VARIABLE`]. An empty URL would crash the collector; nothing can listen on
/// port 0, so exports fail at once, and the effective config shows why.
const NO_ENDPOINT: &str = "http://127.0.0.1:0/muster-endpoint-not-set";

/// A collector exports once more when it stops. Without this limit a slow server would use up the apply timeout.
const EXPORT_TIMEOUT_MS: i64 = 3_000;

/// That of a reader which a manifest asks for without an interval, on an agent that cannot run the defaults.
pub const DEFAULT_INTERVAL_MS: u64 = 60_000;

/// That of the defaults. Gates wait for exports, so they pass sooner than with a longer one.
pub const RECOMMENDED_INTERVAL_MS: u64 = 10_000;

/// Gates wait up to six intervals for samples, which has to end before an undecided gate pauses its rollout.
pub const INTERVALS_MS: RangeInclusive<u64> = 1_000..=120_000;

/// `spec.telemetry` of a family. What is `None` comes from the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Telemetry {
    pub interval_ms: u64,
    pub endpoint: Option<String>,
    /// The variable that holds the bearer token.
    pub token_env: Option<String>,
    pub ca_file: Option<String>,
    pub cert_file: Option<String>,
    pub key_file: Option<String>,
    /// See [`crate::judge::drops::Shares`].
    pub may_drop: BTreeMap<String, u32>,
    /// Collectors also send their own log.
    pub errors: bool,
    /// Exporters also count bytes.
    pub bytes: bool,
    /// They do not count bytes even in a role that declares a drop.
    pub no_bytes: bool,
}

/// Why a reader cannot be added to a config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("it sets service.telemetry.metrics.level to `none`: use `basic` or higher")]
    LevelNone,
    #[error(
        "its {0} is a reference or has the wrong type, so its entries cannot be kept: write it out"
    )]
    Opaque(String),
    #[error(
        "`bytes` cannot keep its service.telemetry.metrics.level: write `basic`, `normal` or `detailed`, or turn `bytes` off"
    )]
    UnknownLevel,
}

/// Why a collector sends no own metrics, as far as its effective config shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// There is no periodic OTLP reader.
    NoReader,
    /// `service.telemetry.metrics.level` is `none`.
    LevelNone,
    /// The host's Supervisor config does not set [`ENDPOINT_VARIABLE`].
    EndpointNotSet,
    /// Its exports do not have its uid in `service.instance.id`.
    OwnInstanceId,
    /// A view drops the process metrics, without which an export is ignored.
    Views,
}

const METRICS: [&str; 3] = ["service", "telemetry", "metrics"];

/// Reads an effective config. `None`: it has a working reader, so look at the network, TLS or the token.
pub fn why_silent(effective: &Value) -> Option<Silence> {
    let metrics = effective.at(&METRICS).unwrap_or(&Value::Null);
    if is_off(metrics) {
        return Some(Silence::LevelNone);
    }
    let readers = metrics.at(&["readers"]).and_then(Value::as_list);
    let endpoints: Vec<&str> = readers
        .into_iter()
        .flatten()
        .filter_map(|reader| reader.at(&["periodic", "exporter", "otlp", "endpoint"]))
        .filter_map(Value::as_str)
        .collect();
    if endpoints.contains(&NO_ENDPOINT) {
        return Some(Silence::EndpointNotSet);
    }
    endpoints.is_empty().then_some(Silence::NoReader)
}

/// The kinds of the config's readers, such as `pull`, without the one that a collector has by default.
pub fn own_readers(config: &Value) -> Vec<String> {
    let metrics = config.at(&METRICS).unwrap_or(&Value::Null);
    let readers = metrics.at(&["readers"]).and_then(Value::as_list);
    let address = |reader: &Value| {
        ["host", "port"].map(|key| reader.at(&["pull", "exporter", "prometheus", key]).cloned())
    };
    let own = readers.into_iter().flatten();
    let own = own.filter(|it| address(it) != address(&default_reader()));
    let kinds = own.flat_map(|it| it.as_map().into_iter().flatten());
    let kinds = kinds.filter(|(_, settings)| !settings.is_null());
    kinds.map(|(kind, _)| kind.clone()).collect()
}

/// Whether the config sets the list of readers, and so replaces that of a local file.
pub fn lists_readers(config: &Value) -> bool {
    let readers = config.at(&METRICS).and_then(|it| it.at(&["readers"]));
    readers.is_some_and(|it| !it.is_null())
}

/// Whether the text of a generated [`FILE`] also sends the collector's log. It parses nothing.
pub fn has_log_exporter(generated: &str) -> bool {
    generated.contains("disable_stacktrace:")
}

/// Takes the reader that [`Telemetry::overlay`] appends out of a merged config, and returns its interval.
pub fn remove_reader(config: &mut Value) -> Option<u64> {
    let Value::List(readers) = config.at_mut(&METRICS)?.at_mut(&["readers"])? else {
        return None;
    };
    let is_ours = |reader: &mut Value| {
        reader.at(&["periodic", "timeout"]) == Some(&Value::Int(EXPORT_TIMEOUT_MS))
    };
    match readers.pop_if(is_ours)?.at(&["periodic", "interval"]) {
        Some(Value::Int(interval_ms)) => u64::try_from(*interval_ms).ok(),
        _ => Some(DEFAULT_INTERVAL_MS),
    }
}

fn is_off(metrics: &Value) -> bool {
    let level = metrics.at(&["level"]).and_then(Value::as_str);
    level.is_some_and(|level| level.eq_ignore_ascii_case("none"))
}

impl Default for Telemetry {
    fn default() -> Self {
        Telemetry {
            interval_ms: DEFAULT_INTERVAL_MS,
            endpoint: None,
            token_env: None,
            ca_file: None,
            cert_file: None,
            key_file: None,
            may_drop: BTreeMap::new(),
            errors: false,
            bytes: false,
            no_bytes: false,
        }
    }
}

impl Telemetry {
    /// The content of [`FILE`] for a role whose own files merge to `config`.
    ///
    /// Delivery hashes cover the result: changing it turns every unchanged manifest into a new revision.
    pub fn overlay(&self, config: &Value) -> Result<Value, Error> {
        for depth in 1..=METRICS.len() {
            if !matches!(
                config.at(&METRICS[..depth]),
                None | Some(Value::Null | Value::Map(_))
            ) {
                return Err(Error::Opaque(METRICS[..depth].join(".")));
            }
        }
        let metrics = config.at(&METRICS).unwrap_or(&Value::Null);
        if is_off(metrics) {
            return Err(Error::LevelNone);
        }
        let mut readers = match metrics.at(&["readers"]) {
            Some(Value::List(own)) => own.iter().cloned().map(with_header_list).collect(),
            // Collectors that still accept `address` make their Prometheus reader from it.
            None | Some(Value::Null) if metrics.at(&["address"]).is_some() => vec![],
            None | Some(Value::Null) => vec![default_reader()],
            Some(_) => return Err(Error::Opaque(format!("{}.readers", METRICS.join(".")))),
        };
        readers.push(self.reader());
        let mut settings = Map::from([("readers".to_owned(), Value::List(readers))]);
        if self.bytes {
            settings.extend(bytes::settings(metrics)?);
        }
        let metrics = Value::Map(settings);
        let telemetry = match self.errors {
            true => map([("metrics", metrics), ("logs", self.logs(config)?)]),
            false => map([("metrics", metrics)]),
        };
        Ok(nested(&METRICS[..2], telemetry))
    }

    /// Takes the client certificate from the host, unless the family names one.
    #[must_use]
    pub fn with_hosts_certificate(mut self) -> Self {
        self.cert_file
            .get_or_insert_with(|| from_host(CERT_FILE_VARIABLE, "null"));
        self.key_file
            .get_or_insert_with(|| from_host(KEY_FILE_VARIABLE, "null"));
        self
    }

    fn metrics_endpoint(&self) -> String {
        let endpoint = self.endpoint.clone();
        endpoint.unwrap_or_else(|| from_host(ENDPOINT_VARIABLE, NO_ENDPOINT))
    }

    /// The settings of an OTLP exporter that sends to Muster.
    fn otlp(&self, endpoint: String) -> Map {
        // An unset variable becomes a null: no header, and the system's CAs. Only the CA has `null` as its default,
        // which avoids a warning in the collector's log; in a header it would look like a literal secret.
        let authorization = match &self.token_env {
            Some(name) => format!("Bearer ${{env:{name}}}"),
            None => format!("${{env:{AUTHORIZATION_VARIABLE}}}"),
        };
        let ca_file = self.ca_file.clone();
        let ca_file = ca_file.unwrap_or_else(|| from_host(CA_FILE_VARIABLE, "null"));
        let headers = vec![header("Authorization", authorization.into())];
        let otlp = [
            ("protocol", Some("http/protobuf".into())),
            ("endpoint", Some(endpoint.into())),
            ("compression", Some("gzip".into())),
            ("headers", Some(Value::List(headers))),
            ("certificate", Some(ca_file.into())),
            (
                "client_certificate",
                self.cert_file.clone().map(Value::from),
            ),
            ("client_key", self.key_file.clone().map(Value::from)),
        ];
        let given = otlp.into_iter();
        given
            .filter_map(|(key, value)| Some((key.to_owned(), value?)))
            .collect()
    }

    /// A reader for own metrics, as an item of `service.telemetry.metrics.readers`.
    pub fn reader(&self) -> Value {
        let otlp = self.otlp(self.metrics_endpoint());
        let periodic = map([
            (
                "interval",
                Value::Int(i64::try_from(self.interval_ms).unwrap_or(i64::MAX)),
            ),
            ("timeout", Value::Int(EXPORT_TIMEOUT_MS)),
            ("exporter", map([("otlp", Value::Map(otlp))])),
        ]);
        map([("periodic", periodic)])
    }
}

fn from_host(variable: &str, default: &str) -> String {
    format!("${{env:{variable}:-{default}}}")
}

/// The reader of a collector whose config names none.
fn default_reader() -> Value {
    let prometheus = map([
        ("host", "localhost".into()),
        ("port", Value::Int(8888)),
        ("without_scope_info", Value::Bool(true)),
        ("without_type_suffix", Value::Bool(true)),
        ("without_units", Value::Bool(true)),
    ]);
    nested(&["pull", "exporter", "prometheus"], prometheus)
}

/// The collector accepts headers as a map or as a list, but only one form for all readers and log processors.
fn with_header_list(mut reader: Value) -> Value {
    let kind = reader.as_map().and_then(|it| it.keys().next().cloned());
    let kind = kind.filter(|it| it == "batch" || it == "simple");
    let keys = [
        kind.as_deref().unwrap_or("periodic"),
        "exporter",
        "otlp",
        "headers",
    ];
    if let Some(headers) = reader.at_mut(&keys)
        && let Some(pairs) = headers.as_map()
    {
        let list = pairs
            .iter()
            .map(|(name, value)| header(name, value.clone()));
        *headers = Value::List(list.collect());
    }
    reader
}

fn header(name: &str, value: Value) -> Value {
    map([("name", name.into()), ("value", value)])
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Silence::NoReader => "its config has no reader for own metrics: its family turns `telemetry` off or lacks the defaults, or its Supervisor's config is not from `muster supervisor-config`",
            Silence::LevelNone => "service.telemetry.metrics.level is `none` in its config or its collector's arguments: use `basic` or higher",
            Silence::EndpointNotSet => "its Supervisor config does not set MUSTER_METRICS_ENDPOINT: generate it again with `muster supervisor-config`, or set `telemetry.endpoint` in its family",
            Silence::OwnInstanceId => "its config replaces the agent's uid in service.instance.id, so Muster ignores its metrics: remove that from service.telemetry.resource",
            Silence::Views => "service.telemetry.metrics.views drops or renames its otelcol_process_* metrics, so Muster ignores its exports: narrow the view's selector",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    fn with_metrics(metrics: &str) -> Value {
        nested(&METRICS, flow(metrics))
    }

    fn readers(config: &Value) -> Vec<Value> {
        let overlay = Telemetry::default().overlay(config).unwrap();
        let readers = overlay.at(&METRICS).unwrap().at(&["readers"]).unwrap();
        readers.as_list().unwrap().to_vec()
    }

    #[test]
    fn the_default_port_and_the_authors_readers_are_kept() {
        let ours = Telemetry::default().reader();
        for config in [
            flow("{}"),
            flow("{service: {telemetry: null}}"),
            with_metrics("{level: basic}"),
        ] {
            assert_eq!(readers(&config), [default_reader(), ours.clone()]);
        }
        let own = "{pull: {exporter: {prometheus: {port: 9999}}}}";
        let config = with_metrics(&format!("{{readers: [{own}]}}"));
        assert_eq!(readers(&config), [flow(own), ours.clone()]);
        assert_eq!(readers(&with_metrics("{readers: []}")), [ours]);
    }

    #[test]
    fn only_upstream_releases_before_the_first_are_too_old() {
        for old in ["0.120.0", "v0.121.1", "0.99.0"] {
            assert!(is_too_old(old), "{old}");
        }
        for other in ["0.122.0", "1.2.0", "v0.43.0", "dev", ""] {
            assert!(!is_too_old(other), "{other}");
        }
    }

    #[test]
    fn only_the_generated_reader_is_removed_again() {
        let own = with_metrics("{readers: [{periodic: {interval: 5000}}]}");
        let mut config = Telemetry::default().overlay(&own).unwrap();
        assert_eq!(remove_reader(&mut config), Some(DEFAULT_INTERVAL_MS));
        assert_eq!((remove_reader(&mut config), &config), (None, &own));
    }

    #[test]
    fn headers_written_as_a_map_become_a_list() {
        let reader =
            |headers| format!("{{periodic: {{exporter: {{otlp: {{headers: {headers}}}}}}}}}");
        let config = with_metrics(&format!("{{readers: [{}]}}", reader("{a: b}")));
        assert_eq!(readers(&config)[0], flow(&reader("[{name: a, value: b}]")));
    }

    #[test]
    fn configs_whose_readers_would_be_lost_are_refused() {
        let overlay = |config: Value| Telemetry::default().overlay(&config);
        assert_eq!(
            overlay(with_metrics("{level: None}")),
            Err(Error::LevelNone)
        );
        assert_eq!(
            overlay(flow(r#"{service: {telemetry: "${file:t.yaml}"}}"#)),
            Err(Error::Opaque("service.telemetry".into()))
        );
        assert!(overlay(with_metrics(r#"{readers: "${env:R}"}"#)).is_err());
    }

    #[test]
    fn an_effective_config_tells_why_it_sends_nothing() {
        let sending_to = |endpoint: &str, level: &str| {
            let reader =
                format!(r#"{{periodic: {{exporter: {{otlp: {{endpoint: "{endpoint}"}}}}}}}}"#);
            why_silent(&with_metrics(&format!(
                "{{level: {level}, readers: [{reader}]}}"
            )))
        };
        assert_eq!(sending_to("https://muster/v1/metrics", "Normal"), None);
        assert_eq!(
            sending_to("https://muster/v1/metrics", "None"),
            Some(Silence::LevelNone)
        );
        assert_eq!(
            sending_to(NO_ENDPOINT, "Normal"),
            Some(Silence::EndpointNotSet)
        );
        assert_eq!(why_silent(&flow("{}")), Some(Silence::NoReader));
    }
}
