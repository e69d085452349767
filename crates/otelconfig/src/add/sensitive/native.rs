//! Writes the config of the native engine, the processor in `processor/`. One instance masks, and another counts what leaves.
//!
//! Every released build must accept it. The first refuses unknown settings, unknown patterns and any `matcher_version` but 1. So the
//! version is left out, which makes a collector report its own, and a later pattern comes with a regex for builds that lack it.

use super::branch::{self, NATIVE};
use super::{Sensitive, escape_references};
use crate::judge::leak_test::Signal;
use crate::read::model::{NOP, type_of, write};
use crate::value::build::map;
use crate::value::{Map, Value};

/// The version of the matchers in `processor/`. A new overlay needs it.
pub const MATCHERS: u32 = 5;
/// Earlier matchers miss form-encoded cards and the tokens in URLs, which every overlay with those patterns is to mask.
const FIRST_WITH_FORMS: u32 = 3;

pub(super) const IP: &str = "ip";
pub(super) const PRIVATE_IP: &str = "private-ip";

/// The group's name makes a build that has the built-in pattern ignore the regex.
const PRIVATE_IP_FALLBACK: &str = concat!(
    r"(?P<fallback>\b(?:",
    r"(?:10\.\d{1,3}|172\.(?:1[6-9]|2\d|3[01])|192\.168|169\.254|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.\d{1,3}\.\d{1,3}",
    r"|(?i:f[cd][[:xdigit:]]|fe[89ab])[[:xdigit:]](?::[[:xdigit:]]{0,4}){2,7}",
    r")\b)"
);

/// The built-in patterns that the stock engine lacks, each with a value for a leak test.
pub(super) const PATTERNS: [(&str, &str); 4] = [
    ("iban", "DE89370400440532013000"),
    ("phone", "+44 20 7946 0958"),
    // An address by itself stays in a field that names a version or a server.
    (IP, "from 192.0.2.7"),
    (PRIVATE_IP, "from 10.203.0.7"),
];

impl Sensitive {
    pub(super) fn has_built_in(&self, name: &str) -> bool {
        (self.patterns.iter()).any(|it| it.name == name && it.regex.is_empty())
    }

    /// Whether its `ip` is that of `matcher_version: 1`, which also finds private addresses, in any attribute.
    pub fn has_wide_ip(&self) -> bool {
        self.has_ip_alone()
            && self
                .native_config
                .lines()
                .any(|it| it.trim() == "matcher_version: 1")
    }

    /// Whether a collector's effective config shows that it masks for this overlay with matchers that do not satisfy it.
    pub(super) fn has_older_matchers(&self, config: &Value) -> bool {
        let needed = match self.oldest_matchers {
            _ if self.has_wide_ip() => 0,
            0 if self.has_built_in("card") || self.has_built_in("token") => FIRST_WITH_FORMS,
            version => version,
        };

        let suffix = format!(".{:08x}", self.counter);
        let processors = config.at(&["processors"]).and_then(Value::as_map);
        let mut own = processors
            .into_iter()
            .flatten()
            .filter(|(id, _)| type_of(id) == NATIVE && id.ends_with(&suffix));
        own.any(|(_, settings)| matches!(settings.at(&["matcher_version"]), Some(Value::Int(it)) if (1..needed.into()).contains(it)))
    }

    /// Whether it has `ip`, and no pattern for private addresses.
    pub(super) fn has_ip_alone(&self) -> bool {
        self.has_built_in(IP) && !self.has_built_in(PRIVATE_IP)
    }
}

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
    let custom = patterns.iter().filter_map(|it| {
        let regex = match (&*it.name, &*it.regex) {
            (PRIVATE_IP, "") => PRIVATE_IP_FALLBACK,
            (_, "") => return None,
            (_, regex) => regex,
        };
        Some(map([
            ("name", (&*it.name).into()),
            ("regex", escape_references(regex)),
        ]))
    });
    let version = sensitive.has_wide_ip().then_some(Value::Int(1));
    let hash = match masks && !rules.hashed.is_empty() {
        true => map([
            ("patterns", list(&rules.hashed)),
            ("key", (&*rules.hash_key).into()),
        ]),
        false => map([]),
    };
    without_empty([
        ("action", if masks { "mask" } else { "count" }.into()),
        ("matcher_version", version.unwrap_or(map([]))),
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
