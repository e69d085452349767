//! Compares what happened to the records with what Muster said. It does no I/O.
//!
//! A record is **accepted** once a collector has acknowledged it, or it is in the tailed file. If it never arrives, the
//! change **lost** it, unless a fault that the test injected refused it, or it was in the memory of a replaced pod. A
//! refusal for a wrong key, a wrong path or a request above 2 MiB is a loss. The checker compares that with the
//! preview, the rollout and the certificate:
//!
//! | Violation | Meaning |
//! |---|---|
//! | `SilentLoss` | More was lost than stated. An unknown agent covers one pod, and a restart risk covers only its own component |
//! | `SilentDuplicates` | Records arrived twice, and neither a restart risk nor, for up to 1,000, `repeating_agents` says that they can |
//! | `SilentPreview` | The preview did not name a lost backlog, or one of the rollout's risks |
//! | `OverstatedLoss` | The number is over 10% too high. It may include records that were refused or went with a pod: up to 1,000, or all after a rollback. It may also include the copies of a file that is read again |
//! | `NeedlessUnknown` | The loss is unknown without a cause: a killed collector, a replaced pod, a restart of Muster, a rollback of a collector that was still starting or of a durable canary in an outage, or a config without `telemetry` |
//! | `BrokenConfigCompleted` | A revision completed although one of its pipelines delivers nothing |
//! | `LostDespiteDurability` | A family with `durability` lost a record, other than through the step's own wrong key or path |
//! | `LeakAfterMasking` | An address arrived that was accepted after the overlay had completed |
//! | `FalseAlarm` | A safe config got a warning, or a step without trouble warned, stopped, or waited although no record was delayed |
//!
//! The checker has a unit test for each rule. Release 0.3.0 fails it, with `SilentLoss` and `BrokenConfigCompleted`:
//!
//! ```text
//! MUSTER_BIN=$(scripts/older 4b617ce7 testing) make truth TESTS='20_s_of_503 only_401'
//! ```

mod report;
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

pub use self::report::{Outcome, Report, Tally, Violation};
use super::backend::Fault;
use super::configs::{FILE_RECEIVER, Shape};
use super::ledger::{Record, Refusal, Stream, Time};
use super::said::{Harm, Risk, Said, Statement};
use super::schedule::{Action, Step, Upset};

/// Of the records that an injected fault or a pod took, Muster may count this many as its own loss. A collector's
/// last export does not tell them from those that it dropped when it stopped.
const AMBIGUOUS: usize = 1000;

/// The most records of one stream that a persistent queue has in flight when its collector stops.
const IN_FLIGHT: usize = 1000;

/// An agent is listed as losing data for this long after its last loss.
const LOSS_IS_LISTED: Time = Time::from_secs(300);

pub struct History {
    pub shape: Shape,
    pub streams: Vec<Stream>,
    pub changes: Vec<Change>,
    pub replacements: Vec<Replacement>,
}

/// It answers for the records from the previous change's `drained` to its own.
#[derive(Clone, Debug)]
pub struct Change {
    pub step: Step,
    pub ended: Time,
    pub drained: Time,
    /// Pods in which a collector was stopped before it listened.
    pub cut_short: usize,
    /// Pods in which a collector was killed.
    pub killed: usize,
    pub said: Said,
}

pub struct Replacement {
    pub pod: &'static str,
    /// When the collector process that ended with the pod was accepting records.
    pub held: Range<Time>,
}

impl Change {
    pub fn new(step: Step) -> Self {
        Change {
            step,
            ended: Time::ZERO,
            drained: Time::ZERO,
            cut_short: 0,
            killed: 0,
            said: Said::default(),
        }
    }

    pub fn completed(&self) -> bool {
        self.said.certificate.is_some()
    }
}

