//! Turns the external checks of gates into findings: PromQL queries, webhooks, and manual approvals given through the
//! API.
//!
//! Each request runs in its own task, and a reconcile pass uses the results that have arrived. They are not stored, so
//! all checks run again after a restart. A rollout that is not running sends no requests and drops its results, so that
//! an old failure cannot stop it after a resume. A wave's checks also start over when its members converge, because
//! earlier results do not reflect the new config.

mod credentials;
mod http;
mod preflight;
mod prometheus;
mod promql;
mod webhook;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fleet::reasons::Cause;
use fleet::rollout::{Check, CheckResult, Finding, Observed, Rollout, State, Verdict};
use parking_lot::Mutex;
use proto::api::ReasonKind;
use proto::store;
use tokio::sync::Semaphore;

pub use credentials::{Credentials, HeadersFile};
pub use http::{Http, Receipt};
pub use preflight::validate;
pub use prometheus::{InvalidPrometheusUrl, Prometheus};
pub use webhook::{Host, InvalidHost};

use partition::millis;
use partition::runtime::Instant;

/// The time between two runs of one check. A result is valid for two minutes, so a few requests may fail.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// A request that takes longer is inconclusive.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Concurrent requests. Time spent waiting for a permit counts towards [`TIMEOUT`].
const REQUESTS_MAX: usize = 64;

/// Reasons from external services are truncated to this length.
const REASON_BYTES_MAX: usize = 300;

/// The services that checks may call.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The server for PromQL checks. Without one, they are inconclusive.
    pub prometheus: Option<Prometheus>,
    /// The hosts that webhooks may call. A webhook to any other host is inconclusive.
    pub webhook_hosts: Vec<Host>,
    /// For requests to Prometheus.
    pub prometheus_credentials: Credentials,
    /// For requests to webhooks.
    pub webhook_credentials: Credentials,
}

/// Runs external checks and keeps their latest results.
#[derive(Clone)]
pub struct CheckRunner(Arc<RunnerState>);

struct RunnerState {
    config: Config,
    prometheus: Arc<http::Http>,
    webhooks: Arc<http::Http>,
    permits: Semaphore,
    checks: Mutex<BTreeMap<CheckKey, CheckState>>,
    /// The last answer of each check of an open rollout. Only for display.
    last: Mutex<BTreeMap<CheckKey, CheckResult>>,
}

/// One check of one wave.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CheckKey {
    rollout: String,
    role: String,
    wave: u32,
    check: Check,
}

#[derive(Default)]
struct CheckState {
    /// When the latest request started.
    started: Option<Instant>,
    /// The latest result, and when its request started.
    answer: Option<(CheckResult, Instant)>,
    /// Whether the check has already started over because the wave's members converged.
    converged: bool,
}

/// The wave that a check applies to.
struct Wave<'a> {
    rollout: &'a str,
    family: &'a str,
    revision: u64,
    role: &'a str,
    /// Counted from 1, as in messages.
    number: u32,
}

/// A request that is ready to be sent.
enum CheckRequest {
    Expression(String),
    Webhook { url: String, body: Vec<u8> },
}

// === impl CheckRunner ===

impl CheckRunner {
    /// Sends nothing until [`CheckRunner::start_due`] is called.
    pub fn new(config: Config) -> Self {
        CheckRunner(Arc::new(RunnerState {
            prometheus: http::Http::new(config.prometheus_credentials.clone()),
            webhooks: http::Http::new(config.webhook_credentials.clone()),
            config,
            permits: Semaphore::new(REQUESTS_MAX),
            checks: Mutex::default(),
            last: Mutex::default(),
        }))
    }

    /// Spawns a task for each of the rollout's checks that is due. Needs a Tokio runtime.
    pub fn start_due(&self, stored: &store::Rollout, rollout: &Rollout, observed: &Observed) {
        let active = active_checks(&stored.id, rollout);
        let now = Instant::now();
        let mut checks = self.0.checks.lock();
        checks.retain(|key, _| key.rollout != stored.id || active.contains(key));

        for key in active {
            let state = checks.entry(key.clone()).or_default();
            let converged = has_converged(&key, rollout, observed);
            if converged && !std::mem::replace(&mut state.converged, converged) {
                (state.started, state.answer) = (None, None);
            }
            if state
                .started
                .is_some_and(|started| now.duration_since(started) < CHECK_INTERVAL)
            {
                continue;
            }
            state.started = Some(now);
            if let Some(request) = CheckRequest::new(&key, stored, rollout, observed) {
                tokio::spawn(self.clone().run(key, request, now));
            }
        }
    }

