//! Removes `${…}` references from a component's settings, so that the collector reads no variable, file or URL.

use otelconfig::value::Value;

/// Stands in for a reference that has no default.
const STAND_IN: &str = "unresolved";

/// The `redaction` processor refuses a shorter key. Its value has no effect on a result.
const HMAC_KEY_BYTES: usize = 64;

/// The settings with each reference replaced by its default or a stand-in. Sets `found` if there was a reference.
pub fn remove(value: &Value, found: &mut bool) -> Value {
    match value {
        Value::String(text) if text.contains('$') => scalar(text, found),
        Value::List(list) => Value::List(list.iter().map(|it| remove(it, found)).collect()),
        Value::Map(map) => {
            let entry = |(key, value): (&String, &Value)| match remove(value, found) {
                Value::String(text) if key == "hmac_key" && text.contains(STAND_IN) => {
                    (key.clone(), format!("{text:-<HMAC_KEY_BYTES$}").into())
                }
                value => (defuse(key), value),
            };
            Value::Map(map.iter().map(entry).collect())
        }
        other => other.clone(),
    }
}

fn scalar(text: &str, found: &mut bool) -> Value {
    let literal = literal(text, found);
    let is_whole = reference(text).is_some_and(|(_, rest)| rest.is_empty());
    // The collector gives the default of a whole value its YAML type.
    if is_whole
        && let Ok(typed @ (Value::Bool(_) | Value::Int(_) | Value::Float(_))) =
            proto::yaml::parse(&literal)
    {
        return typed;
    }
    Value::String(defuse(&literal).replace('$', "$$"))
}

/// The text that the component would see, with `$$` unescaped.
fn literal(mut text: &str, found: &mut bool) -> String {
    let mut out = String::new();
    while let Some(at) = text.find('$') {
        out.push_str(&text[..at]);
        text = &text[at..];
        if let Some((inner, rest)) = reference(text) {
            *found = true;
            out.push_str(
                inner
                    .split_once(":-")
                    .map_or(STAND_IN, |(_, default)| default),
            );
            text = rest;
        } else {
            out.push('$');
            text = text.strip_prefix("$$").unwrap_or(&text[1..]);
        }
    }
    out + text
}

/// Splits a text that starts with `${inner}` into `inner` and what follows.
fn reference(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix("${")?.split_once('}')
}

/// Breaks up every `${` except a regex group such as `${1}`. Some collector releases expand even an escaped reference.
fn defuse(text: &str) -> String {
    let mut parts = text.split("${");
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_name = part.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        out.push_str(if after_name.starts_with('}') {
            "${"
        } else {
            "$_{"
        });
        out.push_str(part);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_replaced_and_escapes_are_kept() {
        for (text, expected, has_reference) in [
            ("${file:secret.txt}", Value::from("unresolved"), true),
            ("a-${env:X}-${Y}", "a-unresolved-unresolved".into(), true),
            ("${env:X:-eu}", "eu".into(), true),
            ("${env:X:-true}", Value::Bool(true), true),
            ("${env:X:-${file:a}}", "$$_{file:a}".into(), true),
            ("$${env:X:-{file:a}}", "$$_{env:X:-{file:a}}".into(), false),
            ("${env:X:-$}{file:a}", "$$_{file:a}".into(), true),
            ("${file:a", "$$_{file:a".into(), false),
            ("^a$ $$1 $${2}", "^a$$ $$1 $${2}".into(), false),
        ] {
            let mut found = false;
            assert_eq!(remove(&text.into(), &mut found), expected, "{text}");
            assert_eq!(found, has_reference, "{text}");
        }
    }
}
