//! The log processor that `telemetry.errors` adds, which sends a collector's own log to Muster.

use super::{Error, Telemetry, map, with_header_list};
use crate::judge::validate::Finding;
use crate::value::{Path, Value};

const LOGS: [&str; 3] = ["service", "telemetry", "logs"];

/// Follows the URL for metrics, so that hosts and proxies need no second one.
const LOGS_SUFFIX: &str = "/logs";

/// A collector exports its log once more when it stops. Without both of its timeouts, a server that hangs would hold it for
/// 25 s. With the last export of metrics, this one stays under 5 s.
const TIMEOUT_MS: i64 = 1_500;

/// An error reaches Muster within this time. A shorter one would multiply the requests when a whole fleet fails.
const DELAY_MS_MAX: u64 = 30_000;

impl Telemetry {
    /// The value of `service.telemetry.logs` for a role whose own files merge to `config`. Delivery hashes cover it.
    pub(super) fn logs(&self, config: &Value) -> Result<Value, Error> {
        let logs = config.at(&LOGS).unwrap_or(&Value::Null);
        if !matches!(logs, Value::Null | Value::Map(_)) {
            return Err(Error::Opaque(LOGS.join(".")));
        }
        let mut processors = match logs.at(&["processors"]) {
            Some(Value::List(own)) => own.iter().cloned().map(with_header_list).collect(),
            None | Some(Value::Null) => vec![],
            Some(_) => return Err(Error::Opaque(format!("{}.processors", LOGS.join(".")))),
        };
        let mut otlp = self.otlp(self.logs_endpoint());
        otlp.insert("timeout".to_owned(), Value::Int(TIMEOUT_MS));
        let delay_ms = self.interval_ms.min(DELAY_MS_MAX).cast_signed();
        let batch = map([
            ("schedule_delay", Value::Int(delay_ms)),
            ("export_timeout", Value::Int(TIMEOUT_MS)),
            ("exporter", map([("otlp", Value::Map(otlp))])),
        ]);
        processors.push(map([("batch", batch)]));
        Ok(map([
            // The exported copy of a record has either its stack trace or its error, and the error is what matters.
            ("disable_stacktrace", Value::Bool(true)),
            ("processors", Value::List(processors)),
        ]))
    }

    fn logs_endpoint(&self) -> String {
        let metrics = self.metrics_endpoint();
        let metrics = metrics.trim_end_matches('/');
        match metrics.matches('/').count() {
            2 => format!("{metrics}/v1/metrics{LOGS_SUFFIX}"),
            _ => format!("{metrics}{LOGS_SUFFIX}"),
        }
    }
}

/// Whether this log processor is the one that [`Telemetry::logs`] adds.
fn is_ours(processor: &Value) -> bool {
    let endpoint = processor.at(&["batch", "exporter", "otlp", "endpoint"]);
    processor.at(&["batch", "export_timeout"]) == Some(&Value::Int(TIMEOUT_MS))
        && (endpoint.and_then(Value::as_str)).is_some_and(|it| it.ends_with(LOGS_SUFFIX))
}

/// Whether a config sends the collector's own log over the network, to another destination than Muster.
pub fn exports_log_elsewhere(config: &Value) -> bool {
    let processors = config
        .at(&LOGS)
        .and_then(|it| it.at(&["processors"])?.as_list());
    let sends = |processor: &Value| {
        let exporters = ["batch", "simple"].map(|kind| processor.at(&[kind, "exporter", "otlp"]));
        exporters.into_iter().flatten().any(|it| !it.is_null())
    };
    processors
        .into_iter()
        .flatten()
        .any(|it| sends(it) && !is_ours(it))
}

/// Takes what [`Telemetry::logs`] adds out of a merged config. Returns whether it was there.
pub fn remove_log_exporter(config: &mut Value) -> bool {
    let Some(Value::Map(logs)) = Value::at_mut(config, &LOGS) else {
        return false;
    };
    let Some(Value::List(processors)) = logs.get_mut("processors") else {
        return false;
    };
    let was_there = processors.pop_if(|it| is_ours(it)).is_some();
    if was_there {
        if processors.is_empty() {
            logs.remove("processors");
        }
        logs.remove("disable_stacktrace");
    }
    was_there
}

