//! The `leaks` check: has the update taken masking from a collector, or does one export matches that should have been masked?
//!
//! It judges every member of a wave and not a sample, because one match is a failure.

use super::{EXAMPLES_MAX, Example, Mean, Report, SKEW_MS, Symptom, Tally};
use crate::reasons::Waiting;
use crate::rollout::CheckResult;
use crate::usage::counts::Step;
use crate::usage::series::Series;
use primitives::wording::{plural, thousands};

/// What the members of a wave, or some of them, have counted since their update.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Leaks {
    /// `no_baseline` has the members that leaked in the same way before their update.
    pub tally: Tally,
    examined: u64,
    /// On the members that failed.
    matched: u64,
    examples: Vec<[u8; 16]>,
    /// Members that sent counts before their update, and send none since.
    silenced: u32,
    /// Members with a new match that is not stored yet.
    unstored: u32,
    /// Failed members whose config has lost masking, and what one of them lacks.
    exposed: u32,
    lacking: String,
}

/// A member that was offered the revision.
pub struct Updated<'a> {
    pub uid: [u8; 16],
    pub series: Option<&'a Series>,
    /// Its stored matches.
    pub matches: &'a [Step],
    /// Its own metrics reached Muster before the rollout.
    pub had_counts: bool,
    /// 0 if its collector needed no restart.
    pub offered_ms: u64,
    /// Its first counts are overdue.
    pub is_overdue: bool,
}

impl Leaks {
    /// `gates` tells which counters must not match on this member. With `has_baseline`, its config from before the offer was
    /// stable, so a leak that it had then is not the rollout's.
    pub fn add(&mut self, member: &Updated<'_>, gates: impl Fn(u32) -> bool, has_baseline: bool) {
        let latest = member.series.and_then(Series::latest);
        let since_ms = match member.offered_ms {
            0 => latest.map_or(0, |it| it.started_ms),
            offered_ms => offered_ms.saturating_sub(SKEW_MS),
        };
        let steps = member.series.map_or(&[][..], Series::steps).iter();
        let steps = steps.filter(|it| gates(it.counter) && it.started_ms >= since_ms);
        let stored = member.matches.iter().filter(|it| gates(it.counter));
        let after = stored.clone().filter(|it| it.started_ms >= since_ms);
        // A process that exported nothing is no baseline.
        let history = member.series.into_iter().flat_map(Series::history);
        let previous_ms = history.map(|it| it.started_ms).rfind(|it| *it < since_ms);
        let previous = previous_ms.filter(|_| has_baseline);
        // Another node may have estimated the start of a stored step's process.
        let previous = previous.map_or(0..0, |it| it.saturating_sub(SKEW_MS)..since_ms);
        let before = stored.filter(|it| previous.contains(&it.started_ms));
        let kinds = |step: &'_ Step| {
            let all = step.exported_matches();
            all.map(|it| (step.counter, it)).collect::<Vec<_>>()
        };
        let known: Vec<_> = before.flat_map(kinds).collect();
        let examined: u64 = steps.clone().map(Step::examined).sum();
        let matched: u64 = after.clone().map(Step::matched).sum();
        self.examined += examined;
        let tally = &mut self.tally;
        if after.flat_map(kinds).any(|it| !known.contains(&it)) {
            tally.failed += 1;
            self.matched += matched;
            self.examples
                .extend((self.examples.len() < EXAMPLES_MAX).then_some(member.uid));
            return;
        }
        let has_reported = latest.is_some_and(|it| it.started_ms >= since_ms);
        let is_leaking = matched > 0 || steps.clone().any(|it| !kinds(it).is_empty());
        // A stored match of a new kind has failed the member above.
        let is_unstored = steps.flat_map(kinds).any(|it| !known.contains(&it));
        let is_silenced = member.had_counts && member.is_overdue && !has_reported;
        self.unstored += u32::from(is_unstored);
        self.silenced += u32::from(is_silenced);
        *match (is_leaking, examined) {
            _ if is_unstored || is_silenced => &mut tally.collecting,
            (true, _) => &mut tally.no_baseline,
            (false, 1..) => &mut tally.passed,
            _ if has_reported => &mut tally.idle,
            _ if member.is_overdue => &mut tally.no_samples,
            _ => &mut tally.collecting,
        } += 1;
    }

    /// Adds a member whose config has lost masking. Its counts cannot clear it, since they cover only counted pipelines.
    pub fn add_exposed(&mut self, uid: [u8; 16], lacking: String) {
        self.tally.failed += 1;
        self.exposed += 1;
        self.lacking = lacking;
        self.examples
            .extend((self.examples.len() < EXAMPLES_MAX).then_some(uid));
    }

    pub fn merge(mut self, other: Leaks) -> Leaks {
        let (own, added) = (&mut self.tally, other.tally);
        own.passed += added.passed;
        own.failed += added.failed;
        own.idle += added.idle;
        own.pending += added.pending;
        own.collecting += added.collecting;
        own.no_baseline += added.no_baseline;
        own.no_samples += added.no_samples;
        self.examined += other.examined;
        self.matched += other.matched;
        self.silenced += other.silenced;
        self.unstored += other.unstored;
        self.exposed += other.exposed;
        self.lacking = self.lacking.max(other.lacking);
        self.examples.extend(other.examples);
        self.examples.truncate(EXAMPLES_MAX);
        self
    }

    pub fn report(&self) -> Report {
        let tally = self.tally;
        let agents = (tally.pending + tally.collecting).into();
        let (answer, summary) = if self.exposed > 0 {
            let summary = format!(
                "{} can export without masking after the update ({})",
                plural(self.exposed.into(), "agent"),
                self.lacking
            );
            (CheckResult::Fail(summary.clone()), summary)
        } else if tally.failed > 0 {
            let summary = format!(
                "{} left {} unmasked after the update",
                plural(self.matched, "matching record"),
                plural(tally.failed.into(), "agent")
            );
            (CheckResult::Fail(summary.clone()), summary)
        } else if self.silenced > 0 {
            let summary = format!(
                "{} sent counts before the update, and none since: check the revision's `telemetry`, or roll back",
                plural(self.silenced.into(), "agent")
            );
            (CheckResult::Inconclusive(summary.clone()), summary)
        } else if tally.waits() || self.unstored > 0 {
            let summary = Waiting::Metrics { agents }.to_string();
            (CheckResult::Inconclusive(summary.clone()), summary)
        } else {
            (CheckResult::Pass, self.describe())
        };
        let example = |uid: &[u8; 16]| Example {
            uid: *uid,
            symptom: Symptom::Leaking,
            before: None,
            after: Mean::default(),
        };
        Report {
            tenants: Default::default(),
            answer,
            summary,
            tally,
            control: 0,
            missing: vec![],
            compared: 0,
            differences: vec![],
            asks: false,
            control_affected: 0,
            examples: self.examples.iter().map(example).collect(),
        }
    }

    fn describe(&self) -> String {
        let others = [
            (self.tally.no_baseline, "leaked before the update too"),
            (self.tally.idle, "had no record to examine"),
            (self.tally.no_samples, "sent no counts"),
        ];
        let others = others.into_iter().filter(|(agents, _)| *agents > 0);
        let others =
            others.map(|(agents, what)| format!("; {} {what}", plural(agents.into(), "agent")));
        let first = match self.examined {
            0 => "No record was examined".to_owned(),
            examined => format!("No new leak in {} examined records", thousands(examined)),
        };
        first + &others.collect::<String>()
    }
}
