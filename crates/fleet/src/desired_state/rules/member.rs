//! Rules for an agent on a rollout's member list. Those that roll it back are in `rollback.rs`.

use super::{Case, Outcome};
use crate::desired_state::{
    Condition, Desired, Owner, Reason, ResolvedAssignment, RoleMatch, SnapshotFamily, SnapshotRole,
    SnapshotRollout, Subject, matching,
};
use primitives::digest::Digest;
use primitives::selector::Facts;

pub(in crate::desired_state) struct Member<'c, 'a, F> {
    pub case: &'c Case<'c, 'a, F>,
    pub(super) agent: &'c Subject<'a, F>,
    pub(super) family: &'a SnapshotFamily,
    pub(super) rollout: &'a SnapshotRollout,
    pub(super) wave: &'c ResolvedAssignment<'a>,
    /// The owner that a rollback returns the agent to, if the rollout moves it from another family or role.
    pub(super) taken_from: Option<Owner<'a>>,
}

impl<'c, 'a, F: Facts> Member<'c, 'a, F> {
    /// `None` if the agent's assignment is void, because an override or another family has moved it since it was listed.
    pub fn of(case: &'c Case<'c, 'a, F>, wave: &'c ResolvedAssignment<'a>) -> Option<Self> {
        let (agent, family, rollout) = (case.agent, wave.family, wave.rollout);
        let (assignment, ownership) = (agent.assignment?, agent.ownership());
        let listed_as = (family.name.as_str(), assignment.role);
        // An agent that an operator has moved does not wait for the rollout of the family that it leaves.
        let is_leaving = (agent.owner.zip(agent.granted))
            .is_some_and(|(owner, to)| to != owner && case.winning_claim() == Some(to));
        if is_leaving || ownership.blocks_move(rollout, listed_as) {
            return None;
        }
        let taken_from = wave.taken_from(agent);
        let is_listed_owner = |owner: Owner<'_>| {
            owner.0 == family.name
                || case.snapshot.is_takeover(&family.name, taken_from, owner)
                || agent.offered_by == rollout.id && family.gives_back(rollout.to, owner.0)
        };
        agent.owner.is_none_or(is_listed_owner).then_some(Member {
            case,
            agent,
            family,
            rollout,
            wave,
            taken_from,
        })
    }

    /// Relabelling does not take the target away from a member that already has it.
    pub fn role_mismatch(
        &self,
        fit: impl Fn(&[SnapshotRole], &SnapshotRole) -> RoleMatch,
    ) -> Outcome<'a> {
        if !self.is_wave_offering() || self.was_offered() || self.keeps_target() {
            return None;
        }
        let roles = self.family.roles(self.rollout.to);
        let condition = match fit(roles, self.wave.target) {
            RoleMatch::Only => return None,
            RoleMatch::Not => Condition::Relabelled {
                rollout: self.rollout.id.clone(),
            },
            RoleMatch::Ambiguous => {
                Condition::ambiguous_role(&self.family.name, &matching(roles, self.agent.facts))
            }
        };
        Some(self.case.unchanged(Reason::Kept, vec![condition]))
    }

    pub fn missing_components(&self) -> Outcome<'a> {
        let (family, target) = (self.family, self.wave.target);
        if !self.is_wave_offering()
            || self.was_offered() && !self.agent.forgoes_package(family, target)
        {
            return None;
        }
        let condition = self.agent.missing_components(family, target)?;
        Some(self.case.unchanged(Reason::Kept, vec![condition]))
    }

    pub fn wave(&self) -> Outcome<'a> {
        (self.is_wave_offering() || self.keeps_target()).then(|| self.updated())
    }

    pub(super) fn updated(&self) -> Desired<&'a str> {
        let rollout = self.rollout.id.as_str();
        Desired {
            owner: Some(self.listed_as()),
            revision: Some(self.rollout.to),
            delivery: self.agent.delivery_in(self.family, self.wave.target),
            offerable: self.rollout.running && self.wave.open,
            reason: Reason::Wave { rollout },
            conditions: Vec::from_iter(self.agent.addon_condition(self.family, self.wave.target)),
        }
    }

    /// The member must not join another family, because this rollout did not list it as a takeover.
    pub fn unowned(&self, as_new: impl FnOnce() -> Desired<&'a str>) -> Outcome<'a> {
        let decision = self.agent.owner.is_none().then(as_new)?;
        let (family, _) = decision.owner?;
        (decision.delivery.is_some() && family == self.family.name).then_some(decision)
    }

    pub fn restarted(&self) -> Outcome<'a> {
        if !self.agent.was_stopped() || !self.is_in_listed_role() {
            return None;
        }
        let mut decision = self.waiting();
        let name = &self.wave.target.name;
        if let Some(revision) = self.rollout.stable_replacement(name)
            && let Some(role) = self.family.role(revision, name)
        {
            decision.revision = Some(revision);
            decision.delivery = self.agent.kept_delivery(self.family, role);
        }
        Some(self.offer_if_changed(decision))
    }

    pub fn catch_up(&self) -> Outcome<'a> {
        let is_due = !self.is_skipped()
            && !self.joined_superseded_rollout()
            && self.missed_stable()
            && self.case.expired_pin().is_none();
        is_due.then(|| self.offer_if_changed(self.waiting()))
    }

    pub fn waiting(&self) -> Desired<&'a str> {
        let rollout = self.rollout.id.as_str();
        let left_behind = self.is_left_behind().then(|| self.family.left_behind());
        let addons = self.agent.addon_condition(self.family, self.wave.target);
        Desired {
            owner: self.agent.owner,
            revision: self.rollout.from,
            delivery: self.previous_delivery(),
            offerable: false,
            reason: Reason::Waiting { rollout },
            conditions: left_behind.into_iter().chain(addons).collect(),
        }
    }

    fn offer_if_changed(&self, mut decision: Desired<&'a str>) -> Desired<&'a str> {
        decision.offerable =
            decision.delivery.is_some() && decision.delivery != self.agent.delivery;
        decision
    }
}

