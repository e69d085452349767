//! Rules that undo a rollout: for its members, for its late joiners, and for agents that were offline during the rollback.
//!
//! Each gives an agent what it would have without the rollout. If that is nothing, the agent gets its role's baseline,
//! because an empty config would stop the collector.

use super::{Case, Claims, Member, Outcome};
use crate::desired_state::{
    Desired, Owner, PreviousOwner, Reason, RevisionNumber, RolledBackRollout, Scope,
    SnapshotFamily, SnapshotRole, Subject,
};
use primitives::digest::Digest;
use primitives::selector::Facts;

/// What a rollback gives an agent.
struct Destination<'a> {
    owner: Owner<'a>,
    revision: Option<RevisionNumber>,
    delivery: Digest,
}

impl<'a, F: Facts> Member<'_, 'a, F> {
    /// If the member's wave is open, the new target replaces the bad config anyway.
    pub fn missed_rollback(&self) -> Outcome<'a> {
        if self.was_offered() || self.is_wave_offering() {
            return None;
        }
        self.case.missed_rollback(self.taken_from)
    }

    /// A skipped member that runs a superseded rollout's config is not released. The ownership rules could send all such
    /// members the stable revision at once.
    pub fn is_released(&self) -> bool {
        if self.is_rollback_due() {
            let last = self.rollout.ended.then(|| self.destination());
            return last.is_some_and(|to| to.is_reached(self.agent) && !self.avoids_stable(&to));
        }
        self.is_skipped()
            && !self.joined_superseded_rollout()
            && (self.agent.offered_by.is_empty()
                || self.agent.delivery == self.previous_delivery()
                || self.missed_stable())
    }

    pub fn rollback(&self) -> Outcome<'a> {
        let destination = self.is_rollback_due().then(|| self.destination())?;
        let mut decision = destination.decision(&self.rollout.id);
        if self.avoids_stable(&destination) {
            decision.conditions = vec![self.family.left_behind()];
        }
        Some(decision)
    }

    fn is_rollback_due(&self) -> bool {
        self.wave.rollback_due && self.was_offered()
    }

    /// Whether the member is rolled back to a replacement for the stable revision. It then stays a member, or the ownership
    /// rules would send it the stable one.
    fn avoids_stable(&self, destination: &Destination<'_>) -> bool {
        destination.owner.0 == self.family.name
            && destination.revision.is_some()
            && destination.revision == self.rollback_revision()
    }

    /// The revision to roll back to, if it is not the stable one.
    fn rollback_revision(&self) -> Option<RevisionNumber> {
        let in_target = |(_, name)| self.family.role(self.rollout.to, name);
        let old_role = self.taken_from.and_then(in_target);
        let role = old_role.unwrap_or(self.wave.target);
        // Its old role keeps a superseded revision only until its own turn, and no other agent should get that.
        let is_temporary = |it: &_| old_role.is_some() && self.rollout.replaced.contains(it);
        let kept = self.rollout.kept.get(&role.name).copied();
        let kept = kept.filter(|it| !is_temporary(it));
        kept.or(self.rollout.rollback_target)
    }

    fn destination(&self) -> Destination<'a> {
        let (family, target) = (self.family, self.wave.target);
        let (owner, role) = self.taken_from.unwrap_or((&family.name, &target.name));
        if owner != family.name {
            let other = self.case.snapshot.family(owner);
            let returned = other.and_then(|other| self.case.return_to(other, role));
            return returned.unwrap_or_else(|| Destination::baseline(self.agent, family, target));
        }
        self.destination_in_family(role).unwrap_or_else(|| {
            Destination::baseline(
                self.agent,
                family,
                family.role(self.rollout.to, role).unwrap_or(target),
            )
        })
    }

    fn destination_in_family(&self, old_role: &str) -> Option<Destination<'a>> {
        let (agent, family) = (self.agent, self.family);
        let stable = self.taken_from.map_or(self.rollout.from, |_| family.stable);
        let revision = family.masked(self.rollback_revision().or(stable)?, agent.revision);
        if let Some((earlier, role)) = self.case.earlier_owner(family, revision) {
            return self
                .case
                .return_to(self.case.snapshot.family(earlier)?, role);
        }
        let had_old_role = self.taken_from.is_some() || !self.joined_by_new_selector();
        // A member that was already rolled back into another role stays there, even if it is relabelled afterwards.
        let has_moved = |owner: &Owner<'_>| owner.0 == family.name && *owner != self.listed_as();
        let role = (family.role(revision, old_role).filter(|_| had_old_role))
            .or_else(|| family.role(revision, agent.owner.filter(has_moved)?.1))
            .or_else(|| family.only_role(revision, agent.facts))?;
        Destination::config(agent, family, revision, role)
    }
}

