//! Turns an agent's effective config into a config that can be delivered.
//!
//! A collector reports its decoded settings, which do not read back as they are: `grpc: null` means "off" in the report
//! and "on, with defaults" in a config.

use std::collections::BTreeMap;

use crate::read::host::remove_placeholder;
use crate::read::model::Kind;
use crate::read::redact::redact;
use crate::value::{Map, Value};

mod hosts;
mod omissions;
mod secrets;
mod written;

use hosts::Host;
pub use hosts::REFERENCES_ATTRIBUTE;
pub use secrets::Variable;
pub use written::{differences, remove_reporting};

/// A deliverable config, and what the operator must do before rolling it out.
#[derive(Debug, Default)]
pub struct Import {
    pub config: Value,
    /// The texts that merge to `config`, if it comes from files.
    pub files: Vec<String>,
    /// A sentence on where the config comes from, and how far it was checked.
    pub origin: String,
    pub variables: Vec<Variable>,
    pub warnings: Vec<String>,
    /// `spec.telemetry`. Only its interval, `errors` and `bytes` are set.
    pub telemetry: Option<crate::add::telemetry::Telemetry>,
    /// Whether the role gets `localConfig: replace`.
    pub replaces_local: bool,
}

/// What one agent reports.
pub struct Source<'a> {
    pub name: &'a str,
    pub effective: Value,
    /// `effective` is the config as it was written, with its references.
    pub is_raw: bool,
    pub attributes: BTreeMap<&'a str, &'a str>,
}

/// Imports the config of `agent`, and compares it with those of `peers`, which the family selects too. `delivered` is the
/// config that they are known to run, or null: it still has the references and the unreported settings.
pub fn import(agent: &Source<'_>, peers: &[Source<'_>], delivered: &Value) -> Import {
    let peers: Vec<_> = peers
        .iter()
        .map(|it| Host::new(it, as_written(it)))
        .collect();
    let (mut config, mut warnings) = hosts::shared(&Host::new(agent, as_written(agent)), &peers);
    if let Value::Map(sections) = &mut config {
        if let Value::Map(delivered) = redact(delivered) {
            overlay(sections, delivered);
        }
        sections.retain(|_, section| !section.is_blank());
    }
    warnings.extend(hosts::warnings(&config));
    let (variables, of_secrets) = secrets::replace(&mut config);
    warnings.extend(of_secrets);
    let mut origin = "Imported from the agent's raw config, which has no comments.".to_owned();
    if !agent.is_raw {
        warnings.extend(omissions::mark(&mut config, has_defaults(agent)));
        let version = agent
            .attributes
            .get("service.version")
            .unwrap_or(&"unknown");
        origin = format!(
            "Rebuilt from an effective config: it is tied to the collector's version ({version}), and can differ from the original. Prefer --from FILE."
        );
    }
    Import {
        config,
        origin,
        variables,
        warnings,
        ..Import::default()
    }
}

/// A collector prints all sections, even empty ones. Other agents report the config as it was written.
fn has_defaults(agent: &Source<'_>) -> bool {
    !agent.is_raw && has_all_sections(&agent.effective)
}

fn has_all_sections(config: &Value) -> bool {
    Kind::ALL
        .iter()
        .all(|kind| config.at(&[kind.section()]).is_some())
}

/// A reported config without the protocols that are off.
pub fn without_disabled_protocols(reported: &Value) -> Value {
    let mut config = reported.clone();
    let sections = map(&mut config).filter(|_| has_all_sections(reported));
    let receivers = sections
        .and_then(|it| child(it, "receivers"))
        .into_iter()
        .flat_map(Map::values_mut);
    for protocols in receivers.filter_map(|it| child(map(it)?, "protocols")) {
        protocols.retain(|_, settings| !settings.is_null());
    }
    config
}

/// The agent's config as a file could have it, without what its Supervisor adds.
fn as_written(agent: &Source<'_>) -> Value {
    let mut running = agent.effective.clone();
    remove_placeholder(&mut running);
    let mut config = map(&mut running).map(std::mem::take).unwrap_or_default();
    if has_defaults(agent) {
        let sections = config.values_mut().filter_map(map);
        sections.flat_map(Map::values_mut).for_each(encode);
    }
    let attributes: Vec<&str> = agent.attributes.keys().copied().collect();
    remove_supervisor_keys(&mut config, &attributes);
    Value::Map(config)
}

