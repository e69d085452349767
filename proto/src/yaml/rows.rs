//! Reads the rows of a family's variables with every scalar as it is written, so that `007` and `1.10` stay what they are.

use std::collections::BTreeMap;

use otelconfig::value::Value;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{Budget, Error, Key, STORED, Size, options};

type Row = BTreeMap<Key, Option<String>>;
type Rows = BTreeMap<Key, Option<Row>>;

#[derive(Deserialize)]
struct Manifest {
    spec: Option<Spec>,
}

#[derive(Deserialize)]
struct Spec {
    variables: Option<Variables>,
}

#[derive(Deserialize)]
struct Variables {
    values: Option<Rows>,
    default: Option<Row>,
}

/// Like [`Budget::read_all`], but the values under `spec.variables` are strings. If the rows are not maps of scalars, they are
/// returned as that reads them, for the caller to refuse.
pub fn parse_manifests(text: &str, budget: &mut Budget) -> Result<(Vec<Value>, Size), Error> {
    let (mut documents, size) = budget.read_all(text)?;
    if documents
        .iter()
        .all(|it| it.at(&["spec", "variables"]).is_none())
    {
        return Ok((documents, size));
    }
    let written = typed::<Manifest>(text);
    let parsed = documents.iter_mut().filter(|it| !it.is_null());
    for (document, manifest) in parsed.zip(written) {
        let Some(Variables { values, default }) = manifest.spec.and_then(|it| it.variables) else {
            continue;
        };
        for (key, value) in [("values", values.map(rows)), ("default", default.map(row))] {
            if let Some((node, value)) = node_at(document, &["spec", "variables", key]).zip(value) {
                *node = value;
            }
        }
    }
    Ok((documents, size))
}

/// Like [`Budget::read`] for a map of rows, whose values are read as in [`parse_manifests`].
pub fn parse_rows(text: &str, budget: &mut Budget) -> Result<Value, Error> {
    let (parsed, _) = budget.read(text)?;
    Ok(typed(text).pop().map_or(parsed, rows))
}

/// The documents that are not empty, or none if one has another shape.
fn typed<T: DeserializeOwned>(text: &str) -> Vec<T> {
    let documents = serde_saphyr::from_multiple_with_options::<Option<T>>(text, options(STORED));
    documents.into_iter().flatten().flatten().collect()
}

fn rows(rows: Rows) -> Value {
    let entry = |(Key(key), values): (Key, Option<Row>)| (key, values.map_or(Value::Null, row));
    Value::Map(rows.into_iter().map(entry).collect())
}

fn row(row: Row) -> Value {
    let entry =
        |(Key(name), text): (Key, Option<String>)| (name, text.map_or(Value::Null, Value::String));
    Value::Map(row.into_iter().map(entry).collect())
}

fn node_at<'v>(document: &'v mut Value, keys: &[&str]) -> Option<&'v mut Value> {
    keys.iter().try_fold(document, |node, key| match node {
        Value::Map(map) => map.get_mut(*key),
        _ => None,
    })
}
