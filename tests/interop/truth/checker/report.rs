//! The checker's findings, and their table.

use std::fmt;
use std::time::Duration;

use super::Change;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Violation {
    SilentLoss,
    SilentDuplicates,
    SilentPreview,
    OverstatedLoss,
    NeedlessUnknown,
    BrokenConfigCompleted,
    LostDespiteDurability,
    LeakAfterMasking,
    FalseAlarm,
}

/// Numbers of records.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    pub accepted: usize,
    /// For good, by a fault that the test injected into the backend.
    pub refused: usize,
    pub gone_with_pod: usize,
    /// Missing for neither of those reasons, and so lost by the change.
    pub lost: usize,
    /// The part of `lost` that the backend had asked to be sent again.
    pub lost_in_retry: usize,
    /// The parts of `lost` that the backend refused because of what the collector sent.
    pub misaddressed: usize,
    pub too_large: usize,
    pub repeated: usize,
    /// Spent a whole export interval in collectors.
    pub delayed: usize,
    /// Arrived with personal data.
    pub exposed: usize,
    /// The part of `exposed` that was accepted after masking was rolled out.
    pub leaked: usize,
}

impl std::iter::Sum for Tally {
    fn sum<I: Iterator<Item = Self>>(tallies: I) -> Self {
        tallies.fold(Tally::default(), |a, b| Tally {
            accepted: a.accepted + b.accepted,
            refused: a.refused + b.refused,
            gone_with_pod: a.gone_with_pod + b.gone_with_pod,
            lost: a.lost + b.lost,
            lost_in_retry: a.lost_in_retry + b.lost_in_retry,
            misaddressed: a.misaddressed + b.misaddressed,
            too_large: a.too_large + b.too_large,
            repeated: a.repeated + b.repeated,
            delayed: a.delayed + b.delayed,
            exposed: a.exposed + b.exposed,
            leaked: a.leaked + b.leaked,
        })
    }
}

pub struct Outcome {
    pub change: Change,
    pub tally: Tally,
    pub violations: Vec<Violation>,
}

pub struct Report {
    pub outcomes: Vec<Outcome>,
    pub gaps: Vec<Duration>,
}

impl Report {
    pub fn violations(&self) -> Vec<Violation> {
        self.outcomes
            .iter()
            .flat_map(|it| it.violations.clone())
            .collect()
    }

    pub fn total(&self) -> Tally {
        self.outcomes.iter().map(|it| it.tally).sum()
    }

    pub fn last(&self) -> &Change {
        &self.outcomes.last().unwrap().change
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| accepted  exposed  refused with pod     lost repeated     said  unknown    risks"
        )?;
        for outcome in &self.outcomes {
            writeln!(f, "|{outcome}")?;
        }
        let Tally {
            accepted,
            lost,
            repeated,
            ..
        } = self.total();
        let statements = self.outcomes.iter().map(|it| &it.change.said.rollout);
        let unknown = statements.filter(|it| it.unknown_agents > 0).count();
        let changes = self.outcomes.len();
        write!(
            f,
            "| total: {accepted} accepted, {lost} lost, {repeated} repeated; unknown in {unknown} of {changes} changes"
        )?;
        let mut gaps = self.gaps.clone();
        gaps.sort();
        if let Some(longest) = gaps.last() {
            write!(
                f,
                "; {} listener gaps, median {:.1?}, longest {longest:.1?}",
                gaps.len(),
                gaps[gaps.len() / 2]
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (tally, Change { step, said, .. }) = (self.tally, &self.change);
        let seen = [
            tally.accepted,
            tally.exposed,
            tally.refused,
            tally.gone_with_pod,
            tally.lost,
            tally.repeated,
        ];
        let stated = [
            said.rollout.records,
            said.rollout.unknown_agents,
            said.rollout.risks.len(),
        ];
        seen.iter()
            .chain(&stated)
            .try_for_each(|it| write!(f, "{it:9}"))?;
        write!(f, "  {:?}", step.action)?;
        step.outage.iter().try_for_each(|it| write!(f, " {it:?}"))?;
        step.upset.iter().try_for_each(|it| write!(f, " {it:?}"))?;
        let notes = [
            (said.backlog, "warned"),
            (said.waited, "waited"),
            (said.losing_data, "losing data"),
            (!self.change.completed(), "rolled back"),
        ];
        notes
            .iter()
            .filter(|it| it.0)
            .try_for_each(|it| write!(f, ", {}", it.1))?;
        self.violations
            .iter()
            .try_for_each(|it| write!(f, ", VIOLATION {it:?}"))
    }
}
