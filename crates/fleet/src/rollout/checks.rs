//! The checks of a gate. Each passes, fails or is inconclusive, and any of them can be set to only observe.

use std::fmt;

use super::Verdict;
use crate::bucket::Bucket;
use crate::reasons::{Cause, Waiting};

/// A restart loop is this many restarts of a collector within this many milliseconds.
pub const RESTART_LOOP: (usize, u64) = (3, 10 * 60_000);

/// An external result expires after this long, which allows for a few failed requests.
pub(super) const RESULT_AGE_MS_MAX: u64 = 120_000;

/// Why a check or wave selector that a newer release stored is inconclusive.
pub const UNREADABLE: &str = "this version of Muster cannot read it; upgrade every node";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Check {
    /// Enough reachable members have converged on the delivered config.
    Converged,
    /// Enough reachable members report that they are healthy.
    Healthy,
    /// The members in a restart loop stay below the gate's failure limit.
    #[strum(serialize = "no restart loop")]
    NoRestartLoop,
    /// Collectors that exported data before the offer still do, according to their own metrics.
    Flow,
    /// Memory and CPU compared with the agent's own baseline.
    #[strum(serialize = "resource regression")]
    Resources,
    /// Updated collectors export no match that an overlay should have masked. Muster adds it, and plans cannot name it.
    Leaks,
    /// A PromQL expression that has to hold.
    PromQl(String),
    /// A URL whose response decides.
    Webhook(String),
    /// Approval by the named person or team. Manifests and the store call it `person`.
    #[strum(serialize = "person")]
    Manual(String),
    /// A manual step that any operator may pass, including the one who started the rollout.
    Promote,
    /// Stored by a newer release. Always inconclusive.
    Unknown { kind: String, text: String },
}

/// A check as a gate uses it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckSpec {
    pub check: Check,
    /// The result is displayed but does not affect the gate.
    pub observe: bool,
}

/// The result from Prometheus, a webhook or the collectors' own metrics, with its explanation.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum CheckResult {
    #[display("pass")]
    Pass,
    #[display("fail: {_0}")]
    Fail(String),
    #[display("inconclusive: {_0}")]
    Inconclusive(String),
}

/// The latest result of an external check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub check: Check,
    pub verdict: Verdict,
    /// Time since the request was made.
    pub age_ms: u64,
}

/// Health problems among a wave's members that are not outcomes by themselves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HealthCounts {
    /// Reachable members without a failure that have not applied the config yet, or are not healthy with it.
    pub unhealthy: u64,
    /// Members in a restart loop: see [`loops_until`].
    pub restart_loops: u64,
    /// Those of `unhealthy` that only lack APPLIED: see [`crate::bucket::Member::is_running`].
    pub running: u64,
}

impl HealthCounts {
    /// Adds another partition's members.
    pub fn merge(&mut self, other: &HealthCounts) {
        self.unhealthy += other.unhealthy;
        self.restart_loops += other.restart_loops;
        self.running += other.running;
    }

    /// Counts one member. `healthy` is what it reports, and `loops` is whether it is in a restart loop.
    pub fn add(&mut self, bucket: Bucket, healthy: bool, loops: bool) {
        let is_unhealthy = match bucket {
            Bucket::Waiting | Bucket::PendingPickup | Bucket::Applying => true,
            Bucket::Soaking | Bucket::Converged => !healthy,
            _ => false,
        };
        self.unhealthy += u64::from(is_unhealthy);
        self.restart_loops += u64::from(loops);
    }
}

/// The time until which a collector counts as being in a restart loop, given its restart times, oldest first. 0 if it
/// has restarted too few times.
///
/// The restart that applies an offer is not included. The window keeps scheduled restarts, such as a daily cron job,
/// from counting as a loop.
pub fn loops_until(restarted_ms: &[u64]) -> u64 {
    let (restarts, window_ms) = RESTART_LOOP;
    let first = restarted_ms.len().checked_sub(restarts);
    let first = first.and_then(|first| restarted_ms.get(first));
    first.map_or(0, |first| first + window_ms)
}

// === impl Check ===

impl Check {
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Whether its result comes from somewhere other than the members' status.
    pub fn uses_findings(&self) -> bool {
        !matches!(
            self,
            Check::Converged | Check::Healthy | Check::NoRestartLoop
        )
    }

    /// Whether it is evaluated from the collectors' own metrics: see [`crate::evidence`].
    pub fn uses_own_metrics(&self) -> bool {
        matches!(self, Check::Flow | Check::Resources | Check::Leaks)
    }

