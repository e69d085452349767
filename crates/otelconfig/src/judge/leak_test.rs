//! Leak tests: a value that must never be exported, or never be changed, and the OTLP fields in which it is sent.

use std::fmt;

/// The value is sent a few hundred times, and is repeated in previews and certificates.
const VALUE_BYTES_MAX: usize = 256;

const EXCEPTIONS_MAX: usize = 128;

/// Text fields of every signal, as (name, whether it can hold maps and arrays).
const COMMON: &[(&str, bool)] = &[
    ("resource.attributes", true),
    ("resource.schema_url", false),
    ("scope.name", false),
    ("scope.version", false),
    ("scope.attributes", true),
    ("scope.schema_url", false),
];
const LOG: &[(&str, bool)] = &[
    ("body", true),
    ("severity_text", false),
    ("event_name", false),
    ("attributes", true),
];
const SPAN: &[(&str, bool)] = &[
    ("name", false),
    ("trace_state", false),
    ("status.message", false),
    ("attributes", true),
    ("event.name", false),
    ("event.attributes", true),
    ("link.trace_state", false),
    ("link.attributes", true),
];
const METRIC: &[(&str, bool)] = &[
    ("name", false),
    ("description", false),
    ("unit", false),
    ("metadata", true),
    ("datapoint.attributes", true),
    ("exemplar.attributes", true),
];

/// A value that no exporter may receive, or that every exporter must receive unchanged.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct LeakTest {
    #[serde(rename = "never_exports")]
    pub value: String,
    /// `alwaysKeeps`, and not `neverExports`.
    pub keeps: bool,
    /// Fields that the test does not hold for. A name covers the fields below it: `span.link` covers
    /// `span.link.attributes.map`.
    pub except: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signal {
    Logs,
    Traces,
    Metrics,
}

/// Where the value is within a body or a set of attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shape {
    Text,
    Map,
    Array,
    Key,
    /// Only for a value that is an integer.
    Number,
    Bytes,
}

/// One text field of OTLP. It displays as the name that `except` takes, such as `log.attributes.map`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Field {
    pub signal: Signal,
    /// The name without signal and shape, such as `status.message`.
    pub place: &'static str,
    pub shape: Shape,
}

impl LeakTest {
    /// # Errors
    ///
    /// A sentence that says what is wrong with the test.
    pub fn check(&self) -> Result<(), String> {
        let key = self.key();
        if self.value.trim().is_empty() {
            return Err(format!(
                "{key} is empty; give a sample value, such as jane@example.com"
            ));
        }
        if self.value.len() > VALUE_BYTES_MAX {
            return Err(format!("{key} is longer than {VALUE_BYTES_MAX} bytes"));
        }
        if self.except.len() > EXCEPTIONS_MAX {
            return Err(format!("except has more than {EXCEPTIONS_MAX} entries"));
        }
        let names: Vec<String> = fields().map(|field| field.to_string()).collect();
        let is_known = |entry: &&String| names.iter().any(|name| covers(entry, name));
        if let Some(unknown) = self.except.iter().find(|entry| !is_known(entry)) {
            return Err(format!(
                "except names {unknown:?}, which is not a field; use a name that `muster test` reports, such as \
                 span.link.attributes, or a whole signal: log, span or metric"
            ));
        }
        if fields().all(|field| !self.sends(field) || self.accepts(field)) {
            return Err("except covers every field, so the test could never fail".into());
        }
        Ok(())
    }

    /// The manifest's key for the value.
    pub fn key(&self) -> &'static str {
        if self.keeps {
            "alwaysKeeps"
        } else {
            "neverExports"
        }
    }

    pub fn sends(&self, field: Field) -> bool {
        match field.shape {
            Shape::Number => is_integer(&self.value),
            Shape::Bytes => !self.keeps,
            _ => true,
        }
    }

    /// Whether `except` covers the field. No stock processor searches bytes, so they are reported but never fail a test.
    pub fn accepts(&self, field: Field) -> bool {
        let name = field.to_string();
        field.shape == Shape::Bytes || self.except.iter().any(|entry| covers(entry, &name))
    }
}

/// Whether an application could record the text as an integer without changing it.
pub fn is_integer(text: &str) -> bool {
    text.parse::<i64>().is_ok_and(|it| it.to_string() == text)
}

fn covers(entry: &str, name: &str) -> bool {
    name.strip_prefix(entry)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Every field that a leak test can send.
pub fn fields() -> impl Iterator<Item = Field> {
    Signal::ALL.into_iter().flat_map(Signal::fields)
}

impl Signal {
    pub const ALL: [Signal; 3] = [Signal::Logs, Signal::Traces, Signal::Metrics];

    /// The type of its pipelines.
    pub fn name(self) -> &'static str {
        match self {
            Signal::Logs => "logs",
            Signal::Traces => "traces",
            Signal::Metrics => "metrics",
        }
    }

    pub fn fields(self) -> impl Iterator<Item = Field> {
        let own = match self {
            Signal::Logs => LOG,
            Signal::Traces => SPAN,
            Signal::Metrics => METRIC,
        };
        own.iter().chain(COMMON).flat_map(move |&(place, nests)| {
            let shapes: &[Shape] = if nests {
                &[
                    Shape::Text,
                    Shape::Map,
                    Shape::Array,
                    Shape::Key,
                    Shape::Number,
                    Shape::Bytes,
                ]
            } else {
                &[Shape::Text]
            };
            shapes.iter().map(move |&shape| Field {
                signal: self,
                place,
                shape,
            })
        })
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let record = match self.signal {
            Signal::Logs => "log",
            Signal::Traces => "span",
            Signal::Metrics => "metric",
        };
        let shape = match self.shape {
            Shape::Text => "",
            Shape::Map => ".map",
            Shape::Array => ".array",
            Shape::Key => ".key",
            Shape::Number => ".number",
            Shape::Bytes => ".bytes",
        };
        write!(f, "{record}.{}{shape}", self.place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(value: &str, except: &[&str]) -> LeakTest {
        LeakTest {
            value: value.to_owned(),
            keeps: false,
            except: except.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    #[test]
    fn an_exception_covers_the_fields_below_it() {
        let test = test("x", &["span.link.attributes", "log.body.key"]);
        assert_eq!(test.check(), Ok(()));
        let sent = fields().filter(|it| test.sends(*it) && it.shape != Shape::Bytes);
        let accepted = sent.filter(|field| test.accepts(*field));
        assert_eq!(
            accepted.map(|it| it.to_string()).collect::<Vec<_>>(),
            [
                "log.body.key",
                "span.link.attributes",
                "span.link.attributes.map",
                "span.link.attributes.array",
                "span.link.attributes.key",
            ]
        );
    }

    #[test]
    fn a_test_that_cannot_work_is_refused() {
        for (test, message) in [
            (test(" ", &[]), "neverExports is empty"),
            (test(&"x".repeat(257), &[]), "longer than 256 bytes"),
            (
                test("x", &["span.lin"]),
                "\"span.lin\", which is not a field",
            ),
            (test("x", &[""]), "not a field"),
            (test("x", &["log"; 129]), "more than 128"),
            (test("x", &["log", "span", "metric"]), "could never fail"),
        ] {
            let error = test.check().unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }
}
