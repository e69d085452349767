//! Which members get each add-on.

use proto::api::{AddonPreview, FindingKind, PreviewResponse};

use super::{Assignment, EXAMPLES, Inputs, members};
use crate::revisions::checks::warning;

impl Inputs<'_> {
    /// Also warns of a new selector that matches no member, and of a changed add-on that the first wave does not try.
    pub(super) fn describe_addons(&self, assignment: &Assignment, shown: &mut PreviewResponse) {
        let stable = self.documents.stable_revision(&self.request.family);
        for (index, role) in self.revision.roles.iter().enumerate() {
            for (at, addon) in role.addons.iter().enumerate() {
                let selected = Vec::from_iter(
                    members(&self.candidates, index).filter(|it| it.addons.contains(at)),
                );
                let changed = selected.iter().filter(|it| it.new_addons.contains(at));
                let waves = Vec::from_iter(
                    changed.filter_map(|it| assignment.placed.get(&it.uid).copied()),
                );
                let is_known =
                    stable.is_some_and(|it| it.roles.iter().any(|it| it.addons.contains(addon)));
                let (name, selector) = (addon.name.clone(), addon.selector.clone());
                let concern = match waves.iter().min() {
                    _ if selected.is_empty() && !is_known => Some(format!(
                        "no member gets add-on {name}: check its selector `{selector}`, and the agents that are left out"
                    )),
                    Some(first) if *first > 0 => Some(format!(
                        "no canary gets add-on {name}, so wave {} is the first to try it",
                        first + 1
                    )),
                    _ => None,
                };
                shown
                    .findings
                    .extend(concern.map(|it| warning(FindingKind::Agents, &role.name, it)));
                shown.addons.push(AddonPreview {
                    role: role.name.clone(),
                    name,
                    selector,
                    agents: selected.len() as u64,
                    changed: waves.len() as u64,
                    examples: selected
                        .iter()
                        .take(EXAMPLES)
                        .map(|it| it.uid.to_string())
                        .collect(),
                });
            }
        }
    }
}
