//! Literal secrets in configs that operators wrote. These are stored as written and redacted when shown.

use super::keys::{Class, class_of};
use super::place::Place;
use super::{redact, walk};
use crate::diff::Change;
use crate::value::{Path, Segment, Value};

/// The paths of the values that redaction would change.
pub fn literal_secrets(config: &Value) -> Vec<Path> {
    let redacted = redact(config);
    if redacted == *config {
        return vec![];
    }
    let leaves = redacted.leaves().into_iter();
    leaves
        .filter(|(path, value)| config.get(path) != Some(value))
        .map(|(path, _)| path)
        .collect()
}

/// Redacts the values in the changes from `before` to `after`. A changed secret still shows as a change.
pub fn redact_changes(changes: &[Change], before: &Value, after: &Value) -> Vec<Change> {
    let (before, after) = (redact(before), redact(after));
    let redact_one = |change: &Change| {
        // The document is preferred because siblings matter, as in `{name: API_KEY, value: x}`.
        let side = |value: &Option<Value>, document: &Value| {
            let value = value.as_ref()?;
            let in_document = document.get(&change.path).cloned();
            Some(in_document.unwrap_or_else(|| walk(value, &Place::of(&change.path))))
        };
        Change {
            path: redact_path(&change.path),
            kind: change.kind,
            before: side(&change.before, &before),
            after: side(&change.after, &after),
        }
    };
    changes.iter().map(redact_one).collect()
}

/// Whether the setting at `path`, or the environment variable that fills it, is named like a secret.
pub(crate) fn expects_secret(path: &Path, variable: &str) -> bool {
    Place::of(path).class() == Class::Secret || class_of(variable) != Class::Plain
}

pub(crate) fn redact_path(path: &Path) -> Path {
    path.segments()
        .iter()
        .fold(Path::root(), |path, segment| match segment {
            Segment::Key(key) => path.key(&super::shapes::redact_key(key)),
            Segment::Index(index) => path.index(*index),
        })
}
