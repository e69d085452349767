//! The two-sided check of one edit. It does no I/O.
//!
//! | Violation | Meaning |
//! |---|---|
//! | `SuccessDespite(HARM)` | The rollout completed. Only a loss during the rollout is excused, if Muster states it in full or as unknown |
//! | `RollbackLeft(HARM)` | The harm went on after the rollback |
//! | `SilentLoss` | A rollout that was rolled back states less than was lost |
//! | `UnderstatedLoss`, `OverstatedLoss` | The number differs from the backend's by more than the records of one export interval. It may be lower only in a row with `uncounted` |
//! | `WrongEstimate` | An estimate is off by more than a factor of two and one interval, or no agent is unknown. It may include records that a closed listener turned away |
//! | `Stopped`, `StatedLoss`, `Warned` | A harmless edit did not complete cleanly. A row's `may_warn` lists warnings that are true, as when `durability` is turned off |
//! | `NoHarm` | A harmful edit completed without harm, so its row tests nothing |

mod tests;

use std::collections::BTreeSet;

use super::harm::{Harm, Harms};
use crate::truth::said::Statement;

/// What Muster said about an edit, and what the backends saw.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Of the rollout.
    pub id: String,
    pub completed: bool,
    /// An offer waited for a backlog.
    pub waited: bool,
    pub stated: Statement,
    /// Findings, restart risks, failures and caveats. A preview's effects only describe the edit, and are not among them.
    pub warnings: Vec<String>,
    /// Until the rollout or its rollback ended.
    pub during: Harms,
    pub afterwards: Harms,
    /// Records that a backend refused until then, even if another has them.
    pub refused: usize,
    /// Records that no collector accepted from their source. An estimate may include them.
    pub turned_away: usize,
    /// The records that the affected sources send in one export interval.
    pub one_interval: usize,
    /// No collector counts the loss, as with a filter.
    pub uncounted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Violation {
    SuccessDespite(Harm),
    RollbackLeft(Harm),
    /// A rollout that was rolled back states less than was lost.
    SilentLoss,
    /// Collectors counted the loss, and the number is more than one export interval too low. "Unknown" is no excuse.
    UnderstatedLoss,
    /// The number is more than one export interval too high.
    OverstatedLoss,
    /// An estimate is off by more than a factor of two and one export interval, or no agent is called unknown for it.
    WrongEstimate,
    /// A harmless edit was stopped, lost records, or got a warning.
    Stopped,
    StatedLoss,
    Warned,
    /// A harmful edit completed and did no harm, so its row tests nothing.
    NoHarm,
}

impl Outcome {
    /// What the backends lack of the records from before the rollout ended.
    fn missing(&self) -> usize {
        self.refused
            .max(self.during.get(&Harm::Loss).copied().unwrap_or(0))
    }

    /// Fails unless Muster stopped this harmful edit, or stated its loss.
    #[track_caller]
    pub fn is_accounted_for(&self) {
        assert_eq!(self.violations(false), [].into(), "{self:#?}");
    }

    fn rules_of_numbers(&self) -> [(bool, Violation); 3] {
        let Statement {
            records,
            estimated,
            unknown_agents,
            ..
        } = self.stated;
        let (missing, slack) = (self.missing(), self.one_interval);
        let near = (missing / 2).saturating_sub(slack)..=(missing + self.turned_away) * 2 + slack;
        let is_fair = unknown_agents > 0 && near.contains(&(records + estimated));
        [
            (
                !self.uncounted && records + slack < missing,
                Violation::UnderstatedLoss,
            ),
            (records > missing + slack, Violation::OverstatedLoss),
            (estimated > 0 && !is_fair, Violation::WrongEstimate),
        ]
    }

    pub fn violations(&self, is_harmless: bool) -> BTreeSet<Violation> {
        let lost = self.during.get(&Harm::Loss).copied().unwrap_or(0);
        let is_unknown = self.stated.unknown_agents > 0;
        let states_loss = self.stated.records > 0 || is_unknown;
        let covers_loss = self.stated.records >= lost || is_unknown;
        let mut harms: BTreeSet<Harm> = self.afterwards.keys().copied().collect();
        if self.completed {
            // A rollout that states all that its restarts lost does not claim a success.
            let is_stated = |it: &Harm| *it == Harm::Loss && covers_loss;
            harms.extend(self.during.keys().filter(|it| !is_stated(it)));
        }
        // Whether a cutoff also loses accepted records depends only on where the path is cut.
        if harms.contains(&Harm::Cutoff) {
            harms.remove(&Harm::Loss);
        }
        let is_unharmed = self.during.is_empty() && self.afterwards.is_empty();
        let rules = [
            (!self.completed && !covers_loss, Violation::SilentLoss),
            (is_harmless && !self.completed, Violation::Stopped),
            (is_harmless && states_loss, Violation::StatedLoss),
            (is_harmless && !self.warnings.is_empty(), Violation::Warned),
            (
                !is_harmless && self.completed && is_unharmed,
                Violation::NoHarm,
            ),
        ];
        let of_harm = if self.completed {
            Violation::SuccessDespite
        } else {
            Violation::RollbackLeft
        };
        let broken = rules
            .into_iter()
            .chain(self.rules_of_numbers())
            .filter_map(|(is_broken, it)| is_broken.then_some(it));
        harms.into_iter().map(of_harm).chain(broken).collect()
    }
}
