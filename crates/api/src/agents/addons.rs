//! Which add-ons an agent has, and why.

use std::collections::BTreeMap;

use otelconfig::add::addon::{self, File};
use otelconfig::read::model::{Config, Kind};
use partition::control::Documents;
use primitives::selector::Selector;
use proto::api;
use state::inventory::Row;

/// Those of its last offer's revision and of the stable one, since a rollout that leaves its config alone offers nothing.
pub(super) fn of(
    documents: &Documents,
    row: &Row,
    delivered: &[api::ConfigFile],
) -> Vec<api::AgentAddon> {
    let Some(last) = row.delivery.as_deref().filter(|it| it.revision != 0) else {
        return vec![];
    };
    let offered = documents
        .revision(&last.family, last.revision)
        .map(|it| &*it.value);
    let newer = documents
        .stable_revision(&last.family)
        .filter(|it| it.number > last.revision);
    let mut all = BTreeMap::new();
    for revision in offered.into_iter().chain(newer) {
        // What the stable revision has removed matters only while the agent still has it.
        all.retain(|_, it: &mut api::AgentAddon| it.delivered);
        let roles = revision.roles.iter().filter(|it| it.name == *last.role);
        for it in roles.flat_map(|role| &role.addons) {
            let found = Selector::from_stored(&it.selector).explain(row);
            let shown = api::AgentAddon {
                name: it.name.clone(),
                selector: it.selector.clone(),
                delivered: delivered
                    .iter()
                    .any(|file| addon::owner(&file.name) == Some(it.name.as_str())),
                matched: found.matched(),
                why: found.to_string(),
                problem: String::new(),
            };
            all.insert(&it.name, shown);
        }
    }
    all.into_values().collect()
}

/// Gives each add-on a `problem` if one of the agent's errors names a component that the add-on defines.
///
/// A role and its add-ons are one delivery, so a host that lacks what one source needs runs none of its pipelines.
pub(super) fn blame(detail: &mut api::AgentDetail) {
    let Some(delivery) = detail
        .delivery
        .as_ref()
        .filter(|_| !detail.addons.is_empty())
    else {
        return;
    };
    let owner = format!("{}/{}", delivery.family, delivery.role);
    let errors = errors(detail).join("\n");
    if errors.trim().is_empty() {
        return;
    }

    for addon in &mut detail.addons {
        let file = detail
            .delivered
            .iter()
            .find(|it| it.name == File::Config.of(&addon.name));
        let config = file
            .and_then(|it| proto::yaml::parse(&it.body).ok())
            .unwrap_or_default();

        let mut ids = Kind::ALL
            .into_iter()
            .flat_map(|kind| Config::of(&config).defined(kind));
        if let Some(id) = ids.find(|id| mentions(&errors, id)) {
            let name = &addon.name;
            addon.problem = format!(
                "the error is in {id}, from the add-on {name}. Give this host what that needs, leave the host out of the add-on's selector, or run `muster remove {name} --family {owner}`"
            );
        }
    }
}

/// What the agent reports now about its config and its collector.
fn errors(detail: &api::AgentDetail) -> Vec<&str> {
    let mut all = Vec::from_iter(detail.status.iter().map(|it| it.error.as_str()));
    all.extend(detail.delivery.iter().map(|it| it.error.as_str()));

    let mut unvisited = Vec::from_iter(&detail.health);
    while let Some(health) = unvisited.pop() {
        all.push(&health.last_error);
        unvisited.extend(&health.components);
    }
    all
}

/// `file_log/app` is not mentioned by `file_log/app-2`.
fn mentions(text: &str, id: &str) -> bool {
    let is_in_id = |c: char| c.is_alphanumeric() || "_-/".contains(c);
    text.split(|c| !is_in_id(c)).any(|word| word == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_add_on_whose_component_fails_is_blamed() {
        let names = ["journal", "journal-2"];
        let file = |name: &str| api::ConfigFile {
            name: File::Config.of(name),
            body: format!("receivers: {{journald/{name}: }}"),
            ..Default::default()
        };
        let addon = |name: &str| api::AgentAddon {
            name: name.to_owned(),
            ..Default::default()
        };
        let mut detail = api::AgentDetail {
            addons: names.map(addon).into(),
            delivered: names.map(file).into(),
            ..Default::default()
        };
        let delivery = detail.delivery.insert(Default::default());
        (delivery.family, delivery.role) = ("hosts".into(), "agent".into());
        delivery.error = r#"failed to start "journald/journal-2" receiver: exec: "journalctl": executable file not found"#.into();

        blame(&mut detail);
        assert_eq!(detail.addons[0].problem, "");
        assert!(
            detail.addons[1]
                .problem
                .ends_with("`muster remove journal-2 --family hosts/agent`")
        );
    }
}
