//! Settings under which a collector exports its own metrics, but Muster cannot use them.

use super::{METRICS, Silence, views};
use crate::judge::validate::Finding;
use crate::read::merge::expand;
use crate::read::model::{Config, Kind, Trait};
use crate::read::spelling::is_unresolved;
use crate::value::{Path, Value};

const RESOURCE: [&str; 3] = ["service", "telemetry", "resource"];

/// The Supervisor sets this attribute to the agent's uid, and Muster matches exports to agents by it.
const INSTANCE_ID: &str = "service.instance.id";

/// An export that has none of these is ignored.
const PROCESS_METRICS: [&str; 2] = ["otelcol_process_uptime", "otelcol_process_cpu_seconds"];

/// The histogram of an exporter's bytes since collector 0.159, and before.
const BYTES: [&str; 2] = [
    "otelcol_exporter_enqueue_size_bytes",
    "otelcol_exporter_queue_batch_send_size_bytes",
];

const NATIVE_COUNTS: &str = "otelcol_processor_sensitive_data_records";

/// The collector packages whose meters have the instruments that Muster reads.
const METERS: [(&str, &str); 5] = [
    (NATIVE_COUNTS, "muster.example/sensitivedataprocessor"),
    ("otelcol_process_", "go.opentelemetry.io/collector/service"),
    (
        "otelcol_receiver_",
        "go.opentelemetry.io/collector/receiver/receiverhelper",
    ),
    (
        "otelcol_processor_",
        "go.opentelemetry.io/collector/processor/processorhelper",
    ),
    (
        "otelcol_exporter_",
        "go.opentelemetry.io/collector/exporter/exporterhelper",
    ),
];

/// Whether an exporter counts a record as sent once that is in a queue without counters.
pub fn hides_delivery(exporter: &str, settings: Option<&Value>) -> bool {
    let is_queued =
        settings.and_then(|it| it.at(&["protocol", "otlp", "sending_queue", "enabled"]));
    Kind::Exporter.has(exporter, Trait::HandsOver) && is_queued != Some(&Value::Bool(false))
}

/// Warnings for one parsed file of a role's config.
pub fn blind_spots(body: &Value) -> Vec<Finding> {
    let Some(body) = body.as_map().map(|map| Value::Map(expand(map))) else {
        return vec![];
    };
    let mut findings = Vec::new();
    let mut warn = |path: Path, what: &str| {
        let message = format!("{path} {what}");
        findings.push(Finding::warning(path, message));
    };
    for (path, _) in instance_ids(&body) {
        warn(
            path,
            "replaces the agent's uid in service.instance.id, so Muster ignores the collector's own metrics and the flow check verifies nothing: remove it, or use another attribute name",
        );
    }
    let config = Config::of(&body);
    for id in config.defined(Kind::Exporter) {
        if hides_delivery(id, config.settings(Kind::Exporter, id)) {
            warn(
                Path::of(["exporters", id]),
                "has a queue without counters for each backend, so the flow check cannot verify delivery: set `protocol.otlp.sending_queue.enabled: false`, and enable its own `sending_queue` and `retry_on_failure`",
            );
        }
    }
    let resource = Path::of(RESOURCE);
    let attributes = resource.key("attributes");
    let is_no_map = |value: &Value| value.as_map().is_none();
    let is_no_list = |value: &Value| value.as_list().is_none_or(<[Value]>::is_empty);
    for (path, erases) in [
        (
            Path::of(["service", "telemetry"]),
            Value::is_null as fn(&Value) -> bool,
        ),
        (resource, is_no_map),
        (attributes, is_no_list),
    ] {
        if body.get(&path).is_some_and(erases) {
            warn(
                path,
                "is empty or a reference, which erases the service.instance.id that the Supervisor sets, so the flow check verifies nothing: remove the key, or list the attributes",
            );
        }
    }
    for key in ["level", "views"] {
        let path = Path::of(METRICS).key(key);
        if body.get(&path).is_some_and(is_unresolved) {
            warn(
                path,
                "is a reference, so a host can turn off the metrics that the flow check needs: write it out",
            );
        }
    }
    let needed = needed_metrics();
    for (at, view) in views(&body).iter().enumerate() {
        if let Some(name) = needed.iter().find(|name| hides(view, name)) {
            let what = format!(
                "drops or changes {name}, which the flow check needs: narrow the view's selector"
            );
            warn(Path::of(METRICS).key("views").index(at), &what);
        }
    }
    findings
}

