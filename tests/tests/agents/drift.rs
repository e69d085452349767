//! Drift, collector versions, and what ran where at an earlier time.

use std::time::Duration;

use proto::api::GetAgentRequest;
use proto::opamp::{ComponentHealth, RemoteConfigStatuses};
use serde_json::json;
use system_tests::api::Api;
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::{Http, Script, config_status, effective, offer};
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

/// A server with the family "edge" for agents of the role "raw", stable at revision 1.
async fn server_with(settings: &str) -> Server {
    let server = Server::start(&["--agent-interval", "60s"]);
    apply(&server, "one", settings);
    server
}

fn apply(server: &Server, marker: &str, settings: &str) {
    let text = family("edge", 10, &[role("agent", "role = raw", &config(marker))]);
    let text = text.replace(
        "  precedence: 10\n",
        &format!("  precedence: 10\n{settings}"),
    );
    let plan = plan("swift", &["size: 1", "size: 100%"], "hold");
    server
        .cli()
        .apply(&server.write("edge.yaml", &[text, plan].join("---\n")));
}

/// An agent that takes what it is offered and says that it runs `instead`, or what it got.
async fn takes(http: &mut Http, agent: &mut Script, instead: Option<&str>) -> Vec<u8> {
    let (hash, files) = http.until_offered(&agent.full(), agent).await;
    let sent = files.into_values().next_back().unwrap();
    let mut message = agent.status(&hash, RemoteConfigStatuses::Applied, "");
    message.effective_config = Some(effective(instead.unwrap_or(&sent)));
    http.ask(&message).await;
    hash
}

fn kinds(server: &Server, name: &str) -> Vec<String> {
    let detail = server.cli().json(&["agents", "get", name]);
    let drift = detail["drift"].as_array().unwrap();
    drift
        .iter()
        .map(|d| d["drift_kind"].as_str().unwrap())
        .map(|kind| kind.trim_start_matches("DRIFT_KIND_").to_lowercase())
        .collect()
}