fn map(value: &mut Value) -> Option<&mut Map> {
    match value {
        Value::Map(map) => Some(map),
        _ => None,
    }
}

fn child<'a>(parent: &'a mut Map, key: &str) -> Option<&'a mut Map> {
    parent.get_mut(key).and_then(map)
}

/// Drops unset settings, and escapes `$` so that it is not resolved a second time.
fn encode(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace('$', "$$"),
        Value::List(items) => items.iter_mut().for_each(encode),
        Value::Map(settings) => {
            // Most exporters turn the queue on when the key is absent.
            if let Some(queue @ Value::Null) = settings.get_mut("sending_queue") {
                *queue = Value::Map(Map::from([("enabled".to_owned(), Value::Bool(false))]));
            }
            settings.retain(|key, value| match value {
                Value::String(text) => {
                    !text.is_empty()
                        || [
                            "value",
                            "replacement",
                            "replace_with",
                            "namespace",
                            "default",
                            "compression",
                        ]
                        .contains(&key.as_str())
                }
                // An empty map can turn a feature on. A sizer is printed as one, whatever its value.
                Value::Map(_) => key != "sizer",
                other => !other.is_blank(),
            });
            settings.values_mut().for_each(encode);
        }
        _ => {}
    }
}

/// Unlike in the Supervisor's merge, a bare key does not erase what is known to run.
fn overlay(base: &mut Map, top: Map) {
    for (key, value) in top {
        match (base.entry(key).or_default(), value) {
            (_, Value::Null) => {}
            (Value::Map(lower), Value::Map(upper)) => overlay(lower, upper),
            (slot, value) => *slot = value,
        }
    }
}

