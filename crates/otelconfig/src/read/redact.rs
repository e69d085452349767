//! Redaction of what agents report, before it is stored: secrets become [`REDACTED`].
//!
//! What it is not: proof that nothing secret is left. It knows names and shapes; a secret under an innocent name, in a
//! shape of its own, passes. When in doubt it hides, since a hidden value costs a comparison and a shown one a rotation.
//!
//! The rules:
//! - **by key** (`keys`): password, secret, token, api key, credentials, authorization, cookie, connection string and
//!   their kin, in any spelling (`apiKey`, `API_KEY`, `api-key`), header names under `headers`, `{name, value}` pairs;
//!   a list or map under such a key is hidden leaf by leaf. Numbers are hidden only under the plain words (`password:
//!   123456`); booleans and nulls never.
//! - **by value** (`shapes`, `pairs`), under any key: private keys in PEM, AWS access key ids, JWTs, tokens with a
//!   vendor's prefix, `Bearer …`, `Basic …`, the password in a URL or DSN, `password=…` in connection strings, queries,
//!   headers and arguments; and long random tokens under keys that end with `key`.
//! - **by position** (`paths`, `arguments`): generated tokens in URL paths, and the argument after a flag such as
//!   `--password`.
//! - **what stays**: references (`${env:X}`, not the default in `${env:X:-default}`), names of files, types, ids and
//!   the like (`key_file`, `token_url`, `secret_name`), component ids, `auth: {authenticator: x}`, and the patterns
//!   and replacements of masking rules (`rules`), which name secrets but are none.
//!
//! Invariants: never panics; `redact` of something redacted changes nothing; only strings, numbers and keys change, the
//! shape of the tree stays.

use crate::value::{Map, Path, Value};
use keys::Class;
use place::Place;
use primitives::digest::Digest;
use primitives::memo::Memo;
use std::ops::Range;

mod arguments;
mod authored;
mod hide;
mod keys;
mod pairs;
mod paths;
mod place;
mod prose;
mod rules;
mod scalar;
mod shapes;
mod statement;
mod text;

pub use authored::literal_secrets;
pub(crate) use authored::{expects_secret, redact_at, redact_path};
pub use scalar::ScalarRule;
pub use text::redact_text;

/// What stands in the place of a secret; the collector's own `configopaque` writes the same.
pub const REDACTED: &str = "[REDACTED]";
/// What stands in the place of a secret in a rule that rewrites telemetry, where [`REDACTED`] can be the author's text.
pub const HIDDEN: &str = "[REDACTED_SECRET]";
/// What other software writes for a secret: Prometheus.
pub(crate) const FOREIGN_MARKER: &str = "<secret>";
const MARKS: [&str; 3] = [REDACTED, HIDDEN, FOREIGN_MARKER];
/// Passes until a text has to be stable. Two are usual: one that changes it, one that finds nothing.
const PASSES_MAX: usize = 8;

/// `kubectl apply` copies a whole resource into this annotation as one string, where the rules that need structure fail.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The keys that name the value beside them.
const NAME_KEYS: [&str; 3] = ["name", "key", "header"];

/// Settings of the `redaction` processor that hold rules.
const RULE_KEYS: [&str; 10] = [
    "allowed_keys",
    "ignored_keys",
    "ignored_key_patterns",
    "blocked_key_patterns",
    "blocked_values",
    "allowed_values",
    "redact_keys",
    "hash_function",
    "url_sanitizer",
    "db_sanitizer",
];

/// The document without its secrets. Depth is bounded by the parser: this recurses.
pub fn redact(document: &Value) -> Value {
    match document {
        Value::String(text) => Value::String(redact_string(text, Class::Plain)),
        other => walk(other, &Place::root()),
    }
}

/// True if something in the text was redacted, here or by the agent.
pub fn is_marked(text: &str) -> bool {
    MARKS.iter().any(|mark| text.contains(mark))
}

/// Whether the setting rewrites telemetry. There, [`REDACTED`] is an ordinary replacement text.
pub(crate) fn rewrites_data(path: &Path) -> bool {
    Place::of(path).rule_key().is_some()
}

/// Whether the text at this path is a statement that lost its end to a redaction mark.
pub(crate) fn is_cut_statement(path: &Path, text: &str) -> bool {
    let place = Place::of(path);
    let purpose = place
        .rule_key()
        .map(|key| rules::Purpose::of_key(key, place.class()));
    purpose == Some(rules::Purpose::Text) && rules::is_cut(text)
}

/// True if two texts, of which at least one is marked, can be the same text: what stands before the first marker and
/// behind the last agrees.
pub fn may_agree(one: &str, other: &str) -> bool {
    let ((head, tail), (other_head, other_tail)) = (visible(one), visible(other));
    (head.starts_with(other_head) || other_head.starts_with(head))
        && (tail.ends_with(other_tail) || other_tail.ends_with(tail))
}

/// The text before the first marker and behind the last; twice the whole text if there is none.
fn visible(text: &str) -> (&str, &str) {
    let head = MARKS
        .iter()
        .filter_map(|marker| text.find(marker))
        .min()
        .unwrap_or(text.len());
    let tail = MARKS
        .iter()
        .filter_map(|marker| text.rfind(marker).map(|at| at + marker.len()))
        .max()
        .unwrap_or(0);
    (&text[..head], &text[tail..])
}

fn walk(node: &Value, place: &Place) -> Value {
    match node {
        Value::Map(map) if place.is_component() => walk_component(node, map, place),
        Value::Map(map) => walk_map(map, place),
        Value::List(list) => walk_list(list, &place.item()),
        Value::String(text) => Value::String(match place.rule_key() {
            Some(key) => redact_rule(text, key, place.class()),
            None => redact_string(text, place.class()),
        }),
        Value::Int(_) | Value::Float(_) if place.hides_numbers() => {
            Value::from(place.rule_key().map_or(REDACTED, |_| HIDDEN))
        }
        other => other.clone(),
    }
}

