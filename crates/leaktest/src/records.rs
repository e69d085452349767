//! The OTLP JSON requests that a test sends.
//!
//! The value is sent both alone and within other text, and with every type of data point. It is also sent under up to
//! 64 attribute keys that the processors' settings name, such as those of `allowed_keys`. It is found in any letter
//! case, and in a map that a processor turned into JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use otelconfig::judge::leak_test::{Field, Shape, Signal, is_integer};
use serde_json::{Value, json};

use crate::otlp::{self, METRIC_TYPES};

/// The text of every field that is not being tested.
const HARMLESS: &str = "muster";

/// Builds requests. Records are recent and report an error, so that the usual filters keep them.
pub struct Records {
    /// Unix time.
    pub now_seconds: u64,
}

/// One resource with one record, which has `text` in `field`.
struct Record<'a> {
    field: Option<Field>,
    /// Under which the field has the text, if it has keys.
    key: &'a str,
    text: &'a str,
    time: String,
}

impl Records {
    /// A request without the value.
    pub fn control(&self, signal: Signal) -> Value {
        self.request(signal, None, &[(HARMLESS, HARMLESS)], METRIC_TYPES[1])
    }

    /// Requests with each of the texts in one field.
    pub fn probes(&self, field: Field, texts: &[&str]) -> Vec<Value> {
        // Processors have separate code for each type of data point. Summaries have no exemplars.
        let types = match field.place {
            "datapoint.attributes" => &METRIC_TYPES[..],
            "exemplar.attributes" => &METRIC_TYPES[..4],
            _ => &METRIC_TYPES[1..2],
        };
        let entries: Vec<_> = texts.iter().map(|text| (HARMLESS, *text)).collect();
        let request =
            |metric_type: &&str| self.request(field.signal, Some(field), &entries, metric_type);
        types.iter().map(request).collect()
    }

    /// One request with the value under each of the keys. `None` if the field has no keys, or is one.
    pub fn under_keys(&self, field: Field, value: &str, keys: &[String]) -> Option<Value> {
        let has_keys = match field.shape {
            Shape::Key | Shape::Bytes => false,
            shape if field.place == "body" => shape == Shape::Map,
            _ => field.place.ends_with("attributes") || field.place == "metadata",
        };
        let entries: Vec<_> = keys.iter().map(|key| (key.as_str(), value)).collect();
        (has_keys && !keys.is_empty())
            .then(|| self.request(field.signal, Some(field), &entries, METRIC_TYPES[1]))
    }

    /// Has a record for each key and text of `entries`. An integer is also sent as one, within maps and arrays.
    fn request(
        &self,
        signal: Signal,
        field: Option<Field>,
        entries: &[(&str, &str)],
        metric_type: &str,
    ) -> Value {
        let [resources, scopes, records] = otlp::keys(signal);
        let resource = |&(key, text): &(&str, &str)| {
            let time = format!("{}000000000", self.now_seconds);
            let it = Record {
                field,
                key,
                text,
                time,
            };
            let record = match signal {
                Signal::Logs => it.log(),
                Signal::Traces => it.span(),
                Signal::Metrics => it.metric(metric_type),
            };
            json!({
                "resource": {"attributes": it.attributes("resource.attributes")},
                "schemaUrl": it.text("resource.schema_url"),
                scopes: [{
                    "scope": {
                        "name": it.text("scope.name"),
                        "version": it.text("scope.version"),
                        "attributes": it.attributes("scope.attributes"),
                    },
                    "schemaUrl": it.text("scope.schema_url"),
                    records: [record],
                }],
            })
        };
        json!({resources: entries.iter().map(resource).collect::<Vec<_>>()})
    }
}

