//! Rules that give an agent back to the family that it was taken from, in place of a baseline.

use primitives::selector::Facts;

use super::{Case, Claims, Member, Outcome};
use crate::desired_state::{Desired, Owner, Reason, RevisionNumber, SnapshotFamily};

impl<'a, F: Facts> Case<'_, 'a, F> {
    /// Where the agent goes instead of getting this revision. Once it has either, relabelling does not move it.
    pub(super) fn earlier_owner(
        &self,
        family: &SnapshotFamily,
        revision: RevisionNumber,
    ) -> Option<Owner<'a>> {
        let (families, owner) = (family.returns.get(&revision)?, self.agent.owner?);
        if owner.0 != family.name {
            return family.gives_back(revision, owner.0).then_some(owner);
        }
        if self
            .agent
            .revision
            .is_some_and(|it| family.returns.contains_key(&it))
        {
            return None;
        }
        self.snapshot.earlier_owner(families, self.agent.facts)
    }
}

impl<'a, F: Facts> Member<'_, 'a, F> {
    /// A member that cannot run the earlier family's config keeps its own, since the baseline would stop its pipelines.
    pub fn given_back(&self) -> Outcome<'a> {
        let owner = self.case.earlier_owner(self.family, self.rollout.to)?;
        if !self.is_wave_offering() && self.agent.owner != Some(owner) {
            return None;
        }
        let joined = self.case.join(owner, vec![]);
        if joined.delivery.is_none() {
            return Some(joined);
        }
        let rollout = self.rollout.id.as_str();
        Some(Desired {
            offerable: joined.offerable && self.is_wave_offering(),
            reason: Reason::Wave { rollout },
            conditions: vec![],
            ..joined
        })
    }
}

impl<'a, F: Facts> Claims<'_, 'a, F> {
    /// An agent that its family no longer selects was relabelled, so an operator decides.
    pub fn given_back(&self) -> Outcome<'a> {
        let family = self.owning_family()?;
        let owner = self
            .case
            .earlier_owner(family, family.claiming_revision()?)?;
        family.claim(self.agent.facts).map(|_| self.join(owner))
    }
}