pub fn check(history: &History) -> Report {
    let mut from = Time::ZERO;
    let mut loss_is_listed_until = Time::ZERO;
    let judge = |change: &Change| {
        let period = std::mem::replace(&mut from, change.drained)..change.drained;
        let tallies: Vec<_> = history
            .streams
            .iter()
            .map(|it| (it, history.tally(it, &period)))
            .collect();
        let total: Tally = tallies.iter().map(|(_, tally)| *tally).sum();

        let follows_loss = period.start < loss_is_listed_until;
        if total.lost + total.refused > 0 {
            loss_is_listed_until = change.drained + LOSS_IS_LISTED;
        }

        let case = Case {
            shape: &history.shape,
            change,
            tallies,
            total,
            follows_loss,
        };
        Outcome {
            change: change.clone(),
            tally: total,
            violations: case.violations(),
        }
    };
    Report {
        outcomes: history.changes.iter().map(judge).collect(),
        gaps: history
            .streams
            .iter()
            .flat_map(|it| it.gaps.clone())
            .collect(),
    }
}

impl History {
    fn tally(&self, stream: &Stream, period: &Range<Time>) -> Tally {
        let masking = self
            .changes
            .iter()
            .find(|it| it.step.action == Action::Mask && it.completed());
        let interval = Time::from_secs(self.shape.interval.unwrap_or(60));
        let mut tally = Tally::default();
        for record in &stream.records {
            let Some(accepted) = record.accepted else {
                continue;
            };
            let replaced = self
                .replacements
                .iter()
                .any(|it| it.pod == stream.exit && it.held.contains(&accepted));
            if !replaced {
                tally.repeated += record
                    .arrivals
                    .iter()
                    .skip(1)
                    .filter(|at| period.contains(*at))
                    .count();
            }
            if period.contains(&accepted) {
                // The volume outlives the pod, so with durability a replacement excuses no loss.
                count(&mut tally, record, replaced && !self.shape.durable);
                let is_late = record
                    .arrivals
                    .first()
                    .is_some_and(|at| *at > accepted + interval);
                tally.delayed += usize::from(is_late && stream.receiver != FILE_RECEIVER);
                tally.leaked +=
                    usize::from(record.exposed && masking.is_some_and(|it| it.ended < accepted));
            }
        }
        tally
    }
}

fn count(tally: &mut Tally, record: &Record, replaced: bool) {
    tally.accepted += 1;
    if !record.arrivals.is_empty() {
        tally.exposed += usize::from(record.exposed);
    } else if record.refusal == Some(Refusal::Injected) {
        tally.refused += 1;
    } else if replaced {
        tally.gone_with_pod += 1;
    } else {
        tally.lost += 1;
        tally.lost_in_retry += usize::from(record.deferred && record.refusal.is_none());
        tally.misaddressed += usize::from(record.refusal == Some(Refusal::Misaddressed));
        tally.too_large += usize::from(record.refusal == Some(Refusal::TooLarge));
    }
}

/// One change, with what happened to each stream during it.
struct Case<'a> {
    shape: &'a Shape,
    change: &'a Change,
    tallies: Vec<(&'a Stream, Tally)>,
    total: Tally,
    /// Agents may still be listed for the records that an earlier change has lost, or that the backend refused during it.
    follows_loss: bool,
}

