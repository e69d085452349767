//! Which add-ons an agent has, and why.

use std::collections::BTreeMap;

use otelconfig::addon;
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
            };
            all.insert(&it.name, shown);
        }
    }
    all.into_values().collect()
}
