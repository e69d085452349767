//! A description of records, as in the `receives` and `neverReceives` of a case.

use otelconfig::judge::leak_test::Signal::{self, Logs, Metrics, Traces};
use otelconfig::value::{Map, Value};
use serde_json::Value as Json;

use crate::finder::Finder;
use crate::otlp::Record;

/// The keys of a pattern, with the signals whose records have them.
const KEYS: [(&str, &[Signal]); 15] = [
    ("signal", &Signal::ALL),
    ("contains", &Signal::ALL),
    ("attributes", &Signal::ALL),
    ("resource", &Signal::ALL),
    ("scope", &Signal::ALL),
    ("body", &[Logs]),
    ("severityText", &[Logs]),
    ("severityNumber", &[Logs]),
    ("eventName", &[Logs]),
    ("name", &[Traces, Metrics]),
    ("kind", &[Traces]),
    ("status", &[Traces]),
    ("events", &[Traces]),
    ("unit", &[Metrics]),
    ("value", &[Metrics]),
];

/// Matches a record that has all its fields.
#[derive(Debug, PartialEq, derive_more::Display)]
#[display("{}", Value::Map(_0.clone()))]
pub struct Pattern(Map);

/// How `contains` searches. Each kind of expectation uses the way that makes it harder to pass.
#[derive(Clone, Copy)]
pub enum Search {
    Exact,
    /// In any letter case, and escaped as JSON.
    Loose,
}

impl Pattern {
    /// `at` is its path, for the error.
    pub fn parse(value: &Value, at: &str) -> Result<Pattern, String> {
        let map = super::file::map(value, at, &KEYS.map(|(key, _)| key))?;
        has_values(value, at)?;
        for (key, value) in map {
            let expected = match (key.as_str(), value) {
                ("signal", _)
                    if Signal::ALL
                        .iter()
                        .any(|it| value.as_str() == Some(it.name())) =>
                {
                    continue;
                }
                ("signal", _) => "logs, traces or metrics",
                // A number may have lost leading or trailing zeros.
                ("contains", Value::String(text)) if !text.trim().is_empty() => continue,
                ("contains", _) => "a string that is not empty; put a number in quotes",
                ("attributes" | "resource" | "scope" | "status", Value::Map(_)) => continue,
                ("attributes" | "resource" | "scope" | "status", _) => "a map",
                _ => continue,
            };
            return Err(format!("{at}.{key} is {value}: expected {expected}"));
        }
        let pattern = Pattern(map.clone());
        if !Signal::ALL.into_iter().any(|it| pattern.can_match(it)) {
            return Err(format!(
                "{at} mixes the keys of different signals, so no record can match it"
            ));
        }
        Ok(pattern)
    }

    pub fn can_match(&self, signal: Signal) -> bool {
        let is_named = self
            .0
            .get("signal")
            .is_none_or(|it| it.as_str() == Some(signal.name()));
        let mut used = KEYS.iter().filter(|(key, _)| self.0.contains_key(*key));
        is_named && used.all(|(_, signals)| signals.contains(&signal))
    }

    pub fn matches(&self, record: &Record, search: Search) -> bool {
        let has = |(key, expected): (&String, &Value)| match (key.as_str(), expected, search) {
            ("signal", ..) => true,
            ("contains", Value::String(text), Search::Exact) => {
                record.texts().any(|it| it.contains(text))
            }
            ("contains", Value::String(text), Search::Loose) => {
                let finder = Finder::any_form(text);
                record.texts().any(|it| finder.is_in_text(it))
            }
            _ => record.field(key).is_some_and(|it| is_like(it, expected)),
        };
        self.can_match(record.signal) && self.0.iter().all(has)
    }
}

/// An empty map or list would match anything, and a key without a value is usually an unfinished line.
fn has_values(value: &Value, at: &str) -> Result<(), String> {
    match value {
        Value::Map(map) if !map.is_empty() => map
            .iter()
            .try_for_each(|(key, it)| has_values(it, &format!("{at}.{key}"))),
        Value::List(list) if !list.is_empty() => list
            .iter()
            .try_for_each(|it| has_values(it, &format!("an entry of {at}"))),
        Value::Null | Value::Map(_) | Value::List(_) => {
            Err(format!("{at} is empty, so it checks nothing"))
        }
        _ => Ok(()),
    }
}

/// A map or list may have more entries than expected. `200` equals `"200"`, because YAML and processors both change types.
fn is_like(actual: &Json, expected: &Value) -> bool {
    match (actual, expected) {
        (Json::Object(actual), Value::Map(expected)) => expected
            .iter()
            .all(|(key, it)| actual.get(key).is_some_and(|actual| is_like(actual, it))),
        (Json::Array(actual), Value::List(expected)) => expected
            .iter()
            .all(|it| actual.iter().any(|actual| is_like(actual, it))),
        _ => {
            let actual = match actual {
                Json::String(text) => text.clone(),
                Json::Number(number) if number.is_f64() => {
                    number.as_f64().unwrap_or_default().to_string()
                }
                Json::Number(_) | Json::Bool(_) => actual.to_string(),
                _ => return false,
            };
            match expected {
                Value::String(text) => actual == *text,
                Value::Int(number) => actual == number.to_string(),
                Value::Float(number) => actual == number.get().to_string(),
                Value::Bool(value) => actual == value.to_string(),
                _ => false,
            }
        }
    }
}