    /// The verdict of an external check.
    pub(super) fn verdict(&self, findings: &[Finding]) -> Verdict {
        let finding = findings.iter().find(|finding| finding.check == *self);
        let name = self.to_string();
        Verdict::Inconclusive(match (self, finding) {
            // A manual approval does not expire.
            (Check::Manual(_) | Check::Promote, Some(finding)) => return finding.verdict.clone(),
            (_, Some(finding)) if finding.age_ms <= RESULT_AGE_MS_MAX => {
                return finding.verdict.clone();
            }
            (Check::Manual(approver), None) => Waiting::ManualApproval {
                name: approver.clone(),
            },
            (Check::Promote, None) => Waiting::Promotion,
            (Check::Flow | Check::Resources, None) => Waiting::TelemetryOff { name },
            (Check::Unknown { kind, .. }, None) => Waiting::Unsupported {
                name: format!("check `{kind}`"),
            },
            _ => {
                let duration_ms = finding.map_or(0, |finding| finding.age_ms);
                Waiting::CheckPending { name, duration_ms }
            }
        })
    }
}

impl Finding {
    /// For a result from Prometheus or a webhook.
    pub fn new(check: Check, result: CheckResult, age_ms: u64) -> Self {
        let name = check.to_string();
        let verdict = match result {
            CheckResult::Pass => Verdict::Pass,
            CheckResult::Fail(detail) => Verdict::Fail(Cause::CheckFailed { name, detail }),
            CheckResult::Inconclusive(detail) => {
                Verdict::Inconclusive(Waiting::CheckInconclusive { name, detail })
            }
        };
        Finding {
            check,
            verdict,
            age_ms,
        }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            // This text reaches viewers, logs and the audit log.
            Check::Webhook(url) => write!(f, " `{}`", otelconfig::read::redact::redact_text(url)),
            Check::PromQl(text) | Check::Manual(text) => {
                write!(f, " `{text}`")
            }
            Check::Unknown { kind, .. } => write!(f, " `{kind}`"),
            _ => Ok(()),
        }
    }
}

// === impl CheckSpec ===

impl CheckSpec {
    /// A check that must pass.
    pub fn gate(check: Check) -> Self {
        CheckSpec {
            check,
            observe: false,
        }
    }

    /// A check that is only displayed.
    pub fn observe(check: Check) -> Self {
        CheckSpec {
            check,
            observe: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_without_a_result_is_inconclusive() {
        let waits = |check: Check| check.verdict(&[]).to_string();
        assert_eq!(
            waits(Check::Flow),
            "inconclusive: The flow check needs own metrics, which this revision does not send"
        );
        assert_eq!(
            waits(Check::Manual("platform".into())),
            "inconclusive: Needs approval from platform"
        );
        assert_eq!(
            waits(Check::PromQl("up".into())),
            "inconclusive: Waiting for a result from check promql `up`"
        );
    }

    #[test]
    fn a_result_expires_unless_it_is_a_manual_approval() {
        let duration_ms = 10 * 60_000;
        let old = |check: Check| {
            check.verdict(&[Finding::new(check.clone(), CheckResult::Pass, duration_ms)])
        };
        let name = "promql `up`".to_owned();
        assert_eq!(
            old(Check::PromQl("up".into())),
            Verdict::Inconclusive(Waiting::CheckPending { name, duration_ms })
        );
        assert_eq!(old(Check::Manual("anna".into())), Verdict::Pass);
    }

    #[test]
    fn three_restarts_in_ten_minutes_are_a_loop_and_one_a_day_is_none() {
        let minute = 60_000;
        let loops = |minutes: &[u64]| {
            let restarted: Vec<u64> = minutes.iter().map(|at| at * minute).collect();
            let last = restarted.last().copied().unwrap_or(0);
            loops_until(&restarted) > last
        };
        assert!(loops(&[60, 65, 69]) && !loops(&[60, 65]) && !loops(&[]));
        assert!(!loops(&[60, 1_500, 2_940]));
        assert!(loops(&[1, 300, 302, 304]), "after hours without");
        assert_eq!(
            loops_until(&[60 * minute; 3]),
            70 * minute,
            "then it is over"
        );
    }

    #[test]
    fn a_check_displays_its_name_and_argument() {
        assert_eq!(Check::PromQl("up".into()).to_string(), "promql `up`");
        assert_eq!(Check::NoRestartLoop.to_string(), "no restart loop");
        assert!(Check::Webhook(String::new()).uses_findings() && !Check::Healthy.uses_findings());
        assert_eq!(CheckResult::Pass.to_string(), "pass");
        assert_eq!(CheckResult::Fail("x".into()).to_string(), "fail: x");
        assert!(CheckSpec::observe(Check::Flow).observe);
    }
}
