//! Rules for pinned agents. Only pins of the agent's own family apply.

use super::{Case, Outcome};
use crate::desired_state::{
    Desired, ExpiredPin, PinTarget, Reason, ResolvedAssignment, SnapshotPin,
};
use crate::governance::pin;
use primitives::selector::Facts;

impl<'a, F: Facts> Case<'_, 'a, F> {
    /// `as_member` runs the member rules, which can overrule a selector pin.
    pub fn pinned(&self, as_member: impl Fn() -> Outcome<'a>) -> Outcome<'a> {
        let agent = self.agent;
        let pin = pin::of(&self.snapshot.pins, agent.owner?.0, &agent.uid, agent.facts)?;
        self.apply_pin(pin, as_member)
    }

    /// The rollout's waves were sized without the pinned agents, so it would update all of them at once.
    pub fn pin_expired(
        &self,
        assigned: Option<&ResolvedAssignment<'a>>,
        as_member: impl Fn() -> Outcome<'a>,
    ) -> Outcome<'a> {
        let (rollout, target) = assigned.map(|assigned| (assigned.rollout, assigned.target))?;
        let expired = self.expired_pin()?;
        let is_updated =
            self.agent.offered_by == rollout.id || self.agent.runs(assigned?.family, target);
        if !rollout.running || expired.ended <= rollout.opened || is_updated {
            return None;
        }
        self.apply_pin(&expired.pin, as_member)
    }

    /// The ended selector pin that applied to the agent. An ownership override ends its effect.
    pub(super) fn expired_pin(&self) -> Option<&'a ExpiredPin> {
        let agent = self.agent;
        let (family, _) = agent.owner.filter(|_| agent.granted.is_none())?;
        self.snapshot
            .lapsed
            .iter()
            .find(|ExpiredPin { pin, ended }| {
                pin.family == family
                    && agent.owned_since < Some(*ended)
                    && matches!(&pin.target, PinTarget::Selected(s) if s.matches(agent.facts))
            })
    }

    fn apply_pin(&self, pin: &SnapshotPin, as_member: impl Fn() -> Outcome<'a>) -> Outcome<'a> {
        let pinned = self.at_pinned_revision(pin)?;
        if pinned.offerable {
            return Some(pinned);
        }
        let unpinned = as_member().or_else(|| self.missed_rollback(None));
        let overrules_pin = |unpinned: &Desired<&str>| match unpinned.reason {
            // A selector pin does not keep an agent on a revision that was rolled back.
            Reason::RolledBack { .. } => true,
            // A wave keeps a member that it has already updated, and may deliver the pinned config itself.
            Reason::Wave { .. } => {
                unpinned.delivery == self.agent.delivery || unpinned.delivery == pinned.delivery
            }
            _ => false,
        };
        Some(unpinned.filter(overrules_pin).unwrap_or(pinned))
    }

    fn at_pinned_revision(&self, pin: &SnapshotPin) -> Outcome<'a> {
        let (family, name) = self.agent.owner?;
        let revisions = self.snapshot.family(family)?;
        // The role may have had another name in the pinned revision.
        let role = revisions.role(pin.revision, name);
        let role = role.or_else(|| revisions.only_role(pin.revision, self.agent.facts));
        let has_old_secret = pin.earlier_forms.iter().any(|form| {
            let earlier = role.and_then(|it| revisions.role(*form, &it.name));
            earlier.is_some_and(|it| self.agent.runs(revisions, it))
        });
        Some(Desired {
            owner: Some((family, role.map_or(name, |role| &role.name))),
            revision: Some(pin.revision),
            delivery: role.and_then(|role| self.agent.kept_delivery(revisions, role)),
            // A selector pin sends nothing, except to an agent that would otherwise stay stopped or keep a replaced secret.
            offerable: matches!(pin.target, PinTarget::Agent(_))
                || self.agent.was_stopped()
                || has_old_secret,
            reason: Reason::Pinned,
            conditions: vec![],
        })
    }
}
