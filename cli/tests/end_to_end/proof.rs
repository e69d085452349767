//! Convergence certificates and the catalog at a past time.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use formats::certificate::document::TREE;
use futures::StreamExt;
use proto::api::proof_service_client::ProofServiceClient;
use proto::api::{self, CatalogChangeKind};
use serde_json::{Value, json};
use system_tests::api::Api;
use system_tests::cli::{Cli, Output};
use system_tests::raw::{Http, Script};
use system_tests::scene::Scene;
use system_tests::server::Server;
use system_tests::states::StateName;

const MARKUP: &str = "<script>alert('ü')</script>";

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn save_key(server: &Server, name: &str, options: &[&str]) -> PathBuf {
    server.write(
        name,
        &server
            .cli()
            .ok(&[&["rollout", "signing-key"], options].concat()),
    )
}

/// Verifies with an address at which nothing listens.
fn verify(server: &Server, document: &Value, key: &Path) -> Output {
    let file = server.write("checked.json", &document.to_string());
    let offline = Cli::new(format!("http://{}", system_tests::server::free_address()));
    offline.run(&["rollout", "verify", text(&file), "--key", text(key)])
}

#[track_caller]
fn assert_invalid(output: &Output, reason: &str) {
    assert!(
        output.code == 8 && output.stderr.contains(reason),
        "{output:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_verifies_offline_and_no_changed_copy_does() {
    let scene = Scene::of(5).await;
    let (server, cli) = (&scene.server, &scene.cli);
    let hash = hex::encode(scene.stable("one").await);
    let key = save_key(server, "key.pem", &[]);
    let certificate = cli.json(&["rollout", "certificate", "edge"]);
    let verified = verify(server, &certificate, &key);
    assert!(
        verified
            .stdout
            .contains("the whole certificate, with 5 agent lines"),
        "{verified:?}"
    );

    let (statement, lines) = (
        &certificate["statement"],
        certificate["agents"].as_array().unwrap(),
    );
    assert_eq!(statement["roles"][0]["delivery_hash"], hash);
    assert_eq!(statement["groups"].as_array().unwrap().len(), 9);
    for line in lines {
        assert!(
            line["reported_hash"] == hash && line["status"] == "converged",
            "{line}"
        );
    }
    let audit = cli.ok(&["audit", "export"]);
    assert!(audit.contains(statement["groups"][0]["audit_hash"].as_str().unwrap()));
    // The guide promises that the root can be computed from JSON with sorted keys.
    let leaf = |value: &Value| {
        let mut value = value.clone();
        value.sort_all_objects();
        TREE.leaf(value.to_string().as_bytes())
    };
    let agents_root = TREE.root(&lines.iter().map(leaf).collect::<Vec<_>>());
    assert_eq!(
        certificate["merkle_root"],
        hex::encode(TREE.node(&leaf(statement), &agents_root))
    );

    let changed = |change: &dyn Fn(&mut Value)| {
        let mut copy = certificate.clone();
        change(&mut copy);
        verify(server, &copy, &key)
    };
    let drop_line = |copy: &mut Value| drop(copy["agents"].as_array_mut().unwrap().pop());
    let altered = "changed after signing";
    assert_invalid(
        &changed(&|copy| copy["agents"][2]["reported_hash"] = json!("0".repeat(64))),
        altered,
    );
    assert_invalid(
        &changed(&|copy| copy["statement"]["revision"] = json!(2)),
        altered,
    );
    assert_invalid(&changed(&drop_line), "4 agent lines instead of 5");
    let drop_and_recount = |copy: &mut Value| {
        drop_line(copy);
        copy["statement"]["agents"] = json!(4);
    };
    assert_invalid(&changed(&drop_and_recount), altered);
    assert_invalid(
        &changed(&|copy| copy["merkle_root"] = json!("0".repeat(64))),
        "signature",
    );
    assert_invalid(
        &changed(&|copy| copy["agents"][0]["note"] = json!("audited")),
        "unknown field",
    );

    let mut excerpt = cli.json(&["rollout", "certificate", "edge", "--agent", "agent-000003"]);
    let verified = verify(server, &excerpt, &key);
    assert!(
        verified.stdout.contains("1 of 5") && verified.stdout.contains("agent-000003"),
        "{verified:?}"
    );
    excerpt["agents"][0]["name"] = json!("agent-000009");
    assert_invalid(&verify(server, &excerpt, &key), altered);

    let new_key = save_key(server, "new.pem", &["--rotate", "--yes"]);
    assert_invalid(&verify(server, &certificate, &new_key), "the given key is");
    let mut resigned = cli.json(&["rollout", "certificate", "edge"]);
    assert_eq!(verify(server, &resigned, &new_key).code, 0);
    resigned["key_fingerprint"] = certificate["key_fingerprint"].clone();
    assert_invalid(&verify(server, &resigned, &key), "signature");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_names_exceptions_and_stays_true_when_the_fleet_moves_on() {
    let mut scene = Scene::of(6).await;
    let cli = scene.cli.clone();
    scene.stable("one").await;
    cli.ok(&[
        "pin",
        "set",
        "old",
        "--family",
        "edge",
        "--agent",
        "agent-000001",
        "--for",
        "1h",
        "--reason",
        "test",
    ]);
    scene.sleeps(2, Duration::from_secs(600)).await;
    let hash = scene.store("two").await;
    let id = scene.start("canary").await;
    scene.until_offered(&hash, 1).await;
    assert!(
        scene
            .refused(&["rollout", "certificate", &id])
            .contains("is running")
    );
    cli.ok(&[
        "rollout",
        "start",
        "edge",
        "--plan",
        "quick",
        "--supersede=restart",
        "--yes",
    ]);
    let id = scene
        .until("edge", "the second start", |rollout| {
            rollout.id != id && rollout.state_name() == "running"
        })
        .await
        .id;
    cli.ok(&["rollout", "pause", &id]);
    let mut late = Script::new(MARKUP).with("role", "agent");
    Http::connect(scene.server.opamp)
        .await
        .ask(&late.full())
        .await;
    let unmanaged =
        system_tests::raw::managed_without(proto::opamp::AgentCapabilities::AcceptsRemoteConfig);
    let mut idle = Script::new("idle").with("role", "agent").capable(unmanaged);
    Http::connect(scene.server.opamp)
        .await
        .ask(&idle.full())
        .await;
    cli.ok(&["rollout", "resume", &id]);
    scene.state(&id, "completed").await;

    let certificate = cli.json(&["rollout", "certificate", &id]);
    let lines = certificate["agents"].as_array().unwrap().iter();
    let lines: Vec<Value> = lines
        .map(|line| json!([line["name"], line["kind"], line["status"]]))
        .collect();
    let expected = [
        json!(["agent-000001", "exception", "pinned"]),
        json!([MARKUP, "late_joiner", "not applied"]),
        json!(["agent-000002", "absent", "not applied"]),
        json!(["idle", "left_out", "not applied"]),
        json!(["agent-000000", "member", "converged"]),
    ];
    assert_eq!((&lines[..5], lines.len()), (&expected[..], 8));

    cli.ok(&["agents", "forget", &late.uid(), "--yes"]);
    scene.stable("three").await;
    scene.server.kill_and_restart();
    assert_eq!(cli.json(&["rollout", "certificate", &id]), certificate);

    let [json, served, derived] =
        ["c.json", "served.html", "derived.html"].map(|name| scene.server.write(name, ""));
    cli.ok(&[
        "rollout",
        "certificate",
        &id,
        "--json",
        text(&json),
        "--html",
        text(&served),
    ]);
    let key = save_key(&scene.server, "key.pem", &[]);
    cli.ok(&[
        "rollout",
        "verify",
        text(&json),
        "--key",
        text(&key),
        "--html",
        text(&derived),
    ]);
    let page = std::fs::read_to_string(served).unwrap();
    assert_eq!(page, std::fs::read_to_string(derived).unwrap());
    assert!(
        page.contains("4 of 5 members") && page.contains("&#60;script&#62;"),
        "{page}"
    );
    assert!(!page.contains("<script"));
}

/// A time that is after everything before the call, and before everything after it.
async fn mark() -> u64 {
    tokio::time::sleep(Duration::from_millis(100)).await;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    now.as_millis().try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_catalog_and_its_changes_are_paged_beyond_a_thousand_agents() {
    let server = Server::start(&[]);
    let opamp = server.opamp;
    let report = async |mut agent: Script| {
        Http::connect(opamp).await.ask(&agent.full()).await;
        agent
    };
    let names: Vec<String> = (0..1010)
        .map(|number| format!("host-{number:04}"))
        .collect();
    let scripts: Vec<Script> = names.iter().map(|name| Script::new(name)).collect();
    let mut agents: Vec<Script> = futures::stream::iter(scripts)
        .map(report)
        .buffered(32)
        .collect()
        .await;
    let before = mark().await;
    report(agents.remove(1009).with("service.version", "0.164.0")).await;
    server
        .cli()
        .ok(&["agents", "forget", &agents[7].uid(), "--yes"]);
    report(Script::new("host-0500-new")).await;

    let mut proof = ProofServiceClient::connect(server.api_url()).await.unwrap();
    let mut request = api::ListCatalogRequest {
        at_ms: before,
        page_size: 400,
        ..Default::default()
    };
    let mut listed = Vec::new();
    loop {
        let page = proof
            .list_catalog(request.clone())
            .await
            .unwrap()
            .into_inner();
        assert!(page.entries.iter().all(|entry| entry.version == "0.163.0"));
        listed.extend(
            page.entries
                .into_iter()
                .map(|entry| entry.agent.unwrap().name),
        );
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    assert_eq!(listed, names);

    let mut request = api::DiffCatalogRequest {
        from_ms: before,
        page_size: 1,
        ..Default::default()
    };
    for (name, kind) in [
        ("host-0007", CatalogChangeKind::Removed),
        ("host-0500-new", CatalogChangeKind::Added),
        ("host-1009", CatalogChangeKind::Version),
    ] {
        let mut page = proof
            .diff_catalog(request.clone())
            .await
            .unwrap()
            .into_inner();
        let change = page.changes.pop().unwrap();
        assert_eq!(change.kinds().collect::<Vec<_>>(), [kind]);
        assert_eq!(change.after.unwrap().agent.unwrap().name, name);
        request.page_token = page.next_page_token;
    }
    assert_eq!(request.page_token, "");

    assert_eq!(
        server.cli().json(&["agents", "at", "0s"])["agents"]
            .as_array()
            .unwrap()
            .len(),
        1010
    );
    assert!(
        server
            .cli()
            .ok(&["agents", "diff", "1h"])
            .starts_with("1,010 agents changed")
    );
    let released = api::AgentsAtRequest {
        at_ms: before,
        ..Default::default()
    };
    let refused = Api::new(server.api)
        .agents
        .agents_at(released)
        .await
        .unwrap_err();
    assert!(
        refused.message().contains("1011 agents are selected"),
        "{refused}"
    );
}