/// Warns of the views in one file that defeat `telemetry.bytes`.
pub fn hidden_bytes(body: &Value) -> Vec<Finding> {
    let warning = |(at, view)| {
        let name = BYTES.iter().find(|name| hides(view, name))?;
        let path = Path::of(METRICS).key("views").index(at);
        let message = format!(
            "{path} drops or changes {name}, which `telemetry.bytes` needs: narrow the view's selector"
        );
        Some(Finding::warning(path, message))
    };
    views(body).iter().enumerate().filter_map(warning).collect()
}

/// Why Muster ignores the exports of the agent with this uid, as far as its effective config shows.
pub fn why_ignored(effective: &Value, uid: &str) -> Option<Silence> {
    let digits = |text: &str| text.replace('-', "").to_ascii_lowercase();
    let is_uid = |id: &Value| id.as_str().is_some_and(|id| digits(id) == digits(uid));
    let ids = instance_ids(effective);
    // A Supervisor always sets the ID, so without one its resource was erased.
    let is_erased = ids.is_empty()
        && effective
            .at(&["extensions", "opamp", "instance_uid"])
            .is_some()
        && effective.at(&RESOURCE).is_some();
    if is_erased || !ids.iter().all(|(_, id)| is_uid(id)) {
        return Some(Silence::OwnInstanceId);
    }
    let is_hidden = |name: &&str| views(effective).iter().any(|view| hides(view, name));
    PROCESS_METRICS
        .iter()
        .all(is_hidden)
        .then_some(Silence::Views)
}

/// The setting of a role's merged config that keeps counts of sensitive data from Muster, or lets a host do so.
pub fn hides_counts(config: &Value) -> Option<Path> {
    let metrics = config.at(&METRICS).unwrap_or(&Value::Null);
    let is_hidden = |name: &str| views(config).iter().any(|view| hides(view, name));
    let counters = [
        "otelcol_processor_incoming_items",
        "otelcol_processor_outgoing_items",
        NATIVE_COUNTS,
    ];
    let is_reference = |key| metrics.at(&[key]).is_some_and(is_unresolved);
    let key = match super::is_off(metrics) || is_reference("level") {
        true => Some("level"),
        false => {
            let hides =
                counters.into_iter().any(is_hidden) || PROCESS_METRICS.into_iter().all(is_hidden);
            (hides || is_reference("views")).then_some("views")
        }
    };
    let instance_id = || instance_ids(config).pop().map(|it| it.0);
    key.map(|it| Path::of(METRICS).key(it)).or_else(instance_id)
}

/// Where the ID is set: as a key of the resource, or as an item of its `attributes`.
fn instance_ids(config: &Value) -> Vec<(Path, &Value)> {
    let resource = Path::of(RESOURCE);
    let (inline, list) = (resource.key(INSTANCE_ID), resource.key("attributes"));
    let mut found = Vec::from_iter(config.get(&inline).map(|id| (inline, id)));
    let items = config.get(&list).and_then(Value::as_list);
    for (at, item) in items.unwrap_or_default().iter().enumerate() {
        if item.at(&["name"]).and_then(Value::as_str) == Some(INSTANCE_ID) {
            found.push((list.index(at), item.at(&["value"]).unwrap_or(&Value::Null)));
        }
    }
    found
}

fn needed_metrics() -> Vec<String> {
    let mut names = Vec::from(PROCESS_METRICS.map(str::to_owned));
    for counter in [
        "receiver_accepted",
        "receiver_refused",
        "exporter_sent",
        "exporter_send_failed",
        "exporter_enqueue_failed",
    ] {
        let items = ["spans", "metric_points", "log_records"];
        names.extend(items.map(|items| format!("otelcol_{counter}_{items}")));
    }
    names.extend(["size", "capacity"].map(|what| format!("otelcol_exporter_queue_{what}")));
    names
}

/// Whether the view selects this instrument and drops it, renames it or removes the attribute that names its component.
fn hides(view: &Value, instrument: &str) -> bool {
    let text = |keys: &[&str]| {
        view.at(keys)
            .and_then(Value::as_str)
            .filter(|text| !text.is_empty())
    };
    let is_own_meter = |meter: &str| {
        let own = METERS
            .iter()
            .find(|(prefix, _)| instrument.starts_with(prefix));
        own.is_some_and(|(_, own)| meter == *own)
    };
    let selects = text(&["selector", "instrument_name"])
        .is_none_or(|glob| matches(glob, instrument))
        && text(&["selector", "meter_name"]).is_none_or(is_own_meter)
        && text(&["selector", "instrument_type"])
            .is_none_or(|it| (it == "histogram") == BYTES.contains(&instrument));
    let component = instrument
        .split('_')
        .nth(1)
        .filter(|kind| *kind != "process");
    let lists = |key| {
        let keys = view.at(&["stream", "attribute_keys", key])?.as_list()?;
        (!keys.is_empty()).then(|| keys.iter().any(|key| key.as_str() == component))
    };
    // Beside another aggregation, `drop: null` is an unset field of a decoded config.
    let aggregation = view.at(&["stream", "aggregation"]).and_then(Value::as_map);
    let drops = aggregation.is_some_and(|kinds| {
        kinds
            .get("drop")
            .is_some_and(|drop| !drop.is_null() || kinds.len() == 1)
    });
    let renames = text(&["stream", "name"]).is_some_and(|name| name != instrument);
    let strips = component.is_some()
        && (lists("included") == Some(false) || lists("excluded") == Some(true));
    selects && (drops || renames || strips)
}

