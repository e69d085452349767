//! A manifest as one file for a person to edit: keys in the manual's order, and configs as literal blocks.

use otelconfig::value::Value;

use super::document;
use crate::Manifest;

/// Keys that go before all others, in this order.
const FIRST: [&str; 9] = [
    "apiVersion",
    "kind",
    "metadata",
    "name",
    "precedence",
    "size",
    "after",
    "selector",
    "config",
];

/// YAML that parses to the same manifest, with every config byte for byte.
pub fn inline(manifest: &Manifest) -> String {
    let mut lines = lines(&document(manifest, None).1);
    lines.push(String::new());
    lines.join("\n")
}

fn lines(value: &Value) -> Vec<String> {
    match value {
        Value::Map(map) if !map.is_empty() => {
            let mut fields: Vec<_> = map.iter().collect();
            fields.sort_by_key(|(key, _)| {
                FIRST
                    .iter()
                    .position(|first| first == key)
                    .unwrap_or(FIRST.len())
            });
            fields
                .into_iter()
                .flat_map(|(key, value)| field(key, value))
                .collect()
        }
        Value::List(items) if items.iter().any(Value::is_container) => {
            let item = |item| {
                let mut lines = indented(lines(item));
                lines[0].replace_range(..1, "-");
                lines
            };
            items.iter().flat_map(item).collect()
        }
        flow => vec![flow.to_string()],
    }
}

fn field(key: &str, value: &Value) -> Vec<String> {
    let key = Value::from(key);
    if let Some((header, block)) = value.as_str().and_then(literal) {
        return [vec![format!("{key}: {header}")], block].concat();
    }
    let is_block = match value {
        Value::Map(map) => !map.is_empty(),
        Value::List(items) => items.iter().any(Value::is_container),
        _ => false,
    };
    match is_block {
        true => [vec![format!("{key}:")], indented(lines(value))].concat(),
        false => vec![format!("{key}: {value}")],
    }
}

/// The header and lines of a literal block. None where one would not read back the same, as with carriage returns.
fn literal(text: &str) -> Option<(&'static str, Vec<String>)> {
    let body = text.strip_suffix('\n').unwrap_or(text);
    let header = match (body == text, body.ends_with('\n')) {
        (true, _) => "|-",
        (false, false) => "|",
        (false, true) => "|+",
    };
    let block = indented(body.split('\n').map(str::to_owned).collect());
    let read = proto::yaml::parse(&format!("key: {header}\n{}\n", block.join("\n"))).ok()?;
    // Quoted text escapes control characters, which keeps them away from terminals.
    let is_printable = !text.contains(|c: char| c.is_control() && c != '\n' && c != '\t');
    (is_printable && text.contains('\n') && read.at(&["key"])?.as_str()? == text)
        .then_some((header, block))
}

fn indented(lines: Vec<String>) -> Vec<String> {
    let indent = |line: String| match line.is_empty() {
        true => line,
        false => format!("  {line}"),
    };
    lines.into_iter().map(indent).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;
    use crate::parse;

    fn read(yaml: &str) -> Manifest {
        parse("", yaml, &BTreeMap::new()).unwrap().remove(0)
    }

    fn family(config: &serde_json::Value) -> Manifest {
        let role = json!({"name": "a", "selector": "env in (x, \"y z\")", "config": config, "baseline": config});
        let policy = json!({"require": {"pipeline": "logs", "processor": "batch"}});
        let spec = json!({"precedence": -1, "approvals": 2, "identity": ["a"], "roles": [role], "policies": [policy]});
        read(&json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "f"}, "spec": spec}).to_string())
    }

    #[test]
    fn every_config_comes_back_byte_for_byte() {
        let bodies = [
            "a: 1\nb: 2\n",
            "a: 1",
            "a: 1\nb: 2",
            "a: 1\n\n\n",
            "  a: 1\n  b: 2\n",
            "\n\na: 1\n",
            "a: 1\r\nb: 2\r\n",
            "# é\ta\n---\na: 1  \n \n...\n",
            "\u{feff}a: 1\n",
            "a: \"\u{85}\u{2028}\"\n",
        ];
        for body in bodies {
            for config in [json!(body), json!({"": body, "b.yaml": body})] {
                let manifest = family(&config);
                assert_eq!(read(&inline(&manifest)), manifest, "{config}");
            }
        }
    }

    #[test]
    fn an_ordinary_config_is_a_literal_block() {
        let yaml = inline(&family(&json!("# why\na: 1\n")));
        assert!(yaml.starts_with("apiVersion: "), "{yaml}");
        assert!(
            yaml.contains("      config: |\n        # why\n        a: 1\n"),
            "{yaml}"
        );
    }

    #[test]
    fn a_plan_comes_back() {
        let plan = read(
            "{apiVersion: muster/v1, kind: Plan, metadata: {name: p}, spec: {onStop: hold, waves: \
             [{size: 1, soak: 1m, gate: {checks: [converged, {promql: \"up\\n== 1\"}]}}, {size: 2.5%}]}}",
        );
        assert_eq!(read(&inline(&plan)), plan);
    }
}
