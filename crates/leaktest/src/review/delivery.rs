//! Sends a review's requests through one config, and reads what each exporter gets of each record.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, UNIX_EPOCH};

use otelconfig::judge::leak_test::Signal;
use serde_json::Value;

use super::inputs::Request;
use super::numbers::{carrier, number_of, records_mut};
use crate::collector::Collector;
use crate::otlp::{self, METRIC_TYPES, items};
use crate::rig::{Entry, Rig};
use crate::sample::{self, SampleError};
use crate::session::Session;

/// By names such as `time` and `attribute url.path`.
pub type Fields = BTreeMap<String, Value>;

/// A record's signal and its number.
pub type RecordId = (Signal, u64);

/// What the fields of OTLP JSON are called, where that is not their key.
const NAMES: [(&str, &str); 10] = [
    ("timeUnixNano", "time"),
    ("startTimeUnixNano", "start time"),
    ("endTimeUnixNano", "end time"),
    ("severityNumber", "severity"),
    ("severityText", "severity text"),
    ("traceId", "trace ID"),
    ("spanId", "span ID"),
    ("parentSpanId", "parent span ID"),
    ("asInt", "value"),
    ("asDouble", "value"),
];

#[derive(Default)]
pub struct Delivered {
    /// Each copy of a record, with its exporter.
    pub copies: BTreeMap<RecordId, Vec<(String, Fields)>>,
    /// The error that a processor has returned for a record's request.
    pub errors: BTreeMap<RecordId, String>,
}

pub struct Run<'a> {
    rig: &'a Rig,
    session: Session<'a>,
}

impl<'a> Run<'a> {
    pub async fn start(collector: &Collector, rig: &'a Rig) -> Result<Self, SampleError> {
        let session = sample::start(collector, rig).await?;
        Ok(Run { rig, session })
    }

    pub async fn send(&mut self, requests: &'a [Request]) -> Result<Delivered, SampleError> {
        let mut errors = BTreeMap::new();
        self.session.sink.capture();
        for Request {
            receiver,
            signal,
            body,
        } in requests
        {
            match sample::send_one(&mut self.session, Entry::Converter(receiver), *signal, body)
                .await
            {
                Err(SampleError::Rejected(error)) => {
                    let mut body = body.clone();
                    let records = records_mut(*signal, &mut body).into_iter();
                    errors.extend(
                        records.map(|it| ((*signal, number_of(*signal, it)), error.clone())),
                    );
                }
                other => other?,
            }
        }

        let (rig, captured) = (self.rig.clone(), self.session.sink.take_captured());
        let read = tokio::task::spawn_blocking(move || {
            let exports = sample::read(rig.pipelines.len(), &captured)?;
            Ok::<_, io::Error>(copies(&rig, &exports))
        });
        let copies = read.await.map_err(io::Error::other)??;
        Ok(Delivered { copies, errors })
    }
}

/// `exports` are by pipeline.
fn copies(rig: &Rig, exports: &[Vec<Value>]) -> BTreeMap<RecordId, Vec<(String, Fields)>> {
    let mut all: BTreeMap<RecordId, Vec<_>> = BTreeMap::new();
    for (at, exports) in exports
        .iter()
        .enumerate()
        .filter(|it| rig.backends(it.0).next().is_some())
    {
        let signal = rig.pipelines[at].signal;
        for (number, fields) in exports.iter().flat_map(|it| records(signal, it)) {
            let own = rig.backends(at).map(|id| (id.to_owned(), fields.clone()));
            all.entry((signal, number)).or_default().extend(own);
        }
    }
    all
}

/// Each with its number, and with the fields that it shares with others.
fn records(signal: Signal, export: &Value) -> Vec<(u64, Fields)> {
    let [resources, scopes, records] = otlp::keys(signal);
    let mut found = Vec::new();
    for resource in items(&export[resources]) {
        let of_resource = with(&Fields::new(), "resource ", &resource["resource"], &[]);
        for scope in items(&resource[scopes]) {
            let shared = with(&of_resource, "scope ", &scope["scope"], &[]);
            for record in items(&scope[records]) {
                match signal {
                    Signal::Metrics => found.extend(points(record, &shared)),
                    _ => found.push((
                        number_of(signal, record),
                        with(&shared, "", record, &[carrier(signal)]),
                    )),
                }
            }
        }
    }
    found
}

fn points(metric: &Value, shared: &Fields) -> Vec<(u64, Fields)> {
    let Some(kind) = METRIC_TYPES.into_iter().find(|it| metric.get(it).is_some()) else {
        return vec![];
    };
    let mut shared = with(
        &with(shared, "", metric, &[kind]),
        "",
        &metric[kind],
        &["dataPoints"],
    );
    shared.insert("type".to_owned(), kind.into());

    let point = |it| {
        (
            number_of(Signal::Metrics, it),
            with(&shared, "", it, &[carrier(Signal::Metrics)]),
        )
    };
    items(&metric[kind]["dataPoints"])
        .iter()
        .map(point)
        .collect()
}

/// `known`, and the fields of one message. The time at which a log was read is no part of its content.
fn with(known: &Fields, prefix: &str, message: &Value, without: &[&str]) -> Fields {
    let mut fields = known.clone();
    let entries = message.as_object().into_iter().flatten();
    for (key, value) in
        entries.filter(|it| it.0 != "observedTimeUnixNano" && !without.contains(&it.0.as_str()))
    {
        let value = match key.as_str() {
            "attributes" => otlp::attributes(value),
            "body" => otlp::any(value),
            _ if key.ends_with("UnixNano") => time(value),
            _ => otlp::plain(value),
        };
        let name = NAMES
            .iter()
            .find(|it| it.0 == key)
            .map_or(key.as_str(), |it| it.1);

        match (name, value) {
            ("attributes" | "body", Value::Object(entries)) => {
                let kind = if name == "body" {
                    "body field"
                } else {
                    "attribute"
                };
                fields.extend(
                    entries
                        .into_iter()
                        .map(|(key, it)| (format!("{prefix}{kind} {key}"), it)),
                );
            }
            // Collectors differ in whether they write what is empty.
            (_, value)
                if value.is_null()
                    || value == ""
                    || value.as_object().is_some_and(|it| it.is_empty()) => {}
            (_, value) => drop(fields.insert(format!("{prefix}{name}"), value)),
        }
    }
    fields
}

fn time(nanoseconds: &Value) -> Value {
    let since = nanoseconds
        .as_str()
        .and_then(|it| it.parse().ok())
        .map(Duration::from_nanos);
    since.map_or(Value::Null, |it| {
        humantime::format_rfc3339(UNIX_EPOCH + it)
            .to_string()
            .into()
    })
}
