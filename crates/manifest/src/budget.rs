//! `kind: Budget`.

use fleet::budget::Budget;
use fleet::waves::Size;
use otelconfig::value::Map;
use primitives::share::WHOLE;

use super::plan::size_text;
use super::reader::{Reader, join};
use super::scalar::size;
use state::control::BUDGET_KEY;

pub(super) fn budget(document: &Map, reader: &mut Reader) -> Option<Budget> {
    let keys = ["label", "size", "urgent"];
    let (metadata, spec) = reader.sections(document, &["name"], &keys)?;
    let name = reader.text(metadata, "metadata", "name")?;
    if name != BUDGET_KEY {
        reader.mistake(
            "metadata.name",
            format!("is `{name}`: there is one budget, name it `{BUDGET_KEY}`"),
        );
    }
    let default = Budget::default();
    let label = reader.optional(spec, "spec", "label");
    if label.as_ref().is_some_and(|label| label.trim().is_empty()) {
        reader.mistake("spec.label", format!("is empty: name the label whose values are failure domains, or leave it out for `{}`", default.label));
    }
    let budget = Budget {
        label: label.unwrap_or(default.label),
        size: share(spec, "size", reader).unwrap_or(default.size),
        urgent: share(spec, "urgent", reader).unwrap_or(default.urgent),
    };
    let lowered = match (budget.size, budget.urgent) {
        (Size::Count(size), Size::Count(urgent)) => urgent < size,
        (Size::Percent(size), Size::Percent(urgent)) => urgent < size,
        _ => false,
    };
    if lowered && reader.mistakes.is_empty() {
        reader.mistake(
            "spec.urgent",
            format!(
                "is {}, less than the {} of spec.size: it must be at least as large",
                size_text(budget.urgent),
                size_text(budget.size)
            ),
        );
    }
    Some(budget)
}

/// How much of a failure domain; none: it is not given.
fn share(spec: &Map, key: &str, reader: &mut Reader) -> Option<Size> {
    let value = spec.get(key)?;
    let share = size(value).filter(|size| match size {
        Size::Count(count) => *count > 0,
        Size::Percent(percent) => (1..=WHOLE).contains(percent),
    });
    if share.is_none() {
        reader.mistake(join("spec", key), "is not a valid share of a failure domain: use a count of at least 1, or more than 0 % and at most 100 %");
    }
    share
}
