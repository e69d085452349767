//! Log records as text, for people.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use proto::api::SampleLog;
use serde_json::Value;

use crate::otlp;

/// OTLP gives each of these four numbers, from 1.
const SEVERITIES: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// The records of an OTLP JSON request.
pub fn logs(request: &Value) -> Vec<SampleLog> {
    let shown = |(record, resource): (&Value, &Value)| SampleLog {
        time: time(record).unwrap_or_default(),
        severity: severity(record).unwrap_or_default().to_owned(),
        body: text(&otlp::any(&record["body"])),
        attributes: attributes(record),
        resource: attributes(resource),
    };
    super::log_records(request).map(shown).collect()
}

fn time(record: &Value) -> Option<String> {
    let nanoseconds = record["timeUnixNano"]
        .as_str()?
        .parse()
        .ok()
        .filter(|it| *it > 0)?;
    let time = UNIX_EPOCH + Duration::from_nanos(nanoseconds);
    Some(humantime::format_rfc3339_millis(time).to_string())
}

/// By its number, which is what filters and backends use.
fn severity(record: &Value) -> Option<&'static str> {
    let number = usize::try_from(record["severityNumber"].as_u64()?).ok()?;
    SEVERITIES.get(number.checked_sub(1)? / 4).copied()
}

fn attributes(of: &Value) -> BTreeMap<String, String> {
    let all = otlp::attributes(&of["attributes"]);
    let entries = all.as_object().into_iter().flatten();
    entries
        .map(|(key, value)| (key.clone(), text(value)))
        .collect()
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
