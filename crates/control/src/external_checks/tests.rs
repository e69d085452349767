use fleet::bucket::{Bucket, Counts};
use fleet::rollout::{CheckSpec, Gate, PlanSpec, Role, WaveSpec};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

/// Starts a server that responds to every request with these bytes, and returns its URL.
async fn server(answer: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 4096];
            let _ = stream.read(&mut request).await;
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    });
    format!("http://{address}")
}

const PASSES: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 68\r\n\r\n\
                     {\"status\":\"success\",\"data\":{\"resultType\":\"scalar\",\"result\":[1,\"1\"]}}";
const FAILS: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 34\r\n\r\n\
                       {\"answer\":\"fail\",\"reason\":\"no no\"}";
const TOO_LONG: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 70000\r\n\r\n{";

fn stored() -> store::Rollout {
    store::Rollout {
        id: "ro-1".into(),
        family: "pii".into(),
        to: 7,
        ..store::Rollout::default()
    }
}

/// A rollout with one role, whose waves all have these checks.
fn rollout(state: State, open_waves: u32, checks: &[Check]) -> Rollout {
    let gate = Gate {
        checks: checks.iter().cloned().map(CheckSpec::gate).collect(),
        ..Gate::default()
    };
    let wave = WaveSpec {
        gate,
        ..WaveSpec::default()
    };
    Rollout {
        state,
        direction: fleet::rollout::Direction::Forward,
        plan: PlanSpec {
            waves: vec![wave.clone(), wave],
            ..fleet::rollout::default_plan()
        },
        roles: vec![Role {
            name: "agent".into(),
            wave_ends: vec![1, 5],
            open_waves,
            ..Role::default()
        }],
        rollback: None,
        inconclusive_ms: 0,
        held: false,
    }
}

/// Starts the due checks, and waits until this wave has `checks` findings.
async fn run_checks(
    runner: &CheckRunner,
    rollout: &Rollout,
    wave: u32,
    checks: usize,
) -> Vec<Finding> {
    runner.start_due(&stored(), rollout, &Observed::default());
    for _ in 0..500 {
        let mut findings = runner.findings(&stored());
        let found = findings.remove(&("agent".to_owned(), wave));
        if let Some(found) = found.filter(|found| found.len() == checks) {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("no answers within 5 s");
}

fn response(finding: &Finding) -> String {
    use fleet::reasons::Waiting;
    match &finding.verdict {
        Verdict::Fail(Cause::CheckFailed { detail, .. }) => format!("fail: {detail}"),
        Verdict::Inconclusive(Waiting::CheckInconclusive { detail, .. }) => {
            format!("inconclusive: {detail}")
        }
        other => other.to_string(),
    }
}

#[test]
fn a_failed_check_is_recovered_from_the_stored_cause_of_either_release() {
    let key = |wave| CheckKey {
        rollout: String::new(),
        role: "agent".into(),
        wave,
        check: query(),
    };
    let (mut old, mut new) = (stored(), stored());
    old.cause = "agent wave 2: check promql `vector(1)` failed: 7 errors".into();
    let cause = Cause::CheckFailed {
        name: query().to_string(),
        detail: "7 errors".into(),
    };
    new.set_reasons([fleet::reasons::Located::wave("agent", 1, cause).into()]);
    for stored in [old, new] {
        assert_eq!(
            recorded_failure(&stored, &key(1)),
            Some(CheckResult::Fail("7 errors".into()))
        );
        assert_eq!(recorded_failure(&stored, &key(0)), None);
    }
}

fn query() -> Check {
    Check::PromQl("vector(1)".into())
}

#[tokio::test]
async fn an_unconfigured_check_is_inconclusive_and_names_the_flag() {
    let runner = CheckRunner::new(Config::default());
    let checks = [query(), Check::Webhook("http://10.0.0.1/x".into())];
    let found = run_checks(&runner, &rollout(State::Running, 1, &checks), 0, 2).await;
    let results: Vec<String> = found.iter().map(response).collect();
    assert_eq!(
        results,
        [
            "inconclusive: no Prometheus is configured: start the server with --prometheus URL",
            "inconclusive: webhooks to 10.0.0.1:80 are not allowed: add 10.0.0.1:80 to the server's --webhook-hosts",
        ]
    );
}

#[tokio::test]
async fn answers_of_a_prometheus_and_of_a_webhook_become_findings() {
    let webhook = server(FAILS).await;
    let long = server(TOO_LONG).await;
    let runner = CheckRunner::new(Config {
        prometheus: Some(server(PASSES).await.parse().unwrap()),
        webhook_hosts: vec!["127.0.0.1".parse().unwrap()],
        ..Config::default()
    });
    let checks = [
        query(),
        Check::Webhook(webhook.clone()),
        Check::Webhook(long.clone()),
    ];
    let found = run_checks(&runner, &rollout(State::Running, 2, &checks), 1, 3).await;
    let of = |check: &Check| {
        let finding = found.iter().find(|f| f.check == *check).unwrap();
        assert!(finding.age_ms < 60_000);
        response(finding)
    };
    assert_eq!(of(&checks[0]), "pass");
    assert_eq!(of(&checks[1]), "fail: no no");
    assert!(of(&checks[2]).starts_with("inconclusive: "));
}

#[tokio::test]
async fn an_unreachable_server_is_inconclusive() {
    let runner = CheckRunner::new(Config {
        prometheus: Some("http://127.0.0.1:1".parse().unwrap()),
        ..Config::default()
    });
    let found = run_checks(&runner, &rollout(State::Running, 1, &[query()]), 0, 1).await;
    assert!(response(&found[0]).starts_with("inconclusive: Prometheus: "));
}

#[tokio::test]
async fn a_check_runs_once_per_interval_and_only_for_the_current_wave() {
    let runner = CheckRunner::new(Config::default());
    let running = rollout(State::Running, 2, &[query(), Check::Converged]);
    run_checks(&runner, &running, 1, 1).await;
    let started = |runner: &CheckRunner| {
        let checks = runner.0.checks.lock();
        checks
            .iter()
            .map(|(key, state)| (key.wave, state.started))
            .collect::<Vec<_>>()
    };
    let before = started(&runner);
    runner.start_due(&stored(), &running, &Observed::default());
    assert_eq!(started(&runner), before);
    assert!(matches!(before[..], [(1, Some(_))]));
}

#[tokio::test]
async fn a_paused_or_ended_rollout_drops_its_results() {
    let runner = CheckRunner::new(Config::default());
    run_checks(&runner, &rollout(State::Running, 1, &[query()]), 0, 1).await;
    runner.start_due(
        &stored(),
        &rollout(State::Paused, 1, &[query()]),
        &Observed::default(),
    );
    assert!(runner.findings(&stored()).is_empty());
    run_checks(&runner, &rollout(State::Running, 1, &[query()]), 0, 1).await;
    runner.keep(&["ro-1".to_owned()]);
    assert!(!runner.findings(&stored()).is_empty());
    runner.keep(&[]);
    assert!(runner.findings(&stored()).is_empty());
}

#[tokio::test]
async fn the_result_of_an_outdated_request_is_dropped() {
    let runner = CheckRunner::new(Config::default());
    let key = CheckKey {
        rollout: "ro-1".into(),
        role: "agent".into(),
        wave: 0,
        check: query(),
    };
    let request = || CheckRequest::Expression("vector(1)".into());
    let (first, second) = (Instant::now(), Instant::now() + Duration::from_secs(1));
    runner.clone().run(key.clone(), request(), first).await;
    assert!(runner.findings(&stored()).is_empty());
    runner
        .0
        .checks
        .lock()
        .entry(key.clone())
        .or_default()
        .started = Some(second);
    runner.clone().run(key.clone(), request(), first).await;
    assert!(runner.findings(&stored()).is_empty());
    runner.clone().run(key, request(), second).await;
    assert_eq!(runner.findings(&stored()).len(), 1);
}

#[test]
fn a_manual_approval_is_a_finding_that_never_expires() {
    let approval = |who: &str, pass: bool, reason: &str| store::PersonAnswer {
        role: "agent".into(),
        wave: 1,
        who: who.into(),
        by: "ana".into(),
        pass,
        at_ms: 1,
        reason: reason.into(),
    };
    let stored = store::Rollout {
        answers: vec![
            approval("platform", true, ""),
            approval("security", false, "not on a Friday"),
        ],
        ..stored()
    };
    let findings = CheckRunner::new(Config::default()).findings(&stored);
    let found = &findings[&("agent".to_owned(), 1)];
    assert_eq!(found[0].check, Check::Manual("platform".into()));
    assert_eq!(found[0].verdict, Verdict::Pass);
    assert_eq!(
        found[1].verdict.to_string(),
        "fail: Approval from security was refused by ana (not on a Friday)"
    );
    assert!(found.iter().all(|finding| finding.age_ms == 0));
}

#[test]
fn an_external_reason_is_truncated() {
    let CheckResult::Fail(why) = shortened(CheckResult::Fail("ä".repeat(400))) else {
        panic!("it is a failure");
    };
    assert!(why.len() <= REASON_BYTES_MAX + '…'.len_utf8());
    assert!(why.ends_with('…'));
}

#[tokio::test]
async fn a_check_starts_over_once_the_members_have_converged() {
    let runner = CheckRunner::new(Config {
        prometheus: Some(server(PASSES).await.parse().unwrap()),
        ..Config::default()
    });
    let rollout = rollout(State::Running, 1, &[query()]);
    run_checks(&runner, &rollout, 0, 1).await;
    let mut counts = Counts::default();
    counts.add(Bucket::Converged);
    let observed = Observed {
        roles: [("agent".to_owned(), vec![counts])].into(),
        evidence_age_ms: Some(0),
        ..Observed::default()
    };
    runner.start_due(&stored(), &rollout, &observed);
    assert!(runner.findings(&stored()).is_empty(), "that was before");
    let answered = async {
        while runner.findings(&stored()).is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
            // Convergence restarts the check once, not on every pass.
            runner.start_due(&stored(), &rollout, &observed);
        }
    };
    tokio::time::timeout(Duration::from_secs(5), answered)
        .await
        .unwrap();
}
