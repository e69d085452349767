//! What a reviewer is told about a change.

use muster_loadtest::agent::Order;
use serde_json::json;
use system_tests::manifest::{config, family, role};
use system_tests::scene::Scene;
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

fn edge(config: &str) -> String {
    family("edge", 10, &[role("agent", "role = agent", config)])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_repeats_the_warning_about_a_misspelled_setting() {
    let scene = Scene::of(2).await;
    scene.stable("a").await;
    scene.apply(&edge(&config("a").replace("endpoint", "endpont")));
    let preview = scene.cli.run(&["preview", "edge"]);
    let said = preview.stdout + &preview.stderr;
    assert!(said.contains("did you mean `endpoint`"), "{said}");
}

#[test]
fn a_new_row_neither_removes_a_listener_nor_adds_a_shared_one() {
    let server = Server::start(&[]);
    let revisions = std::cell::Cell::new(0);
    let kinds_after = |values| {
        let config = config("a").replace("127.0.0.1:4318", "0.0.0.0:${var:port}");
        let spec = json!({
            "precedence": 1, "telemetry": false,
            "variables": {"by": "site", "values": values},
            "roles": [{"name": "agent", "selector": "*", "config": config}],
        });
        let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
        let file = server.write("edge.yaml", &family.to_string());
        server.cli().apply(&file);
        let before = format!("--from={}", revisions.replace(revisions.get() + 1));
        let diff = server.cli().json(&["families", "diff", "edge", &before]);
        let effects = diff["effects"].as_array().unwrap().iter();
        let kinds = effects.map(|it| it["kind"].as_str().unwrap().to_owned());
        kinds.collect::<Vec<_>>()
    };
    let port = |port: u16| json!({"port": port});
    kinds_after(json!({"a": port(1)}));
    assert_eq!(kinds_after(json!({"a": port(1), "b": port(1)})), [""; 0]);
    assert_eq!(
        kinds_after(json!({"a": port(1), "b": port(1), "c": port(2)})),
        ["EFFECT_KIND_NEW_LISTENER"]
    );
    assert_eq!(
        kinds_after(json!({"a": port(2), "b": port(1), "c": port(2)})),
        ["EFFECT_KIND_NEW_LISTENER", "EFFECT_KIND_LISTENER_REMOVED"]
    );
}

#[test]
fn manifests_in_a_subdirectory_are_named_unless_it_is_given_too() {
    let server = Server::start(&[]);
    let top = tempfile::tempdir().unwrap();
    let below = top.path().join("teams");
    std::fs::create_dir(&below).unwrap();
    std::fs::write(top.path().join("a.yaml"), edge(&config("a"))).unwrap();
    let other = family("other", 20, &[role("agent", "role = other", &config("b"))]);
    std::fs::write(below.join("b.yaml"), other).unwrap();
    let [top, below] = [top.path(), &below].map(|it| it.to_str().unwrap());
    for command in ["lint", "apply"] {
        let is_noted = |paths: &[&str]| {
            let ran = server.cli().run(&[&[command], paths].concat());
            assert_eq!(ran.code, 0, "{ran:?}");
            ran.stderr.contains("skipped the manifests in")
        };
        assert!(is_noted(&["-f", top]), "{command}");
        assert!(!is_noted(&["-f", top, "-f", below]), "{command}");
    }
}

#[test]
fn a_time_zone_without_daylight_saving_gets_a_warning() {
    let server = Server::start(&[]);
    for (zone, warns) in [("EST", true), ("America/New_York", false)] {
        let weekly = ["--weekly", "Fri 16:00-Mon 08:00", "--time-zone", zone];
        let set = ["freeze", "set", "weekend", "--reason", "test"];
        let set = server.cli().run(&[&set[..], &weekly].concat());
        assert_eq!(set.code, 0, "{set:?}");
        assert_eq!(set.stderr.contains("no daylight saving"), warns, "{set:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_values_file_never_sends_agents_to_the_default_without_a_word() {
    let scene = Scene::of(2).await;
    let config = config("a").replace("127.0.0.1:4318", "${var:host}:4318");
    let variables = json!({"by": "role", "valuesFile": "rows.csv", "default": {"host": "x"}});
    let roles = json!([{"name": "agent", "selector": "role", "config": config}]);
    let spec = json!({"precedence": 1, "telemetry": false, "variables": variables, "roles": roles});
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
    let file = scene.server.write("edge.yaml", &family.to_string());
    for (rows, succeeds, expected) in [
        (
            "kind,host\nagent,a\n",
            true,
            "the keys are from the first, `kind`",
        ),
        (
            "role,host\nAGENT,a\n",
            false,
            "write the keys in the same case",
        ),
        (
            "chat,role,host,note\n#ops,agent,a\n",
            false,
            "a comment or a row",
        ),
        ("note,role,note,host\n1,agent,2,a\n", true, "a:4318"),
    ] {
        scene.server.write("rows.csv", rows);
        let diff = scene.cli.run(&["diff", "-f", file.to_str().unwrap()]);
        let said = diff.stdout + &diff.stderr;
        assert!(said.contains(expected), "{rows}: {said}");
        assert_eq!(diff.code == 0, succeeds, "{rows}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_with_an_empty_host_name_is_listed_by_its_uid() {
    let scene = Scene::of(1).await;
    let (key, value) = ("host.name".to_owned(), String::new());
    let agent = scene.fleet.agent(0);
    agent.order(Order::Relabel { key, value }).await;
    eventually(SOON, "its uid in the list", async || {
        let list = scene.cli.ok(&["agents", "list"]);
        holds(list.contains(&agent.uid().to_string()), list)
    })
    .await;
}