/// Remembers which components have no secrets, because masking and add-ons put the same ones in many configs.
fn walk_component(node: &Value, settings: &Map, place: &Place) -> Value {
    static CLEAN: Memo<bool> = Memo::new(4_096);
    let key = Digest::of(
        "muster.component.v1",
        &[format!("{place:?}").as_bytes(), &node.canonical_bytes()],
    );
    let mut walked = None;
    let is_clean = CLEAN.get_or(key, 1, || {
        *walked.insert(walk_map(settings, place)) == *node
    });
    walked.unwrap_or_else(|| match is_clean {
        true => node.clone(),
        false => walk_map(settings, place),
    })
}

fn walk_list(list: &[Value], place: &Place) -> Value {
    let mut redacted: Vec<Value> = Vec::with_capacity(list.len());
    let mut snapshot = false;
    for item in list {
        let flag = redacted.last().and_then(Value::as_str).unwrap_or_default();
        snapshot |= arguments::takes_password(flag);
        if let Some((flag, secret)) = item
            .as_str()
            .and_then(|word| arguments::attached(word, snapshot))
        {
            redacted.push(Value::String(format!("{flag}{}", hide::hide(secret))));
            continue;
        }
        redacted.push(match item {
            Value::String(text) if arguments::is_secret(flag, text) => {
                Value::String(hide::hide(text))
            }
            Value::Int(_) | Value::Float(_) if arguments::is_secret(flag, "") => {
                Value::from(REDACTED)
            }
            other => walk(other, place),
        });
    }
    Value::List(redacted)
}

fn walk_map(map: &Map, place: &Place) -> Value {
    let mut redacted = Map::new();
    let named = name_of(map);
    let under = |key: &str, value: &Value| {
        if place.is_redaction_processor() && RULE_KEYS.contains(&key) {
            rules::redact_list(value)
        } else if key == LAST_APPLIED && value.as_str().is_some() {
            Value::from(REDACTED)
        } else if let Some(name) = named.filter(|_| is_value_key(key)) {
            walk(value, &place.key_named(key, name))
        } else {
            walk(value, &place.key(key))
        }
    };
    for (key, value) in map {
        let shown = shapes::redact_key(key);
        let mut value = under(key, value);
        // A key that was redacted itself may say more about its value than before: whoever reads it next sees that one.
        if shown != *key {
            value = under(&shown, &value);
        }
        redacted.insert(free_key(&redacted, shown), value);
    }
    Value::Map(redacted)
}

/// The name in a map that is a named value: `{name: x-api-key, value: …}`.
fn name_of(map: &Map) -> Option<&str> {
    let named = map.keys().any(|key| is_value_key(key));
    NAME_KEYS
        .iter()
        .find_map(|key| map.get(*key)?.as_str())
        .filter(|_| named)
}

/// Cached, because parsing a statement is slow, and masking puts the same hundreds in every config.
fn redact_rule(text: &str, key: &str, class: Class) -> String {
    const ENTRY_BYTES: usize = 100;
    /// `None` for a rule without secrets.
    static RULES: Memo<Option<String>> = Memo::new(4 << 20);
    let rule = Digest::of(
        "muster.rule.v1",
        &[text.as_bytes(), key.as_bytes(), &[class as u8]],
    );
    let redact = || Some(rules::redact(text, key, class)).filter(|it| it != text);
    RULES
        .get_or(rule, ENTRY_BYTES + text.len(), redact)
        .unwrap_or_else(|| text.to_owned())
}

fn is_value_key(key: &str) -> bool {
    matches!(key, "value" | "values" | "default_value" | "string_value")
}

/// `key`, or with its place behind it if another key was redacted to the same text.
fn free_key(taken: &Map, key: String) -> String {
    let numbered = (taken.len() + 1..).map(|number| format!("{key} ({number})"));
    std::iter::once(key.clone())
        .chain(numbered)
        .find(|key| !taken.contains_key(key))
        .unwrap_or(key)
}

fn redact_string(text: &str, class: Class) -> String {
    if class == Class::Secret {
        return hide::hide(text);
    }
    // Every pod reports its own address many times, and no rule reads a secret in one.
    if class == Class::Plain && is_numeric_address(text) {
        return text.to_owned();
    }
    settle(text, |text| {
        if text.contains('\n') {
            text::pass(text)
        } else {
            pass(text, class)
        }
    })
}

/// Such as `10.0.0.7:4317`.
fn is_numeric_address(text: &str) -> bool {
    (text.bytes()).all(|byte| byte.is_ascii_digit() || matches!(byte, b'.' | b':'))
}

/// One pass over one line.
fn pass(text: &str, class: Class) -> String {
    let opaque = hide::opaque(text);
    hide::replace(text, &opaque, find(&hide::mask(text, &opaque), class))
}

/// The secrets in one line of masked text.
fn find(masked: &str, class: Class) -> Vec<Range<usize>> {
    let mut found = shapes::find(masked, class == Class::Connection);
    found.extend(pairs::find(masked, pairs::Mode::Value));
    if shapes::is_secret_as_a_whole(masked, class) {
        found.push(0..masked.len());
    }
    found
}

/// Repeats `pass` until it finds nothing more, which makes redaction idempotent.
fn settle(text: &str, pass: impl Fn(&str) -> String) -> String {
    let mut settled = text.to_owned();
    for _ in 0..PASSES_MAX {
        let next = pass(&settled);
        if next == settled {
            return settled;
        }
        settled = next;
    }
    REDACTED.to_owned()
}

#[cfg(test)]
mod tests;
