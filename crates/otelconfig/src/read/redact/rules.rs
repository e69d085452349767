//! Redaction in rules that rewrite telemetry, such as OTTL statements.
//!
//! A masking rule names a secret without holding it: `replace_pattern(body, "token=\\w+", "token=xxx")`. So patterns and
//! placeholders stay. What has to be hidden becomes [`HIDDEN`], and never takes a quote with it.

use std::collections::BTreeSet;
use std::ops::Range;

use super::keys::{Class, Words, words};
use super::statement::{self, Literal, Parsed};
use super::{HIDDEN, REDACTED, find, hide, settle, text};
use crate::value::Value;
use itertools::Itertools;

/// Words that stand in for a secret, or frame one.
const PLACEHOLDERS: Words = Words(
    "redacted masked mask hidden removed scrubbed filtered sanitized sanitised censored obfuscated omitted \
    anonymized anonymised stripped replaced placeholder none null begin end private rsa",
);
/// From this many letters and digits on, a text with both is taken for a credential.
const MIXED_MIN: usize = 7;
/// The same for a single run of varied characters.
const RUN_MIN: usize = 16;
const DISTINCT_MIN: usize = 8;

/// What a text in a rule is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A regular expression or glob. A secret in it is hidden only where it is spelled out.
    Pattern,
    /// What a match becomes. Only a part that looks like a credential is hidden.
    Replacement,
    /// Redacted like any other text, but for placeholders.
    Text,
    /// The value of an attribute with a secret name: hidden as a whole if it looks like a credential.
    MaybeSecret,
    /// Hidden as a whole unless it is a placeholder.
    Secret,
}

impl Purpose {
    pub(super) fn of_key(key: &str, class: Class) -> Purpose {
        let words = words(key);
        let has = |wanted: &[&str]| words.iter().any(|word| wanted.contains(&word.as_str()));
        match class {
            Class::Secret => Purpose::Secret,
            _ if has(&["replacement", "replace"]) => Purpose::Replacement,
            _ if has(&["pattern", "patterns", "regex", "regexp"]) => Purpose::Pattern,
            _ => Purpose::Text,
        }
    }

    /// Whether a text that the general rules would hide has to be hidden here.
    fn hides(self, found: &str) -> bool {
        match self {
            _ if is_placeholder(found) => false,
            Purpose::Pattern => !is_regex(found) || is_credential(found),
            Purpose::Replacement => is_credential(found),
            Purpose::Text | Purpose::MaybeSecret | Purpose::Secret => true,
        }
    }
}

/// Redacts a string under `key` in a rule.
pub(super) fn redact(text: &str, key: &str, class: Class) -> String {
    let purpose = Purpose::of_key(key, class);
    settle(text, |text| {
        if purpose != Purpose::Text {
            return pass(text, purpose, class);
        }
        statement_pass(text).unwrap_or_else(|| match text.contains('\n') {
            true => match text::pass(text) {
                unchanged if unchanged == text => unchanged,
                hidden => hidden.replace(REDACTED, HIDDEN),
            },
            false => pass(text, purpose, class),
        })
    })
}

/// Redacts the key lists and patterns of the `redaction` processor, where only a spelled-out credential is secret.
pub(super) fn redact_list(rules: &Value) -> Value {
    match rules {
        Value::List(items) => Value::List(items.iter().map(redact_list).collect()),
        Value::String(text) => {
            settle(text, |text| pass(text, Purpose::Replacement, Class::Plain)).into()
        }
        other => other.clone(),
    }
}

/// One pass over a statement. `None` if the text is not one.
pub(super) fn statement_pass(text: &str) -> Option<String> {
    let opaque = hide::opaque(text);
    let masked = hide::mask(text, &opaque);
    let Parsed::Statement(literals) = statement::parse(&masked) else {
        return None;
    };
    let in_literal = |(content, purpose): Literal| {
        let literal = &masked[content.clone()];
        // Half of an escape sequence would turn the quote behind it into text, or text into a quote.
        let whole = move |at: usize| content.start + at - usize::from(is_escaped(literal, at));
        let found = secrets(literal, purpose, Class::Plain).into_iter();
        found.map(move |range| whole(range.start)..whole(range.end))
    };
    let found = literals.into_iter().flat_map(in_literal).collect();
    Some(hide::replace_with(HIDDEN, text, &opaque, found))
}

