//! Builds the fields of an exported manifest.

use otelconfig::value::{Map, Value};

/// A list under its key, unless it is empty.
pub(super) fn texts(key: &str, items: &[String]) -> Option<(String, Value)> {
    Some((key.to_owned(), list(items.iter().map(|it| text(it)))?))
}

pub(super) fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

pub(super) fn map<const N: usize>(fields: [(&str, Value); N]) -> Map {
    Map::from(fields.map(|(key, value)| (key.to_owned(), value)))
}

pub(super) fn shown(value: &impl ToString) -> Value {
    Value::String(value.to_string())
}

/// A list, unless it is empty.
pub(super) fn list(items: impl Iterator<Item = Value>) -> Option<Value> {
    let items = Vec::from_iter(items);
    (!items.is_empty()).then_some(Value::List(items))
}

/// Only the fields that are there.
pub(super) fn given<const N: usize>(fields: [(&str, Option<Value>); N]) -> Map {
    let fields = fields.into_iter();
    let given = fields.filter_map(|(key, value)| Some((key.to_owned(), value?)));
    given.collect()
}
