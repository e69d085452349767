//! The OTLP JSON requests that a test sends, and the search for the value in what is exported.

use fleet::leak_test::{Field, Shape, Signal};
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
    text: &'a str,
    time: String,
}

impl Records {
    /// A request without the value.
    pub fn control(&self, signal: Signal) -> Value {
        self.request(signal, None, &[HARMLESS], METRIC_TYPES[1])
    }

    /// Requests with the value in one field: alone, and within other text, which an anchored pattern misses.
    pub fn probes(&self, field: Field, value: &str) -> Vec<Value> {
        // Processors have separate code for each type of data point. Summaries have no exemplars.
        let types = match field.place {
            "datapoint.attributes" => &METRIC_TYPES[..],
            "exemplar.attributes" => &METRIC_TYPES[..4],
            _ => &METRIC_TYPES[1..2],
        };
        let texts = [value, &format!("before {value} after")];
        let request =
            |metric_type: &&str| self.request(field.signal, Some(field), &texts, metric_type);
        types.iter().map(request).collect()
    }

    fn request(
        &self,
        signal: Signal,
        field: Option<Field>,
        texts: &[&str],
        metric_type: &str,
    ) -> Value {
        let [resources, scopes, records] = otlp::keys(signal);
        let resource = |text: &&str| {
            let time = format!("{}000000000", self.now_seconds);
            let it = Record { field, text, time };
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
        json!({resources: texts.iter().map(resource).collect::<Vec<_>>()})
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
        let map =
            |value: Value| json!({"kvlistValue": {"values": [{"key": HARMLESS, "value": value}]}});
        match self.shape(place) {
            Some(Shape::Text) => text,
            Some(Shape::Map) => map(map(text)),
            Some(Shape::Array) => json!({"arrayValue": {"values": [text]}}),
            Some(Shape::Key) | None => json!({"stringValue": HARMLESS}),
        }
    }

    fn attributes(&self, place: &str) -> Value {
        let key = match self.shape(place) {
            Some(Shape::Key) => self.text,
            _ => HARMLESS,
        };
        json!([{"key": key, "value": self.any(place)}])
    }
}

/// Whether any text of a request contains the value, as [`finder`] judges it.
pub fn contains(request: &Value, value: &str) -> bool {
    any_text(request, &finder(value))
}

/// Finds the value in any case, or escaped as in a map that became a JSON string.
pub fn finder(value: &str) -> impl Fn(&str) -> bool + use<> {
    let plain = value.to_lowercase();
    let quoted = Value::from(plain.as_str()).to_string();
    let escaped = quoted[1..quoted.len() - 1].to_owned();
    let by_go = escaped
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026");
    let forms = [plain, escaped, by_go];
    move |text| {
        let text = text.to_lowercase();
        forms.iter().any(|form| text.contains(form))
    }
}

fn any_text(value: &Value, matches: &impl Fn(&str) -> bool) -> bool {
    match value {
        Value::String(text) => matches(text),
        Value::Array(items) => items.iter().any(|it| any_text(it, matches)),
        Value::Object(map) => map.values().any(|it| any_text(it, matches)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_field_has_the_value_in_a_place_of_its_own() {
        let (records, value) = (Records { now_seconds: 1 }, "jane@example.com");
        let mut seen = BTreeSet::new();
        for field in fleet::leak_test::fields() {
            assert!(!contains(&records.control(field.signal), value));
            for probe in records.probes(field, value) {
                let text = probe.to_string();
                assert_eq!(text.matches(value).count(), 2, "{field}: {text}");
                assert!(seen.insert(text), "{field}");
            }
        }
    }

    #[test]
    fn the_value_is_found_in_another_case_and_in_json_strings() {
        for text in [
            "to \"JANE\" <j>",
            r#"{"to":"\"Jane\" <j>"}"#,
            r#"["\"Jane\" \u003cj\u003e"]"#,
        ] {
            assert!(
                contains(&json!({"a": [{"b": text}]}), "\"Jane\" <j>"),
                "{text}"
            );
        }
        assert!(!contains(&json!({"body": "****"}), "body"));
    }
}
