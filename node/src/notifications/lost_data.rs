//! Finds the roles whose agents lose data. Nothing here comes from a collector's log.

use primitives::wording::plural;
use serde_json::json;

use super::event::{Condition, key, one_line};
use crate::local::Node;
use crate::usage::errors::Losing;

/// One for each role, so that neither a replaced pod nor a spreading failure announces anything more.
pub(super) fn conditions(node: &Node) -> Vec<Condition> {
    let roles = node.losing_data().into_iter();
    roles.map(|(owner, it)| condition(&owner, &it)).collect()
}

fn condition(owner: &str, losing: &Losing) -> Condition {
    let (family, role) = owner.split_once('/').unwrap_or_default();
    let examples: Vec<String> = losing.examples.iter().map(|it| one_line(it)).collect();
    Condition {
        key: key(&[owner]),
        text: format!(
            "{}: {} failing to deliver data, such as {}",
            if owner.is_empty() { "no family" } else { owner },
            plural(losing.agents, "agent"),
            examples.join(", ")
        ),
        data: json!({"family": family, "role": role, "agents": losing.agents, "examples": examples}),
    }
}
