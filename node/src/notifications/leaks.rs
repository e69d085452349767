//! Finds the matches that overlays should have masked.

use control::leaks::{Counts, Leaks};
use itertools::Itertools;
use otelconfig::add::overlay::qualified;
use otelconfig::add::sensitive::status::Status;
use otelconfig::judge::gaps::Cause;
use primitives::wording::{plural, thousands};
use proto::api::ViolationEvent;
use proto::api::event::Data;

use super::event::{Condition, key, one_line};
use crate::local::Node;

const EXAMPLES_MAX: usize = 3;

/// One for each overlay, family and set of patterns, so that replacing a pod announces nothing.
pub(super) fn conditions(node: &Node) -> Vec<Condition> {
    let mut conditions = vec![];
    for leaks in &node.scan_leaks().overlays {
        let families = leaks.report.families.iter();
        let leaking = families.filter(|(_, counts)| counts.agents(Status::is_violation) > 0);
        conditions.extend(leaking.map(|(family, counts)| condition(leaks, family, counts)));
    }
    conditions
}

fn condition(leaks: &Leaks, family: &str, counts: &Counts) -> Condition {
    let (rule, cause) = (qualified(&leaks.overlay.name), Cause::Leaking.name());
    let agents = leaks.report.agents.iter();
    let agents = agents.filter(|it| it.family == family && it.status.is_violation());
    let examples: Vec<String> = agents
        .take(EXAMPLES_MAX)
        .map(|it| one_line(&it.name))
        .collect();
    let patterns = counts.leaked_patterns.iter().join(", ");
    let matched = counts.leaked;
    let sample = counts
        .sample_percent
        .map(|it| format!(" in a sample of {it}%"));
    let detail = format!(
        "{} of {} matched {patterns}{}",
        thousands(matched),
        plural(counts.examined(), "examined record"),
        sample.unwrap_or_default()
    );
    let agents = counts.agents(Status::is_violation);
    Condition {
        key: key(&[&rule, family, &patterns]),
        text: format!(
            "{rule}: {} of {family} ({cause}): {detail}",
            plural(agents, "agent")
        ),
        data: Data::Violation(ViolationEvent {
            rule,
            cause: cause.to_owned(),
            family: family.to_owned(),
            agents,
            examples,
            detail,
        }),
    }
}