/// Warns of the settings in one file under which the log, and so each export of it, has whole records.
pub fn quoted_data(body: &Value) -> Vec<Finding> {
    let is = |value: Option<&Value>, wanted: &str| {
        (value.and_then(Value::as_str)).is_some_and(|it| it.eq_ignore_ascii_case(wanted))
    };
    let level = Path::of(LOGS).key("level");
    let level = is(body.get(&level), "debug").then_some((level, "use `info`"));
    let exporters = body.at(&["exporters"]).and_then(Value::as_map);
    let verbose = exporters.into_iter().flatten().filter(|(id, settings)| {
        let verbosity = settings.at(&["verbosity"]);
        id.split('/').next() == Some("debug")
            && (is(verbosity, "normal") || is(verbosity, "detailed"))
            && settings.at(&["use_internal_logger"]) != Some(&Value::Bool(false))
    });
    let verbose = verbose.map(|(id, _)| {
        let path = Path::of(["exporters", id, "verbosity"]);
        (path, "set `use_internal_logger: false` beside it")
    });
    let warning = |(path, fix): (Path, &str)| {
        let message = format!(
            "{path} writes data to the collector's log, which `telemetry.errors` sends to Muster. Muster discards it, but it crosses the network: {fix}"
        );
        Finding::warning(path, message)
    };
    level.into_iter().chain(verbose).map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    fn with_errors(endpoint: Option<&str>) -> Telemetry {
        Telemetry {
            errors: true,
            endpoint: endpoint.map(str::to_owned),
            ..Telemetry::default()
        }
    }

    #[test]
    fn the_url_follows_that_for_metrics() {
        for (metrics, logs) in [
            ("https://m:4320", "https://m:4320/v1/metrics/logs"),
            ("https://m/p/v1/metrics/", "https://m/p/v1/metrics/logs"),
        ] {
            assert_eq!(with_errors(Some(metrics)).logs_endpoint(), logs);
        }
        assert!(with_errors(None).logs_endpoint().ends_with("}/logs"));
    }

    #[test]
    fn the_authors_processors_are_kept_and_only_ours_is_removed_again() {
        let own = "{processors: [{simple: {exporter: {console: {}}}}]}";
        let config = flow(&format!("{{service: {{telemetry: {{logs: {own}}}}}}}"));
        let mut generated = with_errors(None).overlay(&config).unwrap();
        assert!(remove_log_exporter(&mut generated));
        assert!(!remove_log_exporter(&mut generated));
        assert_eq!(generated.at(&LOGS), Some(&flow(own)));
        let opaque = flow(r#"{service: {telemetry: {logs: "${file:l.yaml}"}}}"#);
        assert!(with_errors(None).overlay(&opaque).is_err());
        assert!(Telemetry::default().overlay(&opaque).is_ok());
    }

    #[test]
    fn only_another_exporter_than_ours_sends_the_log_elsewhere() {
        let vendor = "{exporter: {otlp: {endpoint: 'https://vendor.example/v1/logs'}}}";
        for (processors, expected) in [
            (String::new(), false),
            (
                "{simple: {exporter: {console: {}, otlp: null}}}".to_owned(),
                false,
            ),
            (format!("{{simple: {vendor}}}"), true),
            (format!("{{batch: {vendor}, simple: null}}"), true),
        ] {
            let config = flow(&format!(
                "{{service: {{telemetry: {{logs: {{processors: [{processors}]}}}}}}}}"
            ));
            let generated = with_errors(None).overlay(&config).unwrap();
            assert_eq!(
                [&config, &generated].map(exports_log_elsewhere),
                [expected; 2],
                "{processors}"
            );
        }
    }

    #[test]
    fn settings_that_log_whole_records_get_a_warning() {
        let config = flow(
            "{service: {telemetry: {logs: {level: DEBUG}}}, exporters: {debug: {}, debug/a: {verbosity: detailed}, \
             debug/b: {verbosity: normal, use_internal_logger: false}}}",
        );
        assert_eq!(quoted_data(&config).len(), 2);
    }
}
