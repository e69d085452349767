//! A rollout in the snapshot, and a member's assignment to one of its waves.
//!
//! Roles can depend on each other: agents send data to gateways, so gateways are updated first and rolled back last.

use std::collections::{BTreeMap, BTreeSet};

use super::{Epoch, Owner, RevisionNumber, Snapshot, SnapshotFamily, SnapshotRole, Subject};
use primitives::selector::Facts;

/// Roles are named as in the target revision.
#[derive(Clone, Debug, PartialEq)]
pub struct SnapshotRollout {
    pub id: String,
    /// The stable revision when the rollout opened, if there was one.
    pub from: Option<RevisionNumber>,
    /// Replaces `from` as the rollback target: see [`crate::governance::supersede::rollback_target`].
    pub rollback_target: Option<RevisionNumber>,
    /// The target revision.
    pub to: RevisionNumber,
    /// It is a `muster rollout back`. Numbers do not show that, since a baseline or a composed revision gets a new one.
    pub back: bool,
    /// It brings a masking overlay, or another version of one, and changes nothing else.
    pub masks: bool,
    /// Its members already have the target, and each wave restarts their collectors.
    pub restarts: bool,
    /// The targets of the rollouts that it has superseded. Its rollback returns their agents too.
    pub replaced: Vec<RevisionNumber>,
    /// While false, members that have the target keep it and no other member is offered it.
    pub running: bool,
    /// The number of open waves, by role.
    pub open_waves: BTreeMap<String, u32>,
    pub rollback: Option<Rollback>,
    /// The last wave of every role has passed.
    pub passed: bool,
    /// Roles whose last wave has passed.
    pub done: BTreeSet<String>,
    /// Roles in `done` for which a dependent role has started updating.
    pub in_use: BTreeSet<String>,
    /// Rollback targets of single roles that others depend on: see [`crate::governance::supersede::role_rollback_targets`].
    pub kept: BTreeMap<String, RevisionNumber>,
    /// When the member list was made. Agents that join the family afterwards are late joiners.
    pub opened: Epoch,
    /// If this rollout superseded others, when the first of them opened. Otherwise the same as `opened`.
    pub since: Epoch,
    /// The rollout is rolling back or has rolled back.
    pub rolls_back: bool,
    /// The rollback has finished, apart from agents that were unreachable.
    pub ended: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollback {
    pub scope: Scope,
    /// The roles that the rollback has reached. It takes them in reverse dependency order.
    pub open_roles: Vec<String>,
    /// An operator or a restore has stopped the rollback. It offers nothing until it is resumed.
    pub halted: bool,
}

/// The members that a rollback covers. It only changes those that were offered the target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    All,
    Wave { role: String, wave: u32 },
}

/// An agent's assignment: its entry in a rollout's member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assignment<'a> {
    pub rollout: &'a str,
    pub role: &'a str,
    /// Counts from 0.
    pub wave: u32,
    /// The agent's previous owner, if the rollout moves it from another family or role.
    pub taken_from: Option<Owner<'a>>,
}

/// An assignment resolved against the snapshot. It is the same for a whole wave of a role, so callers can cache it.
#[derive(Clone, Copy, Debug)]
pub struct ResolvedAssignment<'a> {
    pub family: &'a SnapshotFamily,
    pub rollout: &'a SnapshotRollout,
    /// The role in the rollout's `to` revision.
    pub target: &'a SnapshotRole,
    /// The role of the same name in the rollout's `from` revision.
    pub previous: Option<&'a SnapshotRole>,
    pub open: bool,
    /// The wave is in the scope of a rollback.
    pub covered: bool,
    /// That rollback has reached the role and is not halted.
    pub rollback_due: bool,
}

impl SnapshotRollout {
    pub fn is_open(&self, assignment: &Assignment<'_>) -> bool {
        let open = self.open_waves.get(assignment.role);
        open.is_some_and(|open| assignment.wave < *open)
    }

    /// Whether a member with this assignment may be offered the target now.
    pub(super) fn is_offering(&self, assignment: &Assignment<'_>) -> bool {
        self.running && self.is_open(assignment) && !self.covers(assignment)
    }

    /// Whether the assignment is in the scope of a rollback.
    pub fn covers(&self, assignment: &Assignment<'_>) -> bool {
        match self.rollback.as_ref().map(|rollback| &rollback.scope) {
            None => false,
            Some(Scope::All) => true,
            Some(Scope::Wave { role, wave }) => role == assignment.role && *wave == assignment.wave,
        }
    }

