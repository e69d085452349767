//! A wave's gate: pass, fail or inconclusive. Without fresh evidence it never passes.

use std::fmt;

use super::checks::{Answer, Check, CheckSpec, Finding, Signs, UNREADABLE};
use super::spec::WaveSpec;
use super::{EVIDENCE_AGE_MS_MAX, Forgiven, Load};
use crate::bucket::{self, Bucket, Counts};
use crate::churn::{self, Refill};
use crate::offer::Failure;
use crate::waves::{Size, WHOLE};
use crate::wording::plural;

/// When a wave passes and when it stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gate {
    /// Thousandths of a percent of the reachable members that must have converged.
    pub success: u32,
    /// Failures that stop it; none: 1 in the first wave, 1 % later.
    pub max_failures: Option<Size>,
    /// A percentage of failures counts once so many outcomes are known, or all of a smaller wave.
    pub min_sample: u64,
    /// All that do not only observe have to pass.
    pub checks: Vec<CheckSpec>,
}

/// Members that may well be there, and do not take yet what another role is to send them; and the way out.
const BEHIND: [(Bucket, &str); 4] = [
    (
        Bucket::NotReached,
        "wait for those that cannot be reached, or forget them if they are gone for good (`muster agents forget`)",
    ),
    (
        Bucket::Pinned,
        "end the pins of those that are held (`muster pin list`)",
    ),
    (
        Bucket::Refused,
        "have those that refuse it try again (`muster agents retry`)",
    ),
    (
        Bucket::Excluded,
        "see why some are excluded (`muster agents list --rollout FAMILY --bucket excluded`)",
    ),
];

/// A wave as its gate sees it.
#[derive(Clone, Copy, Debug)]
pub struct WaveView<'a> {
    /// Where its members stand.
    pub counts: Counts,
    /// Signs that are no outcome; none: not looked at.
    pub signs: Option<Signs>,
    /// What external checks have found.
    pub findings: &'a [Finding],
    /// It is the role's first.
    pub first: bool,
    /// It is the role's last, and members of its earlier waves run the config: they prove it, and are watched on.
    pub proven: bool,
    /// Members of earlier waves run the config.
    pub follows_converged: bool,
    /// What its departures mean.
    pub churn: Option<&'a churn::Findings>,
    /// See [`churn::Turnover::catching_up`].
    pub catching_up: u64,
    /// What a person has seen and resumed in spite of: who had failed counts neither as a member nor as a failure.
    pub forgiven: Forgiven,
    /// Age of the oldest evidence; none: a partition could not be read.
    pub evidence_age_ms: Option<u64>,
    /// Members in partitions that cannot be read. They count towards a percentage of failures.
    pub unseen: u64,
    /// Members in regions that the rollout goes on without.
    pub skipped: u64,
    pub load: Load,
    /// No member has had an outcome for longer than an offer may take: there will be no larger sample, e.g. since those that
    /// failed use up a budget.
    pub quiet: bool,
    /// How long it has been open.
    pub open_ms: u64,
}

/// A gate's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Enough converged, and every check passes.
    Pass,
    /// Too many failed, or a check failed.
    Fail {
        /// Why.
        cause: Cause,
    },
    /// Neither can be said; never passes.
    Inconclusive {
        /// Why.
        why: Inconclusive,
    },
}

/// Why a rollout stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// As many members failed as may not fail.
    Failures {
        /// What most of them have; of those that spread, where these make them too many.
        failure: Failure,
        /// Members that failed with it.
        of_it: u64,
        /// Failed members.
        failures: u64,
    },
    /// Members departed in a way that churn does not explain.
    Departures(String),
    /// A check failed.
    Check {
        /// Which.
        check: Check,
        /// Its words.
        why: String,
    },
}

