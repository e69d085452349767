//! Chooses the revision for an agent that gets its config outside any wave, once its family and role are known.

use super::{Case, first_match};
use crate::desired_state::{
    Condition, Desired, Owner, Reason, RevisionNumber, SnapshotFamily, SnapshotPin, SnapshotRole,
    SnapshotRollout, Subject,
};
use crate::governance::pin;
use primitives::selector::Facts;

struct Joiner<'c, 'a, F> {
    agent: &'c Subject<'a, F>,
    family: &'a SnapshotFamily,
    role: &'a str,
    /// The name of `role` in the target of the family's rollout.
    target_role: &'a str,
}

struct Choice<'a> {
    revision: RevisionNumber,
    role: &'a SnapshotRole,
    offerable: bool,
}

impl<'a, F: Facts> Case<'_, 'a, F> {
    pub(super) fn join(
        &self,
        owner: Owner<'a>,
        mut conditions: Vec<Condition>,
    ) -> Desired<&'a str> {
        let agent = self.agent;
        let joiner = self.snapshot.family(owner.0).map(|family| Joiner {
            agent,
            family,
            role: owner.1,
            target_role: family.name_in_target(owner.1, agent.facts),
        });
        let choice = joiner
            .as_ref()
            .and_then(|it| it.choose(&self.snapshot.pins));
        let Some((joiner, choice)) = joiner.zip(choice) else {
            let reason = agent.owner.map_or(Reason::Unassigned, |_| Reason::Kept);
            return self.unchanged(reason, conditions);
        };
        // No gate watches this agent, so nothing would roll back a config that it cannot run.
        if let Some(condition) = agent.missing_components(joiner.family, choice.role) {
            conditions.insert(0, condition);
            return self.unchanged(Reason::Kept, conditions);
        }
        let delivery = agent.kept_delivery(joiner.family, choice.role);
        // A stopped agent is started on its old row, because keeping its config would leave it stopped.
        let keeps_config =
            !agent.was_stopped() && agent.awaits_key_decision(joiner.family, choice.role);
        if (delivery.is_none() || keeps_config)
            && let Some(condition) = agent.row_condition(owner.0, choice.role)
        {
            conditions.insert(0, condition);
            let reason = agent.owner.map_or(Reason::Unassigned, |_| Reason::Kept);
            return self.unchanged(reason, conditions);
        }
        conditions.splice(..0, agent.addon_condition(joiner.family, choice.role));
        let rollout = joiner.rollout_without_agent();
        if let Some(rollout) = rollout.filter(|r| !r.rolls_back && joiner.is_late(r)) {
            let rollout = rollout.id.clone();
            conditions.push(Condition::Late { rollout });
        }
        Desired {
            owner: Some((owner.0, &choice.role.name)),
            revision: Some(choice.revision),
            delivery,
            offerable: choice.offerable,
            reason: Reason::Stable,
            conditions,
        }
    }
}

