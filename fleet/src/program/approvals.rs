//! Keeps the new agents of a family with approvals from going to a revision with fewer.

use super::{Claim, Program, Whose};

/// A family's approvals, as they affect who gets an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Approvals {
    /// What the family requires of any config for its agents.
    pub required: u32,
    /// The fewest of any revision that it can give to a new agent.
    pub given: u32,
}

impl Program {
    /// The approvals of a family; none if it does not exist.
    pub fn approvals(&self, family: &str) -> Approvals {
        self.family(family)
            .map(|family| family.approvals)
            .unwrap_or_default()
    }

    /// Moves to the front the first claim with as many approvals as every claim below it requires. This decides where a
    /// new agent goes and keeps it there; it never moves an agent that another family owns.
    pub(super) fn prefer_approved(&self, claims: &mut [Claim<'_>], whose: Whose<'_>) {
        let satisfies_the_rest = |at: &usize| {
            let mut rest = claims[at + 1..].iter();
            rest.all(|lower| {
                self.approvals(lower.family).required <= self.approvals(claims[*at].family).given
            })
        };
        let Some(winner) = (0..claims.len()).find(satisfies_the_rest) else {
            return;
        };
        let agrees = |(family, _): (&str, &str)| family == claims[winner].family;
        if whose.owner.is_none_or(agrees) && whose.granted.is_none_or(agrees) {
            claims[..=winner].rotate_right(1);
        }
    }
}
