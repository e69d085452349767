//! Builds the maps of a generated config.

use super::Value;

pub fn map<const N: usize>(fields: [(&str, Value); N]) -> Value {
    Value::Map(fields.map(|(key, value)| (key.to_owned(), value)).into())
}

/// The value below these keys, of which the first is the outermost.
pub fn nested(keys: &[&str], value: Value) -> Value {
    keys.iter().rfold(value, |inner, key| map([(*key, inner)]))
}
