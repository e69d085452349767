//! Add-ons in a preview, on an agent and in a role.

use proto::api;

use crate::render::text::{clean, indent, plural, thousands};

pub fn of_preview(addons: &[api::AddonPreview]) -> String {
    let line = |it: &api::AddonPreview| {
        let changed = match it.changed {
            0 => String::new(),
            agents => format!(" (new or changed for {})", thousands(agents)),
        };
        format!(
            "{}/{}: {} with {}{changed}\n",
            clean(&it.role),
            clean(&it.name),
            plural(it.agents, "agent"),
            clean(&it.selector)
        )
    };
    addons.iter().map(line).collect()
}

/// Whether a changed setting only adds what [`of_preview`] shows as new.
pub fn lists(addons: &[api::AddonPreview], change: &api::ConfigChange) -> bool {
    change.kind() == api::ChangeKind::Added
        && addons.iter().filter(|it| it.changed > 0).any(|it| {
            let all = format!("roles.{}.addons", it.role);
            change.path == all || change.path == format!("{all}.{}", it.name)
        })
}

pub fn of_agent(addons: &[api::AgentAddon]) -> String {
    let line = |it: &api::AgentAddon| {
        let state = if it.delivered {
            "delivered"
        } else {
            "not delivered"
        };
        format!("{}: {state}, {}\n", clean(&it.name), clean(&it.why))
            + &indent(&clean(&it.problem), 2)
    };
    addons.iter().map(line).collect()
}

pub fn of_role(addons: &[api::Addon]) -> String {
    let line =
        |it: &api::Addon| format!("    add-on {}: {}\n", clean(&it.name), clean(&it.selector));
    addons.iter().map(line).collect()
}
