//! Families with the same precedence that claim one agent. Neither wins: the agent keeps its owner, or stays unassigned.

use super::{Claim, Owner, Ownership, Snapshot};

impl Snapshot {
    /// The families that tie with the first claim, including its own. Empty if it has no equal.
    ///
    /// A family whose configs lack the approvals that the first one requires does not count, since a tie would let it keep
    /// new agents from that family.
    pub fn tied<'p>(&self, claims: &[Claim<'p>]) -> Vec<&'p str> {
        let [first, _, ..] = claims else {
            return vec![];
        };
        let precedence = |family: &str| self.family(family).map(|it| it.precedence);
        let required = self.approvals(first.family).required;
        let is_equal = |family: &&'p str| {
            *family == first.family
                || precedence(family) == precedence(first.family)
                    && self.approvals(family).given >= required
        };

        let tied = Vec::from_iter(claims.iter().map(|it| it.family).filter(is_equal));
        if tied.len() > 1 { tied } else { vec![] }
    }

    /// Moves to the front the tied claim of the family that an override names or, failing that, of the agent's owner.
    /// Returns false if there is a tie and neither is part of it, so that no claim wins.
    pub fn break_tie(&self, claims: &mut [Claim<'_>], ownership: Ownership<'_>) -> bool {
        let tied = self.tied(claims);
        let position = |(family, _): Owner<'_>| {
            let at = claims.iter().position(|it| it.family == family);
            at.filter(|_| tied.contains(&family))
        };
        let chosen = (ownership.granted.and_then(position)).or(ownership.owner.and_then(position));

        if let Some(at) = chosen {
            claims[..=at].rotate_right(1);
        }
        tied.is_empty() || chosen.is_some()
    }
}
