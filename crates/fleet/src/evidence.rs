//! Judges flow and resource use against baselines and a control group.
//!
//! The controller samples a wave's members when the wave opens, and stores a [`Baseline`] and a [`Balance`] for each.
//! Members of later waves are sampled too, as the control group. Everything here is a function of those and of what each
//! agent has exported since.
//!
//! Missing evidence delays a check only for a few intervals. It then passes, and its [`Report`] says what was missing. Only
//! a flow check that has heard from no member, or that has not seen a new key work, asks.

mod compare;
mod difference;
mod flow;
pub mod leaks;
mod losing;
mod resources;
mod senders;
pub mod tenants;

use std::collections::BTreeSet;

pub use compare::Declared;
pub use difference::{DIFFERENCES_MAX, Difference, DifferenceKind, DifferenceResult};
pub use flow::flow;
pub use losing::{KnownLosses, known_losses};
pub use resources::resources;
pub use senders::Senders;

use crate::reasons::{Waiting, describe_samples};
use crate::rollout::CheckResult;
use crate::usage::Usage;
use crate::usage::balance::Balance;
use crate::usage::components::{Key, Signal};
use crate::usage::episodes::{Episode, Episodes, Fault};
use crate::usage::tenants::Totals;

/// Stands among a role's accepted differences once an operator lets its waves pass without metrics, or with an untested key.
pub const WITHOUT_METRICS: &str = "without metrics";

/// Likewise, once an operator lets a return go on although it loses data.
pub const NEW_LOSS: &str = "new loss";

/// Members of a wave that are sampled.
pub const MEMBERS_MAX: usize = 64;

/// Agents in a wave's control group.
pub const CONTROL_MAX: usize = 32;

/// Older intervals are merged in an agent's history, and are not used here.
const RECENT: usize = 8;

/// Samples older than this make no baseline.
const BASELINE_AGE_MS_MAX: u64 = 10 * 60_000;

/// Allows for differences between the servers' clocks when a process start is compared with an offer.
const SKEW_MS: u64 = 1_000;

/// Intervals to wait for a member's first sample, and for enough of them to decide.
const WAIT_FIRST: u64 = 3;
const WAIT_ALL: u64 = 6;

/// Added to both waits, for a collector that is slow to start.
const WAIT_EXTRA_MS: u64 = 5_000;

/// Fewer items than this prove nothing about flow.
const ITEMS_MIN: f32 = 10.0;

/// Failed members that a report names.
const EXAMPLES_MAX: usize = 3;

/// A collector's mean use over some intervals. Rates are items per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Mean {
    pub cpu_cores: f64,
    pub rss_bytes: f64,
    pub accepted: f64,
    /// Without what `debug` and `nop` exporters took.
    pub sent: f64,
    /// Refused by receivers or lost by exporters.
    pub failed: f64,
    /// The peak, not the mean.
    pub queue_fill: f64,
}

/// What a collector did before its wave opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Baseline {
    /// When that process started.
    pub started_ms: u64,
    pub mean: Mean,
    /// A controller of 0.6.0 cannot decode a sample without these three. Nothing reads them.
    #[serde(default)]
    pub items: f64,
    #[serde(default)]
    pub lag: u32,
    #[serde(default)]
    pub steady: bool,
}

/// One sampled agent.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Agent {
    pub uid: [u8; 16],
    pub baseline: Option<Baseline>,
    pub progress: Progress,
    /// Oldest first, of any of its processes.
    pub usage: Vec<Usage>,
    pub episodes: Episodes,
    /// From when its wave opened.
    pub known_losses: KnownLosses,
    pub balance_before: Option<Balance>,
    /// The IDs of the exporters that it had then, including idle ones.
    pub exporters: Vec<String>,
    /// Of its running collector. `None` if it has too many components.
    pub balance: Option<Balance>,
    /// The counters of its tenants' steps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tenants: Vec<(Key, Totals)>,
}

