//! The audit log and backups while partitions cannot be read.

use proto::api::{AuditEntry, ListAuditRequest};
use serde_json::Value;
use system_tests::raw::{Http, Script};
use system_tests::server::Server;
use system_tests::states::StateName;

use super::*;

const PARTIAL: i32 = 10;
const MISSING: &str = "inventory-2 (ap), inventory-3 (ap)";

fn json(output: &Output) -> Value {
    serde_json::from_str(&output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_and_backup_cover_the_readable_groups_and_name_the_others() {
    let mut regions = Regions::start(1).await;
    let (cli, _fleets) = (regions.cli.clone(), regions.fleets().await);
    let mut readable = regions.api.audit("agent/").await;
    readable.retain(|entry| !MISSING.contains(&entry.group));
    regions.store("second").await;
    regions.apply(&plan(
        "long",
        &[
            "selector: 'label:muster.region = ap', size: 1, soak: 1h",
            "size: 100%",
        ],
        "",
    ));
    let open = regions.api.start("edge", "long").await.unwrap().id;
    regions.reaches(&open, "running").await;
    regions.kill(&[2]).await;

    cli.ok(&["tokens", "create", "meanwhile"]);
    let listed = cli.run(&["audit", "list", "--action", "token.", "-o", "json"]);
    assert_fails(&listed, PARTIAL, MISSING);
    assert_eq!(json(&listed)["entries"][0]["object"], "token/meanwhile");
    assert_eq!(json(&listed)["unreadable"][0]["name"], "inventory-2");
    let paged = page_through(&regions).await;
    assert!(
        !readable.is_empty()
            && readable
                .iter()
                .all(|entry| paged.iter().filter(|it| *it == entry).count() == 1),
        "{paged:?}"
    );

    let verified = cli.run(&["audit", "verify", "-o", "json"]);
    assert_fails(&verified, PARTIAL, MISSING);
    assert_eq!(json(&verified).as_array().unwrap().len(), 5);
    let exported = cli.run(&["audit", "export"]);
    assert_fails(&exported, PARTIAL, MISSING);
    assert!(
        readable
            .iter()
            .all(|entry| exported.stdout.contains(&entry.hash))
    );
    let export = regions.file("audit.jsonl");
    std::fs::write(&export, exported.stdout).unwrap();
    assert_fails(&cli.run(&["audit", "check", &export]), PARTIAL, MISSING);
    assert_fails(
        &cli.run(&["audit", "verify", "--exports", &export]),
        PARTIAL,
        MISSING,
    );

    let backup = regions.file("partial.bak");
    assert_fails(&cli.run(&["backup", &backup]), PARTIAL, MISSING);
    let verified = cli.run(&["backup", "verify", &backup, "-o", "json"]);
    assert_fails(&verified, PARTIAL, MISSING);
    assert_eq!(json(&verified)["missing"][1]["name"], "inventory-3");
    let restored = regions.restore(&backup);
    let api = Api::new(restored.api());
    assert_eq!(api.list("").await.len(), 4);
    let events = api.audit(&format!("rollout/{open}")).await;
    assert!(
        events
            .iter()
            .any(|event| event.detail == "2 members in discarded partitions"),
        "{events:?}"
    );
    Http::connect(restored.opamp())
        .await
        .ask(&Script::new("web-1").full())
        .await;
    assert_eq!(api.list("label:muster.region = ap").await.len(), 1);
    restored.cli().ok(&["audit", "verify"]);

    // The restored rollout does not wait for member lists that are gone.
    restored.cli().ok(&["rollout", "rollback", &open]);
    eventually(PATIENCE, "the rollback to end", async || {
        let rollout = api.rollout(&open).await;
        holds(
            rollout.state_name() == "rolled back",
            rollout.waiting_reasons,
        )
    })
    .await;
}

/// All entries about agents, three at a time. A client that does not ask for a partial result gets none.
async fn page_through(regions: &Regions) -> Vec<AuditEntry> {
    let mut admin = regions.api.admin.clone();
    let mut request = ListAuditRequest {
        limit: 3,
        object: "agent/".to_owned(),
        ..ListAuditRequest::default()
    };
    let refused = admin.list_audit(request.clone()).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::Unavailable);
    request.allow_partial = true;
    let mut entries = Vec::new();
    for _ in 0..100 {
        let page = admin
            .list_audit(request.clone())
            .await
            .unwrap()
            .into_inner();
        assert_eq!(page.unreadable.iter().filter(|it| it.missing).count(), 2);
        entries.extend(page.entries);
        if page.next_page_token.is_empty() {
            return entries;
        }
        request.page_token = page.next_page_token;
    }
    panic!("the pages do not end");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_the_last_node_is_backed_up_offline_and_restores() {
    let mut regions = Regions::start(1).await;
    let (cli, _fleets) = (regions.cli.clone(), regions.fleets().await);
    cli.ok(&["tokens", "create", "leaked"]);
    cli.ok(&["tokens", "revoke", "leaked"]);
    eventually(PATIENCE, "every node to have the revocation", async || {
        let control = regions.api.cluster().await.unwrap().groups.remove(0);
        holds(
            control.replicas.iter().all(|replica| replica.behind == 0),
            control,
        )
    })
    .await;
    regions.cluster.kill(&node(2));
    regions.cluster.kill(&node(3));
    let status = cli.ok(&["cluster", "status"]);
    assert!(
        status.contains("--data-dir") && !status.contains("abandon"),
        "{status}"
    );

    let (backup, data) = (regions.file("rescue.bak"), regions.file(&node(1)));
    let offline = |data: &str| cli.run(&["backup", &backup, "--data-dir", data]);
    assert_fails(&offline(&data), 1, "in use by another process");
    assert_fails(
        &offline(&regions.file("typo")),
        1,
        "has no replica of the control group",
    );
    assert!(!regions.cluster.path("typo").exists() && !regions.cluster.path("rescue.bak").exists());
    regions.cluster.kill(&node(1));
    assert_fails(
        &offline(&data),
        PARTIAL,
        "inventory-3 (ap), inventory-4 (us)",
    );

    let restored = regions.restore(&backup);
    let api = Api::new(restored.api());
    assert_eq!(api.list("label:muster.region = eu").await.len(), 2);
    let tokens = restored.cli().json(&["tokens", "list"]);
    assert!(
        tokens["tokens"][0]["revoked_ms"].as_u64().unwrap() > 0,
        "{tokens}"
    );
    assert_eq!(api.delivery_hash("edge", "agent").await.len(), 32);
    restored.cli().ok(&["audit", "verify"]);

    // The directory is unharmed, in case the others return after all.
    (1..=3).for_each(|id| regions.cluster.again(&node(id), &binary()));
    cli.ok(&["cluster", "status", "--wait", "60s"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offline_backup_of_a_single_server_is_complete() {
    let mut server = Server::start(&[]);
    Http::connect(server.opamp)
        .await
        .ask(&Script::new("web-1").full())
        .await;
    server.stop();
    let (cli, dir) = (server.cli(), tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let key = server.write(
        "key",
        &hex::encode([(); 2].map(|()| uuid::Uuid::now_v7().into_bytes()).concat()),
    );
    let key = format!("--key-file={}", key.display());
    cli.ok(&[
        "backup",
        &path("cold.bak"),
        &key,
        "--data-dir",
        server.data.to_str().unwrap(),
    ]);
    let restored = cli.run(&[
        "restore",
        &path("cold.bak"),
        &key,
        "--data-dir",
        &path("data"),
    ]);
    assert_fails(&restored, 0, "9 groups and 1 agent");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_is_searched_by_the_name_of_present_and_forgotten_agents() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let (mut old, mut new, mut other) = (
        Script::new("web-1"),
        Script::new("web-1"),
        Script::new("web-10"),
    );
    for agent in [&mut old, &mut new, &mut other] {
        Http::connect(server.opamp).await.ask(&agent.full()).await;
        cli.ok(&["agents", "label", &agent.uid(), "a=b"]);
    }
    let mut goodbye = old.bare();
    goodbye.agent_disconnect = Some(Default::default());
    Http::connect(server.opamp).await.ask(&goodbye).await;
    cli.ok(&["agents", "forget", &old.uid(), "--yes"]);
    let labelled = |name: &str| {
        let object = format!("agent/{name}");
        let listed = cli.json(&[
            "audit",
            "list",
            "--action",
            "agent.label",
            "--object",
            &object,
        ]);
        let entries = listed["entries"].as_array().unwrap().iter();
        let mut uids: Vec<_> = entries
            .map(|it| it["object"].as_str().unwrap()["agent/".len()..].to_owned())
            .collect();
        uids.sort();
        uids
    };
    let mut namesakes = [old.uid(), new.uid()];
    namesakes.sort();
    assert_eq!(labelled("web-1"), namesakes);
    assert_eq!(labelled("web-10"), [other.uid()]);
    assert_eq!(labelled(&other.uid()[..35]), [other.uid()]);
    assert_eq!(labelled("web-2"), [""; 0]);
}

#[test]
fn the_cluster_status_shows_the_version_and_commit_of_the_binary() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let node = &cli.json(&["cluster", "status"])["nodes"][0];
    assert_eq!(node["version"], env!("CARGO_PKG_VERSION"));
    let shown = match node["commit"].as_str().unwrap() {
        "" => env!("CARGO_PKG_VERSION").to_owned(),
        commit => format!("{} ({commit})", env!("CARGO_PKG_VERSION")),
    };
    assert_eq!(cli.ok(&["--version"]).trim(), format!("muster {shown}"));
    assert!(cli.ok(&["cluster", "status"]).contains(&shown));
}
