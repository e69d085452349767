//! `muster add`, `muster remove` and `muster rollout result`, together with overlays, changed labels and other edits.

mod edits;

use serde_json::json;
use system_tests::cli::Cli;
use system_tests::scene::{Scene, plans};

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
    let spec = json!({"precedence": 1, "telemetry": false, "ownerChange": "ask", "roles": [role]});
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
async fn a_filter_is_declared_in_a_family_without_telemetry() {
    let scene = scene().await;
    scene
        .cli
        .ok(&["add", "drop-logs", "--family=edge", "--plan=quick", "--yes"]);

    let edited = proto::yaml::parse(&scene.cli.ok(&["families", "export", "edge"])).unwrap();
    let declared = proto::yaml::parse("{agent: {filter/low-severity: 90%}}").unwrap();
    assert_eq!(edited.at(&["spec", "mayDrop"]), Some(&declared));
    assert_eq!(
        edited.at(&["spec", "telemetry"]).unwrap().to_string(),
        "false"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_piece_is_removed_and_later_ones_stay() {
    let scene = scene().await;
    let run = |args: &[&str]| {
        scene
            .cli
            .ok(&[args, &["--family=edge", "--plan=quick", "--yes"]].concat())
    };
    let hash = |agent: usize| {
        let uid = scene.fleet.agent(agent).uid().to_string();
        scene.cli.json(&["agents", "get", &uid])["agent"]["reported_hash"].take()
    };
    let keys = || {
        let listed = scene.cli.json(&["remove", "--family=edge"])["pieces"].take();
        Vec::from_iter(
            listed
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["key"].as_str().unwrap().to_owned()),
        )
    };
    let plain = hash(1);

    run(&["add", "drop-logs"]);
    run(&["remove", "web"]);
    assert_eq!(
        keys(),
        [
            "receiver:otlp",
            "processor:filter/low-severity",
            "exporter:otlp"
        ]
    );

    run(&["remove", "low-severity"]);
    assert_eq!([hash(0), hash(1)], [plain.clone(), plain]);
    assert_eq!(run(&["remove", "web"]), "", "a retry starts nothing");

    let typo = scene.cli.run(&["remove", "wbe", "--family=edge", "--yes"]);
    assert!(
        typo.code == 3 && typo.stderr.contains("it has otlp"),
        "{typo:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_loses_a_piece_without_a_server() {
    let scene = scene().await;
    let exported = scene.cli.ok(&["families", "export", "edge"]);
    let file = scene.server.write("edge.yaml", &exported);
    let (path, read) = (file.to_str().unwrap(), || {
        std::fs::read_to_string(&file).unwrap()
    });
    let offline = Cli::new("http://127.0.0.1:1");

    let patch = offline.ok(&["remove", "web", "-f", path, "--dry-run"]);
    assert!(
        patch
            .lines()
            .any(|it| it.starts_with('-') && it.contains("follows: logs")),
        "{patch}"
    );
    assert_eq!(read(), exported);

    offline.ok(&["remove", "web", "-f", path]);
    assert_eq!(
        read(),
        scene
            .cli
            .ok(&["families", "export", "edge", "--revision=1"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_says_what_to_pass() {
    let scene = scene().await;
    let own = "{id: own, title: Own, name: own, config: 'receivers: {no_such: {}}'}";
    let own = scene.server.write("own.yaml", own);
    for (recipe, selector, expected) in [
        (
            own.to_str().unwrap(),
            "app = web",
            "the receiver no_such is missing on 1 of 1 agent",
        ),
        ("nginx-logs", "app = wbe", "no agent matches"),
        ("nginx-logs", "", "no agents are selected"),
        (
            "drop-logs",
            "app = web",
            "`--family edge/agent` without a selector",
        ),
    ] {
        let output = scene.cli.run(&["add", recipe, "-l", selector, "--yes"]);
        assert!(
            output.code != 0 && output.stderr.contains(expected),
            "{output:#?}"
        );
    }
}