/// Whether an agent runs the config that it is sampled for: the revision, or for the control group what it had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub enum Progress {
    #[default]
    Pending,
    Running {
        offered_ms: u64,
        applied_ms: u64,
    },
    /// It failed, departed or became an exception. Other checks account for it.
    Gone,
}

/// Everything that a wave's checks are judged by.
#[derive(Clone, Debug, Default)]
pub struct Wave {
    pub members: Vec<Agent>,
    pub control: Vec<Agent>,
    /// No later wave was left, so the control group is from waves that have passed.
    pub control_updated: bool,
    /// How often the revision sends samples. `None` if it turns them off.
    pub interval_ms: Option<u64>,
    pub declared: Declared,
    /// The [IDs](Difference::id) of the differences that an operator has accepted for this role.
    pub accepted: BTreeSet<String>,
    /// Otherwise a difference that would ask is only stated, as under an urgent plan.
    pub may_ask: bool,
    /// An operator has started this return to an earlier revision. It stops only for a new loss, and then asks.
    pub is_return: bool,
    /// It asks if no updated member sends metrics.
    pub needs_metrics: bool,
    /// The exporters that send a new key which no backend has accepted yet. Empty if they are unknown.
    pub untested_key: Option<Vec<String>>,
    pub senders: Senders,
    pub tenants: tenants::Rules,
    /// Since when this controller has watched the wave. Samples from before may have been lost in a restart.
    pub watched_ms: u64,
    /// The wave has passed. Its baselines are too old to compare rates with.
    pub has_passed: bool,
    pub now_ms: u64,
}

/// Why a member fails a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    Failing,
    QueueGrowing,
    Dropping,
    NoInput,
    Cpu,
    Memory,
    /// One exporter sends nothing, whatever the others do.
    Stalled,
    /// It exports records that an overlay should have masked.
    Leaking,
    /// A backend gets its records more than once.
    Repeating,
}

impl Symptom {
    fn of(episode: &Episode) -> Self {
        match episode.fault {
            Fault::Lags => Symptom::QueueGrowing,
            Fault::Stalls => Symptom::Stalled,
            Fault::Drops | Fault::Overflows | Fault::Refuses => Symptom::Failing,
        }
    }

    /// Whether it comes from an episode of loss, and not from a comparison with the baseline.
    fn is_loss(self) -> bool {
        matches!(
            self,
            Symptom::Failing | Symptom::Stalled | Symptom::QueueGrowing
        )
    }
}

/// What one member's samples show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Passed,
    Failed(Symptom),
    /// It keeps its wave from passing, but is no reason to roll back.
    Held(Symptom),
    WasLosing,
    /// Nothing is wrong, but its counters could not show a loss.
    Unverifiable,
    Idle,
    Pending,
    Collecting,
    NoBaseline,
    NoSamples,
}

/// Sampled members by what their samples show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Tally {
    pub passed: u32,
    pub failed: u32,
    pub idle: u32,
    /// Not updated yet.
    pub pending: u32,
    /// Updated, and more samples are needed.
    pub collecting: u32,
    pub no_baseline: u32,
    pub no_samples: u32,
    /// They lose data as they did before the update.
    pub was_losing: u32,
    #[serde(default)]
    pub unverifiable: u32,
}

/// A member that failed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Example {
    pub uid: [u8; 16],
    pub symptom: Symptom,
    pub before: Option<Mean>,
    pub after: Mean,
}

/// The result of one check, with its evidence.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    pub answer: CheckResult,
    /// The answer's reason, and for a pass what it rests on.
    pub summary: String,
    pub tally: Tally,
    /// Agents of the control group with samples, and those of them with the same kind of problem.
    pub control: u32,
    pub control_affected: u32,
    pub examples: Vec<Example>,
    /// For each member that exports much less than before, an estimate of the records that are missing since its update.
    pub missing: Vec<u64>,
    /// The members whose balance was compared, and what has changed on them.
    pub compared: u32,
    pub differences: Vec<Difference>,
    /// It is inconclusive until an operator accepts a difference.
    pub asks: bool,
    /// The teams whose own changes have failed it, each with a sentence.
    pub tenants: Vec<(String, String)>,
}