// What the rules ask about a member.
impl<'a, F: Facts> Member<'_, 'a, F> {
    pub(super) fn listed_as(&self) -> Owner<'a> {
        self.wave.listed_as()
    }

    fn is_in_listed_role(&self) -> bool {
        self.agent.owner == Some(self.listed_as())
    }

    pub(super) fn is_wave_offering(&self) -> bool {
        self.rollout.running && self.wave.open && !self.wave.covered
    }

    pub(super) fn was_offered(&self) -> bool {
        self.wave.was_offered(self.agent)
    }

    /// Whether the rollout began to roll back before it reached the member.
    pub(super) fn is_skipped(&self) -> bool {
        self.rollout.rolls_back && !self.was_offered()
    }

    /// A skipped member that runs the target got it from a superseded rollout, so it counts as left behind instead.
    fn keeps_target(&self) -> bool {
        let target = self.wave.target;
        let differs =
            |previous: &SnapshotRole| self.agent.differs_between(self.family, previous, target);
        self.agent.runs(self.family, target)
            && !(self.is_skipped() && self.previous_role().is_some_and(differs))
    }

    /// A skipped member is not left behind if its role is new in the target, or if it runs a first rollout's baseline.
    fn is_left_behind(&self) -> bool {
        let runs_baseline = || self.agent.delivery == Some(self.agent.baseline(self.wave.target));
        self.is_skipped()
            && self.is_in_listed_role()
            && (self.previous_role().is_some() || self.rollout.from.is_none() && !runs_baseline())
    }

    /// The member's role in the revision before the rollout, unless that role's config was never meant for it.
    pub(super) fn previous_role(&self) -> Option<&'a SnapshotRole> {
        let previous = self.wave.previous.filter(|_| self.is_in_listed_role())?;
        let never_had_it = self.agent.offered_by.is_empty()
            && !self.agent.runs(self.family, previous)
            && self.joined_by_new_selector();
        (!never_had_it).then_some(previous)
    }

    pub(super) fn previous_delivery(&self) -> Option<Digest> {
        self.agent.kept_delivery(self.family, self.previous_role()?)
    }

    /// Whether the member is in the family only because the target revision changed its role's selector.
    pub(super) fn joined_by_new_selector(&self) -> bool {
        self.agent.joined_since(self.rollout.since)
            && self.wave.previous.is_some_and(|previous| {
                previous.selector != self.wave.target.selector && !self.agent.matches(previous)
            })
    }

    /// Such a member keeps the config that it joined with until a wave reaches it.
    pub(super) fn joined_superseded_rollout(&self) -> bool {
        self.agent.joined_since(self.rollout.since) && !self.agent.joined_since(self.rollout.opened)
    }

    /// Whether the member was offline when the rest of its role moved to the stable revision, and can safely follow now.
    pub(super) fn missed_stable(&self) -> bool {
        let agent = self.agent;
        let (Some(stable), Some(current)) = (self.rollout.from, agent.revision) else {
            return false;
        };
        // A newer revision from outside any rollout belongs to a late joiner of a superseded rollout, which missed nothing.
        let is_outdated = current < stable || current > stable && !agent.offered_by.is_empty();
        is_outdated
            && stable < self.rollout.to
            && !self.rollout.rejects_stable()
            && !self.family.is_unfinished(agent.offered_by)
            && self.wave.previous.is_some_and(|role| {
                agent.matches(role) && agent.missing_components(self.family, role).is_none()
            })
    }
}
