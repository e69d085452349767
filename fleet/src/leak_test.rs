//! Leak tests: a value that must never be exported, and the OTLP fields in which it is sent.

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

/// A value that no exporter may receive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct LeakTest {
    pub never_exports: String,
    /// Fields in which the value may be exported. A name covers the fields below it: `span.link` covers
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
        if self.never_exports.trim().is_empty() {
            return Err(
                "neverExports is empty; give a sample value, such as jane@example.com".into(),
            );
        }
        if self.never_exports.len() > VALUE_BYTES_MAX {
            return Err(format!(
                "neverExports is longer than {VALUE_BYTES_MAX} bytes"
            ));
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
        if fields().all(|field| self.accepts(field)) {
            return Err("except covers every field, so the test could never fail".into());
        }
        Ok(())
    }

    /// Whether `except` covers the field.
    pub fn accepts(&self, field: Field) -> bool {
        let name = field.to_string();
        self.except.iter().any(|entry| covers(entry, &name))
    }
}

fn covers(entry: &str, name: &str) -> bool {
    name.strip_prefix(entry)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Every field that a leak test sends.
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
                &[Shape::Text, Shape::Map, Shape::Array, Shape::Key]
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
        };
        write!(f, "{record}.{}{shape}", self.place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(value: &str, except: &[&str]) -> LeakTest {
        LeakTest {
            never_exports: value.to_owned(),
            except: except.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    #[test]
    fn an_exception_covers_the_fields_below_it() {
        let test = test("x", &["span.link.attributes", "log.body.key"]);
        assert_eq!(test.check(), Ok(()));
        let accepted = fields().filter(|field| test.accepts(*field));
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
