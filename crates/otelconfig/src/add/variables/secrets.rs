//! Redacts the values of a row. A value is secret by its variable's name, by its shape, or by where a config uses it.

use super::{Reference, Values, may_refer, references, substitute};
use crate::read::redact::{REDACTED, redact};
use crate::value::{Map, Value};

/// Keys that say what the value next to them is, as in `{name: api-key, value: …}`.
const NAMING_KEYS: [&str; 3] = ["name", "key", "header"];

/// The places where a family's configs use variables.
pub struct Secrets(Vec<(Value, Vec<Reference>)>);

impl Secrets {
    pub fn of<'c>(configs: impl IntoIterator<Item = &'c Value>) -> Self {
        let used = |config| {
            let context = context(config)?;
            let found = references(&context).ok()?;
            Some((context, found))
        };
        Secrets(configs.into_iter().filter_map(used).collect())
    }

    pub fn redact(&self, values: &Values) -> Values {
        let alone = |(name, value): (&String, &String)| {
            let shown = redact(&Value::Map(Map::from([(
                name.clone(),
                value.as_str().into(),
            )])));
            let shown = shown.at(&[name]).and_then(Value::as_str);
            (name.clone(), shown.unwrap_or(REDACTED).to_owned())
        };
        let mut shown: Values = values.iter().map(alone).collect();
        for (context, references) in &self.0 {
            let rendered = substitute(context, values);
            let redacted = redact(&rendered);
            for Reference { name, path } in references {
                let (Some(value), scalar) = (shown.get_mut(name), redacted.get(path)) else {
                    continue;
                };
                let text = scalar.and_then(Value::as_str);
                if scalar != rendered.get(path) && !text.is_some_and(|it| it.contains(&**value)) {
                    *value = REDACTED.to_owned();
                }
            }
        }
        shown
    }

    /// As [`Secrets::redact`], but also hides the variables that no config uses. Another revision may use them as secrets.
    pub fn redact_with_unused(&self, values: &Values) -> Values {
        let mut shown = self.redact(values);
        for (name, value) in &mut shown {
            let mut references = self.0.iter().flat_map(|(_, references)| references);
            if !references.any(|it| it.name == *name) {
                *value = REDACTED.to_owned();
            }
        }
        shown
    }
}

/// The parts of a config that decide whether a variable's value is secret. Redacting a whole config for each row is slow.
fn context(node: &Value) -> Option<Value> {
    match node {
        Value::String(text) => may_refer(text).then(|| node.clone()),
        // An item's meaning can depend on the one before it, as with command-line arguments.
        Value::List(list) => list.iter().find_map(context).map(|_| node.clone()),
        Value::Map(map) => {
            let entry = |(key, item): (&String, _)| Some((key.clone(), context(item)?));
            let mut kept: Map = map.iter().filter_map(entry).collect();
            if kept.is_empty() {
                return None;
            }
            for (key, item) in NAMING_KEYS.iter().filter_map(|it| map.get_key_value(*it)) {
                kept.insert(key.clone(), item.clone());
            }
            Some(Value::Map(kept))
        }
        _ => None,
    }
}
