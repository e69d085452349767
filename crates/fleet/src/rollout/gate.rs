//! A wave's gate: pass, fail or inconclusive. Without fresh evidence it never passes.

use super::checks::{Check, CheckSpec, Finding, HealthCounts};
use super::spec::WaveSpec;
use super::{AcceptedFailures, EVIDENCE_AGE_MS_MAX, Load};
use crate::bucket::{self, Bucket, Counts};
use crate::churn::{self, Refill};
use crate::offer::Failure;
use crate::reasons::{Cause, Waiting};
use crate::waves::Size;
use primitives::share::WHOLE;

/// When a wave passes and when it stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gate {
    /// Thousandths of a percent of the reachable members that must have converged.
    pub success: u32,
    /// The number of failures that stops the wave. The default is 1 in the first wave and 1 % in later ones.
    pub max_failures: Option<Size>,
    /// A percentage limit applies once this many outcomes are known, or all outcomes of a smaller wave.
    pub min_sample: u64,
    /// Every check must pass, unless it only observes.
    pub checks: Vec<CheckSpec>,
}

/// Members that may be running without the revision, so that another role must not send to them yet.
const BEHIND: [Bucket; 4] = [
    Bucket::NotReached,
    Bucket::Pinned,
    Bucket::Refused,
    Bucket::Excluded,
];

/// A wave as its gate sees it.
#[derive(Clone, Copy, Debug)]
pub struct WaveView<'a> {
    pub counts: Counts,
    /// `None` if it was not collected.
    pub health: Option<HealthCounts>,
    pub findings: &'a [Finding],
    /// It is the role's canary wave.
    pub first: bool,
    /// The config needs no test by this wave. Either it is the role's last and members of earlier ones run the config, or
    /// the rollout returns to an earlier revision and the role has no agent left.
    pub proven: bool,
    /// Members of earlier waves run the config.
    pub follows_converged: bool,
    pub churn: Option<&'a churn::Findings>,
    /// See [`churn::Turnover::catching_up`].
    pub catching_up: u64,
    /// Failures that an operator accepted by resuming. They count neither as members nor as failures.
    pub accepted: AcceptedFailures,
    /// Age of the oldest evidence; `None` if a partition could not be read.
    pub evidence_age_ms: Option<u64>,
    /// Members in partitions that cannot be read. They count towards a percentage of failures.
    pub unseen: u64,
    /// Members in regions that the rollout skips.
    pub skipped: u64,
    pub load: Load,
    /// No outcome has arrived for longer than an offer may take, so the sample will not grow.
    pub quiet: bool,
    pub open_ms: u64,
}

/// The result of a gate or of one check. Scripts read the prefixes of its text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Verdict {
    #[error("pass")]
    Pass,
    #[error("fail: {0}")]
    Fail(Cause),
    #[error("inconclusive: {0}")]
    Inconclusive(Waiting),
}

/// A percentage of `members`, rounded up.
fn needed(members: u64, percent_milli: u32) -> u64 {
    (members * u64::from(percent_milli)).div_ceil(u64::from(WHOLE))
}

/// The bucket with the most members, and their number.
fn largest(counts: &Counts, buckets: impl IntoIterator<Item = Bucket>) -> Option<(u64, Bucket)> {
    buckets.into_iter().map(|it| (counts.of(it), it)).max()
}

// === impl Verdict ===

impl Verdict {
    pub(super) fn awaits_metrics(&self) -> bool {
        matches!(self, Verdict::Inconclusive(Waiting::Metrics { .. }))
    }

    pub(super) fn allows_soak(&self) -> bool {
        self.awaits_metrics()
            || matches!(
                self,
                Verdict::Pass | Verdict::Inconclusive(Waiting::Promotion)
            )
    }
}

// === impl Gate ===

impl Default for Gate {
    fn default() -> Self {
        let checks = [Check::Converged, Check::Healthy, Check::NoRestartLoop];
        Gate {
            success: 99_000,
            max_failures: None,
            min_sample: 20,
            checks: checks.into_iter().map(CheckSpec::gate).collect(),
        }
    }
}

impl Gate {
    /// Why a wave must stop, even after it has passed. Failures that an outage explains do not count.
    pub fn stop(&self, wave: &WaveView<'_>) -> Option<Cause> {
        self.cause(&wave.excused()).filter(|_| wave.is_fresh())
    }

