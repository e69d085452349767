//! Writes the config of the native engine, the processor in `processor/`. One instance masks, and another counts what leaves.

use super::branch::{self, NATIVE};
use super::counter::map;
use super::{Sensitive, escape_references};
use crate::leak_test::Signal;
use crate::model::{NOP, write};
use crate::value::{Map, Value};

/// A collector whose processor has other matchers refuses the config.
const MATCHER_VERSION: i64 = 1;

/// The built-in patterns that the stock engine lacks, each with a value for a leak test.
pub(super) const PATTERNS: [(&str, &str); 4] = [
    ("credentials", "Basic ZXhhbXBsZTpleGFtcGxl"),
    ("iban", "DE89370400440532013000"),
    ("phone", "+44 20 7946 0958"),
    ("ip", "192.0.2.7"),
];

pub(super) fn masking_id(overlay: &str, counter: u32) -> String {
    format!("{NATIVE}/{overlay}.{counter:08x}")
}

pub(super) fn components(overlay: &str, counter: u32, sensitive: &Sensitive) -> Value {
    let id = |kind: &str| format!("{kind}/{}", branch::name(counter));
    let (entry, counting, end) = (branch::entry(counter), id(NATIVE), id(NOP));
    let pipelines = Signal::ALL.map(|it| {
        (
            id(it.name()),
            write::pipeline([&[&entry], &[&counting], &[&end]]),
        )
    });
    let mut processors = Map::from([(counting, settings(sensitive, false))]);
    if sensitive.masks {
        processors.insert(masking_id(overlay, counter), settings(sensitive, true));
    }
    map([
        ("connectors", map([(&*entry, map([]))])),
        ("processors", Value::Map(processors)),
        ("exporters", map([(&*end, map([]))])),
        ("service", write::service(pipelines)),
    ])
}

fn settings(sensitive: &Sensitive, masks: bool) -> Value {
    let Sensitive {
        patterns, rules, ..
    } = sensitive;
    let list = |all: &[String]| Value::List(all.iter().map(|it| escape_references(it)).collect());
    let custom = patterns.iter().filter(|it| !it.regex.is_empty());
    let custom = custom.map(|it| {
        map([
            ("name", (&*it.name).into()),
            ("regex", escape_references(&it.regex)),
        ])
    });
    let hash = match masks && !rules.hashed.is_empty() {
        true => map([
            ("patterns", list(&rules.hashed)),
            ("key", (&*rules.hash_key).into()),
        ]),
        false => map([]),
    };
    without_empty([
        ("action", if masks { "mask" } else { "count" }.into()),
        ("matcher_version", Value::Int(MATCHER_VERSION)),
        // With the custom ones, so that the processor's counts have the same indexes as the overlay.
        (
            "patterns",
            Value::List(patterns.iter().map(|it| (&*it.name).into()).collect()),
        ),
        ("custom_patterns", Value::List(custom.collect())),
        ("keys", list(&rules.keys)),
        (
            "allow",
            without_empty([
                ("keys", list(&rules.allowed_keys)),
                ("values", list(&rules.allowed_values)),
            ]),
        ),
        ("hash", hash),
    ])
}

fn without_empty<const N: usize>(fields: [(&str, Value); N]) -> Value {
    let is_set = |(_, value): &(&str, Value)| ![map([]), Value::List(vec![])].contains(value);
    let set = fields.into_iter().filter(is_set);
    Value::Map(set.map(|(key, value)| (key.to_owned(), value)).collect())
}
