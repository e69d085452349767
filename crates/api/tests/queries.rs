//! Nodes of this release and the previous one exchange queries during an upgrade. Delete a line from `queries.txt` once the
//! previous release neither sends its query nor requires its field.

#![cfg(debug_assertions)]

use std::collections::BTreeSet;

// Links every crate that registers a query.
use api as _;
use partition::client::wire::handlers;
use partition::client::wire::testing::{Schema, is_within};

const FROZEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/queries.txt");

#[test]
fn query_names_are_unique() {
    let mut names = BTreeSet::new();
    for name in handlers().map(|handler| handler.name) {
        assert!(names.insert(name), "{name} is registered twice");
    }
}

#[test]
fn queries_keep_their_wire_format() {
    let mut current = Schema::default();
    for schema in handlers().map(|handler| (handler.schema)()) {
        current.lines.extend(schema.lines);
        current.fields.extend(schema.fields);
    }
    let text = std::fs::read_to_string(FROZEN).unwrap();
    let frozen: BTreeSet<String> = text.lines().map(str::to_owned).collect();

    let removed: Vec<_> = frozen.difference(&current.lines).collect();
    assert!(
        removed.is_empty(),
        "the previous release may use {removed:#?}: restore them, with #[serde(rename)] if the Rust name has changed, or \
         delete their lines if it does not"
    );

    let is_frozen = |path: &str| frozen.iter().any(|line| is_within(line, path));
    let is_newly_required = |field: &&String| {
        let (parent, _) = field.rsplit_once('.').unwrap();
        is_frozen(parent)
            && !is_frozen(field)
            && !current.lines.contains(&format!("{field} optional"))
    };
    let required: Vec<_> = current.fields.iter().filter(is_newly_required).collect();
    assert!(
        required.is_empty(),
        "older nodes do not send {required:#?}: add #[serde(default)]"
    );

    let added: Vec<_> = current.lines.difference(&frozen).collect();
    if std::env::var_os("MUSTER_BLESS").is_some() {
        let text: String = current
            .lines
            .iter()
            .map(|line| format!("{line}\n"))
            .collect();
        std::fs::write(FROZEN, text).unwrap();
    } else {
        assert!(
            added.is_empty(),
            "older nodes ignore a new field, and fail on a new query or variant: if the callers of {added:#?} \
             allow for that, run this test with MUSTER_BLESS=1"
        );
    }
}