    fn cause(&self, wave: &WaveView<'_>) -> Option<Cause> {
        let failures = wave.failures();
        let outcomes = wave.counts.of(Bucket::Converged) + failures;
        // Restart loops come first, because they harm the agents while a rejected config does not.
        let agents = wave.loops();
        if self.enforces(&Check::NoRestartLoop) && self.is_too_many(agents, outcomes, wave) {
            return Some(Cause::RestartLoop { agents });
        }
        let departures = wave.churn.and_then(|churn| churn.failure.clone());
        if departures.is_some()
            && (wave.harmful() == 0 || !self.is_too_many(failures, outcomes, wave))
        {
            return departures;
        }
        if self.is_too_many(failures, outcomes, wave) {
            let harmful = wave.harmful();
            let is_harmful = harmful > 0
                && (self.is_too_many(harmful, outcomes, wave)
                    || !self.is_too_many(failures - harmful, outcomes, wave));
            let (status, agents) = wave.counts.main_failure(is_harmful)?;
            return Some(Cause::Failures {
                status,
                agents: agents.min(failures),
                failed: failures,
            });
        }
        None
    }

    /// Each check with its verdict, including those that only observe.
    pub fn check_verdicts(&self, wave: &WaveView<'_>) -> Vec<(CheckSpec, Verdict)> {
        let judge = |spec: CheckSpec| {
            let verdict = self.check(&spec.check, wave);
            (spec, verdict)
        };
        self.effective_checks().map(judge).collect()
    }

    /// The gate's checks. `converged` is implied, so that listing other checks cannot weaken a gate.
    pub(super) fn effective_checks(&self) -> impl Iterator<Item = CheckSpec> {
        let names = |spec: &CheckSpec| spec.check == Check::Converged;
        let is_named = self.checks.iter().any(names);
        let converged = (!is_named).then(|| CheckSpec::gate(Check::Converged));
        converged.into_iter().chain(self.checks.iter().cloned())
    }

    /// `max_failures` with its default, which is stricter for the `first` wave.
    pub fn failure_limit(&self, first: bool) -> Size {
        self.max_failures.unwrap_or(match first {
            true => Size::Count(1),
            false => Size::Percent(1_000),
        })
    }

    fn check(&self, check: &Check, wave: &WaveView<'_>) -> Verdict {
        if check.uses_findings() {
            return check.verdict(wave.findings);
        }
        let needed = needed(wave.expected(), self.success);
        let converged = wave.counts.of(Bucket::Converged);
        let waiting = match (check, wave.health) {
            _ if !wave.is_fresh() => Some(Waiting::StatusUnavailable),
            (Check::Converged, _) => wave.shortfall(needed).filter(|_| converged < needed),
            (_, None) => Some(Waiting::StatusUnavailable),
            (Check::Healthy, Some(health)) => {
                let unhealthy = wave.failures() + health.unhealthy;
                let done = wave.reachable().saturating_sub(unhealthy);
                (done < needed).then_some(Waiting::TooFewHealthy { done, needed })
            }
            _ if self.is_too_many(wave.loops(), converged + wave.failures(), wave) => {
                let agents = wave.loops();
                return Verdict::Fail(Cause::RestartLoop { agents });
            }
            _ => None,
        };
        waiting.map_or(Verdict::Pass, Verdict::Inconclusive)
    }

    pub(super) fn enforces(&self, check: &Check) -> bool {
        self.effective_checks()
            .any(|spec| spec.check == *check && !spec.observe)
    }

    fn is_too_many(&self, failures: u64, outcomes: u64, wave: &WaveView<'_>) -> bool {
        let reachable = wave.reachable();
        match self.failure_limit(wave.first) {
            Size::Count(count) => failures >= count.max(1),
            Size::Percent(percent) => {
                let sampled = outcomes >= self.min_sample.min(reachable);
                // If no more outcomes are coming, only members that have received the config count.
                let untouched = [Bucket::Waiting, Bucket::PendingPickup].map(|b| wave.counts.of(b));
                let of = match wave.quiet {
                    true => reachable - untouched.iter().sum::<u64>(),
                    false => reachable,
                };
                (sampled || wave.quiet) && failures >= needed(of + wave.unseen, percent).max(1)
            }
        }
    }
}

// === impl WaveSpec ===

