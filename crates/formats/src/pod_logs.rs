//! Makes a collector read the pod logs that were written while it waited for its first config.
//!
//! A receiver without a stored position starts at the end of each file, so a new node would lose its pods' first lines.
//! Starting at the beginning instead would send every old line again on a first install. A managed pod therefore notes when
//! the first pod with its state came to the node, and the receiver reads from the beginning and drops what is older.

use otelconfig::read::model::{Kind, is_same_type, type_of};
use otelconfig::value::Value;
use serde_json::json;

use crate::patch::{self, text};

/// `beginning` in a pod that also sets [`SINCE_VARIABLE`].
pub const START_AT_VARIABLE: &str = "MUSTER_POD_LOGS_START_AT";

/// A time in RFC 3339, or a reference to a file that holds one.
pub const SINCE_VARIABLE: &str = "MUSTER_POD_LOGS_SINCE";

/// Covers the pods that a new node starts just before the collector's, and the time that a replaced collector takes to stop.
const MARGIN_S: u64 = 10;

fn start_at() -> Value {
    format!("${{env:{START_AT_VARIABLE}:-end}}").into()
}

/// A line without a time was not written by a container runtime, and is kept.
fn filter() -> Value {
    let since = format!("'${{env:{SINCE_VARIABLE}:-}}'");
    let is_older = format!(
        "{since} != '' && !timestamp.IsZero() && timestamp.Unix() + {MARGIN_S} < date({since}, '2006-01-02T15:04:05Z07:00').Unix()"
    );
    patch::value(&json!({"type": "filter", "id": "before_first_pod", "expr": is_older}))
}

/// Changes each receiver that parses container logs and starts at their end. Without the variables, it behaves as before.
pub fn with_first_lines(config: &Value) -> Value {
    let mut config = config.clone();
    let Some(Value::Map(receivers)) = config.at_mut(&["receivers"]) else {
        return config;
    };

    for (id, receiver) in receivers.iter_mut() {
        let reads_files = is_same_type(Kind::Receiver, type_of(id), "file_log");
        if !reads_files || !["", "end"].contains(&text(receiver, &["start_at"])) {
            continue;
        }
        let Some(Value::List(operators)) = receiver.at_mut(&["operators"]) else {
            continue;
        };
        // An operator with an `output` would send its lines past the filter.
        let parses =
            |it: &Value| text(it, &["type"]) == "container" && it.at(&["output"]).is_none();
        if !operators.first().is_some_and(parses) {
            continue;
        }

        operators.insert(1, filter());
        if let Value::Map(settings) = receiver {
            settings.insert("start_at".to_owned(), start_at());
        }
    }
    config
}

/// Whether a receiver has the settings of [`with_first_lines`].
pub fn has_first_lines(config: &Value) -> bool {
    let receivers = config.at(&["receivers"]).and_then(Value::as_map);
    let mut receivers = receivers.into_iter().flat_map(|it| it.values());
    receivers.any(|it| it.at(&["start_at"]) == Some(&start_at()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(receiver: &str) -> Value {
        proto::yaml::parse(&format!("receivers: {{{receiver}}}")).unwrap()
    }

    #[test]
    fn only_container_logs_that_start_at_the_end_are_changed() {
        for receiver in [
            "filelog: {operators: [{type: container}]}",
            "file_log/pods: {start_at: end, operators: [{type: container}, {type: noop}]}",
        ] {
            let changed = with_first_lines(&config(receiver));
            assert!(has_first_lines(&changed), "{receiver}");
            assert_eq!(with_first_lines(&changed), changed);
        }

        for receiver in [
            "file_log: {start_at: beginning, operators: [{type: container}]}",
            "file_log: {operators: [{type: container, output: last}]}",
            "file_log: {operators: [{type: json_parser}]}",
            "file_log: null",
            "syslog: {operators: [{type: container}]}",
        ] {
            assert_eq!(with_first_lines(&config(receiver)), config(receiver));
        }
    }
}
