//! Finds the string literals of an OTTL statement or condition, and what each is for.

use std::ops::Range;

use super::keys::{Class, class_of};
use super::rules::Purpose;

/// Functions that take a pattern, with its position. Those named `replace_*` take the replacement next.
const PATTERN_ARGUMENTS: [(&str, usize); 9] = [
    ("replace_pattern", 1),
    ("replace_all_patterns", 2),
    ("replace_match", 1),
    ("replace_all_matches", 1),
    ("delete_matching_keys", 1),
    ("keep_matching_keys", 1),
    ("IsMatch", 1),
    ("ExtractPatterns", 1),
    ("ExtractGrokPatterns", 1),
];

/// Deeper nesting is not taken for a statement.
const DEPTH_MAX: usize = 64;

/// A string literal: the text between its quotes, and its purpose.
pub(super) type Literal = (Range<usize>, Purpose);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Parsed {
    Statement(Vec<Literal>),
    /// It begins as a statement, but a quote or bracket is not closed.
    Unbalanced,
    Other,
}

/// An open bracket.
struct Frame<'a> {
    closer: u8,
    /// The function whose arguments these are; empty for other brackets.
    function: &'a str,
    position: usize,
    /// The name of the current argument, if it has one.
    name: &'a str,
    /// The purpose of the argument that contains this bracket.
    outer: Purpose,
}

impl<'a> Frame<'a> {
    /// The frame that `bracket` opens after the text `before`.
    fn open(bracket: u8, before: &'a str, outer: Purpose) -> Self {
        let (closer, function) = match bracket {
            b'(' => (b')', last_word(before)),
            b'[' => (b']', ""),
            _ => (b'}', ""),
        };
        Frame {
            closer,
            function,
            position: 0,
            name: "",
            outer,
        }
    }

    fn purpose(&self) -> Purpose {
        let known = PATTERN_ARGUMENTS
            .iter()
            .find(|(name, _)| *name == self.function);
        let replaces = self.function.starts_with("replace_");
        match (known, self.name) {
            (Some((_, at)), "") if self.position == *at => Purpose::Pattern,
            (Some((_, at)), "") if self.position > *at && replaces => Purpose::Replacement,
            (_, "") => self.outer,
            (_, name) => Purpose::of_key(name, class_of(name)),
        }
    }
}

/// Whether the text begins with a call that masks or sets a value.
pub(super) fn is_rule(text: &str) -> bool {
    let function = text.split_once('(').map_or("", |(function, _)| function);
    ["set", "merge_maps"].contains(&function)
        || PATTERN_ARGUMENTS.iter().any(|(name, _)| *name == function)
}

/// `text` has its references masked. Only brackets, quotes and separators are checked, not the grammar.
pub(super) fn parse(text: &str) -> Parsed {
    let mut frames: Vec<Frame<'_>> = Vec::new();
    let mut literals: Vec<Literal> = Vec::new();
    let (mut at, mut is_expression) = (0, false);
    while let Some(&byte) = text.as_bytes().get(at) {
        let purpose = frames.last().map_or(Purpose::Text, Frame::purpose);
        match byte {
            b'"' => {
                let end = at + 1 + super::pairs::closing(&text[at + 1..], "\"");
                if end == text.len() {
                    return unbalanced(is_expression);
                }
                let is_set = frames.last().is_some_and(|frame| frame.function == "set");
                let purpose = match purpose {
                    Purpose::Text if last_word(text[..at].trim_end()) == "matches" => {
                        is_expression = true;
                        Purpose::Pattern
                    }
                    Purpose::Text => by_neighbour(&text[..at], literals.last(), is_set),
                    other => other,
                };
                literals.push((at + 1..end, purpose));
                at = end;
            }
            b'(' | b'[' | b'{' if frames.len() < DEPTH_MAX => {
                let frame = Frame::open(byte, &text[..at], purpose);
                is_expression |= !frame.function.is_empty();
                frames.push(frame);
            }
            b')' | b']' | b'}' if frames.pop().is_none_or(|frame| frame.closer != byte) => {
                return unbalanced(is_expression);
            }
            b',' if let Some(frame) = frames.last_mut() => {
                (frame.position, frame.name) = (frame.position + 1, "");
            }
            b'=' | b'!' | b'<' | b'>' if text[at + 1..].starts_with('=') => {
                is_expression = true;
                at += 1;
            }
            b'=' if let Some(frame) = frames.last_mut() => {
                frame.name = last_word(text[..at].trim_end());
                if is_unquoted_secret(frame.name, &text[at + 1..]) {
                    return Parsed::Other;
                }
            }
            b':' if frames.last().is_some_and(|frame| frame.closer == b'}')
                && text[..at].trim_end().ends_with('"') => {}
            b'(' | b'[' | b'{' | b'=' | b':' | b'#' | b';' | b'@' | b'\\' | b'`' => {
                return Parsed::Other;
            }
            _ => {}
        }
        at += 1;
    }
    match (is_expression, frames.is_empty()) {
        (true, true) => Parsed::Statement(literals),
        _ => unbalanced(is_expression),
    }
}

fn unbalanced(is_expression: bool) -> Parsed {
    match is_expression {
        true => Parsed::Unbalanced,
        false => Parsed::Other,
    }
}

/// A secret without quotes is not OTTL, and would not be hidden as a literal.
fn is_unquoted_secret(name: &str, value: &str) -> bool {
    let starts = ['"', char::from(super::hide::MASK)];
    !value.trim_start().starts_with(starts) && class_of(name) == Class::Secret
}

/// The purpose of the literal that follows `before`, given the literal before it: `{"token": "x"}`,
/// `set(attributes["token"], "x")` or `attributes["token"] == "x"`.
fn by_neighbour(before: &str, previous: Option<&Literal>, is_set: bool) -> Purpose {
    let previous = previous.filter(|(key, _)| class_of(&before[key.clone()]) == Class::Secret);
    let Some((key, _)) = previous else {
        return Purpose::Text;
    };
    match before[key.end + 1..]
        .replace(char::is_whitespace, "")
        .as_str()
    {
        ":" => Purpose::Secret,
        "]," if is_set => Purpose::MaybeSecret,
        "]==" | "]!=" => Purpose::MaybeSecret,
        _ => Purpose::Text,
    }
}

fn last_word(text: &str) -> &str {
    let start = text.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    &text[start.len()..]
}
