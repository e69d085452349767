//! `muster add` and `muster rollout result` together with overlays and changed labels.

use serde_json::json;
use system_tests::manifest::plan;
use system_tests::scene::{Scene, plans};
use system_tests::wait::{SOON, eventually, holds};

const CONFIG: &str = "
receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
exporters: {otlp: {endpoint: 'backend.example.com:4317'}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp]}}}
";
const RECIPE: &str = "
id: web
title: Web
name: web
config: |
  receivers: {otlp/web: {protocols: {http: {endpoint: '127.0.0.1:4319'}}}}
  service: {pipelines: {logs/web: {receivers: [otlp/web]}}}
";
const OVERLAY: &str = "{apiVersion: muster/v1, kind: Overlay, metadata: {name: all}, \
    spec: {config: 'processors: {batch/all: {}}', insert: [{processor: batch/all}]}}";

/// Agent 0 of the two has the source.
async fn scene() -> Scene {
    let scene = Scene::of(2).await;
    label(&scene, 0);
    scene.apply(&plans().join("---\n"));
    let role = json!({"name": "agent", "selector": "role = agent", "config": CONFIG});
    let spec = json!({"precedence": 1, "ownerChange": "ask", "roles": [role]});
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
    scene.apply(&family.to_string());
    scene.complete("edge").await;
    add(&scene);
    scene
}

/// Returns the agent's uid.
fn label(scene: &Scene, agent: usize) -> String {
    let uid = scene.fleet.agent(agent).uid().to_string();
    scene.cli.ok(&["agents", "label", &uid, "app=web"]);
    uid
}

/// Returns what the command printed to stderr.
fn add(scene: &Scene) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), RECIPE).unwrap();
    let path = file.path().to_str().unwrap();
    let output = scene
        .cli
        .run(&["add", path, "-l", "app = web", "--plan=quick", "--yes"]);
    assert_eq!(output.code, 0, "{output:#?}");
    output.stderr
}

fn result(scene: &Scene) -> String {
    scene.cli.ok(&["rollout", "result", "edge"])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_outlasts_an_overlay_but_not_an_undo() {
    let scene = scene().await;
    scene.apply(OVERLAY);
    for (verb, id, is_in_use) in [("start", "overlay/all", true), ("undo", "edge", false)] {
        scene
            .cli
            .ok(&["rollout", verb, id, "--plan=quick", "--yes", "--wait"]);
        let said = result(&scene);
        assert_eq!(said.contains("web: "), is_in_use, "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relabelled_agent_is_named_with_the_command_that_accepts_it() {
    let scene = scene().await;
    assert!(!result(&scene).contains("--accept"));
    let command = format!("`muster agents owner {} --accept`", label(&scene, 1));
    for said in [add(&scene), result(&scene)] {
        assert!(said.contains(&command), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_is_declared_once_an_overlay_has_turned_metrics_on() {
    const COUNTING: &str = "{apiVersion: muster/v1, kind: Overlay, metadata: {name: pii}, \
        spec: {sensitive: {action: count, patterns: [email]}}}";
    let scene = scene().await;
    let with_filter = || {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), scene.cli.ok(&["families", "export", "edge"])).unwrap();
        let path = file.path().to_str().unwrap();
        scene
            .cli
            .ok(&["add", "drop-logs", "--family=edge", "-f", path]);

        let edited = proto::yaml::parse(&std::fs::read_to_string(path).unwrap()).unwrap();
        edited.at(&["spec", "telemetry"]).cloned()
    };
    assert_eq!(with_filter(), None);

    // An enforced flow check would wait a minute for the first export, and so would `--wait`.
    let gate = "gate: {checks: [{check: flow, observe: true}]}";
    let [canary, all] = ["1", "100%"].map(|size| format!("size: {size}, {gate}"));
    scene.apply(&plan("observing", &[&canary, &all], ""));
    scene.apply(COUNTING);
    let start = ["rollout", "start", "overlay/pii", "--plan=observing"];
    scene.cli.ok(&[&start[..], &["--yes"]].concat());
    eventually(SOON, "the overlay's revision", async || {
        let family = scene.cli.json(&["families", "get", "edge"])["family"].take();
        holds(family["stable"] == 3, &family)
    })
    .await;

    let declared = "{bytes: true, mayDrop: {agent: {filter/low-severity: 90%}}}";
    assert_eq!(with_filter(), proto::yaml::parse(declared).ok());
}