impl<'a, F: Facts> Claims<'_, 'a, F> {
    /// A late joiner that its role still claims needs no rule: it gets the stable revision like any other agent, if that
    /// has a row for it and its key has not changed.
    pub fn late_rollback(&self) -> Outcome<'a> {
        let (agent, (_, name)) = (self.agent, self.agent.owner?);
        let family = self.owning_family()?;
        let rollout = family.rollout.as_ref().filter(|r| r.rolls_back)?;
        let previous = rollout.from.and_then(|from| family.role(from, name));
        let kept = |role| agent.kept_delivery(family, role);
        let has_row = previous
            .is_none_or(|role| kept(role).is_some() && !agent.awaits_key_decision(family, role));
        if has_row && self.winner == agent.owner {
            return None;
        }
        let is_due = rollout.rollback.as_ref()?.scope == Scope::All
            && (rollout.ended || rollout.is_rolling_back(name));
        if !is_due || agent.resolved.is_some() || !agent.joined_since(rollout.since) {
            return None;
        }
        let target = family.role(rollout.to, name)?;
        // If the selector did not change, the agent would have joined this role without the rollout too.
        let would_join = |r: &&SnapshotRole| r.selector == target.selector || agent.matches(r);
        let destination = (rollout.from.zip(previous.filter(would_join)))
            .and_then(|(from, role)| Destination::config(agent, family, from, role))
            .unwrap_or_else(|| Destination::baseline(agent, family, target));
        let needs_rollback = agent.offered_by.is_empty()
            && kept(target).is_some_and(|hash| agent.delivery == Some(hash))
            && previous.is_none_or(|previous| kept(previous) != kept(target));
        // The decision must outlast its own offer, which may not have reached the agent yet.
        let was_rolled_back = agent.offered_by == rollout.id && destination.is_reached(agent);
        let joined_by_new_selector = destination.revision.is_none() && agent.matches(target);
        match self.winner.filter(|_| has_row) {
            Some(winner) if needs_rollback && joined_by_new_selector => Some(self.join(winner)),
            Some(_) => needs_rollback.then(|| destination.decision(&rollout.id)),
            None => (needs_rollback || was_rolled_back).then(|| destination.decision(&rollout.id)),
        }
    }
}

