//! Reads sample data in OTLP JSON.
//!
//! The collector skips a field that it does not know, so a misspelled key would remove data from a test without a
//! trace. Here every field is checked, and rewritten in the one spelling that all collector releases read.

mod record;
mod schema;

use std::collections::BTreeSet;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use otelconfig::judge::leak_test::Signal;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value, json};

pub(crate) use record::{Record, any, attributes, count, items, keys, plain, records};
pub(crate) use schema::METRIC_TYPES;
use schema::{Fields, Type};

const BYTES_MAX: usize = 1 << 20;

/// Each record is compared with each pattern of a case, and can be a request of its own.
pub(crate) const RECORDS_MAX: usize = 10_000;

/// How much of a wrong key or value an error quotes.
const QUOTE_CHARS_MAX: usize = 60;

/// Above this, a number with a fraction or an exponent has lost digits.
const EXACT_FLOAT_MAX: f64 = (1u64 << 53) as f64;

/// Sample data with at least one record.
#[derive(Debug, PartialEq)]
pub struct Input {
    /// In the order of the text. Each has records, of one signal.
    pub(crate) requests: Vec<(Signal, Value)>,
}

impl Input {
    /// Reads one request, a list of requests, or a sequence of them such as the file exporter's JSON lines.
    ///
    /// # Errors
    ///
    /// What is wrong, with line and column where there is one.
    pub fn parse(text: &str) -> Result<Input, String> {
        if text.len() > BYTES_MAX {
            return Err(format!(
                "it is larger than {} MiB; keep fewer records",
                BYTES_MAX >> 20
            ));
        }
        let text = text.trim_start_matches('\u{feff}');
        let mut requests = vec![];
        for parsed in serde_json::Deserializer::from_str(text).into_iter::<Requests>() {
            let list = match parsed.map_err(|error| located(&error))?.0 {
                Value::Array(list) => list,
                request => vec![request],
            };
            for mut request in list {
                for signal in Signal::ALL {
                    let key = keys(signal)[0];
                    let resources = request.get_mut(key).map(Value::take);
                    let part = resources.map(|it| json!({key: it}));
                    requests.extend(part.filter(|it| count(it) > 0).map(|it| (signal, it)));
                }
            }
        }
        let input = Input { requests };
        match input.count() {
            0 => Err("it has no log record, span or data point".to_owned()),
            1..=RECORDS_MAX => Ok(input),
            records => Err(format!(
                "it has {records} records, and the limit is {RECORDS_MAX}"
            )),
        }
    }

    /// The number of log records, spans and data points.
    pub fn count(&self) -> usize {
        self.requests.iter().map(|(_, it)| count(it)).sum()
    }

    pub(crate) fn signals(&self) -> BTreeSet<Signal> {
        self.requests.iter().map(|(signal, _)| *signal).collect()
    }
}

/// Whether the text begins like sample data, after any comments or Markdown fence. It need not be valid.
pub fn is_otlp_json(text: &str) -> bool {
    let is_remark = |line: &&str| ["#", "//", "```"].iter().any(|it| line.starts_with(it));
    let remarks: usize = text
        .split_inclusive('\n')
        .take_while(is_remark)
        .map(str::len)
        .sum();
    let start =
        text[remarks..].trim_start_matches(|c: char| c.is_whitespace() || "\u{feff}[{".contains(c));
    let key = start.strip_prefix('"').and_then(|it| it.split_once('"'));
    key.is_some_and(|(key, _)| field(schema::REQUEST, key).is_some())
}

fn located(error: &serde_json::Error) -> String {
    let (line, column, message) = (error.line(), error.column(), error.to_string());
    let message = message.trim_end_matches(&format!(" at line {line} column {column}"));
    let kind = if error.is_data() {
        ""
    } else {
        "invalid JSON: "
    };
    format!("line {line}, column {column}: {kind}{message}")
}

/// Takes the name in camelCase or snake_case.
fn field(fields: &'static Fields, key: &str) -> Option<&'static (&'static str, Type)> {
    let mut words = key.split('_');
    let mut camel = words.next().unwrap_or_default().to_owned();
    for word in words {
        let mut letters = word.chars();
        camel.push(letters.next()?.to_ascii_uppercase());
        camel.extend(letters);
    }
    fields.iter().find(|(name, _)| *name == camel)
}

fn quoted(text: &str) -> String {
    let start: String = text.chars().take(QUOTE_CHARS_MAX).collect();
    format!(
        "{start:?}{}",
        if start.len() < text.len() { "…" } else { "" }
    )
}

struct Requests(Value);

impl<'de> de::Deserialize<'de> for Requests {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (name, of) = ("the request", Type::Requests);
        Reader { name, of }.deserialize(deserializer).map(Requests)
    }
}

/// Reads the value of one field. `null` means that the field is not set.
#[derive(Clone, Copy)]
struct Reader {
    name: &'static str,
    of: Type,
}

impl<'de> DeserializeSeed<'de> for Reader {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl Reader {
    fn wrong<E: de::Error>(self, found: impl fmt::Display) -> E {
        let expected: &dyn de::Expected = &self;
        E::custom(format!("{} is {found}: expected {expected}", self.name))
    }

    fn integer(self, number: i128) -> Option<Value> {
        match self.of {
            Type::Integer(min, max) if !(min..=max).contains(&number) => None,
            // OTLP JSON has 64-bit integers as strings.
            Type::Integer(_, max) if max > u32::MAX.into() => Some(number.to_string().into()),
            Type::Integer(..) => i64::try_from(number).ok().map(Value::from),
            Type::Enum(_, names) => {
                let number = usize::try_from(number).ok()?;
                (number < names.split(' ').count()).then(|| number.into())
            }
            Type::Double => self.float(number as f64),
            _ => None,
        }
    }