/// A view's selector knows `*` and `?`.
fn matches(glob: &str, name: &str) -> bool {
    // For each length, whether the glob so far matches that much of the name.
    let mut reached = vec![false; name.len() + 1];
    reached[0] = true;
    for sign in glob.bytes() {
        let before = std::mem::replace(&mut reached, vec![false; name.len() + 1]);
        reached[0] = before[0] && sign == b'*';
        for (at, letter) in name.bytes().enumerate() {
            reached[at + 1] = match sign {
                b'*' => before[at + 1] || reached[at],
                _ => before[at] && (sign == b'?' || sign == letter),
            };
        }
    }
    reached[name.len()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    fn with(telemetry: &str) -> Value {
        flow(&format!("{{service: {{telemetry: {telemetry}}}}}"))
    }

    fn view(selector: &str, stream: &str) -> String {
        format!("{{metrics: {{views: [{{selector: {{{selector}}}, stream: {{{stream}}}}}]}}}}")
    }

    const DROP: &str = "aggregation: {drop: {}}";

    #[test]
    fn settings_that_blind_the_flow_check_are_named() {
        for (telemetry, path) in [
            (
                r#"{resource: {service.instance.id: "${env:POD}"}}"#,
                r#"resource."service.instance.id""#,
            ),
            (
                "{resource: {attributes: [{name: a, value: b}, {name: service.instance.id, value: b}]}}",
                "resource.attributes[1]",
            ),
            ("{resource: null}", "resource"),
            ("{resource: {attributes: []}}", "resource.attributes"),
            (r#"{resource: "${file:r.yaml}"}"#, "resource"),
            (r#"{metrics: {level: "${env:LEVEL}"}}"#, "metrics.level"),
            (
                &view(r#"instrument_name: "otelcol_exporter_*""#, DROP),
                "metrics.views[0]",
            ),
            (
                &view("instrument_name: otelcol_exporter_sent_spans", "name: sent"),
                "metrics.views[0]",
            ),
            (
                &view(r#"instrument_name: "*""#, "attribute_keys: {included: [a]}"),
                "metrics.views[0]",
            ),
            (
                &view("meter_name: go.opentelemetry.io/collector/service", DROP),
                "metrics.views[0]",
            ),
        ] {
            let found = blind_spots(&with(telemetry));
            let paths: Vec<String> = found.iter().map(|found| found.path.to_string()).collect();
            assert_eq!(paths, [format!("service.telemetry.{path}")], "{telemetry}");
        }
        for harmless in [
            "{resource: {team: a, attributes: [{name: a, value: b}]}, metrics: {level: basic}}",
            &view(r#"instrument_name: "otelcol_processor_*""#, DROP),
            &view(
                "meter_name: go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp",
                DROP,
            ),
            &view(
                r#"instrument_name: "*""#,
                "attribute_keys: {excluded: [transport]}",
            ),
        ] {
            assert_eq!(blind_spots(&with(harmless)), [], "{harmless}");
        }
    }

    #[test]
    fn an_effective_config_tells_why_its_exports_are_ignored() {
        let why = |telemetry: &str| why_ignored(&with(telemetry), "ab-cd");
        let listed = |id| {
            format!("{{resource: {{attributes: [{{name: service.instance.id, value: {id}}}]}}}}")
        };
        assert_eq!(why(&listed("ab-cd")), None);
        assert_eq!(why(&listed("pod-1")), Some(Silence::OwnInstanceId));
        assert_eq!(
            why("{resource: {service.instance.id: pod-1}}"),
            Some(Silence::OwnInstanceId)
        );
        assert_eq!(
            why(&view(r#"instrument_name: "otelcol_process_*""#, DROP)),
            Some(Silence::Views)
        );
    }
}
