//! Finds the roles whose agents lose data, have a backlog or have a stopped source. No text here comes from a collector's log.

use primitives::wording::plural;
use proto::api::DeliveryEvent;
use proto::api::event::Data;

use super::event::{Condition, key, one_line};
use crate::local::Node;
use crate::usage::delivery::{Affected, ByRole};

pub(super) fn lost_data(node: &Node) -> Vec<Condition> {
    by_role(node.losing_data(), "failing to deliver data")
}

pub(super) fn backlogs(node: &Node) -> Vec<Condition> {
    by_role(node.with_backlog(), "with a backlog")
}

/// One for each role, so that neither a replaced pod nor a spreading failure announces anything more.
fn by_role(roles: ByRole<Affected>, problem: &str) -> Vec<Condition> {
    let each =
        |(owner, agents): (&String, &Affected)| condition(key(&[owner]), owner, problem, agents);
    roles.iter().map(each).collect()
}

/// One for each receiver of a role, since a source can stay stopped for long and must not hide the next.
pub(super) fn stopped_sources(node: &Node) -> Vec<Condition> {
    let sources = node.stopped_sources().into_iter();
    let each = |((owner, component), agents): ((String, String), Affected)| {
        condition(
            key(&[&owner, &component]),
            &owner,
            "with a stopped source",
            &agents,
        )
    };
    sources.map(each).collect()
}

fn condition(key: u64, owner: &str, problem: &str, affected: &Affected) -> Condition {
    let (family, role) = owner.split_once('/').unwrap_or_default();
    let examples: Vec<String> = affected.examples.iter().map(|it| one_line(it)).collect();
    let detail = one_line(&affected.detail);
    let on_first = match examples.first() {
        Some(first) if !detail.is_empty() => format!(". On {first}, {detail}"),
        _ => String::new(),
    };

    Condition {
        key,
        text: format!(
            "{}: {} {problem}, such as {}{on_first}",
            if owner.is_empty() { "no family" } else { owner },
            plural(affected.agents, "agent"),
            examples.join(", ")
        ),
        data: Data::Delivery(DeliveryEvent {
            family: family.to_owned(),
            role: role.to_owned(),
            agents: affected.agents,
            examples,
            component: one_line(&affected.component),
            detail,
        }),
    }
}