/// Mean use per agent before and after a revision. If both sides are known, they cover the same agents.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Cost {
    pub agents: u32,
    pub before: Option<Mean>,
    pub after: Option<Mean>,
}

fn seconds(usage: &Usage) -> f64 {
    usage.to_ms.saturating_sub(usage.from_ms).max(1) as f64 / 1000.0
}

fn lost(usage: &Usage) -> f64 {
    usage.failed + usage.refused
}

fn items(usage: &Usage) -> f64 {
    usage.accepted.max(usage.sent + lost(usage)) * seconds(usage)
}

/// A process's first interval includes the work of starting.
fn is_warm(usage: &Usage) -> bool {
    usage.from_ms > usage.started_ms
}

/// The recent intervals of processes that started after an offer. The old process exports once more after it.
fn since_offer(usage: &[Usage], offered_ms: u64) -> &[Usage] {
    let recent = &usage[usage.len().saturating_sub(RECENT)..];
    let older = recent
        .iter()
        .rposition(|usage| usage.started_ms + SKEW_MS < offered_ms);
    &recent[older.map_or(0, |at| at + 1)..]
}

/// Since when an agent has run a config that it converged on. Normally that is the offer, which restarts the collector.
/// A Supervisor that rolled back by itself restarted it earlier, and that process goes on exporting. So does one
/// whose merged config has not changed, as when only a comment is new.
pub fn running_since(usage: &[Usage], offered_ms: u64, converged_ms: u64) -> u64 {
    let current = usage
        .last()
        .filter(|last| converged_ms != 0 && last.to_ms > converged_ms + SKEW_MS);
    current.map_or(offered_ms, |last| last.started_ms.min(offered_ms))
}

/// The value below which this share of the values lies.
fn quantile(values: impl Iterator<Item = f64>, share: f64) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let at = (values.len().checked_sub(1)? as f64 * share).round();
    values.get(at as usize).copied()
}

/// The probability that at least `failed` of `members` have a problem that strikes each with probability `rate`.
fn chance_of(failed: u32, members: u32, rate: f64) -> f64 {
    let (mut ways, mut fewer) = (1.0, 0.0);
    for k in 0..failed {
        fewer += ways * rate.powf(k.into()) * (1.0 - rate).powf((members - k).into());
        ways *= f64::from(members - k) / f64::from(k + 1);
    }
    1.0 - fewer
}

fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}

impl Mean {
    fn of(usage: &[Usage]) -> Option<Mean> {
        let weighted = |usage: &Usage| {
            let mean = Mean {
                cpu_cores: usage.cpu_cores,
                rss_bytes: usage.rss_bytes as f64,
                accepted: usage.accepted,
                sent: usage.exported(),
                failed: lost(usage),
                queue_fill: usage.queue_fill,
            };
            (mean, seconds(usage))
        };
        let all = Mean::weighted(usage.iter().map(weighted))?;
        let warm = Mean::weighted(usage.iter().filter(|usage| is_warm(usage)).map(weighted));
        Some(Mean {
            cpu_cores: warm.unwrap_or(all).cpu_cores,
            ..all
        })
    }

    fn weighted(parts: impl Iterator<Item = (Mean, f64)>) -> Option<Mean> {
        let parts: Vec<_> = parts.collect();
        let total: f64 = parts.iter().map(|(_, weight)| weight).sum();
        let mean = |field: fn(&Mean) -> f64| {
            parts
                .iter()
                .map(|(mean, weight)| field(mean) * weight)
                .sum::<f64>()
                / total
        };
        (total > 0.0).then(|| Mean {
            cpu_cores: mean(|m| m.cpu_cores),
            rss_bytes: mean(|m| m.rss_bytes),
            accepted: mean(|m| m.accepted),
            sent: mean(|m| m.sent),
            failed: mean(|m| m.failed),
            queue_fill: parts.iter().map(|(m, _)| m.queue_fill).fold(0.0, f64::max),
        })
    }
}

