//! Rules for agents of a family with variables or add-ons: those without a row, and those whose facts now choose another
//! row or other add-ons.
//!
//! An agent's record has the key for which its config was chosen. Keys are per family, so a new role does not reset it.

use super::{Member, Outcome};
use crate::desired_state::old_facts::Earlier;
use crate::desired_state::{
    Combination, Condition, Desired, OwnerChange, Reason, SnapshotFamily, SnapshotRole, Subject,
    key,
};
use crate::waves::group_of;
use otelconfig::add::addon::Set;
use primitives::digest::Digest;
use primitives::selector::Facts;

impl SnapshotFamily {
    /// Whether two values for `by` choose the same row in every revision, as two keys on the default row do.
    pub fn is_same_row(&self, by: &str, one: &str, other: &str) -> bool {
        let roles = self.revisions.values().flatten();
        let mut tables = roles.filter_map(SnapshotRole::rows);
        tables.all(|rows| rows.by() != by || rows.position_of(one) == rows.position_of(other))
    }
}

impl<'a, F: Facts> Subject<'a, F> {
    /// The key that chooses the agent's row in a role. It is the old one while a change is undecided, or if the new one
    /// has no row. `None` if the role uses no variable.
    pub fn key_in(&self, family: &SnapshotFamily, role: &SnapshotRole) -> Option<&'a str> {
        let rows = role.rows()?;
        let new = key(rows.by(), self.facts);
        let applies = |(by, _): &(&str, &str)| *by == rows.by() && self.is_owned_by(&family.name);
        let Some((_, old)) = self.old_key.filter(applies) else {
            return Some(new);
        };
        match self.may_follow(family, role) && rows.delivery(new).is_some() {
            true => Some(new),
            false => Some(old),
        }
    }

    /// Whether changed facts take effect without a further decision.
    fn may_follow(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        // An operator who moves the agent to another role accepts its row and add-ons there.
        let is_moved = self.granted != self.owner
            && self.granted == Some((family.name.as_str(), role.name.as_str()));
        is_moved || family.owner_change == OwnerChange::Auto
    }

    /// The facts that choose the agent's add-ons in a role. They are the old ones while a change is undecided.
    pub fn addon_facts(&self, family: &SnapshotFamily, role: &SnapshotRole) -> Earlier<'a, F> {
        let follows = self.old_facts.is_empty()
            || !self.is_owned_by(&family.name)
            || self.may_follow(family, role);
        match follows {
            true => Earlier(&[], self.facts),
            false => Earlier(self.old_facts, self.facts),
        }
    }

    pub fn addons_in(&self, family: &SnapshotFamily, role: &SnapshotRole) -> Set {
        Set::selecting(role.addons(), &self.addon_facts(family, role))
    }

    /// What a wave gives the agent in a role: the row of its present key, with [`Self::addons_in`].
    pub fn delivery_in(&self, family: &SnapshotFamily, role: &SnapshotRole) -> Option<Digest> {
        let row = role.rows().map_or(Some(0), |it| it.position(self.facts))?;
        Some(self.delivery_at(family, role, row))
    }

    /// Its delivery in a role whose family has never had it, so that its present facts choose.
    pub fn first_delivery_in(&self, role: &SnapshotRole) -> Option<Digest> {
        Some(role.delivery_of(Combination {
            row: role.rows().map_or(Some(0), |it| it.position(self.facts))?,
            addons: Set::selecting(role.addons(), self.facts),
            abilities: self.abilities_in(None, role),
        }))
    }

    fn delivery_at(&self, family: &SnapshotFamily, role: &SnapshotRole, row: usize) -> Digest {
        role.delivery_of(Combination {
            row,
            addons: self.addons_in(family, role),
            abilities: self.abilities_in(Some(family), role),
        })
    }

    /// Whether its facts choose other add-ons in this role, which it may not have yet.
    pub fn awaits_addon_decision(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        !self.old_facts.is_empty()
            && self.addons_in(family, role) != Set::selecting(role.addons(), self.facts)
    }

    /// The agent's delivery in a role, by [`Self::key_in`] and [`Self::addons_in`].
    pub fn kept_delivery(&self, family: &SnapshotFamily, role: &SnapshotRole) -> Option<Digest> {
        let row = match role.rows() {
            Some(rows) => rows.position_of(self.key_in(family, role)?)?,
            None => 0,
        };
        Some(self.delivery_at(family, role, row))
    }

    /// Whether its new key chooses another config in this role, which it may not have yet.
    pub fn awaits_key_decision(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        self.old_key.is_some() && self.kept_delivery(family, role) != self.delivery_in(family, role)
    }

    fn has_row(&self, role: &SnapshotRole) -> bool {
        role.rows()
            .is_none_or(|it| it.position(self.facts).is_some())
    }

    /// The change of add-ons that waits for an operator. It holds up no other change.
    pub(super) fn addon_condition(
        &self,
        family: &SnapshotFamily,
        role: &SnapshotRole,
    ) -> Option<Condition> {
        self.awaits_addon_decision(family, role)
            .then(|| Condition::AddonsChanged {
                family: family.name.clone(),
                role: role.name.clone(),
                addons: Set::selecting(role.addons(), self.facts)
                    .pick(role.addons())
                    .map(|it| it.name.clone())
                    .collect(),
            })
    }

    /// Why the agent is not given the row that its facts choose. `None` if the role uses no variable.
    pub(super) fn row_condition(&self, family: &str, role: &SnapshotRole) -> Option<Condition> {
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
        if agent.has_row(target) && !agent.awaits_key_decision(self.family, target) {
            return None;
        }
        let conditions = Vec::from_iter(agent.row_condition(&self.family.name, target));
        let kept = agent.kept_delivery(self.family, target);
        if self.is_skipped() || kept.is_none() || kept != agent.delivery {
            return Some(self.case.unchanged(Reason::Kept, conditions));
        }
        Some(Desired {
            delivery: agent.delivery,
            conditions,
            ..self.updated()
        })
    }
}
