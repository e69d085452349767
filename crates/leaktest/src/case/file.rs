//! Reads case files: YAML documents of `kind: Test`.

use otelconfig::value::{Map, Value};

use super::pattern::Pattern;
use super::{Case, Expectation};

const KIND: &str = "Test";

/// In one list.
const PATTERNS_MAX: usize = 100;

/// Whether every document is a case. A file that also has manifests is none, so that they are never skipped.
pub fn is_case_file(text: &str) -> bool {
    let is_case = |document: &Value| {
        let field = |key| document.at(&[key]).and_then(Value::as_str);
        // Other tools have a kind Test too.
        let is_foreign =
            field("apiVersion").is_some_and(|it| it.contains('.') && !it.contains("muster"));
        field("kind") == Some(KIND) && !is_foreign
    };
    documents(text).is_ok_and(|all| !all.is_empty() && all.iter().all(|(_, it)| is_case(it)))
}

/// # Errors
///
/// The first mistake of each document that has one.
pub fn parse_cases(text: &str) -> Result<Vec<Case>, Vec<String>> {
    let (mut cases, mut mistakes) = (vec![], vec![]);
    for (number, document) in documents(text).map_err(|error| vec![error.to_string()])? {
        match case(&document) {
            Ok(case) => cases.push(case),
            Err(mistake) => mistakes.push(format!("document {number}: {mistake}")),
        }
    }
    if mistakes.is_empty() {
        Ok(cases)
    } else {
        Err(mistakes)
    }
}

/// Those that are not empty, numbered from 1.
fn documents(text: &str) -> Result<Vec<(usize, Value)>, proto::yaml::Error> {
    let all = proto::yaml::parse_all(text)?;
    Ok((1..).zip(all).filter(|(_, it)| !it.is_null()).collect())
}

fn case(document: &Value) -> Result<Case, String> {
    let top = map(
        document,
        "the document",
        &["apiVersion", "kind", "metadata", "spec"],
    )?;
    for (key, expected) in [("apiVersion", "muster/v1"), ("kind", KIND)] {
        if top.get(key).and_then(Value::as_str) != Some(expected) {
            return Err(format!("{key} must be `{expected}`"));
        }
    }
    let metadata = map(
        required(top, "metadata")?,
        "metadata",
        &["name", "labels", "annotations"],
    )?;
    let keys = [
        "family",
        "role",
        "row",
        "receiver",
        "inputFile",
        "exporters",
    ];
    let spec = map(required(top, "spec")?, "spec", &keys)?;
    let optional = |key, at| spec.contains_key(key).then(|| text(spec, at)).transpose();
    let exporters = required(spec, "spec.exporters")?
        .as_map()
        .filter(|it| !it.is_empty());
    let exporters = exporters.ok_or(
        "spec.exporters checks nothing: expected a map from exporter IDs to what they receive",
    )?;
    Ok(Case {
        name: text(metadata, "metadata.name")?,
        family: text(spec, "spec.family")?,
        role: text(spec, "spec.role")?,
        row: optional("row", "spec.row")?,
        receiver: optional("receiver", "spec.receiver")?,
        input_file: text(spec, "spec.inputFile")?,
        expectations: exporters
            .iter()
            .map(|(id, it)| expectation(id, it))
            .collect::<Result<_, _>>()?,
    })
}

fn expectation(exporter: &str, value: &Value) -> Result<Expectation, String> {
    let at = format!("spec.exporters.{exporter}");
    if value.is_null() || value.as_map().is_some_and(Map::is_empty) {
        return Err(format!(
            "{at} checks nothing: add records, receives or neverReceives"
        ));
    }
    let fields = map(value, &at, &["records", "receives", "neverReceives"])?;
    let records = |value: &Value| {
        let number = match value {
            Value::Int(number) => usize::try_from(*number).ok(),
            Value::String(text) => text.parse().ok(),
            _ => None,
        };
        number.ok_or_else(|| format!("{at}.records is {value}: expected a number of records"))
    };
    let patterns = |key: &str| match fields.get(key) {
        None => Ok(vec![]),
        Some(Value::List(list)) if (1..=PATTERNS_MAX).contains(&list.len()) => {
            let numbered = list.iter().enumerate();
            numbered
                .map(|(n, it)| Pattern::parse(it, &format!("{at}.{key}[{n}]")))
                .collect()
        }
        Some(_) => Err(format!(
            "{at}.{key} must be a list of 1 to {PATTERNS_MAX} patterns, such as [{{contains: TEXT}}]"
        )),
    };
    Ok(Expectation {
        exporter: exporter.to_owned(),
        records: fields.get("records").map(records).transpose()?,
        receives: patterns("receives")?,
        never_receives: patterns("neverReceives")?,
    })
}

/// The value as a map that has no other keys than these.
pub(super) fn map<'v>(value: &'v Value, at: &str, keys: &[&str]) -> Result<&'v Map, String> {
    let valid = keys.join(", ");
    let map = value.as_map();
    let map = map.ok_or_else(|| {
        format!(
            "{at} is {}: expected a map with keys from {valid}",
            value.kind()
        )
    })?;
    match map.keys().find(|key| !keys.contains(&key.as_str())) {
        Some(key) => Err(format!(
            "{at} has an unknown key `{key}`: valid keys are {valid}"
        )),
        None => Ok(map),
    }
}

/// The last part of `path` is the key.
fn required<'v>(map: &'v Map, path: &str) -> Result<&'v Value, String> {
    let key = path.rsplit('.').next().unwrap_or(path);
    map.get(key).ok_or_else(|| format!("{path} is missing"))
}

/// A number is refused, because row `010` would be read as row `8`.
fn text(map: &Map, path: &str) -> Result<String, String> {
    match required(map, path)? {
        Value::String(text) if !text.is_empty() => Ok(text.clone()),
        Value::String(_) | Value::Null => Err(format!("{path} is empty")),
        other => Err(format!(
            "{path} is {}: expected a string; put a number in quotes",
            other.kind()
        )),
    }
}
