//! Retention of audit events, ended rollouts and unreferenced bodies.

use serde_json::Value;
use system_tests::api::Api;
use system_tests::cli::Cli;
use system_tests::cluster::Cluster;
use system_tests::crowd::PATIENCE;
use system_tests::raw::{Http, Script, effective};
use system_tests::scene::Scene;
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

/// Waits until the audit log holds only the records of prunes.
async fn all_pruned(api: &Api) {
    eventually(PATIENCE, "the audit log to be pruned", async || {
        let events = api.audit("").await;
        let only_prunes = events.iter().all(|event| event.action == "audit.prune");
        holds(only_prunes && !events.is_empty(), events)
    })
    .await;
}

fn create_token(cli: &Cli, name: &str) {
    cli.ok(&["tokens", "create", name, "--kind", "agent"]);
}

async fn report_config(http: &mut Http, agent: &mut Script, receiver: &str) {
    let mut message = agent.full();
    message.effective_config = Some(effective(&format!("receivers:\n  {receiver}: {{}}\n")));
    http.ask(&message).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pruned_audit_log_verifies_joins_its_exports_and_is_restored() {
    let mut server = Server::start(&["--keep-audit=5s"]);
    let (api, cli) = (Api::new(server.api), server.cli());
    let save = |name: &str, text: &str| server.write(name, text).display().to_string();
    create_token(&cli, "first");
    let mut http = Http::connect(server.opamp).await;
    http.ask(&Script::new("host").full()).await;
    let exported = cli.ok(&["audit", "export"]);
    let first = save("first.jsonl", &exported);
    all_pruned(&api).await;
    cli.ok(&["audit", "verify"]);
    let chains = cli.json(&["audit", "verify", "--exports", &first]);
    let span = |chain: &Value| (chain["first"].as_u64(), chain["last"].as_u64());
    let spans: Vec<_> = chains.as_array().unwrap().iter().map(span).collect();
    assert_eq!(spans, [(Some(1), Some(2)); 2], "{chains}");

    create_token(&cli, "second");
    let second = save("second.jsonl", &cli.ok(&["audit", "export"]));
    all_pruned(&api).await;
    cli.ok(&["audit", "check", &first, &second]);
    cli.ok(&["audit", "verify", "--exports", &first, &second]);
    let edited = save("edited.jsonl", &exported.replace("token/first", "token/x"));
    for (exports, problem) in [
        (&[&*first][..], "entries 2 to 3 are in no export"),
        (&[&*edited, &*second][..], "entry 1 was changed"),
    ] {
        let refused = cli.run(&[&["audit", "verify", "--exports"], exports].concat());
        assert!(
            refused.code == 8 && refused.stdout.contains(problem),
            "{refused:?}"
        );
    }

    let backup = format!("{first}.bak");
    cli.ok(&["backup", &backup]);
    server.stop();
    std::fs::remove_dir_all(&server.data).unwrap();
    cli.ok(&[
        "restore",
        &backup,
        "--data-dir",
        server.data.to_str().unwrap(),
    ]);
    server.again();
    cli.ok(&["audit", "verify"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_rollout_is_removed_and_its_certificate_and_revision_remain() {
    let mut scene = Scene::at(2, &["--keep-rollouts=3s"]).await;
    let one = scene.store("one").await;
    let old = scene.start("quick").await;
    scene.state(&old, "completed").await;
    scene.store("two").await;
    let current = scene.start("quick").await;
    scene.state(&current, "completed").await;
    eventually(SOON, "the old rollout to be removed", async || {
        let found = scene.api.try_rollout(&old).await;
        let code = found.as_ref().err().map(tonic::Status::code);
        holds(code == Some(tonic::Code::NotFound), found)
    })
    .await;
    let event = scene.api.audit(&format!("rollout/{old}")).await.remove(0);
    assert_eq!(
        (event.action.as_str(), event.detail.as_str()),
        ("rollout.prune", "family edge revision 1, completed")
    );

    scene.server.kill_and_restart();
    scene.nobody_is_offered_anything().await;
    assert_eq!(scene.api.rollout(&current).await.state_name(), "completed");
    let certificate = scene.cli.json(&["rollout", "certificate", &old]);
    assert_eq!(certificate["agents"].as_array().unwrap().len(), 2);
    let back = ["rollout", "back", "edge", "1", "--plan", "quick", "--yes"];
    scene.cli.ok(&back);
    scene.fleet.converged(&one, SOON).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_a_cluster_stay_identical_while_it_removes_data() {
    let cluster = Cluster::start(&["--keep-audit=3s", "--compare-every=2s"], &[]);
    let gateway = cluster.described().gateways.remove(0);
    let (api, cli) = (Api::new(gateway.api), cluster.cli());
    create_token(&cli, "hosts");
    let (mut agent, mut http) = (Script::new("host"), Http::connect(gateway.opamp).await);
    report_config(&mut http, &mut agent, "first").await;
    report_config(&mut http, &mut agent, "second").await;
    eventually(PATIENCE, "the first config to be collected", async || {
        let logs = [1, 2, 3]
            .map(|id| cluster.log(&format!("node-{id}")))
            .concat();
        let is_removal = |line: &str| line.contains("removed old") && line.contains("bodies");
        holds(logs.lines().any(is_removal), &logs)
    })
    .await;
    assert!(api.agent("host").await.effective[0].body.contains("second"));
    report_config(&mut http, &mut agent, "first").await;
    // The control leader's replica can be a moment behind the partition's leader.
    eventually(SOON, "the first config to be stored again", async || {
        let effective = api.agent("host").await.effective;
        holds(effective[0].body.contains("first"), &effective)
    })
    .await;

    all_pruned(&api).await;
    cli.ok(&["audit", "verify"]);
    let pruned = api.cluster().await.unwrap().groups;
    eventually(PATIENCE, "the replicas to be found identical", async || {
        let groups = api.cluster().await.map_err(|e| e.to_string())?.groups;
        let mut both = groups.iter().zip(&pruned);
        let same = both.all(|(now, then)| now.same_at >= then.last_log && now.differs.is_empty());
        holds(same, &groups)
    })
    .await;
}