impl Baseline {
    /// Of the config that was offered at `offered_ms`, or 0 if the agent needed no restart for it. A config that was
    /// just rolled back must not become the baseline of the next attempt.
    pub fn of(usage: &[Usage], offered_ms: u64, now_ms: u64) -> Option<Baseline> {
        let usage = since_offer(usage, offered_ms);
        let last = usage
            .last()
            .filter(|last| last.to_ms + BASELINE_AGE_MS_MAX >= now_ms)?;
        Some(Baseline {
            started_ms: last.started_ms,
            mean: Mean::of(usage)?,
            items: usage.iter().map(items).sum(),
            ..Baseline::default()
        })
    }
}

impl Agent {
    fn applied_ms(&self) -> u64 {
        match self.progress {
            Progress::Running { applied_ms, .. } => applied_ms,
            Progress::Pending | Progress::Gone => 0,
        }
    }

    /// The ID of a processor that makes a receiver of this signal refuse records.
    fn failing_processor(&self, signal: Signal) -> Option<&str> {
        let mut filters = self.balance.as_ref()?.signal(signal)?.filters.iter();
        Some(&filters.find(|it| it.returns_errors)?.id)
    }

    /// The intervals of the config that it is sampled for.
    fn current(&self) -> &[Usage] {
        match self.progress {
            Progress::Running { offered_ms, .. } => since_offer(&self.usage, offered_ms),
            Progress::Pending | Progress::Gone => &[],
        }
    }

    /// A member's intervals with the revision.
    fn updated(&self) -> &[Usage] {
        let current = self.current();
        let is_old = |usage: &Usage| match (self.baseline, self.progress) {
            // The process of the baseline has outlived the offer: see `running_since`.
            (
                Some(old),
                Progress::Running {
                    offered_ms: since_ms @ 1..,
                    applied_ms,
                },
            ) if since_ms == old.started_ms => usage.to_ms <= applied_ms,
            (old, _) => old.is_some_and(|old| usage.started_ms <= old.started_ms),
        };
        &current[current.iter().take_while(|usage| is_old(usage)).count()..]
    }
}

impl Wave {
    fn has_accepted(&self, difference: &Difference) -> bool {
        difference.is_among(&self.accepted)
    }

    /// A member's status. `judge` gets its intervals with the revision, and returns `None` if it needs more.
    fn status(&self, member: &Agent, judge: impl FnOnce(&[Usage]) -> Option<Status>) -> Status {
        let applied_ms = match member.progress {
            Progress::Pending => return Status::Pending,
            Progress::Gone => return Status::NoSamples,
            Progress::Running { applied_ms, .. } => applied_ms,
        };
        let usage = member.updated();
        let intervals = if usage.is_empty() {
            WAIT_FIRST
        } else {
            WAIT_ALL
        };
        let wait_ms = self
            .interval_ms
            .map_or(0, |ms| intervals * ms + WAIT_EXTRA_MS);
        let waits = self.now_ms < applied_ms.max(self.watched_ms) + wait_ms;
        judge(usage).unwrap_or(if waits {
            Status::Collecting
        } else {
            Status::NoSamples
        })
    }

    /// What the revision costs on the sampled members.
    pub fn cost(&self) -> Cost {
        Cost::total(self.members.iter().map(|member| Cost {
            agents: 1,
            before: member.baseline.map(|baseline| baseline.mean),
            after: Mean::of(member.updated()),
        }))
    }

