//! `spec.telemetry`, and gates that judge simulated collectors by their own metrics.

use muster_loadtest::Behaviour;
use muster_loadtest::script::Rule;
use proto::api::{Outcome, ReasonKind, Rollout, WaveEvidence};
use system_tests::api::Api;
use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::{BROKEN, Scene};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

fn edge(config: &str, telemetry: &str) -> String {
    let edge = family("edge", 10, &[role("agent", "role = agent", config)]);
    system_tests::manifest::with_telemetry(&system_tests::manifest::merging(&edge), telemetry)
}

fn canary(rollout: &Rollout) -> WaveEvidence {
    let wave = rollout.roles[0].waves.first();
    wave.and_then(|wave| wave.evidence.clone())
        .unwrap_or_default()
}

async fn until_sampled(scene: &Scene, expected: usize) {
    eventually(SOON, "samples of every agent", async || {
        let top = scene.cli.json(&["agents", "top", "--limit=100"]);
        let agents = top["agents"].as_array().unwrap().iter();
        let sampled = agents.filter(|agent| agent["history"].as_array().unwrap().len() > 1);
        holds(sampled.count() == expected, &top)
    })
    .await;
}

#[test]
fn telemetry_round_trips_without_its_reader() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let apply = |yaml: &str| cli.apply(&server.write("edge.yaml", yaml))["results"][0].clone();
    let config = config("one");
    apply(&edge(&config, "false").replace("  telemetry: false\n", ""));
    for change in ["new revision", "unchanged"] {
        assert_eq!(apply(&edge(&config, "false"))["change"], change);
    }
    let long = "{interval: 15s, endpoint: 'https://[::1]:4320/v1/metrics', tokenEnv: TOKEN, caFile: /ca.pem, \
                certFile: /c.pem, keyFile: /k.pem, mayDrop: {agent: 99.5%}}";
    for telemetry in ["true", "{mayDrop: 80%}", long] {
        let applied = apply(&edge(&config, telemetry));
        assert_eq!(applied["change"], "new revision");
        assert!(!applied.to_string().contains("secret"), "{applied}");
        let role = cli.json(&["families", "get", "edge"])["revision"]["roles"][0].clone();
        assert!(
            role["config"][1]["body"]
                .as_str()
                .unwrap()
                .contains("periodic"),
            "{role}"
        );
        if telemetry == "true" {
            // A change here would turn every unchanged manifest with telemetry into a new revision.
            assert_eq!(
                role["delivery_hash"],
                "bc0fdc3ebbc851fd1688b0ed0f69791e27babb3e9b261ac674b6e289d3c8b958",
                "{role}"
            );
        }
        let exported = cli.ok(&["families", "export", "edge"]);
        assert!(!exported.contains("periodic"), "{exported}");
        assert_eq!(apply(&exported)["change"], "unchanged");
    }
}