    fn float(self, number: f64) -> Option<Value> {
        // jq and JavaScript round timestamps to such numbers, and the lost nanoseconds do no harm.
        let is_exact = number.abs() < EXACT_FLOAT_MAX || self.name.ends_with("UnixNano");
        match self.of {
            Type::Double => number.is_finite().then(|| number.into()),
            _ if number.fract() == 0.0 && is_exact => self.integer(number as i128),
            _ => None,
        }
    }

    fn text(self, text: &str) -> Option<Value> {
        let number = || match text.parse() {
            Ok(integer) => self.integer(integer),
            Err(_) => self.float(text.parse().ok()?),
        };
        match self.of {
            Type::Text => Some(text.into()),
            Type::Bool => text.parse::<bool>().ok().map(Value::from),
            Type::Double if matches!(text, "NaN" | "Infinity" | "-Infinity") => Some(text.into()),
            Type::Double | Type::Integer(..) => number(),
            Type::Enum(prefix, names) => match text.strip_prefix(prefix) {
                Some(name) => names.split(' ').position(|it| it == name).map(Value::from),
                None => number(),
            },
            // Protobuf's own JSON printers write IDs in base64. Its length is never that of the hex form.
            Type::Id(bytes) => {
                let fits = |id: &Vec<u8>| id.is_empty() || id.len() == bytes;
                let id = hex::decode(text).ok().filter(fits);
                let id = id.or_else(|| STANDARD.decode(text).ok().filter(fits))?;
                Some(hex::encode(id).into())
            }
            Type::Bytes => STANDARD.decode(text).ok().map(|_| text.into()),
            _ => None,
        }
    }

    fn check_attributes<E: de::Error>(self, list: &[Value]) -> Result<(), E> {
        let mut seen = BTreeSet::new();
        let mut keys = list.iter().map(|it| it["key"].as_str().unwrap_or_default());
        match keys.find(|key| !seen.insert(*key)) {
            Some(key) => Err(E::custom(format!(
                "{} has the key {} twice",
                self.name,
                quoted(key)
            ))),
            None => Ok(()),
        }
    }
}

impl<'de> Visitor<'de> for Reader {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.of {
            Type::Requests => {
                f.write_str("an object with resourceLogs, resourceSpans or resourceMetrics")
            }
            Type::Message(fields) => write!(f, "an object with keys such as {}", fields[0].0),
            Type::Messages(_) | Type::List(_) => f.write_str("a list"),
            Type::Attributes => f.write_str(r#"a list of {"key": …, "value": …}"#),
            Type::Text => f.write_str("a string"),
            Type::Bool => f.write_str("true or false"),
            Type::Double => f.write_str("a number"),
            Type::Integer(min, max) => write!(f, "an integer from {min} to {max}"),
            Type::Enum(prefix, names) => {
                let (last, name) = names.split(' ').enumerate().last().unwrap_or_default();
                write!(
                    f,
                    "a number from 0 to {last}, or a name such as {prefix}{name}"
                )
            }
            Type::Id(bytes) => write!(f, "a string of {} hex digits", 2 * bytes),
            Type::Bytes => f.write_str("a string in base64"),
        }
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Value, E> {
        match self.of {
            Type::Bool => Ok(value.into()),
            _ => Err(self.wrong(value)),
        }
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Value, E> {
        self.integer(value.into()).ok_or_else(|| self.wrong(value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Value, E> {
        self.integer(value.into()).ok_or_else(|| self.wrong(value))
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        self.float(value)
            .ok_or_else(|| self.wrong(format!("{value:?}")))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Value, E> {
        self.text(value).ok_or_else(|| self.wrong(quoted(value)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let of = match self.of {
            Type::Requests => Type::Message(schema::REQUEST),
            Type::Messages(fields) => Type::Message(fields),
            Type::Attributes => Type::Message(schema::KEY_VALUE),
            Type::List(of) => *of,
            _ => return Err(self.wrong("a list")),
        };
        let (reader, mut list) = (Reader { of, ..self }, vec![]);
        while let Some(item) = items.next_element_seed(reader)? {
            if item.is_null() {
                return Err(de::Error::custom(format!(
                    "an entry of {} is null",
                    self.name
                )));
            }
            list.push(item);
        }
        if matches!(self.of, Type::Attributes) {
            self.check_attributes(&list)?;
        }
        Ok(list.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let fields = match self.of {
            Type::Requests => schema::REQUEST,
            Type::Message(fields) => fields,
            _ => return Err(self.wrong("an object")),
        };
        let fail = |problem: String| Err(de::Error::custom(format!("{} has {problem}", self.name)));
        let mut message = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            let Some(&(name, of)) = field(fields, &key) else {
                let valid: Vec<_> = fields.iter().map(|(name, _)| *name).collect();
                return fail(format!(
                    "an unknown key {}: valid keys are {}",
                    quoted(&key),
                    valid.join(", ")
                ));
            };
            if message.contains_key(name) {
                return fail(format!("{name} twice"));
            }
            message.insert(
                name.to_owned(),
                entries.next_value_seed(Reader { name, of })?,
            );
        }
        message.retain(|_, value| !value.is_null());
        for group in schema::ALTERNATIVES {
            let mut set = group.iter().filter(|it| message.contains_key(**it));
            if let (Some(first), Some(second)) = (set.next(), set.next()) {
                return fail(format!("both {first} and {second}: keep one"));
            }
        }
        Ok(message.into())
    }
}

#[cfg(test)]
mod tests;
