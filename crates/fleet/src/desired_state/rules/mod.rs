//! The rules that `desired.rs` lists. They run for every agent on every scan, so they borrow names instead of copying them.

mod join;
mod keys;
mod member;
mod ownership;
mod pins;
mod returns;
mod rollback;

pub(super) use member::Member;
pub(super) use ownership::Claims;
pub use ownership::other_claims;

use super::{Condition, Desired, Owner, Reason, Snapshot, Subject};
use otelconfig::family::stop_delivery;
use primitives::selector::Facts;

/// Evaluates `Option`s in order, up to the first `Some`.
macro_rules! first_match {
    ($first:expr, $($rest:expr,)+) => { $first$(.or_else(|| $rest))+ };
}
pub(super) use first_match;

/// A rule's decision, or `None` if the rule does not apply.
pub(super) type Outcome<'a> = Option<Desired<&'a str>>;

/// The input of every rule.
pub(super) struct Case<'c, 'a, F> {
    pub agent: &'c Subject<'a, F>,
    pub snapshot: &'a Snapshot,
}

impl<'a, F: Facts> Case<'_, 'a, F> {
    pub fn stopped(&self) -> Outcome<'a> {
        self.agent.stopped.then(|| Desired {
            delivery: Some(stop_delivery()),
            offerable: true,
            ..self.unchanged(Reason::Stopped, vec![])
        })
    }

    /// The claim with the highest precedence, unless it is ambiguous or no family wins a tie.
    fn winning_claim(&self) -> Option<Owner<'a>> {
        let mut claims = self.snapshot.claims(self.agent.facts);
        let has_winner = self.snapshot.break_tie(&mut claims, self.agent.ownership());
        claims.first().filter(|_| has_winner)?.only()
    }

    /// A decision that leaves the agent's owner and config as they are.
    fn unchanged(&self, reason: Reason<&'a str>, conditions: Vec<Condition>) -> Desired<&'a str> {
        Desired {
            owner: self.agent.owner,
            revision: None,
            delivery: None,
            offerable: false,
            reason,
            conditions,
        }
    }
}