    /// Drops a rollout's results, so that those that stopped it do not apply after a resume.
    pub fn forget(&self, rollout: &str) {
        self.0.checks.lock().retain(|key, _| key.rollout != rollout);
    }

    /// The server option that this check needs and that is not set, as a message.
    pub fn missing_option(&self, check: &Check) -> Option<&'static str> {
        match check {
            Check::PromQl(_) if self.0.config.prometheus.is_none() => {
                Some("no Prometheus is configured: start the server with --prometheus URL")
            }
            Check::Webhook(_) if self.0.config.webhook_hosts.is_empty() => {
                Some("no host may be called: start the server with --webhook-hosts HOST:PORT")
            }
            _ => None,
        }
    }

    /// The latest results of each wave's external checks and manual approvals.
    pub fn findings(&self, stored: &store::Rollout) -> BTreeMap<(String, u32), Vec<Finding>> {
        let mut findings: BTreeMap<(String, u32), Vec<Finding>> = BTreeMap::new();
        for (key, state) in self.0.checks.lock().iter() {
            let Some((answer, started)) =
                state.answer.as_ref().filter(|_| key.rollout == stored.id)
            else {
                continue;
            };
            let of_wave = findings.entry((key.role.clone(), key.wave)).or_default();
            let age_ms = millis(started.elapsed());
            of_wave.push(Finding::new(key.check.clone(), answer.clone(), age_ms));
        }

        for approval in &stored.answers {
            let wave = (approval.role.clone(), approval.wave);
            let of_wave = findings.entry(wave).or_default();
            of_wave.push(approval_finding(approval));
        }
        findings
    }

    /// [`CheckRunner::findings`] for display. A rollout that is not running shows its last results.
    pub fn shown_findings(
        &self,
        stored: &store::Rollout,
        rollout: &Rollout,
    ) -> BTreeMap<(String, u32), Vec<Finding>> {
        let mut findings = self.findings(stored);
        if rollout.state == State::Running {
            return findings;
        }

        for key in judged_checks(&stored.id, rollout) {
            let last = self.0.last.lock().get(&key).cloned();
            if let Some(answer) = last.or_else(|| recorded_failure(stored, &key)) {
                let finding = Finding::new(key.check, answer, 0);
                findings
                    .entry((key.role, key.wave))
                    .or_default()
                    .push(finding);
            }
        }
        findings
    }

    /// The number of requests in flight, without those that wait for a permit.
    pub fn in_flight(&self) -> usize {
        REQUESTS_MAX.saturating_sub(self.0.permits.available_permits())
    }

    /// The number of active checks with each result.
    pub fn answers(&self) -> BTreeMap<&'static str, u64> {
        let mut answers = BTreeMap::from(["pass", "fail", "inconclusive", "none"].map(|a| (a, 0)));
        for state in self.0.checks.lock().values() {
            let answer = match &state.answer {
                None => "none",
                Some((CheckResult::Pass, _)) => "pass",
                Some((CheckResult::Fail(_), _)) => "fail",
                Some((CheckResult::Inconclusive(_), _)) => "inconclusive",
            };
            *answers.entry(answer).or_default() += 1;
        }
        answers
    }

    /// Drops the results of rollouts that have ended.
    pub fn keep(&self, open: &[String]) {
        self.0
            .checks
            .lock()
            .retain(|key, _| open.binary_search(&key.rollout).is_ok());
        self.0
            .last
            .lock()
            .retain(|key, _| open.binary_search(&key.rollout).is_ok());
    }

    async fn run(self, key: CheckKey, request: CheckRequest, started: Instant) {
        let answer = self.0.send_with_timeout(&request, &self.0.permits).await;
        // Discard the result if the check was dropped or started again meanwhile.
        if let Some(state) = self.0.checks.lock().get_mut(&key)
            && state.started == Some(started)
        {
            state.answer = Some((answer.clone(), started));
            self.0.last.lock().insert(key, answer);
        }
    }
}

impl RunnerState {
    async fn send_with_timeout(&self, request: &CheckRequest, permits: &Semaphore) -> CheckResult {
        let answer = tokio::time::timeout(TIMEOUT, async {
            let _permit = permits.acquire().await;
            self.send(request).await
        });
        let late =
            || CheckResult::Inconclusive(format!("no response within {} s", TIMEOUT.as_secs()));
        shortened(answer.await.unwrap_or_else(|_| late()))
    }

