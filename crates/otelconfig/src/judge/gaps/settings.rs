//! Compares the settings of an overlay's components with those that a collector reports, which include its defaults.

use crate::read::model::type_of;
use crate::read::spelling::is_unresolved;
use crate::value::Value;

/// Processors whose settings are empty by default, apart from [`NEUTRAL`] ones. In others, an added setting looks like a default.
const EMPTY_BY_DEFAULT: [&str; 10] = [
    "attributes",
    "filter",
    "groupbyattrs",
    "metrics_transform",
    "metricstransform",
    "redaction",
    "resource",
    "sensitive_data",
    "span",
    "transform",
];

/// Settings that collectors report without being given them. They exempt no data, or are judged as an `Escape`.
const NEUTRAL: [&str; 5] = [
    "error_mode",
    "hmac_key",
    "masking_string",
    "matcher_version",
    "summary",
];

/// One sentence for each setting that `config` adds to a processor of `components`. Maps are merged key by key, so a host's
/// file can add one that exempts data.
pub fn added_settings(components: &Value, config: &Value) -> Vec<String> {
    let processors = components.at(&["processors"]).and_then(Value::as_map);
    let known = processors
        .into_iter()
        .flatten()
        .filter(|(id, _)| EMPTY_BY_DEFAULT.contains(&type_of(id)));
    let mut sentences = vec![];
    for (id, wanted) in known {
        let found = config.at(&["processors", id]).unwrap_or(&Value::Null);
        let sentence =
            |key| format!("processor {id} has the setting {key}, which the overlay does not set");
        sentences.extend(added(wanted, found).into_iter().map(sentence));
    }
    sentences
}

/// A list replaces the one before it, so it cannot gain entries unnoticed.
fn added(wanted: &Value, found: &Value) -> Vec<String> {
    let settings = found.as_map().into_iter().flatten();
    let mut paths = vec![];
    for (key, value) in settings.filter(|(key, _)| !NEUTRAL.contains(&key.as_str())) {
        match (wanted.at(&[key]), value) {
            (wanted, Value::Map(_)) => {
                let below = added(wanted.unwrap_or(&Value::Null), value);
                paths.extend(below.iter().map(|path| format!("{key}.{path}")));
            }
            (None, value) if !is_empty(value) => paths.push(key.clone()),
            _ => {}
        }
    }
    paths
}

/// A missing key is no drift, because collectors leave empty values out of their reports. It proves no setting either.
pub(super) fn missing_setting<'v>(wanted: &'v Value, found: &Value) -> Option<&'v String> {
    let mut settings = wanted.as_map()?.iter();
    let is_set = |value: &Value| !is_empty(value) && !is_unresolved(value);
    let missing = settings.find(|(key, value)| is_set(value) && found.at(&[key]).is_none());
    missing.map(|(key, _)| key)
}

pub(super) fn is_empty(value: &Value) -> bool {
    value.is_blank()
        || value.as_str() == Some("")
        || matches!(value, Value::Bool(false) | Value::Int(0))
}
