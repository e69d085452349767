//! The settings that `transform` and `filter` have for each signal, of which a config may need only some.

use crate::add::sensitive::branch;
use crate::read::model::{Config, Kind};
use crate::read::spelling::has_reference;
use crate::value::{Map, Value};

/// Begins the stock engine's components if a role that replaces local files gets only the settings of its own signals.
/// Overlays that were generated without it keep all settings, so that an upgrade changes no config.
pub const TRIMMED: &str =
    "# A role that replaces local files gets only the statements of its own signals.\n";

/// Each signal with its key in `transform` and in `filter`.
pub(crate) const KEYS: [(&str, [&str; 2]); 3] = [
    ("logs", ["log_statements", "log_conditions"]),
    ("traces", ["trace_statements", "trace_conditions"]),
    ("metrics", ["metric_statements", "metric_conditions"]),
];

/// Whether the processor can get records of this signal that are then exported or counted.
pub(crate) fn handles(config: &Value, processor: &str, signal: &str) -> bool {
    let mut pipelines = Config::of(config).pipelines();
    pipelines.any(|it| {
        has_reference(it.id)
            || it.signal() == signal
                && (it.stage(Kind::Processor).contains(processor)
                    || it.stage(Kind::Processor).is_hidden())
                && (branch::is_pipeline(it) || !it.is_inert(Kind::Exporter))
    })
}

/// The keys of a processor's settings that have no effect in this config.
pub(crate) fn unused(config: &Value, processor: &str) -> Vec<&'static str> {
    let unused = KEYS.iter().filter(|it| !handles(config, processor, it.0));
    unused.flat_map(|it| it.1).collect()
}

/// Removes a processor's settings for the signals that it does not get.
pub fn trim(config: &mut Value, processor: &str) {
    let unused = unused(config, processor);
    if let Some(Value::Map(settings)) = config.at_mut(&["processors", processor]) {
        settings.retain(|key, _| !unused.contains(&key.as_str()));
    }
}

/// As [`trim`], for a file that is merged into the config `whole`.
pub fn trim_file(file: &mut Map, whole: &Value, processor: &str) {
    let unused = unused(whole, processor);
    if let Some(Value::Map(processors)) = file.get_mut("processors")
        && let Some(Value::Map(settings)) = processors.get_mut(processor)
    {
        settings.retain(|key, _| !unused.contains(&key.as_str()));
    }
}

/// What a `transform` processor lists for one signal.
pub(crate) fn statements<'v>(settings: &'v Value, signal: &str) -> &'v [Value] {
    let key = KEYS.iter().find(|it| it.0 == signal);
    key.and_then(|(_, [key, _])| settings.at(&[key])?.as_list())
        .unwrap_or_default()
}
