//! Rules for agents of a family with variables: those without a row, and those whose key has changed.
//!
//! An agent's record has the key for which its config was chosen. Keys are per family, so a new role does not reset it.

use super::{Member, Outcome};
use crate::desired_state::{
    Condition, Desired, OwnerChange, Reason, SnapshotFamily, SnapshotRole, Subject, key,
};
use crate::waves::group_of;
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
        // An operator who moves the agent to another role accepts its row there.
        let is_moved = self.granted != self.owner
            && self.granted == Some((family.name.as_str(), role.name.as_str()));
        let may_follow = is_moved || family.owner_change == OwnerChange::Auto;
        match may_follow && rows.delivery(new).is_some() {
            true => Some(new),
            false => Some(old),
        }
    }

    /// The agent's delivery in a role, by [`Self::key_in`].
    pub(super) fn kept_delivery(
        &self,
        family: &SnapshotFamily,
        role: &SnapshotRole,
    ) -> Option<Digest> {
        match role.rows() {
            Some(rows) => rows.delivery(self.key_in(family, role)?),
            None => role.delivery_for(self.facts),
        }
    }

    /// Whether its new key chooses another config in this role, which it may not have yet.
    pub fn awaits_key_decision(&self, family: &SnapshotFamily, role: &SnapshotRole) -> bool {
        self.old_key.is_some() && self.kept_delivery(family, role) != role.delivery_for(self.facts)
    }

    /// Why the agent is not given the row that its key chooses. `None` if the role uses no variable.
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
        let has_row = target.rows()?.position(agent.facts).is_some();
        if has_row && !agent.awaits_key_decision(self.family, target) {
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
