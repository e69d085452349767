//! A preview's roles, waves, exclusions and totals.

use std::collections::BTreeMap;

use fleet::membership::reach_limit;
use fleet::rollout::{PlanSpec, expected_duration_ms};
use partition::Candidate;
use partition::client::agents::GetRow;
use partition::control::metrics_interval_ms;
use proto::api;

use super::{Assignment, EXAMPLES, Inputs, baseline, canary, located, members};
use crate::typed;

/// More role conflicts than this would not help an operator to find the overlapping selectors.
const CONFLICTS_SHOWN: usize = 20;

impl Inputs<'_> {
    pub(super) fn summarise(
        &self,
        plan: &PlanSpec,
        assignment: &Assignment,
        shown: &mut api::PreviewResponse,
    ) {
        // Roles are shown in rollout order, but indexed in the revision's order.
        let index = |name: &str| self.roles.iter().position(|role| role.name == name);
        let indexes = assignment.rollout.roles.iter().flat_map(|r| index(&r.name));
        shown.roles = indexes.map(|i| self.role(i, plan, assignment)).collect();
        shown.before_canary = canary::before_canary(&assignment.rollout.before_canary());
        shown.expected_duration_ms =
            expected_duration_ms(&assignment.rollout, metrics_interval_ms(&self.revision));
        shown.left_out = self.left_out();
        shown.new_tokens = self.new_tokens();
        let conflict = |c: &Candidate| {
            let roles = c.conflict.as_ref()?.join(" and ");
            Some(format!("{} matches {roles}", c.uid))
        };
        let conflicts = self.all_candidates().filter_map(conflict);
        shown.conflicts = conflicts.take(CONFLICTS_SHOWN).collect();

        let count = |is: fn(&&Candidate) -> bool| self.all_candidates().filter(is).count() as u64;
        shown.members = count(|c| c.role.is_some());
        shown.changed = count(|c| c.role.is_some() && !c.unchanged && !c.pinned);
        shown.absent = count(|c| c.absent_from.is_some());
        shown.owned = count(|c| c.owned && c.reachable);
        shown.reach_limit = reach_limit(shown.owned);
    }

    fn role(&self, index: usize, plan: &PlanSpec, assignment: &Assignment) -> api::RolePreview {
        let (role, assigned) = (&self.roles[index], &assignment.roles[index]);
        let members = || members(&self.candidates, index);
        let mut waves = Vec::new();
        let mut start = 0;
        for (number, (end, spec)) in (0..).zip(assigned.ends.iter().zip(&assigned.specs)) {
            let in_wave =
                |c: &&Candidate| !c.unchanged && assignment.placed.get(&c.uid) == Some(&number);
            let examples = members().filter(in_wave).take(EXAMPLES);
            waves.push(api::WavePreview {
                agents: end - start,
                examples: examples.map(|c| c.uid.to_string()).collect(),
                ..planned_wave(plan, *spec as usize, number == 0)
            });
            start = *end;
        }
        assignment.describe_groups(index, &mut waves);
        api::RolePreview {
            role: role.name.clone(),
            selector: role.selector.to_string(),
            matched: members().count() as u64,
            baseline_agents: baseline::agents(members()),
            default_baseline: role.baseline.is_empty(),
            why: self.explain_match(index).unwrap_or_default(),
            waves,
        }
    }

    /// The tokens that a start accepts: those of the members, and of the family's own absent agents.
    fn new_tokens(&self) -> Vec<api::RoleToken> {
        let mut counts: BTreeMap<(&str, &str), u64> = BTreeMap::new();
        for candidate in self.all_candidates() {
            let index = (candidate.role).or(candidate.absent_from.filter(|_| candidate.owned));
            let role = index.and_then(|it| self.roles.get(it as usize));
            if let Some((role, token)) = role.zip(candidate.new_token.as_deref()) {
                *counts.entry((&role.name, token)).or_default() += 1;
            }
        }

        let view = |((role, token), agents): ((&str, &str), u64)| api::RoleToken {
            role: role.to_owned(),
            token: token.to_owned(),
            agents,
        };
        counts.into_iter().map(view).collect()
    }

    /// Shows why the role's selector matches one of its members.
    fn explain_match(&self, role: usize) -> Option<String> {
        let (partition, member) = located(&self.candidates, role).next()?;
        let row = self
            .cx
            .client(partition)
            .query(&GetRow(member.uid))
            .ok()??;
        let explanation = self.roles[role].selector.explain(&row);
        Some(format!("{}: {explanation}", row.name()))
    }

    /// The agents that the rollout would not update, grouped by reason.
    fn left_out(&self) -> Vec<api::LeftOut> {
        const PINNED: &str =
            "held by a pin, which `muster pin list` shows to the team that owns it";
        let mut groups: BTreeMap<&str, api::LeftOut> = BTreeMap::new();
        for candidate in self.all_candidates() {
            let pinned = (candidate.pinned && !candidate.unchanged).then_some(PINNED);
            let Some(why) = candidate.left_out.as_deref().or(pinned) else {
                continue;
            };
            let group = groups.entry(why).or_insert_with(|| api::LeftOut {
                why: why.to_owned(),
                ..api::LeftOut::default()
            });
            group.agents += 1;
            if group.examples.len() < EXAMPLES {
                group.examples.push(candidate.uid.to_string());
            }
        }
        groups.into_values().collect()
    }
}

/// The size and gate of the plan's wave at `index`. An index past the end is the implicit wave for all remaining members,
/// which uses the last wave's gate.
fn planned_wave(plan: &PlanSpec, index: usize, first: bool) -> api::WavePreview {
    let mut shown = api::WavePreview::default();
    let explicit = plan.waves.get(index);
    if let Some(wave) = explicit.or(plan.waves.last()) {
        let mut spec = typed::wave(wave, first);
        if explicit.is_none() {
            (spec.size, spec.selector, spec.zone) = Default::default();
        }
        shown.spec = Some(spec);
    }
    shown
}