    /// A report that passes unless samples are still expected. The caller overrides its answer on a failure.
    fn report(&self, statuses: &[Status]) -> Report {
        let of = |wanted: Status| count(statuses.iter().filter(|status| **status == wanted));
        let example = |(member, status): (&Agent, &Status)| match status {
            Status::Failed(symptom) | Status::Held(symptom) => Some(Example {
                uid: member.uid,
                symptom: *symptom,
                before: member.baseline.map(|baseline| baseline.mean),
                after: Mean::of(member.updated())?,
            }),
            _ => None,
        };
        let failed = self.members.iter().zip(statuses).filter_map(example);
        let mut failed: Vec<Example> = failed.collect();
        failed.sort_by_key(|it| !it.symptom.is_loss());
        let tally = Tally {
            passed: of(Status::Passed),
            failed: count(failed.iter()),
            idle: of(Status::Idle),
            pending: of(Status::Pending),
            collecting: of(Status::Collecting),
            no_baseline: of(Status::NoBaseline),
            no_samples: of(Status::NoSamples),
            was_losing: of(Status::WasLosing),
            unverifiable: of(Status::Unverifiable),
        };
        let waits = tally.waits();
        let agents = (tally.pending + tally.collecting).into();
        let summary = match waits {
            true => Waiting::Metrics { agents }.to_string(),
            false => describe_samples(&tally, self.interval_ms.is_some()),
        };
        Report {
            tenants: Default::default(),
            answer: if waits {
                CheckResult::Inconclusive(summary.clone())
            } else {
                CheckResult::Pass
            },
            summary,
            tally,
            control: count(
                self.control
                    .iter()
                    .filter(|agent| !agent.current().is_empty()),
            ),
            missing: vec![],
            compared: 0,
            differences: vec![],
            asks: false,
            control_affected: 0,
            examples: failed.into_iter().take(EXAMPLES_MAX).collect(),
        }
    }
}

/// How long an updated member may take to send its first sample.
pub fn first_sample_ms(interval_ms: u64) -> u64 {
    WAIT_FIRST * interval_ms + WAIT_EXTRA_MS
}

impl Tally {
    /// Counts the updated members as failed, for harm that cannot be traced to one of them.
    fn fail_updated(&mut self) {
        for count in [
            &mut self.passed,
            &mut self.unverifiable,
            &mut self.idle,
            &mut self.collecting,
            &mut self.no_samples,
        ] {
            self.failed += std::mem::take(count);
        }
    }

    /// The `converged` check waits for members that are not updated. A few stragglers hold nothing up.
    fn waits(&self) -> bool {
        let comparable = self.sampled() - self.no_baseline;
        self.collecting * 10 > comparable || self.pending * 2 > comparable
    }

    /// Those that have run the revision with traffic.
    fn judged(&self) -> u32 {
        self.passed + self.unverifiable + self.failed + self.collecting
    }

    pub fn sampled(&self) -> u32 {
        self.passed
            + self.failed
            + self.idle
            + self.pending
            + self.collecting
            + self.no_baseline
            + self.no_samples
            + self.was_losing
            + self.unverifiable
    }
}

impl Report {
    fn with(mut self, answer: fn(String) -> CheckResult, summary: String) -> Report {
        self.answer = answer(summary.clone());
        self.summary = summary;
        self
    }
}

impl Cost {
    /// Combines agents or waves. Parts with both sides take precedence, then those with only the new one.
    pub fn total(parts: impl Iterator<Item = Cost>) -> Cost {
        let mut parts: Vec<Cost> = parts.collect();
        let known = |cost: &Cost| (cost.after.is_some(), cost.before.is_some());
        let best = parts
            .iter()
            .map(known)
            .max()
            .filter(|best| *best != (false, false));
        parts.retain(|cost| Some(known(cost)) == best);
        let side = |side: fn(&Cost) -> Option<Mean>| {
            Mean::weighted(
                parts
                    .iter()
                    .filter_map(|cost| Some((side(cost)?, cost.agents.into()))),
            )
        };
        Cost {
            agents: parts.iter().map(|cost| cost.agents).sum(),
            before: side(|cost| cost.before),
            after: side(|cost| cost.after),
        }
    }
}
