//! Own metrics, errors and durability for a family that sets none of them.

use otelconfig::add::telemetry::READY_ATTRIBUTE;
use system_tests::manifest::{family, role, with_defaults};
use system_tests::scene::{Scene, plans};
use system_tests::wait::{SOON, eventually, holds};

const GENERATED: [&str; 2] = ["~muster-durability.yaml", "~muster-telemetry.yaml"];

fn plain_family() -> String {
    let config = "receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
exporters: {otlphttp: {endpoint: 'https://backend.example'}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [otlphttp]}}}";
    with_defaults(&family(
        "edge",
        10,
        &[role("agent", "role = agent", config)],
    ))
}

fn generated_files(scene: &Scene, agent: usize) -> Vec<String> {
    let uid = scene.fleet.agent(agent).uid().to_string();
    let delivered = scene.cli.json(&["agents", "get", &uid])["delivered"].take();
    let names = delivered.as_array().into_iter().flatten();
    let names = names.map(|it| it["name"].as_str().unwrap().to_owned());
    names.filter(|it| it.starts_with('~')).collect()
}

/// As if its Supervisor's config came from Muster.
async fn prepare(scene: &Scene, agent: usize) {
    scene
        .fleet
        .agent(agent)
        .relabel(READY_ATTRIBUTE, "true")
        .await;
    let uid = scene.fleet.agent(agent).uid().to_string();
    eventually(SOON, "the attribute", async || {
        let listed = scene.api.list(READY_ATTRIBUTE).await;
        holds(listed.iter().any(|it| it.uid == uid), listed.len())
    })
    .await;
}

/// A gate waits three exports for an agent that sends none.
fn watch(scene: &Scene) -> system_tests::cli::Output {
    let cli = scene.cli.clone().with_patience(5 * SOON);
    cli.run(&["rollout", "watch", "edge"])
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_gets_the_defaults_once_it_can_run_them() {
    let scene = Scene::of(2).await;
    prepare(&scene, 1).await;
    scene.apply(&[vec![plain_family()], plans()].concat().join("---\n"));

    let preview = scene.cli.ok(&["preview", "edge"]);
    assert!(
        preview.contains("(agent-000000) will run without own metrics and durability"),
        "{preview}"
    );
    // The gate would ask if it chose the canary that sends no metrics.
    scene.start("quick").await;
    let watched = watch(&scene);
    assert_eq!(watched.code, 0, "{watched:#?}");
    assert_eq!(generated_files(&scene, 1), GENERATED);
    assert_eq!(generated_files(&scene, 0), [""; 0]);

    prepare(&scene, 0).await;
    eventually(SOON, "its new config", async || {
        let files = generated_files(&scene, 0);
        holds(files == GENERATED, files)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_family_has_no_warning_and_applies_unchanged() {
    let scene = Scene::of(1).await;
    prepare(&scene, 0).await;
    let file = scene.server.write("edge.yaml", &plain_family());

    assert_eq!(
        scene.cli.apply(&file)["results"][0]["findings"],
        serde_json::json!([])
    );
    assert_eq!(
        scene.cli.json(&["preview", "edge"])["findings"],
        serde_json::json!([])
    );
    assert_eq!(scene.cli.apply(&file)["results"][0]["change"], "unchanged");

    let exported = scene.cli.ok(&["families", "export", "edge"]);
    assert!(
        !exported.contains("telemetry") && !exported.contains("durability"),
        "{exported}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gate_that_hears_from_no_member_asks_once() {
    let scene = Scene::of(2).await;
    scene.apply(&[vec![plain_family()], plans()].concat().join("---\n"));

    scene.start("quick").await;
    let watched = watch(&scene);
    assert!(
        watched.code == 7
            && watched
                .stdout
                .contains("No metrics arrive from 1 updated agent"),
        "{watched:#?}"
    );

    scene.cli.ok(&["rollout", "promote", "edge"]);
    let watched = watch(&scene);
    assert_eq!(watched.code, 0, "{watched:#?}");
}