/// Whether a redaction mark has taken a statement's closing quote or bracket with it, as earlier releases could.
pub(super) fn is_cut(text: &str) -> bool {
    let masked = hide::mask(text, &hide::opaque(text));
    text.contains(REDACTED) && statement::parse(&masked) == Parsed::Unbalanced
}

fn pass(text: &str, purpose: Purpose, class: Class) -> String {
    let opaque = hide::opaque(text);
    let found = secrets(&hide::mask(text, &opaque), purpose, class);
    hide::replace_with(HIDDEN, text, &opaque, found)
}

fn secrets(masked: &str, purpose: Purpose, class: Class) -> Vec<Range<usize>> {
    let mut found = find(masked, class);
    if purpose == Purpose::Secret || purpose == Purpose::MaybeSecret && is_credential(masked) {
        found.push(0..masked.len());
    }
    found.retain(|range| {
        masked
            .get(range.clone())
            .is_some_and(|found| purpose.hides(found))
    });
    found
}

fn is_escaped(text: &str, at: usize) -> bool {
    let before = &text[..at];
    !(before.len() - before.trim_end_matches('\\').len()).is_multiple_of(2)
}

/// The words of a text that could be part of a secret: no placeholders, schemes or group references such as `$1`.
fn telling(text: &str) -> impl Iterator<Item = &str> {
    let is_filler = |word: &str| {
        let word = word.to_lowercase();
        let repeats = |letter| {
            word.chars().skip(1).all(|c| c == letter)
                && word.starts_with(|c: char| c == letter || c.is_ascii_digit())
        };
        word.is_empty()
            || repeats('x')
            || repeats('0')
            || PLACEHOLDERS.contains(&word)
            || hide::is_scheme(&word)
    };
    text.split(|c: char| !c.is_alphanumeric())
        .filter(move |word| !is_filler(word))
}

fn is_placeholder(text: &str) -> bool {
    telling(text).next().is_none()
}

fn is_regex(text: &str) -> bool {
    let mut escaped = text.split('\\').skip(1);
    text.contains(['[', '(', '{', '*', '?', '|'])
        || text.contains(".+")
        || escaped.any(|rest| rest.starts_with(['S', 's', 'W', 'w', 'D', 'd', 'p']))
}

fn is_credential(text: &str) -> bool {
    let literal = without_classes(text);
    let is_varied = |run: &str| {
        run.len() >= RUN_MIN && run.chars().collect::<BTreeSet<_>>().len() >= DISTINCT_MIN
    };
    let is_mixed = |text: &str| {
        text.len() >= MIXED_MIN
            && text.contains(|c: char| c.is_ascii_digit())
            && text.contains(char::is_alphabetic)
    };
    // A text that says it is a mask, such as `masked-by-rule-12`, needs a credential in one piece.
    let lower = literal.to_lowercase();
    let markers = PLACEHOLDERS
        .0
        .split(' ')
        .filter(|word| word.ends_with("ed"));
    let rest = markers
        .chain(["hidden", "xxxx"])
        .fold(lower.clone(), |rest, word| rest.replace(word, " "));
    if rest != lower {
        return telling(&rest).any(is_mixed);
    }
    is_mixed(&telling(&literal).collect::<String>()) || telling(&literal).any(is_varied)
}

/// The text without `[classes]`, `{counts}` and `<names>`.
fn without_classes(text: &str) -> String {
    let mut kept = text.to_owned();
    for (open, close) in [('[', ']'), ('{', '}'), ('<', '>')] {
        let mut parts = kept.split(open);
        let first = parts.next().unwrap_or_default();
        let rest = parts.map(|part| part.split_once(close).map_or(part, |(_, behind)| behind));
        kept = std::iter::once(first).chain(rest).join(" ");
    }
    kept
}

#[cfg(test)]
mod tests;