impl WaveSpec {
    pub fn judge(&self, wave: &WaveView<'_>) -> Verdict {
        if !wave.is_fresh() {
            return Verdict::Inconclusive(Waiting::StatusUnavailable);
        }
        if let Some(cause) = self.gate.stop(wave) {
            return Verdict::Fail(cause);
        }
        let (mut built_in, mut external, mut manual) = (None, None, None);
        for (spec, verdict) in self.gate.check_verdicts(wave) {
            match verdict {
                _ if spec.observe => {}
                Verdict::Pass => {}
                Verdict::Fail(_) => return verdict,
                Verdict::Inconclusive(reason @ Waiting::ManualApproval { .. }) => {
                    manual = Some(reason)
                }
                Verdict::Inconclusive(reason @ Waiting::Promotion) => {
                    manual = manual.or(Some(reason))
                }
                Verdict::Inconclusive(reason) if spec.check.uses_findings() => {
                    external = external.or(Some(reason))
                }
                Verdict::Inconclusive(reason) => built_in = built_in.or(Some(reason)),
            }
        }
        let needed = needed(wave.expected(), self.gate.success);
        let is_skipped = wave.skipped > 0 && wave.counts.members() == 0 && !wave.follows_converged;
        let unreadable = self.selector.as_ref().filter(|it| it.is_unreadable());
        let unreadable = unreadable.map(|selector| format!("wave selector `{selector}`"));
        // An operator is asked last, when nothing else is missing.
        wave.outage(self.gate.cause(wave).is_some())
            .or(is_skipped.then_some(Waiting::RegionSkipped))
            .or(unreadable.map(|name| Waiting::Unsupported { name }))
            .or_else(|| wave.untestable())
            .or(built_in.map(|reason| wave.shortfall(needed).unwrap_or(reason)))
            .or_else(|| self.unreachable(wave))
            .or(external)
            .or(manual)
            .map_or(Verdict::Pass, Verdict::Inconclusive)
    }

    fn unreachable(&self, wave: &WaveView<'_>) -> Option<Waiting> {
        let agents = wave.unreachable();
        let duration_ms = self.unreachable_ms.saturating_sub(wave.open_ms);
        if agents > 0 && duration_ms > 0 {
            return Some(Waiting::Unreachable {
                agents,
                duration_ms,
            });
        }
        let limit = self.unreachable_limit(wave.changing())?;
        (agents > limit).then_some(Waiting::TooManyUnreachable { agents, limit })
    }

    fn unreachable_limit(&self, members: u64) -> Option<u64> {
        self.max_unreachable.map(|limit| match limit {
            Size::Count(count) => count,
            Size::Percent(percent) => needed(members, percent),
        })
    }

    /// Why other roles may not send to these members of `role` yet.
    pub(super) fn behind(&self, role: &str, counts: &Counts) -> Option<Waiting> {
        let members = counts.members();
        let default_limit = members - needed(members, self.gate.success);
        let limit = self.unreachable_limit(members).unwrap_or(default_limit);
        let behind: u64 = BEHIND.iter().map(|bucket| counts.of(*bucket)).sum();
        let (agents, status) = largest(counts, BEHIND).filter(|_| behind > limit)?;
        Some(Waiting::RoleBehind {
            name: role.to_owned(),
            agents,
            status,
        })
    }
}

// === impl WaveView ===

