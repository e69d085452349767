//! The settings with which a collector reports to Muster by itself, without a Supervisor.

pub mod pod;

use std::collections::BTreeMap;

use otelconfig::add::telemetry::{OWN_READER_ATTRIBUTE, Telemetry};
use otelconfig::read::import::remove_reporting;
use otelconfig::read::merge;
use otelconfig::value::{Map, Value};
use serde_json::json;

use crate::patch;

/// Without a fixed UID each restart would add an agent, and own metrics could not be matched to one.
pub const UID_VARIABLE: &str = "COLLECTOR_UID";

/// The first release that is known to have `reports_raw_config`.
const FIRST_WITH_RAW: (u64, u64) = (0, 164);

/// How a collector reaches Muster. The paths are those on its host or in its pod.
#[derive(Clone, Debug, Default)]
pub struct Reporting {
    /// Muster's OpAMP URL.
    pub endpoint: String,
    pub token_env: Option<String>,
    pub ca_file: Option<String>,
    pub cert_file: Option<String>,
    pub key_file: Option<String>,
    /// Of two with the same key, the later one counts.
    pub attributes: Vec<(String, String)>,
    /// The collector's major and minor version, if it is known.
    pub release: Option<(u64, u64)>,
}

impl Reporting {
    /// The config with these settings in place of any earlier ones.
    pub fn added_to(&self, config: &Value) -> Result<Value, String> {
        let mut own = config.clone();
        remove_reporting(&mut own);

        let settings = self.settings(&own)?;
        let own = own.as_map().cloned().unwrap_or_default();
        Ok(Value::Map(merge::over(own, &settings)))
    }

    /// What to merge over the config `own`.
    pub fn settings(&self, own: &Value) -> Result<Map, String> {
        let mut own = own.clone();
        remove_reporting(&mut own);
        if own.at(&["extensions", "opamp"]).is_some() {
            return Err(
                "the config already has an opamp extension: remove it, or rename it to opamp/NAME"
                    .to_owned(),
            );
        }

        let telemetry = self.telemetry()?;
        let readers = telemetry
            .overlay(&own)
            .map_err(|why| format!("the config cannot send its own metrics, because {why}"))?;

        let uid = format!("${{env:{UID_VARIABLE}}}");
        let resource = match own.at(&["service", "telemetry", "resource", "attributes"]) {
            Some(Value::List(_)) => {
                json!({"attributes": [{"name": "service.instance.id", "value": uid}]})
            }
            _ => json!({"service.instance.id": uid}),
        };
        let added = json!({
            "extensions": {"opamp": self.extension(&uid, &telemetry)},
            "service": {"extensions": ["opamp"], "telemetry": {"resource": resource}},
        });
        Ok(merge::over(
            patch::over(&own, &added),
            readers.as_map().unwrap_or(&Map::new()),
        ))
    }

    fn telemetry(&self) -> Result<Telemetry, String> {
        let metrics = metrics_endpoint(&self.endpoint)
            .ok_or("the endpoint must be a URL, such as wss://muster.example:4320/v1/opamp")?;
        Ok(Telemetry {
            token_env: self.token_env.clone(),
            ca_file: self.ca_file.clone(),
            cert_file: self.cert_file.clone(),
            key_file: self.key_file.clone(),
            endpoint: Some(metrics),
            ..Telemetry::default()
        })
    }

    fn extension(&self, uid: &str, telemetry: &Telemetry) -> serde_json::Value {
        let mut attributes = BTreeMap::from_iter(self.attributes.clone());
        attributes.insert(OWN_READER_ATTRIBUTE.to_owned(), "true".to_owned());
        let is_websocket = self.endpoint.to_ascii_lowercase().starts_with("ws");
        let transport = if is_websocket { "ws" } else { "http" };

        let mut extension = json!({
            "instance_uid": uid,
            "server": {transport: server(&self.endpoint, telemetry)},
            "agent_description": {"non_identifying_attributes": attributes},
        });
        if self.release >= Some(FIRST_WITH_RAW) {
            extension["reports_raw_config"] = json!(true);
        }
        extension
    }
}

fn server(endpoint: &str, telemetry: &Telemetry) -> serde_json::Value {
    let mut server = json!({"endpoint": endpoint});
    if let Some(name) = &telemetry.token_env {
        server["headers"] = json!({"Authorization": format!("Bearer ${{env:{name}}}")});
    }

    for (key, file) in [
        ("ca_file", &telemetry.ca_file),
        ("cert_file", &telemetry.cert_file),
        ("key_file", &telemetry.key_file),
    ] {
        if let Some(file) = file {
            server["tls"][key] = json!(file);
        }
    }
    if (telemetry.endpoint.as_ref()).is_some_and(|it| it.starts_with("http://")) {
        server["tls"] = json!({"insecure": true});
    }
    server
}

/// Derives the OTLP metrics URL from the OpAMP URL. `None` if that has no scheme, such as `${env:OPAMP_URL}`.
pub fn metrics_endpoint(opamp: &str) -> Option<String> {
    let (scheme, rest) = opamp.split_once("://")?;
    let scheme = match scheme.to_ascii_lowercase().as_str() {
        "http" | "ws" => "http",
        "https" | "wss" => "https",
        _ => return None,
    };

    let rest = rest.split(['?', '#']).next()?.trim_end_matches('/');
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    // Credentials in the URL would show in the effective config.
    let host = authority.rsplit('@').next()?;
    // A proxy may serve Muster below a prefix.
    let prefix = path.strip_suffix("/v1/opamp").unwrap_or_default();
    Some(format!("{scheme}://{host}{prefix}/v1/metrics"))
}

/// Writes out the Operator's default reader, which it adds only while the config lists no readers.
pub fn with_operators_reader(config: &Value) -> Value {
    let reader = json!({"pull": {"exporter": {"prometheus": {"host": "0.0.0.0", "port": 8888}}}});
    let default = json!({"service": {"telemetry": {"metrics": {"readers": [reader]}}}});
    patch::with_defaults(config, &default)
}
