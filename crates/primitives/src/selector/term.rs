//! One term of a selector: a key and a test of its value.

use super::explain::Reason;
use super::{Facts, Pattern, Version};
use derive_more::Display;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Before a key: the term ignores what the agent reports.
pub(super) const LABEL_PREFIX: &str = "label:";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term {
    pub(super) key: String,
    pub(super) labels_only: bool,
    pub(super) test: Test,
}

/// What a term asks of the value. The `Not…` tests hold for an agent without the key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Test {
    Exists,
    Missing,
    Equal(String),
    NotEqual(String),
    /// Never empty.
    In(BTreeSet<String>),
    /// Never empty.
    NotIn(BTreeSet<String>),
    Version(Order, Version),
    Matches(Pattern),
    NotMatches(Pattern),
    /// The text of a selector that a newer release stored. Never holds.
    Unreadable(String),
}

/// How a version has to stand to the one in the term.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
pub enum Order {
    #[display("<")]
    Less,
    #[display("<=")]
    LessOrEqual,
    #[display(">")]
    Greater,
    #[display(">=")]
    GreaterOrEqual,
}

impl Term {
    pub fn key(&self) -> &str {
        &self.key
    }

    /// True for `label:key`, which ignores what the agent reports.
    pub fn labels_only(&self) -> bool {
        self.labels_only
    }

    pub fn test(&self) -> &Test {
        &self.test
    }

    pub(super) fn value<'f>(&self, facts: &'f (impl Facts + ?Sized)) -> Option<&'f str> {
        match self.labels_only {
            true => facts.label(&self.key),
            false => facts.get(&self.key),
        }
    }

    fn written_key(&self) -> String {
        let prefix = if self.labels_only { LABEL_PREFIX } else { "" };
        format!("{prefix}{}", self.key)
    }

    /// True if the term holds for an agent whose value of the key is `value`.
    pub fn holds(&self, value: Option<&str>) -> bool {
        match (&self.test, value) {
            (Test::Exists, value) => value.is_some(),
            (Test::Missing, value) => value.is_none(),
            (Test::Equal(wanted), value) => value == Some(wanted),
            (Test::NotEqual(unwanted), value) => value != Some(unwanted),
            (Test::In(wanted), value) => value.is_some_and(|value| wanted.contains(value)),
            (Test::NotIn(unwanted), value) => !value.is_some_and(|value| unwanted.contains(value)),
            (Test::Matches(pattern), value) => value.is_some_and(|value| pattern.matches(value)),
            (Test::NotMatches(pattern), value) => {
                !value.is_some_and(|value| pattern.matches(value))
            }
            (Test::Unreadable(_), _) => false,
            (Test::Version(order, bound), value) => value
                .and_then(Version::parse)
                .is_some_and(|version| order.holds(&version, bound)),
        }
    }

    /// True if `other` holds wherever this term does.
    pub(super) fn implies(&self, other: &Term) -> bool {
        if !self.decides_value_of(other) {
            return false;
        }
        let mut values = match &self.test {
            Test::Equal(value) => vec![Some(value.as_str())],
            Test::In(values) => values.iter().map(|value| Some(value.as_str())).collect(),
            Test::Missing => vec![None],
            // Which values they leave open is not known.
            _ => return self.test == other.test || (self.has_key() && other.test == Test::Exists),
        }
        .into_iter();
        values.all(|value| other.holds(value))
    }

    /// True if `other` fails wherever this term holds.
    pub(super) fn excludes(&self, other: &Term) -> bool {
        self.decides_value_of(other)
            && match (&self.test, &other.test) {
                (Test::Equal(value), _) => !other.holds(Some(value.as_str())),
                (Test::In(values), _) => !values.iter().any(|it| other.holds(Some(it.as_str()))),
                (Test::Missing, _) => other.has_key(),
                (Test::Matches(one), Test::NotMatches(other)) => one == other,
                (
                    Test::Version(Order::Less, below),
                    Test::Version(Order::GreaterOrEqual | Order::Greater, from),
                ) => below <= from,
                _ => false,
            }
    }

    /// A label hides the attribute of the same key, so a term that requires the label decides both.
    fn decides_value_of(&self, other: &Term) -> bool {
        self.key == other.key
            && (self.labels_only == other.labels_only || (self.labels_only && self.has_key()))
    }

    fn has_key(&self) -> bool {
        !self.holds(None)
    }

    pub(super) fn explain(&self, value: Option<&str>) -> Reason {
        let is_version = matches!(self.test, Test::Version(..));
        Reason {
            term: self.to_string(),
            holds: self.holds(value),
            key: self.written_key(),
            value: value.map(str::to_owned),
            not_a_version: is_version && value.is_some_and(|value| Version::parse(value).is_none()),
        }
    }
}

impl Order {
    fn holds(self, version: &Version, bound: &Version) -> bool {
        match self {
            Self::Less => version < bound,
            Self::LessOrEqual => version <= bound,
            Self::Greater => version > bound,
            Self::GreaterOrEqual => version >= bound,
        }
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = &self.written_key();
        match &self.test {
            Test::Exists => f.write_str(key),
            Test::Missing => write!(f, "!{key}"),
            Test::Equal(value) => write!(f, "{key} = {}", Shown(value)),
            Test::NotEqual(value) => write!(f, "{key} != {}", Shown(value)),
            Test::In(values) => write_set(f, key, "in", values),
            Test::NotIn(values) => write_set(f, key, "notin", values),
            Test::Version(order, bound) => write!(f, "{key} {order} {bound}"),
            Test::Matches(pattern) => write!(f, "{key} {}", pattern.text(false)),
            Test::NotMatches(pattern) => write!(f, "{key} {}", pattern.text(true)),
            Test::Unreadable(text) => f.write_str(text),
        }
    }
}

fn write_set(
    f: &mut fmt::Formatter<'_>,
    key: &str,
    word: &str,
    values: &BTreeSet<String>,
) -> fmt::Result {
    write!(f, "{key} {word} (")?;
    for (at, value) in values.iter().enumerate() {
        write!(f, "{}{}", if at == 0 { "" } else { ", " }, Shown(value))?;
    }
    f.write_str(")")
}

/// A value as it is written: bare where that is possible, else in quotes.
pub(super) struct Shown<'a>(pub(super) &'a str);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.0.is_empty() && self.0.chars().all(is_value_char) {
            return f.write_str(self.0);
        }
        Quoted(self.0).fmt(f)
    }
}

/// A value in double quotes.
pub(super) struct Quoted<'a>(pub(super) &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "\"{}\"",
            self.0.replace('\\', "\\\\").replace('"', "\\\"")
        )
    }
}

pub(super) fn is_key_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._/-".contains(c)
}

pub(super) fn is_value_char(c: char) -> bool {
    is_key_char(c) || ":@+".contains(c)
}