#[test]
fn telemetry_that_would_break_or_silence_collectors_is_refused() {
    let server = Server::start(&[]);
    let good = config("one");
    let off = good.replace(
        "service: {",
        "service: {telemetry: {metrics: {level: none}}, ",
    );
    for (config, telemetry, expected) in [
        (
            &good,
            "{endpoint: 'http://a b/v1/metrics'}",
            "endpoint is not valid",
        ),
        (
            &good,
            "{endpoint: 'http://a:port/v1/metrics'}",
            "endpoint is not valid",
        ),
        (&good, "{endpoint: 'muster:4320'}", "endpoint is not valid"),
        (&good, "{tokenEnv: 'a\"b'}", "tokenEnv is not valid"),
        (&good, "{interval: 10m}", "from 1s to 2m"),
        (&good, "{mayDrop: {gateway: 50%}}", "not a role"),
        (&good, "{mayDrop: 101%}", "from 0% to 100%"),
        (&good, "{certFile: /c.pem}", "both or neither"),
        (&off, "true", "use `basic` or higher"),
    ] {
        let path = server.write("edge.yaml", &edge(config, telemetry));
        let output = server.cli().run(&["apply", "-f", path.to_str().unwrap()]);
        let said = output
            .stderr
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(
            output.code != 0 && said.contains(expected),
            "{telemetry}: {output:#?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_baseline_survives_a_restart_of_the_server() {
    let mut scene = Scene::of(3).await;
    scene.store("zero").await;
    let config = |marker| config(marker).replace("debug/", "otlphttp/");
    scene.apply(&edge(&config("one"), "{interval: 1s}"));
    scene.complete("edge").await;
    until_sampled(&scene, 3).await;
    scene.apply(&edge(&config("two"), "{interval: 1s}"));
    let id = scene.start("canary").await;
    let opened = scene
        .until(&id, "a baseline", |rollout| canary(rollout).cost.is_some())
        .await;
    let opened = canary(&opened);
    assert_eq!(opened.flow.unwrap().outcome(), Outcome::Inconclusive);
    let before = opened.cost.unwrap().before;
    assert!(before.is_some());

    scene.server.kill_and_restart();
    scene.api = Api::new(scene.server.api);
    let is_judged = |rollout: &Rollout| canary(rollout).flow.is_some_and(|flow| flow.passed == 1);
    let judged = canary(&scene.until(&id, "the canary to pass", is_judged).await);
    assert_eq!(judged.cost.unwrap().before, before);

    scene.cli.ok(&["rollout", "rollback", &id]);
    let ended = scene.state(&id, "rolled back").await;
    let cost = ended.roles[0].cost.unwrap();
    assert!(cost.before.is_some() && cost.after.is_some(), "{cost:?}");
    let shown = scene.cli.ok(&["rollout", "get", &id, "-o", "wide"]);
    assert!(
        shown.contains("Data-flow check passed") && shown.contains("cost per agent"),
        "{shown}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_that_turns_telemetry_off_passes_a_flow_check_and_says_why() {
    let scene = Scene::of(2).await;
    scene.store("zero").await;
    scene.apply(&edge(&config("one"), "{interval: 1s}"));
    scene.complete("edge").await;
    let imported = scene.cli.ok(&["families", "import", "agent-000000"]);
    assert!(
        imported.contains("  telemetry: {interval: 1s}") && !imported.contains("periodic"),
        "{imported}"
    );
    scene.apply(&edge(&config("one"), "false"));
    let wave = "size: 1, gate: {checks: [flow, resource regression]}";
    scene.apply(&plan("measured", &[wave], ""));
    let id = scene.start("measured").await;
    let flow = canary(&scene.state(&id, "completed").await).flow.unwrap();
    assert_eq!(
        (flow.outcome(), flow.passed),
        (Outcome::Pass, 0),
        "{flow:?}"
    );
    let caveat = &scene.cli.json(&["rollout", "certificate", &id])["statement"]["caveats"][0];
    assert_eq!(caveat["subject"], "agent wave 1: check flow", "{caveat}");
    assert_eq!(caveat["kind"], "not verified");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_flow_check_must_be_accepted_and_stays_in_the_certificate_of_a_later_rollout() {
    let scene = Scene::disliking(1, &[Behaviour::DeadExporter]).await;
    scene.store("zero").await;
    let exporting = |marker| config(marker).replace("debug/", "otlphttp/");
    scene.apply(&edge(&exporting("one"), "{interval: 1s}"));
    scene.complete("edge").await;
    until_sampled(&scene, 1).await;
    scene.apply(&plan("canary", &["size: 1, soak: 1h"], "hold"));
    scene.apply(&edge(&exporting(BROKEN), "{interval: 1s}"));
    let halted = scene.start("canary").await;
    let causes = scene.state(&halted, "halted").await.causes;
    assert_eq!(causes[0].kind(), ReasonKind::FlowRegression, "{causes:?}");

    scene.apply(&plan("again", &["size: 100%, soak: 0s"], ""));
    let again = "rollout start edge --plan again --supersede restart --yes --wait";
    let again: Vec<_> = again.split(' ').collect();
    let refused = scene.cli.run(&again);
    assert_eq!(refused.code, 4, "{refused:?}");
    assert!(
        refused
            .stderr
            .contains("failed a flow, resource or leak check")
    );

    (scene.cli).ok(&["rollout", "resume", "edge", "--reason", "known"]);
    scene.cli.ok(&again);
    let certificate = scene.cli.json(&["rollout", "certificate", "edge"]);
    let caveat = &certificate["statement"]["caveats"][0];
    let subject = caveat["subject"].as_str().unwrap();
    assert!(subject.starts_with("agent wave 1: "), "{caveat}");
    assert!(subject.ends_with(&format!("(earlier rollout {halted})")));
    assert_eq!(caveat["kind"], "overridden");
    assert_eq!(caveat["detail"], "known");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fix_that_does_not_work_is_compared_with_the_stable_revision() {
    let scene = Scene::disliking(1, &[Behaviour::DeadExporter]).await;
    scene.store("zero").await;
    let apply = |marker: &str, comment: &str| {
        let exporting = config(marker).replace("debug/", "otlphttp/") + comment;
        scene.apply(&edge(&exporting, "{interval: 1s}"));
    };
    apply("one", "");
    scene.complete("edge").await;
    until_sampled(&scene, 1).await;
    scene.apply(&plan("canary", &["size: 1, soak: 1h"], "hold"));
    apply(BROKEN, "");
    scene.state(&scene.start("canary").await, "halted").await;

    let again = "rollout start edge --plan canary --supersede restart --yes";
    let again: Vec<_> = again.split(' ').collect();
    apply(BROKEN, "# only a comment\n");
    let refused = scene.cli.run(&again);
    assert!(
        refused
            .stderr
            .contains("failed a flow, resource or leak check")
    );

    apply(&format!("{BROKEN}-too"), "");
    scene.cli.ok(&again);
    let fix = scene.cli.json(&["rollout", "get", "edge"]);
    let causes = scene
        .state(fix["id"].as_str().unwrap(), "halted")
        .await
        .causes;
    assert_eq!(causes[0].kind(), ReasonKind::FlowRegression, "{causes:?}");
}

fn exporting(marker: &str) -> String {
    edge(
        &config(marker).replace("debug/", "otlphttp/"),
        "{interval: 1s}",
    )
}

/// The agents that were offered the latest revision.
fn offered_latest(scene: &Scene) -> Vec<usize> {
    let role = &scene.cli.json(&["families", "get", "edge"])["revision"]["roles"][0];
    scene.offered(&hex::decode(role["delivery_hash"].as_str().unwrap()).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn with_2_of_24_members_busy_a_lossy_revision_reaches_one_of_them() {
    let busy = Rule {
        every: Some(13),
        does: vec![Behaviour::DeadExporter],
        bad_when: Some(BROKEN.to_owned()),
        ..Rule::default()
    };
    let idle = Rule {
        does: vec![Behaviour::Idle],
        ..Rule::default()
    };
    let scene = Scene::scripted(24, vec![busy, idle]).await;
    scene.store("zero").await;
    scene.apply(&exporting("one"));
    scene.complete("edge").await;
    until_sampled(&scene, 24).await;

    for attempt in 0..3 {
        scene.apply(&exporting(&format!("{BROKEN}{attempt}")));
        scene
            .state(&scene.start("quick").await, "rolled back")
            .await;

        // Once both busy agents have just lost data, idle ones go before them.
        let offered = offered_latest(&scene);
        let (busy, idle): (Vec<usize>, Vec<usize>) = offered.iter().partition(|it| *it % 13 == 0);
        assert!(
            busy.len() == 1 && (idle.is_empty() || attempt == 2),
            "{attempt}: {offered:?}"
        );
        until_sampled(&scene, 24).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_return_to_a_revision_that_loses_data_asks_at_its_canary() {
    let scene = Scene::disliking(4, &[Behaviour::DeadExporter]).await;
    scene.store("zero").await;
    let unchecked = "gate: {checks: [{check: flow, observe: true}]}";
    let waves = [
        format!("size: 1, {unchecked}"),
        format!("size: 100%, {unchecked}"),
    ];
    scene.apply(&plan("unchecked", &[&waves[0], &waves[1]], ""));
    for marker in [BROKEN, "good"] {
        scene.apply(&exporting(marker));
        scene
            .state(&scene.start("unchecked").await, "completed")
            .await;
    }
    until_sampled(&scene, 4).await;

    let back = scene.cli.json(&["rollout", "back", "edge", "--yes"]);
    let id = back["id"].as_str().unwrap();
    let paused = scene.state(id, "paused").await;
    assert_eq!(
        paused.causes[0].kind(),
        ReasonKind::Unexplained,
        "{paused:?}"
    );
    assert_eq!(paused.total.unwrap().waiting, 3);

    scene
        .cli
        .ok(&["rollout", "promote", id, "--reason", "known"]);
    scene
        .until(id, "the last wave", |it| it.total.unwrap().waiting == 0)
        .await;
}
