use super::{Approvals, Claim, Program, Whose};
use crate::program::tests::comparison::probe;

impl Program {
    pub fn approvals(&self, family: &str) -> Approvals {
        self.family(family)
            .map(|family| family.approvals)
            .unwrap_or_default()
    }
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
        if probe(318, whose.owner.is_none_or(agrees))
            && probe(319, whose.granted.is_none_or(agrees))
        {
            claims[..=winner].rotate_right(1);
        }
    }
}
