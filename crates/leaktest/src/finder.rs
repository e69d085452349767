//! Searches exported data for a value.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

/// Finds a value as it is, or escaped as in a map that became a JSON string.
pub struct Finder {
    forms: Vec<String>,
    ignores_case: bool,
}

impl Finder {
    /// Also finds it in any case, and as bytes.
    pub fn any_form(value: &str) -> Finder {
        let mut forms = Finder::exact(value).forms;
        forms.push(STANDARD.encode(value));
        Finder {
            forms: forms.iter().map(|it| it.to_lowercase()).collect(),
            ignores_case: true,
        }
    }

    pub fn exact(value: &str) -> Finder {
        let quoted = Value::from(value).to_string();
        let escaped = quoted[1..quoted.len() - 1].to_owned();
        let by_go = escaped
            .replace('<', "\\u003c")
            .replace('>', "\\u003e")
            .replace('&', "\\u0026");
        Finder {
            forms: vec![value.to_owned(), escaped, by_go],
            ignores_case: false,
        }
    }

    pub fn is_in_text(&self, text: &str) -> bool {
        let has = |text: &str| self.forms.iter().any(|form| text.contains(form));
        match self.ignores_case {
            true => has(&text.to_lowercase()),
            false => has(text),
        }
    }

    /// Whether any string of a request has it. OTLP JSON writes integers and bytes as strings too.
    pub fn is_in(&self, request: &Value) -> bool {
        match request {
            Value::String(text) => self.is_in_text(text),
            Value::Array(items) => items.iter().any(|it| self.is_in(it)),
            Value::Object(map) => map.values().any(|it| self.is_in(it)),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_value_is_found_in_another_case_and_in_json_strings() {
        for text in [
            "to \"JANE\" <j>",
            r#"{"to":"\"Jane\" <j>"}"#,
            r#"["\"Jane\" \u003cj\u003e"]"#,
        ] {
            assert!(
                Finder::any_form("\"Jane\" <j>").is_in(&json!({"a": [{"b": text}]})),
                "{text}"
            );
        }
        assert!(!Finder::any_form("body").is_in(&json!({"body": "****"})));
        assert!(!Finder::exact("Jane").is_in_text("JANE"));
    }
}
