//! What `--no-configs` leaves out of JSON and YAML.

use serde_json::Value;

/// The API's fields that can hold a config, a part of one, a manifest or a diff.
const CONFIG_FIELDS: [&str; 9] = [
    "body", "yaml", "manifest", "diff", "patch", "text", "before", "after", "files",
];

/// Some of those fields hold a sentence or a single setting in other messages. One line up to this long stays.
const SHORT_BYTES: usize = 400;

/// Empties the texts, so that every key stays and keeps its type.
pub fn without_configs(mut response: Value) -> Value {
    empty(&mut response, false);
    response
}

fn empty(value: &mut Value, is_config: bool) {
    match value {
        Value::String(text) if is_config && (text.len() > SHORT_BYTES || text.contains('\n')) => {
            text.clear()
        }
        Value::Array(items) => items.iter_mut().for_each(|it| empty(it, is_config)),
        Value::Object(fields) => {
            for (key, field) in fields {
                empty(field, is_config || CONFIG_FIELDS.contains(&key.as_str()));
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn configs_go_and_names_errors_and_settings_stay() {
        let response = |config: &str, statements: &str| {
            json!({
                "effective": [{"name": "a.yaml", "body": config}],
                "error": "line 1\nline 2",
                "changes": [{"path": "x", "before": "5s", "after": statements}],
            })
        };
        assert_eq!(
            without_configs(response("a: 1\n", &"x".repeat(401))),
            response("", "")
        );
    }
}
