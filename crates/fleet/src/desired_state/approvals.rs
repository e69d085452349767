//! Stops a family from bypassing another family's approvals by claiming its new agents with a higher precedence.

use super::{Claim, Owner, Ownership, Snapshot};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Approvals {
    /// How many approvals the family requires of any config for its agents.
    pub required: u32,
    /// The fewest approvals of any revision that it can give to a new agent.
    pub given: u32,
}

impl Snapshot {
    /// Zero for a family that does not exist.
    pub fn approvals(&self, family: &str) -> Approvals {
        let family = self.family(family);
        family.map(|family| family.approvals).unwrap_or_default()
    }

    /// Moves to the front the first claim with as many approvals as every claim below it requires. This decides where a
    /// new agent goes and keeps it there; it never moves an agent that another family owns.
    pub(super) fn prefer_approved(&self, claims: &mut [Claim<'_>], ownership: Ownership<'_>) {
        let satisfies_the_rest = |at: &usize| {
            let mut rest = claims[at + 1..].iter();
            rest.all(|lower| {
                self.approvals(lower.family).required <= self.approvals(claims[*at].family).given
            })
        };
        let Some(winner) = (0..claims.len()).find(satisfies_the_rest) else {
            return;
        };
        let is_winner = |(family, _): Owner<'_>| family == claims[winner].family;
        if ownership.owner.is_none_or(is_winner) && ownership.granted.is_none_or(is_winner) {
            claims[..=winner].rotate_right(1);
        }
    }
}
