//! Hides known secret values wherever they occur. A rendered config no longer shows which variable a value came from, so
//! redaction by a setting's name and shape misses them.

use std::collections::BTreeSet;

use super::{Secrets, Variables};
use crate::redact::REDACTED;
use crate::value::Value;

/// Shorter secrets are hidden only as whole words, since they also occur inside other words by chance.
const DISTINCT_BYTES_MIN: usize = 5;

#[derive(Clone, Debug, Default)]
pub struct Mask(BTreeSet<String>);

impl Mask {
    /// The secret values of all rows.
    pub fn of(variables: &Variables, secrets: &Secrets) -> Self {
        let mut all = BTreeSet::new();
        for (_, values) in variables.all() {
            let shown = secrets.redact(values);
            let cells = values.values().zip(shown.values());
            for (value, shown) in cells.filter(|(value, shown)| value != shown) {
                let secret = hidden_part(value, shown);
                // Messages quote values with escapes.
                let quoted = Value::from(secret).to_string();
                let escaped = quoted.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
                all.extend(escaped.into_iter().chain([secret]).map(str::to_owned));
                // Policy findings show destinations in lower case.
                all.insert(secret.to_lowercase());
            }
        }
        all.remove("");
        Mask(all)
    }

    pub fn extend(&mut self, other: &Mask) {
        self.0.extend(other.0.iter().cloned());
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn hide_in_text(&self, text: &mut String) {
        let mut found = Vec::new();
        for secret in self.0.iter().filter(|it| text.contains(it.as_str())) {
            let matches = text.match_indices(secret.as_str());
            let ranges = matches.map(|(start, _)| (start, start + secret.len()));
            found.extend(ranges.filter(|(start, end)| {
                secret.len() >= DISTINCT_BYTES_MIN
                    || !(text[..*start].ends_with(char::is_alphanumeric)
                        || text[*end..].starts_with(char::is_alphanumeric))
            }));
        }
        // One secret can contain or overlap another.
        found.sort_unstable();
        let (mut shown, mut copied) = (String::new(), 0);
        for (start, end) in found {
            if start >= copied {
                shown.push_str(&text[copied..start]);
                shown.push_str(REDACTED);
            }
            copied = copied.max(end);
        }
        text.replace_range(..copied, &shown);
    }

    /// Keys stay as they are, because they cannot use variables.
    pub fn hide_in_value(&self, value: &mut Value) {
        match value {
            Value::Map(map) => map.values_mut().for_each(|it| self.hide_in_value(it)),
            Value::List(list) => list.iter_mut().for_each(|it| self.hide_in_value(it)),
            Value::String(text) => self.hide_in_text(text),
            Value::Int(_) | Value::Float(_) => {
                if self.0.contains(&value.to_string()) {
                    *value = REDACTED.into();
                }
            }
            Value::Null | Value::Bool(_) => {}
        }
    }
}

/// The part of a value that redaction removed, such as the password of a URL.
fn hidden_part<'v>(value: &'v str, shown: &str) -> &'v str {
    let part = || {
        let (head, _) = shown.split_once(REDACTED)?;
        let (_, tail) = shown.rsplit_once(REDACTED)?;
        value.strip_prefix(head)?.strip_suffix(tail)
    };
    part().unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_short_and_numeric_secrets_are_hidden() {
        let row = [
            ("api_key", "first"),
            ("token", "first-and-more"),
            ("password", "42"),
            ("host", "eu.example.com"),
        ];
        let variables = Variables {
            default: Some(row.map(|(name, value)| (name.into(), value.into())).into()),
            ..Variables::default()
        };
        let mask = Mask::of(&variables, &Secrets::of([]));
        let mut text = "eu.example.com:4242/xfirst-and-more/42".to_owned();
        mask.hide_in_text(&mut text);
        assert_eq!(text, format!("eu.example.com:4242/x{REDACTED}/{REDACTED}"));
        let mut number = Value::Int(42);
        mask.hide_in_value(&mut number);
        assert_eq!(number.as_str(), Some(REDACTED));
    }
}
