//! Finds and replaces `${var:NAME}` in a parsed config. A value fills a scalar, so it cannot change the structure.
//!
//! Delivery hashes cover the result, so these rules are a stored format.

use std::ops::Range;

use super::Values;
use crate::value::{Float, Path, Value};

const OPENING: &str = "${var:";
const AS_STRING: &str = ":string";
const NAME_BYTES_MAX: usize = 63;

/// One use of a variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    pub name: String,
    /// Of the scalar that contains it.
    pub path: Path,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadReference {
    #[error("`{0}` has an invalid reference: write ${{var:NAME}} or ${{var:NAME:string}}")]
    Malformed(Path),
    #[error("`{0}` has a variable in a key: variables can only be used in values")]
    InKey(Path),
}

pub(crate) struct Placeholder<'t> {
    pub range: Range<usize>,
    pub name: &'t str,
    as_string: bool,
}

pub fn is_name(name: &str) -> bool {
    let is_inner = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(is_inner)
}

/// A cheap test that spares most configs from being parsed. It is also true for a comment or an escaped reference.
pub fn may_refer(text: &str) -> bool {
    text.contains(OPENING)
}

/// In document order.
pub fn references(config: &Value) -> Result<Vec<Reference>, BadReference> {
    let mut found = Vec::new();
    collect(config, &Path::root(), &mut found)?;
    Ok(found)
}

fn collect(node: &Value, path: &Path, found: &mut Vec<Reference>) -> Result<(), BadReference> {
    match node {
        Value::Map(map) => {
            map.iter()
                .try_for_each(|(key, item)| match placeholders(key, OPENING).next() {
                    Some(_) => Err(BadReference::InKey(path.key(key))),
                    None => collect(item, &path.key(key), found),
                })
        }
        Value::List(list) => {
            let mut items = list.iter().enumerate();
            items.try_for_each(|(index, item)| collect(item, &path.index(index), found))
        }
        Value::String(text) => placeholders(text, OPENING).try_for_each(|placeholder| {
            let placeholder = placeholder.ok_or_else(|| BadReference::Malformed(path.clone()))?;
            found.push(Reference {
                name: placeholder.name.to_owned(),
                path: path.clone(),
            });
            Ok(())
        }),
        _ => Ok(()),
    }
}

/// References to variables that `values` lacks stay as they are.
pub fn substitute(config: &Value, values: &Values) -> Value {
    match config {
        Value::Map(map) => {
            let entry = |(key, item): (&String, _)| (key.clone(), substitute(item, values));
            Value::Map(map.iter().map(entry).collect())
        }
        Value::List(list) => Value::List(list.iter().map(|it| substitute(it, values)).collect()),
        Value::String(text) => scalar(text, values),
        other => other.clone(),
    }
}

fn scalar(text: &str, values: &Values) -> Value {
    let (mut result, mut copied) = (String::new(), 0);
    for placeholder in placeholders(text, OPENING).flatten() {
        let Some(value) = values.get(placeholder.name) else {
            continue;
        };
        if placeholder.range == (0..text.len()) && !placeholder.as_string {
            return typed(value);
        }
        result.push_str(&text[copied..placeholder.range.start]);
        result.push_str(value);
        copied = placeholder.range.end;
    }
    Value::String(result + &text[copied..])
}

/// The collector refuses a string for a number or a boolean. A number that would be written differently, such as `007`
/// or `1.10`, stays a string.
fn typed(value: &str) -> Value {
    let is_decimal = value
        .chars()
        .all(|c| c.is_ascii_digit() || "-.".contains(c));
    let number = match value {
        // Spreadsheets write booleans in capitals.
        "true" | "True" | "TRUE" => return Value::Bool(true),
        "false" | "False" | "FALSE" => return Value::Bool(false),
        _ if !is_decimal => None,
        _ if value.contains('.') => value.parse().ok().map(|it| Value::Float(Float::new(it))),
        _ => value.parse().ok().map(Value::Int),
    };
    let exact = number.filter(|number| number.to_string() == value);
    exact.unwrap_or_else(|| value.into())
}

/// Yields `None` for a malformed reference. `$${var:x}` is skipped, because the collector reads `$$` as a literal `$`.
pub(crate) fn placeholders<'t>(
    text: &'t str,
    opening: &'static str,
) -> impl Iterator<Item = Option<Placeholder<'t>>> {
    let is_escaped = |start: usize| {
        let dollars = text[..start].bytes().rev().take_while(|byte| *byte == b'$');
        dollars.count() % 2 == 1
    };
    let starts = text.match_indices(opening).map(|(start, _)| start);
    starts
        .filter(move |start| !is_escaped(*start))
        .map(move |start| {
            let rest = &text[start + opening.len()..];
            let end = rest
                .find(['}', '$'])
                .filter(|end| rest[*end..].starts_with('}'))?;
            let name = rest[..end].strip_suffix(AS_STRING).unwrap_or(&rest[..end]);
            is_name(name).then_some(Placeholder {
                range: start..start + opening.len() + end + 1,
                as_string: name.len() < end,
                name,
            })
        })
}
