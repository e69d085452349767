//! Redaction marks that were copied from an effective config and would replace a working secret.

use super::Finding;
use crate::redact::is_marked;
use crate::value::{Path, Segment, Value};

/// Endings of the settings that hold a credential in a processor or connector.
const CREDENTIALS: [&str; 7] = [
    "password", "secret", "token", "_key", "_pem", "endpoint", "url",
];

pub(super) fn check(config: &Value) -> Vec<Finding> {
    let marked = config.leaves().into_iter().filter(|(path, leaf)| {
        leaf.as_str().is_some_and(|text| is_mark(path, text)) && !rewrites_data(path)
    });
    let finding = |(path, _)| {
        let message = format!(
            "{path} contains a redaction mark such as [REDACTED], which would replace the real secret: use a reference such as ${{env:NAME}}"
        );
        Finding::error(path, message)
    };
    marked.map(finding).collect()
}

/// Without quotes, YAML reads `[REDACTED]` as a list. In a URL, a mark may be percent-encoded.
fn is_mark(path: &Path, text: &str) -> bool {
    let is_item = matches!(path.segments().last(), Some(Segment::Index(_)));
    let escapes = [("%5B", "["), ("%5D", "]"), ("%3C", "<"), ("%3E", ">")];
    let decoded = escapes
        .iter()
        .fold(text.to_owned(), |text, (escape, sign)| {
            text.replace(escape, sign)
                .replace(&escape.to_ascii_lowercase(), sign)
        });
    is_marked(&decoded) || is_item && is_marked(&format!("[{text}]"))
}

/// Whether the setting rewrites telemetry. There, `[REDACTED]` is an ordinary replacement text.
pub(crate) fn rewrites_data(path: &Path) -> bool {
    let keys: Vec<&str> = path
        .segments()
        .iter()
        .filter_map(|segment| match segment {
            Segment::Key(key) => Some(key.as_str()),
            Segment::Index(_) => None,
        })
        .collect();
    match keys[..] {
        ["processors" | "connectors", .., last] => {
            !keys.contains(&"headers") && !CREDENTIALS.iter().any(|ending| last.ends_with(ending))
        }
        _ => keys
            .iter()
            .any(|key| *key == "operators" || key.ends_with("relabel_configs")),
    }
}
