//! Sizes, durations and flags as people write them.

use fleet::waves::Size;
use otelconfig::value::{Map, Value};
use primitives::selector::Selector;
use primitives::selector::Version;

use super::reader::{Reader, join};

/// True or false; absent: false.
pub(super) fn flag(map: &Map, at: &str, key: &str, reader: &mut Reader) -> bool {
    match map.get(key) {
        None => false,
        Some(Value::Bool(flag)) => *flag,
        Some(Value::String(text)) if text.eq_ignore_ascii_case("true") => true,
        Some(Value::String(text)) if text.eq_ignore_ascii_case("false") => false,
        Some(_) => {
            reader.mistake(join(at, key), "must be true or false");
            false
        }
    }
}

/// A count or a percentage; none: it is not given.
pub(super) fn limit(map: &Map, at: &str, key: &str, reader: &mut Reader) -> Option<Size> {
    let value = map.get(key)?;
    let limit = size(value);
    if limit.is_none() {
        reader.mistake(
            join(at, key),
            "is not a valid limit: use a count (1) or a percentage (1%)",
        );
    }
    limit
}

/// Milliseconds; none: it is not given, or a mistake, which refuses the manifest in the end.
pub(super) fn duration(map: &Map, at: &str, key: &str, reader: &mut Reader) -> Option<u64> {
    let text = reader.optional(map, at, key)?;
    match primitives::duration::parse(&text) {
        Ok(duration) => u64::try_from(duration.as_nanos().div_ceil(1_000_000)).ok(),
        Err(error) => {
            reader.mistake(join(at, key), format!("is `{text}`: {error}"));
            None
        }
    }
}

/// `1` or `10%`.
pub(super) fn size(value: &Value) -> Option<Size> {
    match value {
        Value::String(text) if text.contains('%') => {
            let percent: f64 = text.trim().strip_suffix('%')?.trim().parse().ok()?;
            let milli = (percent * 1000.0).round();
            // The check of sizes refuses 0 and more than 100 % by name.
            (0.0..=1e9)
                .contains(&milli)
                .then_some(Size::Percent(milli as u32))
        }
        count => integer(count).map(Size::Count),
    }
}

/// A whole number, also in quotes or as `10.0`, which is how templates and JSON tools write it.
pub(super) fn integer<T: TryFrom<i64>>(value: &Value) -> Option<T> {
    let number = match value {
        Value::Int(number) => *number,
        Value::String(text) => text.trim().parse().ok()?,
        Value::Float(_) => value.to_string().strip_suffix(".0")?.parse().ok()?,
        _ => return None,
    };
    T::try_from(number).ok()
}

/// A required selector.
pub(super) fn selector(map: &Map, at: &str, key: &str, reader: &mut Reader) -> Option<Selector> {
    let parsed = match map.get(key) {
        Some(Value::Map(_) | Value::List(_)) => Err(
            "write the selector as one quoted string, such as 'env = prod, role = agent'"
                .to_owned(),
        ),
        _ => Selector::parse(&reader.text(map, at, key)?).map_err(|error| error.to_string()),
    };
    parsed
        .map_err(|why| reader.mistake(join(at, key), format!(": {why}")))
        .ok()
}

pub(super) fn version(map: &Map, at: &str, key: &str, reader: &mut Reader) -> Option<Version> {
    if let Some(Value::Float(_)) = map.get(key) {
        reader.mistake(
            join(at, key),
            "is a number, so 0.150 and 0.15 are the same: write the version in quotes",
        );
        return None;
    }
    let text = reader.optional(map, at, key)?;
    let version = Version::parse(&text);
    if version.is_none() {
        reader.mistake(
            join(at, key),
            format!("is `{text}`, which is not a valid version: use one like 0.150.0"),
        );
    }
    version
}