/// Waits until the family's rollout has completed.
async fn completed(server: &Server) {
    eventually(SOON, "the rollout to complete", async || {
        let rollout = server.cli().json(&["rollout", "get", "edge"]);
        holds(rollout.state_name() == "completed", rollout.state_name())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_agent_returns_the_name_without_configs() {
    let server = server_with("").await;
    let mut agent = Script::new("named");
    let mut http = Http::connect(server.opamp).await;
    http.ask(&agent.full()).await;
    server
        .cli()
        .ok(&["rollout", "start", "edge", "--plan", "swift", "--yes"]);
    takes(&mut http, &mut agent, None).await;

    let mut api = Api::new(server.api);
    let whole = api.find("named").await.unwrap();
    assert!(!whole.effective.is_empty() && !whole.delivered.is_empty());

    let request = GetAgentRequest {
        uid: whole.agent.unwrap().uid,
        only_agent: true,
        ..Default::default()
    };
    let brief = api.agents.get_agent(request).await.unwrap().into_inner();
    assert_eq!(brief.agent.unwrap().name, "named");
    assert!(brief.effective.is_empty() && brief.delivered.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn content_drift_is_told_by_key_with_its_origin_and_never_healed_in_secret() {
    let server = server_with("").await;
    let mut agent = Script::new("drifter");
    let mut http = Http::connect(server.opamp).await;
    http.ask(&agent.full()).await;
    server
        .cli()
        .ok(&["rollout", "start", "edge", "--plan", "swift", "--yes"]);
    let edited = config("one").replace("127.0.0.1:4318", "0.0.0.0:4318");
    takes(&mut http, &mut agent, Some(&edited)).await;
    assert_eq!(kinds(&server, "drifter"), ["content"]);
    let detail = server.cli().json(&["agents", "get", "drifter"]);
    let said = detail["drift"][0]["differences"][0].as_str().unwrap();
    assert!(
        said.contains(
            "receivers.otlp.protocols.http.endpoint is \"0.0.0.0:4318\" instead of \"127.0.0.1:4318\""
        ),
        "{said}"
    );
    assert_eq!(detail["drift"][0]["answer"], "reported", "{detail:#}");
    let listed = server
        .cli()
        .json(&["agents", "list", "--state", "content drift"]);
    assert_eq!(listed["total"], 1, "{listed}");
    for _ in 0..3 {
        let reply = http.ask(&agent.bare()).await;
        assert_eq!(offer(&reply), None, "by policy it is only reported");
    }
    // A preview compares with what it runs now, not with what it was sent.
    apply(&server, "two", "");
    let preview = server.cli().json(&["preview", "edge", "--plan", "swift"]);
    let group = &preview["groups"][0];
    let against = group["against"].as_str().unwrap();
    assert!(
        against.contains("it has drifted from edge/agent r1"),
        "{preview:#}"
    );
    assert!(
        group["changes"].to_string().contains("0.0.0.0:4318"),
        "{preview:#}"
    );
    // Another revision says so, too.
    let third = family("edge", 10, &[role("agent", "role = raw", &edited)]);
    server.cli().apply(&server.write("third.yaml", &third));
    let detail = server.cli().json(&["agents", "get", "drifter"]);
    let said = detail["drift"][0]["differences"][0].as_str().unwrap();
    assert!(said.ends_with("from revision 3"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_compares_with_what_runs_where_an_offer_has_no_answer() {
    let server = server_with("").await;
    let mut agent = Script::new("silent");
    let mut http = Http::connect(server.opamp).await;
    http.ask(&agent.full()).await;
    let start = || {
        let args = ["rollout", "start", "edge", "--plan", "swift", "--yes"];
        server.cli().ok(&args);
    };
    let group = || {
        let preview = server.cli().json(&["preview", "edge", "--plan", "swift"]);
        let group = preview["groups"][0].clone();
        let text = |key: &str| group[key].as_str().unwrap().to_owned();
        (text("against"), group["changes"].to_string())
    };
    start();
    takes(&mut http, &mut agent, None).await;
    completed(&server).await;
    let mut drifted = agent.bare();
    let edited = config("one").replace("127.0.0.1:4318", "0.0.0.0:4318");
    drifted.effective_config = Some(effective(&edited));
    http.ask(&drifted).await;
    apply(&server, "two", "");
    start();
    http.until_offered(&agent.full(), &mut agent).await;
    apply(&server, "three", "");
    let (against, diff) = group();
    assert_eq!(
        against,
        "what it runs now; edge/agent r2 was offered and is not applied"
    );
    assert!(diff.contains("0.0.0.0:4318"), "{diff}");
    // Its status got lost. What it runs tells.
    let mut message = agent.bare();
    message.effective_config = Some(effective(&config("two")));
    http.ask(&message).await;
    let (against, diff) = group();
    assert_eq!(against, "edge/agent r2");
    assert!(!diff.contains("4318"), "{diff}");
}

#[tokio::test(flavor = "multi_thread")]
async fn where_a_family_says_so_a_drifted_config_is_offered_once_more_and_only_once() {
    let server = server_with("  drift: re-offer\n").await;
    let mut agent = Script::new("drifter");
    let mut http = Http::connect(server.opamp).await;
    http.ask(&agent.full()).await;
    server
        .cli()
        .ok(&["rollout", "start", "edge", "--plan", "swift", "--yes"]);
    let edited = config("one").replace("127.0.0.1:4318", "0.0.0.0:4318");
    let first = takes(&mut http, &mut agent, None).await;
    // A revision's settings are in force once it is stable.
    completed(&server).await;
    let mut drifted = agent.bare();
    drifted.effective_config = Some(effective(&edited));
    let reply = http.ask(&drifted).await;
    let (again, _) = offer(&reply).unwrap();
    let mut applied = agent.status(&again, RemoteConfigStatuses::Applied, "");
    applied.effective_config = Some(effective(&edited));
    assert_eq!(offer(&http.ask(&applied).await), None, "it drifted again");
    assert_eq!(first, again);
    for _ in 0..3 {
        let reply = http.ask(&agent.bare()).await;
        assert_eq!(offer(&reply), None, "it drifted again: a person looks");
    }
    let detail = server.cli().json(&["agents", "get", "drifter"]);
    assert!(
        detail["drift"][0]["answer"]
            .as_str()
            .unwrap()
            .contains("once more"),
        "{detail:#}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_was_put_back_to_a_snapshot_gets_its_config_again_on_the_record() {
    let server = server_with("").await;
    let mut agent = Script::new("restored");
    let mut http = Http::connect(server.opamp).await;
    http.ask(&agent.full()).await;
    let start = |server: &Server| {
        let args = ["rollout", "start", "edge", "--plan", "swift", "--yes"];
        server.cli().ok(&args);
    };
    start(&server);
    let first = takes(&mut http, &mut agent, None).await;
    completed(&server).await;
    apply(&server, "two", "");
    start(&server);
    let second = takes(&mut http, &mut agent, None).await;
    assert_ne!(first, second);
    assert_eq!(kinds(&server, "restored"), Vec::<String>::new());

    // It comes back from a snapshot and speaks of what it had then.
    let mut old = agent.full();
    old.remote_config_status = Some(config_status(&first, RemoteConfigStatuses::Applied, ""));
    old.effective_config = Some(effective(&config("one")));
    assert_eq!(offer(&http.ask(&old).await).unwrap().0, second);
    assert_eq!(offer(&http.ask(&agent.bare()).await), None);

    let cli = server.cli();
    let history = cli.ok(&["agents", "history", "restored"]);
    assert!(history.contains("storage restored"), "{history}");
    let audit = cli.json(&["audit", "list"]).to_string();
    assert!(audit.contains("again after a restart"), "{audit}");
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_outside_of_the_policy_are_named_in_family_preview_and_agent() {
    let server = server_with("  versions: {from: 0.150.0, behind: 1}\n").await;
    let mut connections = Vec::new();
    for (name, version) in [("new", "0.163.0"), ("old", "0.140.0"), ("odd", "nightly")] {
        let mut agent = Script::new(name).with("service.version", version);
        let mut http = Http::connect(server.opamp).await;
        http.ask(&agent.full()).await;
        connections.push((http, agent));
    }
    let preview = server.cli().json(&["preview", "edge", "--plan", "swift"]);
    let findings = preview["findings"].to_string();
    assert!(
        findings.contains("0.140.0 is below the family's range"),
        "{findings}"
    );
    let versions =
        ["0.163.0", "0.140.0", ""].map(|it| serde_json::json!({"version": it, "agents": 1}));
    assert_eq!(preview["version_counts"].as_array().unwrap(), &versions);
    server
        .cli()
        .ok(&["rollout", "start", "edge", "--plan", "swift", "--yes"]);
    let taken = connections
        .iter_mut()
        .map(|(http, agent)| takes(http, agent, None));
    futures::future::join_all(taken).await;
    completed(&server).await;
    assert_eq!(kinds(&server, "old"), ["version"]);
    assert_eq!(kinds(&server, "odd"), ["version"]);
    assert_eq!(kinds(&server, "new"), Vec::<String>::new());
    let family = server.cli().json(&["families", "get", "edge"]);
    assert_eq!(family["family"]["outside_versions"], 2, "{family:#}");
    assert_eq!(
        family["family"]["version_counts"],
        preview["version_counts"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn what_ran_where_at_a_moment_is_told_from_recorded_transitions_with_its_proof() {
    let server = server_with("").await;
    let mut agent = Script::new("web-1");
    let mut http = Http::connect(server.opamp).await;
    http.ask(&agent.full()).await;
    server
        .cli()
        .ok(&["rollout", "start", "edge", "--plan", "swift", "--yes"]);
    takes(&mut http, &mut agent, None).await;
    eventually(SOON, "the rollout to end", async || {
        let rollout = server.cli().json(&["rollout", "get", "edge"]);
        holds(rollout.state_name() == "completed", rollout.state_name())
    })
    .await;
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    let then = humantime_now();
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    apply(&server, "two", "");
    server
        .cli()
        .ok(&["rollout", "start", "edge", "--plan", "swift", "--yes"]);
    takes(&mut http, &mut agent, None).await;
    let mut sick = agent.bare();
    sick.health = Some(ComponentHealth {
        healthy: false,
        last_error: "disk is full".to_owned(),
        ..ComponentHealth::default()
    });
    http.ask(&sick).await;

    let at = server.cli().json(&["agents", "at", &then, "web-1"]);
    let moment = &at["agents"][0];
    assert_eq!(
        (&moment["revision"], &moment["health"], &moment["state"]),
        (&json!(1), &json!("healthy"), &json!("applied")),
        "{at:#}"
    );
    let now = server.cli().json(&["agents", "at", "0s", "web-1"]);
    assert_eq!(
        (&now["agents"][0]["revision"], &now["agents"][0]["health"]),
        (&json!(2), &json!("unhealthy")),
        "{now:#}"
    );
    let before = server.cli().json(&["agents", "at", "1h", "web-1"]);
    assert_eq!(
        before["agents"][0]["note"], "not registered yet",
        "{before:#}"
    );

    // Also of a host that is gone, though nobody remembers its uid.
    server.cli().ok(&["agents", "forget", "web-1"]);
    for meant in [&["web-1"][..], &["-l", "service.name"], &[]] {
        let at = server
            .cli()
            .json(&[&["agents", "at", &then][..], meant].concat());
        let moment = &at["agents"][0];
        assert_eq!(
            (&moment["name"], &moment["revision"]),
            (&json!("web-1"), &json!(1)),
            "{meant:?}: {at:#}"
        );
    }

    // Who changed what until then, and the proof of it, which is checked without the server.
    let until = server
        .cli()
        .json(&["audit", "list", "--until", &then, "--action", "rollout."]);
    assert_eq!(
        until["entries"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|e| e["action"] == "rollout.start")
            .count(),
        1
    );
    let exported = server.cli().ok(&["audit", "export"]);
    let file = server.write("audit.jsonl", &exported);
    server.cli().ok(&["audit", "check", file.to_str().unwrap()]);
    let forged = exported.replacen("rollout.start", "rollout.staat", 1);
    let file = server.write("forged.jsonl", &forged);
    let checked = server
        .cli()
        .run(&["audit", "check", file.to_str().unwrap()]);
    assert_eq!(checked.code, 8, "{checked:#?}");
}

fn humantime_now() -> String {
    let output = std::process::Command::new("date")
        .args(["-u", "+%Y-%m-%dT%H:%M:%SZ"])
        .output()
        .unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}