    async fn send(&self, request: &CheckRequest) -> CheckResult {
        let result = match request {
            CheckRequest::Expression(expression) => {
                let prometheus = self.config.prometheus.as_ref();
                prometheus::check(&self.prometheus, prometheus, expression).await
            }
            CheckRequest::Webhook { url, body } => {
                webhook::check(&self.webhooks, &self.config.webhook_hosts, url, body).await
            }
        };
        result.unwrap_or_else(CheckResult::Inconclusive)
    }
}

impl CheckRequest {
    /// `None` for a check that needs no network request.
    fn new(
        key: &CheckKey,
        stored: &store::Rollout,
        rollout: &Rollout,
        observed: &Observed,
    ) -> Option<CheckRequest> {
        let wave = Wave {
            rollout: &stored.id,
            family: &stored.family,
            revision: stored.to,
            role: &key.role,
            number: key.wave + 1,
        };

        match &key.check {
            Check::PromQl(text) => Some(CheckRequest::Expression(prometheus::expand(text, &wave))),
            Check::Webhook(url) => {
                let counts = observed.waves(&key.role).get(key.wave as usize);
                let counts = counts.copied().unwrap_or_default();
                Some(CheckRequest::Webhook {
                    url: url.clone(),
                    body: webhook::body(&wave, rollout.state, &counts),
                })
            }
            _ => None,
        }
    }
}

/// The checks to run: those of the waves whose gates are being evaluated, if the rollout is running.
fn active_checks(id: &str, rollout: &Rollout) -> Vec<CheckKey> {
    if rollout.state != State::Running {
        return vec![];
    }
    judged_checks(id, rollout)
}

/// The answer that stopped a rollout. After a restart or failover only the stored cause has it.
fn recorded_failure(stored: &store::Rollout, key: &CheckKey) -> Option<CheckResult> {
    let name = key.check.to_string();
    let wave = u64::from(key.wave) + 1;
    let cause = stored.reasons().into_iter().next()?;
    let is_this_check = (&cause.role, cause.wave, &cause.name) == (&key.role, wave, &name);
    if cause.kind() == ReasonKind::CheckFailed && is_this_check {
        return Some(CheckResult::Fail(cause.detail));
    }
    // Older releases stored only this text.
    let prefix = format!("{} wave {wave}: check {name} failed: ", key.role);
    Some(CheckResult::Fail(
        cause.message.strip_prefix(&prefix)?.to_owned(),
    ))
}

fn judged_checks(id: &str, rollout: &Rollout) -> Vec<CheckKey> {
    let waves = rollout
        .roles
        .iter()
        .flat_map(|role| role.judged().map(move |wave| (role, wave)));
    let keys = waves.flat_map(|(role, wave)| {
        let checks = rollout.wave(role, wave).gate.checks.into_iter();
        checks.map(move |spec| CheckKey {
            rollout: id.to_owned(),
            role: role.name.clone(),
            wave,
            check: spec.check,
        })
    });
    keys.filter(|key| matches!(key.check, Check::PromQl(_) | Check::Webhook(_)))
        .collect()
}

fn has_converged(key: &CheckKey, rollout: &Rollout, observed: &Observed) -> bool {
    let role = rollout.roles.iter().find(|role| role.name == key.role);
    let answers = role.map(|role| rollout.check_verdicts(role, key.wave, observed));
    let mut answers = answers.into_iter().flatten();
    answers.any(|(spec, verdict)| spec.check == Check::Converged && verdict == Verdict::Pass)
}

fn approval_finding(approval: &store::PersonAnswer) -> Finding {
    let verdict = match approval.pass {
        true => Verdict::Pass,
        false => Verdict::Fail(Cause::ApprovalRefused {
            name: approval.who.clone(),
            actor: approval.by.clone(),
            detail: approval.reason.clone(),
        }),
    };

    Finding {
        check: match approval.who.as_str() {
            "" => Check::Promote,
            who => Check::Manual(who.to_owned()),
        },
        verdict,
        age_ms: 0,
    }
}

fn shortened(answer: CheckResult) -> CheckResult {
    let short = |why: String| {
        let at = why.floor_char_boundary(REASON_BYTES_MAX);
        match at < why.len() {
            true => format!("{}…", &why[..at]),
            false => why,
        }
    };
    match answer {
        CheckResult::Pass => CheckResult::Pass,
        CheckResult::Fail(why) => CheckResult::Fail(short(why)),
        CheckResult::Inconclusive(why) => CheckResult::Inconclusive(short(why)),
    }
}

#[cfg(test)]
mod tests;
