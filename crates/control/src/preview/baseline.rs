//! Warns when a rollback would deliver a role's baseline.

use std::collections::BTreeSet;

use otelconfig::family::{OUTLINE_MARK, Role};
use primitives::wording::plural;
use proto::api::{Finding, FindingKind};

use super::Inputs;
use crate::revisions::checks::warning;
use partition::Candidate;
use partition::control::overlays::uses;

impl Inputs<'_> {
    pub(super) fn baseline_warnings(&self) -> Vec<Finding> {
        if self.revision.baseline_of == 0 {
            return warnings(&self.roles, &self.candidates);
        }
        if self.only_returns() {
            return vec![];
        }
        let mut found = Vec::new();
        for role in self.roles.iter().filter(|it| it.baseline.is_empty()) {
            let stops = "the default baseline stops every pipeline that is not in a local file";
            found.push(warning(FindingKind::Agents, &role.name, stops.to_owned()));
            if role.config.contains_key(OUTLINE_MARK) {
                continue;
            }
            // Masking is judged by what the hosts run, and a return that ends it is refused.
            let masking = self.documents.masking(&self.revision);
            let overlays = uses(&self.revision).iter();
            let others = overlays.filter(|it| masking.iter().all(|(used, _)| used != it));
            for used in others.filter(|it| !it.exempt_roles.contains(&role.name)) {
                let message = format!(
                    "the family keeps overlay {}, but pipelines in local files run without it",
                    used.name
                );
                found.push(warning(FindingKind::Agents, &role.name, message));
            }
        }
        let rollouts = self.documents.of_family(&self.revision.family);
        let previous: BTreeSet<_> = rollouts.flat_map(|it| &it.value.takes_from).collect();
        let staying = previous
            .into_iter()
            .filter(|it| !self.revision.returns_to.contains(it));
        found.extend(staying.map(|family| {
            let message = format!("agents that were taken from family {family} get the baseline too: they return only to an active family");
            warning(FindingKind::Agents, "", message)
        }));
        found
    }
}

/// How many of these members run no revision yet.
pub(super) fn agents<'a>(members: impl Iterator<Item = &'a Candidate>) -> u64 {
    members
        .filter(|c| c.delivery.as_ref().is_none_or(|d| d.revision == 0))
        .count() as u64
}

/// The default baseline is what a host runs by itself, so only an agent of another server loses something to it.
fn warnings(roles: &[Role], candidates: &[Vec<Candidate>]) -> Vec<Finding> {
    let of_role = |(index, role): (u32, &Role)| {
        let members = candidates.iter().flatten();
        let count = members
            .filter(|it| it.role == Some(index) && it.runs_foreign_config)
            .count() as u64;
        let message = format!(
            "a rollback cannot return {} to the config from another server, and leaves only local files: set `baseline` on the role",
            plural(count, "agent")
        );
        (count > 0 && role.baseline.is_empty())
            .then(|| warning(FindingKind::Agents, &role.name, message))
    };
    (0..).zip(roles).filter_map(of_role).collect()
}
