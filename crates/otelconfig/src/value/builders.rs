//! Builds the documents of tests. `fleet` includes this file too, since neither crate has a YAML library.

use super::{Map, Value};

pub(crate) fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    Value::Map(
        entries
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .collect(),
    )
}

pub(crate) fn list<const N: usize>(items: [Value; N]) -> Value {
    Value::List(items.into())
}

/// A list of strings.
pub(crate) fn names<const N: usize>(items: [&str; N]) -> Value {
    Value::List(items.into_iter().map(Value::from).collect())
}

/// Reads flow YAML of the plainest kind, for documents that are too large for the builders: `{a: 1, b: ["x", y]}`.
/// Bare words are strings unless they are integers, `true`, `false` or `null`; quoted text knows `\n`, `\"`, `\\`.
pub(crate) fn flow(text: &str) -> Value {
    let mut rest = text;
    let value = flow_value(&mut rest);
    assert_eq!(rest.trim(), "", "unread");
    value
}

fn flow_value(rest: &mut &str) -> Value {
    *rest = rest.trim_start();
    match rest.chars().next() {
        Some('{') => {
            let mut map = Map::new();
            flow_items(rest, '}', |rest| {
                let key = flow_text(rest);
                *rest = rest.trim_start().strip_prefix(':').unwrap();
                map.insert(key, flow_value(rest));
            });
            Value::Map(map)
        }
        Some('[') => {
            let mut list = Vec::new();
            flow_items(rest, ']', |rest| list.push(flow_value(rest)));
            Value::List(list)
        }
        Some('"') => Value::String(flow_text(rest)),
        _ => match flow_text(rest).as_str() {
            "null" | "" => Value::Null,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            word => word.parse().map_or_else(|_| word.into(), Value::Int),
        },
    }
}

fn flow_items(rest: &mut &str, close: char, mut item: impl FnMut(&mut &str)) {
    *rest = &rest[1..];
    loop {
        *rest = rest.trim_start_matches([' ', '\n', ',']);
        if let Some(behind) = rest.strip_prefix(close) {
            *rest = behind;
            return;
        }
        item(rest);
    }
}

fn flow_text(rest: &mut &str) -> String {
    *rest = rest.trim_start();
    if let Some(inner) = rest.strip_prefix('"') {
        let mut end = inner.find('"').unwrap();
        while inner[..end].ends_with('\\') {
            end += 1 + inner[end + 1..].find('"').unwrap();
        }
        *rest = &inner[end + 1..];
        return inner[..end]
            .replace("\\n", "\n")
            .replace("\\\"", "\"")
            .replace("\\\\", "\\");
    }
    let end = rest
        .char_indices()
        .find(|(at, c)| ",]}".contains(*c) || *c == ':' && rest[at + 1..].starts_with([' ', '\n']));
    let (text, behind) = rest.split_at(end.map_or(rest.len(), |(at, _)| at));
    *rest = behind;
    text.trim().to_owned()
}
