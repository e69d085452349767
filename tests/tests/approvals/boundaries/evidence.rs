//! A revision becomes stable only on evidence, its failures are remembered, and going back always works.

use system_tests::raw::{STARTED_NANOS, healthy};
use system_tests::states::StateName;

use super::*;

const MANUAL: [&str; 2] = [
    "size: 1, soak: 0s",
    "size: 100%, gate: {checks: [converged, {person: sre}]}",
];

/// Family `logs` is stable at revision 1 on both hosts, and has a revision 2.
async fn second_revision(site: &Site) -> [Host; 2] {
    let mut hosts = site.hosts("web", ["a", "b"]).await;
    site.apply(&site.admin, &manifest("logs", 10, "role = raw", "one"));
    roll_out(&site.admin, "logs", &mut hosts).await;
    site.apply(&site.admin, &manifest("logs", 10, "role = raw", "two"));
    hosts
}

fn waits_for(rollout: &Value, text: &str) -> bool {
    rollout["waiting_reasons"].to_string().contains(text)
}

fn caveats(site: &Site) -> String {
    let file = site.server.write("certificate.json", "");
    ok(
        &site.admin,
        &format!("rollout certificate logs --json {}", file.display()),
    );
    let document: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    document["statement"]["caveats"].to_string()
}

#[tokio::test]
async fn a_retried_start_runs_the_failed_check_again_and_certifies_the_failure() {
    for mode in ["restart", "continue"] {
        let site = Site::start();
        let (admin, sre) = (&site.admin, site.operator("editor"));
        let ci = issue(admin, "ci", "editor");
        let mut hosts = second_revision(&site).await;
        site.apply(admin, &plan("manual", &MANUAL, "hold"));
        let asks = |it: &Value| waits_for(it, "Needs approval from sre");
        ok(&ci, "rollout start logs --plan manual --yes");
        rollout_until(admin, "logs", &mut hosts, asks).await;
        ok(&sre, "rollout fail logs --reason errors");
        rollout_until(admin, "logs", &mut hosts, |it| it.state_name() == "halted").await;

        ok(
            &ci,
            &format!("rollout start logs --plan manual --yes --supersede {mode}"),
        );
        let again = rollout_until(admin, "logs", &mut hosts, asks).await;
        assert_eq!(again["total"]["converged"], 2, "{again}");
        assert_eq!(json(admin, "families get logs")["family"]["stable"], 1);
        assert_says(admin, "rollout get logs", "was refused by editor");
        ok(&sre, "rollout pass logs");
        complete(admin, "logs", &mut hosts).await;
        let first = caveats(&site);
        assert!(
            first.contains("was refused by editor") && first.contains(r#""by":"ci""#),
            "{first}"
        );

        ok(&ci, "rollout start logs --plan now --yes");
        complete(admin, "logs", &mut hosts).await;
        assert_eq!(caveats(&site), first, "repeating it hides nothing");
    }
}

#[tokio::test]
async fn a_canary_that_is_killed_once_fails_its_wave() {
    let site = Site::start();
    let (admin, mut hosts) = (&site.admin, second_revision(&site).await);
    site.apply(
        admin,
        &plan("soaks", &["size: 1, soak: 1h", "size: 100%"], "hold"),
    );
    ok(admin, "rollout start logs --plan soaks --yes");
    rollout_until(admin, "logs", &mut hosts, |it| {
        it["total"]["converged"] == 1
    })
    .await;
    let canary = hosts.iter_mut().find(|it| it.offers == 2).unwrap();
    let mut http = Http::connect_with_token(canary.opamp, &canary.token).await;
    let (mut exited, mut restarted) = (healthy(), healthy());
    exited.healthy = false;
    exited.last_error = "Agent process PID=7 exited unexpectedly, exit code=-1".into();
    restarted.start_time_unix_nano = STARTED_NANOS + 1;
    for health in [exited, restarted] {
        let mut message = canary.script.bare();
        message.health = Some(health);
        http.ask(&message).await;
    }
    let halted = rollout_until(admin, "logs", &mut [], |it| it.state_name() == "halted").await;
    assert_eq!(
        halted["cause"],
        "main wave 1: 1 agent crashed with the new config"
    );
    assert_eq!(json(admin, "rollout list")["rollouts"][0]["failed"], 1);

    ok(
        admin,
        "rollout start logs --plan now --yes --supersede restart",
    );
    let is_halted = |it: &Value| {
        it["supersedes"] == halted["id"]
            && it.state_name() != "running"
            && it.state_name() != "planned"
    };
    let again = rollout_until(admin, "logs", &mut [], is_halted).await;
    assert_ne!(
        again.state_name(),
        "completed",
        "a supersede does not forget the crash"
    );
}

#[tokio::test]
async fn a_family_without_agents_can_go_back() {
    let site = Site::start();
    let (admin, mut hosts) = (&site.admin, second_revision(&site).await);
    roll_out(admin, "logs", &mut hosts).await;
    for host in &mut hosts {
        host.leave().await;
    }
    ok(admin, "freeze set night --for 1h --reason r");
    ok(admin, "rollout back logs 1 --yes --wait");
    assert_eq!(json(admin, "families get logs")["family"]["stable"], 1);
    assert_says(
        admin,
        "audit list -o json",
        "revision 1 is stable; no agent was updated",
    );
    assert!(caveats(&site).contains("no agent was updated"));
    let [mut next] = site.hosts("night", ["c"]).await;
    ok(admin, "tokens accept night logs");
    next.until(admin, "revision", 1).await;
    assert_eq!(next.offers, 1);
}

#[tokio::test]
async fn a_rollback_names_an_agent_that_keeps_the_revision_and_fails() {
    let site = Site::start();
    let (admin, mut hosts) = (&site.admin, second_revision(&site).await);
    site.apply(
        admin,
        &plan("soaks", &["size: 1, soak: 1h", "size: 100%"], "hold"),
    );
    ok(admin, "rollout start logs --plan soaks --yes");
    rollout_until(admin, "logs", &mut hosts, |it| {
        it["total"]["converged"] == 1
    })
    .await;
    let canary = hosts.iter().position(|it| it.offers == 2).unwrap();
    hosts[canary].rejects = Some("no".into());
    ok(admin, "rollout rollback logs");
    let ended = rollout_until(admin, "logs", &mut hosts, |it| {
        it.state_name() == "rolled back"
    })
    .await;
    assert_eq!(
        ended["remaining"]["examples"][0],
        hosts[canary].script.uid()
    );
    let said = format!("1 agent may still run r2: {}", ["a", "b"][canary]);
    let output = admin.run(&["rollout", "rollback", "logs", "--wait"]);
    assert!(
        output.code == 7 && output.stderr.contains(&said),
        "{output:?}"
    );

    hosts[canary].rejects = None;
    ok(
        admin,
        &format!("agents retry {}", hosts[canary].script.uid()),
    );
    rollout_until(admin, "logs", &mut hosts, |it| it["remaining"].is_null()).await;
    ok(admin, "rollout rollback logs --wait");
}
