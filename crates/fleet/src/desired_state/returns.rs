//! A family that goes back from its first revision gives way to the families whose agents it took.
//!
//! Selectors decide which agent returns where, since the pods that were taken may have been replaced long ago.

use primitives::selector::Facts;

use super::{Claim, Owner, RevisionNumber, Snapshot, SnapshotFamily};

impl SnapshotFamily {
    /// The families whose agents return to them instead of getting this revision. Empty unless it is a baseline.
    pub fn returns_to(&self, revision: RevisionNumber) -> &[String] {
        self.returns.get(&revision).map_or(&[], Vec::as_slice)
    }

    /// Whether `family` is among [`Self::returns_to`].
    pub fn gives_back(&self, revision: RevisionNumber, family: &str) -> bool {
        self.returns_to(revision).iter().any(|it| it == family)
    }

    /// It gives way from the start of the rollout, or `ownerChange: auto` would take a returned agent again.
    fn gives_way_to(&self, family: &str) -> bool {
        let revision = match &self.rollout {
            Some(it) if it.back && !it.rolls_back || it.passed && it.running => Some(it.to),
            Some(it) => it.rollback_target.or(self.stable),
            None => self.stable,
        };
        revision.is_some_and(|it| self.gives_back(it, family))
    }
}

impl Snapshot {
    /// The family among `families` that has the best claim on an agent, with its role.
    pub fn earlier_owner(&self, families: &[String], facts: &impl Facts) -> Option<Owner<'_>> {
        if families.is_empty() {
            return None;
        }
        let mut claims = self.claims(facts).into_iter();
        claims
            .find(|claim| families.iter().any(|it| it == claim.family))?
            .only()
    }

    /// Removes each claim that gives way to one of lower precedence.
    pub(super) fn drop_yielding(&self, claims: &mut Vec<Claim<'_>>) {
        for at in (0..claims.len().saturating_sub(1)).rev() {
            let yields = self.family(claims[at].family).is_some_and(|family| {
                let mut lower = claims[at + 1..].iter().filter_map(Claim::only);
                lower.any(|(name, _)| family.gives_way_to(name))
            });
            if yields {
                claims.remove(at);
            }
        }
    }
}
