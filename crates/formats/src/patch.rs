//! Settings that are merged over the user's own. Helm, merge patches and the collector all replace lists, so these repeat the user's entries.

use otelconfig::read::merge;
use otelconfig::value::{Map, Value};
use serde_json::Value as Json;

/// `additions` is an object. Its empty lists are left out.
pub fn over(existing: &Value, additions: &Json) -> Map {
    let mut patch = Map::new();
    for (key, added) in additions.as_object().into_iter().flatten() {
        let theirs = existing.at(&[key]).unwrap_or(&Value::Null);
        let merged = match value(added) {
            Value::List(ours) if ours.is_empty() => continue,
            Value::List(ours) => {
                let identity = |it: &Value| it.at(&["name"]).unwrap_or(it).clone();
                let kept = theirs.as_list().unwrap_or_default().iter();
                let kept = kept.filter(|it| ours.iter().all(|own| identity(own) != identity(it)));
                Value::List(kept.chain(&ours).cloned().collect())
            }
            Value::Map(_) => Value::Map(over(theirs, added)),
            scalar => scalar,
        };
        patch.insert(key.clone(), merged);
    }
    patch
}

/// `config`, merged over the `defaults` that a chart or the Operator gives it.
pub fn with_defaults(config: &Value, defaults: &Json) -> Value {
    let defaults = over(&Value::Null, defaults);
    Value::Map(merge::over(
        defaults,
        config.as_map().unwrap_or(&Map::new()),
    ))
}

pub fn value(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(it) => Value::Bool(*it),
        Json::Number(it) => it
            .as_i64()
            .map_or_else(|| it.to_string().into(), Value::Int),
        Json::String(it) => it.as_str().into(),
        Json::Array(items) => Value::List(items.iter().map(value).collect()),
        Json::Object(map) => Value::Map(
            map.iter()
                .map(|(key, it)| (key.clone(), value(it)))
                .collect(),
        ),
    }
}

/// The string at these keys, or an empty one.
pub fn text<'v>(existing: &'v Value, keys: &[&str]) -> &'v str {
    existing
        .at(keys)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// The items of the list at these keys, or none.
pub fn list<'v>(existing: &'v Value, keys: &[&str]) -> std::slice::Iter<'v, Value> {
    let list = existing.at(keys).and_then(Value::as_list);
    list.unwrap_or_default().iter()
}

/// A scalar as a command line has it.
pub fn word(scalar: &Value) -> String {
    scalar
        .as_str()
        .map_or_else(|| scalar.to_string(), str::to_owned)
}

pub fn printed(comment: &str, patch: Map) -> String {
    format!(
        "{comment}\n{}",
        crate::yaml_file::write::document(&Value::Map(patch))
    )
}
