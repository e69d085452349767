//! What an edit does to records.

use proto::api;

use crate::render::text::{clean, plural};

pub const TITLE: &str = "Records";

const GENERATED: &str = "Real content was not checked: pass a log or OTLP JSON with --sample FILE. `muster diff` also reads `spec.samples`";

/// One line for each change, with its example below it. Empty if the edit cannot change a record.
pub fn changes(review: &api::ReviewContentResponse) -> String {
    let kind = if review.generated {
        "generated record"
    } else {
        "sample record"
    };
    let mut text = String::new();
    for role in &review.roles {
        let name = match role.row.as_str() {
            "" => clean(&role.role),
            row => clean(&format!("{}, row {row}", role.role)),
        };
        if role.changes.is_empty() {
            text += &format!("{name}: no change in {}\n", plural(role.records, kind));
        }

        for change in &role.changes {
            text += &format!("{name}: {}\n", clean(&change.summary));
            if !change.example.is_empty() {
                text += &format!("  e.g. {}\n", clean(&change.example));
            }
        }
        if role.more_changes > 0 {
            text += &format!("{name}: and {}\n", plural(role.more_changes, "more change"));
        }
    }

    for why in &review.not_checked {
        text += &format!("Not checked. {}\n", clean(why));
    }
    if review.generated {
        text += &format!("These records are generated. {GENERATED}\n");
    }
    text
}
