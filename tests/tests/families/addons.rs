//! Add-ons for some of a role's agents, through the CLI.

use serde_json::json;
use system_tests::scene::{Scene, plans};
use system_tests::wait::{SOON, eventually, holds};

const CONFIG: &str = "
receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
exporters: {otlp: {endpoint: 'backend.example.com:4317'}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp]}}}
";

/// Agents 0 and 1 are labelled `app=web`, 2 is labelled `app=db`, and 3 has no label.
async fn scene(apps: &[&str], owner_change: &str) -> Scene {
    let scene = Scene::of(4).await;
    for (agent, label) in ["app=web", "app=web", "app=db"].into_iter().enumerate() {
        scene
            .cli
            .ok(&["agents", "label", &uid(&scene, agent), label]);
    }
    scene.apply(&plans().join("---\n"));
    store(&scene, apps, owner_change);
    scene.complete("edge").await;
    scene
}

/// With an add-on for each app.
fn store(scene: &Scene, apps: &[&str], owner_change: &str) {
    let addons = Vec::from_iter(apps.iter().map(|app| {
let config = "service: {pipelines: {logs/APP: {receivers: [otlp], exporters: [otlp]}}}";
json!({"name": app, "selector": format!("app = {app}"), "config": config.replace("APP", app)})
}));
    let role =
        json!({"name": "agent", "selector": "role = agent", "config": CONFIG, "addons": addons});
    let spec =
        json!({"precedence": 1, "telemetry": false, "ownerChange": owner_change, "roles": [role]});
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
    scene.apply(&family.to_string());
}

fn roll_out_overlay(scene: &Scene) {
    scene.apply(
        "{apiVersion: muster/v1, kind: Overlay, metadata: {name: all}, \
         spec: {config: 'processors: {batch/all: {}}', insert: [{processor: batch/all}]}}",
    );
    scene.cli.ok(&[
        "rollout",
        "start",
        "overlay/all",
        "--plan",
        "quick",
        "--yes",
        "--wait",
    ]);
}

fn uid(scene: &Scene, agent: usize) -> String {
    scene.fleet.agent(agent).uid().to_string()
}

fn offers(scene: &Scene) -> [usize; 4] {
    [0, 1, 2, 3].map(|it| scene.fleet.agent(it).offers().len())
}

