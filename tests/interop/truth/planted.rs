//! Requests with values planted in every text field, and what each engine must make of them.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};

use crate::host::text;

/// Of each signal.
pub const RECORDS: usize = 300;

pub const VALUES: [&str; 6] = [
    "kim.lee@corp.example.org",
    "zoe%40corp.example.org",
    "4012888888881881",
    "5105 1051 0510 5100",
    "219-09-9999",
    "EMP-900001",
];
const CLEAN: [&str; 9] = [
    "GET",
    "http://orders:8080",
    "@timestamp",
    "java.base@21.0.2/java.util.List",
    "2026-03-04T10:11:12.000Z",
    "100% done",
    "用户",
    "getty@tty1.service",
    r#"say "no""#,
];
const GAPS: [&str; 8] = [", ", ",", "\n", "\t", "\"", "<", "|", ";"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Sent,
    AfterStock,
    AfterNative,
}

/// Makes the same choices at every stage.
struct Planter {
    random: StdRng,
    stage: Stage,
}

/// One request for each signal.
pub fn requests(stage: Stage) -> [(&'static str, Value); 3] {
    let random = StdRng::seed_from_u64(1);
    let mut planter = Planter { random, stage };
    let mut request = |kind: &str, records: &str, record: fn(&mut Planter) -> Value| {
        let resources = (0..RECORDS).map(|_| {
            let it = &mut planter;
            let scope = json!({"name": it.text(), "version": it.text(), "attributes": it.attributes()});
            let scoped = json!({"scope": scope, "schemaUrl": it.text(), records: [record(it)]});
            json!({"resource": {"attributes": it.attributes()}, "schemaUrl": it.text(), format!("scope{kind}"): [scoped]})
        });
        json!({format!("resource{kind}"): Vec::from_iter(resources)})
    };
    [
        ("logs", request("Logs", "logRecords", Planter::log)),
        ("traces", request("Spans", "spans", Planter::span)),
        ("metrics", request("Metrics", "metrics", Planter::metric)),
    ]
}

impl Planter {
    fn pick(&mut self, from: &[&'static str]) -> &'static str {
        from.choose(&mut self.random).unwrap()
    }

    fn value(&mut self) -> Option<&'static str> {
        let value = self.random.random_bool(0.08).then(|| self.pick(&VALUES))?;
        Some(if self.stage == Stage::Sent {
            value
        } else {
            "****"
        })
    }

    /// Plain, in JSON, or in JSON within JSON.
    fn text(&mut self) -> String {
        let value = self.value().unwrap_or("ok");
        let plain = [
            self.pick(&CLEAN),
            self.pick(&GAPS),
            value,
            self.pick(&GAPS),
            self.pick(&CLEAN),
        ]
        .concat();
        (0..self.random.random_range(0..3))
            .fold(plain, |text, _| json!({"a": 1, "log": text}).to_string())
    }

    /// The stock engine turns one with a match into a string.
    fn nested(&mut self) -> Value {
        let planted = self.value();
        let inner = planted.unwrap_or("ok");
        let (typed, plain) = match self.random.random_bool(0.5) {
            true => (
                json!({"arrayValue": {"values": [text(inner), {"intValue": "7"}]}}),
                json!([inner, 7]),
            ),
            false => (
                json!({"kvlistValue": {"values": [{"key": "to", "value": text(inner)}]}}),
                json!({"to": inner}),
            ),
        };
        match (planted, self.stage) {
            (Some(_), Stage::AfterStock) => text(&plain.to_string()),
            _ => typed,
        }
    }

    fn attributes(&mut self) -> Value {
        let number = match self.value() {
            Some("****") => text("****"),
            Some(_) => json!({"intValue": VALUES[2]}),
            None => json!({"doubleValue": 0.5}),
        };
        let entries = [
            ("service.name", text(&self.text())),
            ("http.response.status_code", json!({"intValue": "500"})),
            ("header[0]", self.nested()),
            ("header.from", self.nested()),
            ("number", number),
            (self.value().unwrap_or("cached"), json!({"boolValue": true})),
        ];
        Value::from_iter(entries.map(|(key, value)| json!({"key": key, "value": value})))
    }

    fn log(&mut self) -> Value {
        let body = match self.random.random_bool(0.7) {
            true => text(&self.text()),
            false => json!({"kvlistValue": {"values": self.attributes()}}),
        };
        json!({"body": body, "severityText": self.text(), "eventName": self.text(), "attributes": self.attributes()})
    }

    fn span(&mut self) -> Value {
        // Links are a stated limit of the stock engine.
        let stage = self.stage;
        if stage == Stage::AfterStock {
            self.stage = Stage::Sent;
        }
        let link = json!({"traceState": self.text(), "attributes": self.attributes()});
        self.stage = stage;
        json!({
            "name": self.text(), "traceState": self.text(), "status": {"message": self.text()}, "attributes": self.attributes(),
            "events": [{"name": self.text(), "attributes": self.attributes()}], "links": [link],
        })
    }

    fn metric(&mut self) -> Value {
        let exemplar = json!({"asInt": "1", "filteredAttributes": self.attributes()});
        json!({
            "name": self.text(), "description": self.text(), "unit": self.text(), "metadata": self.attributes(),
            "gauge": {"dataPoints": [{"asInt": "1", "attributes": self.attributes(), "exemplars": [exemplar]}]},
        })
    }
}

/// Compares two requests, whose attributes can be in any order.
pub fn assert_same(found: &Value, expected: &Value, path: &str) {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) if found.len() == expected.len() => {
            for (key, expected) in expected {
                assert_same(
                    found.get(key).unwrap_or(&Value::Null),
                    expected,
                    &format!("{path}.{key}"),
                );
            }
        }
        (Value::Array(found), Value::Array(expected)) if found.len() == expected.len() => {
            let [mut found, mut expected] = [found, expected].map(Vec::from_iter);
            for list in [&mut found, &mut expected] {
                list.sort_by_key(|it| it["key"].as_str());
            }
            for (at, (found, expected)) in found.into_iter().zip(expected).enumerate() {
                assert_same(found, expected, &format!("{path}[{at}]"));
            }
        }
        _ => assert_eq!(found, expected, "{path}"),
    }
}
