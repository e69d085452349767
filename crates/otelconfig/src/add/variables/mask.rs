//! Hides known secret values wherever they occur. A rendered config no longer shows which variable a value came from, so
//! redaction by a setting's name and shape misses them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Secrets, Variables};
use crate::add::secret::fingerprint::Fingerprints;
use crate::read::redact::{REDACTED, literal_secrets, redact};
use crate::value::Value;

/// Shorter secrets are hidden only as whole words, since they also occur inside other words by chance.
const DISTINCT_BYTES_MIN: usize = 5;

/// A shorter literal is more likely a placeholder, such as `none`, than a secret.
const LITERAL_BYTES_MIN: usize = 8;

/// A union of shared sets, so that combining the masks of several revisions copies no secret.
#[derive(Clone, Debug, Default)]
pub struct Mask {
    values: Vec<Arc<BTreeSet<String>>>,
    /// Of the secrets that Muster stores.
    stored: Option<Arc<Fingerprints>>,
}

impl Mask {
    /// The secret values of all rows.
    pub fn of(variables: &Variables, secrets: &Secrets) -> Self {
        let mut all = BTreeSet::new();
        for (_, values) in variables.all() {
            let shown = secrets.redact(values);
            let cells = values.values().zip(shown.values());
            for (value, shown) in cells.filter(|(value, shown)| value != shown) {
                all.extend(spellings(hidden_part(value, shown)));
            }
        }
        Mask::from(all)
    }

    /// The secrets that are written in a config. Redaction finds them there by their keys, but not in an error message.
    pub fn of_literals(config: &Value) -> Self {
        let shown = redact(config);
        let secret = |path| {
            let [value, shown] = [config, &shown].map(|it| it.get(path)?.as_str());
            Some(hidden_part(value?, shown?)).filter(|it| it.len() >= LITERAL_BYTES_MIN)
        };
        let paths = literal_secrets(config);
        // A server quotes a token without its scheme, such as `Bearer`.
        let secrets = paths.iter().filter_map(secret).flat_map(|it| {
            let token = it.split_once(' ').map(|(_, token)| token);
            [it].into_iter()
                .chain(token.filter(|it| it.len() >= LITERAL_BYTES_MIN))
        });
        Mask::from(secrets.flat_map(spellings).collect())
    }

    fn from(mut secrets: BTreeSet<String>) -> Self {
        secrets.remove("");
        Mask {
            values: Vec::from_iter((!secrets.is_empty()).then(|| Arc::new(secrets))),
            stored: None,
        }
    }

    /// Also hides the values with these fingerprints.
    #[must_use]
    pub fn with_stored(self, fingerprints: Arc<Fingerprints>) -> Self {
        let stored = Some(fingerprints).filter(|it| !it.is_empty());
        Mask { stored, ..self }
    }

    /// Adds the other's known values.
    pub fn extend(&mut self, other: &Mask) {
        self.values.extend(other.values.iter().cloned());
    }

    pub fn is_empty(&self) -> bool {
        self.values.is_empty() && self.stored.is_none()
    }

    /// Equal for masks that can share a redacted config.
    pub fn cache_key(&self) -> u8 {
        u8::from(!self.values.is_empty()) | u8::from(self.stored.is_some()) << 1
    }

    fn secrets(&self) -> impl Iterator<Item = &String> {
        self.values.iter().flat_map(|set| set.iter())
    }

    /// As [`Mask::hide_in_value`], but leaves the pipelines alone. A secret that equals a component's ID would otherwise
    /// change what the config seems to do.
    pub fn hide_in_config(&self, config: &mut Value) {
        let Value::Map(sections) = config else {
            return self.hide_in_value(config);
        };
        for (name, section) in sections.iter_mut() {
            match section {
                Value::Map(service) if name == "service" => {
                    let telemetry = service.get_mut("telemetry");
                    telemetry.into_iter().for_each(|it| self.hide_in_value(it));
                }
                section => self.hide_in_value(section),
            }
        }
    }

    pub fn hide_in_text(&self, text: &mut String) {
        let stored = self.stored.iter().flat_map(|it| it.find(text));
        let mut found = Vec::from_iter(stored.map(|it| (it.start, it.end)));
        for secret in self.secrets().filter(|it| text.contains(it.as_str())) {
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
                let text = value.to_string();
                let is_stored = self.stored.iter().any(|it| !it.find(&text).is_empty());
                if is_stored || self.values.iter().any(|set| set.contains(&text)) {
                    *value = REDACTED.into();
                }
            }
            Value::Null | Value::Bool(_) => {}
        }
    }
}

/// Messages quote values with escapes, and policy findings show destinations in lower case.
fn spellings(secret: &str) -> [String; 3] {
    let quoted = Value::from(secret).to_string();
    let escaped = quoted.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let escaped = escaped.unwrap_or(secret).to_owned();
    [secret.to_owned(), escaped, secret.to_lowercase()]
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
