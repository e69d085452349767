//! The records of an OTLP JSON request, in the plain form in which cases describe them and failures show them.

use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use itertools::Itertools;
use otelconfig::judge::leak_test::Signal;
use serde_json::{Map, Value};

use super::METRIC_TYPES;

/// A log record, a span or a data point.
pub struct Record {
    pub signal: Signal,
    /// Its own part, then those that it shares with other records: metric, scope and resource.
    parts: Vec<Rc<Part>>,
}

struct Part {
    /// Attributes are maps, and values have no type tags.
    fields: Map<String, Value>,
    /// Every value and attribute key, except times.
    texts: Vec<String>,
}

/// The keys of a signal's lists of resources, scopes, and records or metrics.
pub fn keys(signal: Signal) -> [&'static str; 3] {
    match signal {
        Signal::Logs => ["resourceLogs", "scopeLogs", "logRecords"],
        Signal::Traces => ["resourceSpans", "scopeSpans", "spans"],
        Signal::Metrics => ["resourceMetrics", "scopeMetrics", "metrics"],
    }
}

/// Empty if the value is not a list.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn points(metric: &Value) -> impl Iterator<Item = &Value> {
    METRIC_TYPES
        .into_iter()
        .flat_map(|it| items(&metric[it]["dataPoints"]))
}

pub fn count(request: &Value) -> usize {
    let of_signal = |signal| {
        let [resources, scopes, records] = keys(signal);
        let scopes = items(&request[resources])
            .iter()
            .flat_map(|it| items(&it[scopes]));
        let records = scopes.flat_map(|it| items(&it[records]));
        match signal {
            Signal::Metrics => records.flat_map(points).count(),
            _ => records.count(),
        }
    };
    Signal::ALL.into_iter().map(of_signal).sum()
}

pub fn records(request: &Value) -> Vec<Record> {
    let mut found = vec![];
    for signal in Signal::ALL {
        let [resources, scopes, records] = keys(signal);
        for resource in items(&request[resources]) {
            let mut of_resource = Part::of(resource, &[scopes]);
            let attributes = attributes(&resource["resource"]["attributes"]);
            of_resource.fields.insert("resource".to_owned(), attributes);
            let of_resource = Rc::new(of_resource);
            for scope in items(&resource[scopes]) {
                let shared = [Rc::new(Part::of(scope, &[records])), of_resource.clone()];
                let mut add = |own: &[Rc<Part>]| {
                    let parts = [own, &shared].concat();
                    found.push(Record { signal, parts });
                };
                for record in items(&scope[records]) {
                    let own = Rc::new(Part::of(record, &METRIC_TYPES));
                    match signal {
                        Signal::Metrics => points(record)
                            .for_each(|it| add(&[Rc::new(Part::of(it, &[])), own.clone()])),
                        _ => add(&[own]),
                    }
                }
            }
        }
    }
    found
}

impl Record {
    pub fn field(&self, name: &str) -> Option<&Value> {
        self.parts.iter().find_map(|it| it.fields.get(name))
    }

    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.parts
            .iter()
            .flat_map(|it| &it.texts)
            .map(String::as_str)
    }

    /// One line of JSON, which begins with the fields that tell records apart.
    pub fn line(&self) -> String {
        let fields = self.parts.iter().flat_map(|it| &it.fields);
        let is_empty = |value: &Value| value == "" || value.as_object().is_some_and(Map::is_empty);
        let mut fields: Vec<_> = fields.filter(|(_, value)| !is_empty(value)).collect();
        fields.sort_by_key(|(key, _)| {
            !matches!(key.as_str(), "name" | "body" | "severityText" | "value")
        });
        let fields = fields.iter().map(|(key, value)| format!("{key:?}:{value}"));
        format!("{{{}}}", fields.format(","))
    }
}

impl Part {
    fn of(message: &Value, without: &[&str]) -> Part {
        let mut texts = vec![];
        for (key, value) in entries(message).filter(|(key, _)| !without.contains(key)) {
            add_texts(key, value, &mut texts);
        }
        let fields = fields(message, without);
        Part { fields, texts }
    }
}

/// Times are left out, because their digits would match a number by chance.
fn entries(message: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = message.as_object().into_iter().flatten();
    all.map(|(key, value)| (key.as_str(), value))
        .filter(|(key, _)| !key.ends_with("UnixNano"))
}

fn add_texts(key: &str, value: &Value, texts: &mut Vec<String>) {
    match value {
        Value::Object(_) => entries(value).for_each(|(key, it)| add_texts(key, it, texts)),
        Value::Array(list) => list.iter().for_each(|it| add_texts(key, it, texts)),
        Value::String(text) => {
            texts.push(text.clone());
            if key == "bytesValue"
                && let Ok(bytes) = STANDARD.decode(text)
            {
                texts.push(String::from_utf8_lossy(&bytes).into_owned());
            }
        }
        // Other bare numbers are enums, flags and counters.
        Value::Number(number)
            if matches!(key, "doubleValue" | "asDouble" | "intValue" | "asInt") =>
        {
            texts.extend(number.as_f64().map(|it| it.to_string()));
        }
        _ => {}
    }
}

fn fields(message: &Value, without: &[&str]) -> Map<String, Value> {
    let field = |(key, value): (&str, &Value)| match key {
        "attributes" | "filteredAttributes" | "metadata" => (key.to_owned(), attributes(value)),
        "body" => (key.to_owned(), any(value)),
        "asInt" => ("value".to_owned(), integer(value)),
        "asDouble" => ("value".to_owned(), value.clone()),
        _ => (key.to_owned(), plain(value)),
    };
    entries(message)
        .filter(|(key, _)| !without.contains(key))
        .map(field)
        .collect()
}

pub fn plain(value: &Value) -> Value {
    match value {
        Value::Object(_) => fields(value, &[]).into(),
        Value::Array(list) => list.iter().map(plain).collect(),
        scalar => scalar.clone(),
    }
}

pub fn attributes(list: &Value) -> Value {
    let entry = |it: &Value| {
        (
            it["key"].as_str().unwrap_or_default().to_owned(),
            any(&it["value"]),
        )
    };
    Value::Object(items(list).iter().map(entry).collect())
}

pub fn any(tagged: &Value) -> Value {
    match entries(tagged).next() {
        Some(("kvlistValue", map)) => attributes(&map["values"]),
        Some(("arrayValue", array)) => items(&array["values"]).iter().map(any).collect(),
        Some(("intValue", value)) => integer(value),
        Some((_, value)) => value.clone(),
        None => Value::Null,
    }
}

fn integer(value: &Value) -> Value {
    let number = value.as_str().and_then(|it| it.parse::<i64>().ok());
    number.map_or_else(|| value.clone(), Value::from)
}
