//! Offers that wait for a simulated collector's backlog, and the account of what its restart drops.

use muster_loadtest::{Behaviour, Script};
use proto::api::{ReasonKind, Rollout};
use system_tests::api::Api;
use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::{BROKEN, Scene};
use system_tests::wait::{SOON, eventually, holds};

/// With [`BROKEN`] as the processor's name, the exporter is blocked.
fn edge(exporter: &str, processor: &str, telemetry: &str) -> String {
    let config = config(exporter).replace("debug/", "otlphttp/");
    let config = config.replace("batch", &format!("batch/{processor}"));
    let edge = family("edge", 10, &[role("agent", "role = agent", &config)]);
    system_tests::manifest::with_telemetry(&edge, telemetry)
}

fn draining(name: &str, timeout: &str) -> String {
    let rest = "maxInFlight: 1, gate: {checks: [{check: flow, observe: true}]}";
    let [canary, all] = ["1", "100%"].map(|size| format!("size: {size}, {rest}"));
    plan(name, &[&canary, &all], "")
        .replace("spec:\n", &format!("spec:\n  drainTimeout: {timeout}\n"))
}

/// Two of four agents with a backlog, and a next revision that leaves their exporter as it is.
async fn blocked() -> Scene {
    let scene = Scene::of(4).await;
    for agent in 0..2 {
        let script = Script::new([Behaviour::BlockedExporter]).bad_when(BROKEN);
        scene.fleet.agent(agent).follow(script).await;
    }
    scene.apply(&draining("patient", "1h"));
    scene.apply(&edge("a", BROKEN, "{interval: 1s}"));
    scene
        .state(&scene.start("patient").await, "completed")
        .await;
    scene.apply(&edge("a", "next", "{interval: 1s}"));
    eventually(SOON, "the preview's warning", async || {
        let findings = scene.cli.json(&["preview", "edge"])["findings"].to_string();
        holds(
            findings.contains("backlog in memory of 2 agents (e.g. exporter otlphttp/a on"),
            &findings,
        )
    })
    .await;
    scene
}

/// Neither of the two is the canary, or keeps the other agents from their turn.
fn both_wait(rollout: &Rollout) -> bool {
    let mut reasons = rollout.waiting_reasons.iter().flat_map(|it| &it.why);
    reasons.any(|it| it.kind() == ReasonKind::Backlog && it.agents == 2)
        && rollout.total.unwrap().converged == 2
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_that_do_not_wait_name_the_backlogs_of_their_agents() {
    let scene = blocked().await;
    for (command, expected) in [
        ("agents restart agent-000003", [false, false]),
        ("agents retry -l role=agent --yes", [true, true]),
        (
            "pin set p --family edge --agent agent-000001 --for 1h --reason r",
            [false, true],
        ),
        ("pin remove p", [false, true]),
        ("agents stop agent-000001 --reason r --yes", [false, true]),
        (
            "agents restart -l host.name=agent-000000 --yes",
            [true, false],
        ),
    ] {
        let args: Vec<_> = command.split(' ').chain(["-o", "json"]).collect();
        let output = scene.cli.run(&args);
        let is_named = |agent| {
            output
                .stderr
                .contains(&format!("agent-00000{agent}: otlphttp/a"))
        };
        assert_eq!(
            (output.code, [0, 1].map(is_named)),
            (0, expected),
            "{command}: {output:?}"
        );
        serde_json::from_str::<serde_json::Value>(&output.stdout).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offer_waits_for_a_backlog_across_a_restart_and_a_repair_does_not() {
    let mut scene = blocked().await;
    let id = scene.start("patient").await;
    scene.until(&id, "the wait", both_wait).await;
    scene.server.kill_and_restart();
    scene.api = Api::new(scene.server.api);
    scene.nobody_is_offered_anything().await;
    scene.until(&id, "the wait", both_wait).await;

    // Another protocol may repair the exporter, unlike a new name alone.
    scene.apply(&edge("b", "repaired", "{interval: 1s}").replace("otlphttp/", "otlp/"));
    let repair = "rollout start edge --plan patient --supersede restart --yes --wait";
    scene.cli.ok(&repair.split(' ').collect::<Vec<_>>());
    let shown = scene.cli.ok(&["rollout", "get", "edge"]);
    assert!(shown.contains("data lost: 2 agents dropped"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_timeout_the_loss_is_in_the_rollout_and_its_certificate() {
    let scene = blocked().await;
    scene.apply(&draining("impatient", "2s"));
    let id = scene.start("impatient").await;
    let loss = scene.state(&id, "completed").await.queue_loss.unwrap();
    assert!(
        loss.records > 0 && (loss.agents, loss.unknown_agents) == (2, 0),
        "{loss:?}"
    );
    let statement = &scene.cli.json(&["rollout", "certificate", &id])["statement"];
    assert_eq!(statement["queue_loss"]["records"], loss.records);
    assert!(statement["caveats"].to_string().contains("data lost"));

    // The first of these restarts is measured, and the second is not.
    for (processor, unknown) in [("off", 0), ("still-off", 4)] {
        scene.apply(&edge("a", processor, "false"));
        let next = scene
            .state(&scene.start("patient").await, "completed")
            .await;
        let next = next.queue_loss.unwrap();
        assert_eq!((next.records, next.unknown_agents), (0, unknown));
    }
    assert_eq!(scene.state(&id, "completed").await.queue_loss, Some(loss));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_that_loses_data_during_a_pause_stops_the_rollout_when_it_resumes() {
    let scene = Scene::of(2).await;
    scene.apply(&plan("slow", &["size: 1", "size: 100%, soak: 1h"], "hold"));
    scene.apply(&edge("a", "first", "{interval: 1s, errors: false}"));
    let id = scene.start("slow").await;
    let converged = |agents| move |it: &Rollout| it.total.unwrap().converged == agents;
    scene.until(&id, "the canary", converged(1)).await;
    let canary = scene
        .cli
        .ok(&["agents", "list", "--rollout", &id, "--bucket", "converged"]);
    scene.until(&id, "the last wave", converged(2)).await;
    scene.cli.ok(&["rollout", "pause", &id]);

    let canary = scene
        .fleet
        .agent(usize::from(canary.contains("agent-000001")));
    canary.follow(Script::new([Behaviour::DeadExporter])).await;
    eventually(SOON, "the failed check", async || {
        let shown = scene.cli.ok(&["rollout", "get", &id]);
        let expected = ["Data-flow check failed", "errors are not collected"];
        holds(expected.iter().all(|it| shown.contains(it)), &shown)
    })
    .await;
    scene.cli.ok(&["rollout", "resume", &id, "--yes"]);
    let cause = &scene.state(&id, "halted").await.causes[0];
    assert_eq!((cause.kind(), cause.wave), (ReasonKind::FlowRegression, 1));
}
