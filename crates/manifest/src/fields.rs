//! Builds the fields of an exported manifest.

use otelconfig::value::{Map, Value};

/// A list under its key, unless it is empty.
pub(super) fn texts(key: &str, items: &[String]) -> Option<(String, Value)> {
    let list = Value::List(items.iter().map(|it| text(it)).collect());
    (!items.is_empty()).then(|| (key.to_owned(), list))
}

pub(super) fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

pub(super) fn map<const N: usize>(fields: [(&str, Value); N]) -> Map {
    Map::from(fields.map(|(key, value)| (key.to_owned(), value)))
}
