//! Literal secrets in configs that operators wrote. These are stored as written and redacted when shown.

use super::keys::{Class, class_of};
use super::place::Place;
use super::{redact, walk};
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

/// Redacts a value that would be at this path of a config.
pub(crate) fn redact_at(path: &Path, value: &Value) -> Value {
    walk(value, &Place::of(path))
}
