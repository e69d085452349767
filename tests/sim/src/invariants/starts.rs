//! Starts: a rollout begins only with its approval, and only once the family's previous one has ended.

use std::collections::BTreeSet;

use fleet::rollout::State;

use super::{Fact, Invariant, Verdict, hold};
use crate::types::CONTROL;

#[derive(Debug, Default)]
pub struct Starts {
    needs_approval: bool,
    /// The revisions for which a second operator has sent an approval.
    approved: BTreeSet<(&'static str, u64)>,
}

impl Starts {
    pub fn check(&mut self, fact: &Fact) -> Verdict {
        match fact {
            Fact::ApprovalsRequired => self.needs_approval = true,
            Fact::Approving { family, revision } => {
                self.approved.insert((family, *revision));
            }
            Fact::Applied { group, ledger, .. } if *group == CONTROL => {
                let mut families = BTreeSet::new();
                let begun = |state| {
                    matches!(
                        state,
                        State::Running | State::Paused | State::Halted | State::RollingBack
                    )
                };
                for doc in ledger.rollouts().filter(|doc| begun(doc.moves.state)) {
                    let is_approved = self.approved.iter().any(|it| *it == (&doc.family, doc.to));
                    hold(
                        is_approved || !self.needs_approval,
                        Invariant::Start,
                        || format!("{} has begun without approval", doc.id),
                    )?;
                    hold(families.insert(&doc.family), Invariant::Start, || {
                        format!(
                            "{} has begun beside another rollout of {}",
                            doc.id, doc.family
                        )
                    })?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}
