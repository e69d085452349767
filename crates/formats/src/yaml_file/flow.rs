//! Edits a list or map in flow style, so that the entries which stay keep their spelling, order and spaces.

use itertools::Itertools;
use otelconfig::value::Value;

/// A longer collection is written again, because finding its entries is quadratic.
pub(super) const ITEMS_MAX: usize = 256;

/// How a collection in flow style takes a new entry that is a map.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// It is written again in block style, which is easier to read.
    Block,
    /// It stays as it is, so that taking the entry out restores its text.
    Flow,
    Json,
}

impl Style {
    fn write(self, value: &Value) -> String {
        match (self, value) {
            (Style::Block | Style::Flow, _) => value.to_string(),
            // Spaced as entries that are added later, so that the order of edits does not show in the text.
            (Style::Json, Value::Map(map)) => {
                let entry = |(key, it): (&String, _)| {
                    format!("{}: {}", self.write(&Value::from(&**key)), self.write(it))
                };
                format!("{{{}}}", map.iter().map(entry).join(", "))
            }
            (Style::Json, Value::List(items)) => {
                format!("[{}]", items.iter().map(|it| self.write(it)).join(", "))
            }
            (Style::Json, _) => super::write::to_json(value).to_string(),
        }
    }
}

/// `text` begins with `old` in flow style. `None` if it does not, or if the change is too large for that style.
pub(super) fn edit(text: &str, old: &Value, new: &Value, style: Style) -> Option<String> {
    let (pieces, end) = split(text)?;
    let head = pieces.first().map_or("", |it| space_before(it));
    let usual = pieces.get(1).map_or(" ", |it| space_before(it));
    let mut edited = text[..1].to_owned();
    for (at, (was_at, entry)) in entries(&pieces, old, new, style)?.into_iter().enumerate() {
        edited.extend(match (at, was_at) {
            (0, _) => ["", head, &entry],
            (_, None | Some(0)) => [",", usual, &entry],
            (_, Some(it)) => [",", space_before(pieces[it]), &entry],
        });
    }
    Some(edited + &text[end..])
}

/// The text of each new entry, with its index among the old ones.
fn entries(
    pieces: &[&str],
    old: &Value,
    new: &Value,
    style: Style,
) -> Option<Vec<(Option<usize>, String)>> {
    let mut all = vec![];
    match (old, new) {
        (Value::List(old), Value::List(new)) if old.len() == pieces.len() => {
            for item in new {
                all.push(match old.iter().position(|it| it == item) {
                    Some(at) => (Some(at), pieces[at].trim_start().to_owned()),
                    None if item.is_container() => return None,
                    None => (None, style.write(item)),
                });
            }
        }
        (Value::Map(old), Value::Map(new)) if old.len() == pieces.len() => {
            for (at, piece) in pieces.iter().map(|it| it.trim_start()).enumerate() {
                let (head, value) = after_key(piece)?;
                let key = head.trim_matches(['"', '\'', ':', ' ', '\n']);
                match (old.get(key)?, new.get(key)) {
                    (_, None) => {}
                    (old, Some(new)) if old == new => all.push((Some(at), piece.to_owned())),
                    (old, Some(new)) => {
                        all.push((Some(at), head.to_owned() + &edit(value, old, new, style)?))
                    }
                }
            }
            for (key, value) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
                if style == Style::Block && value.as_list()?.iter().any(Value::is_container) {
                    return None;
                }
                let [key, value] = [&Value::from(&**key), value].map(|it| style.write(it));
                all.push((None, format!("{key}: {value}")));
            }
        }
        _ => return None,
    }
    Some(all)
}

/// Splits an entry of a map where its value begins.
pub(super) fn after_key(entry: &str) -> Option<(&str, &str)> {
    let value = entry.split_once(':')?.1.trim_start();
    Some(entry.split_at(entry.len() - value.len()))
}

fn space_before(piece: &str) -> &str {
    &piece[..piece.len() - piece.trim_start().len()]
}

/// The entries, each with the space before it, and where the last one ends. `None` if there are comments between them.
fn split(text: &str) -> Option<(Vec<&str>, usize)> {
    let (mut pieces, mut start, mut end) = (vec![], 1, 1);
    let (mut depth, mut quote, mut is_escaped) = (0_usize, None, false);
    for (at, byte) in (1..).zip(text.strip_prefix(['[', '{'])?.bytes()) {
        match (quote, byte) {
            (Some(open), _) if open == byte && !is_escaped => quote = None,
            (Some(_), _) => {}
            (_, b'"' | b'\'') => quote = Some(byte),
            (_, b'#') => return None,
            (_, b'[' | b'{') => depth += 1,
            (_, b']' | b'}') if depth > 0 => depth -= 1,
            (_, b',' | b']' | b'}') if depth == 0 => {
                let piece = &text[start..at];
                if !piece.trim().is_empty() {
                    pieces.push(if byte == b',' {
                        piece
                    } else {
                        piece.trim_end()
                    });
                    end = start + piece.trim_end().len();
                }
                if byte != b',' {
                    return (pieces.len() <= ITEMS_MAX).then_some((pieces, end));
                }
                start = at + 1;
            }
            _ => {}
        }
        is_escaped = quote == Some(b'"') && byte == b'\\' && !is_escaped;
    }
    None
}
