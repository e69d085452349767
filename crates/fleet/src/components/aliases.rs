//! Component types that upstream renamed to `lower_snake_case`. Newer builds accept both names.
//!
//! The renames only insert underscores (`httpcheck` to `http_check`), except for the `otlp` exporter.

use super::Kind;

/// The same text for every name of one type.
pub(crate) fn canonical(kind: Kind, name: &str) -> String {
    match (kind, name) {
        (Kind::Exporter, "otlp") => "otlpgrpc".to_owned(),
        _ => name.replace('_', ""),
    }
}

/// Whether `old` can be the deprecated name of `new`.
pub(super) fn is_renamed(kind: Kind, old: &str, new: &str) -> bool {
    old.len() < new.len()
        && old.bytes().next() == new.bytes().next()
        && canonical(kind, old) == canonical(kind, new)
}
