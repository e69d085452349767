//! Writes YAML for people. The bytes of `proto::yaml::to_yaml` are hashed, so its style cannot improve.

use otelconfig::value::Value;

/// A longer list gets a line for each item.
const FLOW_BYTES_MAX: usize = 90;

/// `value` is a map.
pub fn document(value: &Value) -> String {
    entries(value, 0)
}

pub fn entry(key: &str, value: &Value, indent: usize) -> String {
    let head = format!("{}{}:", " ".repeat(indent), Value::from(key));
    match value {
        Value::Map(map) if !map.is_empty() => format!("{head}\n{}", entries(value, indent + 2)),
        Value::List(items)
            if items.iter().any(Value::is_container)
                || value.to_string().len() > FLOW_BYTES_MAX =>
        {
            format!(
                "{head}\n{}",
                String::from_iter(items.iter().map(|it| item(it, indent + 2)))
            )
        }
        Value::String(text) if fits_literal(text) => {
            format!("{head} {}", literal(text, indent + 2))
        }
        _ => format!("{head} {value}\n"),
    }
}

pub(super) fn json(value: &Value) -> String {
    format!("{:#}\n", to_json(value))
}

pub fn to_json(value: &Value) -> serde_json::Value {
    match value {
        Value::Null => serde_json::Value::Null,
        Value::Bool(it) => (*it).into(),
        Value::Int(it) => (*it).into(),
        Value::Float(it) => it.get().into(),
        Value::String(it) => it.as_str().into(),
        Value::List(items) => items.iter().map(to_json).collect(),
        Value::Map(map) => map.iter().map(|(key, it)| (key, to_json(it))).collect(),
    }
}

fn entries(map: &Value, indent: usize) -> String {
    let mut all = Vec::from_iter(map.as_map().into_iter().flatten());
    all.sort_by_key(|(key, it)| {
        (
            *key != "name",
            *key != "selector" || it.is_container(),
            *key != "follows",
        )
    });
    all.iter().map(|(key, it)| entry(key, it, indent)).collect()
}

pub(super) fn item(value: &Value, indent: usize) -> String {
    let dash = " ".repeat(indent) + "- ";
    match entries(value, dash.len()).get(dash.len()..) {
        Some(map) => dash + map,
        None => format!("{dash}{value}\n"),
    }
}

fn fits_literal(text: &str) -> bool {
    let needs_escape = |c: char| {
        c.is_control() && c != '\n' && c != '\t' || "\u{2028}\u{2029}\u{feff}".contains(c)
    };
    text.trim().contains('\n') && !text.contains(needs_escape)
}

fn literal(text: &str, indent: usize) -> String {
    let is_indented = text.trim_start_matches('\n').starts_with([' ', '\t']);
    let chomping = match text.len() - text.trim_end_matches('\n').len() {
        0 => "-",
        1 => "",
        _ => "+",
    };
    let lines = indented(text, indent);
    format!("|{}{chomping}\n{lines}", if is_indented { "2" } else { "" })
}

pub(super) fn indented(text: &str, indent: usize) -> String {
    let line = |it: &str| {
        format!(
            "{}{it}\n",
            " ".repeat(if it.is_empty() { 0 } else { indent })
        )
    };
    text.lines().map(line).collect()
}
