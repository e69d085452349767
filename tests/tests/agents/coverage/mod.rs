//! What should report, and what is missing.

mod files;

use std::time::Duration;

use proto::opamp::AgentCapabilities;
use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::manifest::{config, family, role};
use system_tests::raw::{Http, Script, managed_without};
use system_tests::scene::{PATIENCE, Scene};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

/// The exit code, and each gap as environment, kind, name and number of agents.
fn gaps(cli: &Cli, options: &[&str]) -> (i32, Vec<Value>) {
    let output = cli.run(&[&["coverage", "-o", "json"], options].concat());
    let report: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
    let gaps = report["gaps"].as_array().into_iter().flatten();
    let gaps = gaps.map(|gap| json!([gap["environment"], gap["kind"], gap["name"], gap["agents"]]));
    (output.code, gaps.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn gaps_are_named_by_environment_and_fail_the_command() {
    let mut scene = Scene::of(3).await;
    let cli = scene.cli.clone();
    assert_eq!(gaps(&cli, &[]).0, 3);
    scene.stable("one").await;
    scene.sleeps(1, Duration::from_secs(600)).await;
    scene.fleet.spawn("spare", Default::default());
    let hosts = "Host;Env\nAGENT-000000.example.com;Prod\nagent-000001;prod\nagent-000002;lab\nspare-000003;prod\ndb-1;prod\n";
    let file = scene.server.write("hosts.csv", hosts);
    cli.ok(&["coverage", "set", "cmdb", "--hosts", file.to_str().unwrap()]);
    cli.ok(&[
        "coverage",
        "set",
        "agents",
        "--count",
        "6",
        "-l",
        "role = agent",
        "--environment",
        "edge",
    ]);
    eventually(SOON, "the spare agent", async || {
        holds(scene.api.list("role = spare").await.len() == 1, ())
    })
    .await;

    let expected = vec![
        json!(["edge", "GAP_KIND_MISSING", "", 3]),
        json!(["edge", "GAP_KIND_SILENT", "agent-000001", 1]),
        json!(["prod", "GAP_KIND_MISSING", "db-1", 1]),
        json!(["prod", "GAP_KIND_SILENT", "agent-000001", 1]),
        json!(["prod", "GAP_KIND_UNMANAGED", "spare-000003", 1]),
    ];
    assert_eq!(gaps(&cli, &[]), (9, expected.clone()));
    assert_eq!(
        gaps(&cli, &["--environment", "PROD", "--only", "missing"]),
        (9, expected[2..3].to_vec())
    );
    assert_eq!(gaps(&cli, &["--environment", "lab"]), (0, vec![]));
    assert_eq!(gaps(&cli, &["--only", "outdated"]), (0, vec![]));
    assert_eq!(gaps(&cli, &["--environment", "prdo"]).0, 3);

    let policy = family("edge", 10, &[role("agent", "role = agent", &config("one"))])
        + "  versions: {from: 9.0.0}\n";
    scene.apply(&policy);
    scene.complete("edge").await;
    assert_eq!(
        gaps(&cli, &["--environment", "lab"]),
        (
            9,
            vec![json!(["lab", "GAP_KIND_OUTDATED", "agent-000002", 1])]
        )
    );

    let broken = scene
        .server
        .write("broken.csv", "host,env\nweb-1,prod\nweb 2,prod\n");
    let refusal = scene.refused(&[
        "coverage",
        "set",
        "cmdb",
        "--hosts",
        broken.to_str().unwrap(),
    ]);
    assert!(
        refusal.contains("line 3: `web 2` is not a host name"),
        "{refusal}"
    );
    cli.ok(&["coverage", "delete", "agents"]);
    scene.server.kill_and_restart();
    let listed = cli.json(&["coverage", "list"]);
    let listed: Vec<Value> = listed["expectations"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| json!([one["name"], one["expected"]]))
        .collect();
    assert_eq!(listed, [json!(["cmdb", 5])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_list_is_paged_and_only_editors_declare_one() {
    let server = Server::start(&["--require-tokens"]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(token.trim());
    let viewer = admin.with_token(
        admin
            .ok(&[
                "tokens", "create", "v", "--kind", "operator", "--role", "viewer",
            ])
            .trim(),
    );
    let mut pod = Script::new("collector-x7k2p").with("k8s.node.name", "node-0007");
    let enrolment = admin.ok(&["tokens", "create", "pods"]);
    Http::connect_with_token(server.opamp, enrolment.trim())
        .await
        .ask(&pod.full())
        .await;

    let hosts: String = (0..2500)
        .map(|number| format!("node/node-{number:04}\n"))
        .collect();
    let file = server.write("nodes.txt", &hosts);
    let set = [
        "coverage",
        "set",
        "nodes",
        "--hosts",
        file.to_str().unwrap(),
    ];
    assert_eq!(viewer.run(&set).code, 6);
    admin.ok(&[&set[..], &["--dry-run"]].concat());
    assert_eq!(gaps(&viewer, &[]).0, 3);
    admin.ok(&set);
    let (_, all) = gaps(&viewer, &[]);
    assert_eq!(
        (all.len(), &all[2499]),
        (2500, &json!(["", "GAP_KIND_UNMANAGED", "node-0007", 1]))
    );
    assert!(viewer.ok(&["audit", "list"]).contains("expectation.set"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_or_unhealthy_collector_covers_nothing() {
    let scene = Scene::of(3).await;
    let cli = &scene.cli;
    scene.stable("one").await;
    let file = scene
        .server
        .write("hosts.txt", "agent-000000\nagent-000001\nagent-000002\n");
    cli.ok(&[
        "coverage",
        "set",
        "hosts",
        "--hosts",
        file.to_str().unwrap(),
    ]);
    cli.ok(&["coverage", "set", "count", "--count", "3"]);
    scene.fleet.agent(0).fail("out of memory").await;
    scene.several_polls().await;
    assert_eq!(
        gaps(cli, &[]),
        (0, vec![]),
        "a moment of ill health is no gap"
    );

    cli.ok(&[
        "agents",
        "stop",
        "agent-000001",
        "--reason",
        "noisy",
        "--yes",
    ]);
    let expected = [
        json!([
            "GAP_KIND_SILENT",
            "agent-000000",
            "the collector became unhealthy"
        ]),
        json!([
            "GAP_KIND_SILENT",
            "agent-000001",
            "the collector was stopped"
        ]),
    ];
    for expectation in ["hosts", "count"] {
        eventually(PATIENCE, "both gaps", async || {
            let output = cli.run(&["coverage", "--expectation", expectation, "-o", "json"]);
            let report: Value = serde_json::from_str(&output.stdout).unwrap();
            let gaps = report["gaps"].as_array().unwrap().iter();
            let gaps: Vec<_> = gaps
                .map(|gap| json!([gap["kind"], gap["name"], gap["detail"]]))
                .collect();
            let counts = (&report["total"]["covered"], &report["undeclared"]);
            holds(
                gaps == expected && output.code == 9 && counts == (&json!(1), &json!(0)),
                &report,
            )
        })
        .await;
    }
    scene.fleet.agent(0).recover().await;
    eventually(SOON, "the recovered collector to count", async || {
        let (_, gaps) = gaps(cli, &["--expectation", "hosts"]);
        holds(gaps.len() == 1, gaps)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_with_an_opamp_client_covers_nothing() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let application = Script::new("app-1")
        .with("service.name", "checkout")
        .capable(managed_without(
            AgentCapabilities::ReportsAvailableComponents,
        ));
    let mut application = application.with("telemetry.sdk.language", "nodejs");
    Http::connect(server.opamp)
        .await
        .ask(&application.full())
        .await;
    let file = server.write("hosts.txt", "app-1\n");
    cli.ok(&[
        "coverage",
        "set",
        "hosts",
        "--hosts",
        file.to_str().unwrap(),
    ]);
    cli.ok(&["coverage", "set", "count", "--count", "1"]);
    let missing = |name| json!(["", "GAP_KIND_MISSING", name, 1]);
    assert_eq!(gaps(&cli, &[]), (9, vec![missing(""), missing("app-1")]));
}
