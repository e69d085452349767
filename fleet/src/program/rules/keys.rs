//! Rules for agents of a family with variables: those without a row, and those whose key has changed.
//!
//! An agent's record does not name its row. The row is the one that renders the config that the agent was last offered.

use super::{Member, Outcome};
use crate::digest::Digest;
use crate::program::{
    Condition, Desired, OwnerChange, ProgramFamily, ProgramRole, Reason, Subject,
};
use crate::selector::Facts;
use crate::waves::group_of;

impl<F: Facts> Subject<'_, F> {
    /// The role that rendered the agent's config, if its key now chooses another config in that role.
    fn role_before_key_change<'p>(&self, family: &'p ProgramFamily) -> Option<&'p ProgramRole> {
        let (_, name) = self.owner.filter(|owner| owner.0 == family.name)?;
        let hash = self.delivery?;
        let offered = self.revision.and_then(|at| family.role(at, name));
        if let Some(role) = offered.filter(|role| role.delivers(hash)) {
            return (!self.runs(role)).then_some(role);
        }
        // An agent that several rollouts left unchanged names a revision that the snapshot has dropped.
        let roles = || family.history(name).map(|(_, role)| role);
        let role = roles().find(|role| role.delivers(hash))?;
        (!roles().any(|role| self.runs(role))).then_some(role)
    }

    /// Whether its key has changed, and it keeps its config until an operator decides.
    pub fn awaits_key_decision(&self, family: &ProgramFamily) -> bool {
        !self.key_accepted
            && family.owner_change == OwnerChange::Ask
            && self.role_before_key_change(family).is_some()
    }

    /// Whether a rollout to `target` must not move the agent to another row. An agent that has already missed a rollout
    /// is moved in a wave, because the snapshot is about to forget which row it has.
    pub fn keeps_row_in_rollout(&self, family: &ProgramFamily, target: &ProgramRole) -> bool {
        let stable = family.stable.and_then(|at| family.role(at, &target.name));
        let mut current = stable.into_iter().chain([target]);
        target.rows().is_some()
            && self.awaits_key_decision(family)
            && current.any(|role| self.delivery.is_some_and(|hash| role.delivers(hash)))
    }

    /// The agent's delivery in a role, by its old key if a change of key is undecided or leaves it without a row.
    pub(super) fn kept_delivery(
        &self,
        family: &ProgramFamily,
        role: &ProgramRole,
    ) -> Option<Digest> {
        let by_old_key = || {
            let (rows, old) = (role.rows()?, self.role_before_key_change(family)?.rows()?);
            let key = old
                .key_of(self.delivery?)
                .filter(|_| old.by() == rows.by())?;
            rows.delivery(key)
        };
        match role.rows().is_some() && self.awaits_key_decision(family) {
            true => by_old_key().or_else(|| role.delivery_for(self.facts)),
            false => role.delivery_for(self.facts).or_else(by_old_key),
        }
    }

    /// Why the agent is not given the row that its key chooses. `None` if the role uses no variable.
    pub(super) fn row_condition(&self, family: &str, role: &ProgramRole) -> Option<Condition> {
        let rows = role.rows()?;
        Some(match rows.position(self.facts) {
            Some(at) => Condition::KeyChanged {
                family: family.to_owned(),
                role: role.name.clone(),
                key: rows.all()[at].0.clone(),
            },
            None => Condition::NoRow {
                family: family.to_owned(),
                by: rows.by().to_owned(),
                key: group_of(rows.by(), self.facts).map(str::to_owned),
            },
        })
    }
}

impl<'a, F: Facts> Member<'_, 'a, F> {
    /// A member that already has the target for its old row still counts as updated.
    pub fn other_row(&self) -> Outcome<'a> {
        let (agent, target) = (self.agent, self.wave.target);
        let has_row = target.rows()?.position(agent.facts).is_some();
        if has_row && !agent.keeps_row_in_rollout(self.family, target) {
            return None;
        }
        let conditions = Vec::from_iter(agent.row_condition(&self.family.name, target));
        if self.is_skipped() || !agent.delivery.is_some_and(|hash| target.delivers(hash)) {
            return Some(self.case.unchanged(Reason::Kept, conditions));
        }
        Some(Desired {
            delivery: agent.delivery,
            conditions,
            ..self.updated()
        })
    }
}