/// Waits until each agent runs exactly this add-on, or none for an empty name.
async fn until_they_run(scene: &Scene, expected: [&str; 4]) {
    eventually(SOON, "the expected add-ons", async || {
        let found = [0, 1, 2, 3].map(|agent| {
            let config = scene.fleet.agent(agent).effective_config();
            String::from_iter(
                ["web", "db"]
                    .into_iter()
                    .filter(|it| config.contains(&format!("logs/{it}"))),
            )
        });
        holds(found == expected, found)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_addon_comes_and_goes_without_restarting_other_agents() {
    let scene = scene(&["web"], "ask").await;
    store(&scene, &["web", "db", "typo"], "ask");
    let preview = scene.cli.json(&["preview", "edge"]);
    assert_eq!(preview["changed"], 1, "{preview}");
    let groups = preview["groups"].as_array().unwrap();
    let changed = groups.iter().find(|it| it["unchanged"] == false).unwrap();
    let diff = changed["changes"].to_string();
    assert!(
        diff.contains("logs/db") && !diff.contains("logs/typo"),
        "{diff}"
    );
    let text = scene.cli.ok(&["preview", "edge"]);
    for expected in [
        "agent/db: 1 agent with app = db (new or changed for 1)",
        "no member gets add-on typo",
    ] {
        assert!(text.contains(expected), "{text}");
    }

    scene.complete("edge").await;
    until_they_run(&scene, ["web", "web", "db", ""]).await;
    let page = scene.cli.ok(&["agents", "get", &uid(&scene, 0)]);
    for expected in [
        "web: delivered, matched because",
        "db: not delivered, not matched because",
    ] {
        assert!(page.contains(expected), "{page}");
    }
    assert_eq!(scene.api.agent(&uid(&scene, 2)).await.drift, []);

    store(&scene, &["web", "typo"], "ask");
    scene.complete("edge").await;
    assert_eq!(offers(&scene), [1, 1, 3, 1]);
    let sent = scene.fleet.agent(2).offers();
    assert_eq!(sent[0].hash, sent[2].hash);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_changed_addon_has_a_canary_and_a_rollback_takes_it_away() {
    let scene = scene(&[], "ask").await;
    store(&scene, &["web", "db"], "ask");
    let id = scene.start("canary").await;
    scene
        .until(&id, "both canaries", |it| {
            it.total.as_ref().is_some_and(|it| it.converged == 2)
        })
        .await;
    let [web, other_web, db, plain] = offers(&scene);
    assert_eq!([web + other_web, db, plain], [3, 2, 1]);
    scene
        .cli
        .ok(&["rollout", "rollback", &id, "--reason", "test", "--yes"]);
    scene.state(&id, "rolled back").await;
    until_they_run(&scene, [""; 4]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_label_that_chooses_other_addons_waits_for_an_operator() {
    let scene = scene(&[], "ask").await;
    // Agent 3 is offered nothing by the revision that brings the add-ons.
    store(&scene, &["web", "db"], "ask");
    scene.complete("edge").await;
    let (restored, moved) = (uid(&scene, 0), uid(&scene, 3));
    scene.cli.ok(&["agents", "label", &restored, "app-"]);
    scene.cli.ok(&["agents", "label", &moved, "app=db"]);
    scene.nobody_is_offered_anything().await;
    let conditions = scene.api.agent(&moved).await.agent.unwrap().conditions;
    assert_eq!(
        conditions,
        ["owner changing: claimed by edge/agent with add-on db"]
    );
    let preview = scene.cli.json(&["preview", "edge"]);
    assert_eq!(preview["changed"], 0, "{preview}");

    scene.cli.ok(&["agents", "label", &restored, "app=web"]);
    scene.cli.ok(&["agents", "owner", &moved, "--accept"]);
    until_they_run(&scene, ["web", "web", "db", "db"]).await;
    assert_eq!(offers(&scene), [2; 4]);
    let conditions = scene.api.agent(&restored).await.agent.unwrap().conditions;
    assert!(conditions.is_empty(), "{conditions:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn addons_follow_labels_under_auto_and_keep_their_overlays() {
    let scene = scene(&["web", "db"], "auto").await;
    roll_out_overlay(&scene);
    scene.cli.ok(&["compliance"]);
    scene
        .cli
        .ok(&["agents", "label", &uid(&scene, 0), "app=db"]);
    until_they_run(&scene, ["db", "web", "db", ""]).await;
    let config = scene.fleet.agent(0).effective_config();
    assert_eq!(
        config.matches("batch/all").count(),
        3,
        "defined once and in both pipelines: {config}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rollouts_reach_an_agent_whose_change_of_addons_waits() {
    let scene = scene(&["web", "db"], "ask").await;
    let moved = uid(&scene, 1);
    let said = scene.cli.ok(&["agents", "label", &moved, "app=db"]);
    assert!(
        said.contains("add-ons waits for `muster agents owner AGENT --accept`"),
        "{said}"
    );

    roll_out_overlay(&scene);
    let config = scene.fleet.agent(1).effective_config();
    assert_eq!(config.matches("batch/all").count(), 3, "{config}");
    until_they_run(&scene, ["web", "web", "db", ""]).await;
    scene.nobody_is_offered_anything().await;
    let conditions = scene.api.agent(&moved).await.agent.unwrap().conditions;
    assert_eq!(
        conditions,
        ["owner changing: claimed by edge/agent with add-on db"]
    );

    scene.cli.ok(&["agents", "owner", &moved, "--accept"]);
    until_they_run(&scene, ["web", "db", "db", ""]).await;
    assert_eq!(offers(&scene), [2, 3, 2, 2]);
}