impl<'a, F: Facts> Joiner<'_, 'a, F> {
    /// `None` if the family has no config for the agent.
    fn choose(&self, pins: &[SnapshotPin]) -> Option<Choice<'a>> {
        // A new agent that matches a pin gets the pinned revision.
        if let Some(pinned) = self.pinned(pins) {
            return Some(pinned);
        }

        let chosen = first_match![
            // An agent that has the target of a paused rollout keeps it until a rollback reaches its role.
            self.paused_target(),
            // An agent gets a rollout's target once the last wave of its role has passed.
            self.passed_target(),
            // An agent that joins while masking rolls out gets the masked revision at once.
            self.masked_target(),
            // Any other agent gets the stable revision, or its replacement after `muster rollout back`.
            self.stable(),
        ]?;
        match self.family.masked(chosen.revision, self.agent.revision) {
            masked if masked == chosen.revision => Some(chosen),
            masked => self.at(masked),
        }
    }

    fn pinned(&self, pins: &[SnapshotPin]) -> Option<Choice<'a>> {
        let agent = Some(self.agent).filter(|agent| agent.owner.is_none())?;
        self.at(pin::of(pins, &self.family.name, &agent.uid, agent.facts)?.revision)
    }

    fn paused_target(&self) -> Option<Choice<'a>> {
        let rollout = self.followed_rollout().filter(|r| !r.running)?;
        let mut target = self.at(rollout.to)?;
        target.offerable = false;
        let keeps = self.agent.runs(self.family, target.role)
            && self.agent.is_owned_by(&self.family.name)
            && !rollout.rollback_has_reached(self.target_role);
        keeps.then_some(target)
    }

    /// If other roles already depend on the target, this applies even while the rollout is paused.
    fn passed_target(&self) -> Option<Choice<'a>> {
        let rollout = self.followed_rollout()?;
        let target = self.at(rollout.to)?;
        let role_has_passed = rollout.running && rollout.done.contains(self.target_role)
            || rollout.is_depended_on(self.target_role);
        let all_have_passed = rollout.running && rollout.passed;
        (all_have_passed || role_has_passed && self.agent.matches(target.role)).then_some(target)
    }

    /// The stable revision would leak until the last wave, and an overlay changes nothing that other roles depend on.
    fn masked_target(&self) -> Option<Choice<'a>> {
        let rollout = self.followed_rollout()?;
        let is_due = rollout.masks && rollout.running && self.is_late(rollout);
        self.at(rollout.to).filter(|_| is_due)
    }

    fn stable(&self) -> Option<Choice<'a>> {
        let stable = || self.at(self.family.stable?);
        let rollout = self.family.rollout.as_ref();
        let Some(replacement) = rollout.and_then(|r| r.stable_replacement(self.target_role)) else {
            return stable();
        };
        if self.agent.was_stopped() || self.agent.revision == Some(replacement) {
            return self.at(replacement).or_else(stable);
        }
        // An agent that ran the stable revision before the rollout stays on it, because only a wave may update it.
        let runs_stable =
            || stable().is_some_and(|stable| self.agent.runs(self.family, stable.role));
        let rollout = self.followed_rollout();
        if rollout.is_none_or(|rollout| !self.is_late(rollout) && runs_stable()) {
            return stable();
        }
        let choice = self.at(replacement)?;
        self.agent.matches(choice.role).then_some(choice)
    }

    fn at(&self, revision: RevisionNumber) -> Option<Choice<'a>> {
        let (agent, family, name) = (self.agent, self.family, self.role);
        // An agent that is in its role despite its labels, as after an override, must not be matched to another role.
        let is_fixed = |same: &&SnapshotRole| match family.claiming_revision() {
            Some(now) => family.role(now, name).is_some_and(|r| !agent.matches(r)),
            None => agent.runs(self.family, same),
        };
        let same = family.role(revision, name).filter(is_fixed);
        Some(Choice {
            revision,
            role: same.or_else(|| family.counterpart(revision, name, agent.facts))?,
            offerable: true,
        })
    }

    /// The family's rollout, unless the agent is on its member list.
    fn rollout_without_agent(&self) -> Option<&'a SnapshotRollout> {
        let rollout = self.family.rollout.as_ref()?;
        let assignment = self.agent.assignment;
        let is_member = assignment.is_some_and(|assignment| assignment.rollout == rollout.id);
        (!is_member).then_some(rollout)
    }

    /// The rollout whose target the agent can get without a wave. A member qualifies only if it has no config yet.
    fn followed_rollout(&self) -> Option<&'a SnapshotRollout> {
        match self.agent.owner {
            None => self.family.rollout.as_ref(),
            Some(_) => self.rollout_without_agent(),
        }
    }

    /// Whether the agent is joining the family now, or joined it after the rollout opened.
    fn is_late(&self, rollout: &SnapshotRollout) -> bool {
        let joined = self.agent.owned_since;
        !self.agent.is_owned_by(&self.family.name) || joined.is_none_or(|at| at >= rollout.opened)
    }
}
