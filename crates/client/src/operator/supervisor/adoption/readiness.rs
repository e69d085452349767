//! Keeps a safely started pod from being ready until it has a config, without restarting it.
//!
//! The chart and the Operator send their probes to the collector's `health_check`. The local config moves that to loopback,
//! and the delivered one moves it back. Until then the startup probe fails, which also holds back the liveness probe.

use formats::patch::text;
use otelconfig::read::model::{Config, Kind, type_of};
use otelconfig::value::Value;
use serde_json::{Map, Value as Json, json};

/// The ID in the chart's defaults.
pub(super) const HEALTH_CHECK: &str = "health_check";
pub(super) const HEALTH_PORT: u16 = 13133;

/// Any free port, which the kubelet cannot reach.
const UNREACHABLE: &str = "localhost:0";

/// The settings of a startup probe that waits for 23 days. Helm would write a million as `1e+06`.
pub(super) fn patient_probe() -> Json {
    json!({"periodSeconds": 2, "failureThreshold": 999_999})
}

/// The whole probe, for the chart. It asks the health check, whatever the user's other probes ask.
pub(super) fn startup_probe(config: &Value) -> Json {
    let id = health_checks(config).next().unwrap_or(HEALTH_CHECK);
    let settings = config.at(&["extensions", id]).unwrap_or(&Value::Null);
    let server = settings.at(&["http"]).unwrap_or(settings);

    let port = text(server, &["endpoint"]).rsplit(':').next();
    let port = port.and_then(|it| it.parse().ok()).unwrap_or(HEALTH_PORT);
    let paths = [text(server, &["path"]), text(server, &["status", "path"])];
    let default = if settings.at(&["http"]).is_some() {
        "/status"
    } else {
        "/"
    };
    let path = paths
        .into_iter()
        .find(|it| !it.is_empty())
        .unwrap_or(default);

    let mut probe = patient_probe();
    probe["httpGet"] = json!({"path": path, "port": port});
    probe
}

pub(super) fn health_checks(config: &Value) -> impl Iterator<Item = &str> {
    let defined = Config::of(config).defined(Kind::Extension);
    defined.filter(|id| [HEALTH_CHECK, "healthcheckv2"].contains(&type_of(id)))
}

/// The local settings that hide the config's health checks. `None` if it has none.
pub(super) fn until_configured(config: &Value) -> Option<String> {
    let mut hidden = Map::new();
    for id in health_checks(config) {
        let endpoint = json!({"endpoint": UNREACHABLE});
        let settings = match config.at(&["extensions", id, "http"]) {
            Some(_) => json!({"http": endpoint}),
            None => endpoint,
        };
        hidden.insert(id.to_owned(), settings);
    }
    (!hidden.is_empty()).then(|| json!({"extensions": hidden}).to_string())
}