/// Why a gate cannot decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inconclusive {
    /// Members are on their way: the normal case. It counts towards the pause only when outcomes stop coming.
    OnTheirWay {
        /// Needed for the gate.
        needed: u64,
    },
    /// Too few have converged, and nobody is on its way any more.
    TooFew {
        /// Needed for the gate.
        needed: u64,
    },
    /// Unreachable members are given the time that their wave has for them. Does not count towards the pause: that time has
    /// its own end.
    Unreachable {
        /// So many.
        members: u64,
        /// Still to go.
        left_ms: u64,
    },
    /// A person has to answer.
    Person(String),
    /// Old evidence or none, or a check that has no answer.
    NoEvidence(String),
}

/// Members that make up so much of `members`, rounded up.
fn needed(members: u64, percent_milli: u32) -> u64 {
    (members * u64::from(percent_milli)).div_ceil(u64::from(WHOLE))
}

fn no_evidence(why: impl Into<String>) -> Verdict {
    Verdict::Inconclusive {
        why: Inconclusive::NoEvidence(why.into()),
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
    /// What stops a wave, now or after it has passed: failures, and collectors that restart again and again. Failures
    /// that an outage explains stop nothing.
    pub fn stop(&self, wave: &WaveView<'_>) -> Option<Cause> {
        self.cause(&wave.excused()).filter(|_| wave.is_fresh())
    }

    fn cause(&self, wave: &WaveView<'_>) -> Option<Cause> {
        let failures = wave.failures();
        let outcomes = wave.counts.of(Bucket::Converged) + failures;
        // First, since it harms whoever has the config, while others may only have refused it.
        let loops = wave.loops();
        if self.gates(&Check::NoRestartLoop) && self.is_too_many(loops, outcomes, wave) {
            let why = format!("{loops} collectors restart again and again");
            return Some(Cause::Check {
                check: Check::NoRestartLoop,
                why,
            });
        }
        let departures = wave.churn.and_then(|churn| churn.failure.clone());
        if let Some(why) = departures
            .filter(|_| wave.spreading() == 0 || !self.is_too_many(failures, outcomes, wave))
        {
            return Some(Cause::Departures(why));
        }
        if self.is_too_many(failures, outcomes, wave) {
            let spreading = wave.spreading();
            let spreads = spreading > 0
                && (self.is_too_many(spreading, outcomes, wave)
                    || !self.is_too_many(failures - spreading, outcomes, wave));
            let (failure, of_it) = wave.counts.main_failure(spreads)?;
            return Some(Cause::Failures {
                failure,
                of_it: of_it.min(failures),
                failures,
            });
        }
        None
    }

    /// Each check with its answer, also of those that only observe.
    pub fn answers(&self, wave: &WaveView<'_>) -> Vec<(CheckSpec, Answer)> {
        let answer = |spec: CheckSpec| {
            let answer = self.answer(&spec.check, wave);
            (spec, answer)
        };
        self.asked().map(answer).collect()
    }

    /// What has to hold. A wave is passed by members that run what they were sent: a list that does not name `converged`
    /// asks for more than that, and not for something else.
    pub(super) fn asked(&self) -> impl Iterator<Item = CheckSpec> {
        let names = |spec: &CheckSpec| spec.check == Check::Converged;
        let is_named = self.checks.iter().any(names);
        let converged = (!is_named).then(|| CheckSpec::gate(Check::Converged));
        converged.into_iter().chain(self.checks.iter().cloned())
    }

    fn answer(&self, check: &Check, wave: &WaveView<'_>) -> Answer {
        if check.is_external() {
            return check.answer(wave.findings);
        }
        if !wave.is_fresh() {
            return Answer::Inconclusive("what is known of the members is too old".to_owned());
        }
        let needed = needed(wave.expected(), self.success);
        match (check, wave.signs) {
            (Check::Converged, _) => {
                at_least(wave.counts.of(Bucket::Converged), needed, "converged")
            }
            (_, None) => Answer::Inconclusive("no evidence source".to_owned()),
            (Check::Healthy, Some(signs)) => at_least(
                wave.reachable()
                    .saturating_sub(wave.failures() + signs.unhealthy),
                needed,
                "healthy",
            ),
            (_, Some(_)) if wave.loops() == 0 => Answer::Pass,
            (_, Some(_)) => {
                let outcomes = wave.counts.of(Bucket::Converged) + wave.failures();
                let why = format!("{} collectors restart again and again", wave.loops());
                match self.is_too_many(wave.loops(), outcomes, wave) {
                    true => Answer::Fail(why),
                    false => Answer::Pass,
                }
            }
        }
    }

    fn gates(&self, check: &Check) -> bool {
        self.asked()
            .any(|spec| spec.check == *check && !spec.observe)
    }

    fn is_too_many(&self, failures: u64, outcomes: u64, wave: &WaveView<'_>) -> bool {
        let limit = self.max_failures.unwrap_or(match wave.first {
            true => Size::Count(1),
            false => Size::Percent(1_000),
        });
        let reachable = wave.reachable();
        match limit {
            Size::Count(count) => failures >= count.max(1),
            Size::Percent(percent) => {
                let sampled = outcomes >= self.min_sample.min(reachable);
                // Who has it and is on its way, or silent for a moment, is no failure.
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

fn at_least(found: u64, needed: u64, what: &str) -> Answer {
    match found >= needed {
        true => Answer::Pass,
        false => Answer::Inconclusive(format!("{found} of {needed} needed are {what}")),
    }
}

// === impl WaveSpec ===

impl WaveSpec {
    /// Judges a wave by this spec.
    pub fn judge(&self, wave: &WaveView<'_>) -> Verdict {
        match wave.evidence_age_ms {
            None => return no_evidence("a partition, or its list of members, cannot be read"),
            Some(age) if age > EVIDENCE_AGE_MS_MAX => {
                return no_evidence("what is known of the members is too old");
            }
            Some(_) => {}
        }
        if let Some(cause) = self.gate.stop(wave) {
            return Verdict::Fail { cause };
        }
        let answers: Vec<(Check, Answer)> = self
            .gate
            .answers(wave)
            .into_iter()
            .filter(|(spec, _)| !spec.observe)
            .map(|(spec, answer)| (spec.check, answer))
            .collect();
        for (check, answer) in &answers {
            if let Answer::Fail(why) = answer {
                let (check, why) = (check.clone(), why.clone());
                return Verdict::Fail {
                    cause: Cause::Check { check, why },
                };
            }
        }
        if let Some(why) = wave.outage(self.gate.cause(wave).is_some()) {
            return no_evidence(why);
        }
        if wave.skipped > 0 && wave.counts.members() == 0 && !wave.follows_converged {
            return no_evidence(
                "its members are in a region that is left out. Choose new canaries with `muster rollout start \
                 --supersede restart`",
            );
        }
        if let Some(selector) = self.selector.as_ref().filter(|s| s.is_unreadable()) {
            return no_evidence(format!("wave selector `{selector}`: {UNREADABLE}"));
        }
        self.judge_members(wave, &answers)
            .or_else(|| judge_external(&answers))
            .unwrap_or(Verdict::Pass)
    }

    /// What keeps the members from passing; none: nothing.
    fn judge_members(&self, wave: &WaveView<'_>, answers: &[(Check, Answer)]) -> Option<Verdict> {
        let members = wave.counts.members() - wave.counts.of(Bucket::Unchanged);
        // The last wave may pass without, where those before it prove the config: nothing follows that could be harmed, and
        // whoever is silent converges on return. A lone laptop that sleeps holds nobody up.
        let forgiven = wave.forgiven.failures + wave.forgiven.drifted;
        let refill = wave.churn.map(|churn| churn.refill).unwrap_or_default();
        if wave.reachable() == 0
            && members > forgiven
            && !wave.proven
            && refill != Refill::Exhausted
        {
            let counts = wave.counts.by_bucket().iter().zip(bucket::ALL);
            let there = counts.filter(|(n, bucket)| **n > 0 && *bucket != Bucket::Unchanged);
            let there: Vec<String> = there.map(|(n, b)| format!("{n} {}", b.name())).collect();
            let retry = match wave.counts.of(Bucket::Refused) {
                0 => "",
                _ => "have those that refuse it try again (`muster agents retry`), ",
            };
            let look = match wave.counts.of(Bucket::Drifted) {
                0 => "",
                _ => {
                    "look what differs (`muster agents get`), and accept it with halt and resume if it is meant, "
                }
            };
            let gone = [Bucket::Left, Bucket::Deleted].map(|bucket| wave.counts.of(bucket));
            let wait = match gone.iter().sum::<u64>() == members {
                _ if refill == Refill::Untested => {
                    return Some(no_evidence(
                        "its members departed after they got the revision, and none finished a soak: wait for a \
                         replacement, roll back, or accept the departures with `muster rollout halt` and `resume`",
                    ));
                }
                true if refill == Refill::Pending => {
                    return Some(no_evidence(
                        "its members departed: waiting for the wave to be refilled",
                    ));
                }
                true => "wait for the wave to be refilled, or ",
                false if wave.counts.of(Bucket::NotReached) > 0 => {
                    "wait for one of them, forget those that are gone for good (`muster agents forget`), or "
                }
                false => "wait for one of them, or ",
            };
            return Some(no_evidence(format!(
                "none of its {members} members can be judged ({}): {retry}{look}{wait}start it anew with \
                 `--supersede restart`, where those that are there and well go first",
                there.join(", ")
            )));
        }
        let missing = |(check, answer): &(Check, Answer)| match answer {
            Answer::Inconclusive(why) if !check.is_external() => Some(why.clone()),
            _ => None,
        };
        if let Some(why) = answers.iter().find_map(missing) {
            let needed = needed(wave.expected(), self.gate.success);
            return Some(if wave.on_their_way() > 0 {
                Verdict::Inconclusive {
                    why: Inconclusive::OnTheirWay { needed },
                }
            } else if wave.counts.of(Bucket::Converged) < needed {
                Verdict::Inconclusive {
                    why: Inconclusive::TooFew { needed },
                }
            } else {
                no_evidence(format!("every member has an outcome, but {why}"))
            });
        }
        let unreachable = wave.unreachable();
        let limit = self.max_unreachable.map(|limit| match limit {
            Size::Count(count) => count,
            Size::Percent(percent) => needed(members, percent),
        });
        if unreachable > 0 && wave.open_ms < self.unreachable_ms {
            let left_ms = self.unreachable_ms - wave.open_ms;
            let why = Inconclusive::Unreachable {
                members: unreachable,
                left_ms,
            };
            return Some(Verdict::Inconclusive { why });
        }
        let limit = limit.filter(|limit| unreachable > *limit)?;
        Some(no_evidence(format!(
            "{} cannot be reached, {limit} may be: wait for them, forget those that are gone for good \
             (`muster agents forget`), or start anew with a larger maxUnreachable",
            plural(unreachable, "member")
        )))
    }

    /// Why another role may not send to these members yet; none: enough of them have what it will send to.
    pub fn keeps_waiting(&self, members: &Counts) -> Option<String> {
        let behind = BEHIND.map(|(bucket, way)| (members.of(bucket), bucket, way));
        let may_be = match self.max_unreachable {
            None => members.members() - needed(members.members(), self.gate.success),
            Some(Size::Count(count)) => count,
            Some(Size::Percent(percent)) => needed(members.members(), percent),
        };
        let some = || behind.iter().filter(|(members, ..)| *members > 0);
        let who = some().map(|(members, bucket, _)| format!("{members} {}", bucket.name()));
        let ways = some().map(|(.., way)| *way);
        let all: u64 = behind.iter().map(|(members, ..)| members).sum();
        (all > may_be).then(|| {
            format!(
                "members that it relies on do not have the revision ({}): {}; or start anew with a plan whose \
                 maxUnreachable allows for them",
                who.collect::<Vec<_>>().join(", "),
                ways.collect::<Vec<_>>().join("; ")
            )
        })
    }
}

/// What keeps external checks from passing; none: nothing.
fn judge_external(answers: &[(Check, Answer)]) -> Option<Verdict> {
    let mut person = None;
    for (check, answer) in answers {
        let Answer::Inconclusive(why) = answer else {
            continue;
        };
        match check {
            Check::Person(who) => person = Some(who.clone()),
            check => return Some(no_evidence(format!("check {check} is inconclusive: {why}"))),
        }
    }
    person.map(|who| Verdict::Inconclusive {
        why: Inconclusive::Person(who),
    })
}

// === impl WaveView ===

impl WaveView<'_> {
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
    fn outage(&self, would_fail: bool) -> Option<String> {
        match self.churn.and_then(|churn| churn.outage) {
            Some(outage) if would_fail || outage.is_major() => Some(outage.to_string()),
            _ => (would_fail || self.load == Load::Saturated).then(|| {
                "Muster is overloaded, so agents' reports are late. The rollout continues when it has caught up"
                    .to_owned()
            }),
        }
    }

    fn is_fresh(&self) -> bool {
        self.evidence_age_ms
            .is_some_and(|age| age <= EVIDENCE_AGE_MS_MAX)
    }

    fn forgiven(&self) -> u64 {
        self.forgiven.failures.min(self.counts.failures())
    }

    /// Failures that spread, but for those that a person has seen.
    fn spreading(&self) -> u64 {
        let spreading = self.counts.spreading();
        (spreading - self.forgiven.spreading.min(spreading)).min(self.failures())
    }

    /// Collectors that restart again and again, but for those that a person has seen.
    fn loops(&self) -> u64 {
        let loops = self.signs.map_or(0, |signs| signs.restart_loops);
        loops.saturating_sub(self.forgiven.loops)
    }

    fn reachable(&self) -> u64 {
        self.counts.reachable() - self.forgiven()
    }

    /// Members that are expected to have converged. Successors that catch up are not, while they are the minority.
    fn expected(&self) -> u64 {
        match self.catching_up < self.counts.of(Bucket::Converged) {
            true => self.reachable().saturating_sub(self.catching_up),
            false => self.reachable(),
        }
    }

    fn failures(&self) -> u64 {
        self.counts.failures() - self.forgiven()
    }

    fn unreachable(&self) -> u64 {
        let apart = [Bucket::NotReached, Bucket::Unverifiable, Bucket::Drifted];
        let apart: u64 = apart.iter().map(|bucket| self.counts.of(*bucket)).sum();
        apart - self.forgiven.drifted.min(self.counts.of(Bucket::Drifted))
    }

    /// Neither converged nor failed.
    fn on_their_way(&self) -> u64 {
        self.reachable() - self.counts.of(Bucket::Converged) - self.failures()
    }
}

// === impl Cause ===

impl Cause {
    /// The failure kind that it is, or amounts to.
    pub fn failure(&self) -> Option<Failure> {
        match self {
            Cause::Failures { failure, .. } => Some(*failure),
            Cause::Check {
                check: Check::NoRestartLoop,
                ..
            } => Some(Failure::Crashed),
            Cause::Check {
                check: Check::Flow, ..
            } => Some(Failure::FlowLost),
            Cause::Check { .. } => None,
            Cause::Departures(_) => Some(Failure::Vanished),
        }
    }

    /// The word people see.
    pub fn name(&self) -> &'static str {
        match self {
            Cause::Failures { failure, .. } => failure.name(),
            Cause::Check { check, .. } => check.name(),
            Cause::Departures(_) => Failure::Vanished.name(),
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Failures {
                failure,
                of_it,
                failures,
            } if of_it < failures => {
                write!(f, "{failures} failed, {of_it} of them {}", failure.name())
            }
            Cause::Failures {
                failure, failures, ..
            } => write!(f, "{failures} {}", failure.name()),
            Cause::Departures(why) => f.write_str(why),
            Cause::Check { check, why } => write!(f, "check {check} failed: {why}"),
        }
    }
}