impl Case<'_> {
    fn violations(&self) -> Vec<Violation> {
        let Change { step, said, .. } = self.change;
        let outage_lost = step.fault() == Some(Fault::Unavailable) && self.total.lost_in_retry > 0;
        let unpreviewed = said
            .rollout
            .risks
            .iter()
            .any(|it| !said.previewed_risks.contains(it));
        // No queue protects against the schedule's own wrong key or path. Muster must still state that loss.
        let unavoidable = if step.is_mistake() {
            self.total.misaddressed
        } else {
            0
        };
        let rules = [
            (
                step.is_mistake() && self.change.completed(),
                Violation::BrokenConfigCompleted,
            ),
            (
                outage_lost && !said.backlog || unpreviewed,
                Violation::SilentPreview,
            ),
            (
                self.shape.durable && self.total.lost > unavoidable,
                Violation::LostDespiteDurability,
            ),
            (self.total.leaked > 0, Violation::LeakAfterMasking),
            (self.is_false_alarm(), Violation::FalseAlarm),
        ];
        let mut violations: Vec<_> = broken(rules).collect();
        for statement in [&said.rollout].into_iter().chain(&said.certificate) {
            violations.extend(self.contradictions(statement));
        }
        violations.sort();
        violations.dedup();
        violations
    }

    fn contradictions(&self, statement: &Statement) -> impl Iterator<Item = Violation> {
        let Tally {
            lost,
            refused,
            gone_with_pod,
            ..
        } = self.total;
        // A rollback states all that was dropped under the config that it takes back.
        let ambiguous = if self.change.completed() {
            AMBIGUOUS
        } else {
            usize::MAX
        };
        let most =
            lost + lost / 10 + (refused + gone_with_pod).min(ambiguous) + self.copies(statement);
        let repeats = |(stream, tally): &(&Stream, Tally)| {
            let excused = if statement.may_repeat { IN_FLIGHT } else { 0 };
            tally.repeated > excused && !names(&statement.risks, stream, Harm::Repeats)
        };
        broken([
            (
                statement.records < self.least(statement),
                Violation::SilentLoss,
            ),
            (statement.records > most, Violation::OverstatedLoss),
            (
                statement.unknown_agents > self.may_be_unknown(),
                Violation::NeedlessUnknown,
            ),
            (
                self.tallies.iter().any(repeats),
                Violation::SilentDuplicates,
            ),
        ])
    }

    /// A file that is read again, by a change and by its rollback, puts copies into the queues. Dropping one loses no
    /// record, but Muster cannot know that.
    fn copies(&self, statement: &Statement) -> usize {
        let streams = self.tallies.iter().map(|(stream, _)| *stream);
        let lines = streams
            .filter(|it| names(&statement.risks, it, Harm::Repeats))
            .flat_map(|it| &it.records);
        2 * lines
            .filter(|it| it.accepted < Some(self.change.drained))
            .count()
    }

    /// The loss that the statement's number must cover. Each unknown agent excuses the loss of one pod.
    fn least(&self, statement: &Statement) -> usize {
        let mut by_pod = BTreeMap::<_, usize>::new();
        for (stream, tally) in &self.tallies {
            // A receiver's risk does not explain a record that had reached an exporter.
            let at_risk = names(&statement.risks, stream, Harm::Loses);
            *by_pod.entry(stream.exit).or_default() += if at_risk {
                tally.lost_in_retry + tally.misaddressed + tally.too_large
            } else {
                tally.lost
            };
        }
        let mut losses: Vec<_> = by_pod.into_values().collect();
        losses.sort_unstable();
        losses.iter().rev().skip(statement.unknown_agents).sum()
    }

    /// The number of agents whose last export Muster can have missed.
    fn may_be_unknown(&self) -> usize {
        let step = &self.change.step;
        let cut_short = if self.change.completed() {
            0
        } else {
            self.change.cut_short
        };
        // A canary that is undone at once has only its last export, which counts refused and interrupted requests as one.
        // A disk queue keeps the latter.
        let is_in_doubt =
            self.shape.durable && step.action == Action::RollOutAndUndo && step.fault().is_some();
        let canaries = self.shape.direct.len().min(1) + usize::from(self.shape.chain.is_some());
        let cut_short = if is_in_doubt {
            cut_short.max(canaries)
        } else {
            cut_short
        };
        match step.upset {
            // A local config sends no metrics.
            _ if self.shape.local => usize::MAX,
            Some((Upset::KillMuster, _)) => usize::MAX,
            Some((Upset::ReplacePod, _)) => self.change.killed + cut_short + 1,
            None => self.change.killed + cut_short,
        }
    }

    fn is_false_alarm(&self) -> bool {
        let Change { step, said, .. } = self.change;
        let of_queues = said.backlog || said.waited;
        let stopped = !self.change.completed() && step.action != Action::RollOutAndUndo;
        let shows_new_loss = said.losing_data && !self.follows_loss;
        self.shape.is_safe() && !said.previewed_risks.is_empty()
            || self.shape.durable && of_queues
            || step.is_quiet() && (said.backlog || stopped || said.rollout.records > 0)
 // An edge does have a backlog while its gateway is slow to restart.
 || step.is_quiet() && (said.waited || shows_new_loss) && self.total.delayed == 0
    }
}

fn names(risks: &[Risk], stream: &Stream, harm: Harm) -> bool {
    risks
        .iter()
        .any(|it| it.role == stream.role && it.component == stream.receiver && it.harm == harm)
}

fn broken<const N: usize>(rules: [(bool, Violation); N]) -> impl Iterator<Item = Violation> {
    rules
        .into_iter()
        .filter_map(|(is_broken, violation)| is_broken.then_some(violation))
}