impl WaveView<'_> {
    /// The wave with its running members counted as converged, so that it soaks while their apply timeouts run.
    pub(super) fn with_running(mut self) -> Self {
        if let Some(health) = &mut self.health {
            let running = std::mem::take(&mut health.running);
            health.unhealthy = health.unhealthy.saturating_sub(running);
            self.counts
                .transfer(Bucket::Applying, Bucket::Converged, running);
        }
        self
    }

    /// The wave without the failures that shared silence or Muster's own load explains.
    fn excused(&self) -> Self {
        let is_outage = self.churn.is_some_and(|churn| churn.outage.is_some());
        // Liveness allows for load by itself, so load excuses no agent that is lost.
        let excused: &[Failure] = match (is_outage, self.load) {
            (true, _) => &[Failure::NoAnswer, Failure::Unhealthy, Failure::Vanished],
            (false, Load::Normal) => &[],
            (false, _) => &[Failure::NoAnswer, Failure::Unhealthy],
        };
        let mut counts = self.counts;
        for failure in excused {
            counts.transfer(Bucket::Failed(*failure), Bucket::Applying, u64::MAX);
        }
        WaveView {
            counts,
            churn: self.churn.filter(|_| !is_outage),
            ..*self
        }
    }

    /// The outage that keeps the gate from deciding. A minor one does so only if the wave `would_fail` without that excuse.
    fn outage(&self, would_fail: bool) -> Option<Waiting> {
        match self.churn.and_then(|churn| churn.outage) {
            Some(outage) if would_fail || outage.is_major() => Some(Waiting::Outage {
                agents: outage.silent,
                peers: outage.silent_peers,
                total: outage.peers,
            }),
            _ => (would_fail || self.load == Load::Saturated).then_some(Waiting::Overloaded),
        }
    }

    /// Why no member can show whether the config works. A proven wave passes anyway: no later wave could be harmed,
    /// and its members converge when they return.
    fn untestable(&self) -> Option<Waiting> {
        let agents = self.changing();
        let refill = self.churn.map(|churn| churn.refill).unwrap_or_default();
        let is_accepted = agents <= self.accepted.failures + self.accepted.drifted;
        if self.reachable() > 0 || is_accepted || self.proven {
            return None;
        }
        let gone = self.counts.of(Bucket::Left) + self.counts.of(Bucket::Deleted);
        match refill {
            Refill::Exhausted => None,
            Refill::NoAgents => Some(Waiting::NoAgents),
            Refill::Untested => Some(Waiting::LeftUntested { agents }),
            _ if gone == agents => Some(Waiting::Refill { agents }),
            _ => {
                let is_exception =
                    |it: &Bucket| !matches!(it, Bucket::Unchanged | Bucket::Failed(_));
                let exceptions = bucket::ALL.into_iter().filter(is_exception);
                let (agents, status) = largest(&self.counts, exceptions)?;
                Some(Waiting::Untestable { agents, status })
            }
        }
    }

    /// Members that are still updating or, if there are none, too few that have converged.
    fn shortfall(&self, needed: u64) -> Option<Waiting> {
        let done = self.counts.of(Bucket::Converged);
        match self.reachable() - done - self.failures() {
            0 => (done < needed).then_some(Waiting::TooFewConverged { done, needed }),
            agents => Some(Waiting::Converging {
                agents,
                done,
                needed,
            }),
        }
    }

    /// Members that need a new config.
    fn changing(&self) -> u64 {
        self.counts.members() - self.counts.of(Bucket::Unchanged)
    }

    fn is_fresh(&self) -> bool {
        self.evidence_age_ms
            .is_some_and(|age| age <= EVIDENCE_AGE_MS_MAX)
    }

    fn accepted(&self) -> u64 {
        self.accepted.failures.min(self.counts.failures())
    }

    /// Failures that harm their agents, without the accepted ones.
    fn harmful(&self) -> u64 {
        let harmful = self.counts.harmful();
        (harmful - self.accepted.harmful.min(harmful)).min(self.failures())
    }

    /// Collectors in a restart loop, without the accepted ones.
    fn loops(&self) -> u64 {
        let loops = self.health.map_or(0, |health| health.restart_loops);
        loops.saturating_sub(self.accepted.loops)
    }

    fn reachable(&self) -> u64 {
        self.counts.reachable() - self.accepted()
    }

    /// Members that are expected to have converged. Successors that catch up are not, while they are the minority.
    fn expected(&self) -> u64 {
        match self.catching_up < self.counts.of(Bucket::Converged) {
            true => self.reachable().saturating_sub(self.catching_up),
            false => self.reachable(),
        }
    }

    fn failures(&self) -> u64 {
        self.counts.failures() - self.accepted()
    }

    fn unreachable(&self) -> u64 {
        let unknown = [Bucket::NotReached, Bucket::Unverifiable, Bucket::Drifted];
        let unknown: u64 = unknown.iter().map(|bucket| self.counts.of(*bucket)).sum();
        unknown - self.accepted.drifted.min(self.counts.of(Bucket::Drifted))
    }
}

// === impl Cause ===

impl Cause {
    /// The kind of agent failure that a failed gate amounts to, which decides how much is rolled back.
    pub fn failure(&self) -> Option<Failure> {
        match self {
            Cause::Failures { status, .. } => Some(*status),
            Cause::InstallFailed { .. } => Some(Failure::Rejected),
            Cause::RestartLoop { .. } => Some(Failure::Crashed),
            Cause::FlowRegression { .. } => Some(Failure::FlowLost),
            Cause::RepeatedDepartures { .. }
            | Cause::ExcessDepartures { .. }
            | Cause::NotReplaced { .. }
            | Cause::RefillsExhausted { .. } => Some(Failure::Vanished),
            _ => None,
        }
    }
}
