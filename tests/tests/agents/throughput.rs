//! `muster status`, the throughput history, and the spellings that lead to them.

use muster_loadtest::{Behaviour, Script};
use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::Scene;
use system_tests::server::get;
use system_tests::wait::{SOON, eventually, holds};

/// Three agents that run this family and send their own metrics.
async fn measured(name: &str) -> Scene {
    let scene = Scene::of(3).await;
    let manifest = family(name, 10, &[role("agent", "role = agent", &config("a"))]);
    let manifest = system_tests::manifest::with_telemetry(&manifest, "{interval: 1s}");
    scene.apply(&[manifest, plan("all", &["size: 1", "size: 100%"], "")].join("---\n"));

    let rollout = scene.api.start(name, "all").await.unwrap().id;
    scene.state(&rollout, "completed").await;
    scene
}

#[tokio::test]
async fn the_status_the_list_and_the_history_name_a_family_that_fails_to_deliver() {
    let scene = measured("edge").await;
    let cli = &scene.cli;
    assert!(
        cli.ok(&["status", "--check"])
            .contains("3 of 3 connected agents healthy")
    );

    let dead = Script::new([Behaviour::DeadExporter]);
    scene.fleet.agent(1).follow(dead).await;
    eventually(SOON, "a sample with the failure", async || {
        let listed = cli.json(&["get", "families", "--troubled"]);
        let family = &listed["families"][0];
        let fails = family["throughput"]["failed"].as_f64() > Some(0.0);
        holds(fails && family["health"]["state"] == "losing data", &listed)
    })
    .await;

    assert_eq!(cli.run(&["status", "--check"]).code, 9);
    assert_eq!(cli.json(&["status"])["flowing"][0]["family"], "edge");

    let history = cli.json(&["flows", "--history=1h", "--family=family/edge"]);
    let latest = history["points"].as_array().unwrap().last().unwrap();
    assert!(
        latest["throughput"]["sent"].as_f64() > Some(0.0),
        "{history}"
    );
    assert_eq!(history["rollouts"][0]["revision"], 1);
    assert!(
        scene
            .refused(&["flows", "--history=2d"])
            .contains("Prometheus")
    );

    let (_, metrics) = get(scene.server.api, "/metrics").unwrap();
    let series = r#"muster_family_records_per_second{family="edge",stage="failed"}"#;
    assert!(metrics.contains(series), "{metrics}");
}

#[tokio::test]
async fn a_family_that_is_named_family_keeps_its_roles() {
    let scene = measured("family").await;

    let listed = scene.cli.json(&["agents", "list", "--family=family/agent"]);
    assert_eq!(listed["total"], 3);
    let shown = scene.cli.json(&["get", "family/family", "--no-configs"]);
    assert_eq!(shown["revision"]["roles"][0]["config"][0]["body"], "");
}

#[tokio::test]
async fn a_family_gets_nothing_of_a_deleted_one_with_its_name() {
    let scene = measured("edge").await;
    let points = |args: &[&str]| {
        let history = scene.cli.json(&[&["flows", "--history=1h"], args].concat());
        history["points"].as_array().unwrap().len()
    };
    eventually(SOON, "a first point", async || {
        holds(points(&["--family=edge"]) > 0, ())
    })
    .await;

    scene.cli.ok(&["families", "delete", "edge", "--yes"]);
    scene.apply(&family(
        "edge",
        10,
        &[role("agent", "role = other", &config("b"))],
    ));
    assert_eq!(points(&["--family=edge"]), 0);

    // The deleted family's agents still run, and count for the fleet.
    let before = points(&[]);
    eventually(SOON, "two more samples", async || {
        holds(points(&[]) >= before + 2, ())
    })
    .await;
    assert_eq!(points(&["--family=edge"]), 0);
    let listed = &scene.cli.json(&["families", "list"])["families"][0];
    assert!(
        listed["owned"] == 0 && listed["throughput"].is_null(),
        "{listed}"
    );
}