impl Record<'_> {
    fn log(&self) -> Value {
        let body = match self.shape("body") {
            Some(Shape::Key) => json!({"kvlistValue": {"values": self.attributes("body")}}),
            _ => self.any("body"),
        };
        json!({
            "timeUnixNano": self.time,
            "observedTimeUnixNano": self.time,
            "severityNumber": 17,
            "severityText": if self.shape("severity_text").is_some() { self.text } else { "ERROR" },
            "eventName": self.text("event_name"),
            "body": body,
            "attributes": self.attributes("attributes"),
        })
    }

    fn span(&self) -> Value {
        let (trace_id, span_id) = ("ab".repeat(16), "cd".repeat(8));
        let state = |place| format!("{HARMLESS}={}", self.text(place));
        json!({
            "traceId": trace_id,
            "spanId": span_id,
            "traceState": state("trace_state"),
            "name": self.text("name"),
            "kind": 2,
            "startTimeUnixNano": self.time,
            "endTimeUnixNano": self.time,
            "status": {"code": 2, "message": self.text("status.message")},
            "attributes": self.attributes("attributes"),
            "events": [{
                "timeUnixNano": self.time,
                "name": self.text("event.name"),
                "attributes": self.attributes("event.attributes"),
            }],
            "links": [{
                "traceId": trace_id,
                "spanId": span_id,
                "traceState": state("link.trace_state"),
                "attributes": self.attributes("link.attributes"),
            }],
        })
    }

    fn metric(&self, metric_type: &str) -> Value {
        let mut point = json!({"timeUnixNano": self.time, "attributes": self.attributes("datapoint.attributes")});
        if metric_type != "summary" {
            point["exemplars"] = json!([{
                "timeUnixNano": self.time,
                "asDouble": 1,
                "filteredAttributes": self.attributes("exemplar.attributes"),
            }]);
        }
        match metric_type {
            "gauge" | "sum" => point["asDouble"] = json!(1),
            _ => point["count"] = json!(1),
        }
        let mut data = json!({"dataPoints": [point]});
        if !matches!(metric_type, "gauge" | "summary") {
            data["aggregationTemporality"] = json!(2);
        }
        json!({
            "name": self.text("name"),
            "description": self.text("description"),
            "unit": self.text("unit"),
            "metadata": self.attributes("metadata"),
            metric_type: data,
        })
    }

    /// `None` if another field is being tested.
    fn shape(&self, place: &str) -> Option<Shape> {
        self.field.filter(|it| it.place == place).map(|it| it.shape)
    }

    fn text(&self, place: &str) -> &str {
        self.shape(place).map_or(HARMLESS, |_| self.text)
    }

    fn any(&self, place: &str) -> Value {
        let text = json!({"stringValue": self.text});
        let number = is_integer(self.text).then(|| json!({"intValue": self.text}));
        let map = |value: Value| {
            let beside = number
                .iter()
                .map(|it| json!({"key": "number", "value": it}));
            let entries = [json!({"key": self.key, "value": value})]
                .into_iter()
                .chain(beside);
            json!({"kvlistValue": {"values": entries.collect::<Vec<_>>()}})
        };
        match self.shape(place) {
            Some(Shape::Text) => text,
            Some(Shape::Map) => map(map(text)),
            Some(Shape::Array) => {
                json!({"arrayValue": {"values": Vec::from_iter([text].into_iter().chain(number))}})
            }
            Some(Shape::Number) => number.unwrap_or(text),
            Some(Shape::Bytes) => json!({"bytesValue": STANDARD.encode(self.text)}),
            Some(Shape::Key) | None => json!({"stringValue": HARMLESS}),
        }
    }

    fn attributes(&self, place: &str) -> Value {
        let key = match self.shape(place) {
            Some(Shape::Key) => self.text,
            Some(_) => self.key,
            None => HARMLESS,
        };
        json!([{"key": key, "value": self.any(place)}])
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_field_has_the_value_in_a_place_of_its_own() {
        let (records, value) = (Records { now_seconds: 1 }, "4111111111111111");
        let (finder, mut seen) = (crate::finder::Finder::any_form(value), BTreeSet::new());
        for field in otelconfig::judge::leak_test::fields() {
            assert!(!finder.is_in(&records.control(field.signal)));
            for probe in records.probes(field, &[value]) {
                assert!(finder.is_in(&probe), "{field}: {probe}");
                assert!(seen.insert(probe.to_string()), "{field}");
            }
        }
    }
}