    /// Whether a member with this assignment is due to be rolled back. This stays true after the rollback has finished,
    /// for members that were offline.
    pub fn is_rollback_due(&self, assignment: &Assignment<'_>) -> bool {
        self.covers(assignment) && self.is_rolling_back(assignment.role)
    }

    pub(super) fn is_rolling_back(&self, role: &str) -> bool {
        let rollback = self.rollback.as_ref();
        rollback.is_some_and(|rollback| !rollback.halted && rollback.has_reached(role))
    }

    /// Unlike [`Self::is_rolling_back`], this is also true while the rollback is halted.
    pub(super) fn rollback_has_reached(&self, role: &str) -> bool {
        let rollback = self.rollback.as_ref();
        self.ended || rollback.is_some_and(|rollback| rollback.has_reached(role))
    }

    /// Whether other roles may be sending this role data that only the target revision accepts.
    pub(super) fn is_depended_on(&self, role: &str) -> bool {
        self.in_use.contains(role) && !self.rollback_has_reached(role)
    }

    /// Whether an operator has declared the stable revision bad with `muster rollout back`, in this rollout or in one that
    /// it superseded.
    pub(super) fn rejects_stable(&self) -> bool {
        self.rollback_target.is_some() || self.is_downgrade()
    }

    /// The revision that new and restarted agents of a role get instead of the stable one, if any.
    pub(super) fn stable_replacement(&self, role: &str) -> Option<RevisionNumber> {
        // Until a downgrade reaches the role, other roles may still depend on its stable config.
        let has_started = self.open_waves.get(role).is_some_and(|open| *open > 0);
        let downgrade = (self.is_downgrade() && !self.rolls_back && has_started).then_some(self.to);
        self.kept
            .get(role)
            .copied()
            .or(downgrade)
            .or(self.rollback_target)
    }

    fn is_downgrade(&self) -> bool {
        self.back && self.from != Some(self.to)
    }
}

impl Rollback {
    fn has_reached(&self, role: &str) -> bool {
        self.open_roles.iter().any(|open| open == role)
    }
}

impl<'a> ResolvedAssignment<'a> {
    /// `None` if the snapshot no longer has the rollout, or its target has no such role.
    pub fn of(snapshot: &'a Snapshot, assignment: &Assignment<'_>) -> Option<Self> {
        let (family, rollout) = snapshot.rollout(assignment.rollout)?;
        let role = |revision| family.role(revision, assignment.role);
        Some(ResolvedAssignment {
            family,
            rollout,
            target: role(rollout.to)?,
            previous: rollout.from.and_then(role),
            open: rollout.is_open(assignment),
            covered: rollout.covers(assignment),
            rollback_due: rollout.is_rollback_due(assignment),
        })
    }

    /// Whether the rollout has offered this member anything, so that a rollback has something to undo. The member's last
    /// offer normally shows that. The other cases are those in which it cannot.
    pub fn was_offered<F: Facts>(&self, agent: &Subject<'_, F>) -> bool {
        let taken_from = self.taken_from(agent);
        // A stop replaces the last offer, but only this rollout can have moved the member into its role.
        let is_restarting_takeover = || {
            let is_moved = agent.owner.is_none_or(|owner| owner == self.listed_as());
            taken_from.is_some() && agent.was_stopped() && !agent.stopped && is_moved
        };
        // The previous owner may have made a newer offer since the rollback returned the member.
        let is_returned_takeover = || {
            let is_back = taken_from.is_some() && agent.owner == taken_from;
            is_back && agent.joined_since(self.rollout.opened)
        };
        // A rollback undoes the offers of superseded rollouts like its own.
        let is_replaced = |(family, _)| self.is_replaced(family, agent.revision);
        agent.offered_by == self.rollout.id
            || is_restarting_takeover()
            || self.covered && (is_returned_takeover() || agent.owner.is_some_and(is_replaced))
    }

    /// Whether this revision of a family is the target of a rollout that this one has superseded.
    pub fn is_replaced(&self, family: &str, revision: Option<RevisionNumber>) -> bool {
        revision.is_some_and(|it| self.rollout.replaced.contains(&it)) && family == self.family.name
    }

    pub(super) fn listed_as(&self) -> Owner<'a> {
        (&self.family.name, &self.target.name)
    }

    /// The owner to which a rollback returns the member, unless an override keeps it where it is.
    pub(super) fn taken_from<'s, F: Facts>(&self, agent: &Subject<'s, F>) -> Option<Owner<'s>> {
        let taken_from = agent.assignment?.taken_from?;
        let is_blocked = (agent.ownership()).blocks_return(self.rollout, self.listed_as());
        (!is_blocked).then_some(taken_from)
    }
}