fn remove_supervisor_keys(config: &mut Map, attributes: &[&str]) {
    if let Some(extensions) = child(config, "extensions") {
        extensions.remove("opamp");
    }
    let Some(service) = child(config, "service") else {
        return;
    };
    if let Some(Value::List(extensions)) = service.get_mut("extensions") {
        extensions.retain(|id| id.as_str() != Some("opamp"));
    }
    if let Some(telemetry) = child(service, "telemetry") {
        if let Some(logs) = child(telemetry, "logs") {
            let own = [
                ("encoding", "json"),
                ("output_paths", "[stdout]"),
                ("error_output_paths", "[stderr]"),
            ];
            logs.retain(|key, value| !own.contains(&(key, &value.to_string())));
        }
        // The Supervisor copies the agent's description here, which would give every agent this one's identity.
        if let Some(resource) = child(telemetry, "resource") {
            let own = |key: &str| key == "service.instance.id" || attributes.contains(&key);
            if let Some(Value::List(list)) = resource.get_mut("attributes") {
                list.retain(|item| !item.at(&["name"]).and_then(Value::as_str).is_some_and(own));
            }
            resource.retain(|key, value| !own(key) && key != "schema_url" && !value.is_blank());
        }
        telemetry.retain(|_, value| !value.is_blank());
    }
    service.retain(|_, value| !value.is_blank());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::validate::marks::{self, NOT_REPORTED};
    use crate::value::testing::flow;

    fn imported(effective: &str, delivered: &str) -> Import {
        let agent = Source {
            name: "web-1",
            effective: flow(effective),
            is_raw: false,
            attributes: [("host.name", "web-1")].into(),
        };
        import(&agent, &[], &flow(delivered))
    }

    #[test]
    fn a_collectors_report_reads_back_with_the_same_meaning() {
        let report = r#"{connectors: {}, processors: {t: {context: "", to: "$1"}}, extensions: {opamp: {ppid: 7}},
            receivers: {otlp: {protocols: {grpc: null, http: {}}}}, exporters: {nop: null, a: {sending_queue: null}},
            service: {extensions: [opamp], telemetry: {logs: {encoding: json},
                resource: {attributes: [{name: host.name, value: a}, {name: team, value: b}]}}}}"#;
        let config = r#"{processors: {t: {to: "$$1"}}, receivers: {otlp: {protocols: {http: {}}}},
            exporters: {nop: null, a: {sending_queue: {enabled: false}}},
            service: {telemetry: {resource: {attributes: [{name: team, value: b}]}}}}"#;
        assert_eq!(imported(report, "null").config, flow(config));
        let written = r#"{receivers: {otlp: {protocols: {grpc: null}, a: "${A}"}}}"#;
        assert_eq!(imported(written, "null").config, flow(written));
    }

    #[test]
    fn each_secret_gets_a_mark_that_validation_refuses() {
        let report = r#"{exporters: {a/b: {headers: [{name: X-Key, value: "[REDACTED]"}], url: "h://[REDACTED]@h/<secret>"}}}"#;
        let config = r#"{exporters: {a/b: {headers: [{name: X-Key, value: "<secret: A_B_X_KEY>"}], url: "h://<secret: A_B_URL>@h/<secret: A_B_URL_2>"}}}"#;
        let import = imported(report, "null");
        assert_eq!(marks::check(&import.config).len(), 2);
        assert_eq!((import.config, import.variables.len()), (flow(config), 3));
    }

    #[test]
    fn unreported_settings_come_from_the_delivered_config_or_are_named() {
        let report = "{receivers: {hostmetrics: {timeout: 0s}}}";
        let unknown = imported(report, "null");
        assert!(unknown.warnings[0].starts_with("receivers.hostmetrics.scrapers"));
        let refused = marks::check(&unknown.config);
        assert_eq!(
            refused[0].path.to_string(),
            "receivers.hostmetrics.scrapers"
        );
        let known = imported(
            report,
            "{receivers: {hostmetrics: {scrapers: {cpu: null}}}}",
        );
        assert_eq!(known.warnings, [""; 0]);
    }

    #[test]
    fn the_supervisors_placeholder_is_left_out_unless_a_local_pipeline_uses_it() {
        let logs = "{receivers: [a], exporters: [nop]}";
        let placeholder = "traces: {receivers: [nop], exporters: [nop]}";
        for (reported, kept) in [
            (
                format!("logs: {logs}, {placeholder}"),
                format!("logs: {logs}"),
            ),
            (format!("traces: {logs}"), format!("traces: {logs}")),
        ] {
            let config = |receivers: &str, pipelines: &str| {
                format!(
                    "{{receivers: {receivers}, exporters: {{nop: null}}, service: {{pipelines: {{{pipelines}}}}}}}"
                )
            };
            let import = imported(&config("{a: null, nop: null}", &reported), "null");
            assert_eq!(import.config, flow(&config("{a: null}", &kept)));
        }
    }

    #[test]
    fn a_queue_whose_sizes_depend_on_an_unreported_sizer_is_named() {
        let exporter = |queue: &str| format!("{{exporters: {{a: {{sending_queue: {queue}}}}}}}");
        for (queue, delivered, warnings) in [
            ("{queue_size: 1000}", "{}", 0),
            ("{queue_size: 50000000}", "{}", 1),
            ("{queue_size: 50000000}", "{sizer: bytes}", 0),
            ("{queue_size: 1000, batch: {min_size: 9}}", "{}", 1),
        ] {
            let found = imported(&exporter(queue), &exporter(delivered)).warnings;
            assert_eq!(found.len(), warnings, "{queue}");
            assert!(
                found
                    .iter()
                    .all(|text| text.contains(".sizer is not reported"))
            );
        }
    }

    #[test]
    fn log_operators_are_not_imported_as_the_collector_prints_them() {
        let mut config = flow(
            "{receivers: {filelog: {operators: [{builder: {type: container}}]}, syslog: {operators: [{type: add}]}}}",
        );
        assert_eq!(omissions::mark(&mut config, false).len(), 1);
        let operators = config.at(&["receivers", "filelog", "operators"]);
        assert_eq!(operators, Some(&NOT_REPORTED.into()));
    }

    #[test]
    fn empty_texts_stay_and_known_omissions_are_refused() {
        let report = r#"{extensions: {}, connectors: {spanmetrics: {namespace: "", dimensions: [{default: ""}]}},
            processors: {tail_sampling: {policies: [{and: {}}]}}, receivers: {filelog: {force_flush_period: 1s}},
            exporters: {otlphttp: {compression: "", force_attempt_http2: true}}}"#;
        let import = imported(report, "null");
        assert_eq!(
            import.config.at(&["connectors"]),
            flow(report).at(&["connectors"])
        );
        assert_eq!(
            import.config.at(&["exporters", "otlphttp", "compression"]),
            Some(&"".into())
        );
        let refused = Vec::from_iter(
            marks::check(&import.config)
                .iter()
                .map(|it| it.path.to_string()),
        );
        assert_eq!(
            refused,
            [
                "exporters.otlphttp.timeout",
                "processors.tail_sampling.policies",
                "receivers.filelog.include_file_name"
            ]
        );
        assert!(import.origin.contains("tied to the collector's version"));
    }
}