impl<'a, F: Facts> Case<'_, 'a, F> {
    /// `taken_from` is the agent's previous owner according to the current rollout's member list.
    pub fn missed_rollback(&self, taken_from: Option<Owner<'a>>) -> Outcome<'a> {
        let (agent, owner) = (self.agent, self.agent.owner?);
        let family = self.snapshot.family(owner.0)?;
        let rolled_back = family.rolled_back(agent.offered_by, agent.revision)?;
        if agent.ownership().is_overridden_since(rolled_back.since) {
            return None;
        }
        // A later rollout that has completed may have given the family a lasting claim on the agent.
        let has_completed = !family.is_unfinished(agent.offered_by);
        let claim = has_completed.then(|| self.winning_claim()).flatten();
        let previous_owner = match agent.previous_owner {
            PreviousOwner::Unknown => self.infer_previous_owner(family, rolled_back, taken_from)?,
            PreviousOwner::Some(previous) if previous.0 == owner.0 => Some(previous),
            _ if claim.is_some_and(|claim| claim.0 == owner.0) => claim,
            PreviousOwner::Some(previous) => Some(previous),
            PreviousOwner::None => None,
        };
        let config = previous_owner.and_then(|(name, role)| {
            let previous = self.snapshot.family(name)?;
            if name != owner.0 {
                return self.return_to(previous, role);
            }
            let revision = self.return_revision(family, role)?;
            let role = family.role(revision, role);
            let role = role.or_else(|| family.only_role(revision, agent.facts))?;
            Destination::config(agent, family, revision, role)
        });
        let role = family.role(rolled_back.to, owner.1);
        let destination = config.or(role.map(|role| Destination::baseline(agent, family, role)))?;
        (!destination.is_reached(agent)).then(|| destination.decision(agent.offered_by))
    }

    /// For offers that were stored without their previous owner. `None` if there is nothing to undo.
    fn infer_previous_owner(
        &self,
        family: &SnapshotFamily,
        rolled_back: &RolledBackRollout,
        taken_from: Option<Owner<'a>>,
    ) -> Option<Option<Owner<'a>>> {
        let (agent, owner) = (self.agent, self.agent.owner?);
        let other_family = taken_from.filter(|from| from.0 != owner.0);
        let role = family.role(rolled_back.to, owner.1);
        let stable_role = family.stable.and_then(|at| family.role(at, owner.1));
        // The claims on a relabelled agent do not show where it came from, and relabelling must not move it.
        let is_relabelled = (role.zip(stable_role))
            .is_some_and(|(role, stable)| role.selector == stable.selector && !agent.matches(role));
        if agent.joined_since(rolled_back.since) && !is_relabelled {
            return Some(other_family.or_else(|| self.winning_claim()));
        }
        let runs_stable = other_family.is_none() && family.stable == Some(rolled_back.to);
        (!runs_stable).then_some(taken_from.or(Some(owner)))
    }

    /// Returns an agent to the family that it was taken from, which may have changed its roles since.
    fn return_to(&self, family: &'a SnapshotFamily, name: &str) -> Option<Destination<'a>> {
        let revision = self.return_revision(family, name)?;
        let last_match = family.history(name).find(|(_, r)| self.agent.matches(r));
        // An agent that matches no version of its role was relabelled, which does not move it to another role.
        let same = family.role(revision, name);
        let current = same
            .filter(|role| self.agent.matches(role) || last_match.is_none())
            .or_else(|| family.only_role(revision, self.agent.facts));
        // If no current role fits, an outdated config of its old role is still better than a baseline.
        let current = current.map(|role| (revision, role));
        let newest = || family.history(name).next();
        let (revision, role) = current.or(last_match).or_else(newest)?;
        Destination::config(self.agent, family, revision, role)
    }

    /// The revision for an agent that returns to a role. It is the stable one, unless the family's rollout calls for another.
    fn return_revision(&self, family: &SnapshotFamily, name: &str) -> Option<RevisionNumber> {
        let Some(rollout) = &family.rollout else {
            return family.stable;
        };
        let is_relabelled = family.stable.and_then(|at| family.role(at, name)).is_some()
            && !family.history(name).any(|(_, r)| self.agent.matches(r));
        // A relabelled agent returns to its old role, and no wave of that role would have updated it.
        let name = match is_relabelled {
            true => name,
            false => family.name_in_target(name, self.agent.facts),
        };
        if !is_relabelled && rollout.is_depended_on(name) {
            return Some(rollout.to);
        }
        let replacement = rollout.stable_replacement(name);
        replacement.or(family.stable).or(rollout.from)
    }
}

impl<'a> Destination<'a> {
    /// `None` if the revision's variables have no row for the agent.
    fn config<F: Facts>(
        agent: &Subject<'_, F>,
        family: &'a SnapshotFamily,
        revision: RevisionNumber,
        role: &'a SnapshotRole,
    ) -> Option<Self> {
        Some(Destination {
            owner: (&family.name, &role.name),
            revision: Some(revision),
            delivery: agent.kept_delivery(family, role)?,
        })
    }

    fn baseline<F: Facts>(
        agent: &Subject<'_, F>,
        family: &'a SnapshotFamily,
        role: &'a SnapshotRole,
    ) -> Self {
        Destination {
            owner: (&family.name, &role.name),
            revision: None,
            delivery: agent.baseline(role),
        }
    }

    fn is_reached<F>(&self, agent: &Subject<'_, F>) -> bool {
        agent.owner == Some(self.owner) && agent.delivery == Some(self.delivery)
    }

    fn decision(&self, rollout: &'a str) -> Desired<&'a str> {
        Desired {
            owner: Some(self.owner),
            revision: self.revision,
            delivery: Some(self.delivery),
            offerable: true,
            reason: Reason::RolledBack { rollout },
            conditions: vec![],
        }
    }
}
