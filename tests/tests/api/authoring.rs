//! Writing and reviewing a change: diffs of unapplied manifests, completions, conflicts and past failures.

use proto::opamp::{AgentToServer, ComponentDetails};
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::{components, effective};
use system_tests::scene::{BROKEN, Scene, rejects};
use system_tests::wait::{SOON, eventually, holds};

use super::*;

const APPLY: &str = "FamilyService/Apply";
const DIFF: &str = "AuthoringService/DiffManifests";

fn edge(config: &str) -> String {
    family("edge", 10, &[role("agent", "role = agent", config)])
}

fn with_secret(secret: &str) -> String {
    let headers = format!("debug/one: {{headers: {{authorization: Bearer {secret}}}}}");
    config("one").replace("debug/one: {}", &headers)
}

fn sent(yaml: &str, mut request: Value) -> Value {
    request["manifests"] = json!([{"yaml": yaml}]);
    request
}

#[track_caller]
fn assert_has(shown: &Value, parts: &[&str]) {
    let text = shown.to_string();
    assert!(parts.iter().all(|it| text.contains(it)), "{shown:#}");
}

#[tokio::test]
async fn a_viewer_diffs_a_source_without_storing_anything_or_reading_a_secret() {
    let server = Server::start(&["--require-tokens"]);
    let admin = Client::of(&server);
    let viewer = admin.with_role("viewer");
    let hosts = json!({"name": "hosts", "kind": "agent"});
    let token = admin.ok("AdminService/CreateToken", &hosts);
    let mut http = Http::connect_with_token(server.opamp, token["secret"].as_str().unwrap()).await;
    let mut agent = Script::new("host").with("role", "agent");
    http.ask(&agent.full()).await;
    let secret = uuid::Uuid::now_v7().simple().to_string();
    let hook = format!(
        "size: 100%, gate: {{checks: [{{webhook: 'http://{}/h/{secret}'}}]}}",
        server.api
    );
    let stored = edge(&with_secret(&secret));
    let stored = [stored, plan("quick", &[&hook], "")].join("---\n");
    let repo = || json!({"source": "repo"});
    admin.ok(APPLY, &sent(&stored, repo()));
    let source = json!({"name": "repo", "appliers": ["ci"]});
    admin.ok("FamilyService/SetSource", &source);
    let audit = || admin.ok("AdminService/ListAudit", &json!({}));
    let before = audit();

    let lonely = family("lonely", 20, &[role("db", "role = db", &config("db"))]);
    let quick = plan("quick", &["size: 1", "size: 100%"], "");
    let changed = [edge(&config("two")), lonely, quick].join("---\n");
    let diff = viewer.ok(DIFF, &sent(&changed, repo()));
    let [edge_diff, lonely, quick] = [0, 1, 2].map(|at| &diff["objects"][at]);
    assert_eq!(edge_diff["preview"]["members"], "1", "{diff:#}");
    assert_eq!(edge_diff["preview"]["id"], "");
    assert_has(&edge_diff["preview"]["groups"], &["debug/two"]);
    assert_has(&lonely["refusals"], &["may write drafts", "has no agents"]);
    let unchecked = &lonely["result"]["notChecked"];
    assert_has(
        unchecked,
        &["no collector binary", "no agent matches role db"],
    );
    assert_has(&quick["text"], &["@@", "webhook"]);
    assert!(!diff.to_string().contains(&secret), "{diff:#}");

    // Without the source, apply would refuse with a patch that quotes the stored config.
    let refused = viewer.ok(DIFF, &sent(&changed, json!({})));
    assert_has(&refused["errors"], &["owned by source repo"]);
    assert!(!refused.to_string().contains(&secret), "{refused:#}");
    assert_eq!(audit(), before);
    let families = admin.ok("FamilyService/ListFamilies", &json!({}));
    assert_eq!(column(&families["families"], "latest"), ["1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_is_refused_like_the_real_call_and_a_failure_is_remembered() {
    let scene = Scene::disliking(2, &[rejects()]).await;
    let client = Client::of(&scene.server);
    client.apply(&plan("quick", &["size: 1", "size: 100%"], ""));
    let source = json!({"name": "repo", "plan": "quick"});
    client.ok("FamilyService/SetSource", &source);
    let source = || client.ok("FamilyService/ListSources", &json!({}))["sources"][0].take();
    let merge = async |config: &str, ending: &str| {
        let request = json!({"source": "repo", "keepGone": true, "activate": true});
        let applied = client.ok(APPLY, &sent(&edge(config), request));
        let id = applied["results"][0]["rollout"].as_str().unwrap();
        scene.state(id, ending).await
    };
    let secret = uuid::Uuid::now_v7().simple().to_string();
    merge(&with_secret(&secret), "completed").await;
    let request = sent(&edge(&config("two")), json!({"source": "repo"}));
    let diff = client.ok(DIFF, &request);
    let roles = &diff["objects"][0]["revisions"]["roles"];
    assert_has(roles, &["authorization", "debug/two"]);
    assert!(!diff.to_string().contains(&secret), "{diff:#}");
    let overlay = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: o}\nspec:\n  families: [edge]\n  \
                   config: 'processors: {batch/o: {}}'\n  insert: [{processor: batch/o, pipelines: [logs], at: last}]\n";
    let request = json!({"source": "repo", "keepGone": true, "activate": true});
    let applied = client.ok(APPLY, &sent(overlay, request));
    assert_eq!(source()["sync"], "SYNC_STATE_PROGRESSING", "{applied:#}");
    let id = applied["results"][0]["rollout"].as_str().unwrap();
    scene.state(id, "completed").await;
    assert_eq!(source()["sync"], "SYNC_STATE_SYNCED");

    let greedy = family("greedy", 20, &[role("all", "role = agent", &config("all"))]);
    let [dry, real] = [true, false].map(|dry_run| {
        let request = sent(&greedy, json!({"activate": true, "dryRun": dry_run}));
        client.ok(APPLY, &request)["results"][0].take()
    });
    assert_has(
        &dry["notStarted"],
        &["reach 2 agents and take agents over from edge"],
    );
    assert_eq!(dry, real);

    let failed = merge(&config(BROKEN), "rolled back").await;
    let error = &failed.errors[0].error;
    assert_eq!(source()["sync"], "SYNC_STATE_OUT_OF_SYNC");
    assert_eq!(source()["notSynced"][0]["rollout"], failed.id);
    let detail = client.ok("FamilyService/GetFamily", &json!({"name": "edge"}));
    assert_eq!(detail["revision"]["failure"]["error"], *error, "{detail:#}");
    let failures = column(&detail["revisions"], "failure");
    assert_eq!(
        failures,
        [
            detail["revision"]["failure"].clone(),
            Value::Null,
            Value::Null
        ]
    );
    let preview = client.ok("FamilyService/Preview", &json!({"family": "edge"}));
    let warning = format!("r3 was rolled back in rollout {}: {error}", failed.id);
    assert_eq!(preview["findings"][0]["message"], warning);
}

#[tokio::test]
async fn an_approver_reads_the_preview_of_a_rollout_that_an_apply_started() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    enrol(&server, Script::new("host").with("role", "agent")).await;
    let yaml = edge(&config("one")).replace("spec:\n", "spec:\n  approvals: 1\n");
    let diff = client.ok(DIFF, &sent(&yaml, json!({})));
    assert_eq!(diff["objects"][0]["refusals"], json!([]));
    let applied = client.ok(APPLY, &sent(&yaml, json!({"activate": true})));
    let id = json!({"id": applied["results"][0]["rollout"]});
    let rollout = client.ok("RolloutService/GetRollout", &id);
    let detail = client.ok("FamilyService/GetFamily", &json!({"name": "edge"}));
    assert_eq!(rollout["author"], detail["revision"]["author"]);
    assert_eq!(rollout["approvalsNeeded"], 1, "{rollout:#}");
    let preview = json!({"id": rollout["preview"]});
    let preview = client.ok("FamilyService/GetPreview", &preview);
    assert_has(&preview["groups"], &["debug/one"]);
    server.cli().as_user("approver").ok(&["approve", "edge"]);
    let rollout = client.ok("RolloutService/GetRollout", &id);
    assert_eq!(column(&rollout["approvals"], "by"), ["local/approver"]);
}

#[tokio::test]
async fn the_fleets_names_are_completed_and_mistakes_are_located() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    let mut build = components(b"build", true);
    let types = ["batch", "redaction"].map(|name| (name.to_owned(), ComponentDetails::default()));
    let processors = ComponentDetails {
        sub_component_map: types.into(),
        ..ComponentDetails::default()
    };
    build.components.insert("processors".into(), processors);
    let running = "processors: {redaction/pii: {blocked_values: [card], summary: {level: 1}}}";
    let report = AgentToServer {
        available_components: Some(build),
        effective_config: Some(effective(running)),
        ..Script::new("host").with("role", "agent").full()
    };
    Http::connect(server.opamp).await.ask(&report).await;

    let completions = client.ok("AuthoringService/ListCompletions", &json!({}));
    let found = &completions["components"];
    assert_eq!(column(found, "type"), ["otlp", "batch", "redaction"]);
    assert_eq!(found[2]["agents"], "1");
    // Only the agent has `summary.level`, only upstream has `allow_all_keys`, and both have `blocked_values`.
    let settings = found[2]["settings"].as_array().unwrap();
    for name in ["summary.level", "allow_all_keys", "blocked_values"] {
        let times = settings.iter().filter(|it| *it == name).count();
        assert_eq!(times, 1, "{name}");
    }

    let findings = |config: &str| {
        let request = sent(&edge(config), json!({"dryRun": true, "draft": true}));
        client.ok(APPLY, &request)["results"][0]["findings"].take()
    };
    let typos = config("one")
        .replace(
            "{batch: {}}",
            "{bacth: {}, redaction: {blocked_valuse: []}}",
        )
        .replace("[batch]", "[bacth, redaction]");
    let typos = findings(&typos);
    let paths = ["processors.bacth", "processors.redaction.blocked_valuse"];
    assert_eq!(column(&typos, "path"), paths, "{typos:#}");
    assert_has(&typos, &["mean `batch`", "mean `blocked_values`"]);
    assert_eq!(findings(&config("one")), json!([]));
    let broken = findings("receivers:\n  otlp: {}\nexporters: a: b\n");
    assert_eq!(
        (&broken[0]["path"], &broken[0]["line"]),
        (&json!("config"), &json!(3))
    );
}

#[test]
fn a_stale_save_of_a_plan_or_the_budget_is_refused() {
    let server = Server::start(&[]);
    let client = Client::of(&server);
    let slow: fn(u32) -> String = |n| plan("slow", &[&format!("size: {n}"), "size: 100%"], "");
    let budget: fn(u32) -> String = |n| {
        format!(
            "apiVersion: muster/v1\nkind: Budget\nmetadata: {{name: fleet}}\nspec: {{label: zone, size: {n}}}\n"
        )
    };
    for (key, object, yaml) in [
        ("plan/slow", json!({"plan": "slow"}), slow),
        ("budget", json!({"budget": true}), budget),
    ] {
        let save = |n, seen: &Value| sent(&yaml(n), json!({"expectedVersions": {key: seen}}));
        client.ok(APPLY, &save(1, &json!(0)));
        let seen = client.ok("FamilyService/GetManifest", &object)["version"].take();
        for _retry in 0..2 {
            client.ok(APPLY, &save(2, &seen));
        }
        for stale in [seen, json!(0)] {
            let refusal = client.refusal(APPLY, &save(3, &stale));
            assert_eq!(refusal, (409, "VERSION_CONFLICT".into()), "{key}");
        }
    }
    let unrelated = sent(&slow(4), json!({"expectedVersions": {"plan/other": 1}}));
    assert_eq!(client.call(APPLY, &unrelated).0, 400);
    let audit = client.ok("AdminService/ListAudit", &json!({"object": "plan/slow"}));
    assert_has(&audit, &["size: 1 → 2"]);
}

#[tokio::test]
async fn a_viewer_reads_no_secret_variable_in_a_rendered_config() {
    let server = Server::start(&["--require-tokens"]);
    let admin = Client::of(&server);
    let viewer = admin.with_role("viewer");
    let hosts = json!({"name": "hosts", "kind": "agent"});
    let token = admin.ok("AdminService/CreateToken", &hosts);
    let mut http = Http::connect_with_token(server.opamp, token["secret"].as_str().unwrap()).await;
    let mut agent = Script::new("host").with("role", "agent");
    http.ask(&agent.full()).await;
    // Only its variable's name shows that it is a secret, and only an earlier revision could show it of `spare`.
    let secret = format!("s{}", &uuid::Uuid::now_v7().simple().to_string()[26..]);
    let web = |edition: &str| {
        let config = "receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}\n\
                      exporters: {otlphttp: {endpoint: 'https://collect.example.com/v1/${var:api_key}'}}\n\
                      service: {pipelines: {logs: {receivers: [otlp], exporters: [otlphttp]}}}\n";
        let row = json!({"api_key": format!("{secret}{edition}"), "spare": secret});
        let spec = json!({
            "precedence": 1,
            "variables": {"by": "role", "values": {"agent": row}},
            "roles": [{"name": "agent", "selector": "role = agent", "config": config}],
        });
        json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "web"}, "spec": spec}).to_string()
    };
    let assert_hidden = |shown: &Value, part: &str| {
        assert_has(shown, &[part]);
        assert!(!shown.to_string().contains(&secret), "{shown:#}");
    };
    let destination = "collect.example.com/v1/[REDACTED]";
    let diff = viewer.ok(DIFF, &sent(&web("a"), json!({})));
    assert_hidden(&diff["objects"][0]["preview"]["effects"], destination);
    assert_hidden(&diff, destination);

    admin.apply(&plan("quick", &["size: 100%"], ""));
    admin.apply(&web("a"));
    let cli = server.cli().with_token(
        std::fs::read_to_string(server.data.join("admin.token"))
            .unwrap()
            .trim(),
    );
    cli.ok(&["rollout", "start", "web", "--plan", "quick", "--yes"]);
    let get = json!({"uid": "host"});
    eventually(SOON, "the config to be offered", async || {
        http.ask(&agent.full()).await;
        let shown = admin.ok("AgentService/GetAgent", &get);
        holds(shown["delivered"].to_string().contains(&secret), shown)
    })
    .await;
    assert_hidden(&viewer.ok("AgentService/GetAgent", &get), destination);

    admin.apply(&web("b"));
    let diff = viewer.ok(
        "FamilyService/DiffRevisions",
        &json!({"family": "web", "from": 1}),
    );
    assert_hidden(&diff, destination);
    let family = viewer.ok("FamilyService/GetFamily", &json!({"name": "web"}));
    assert_hidden(&family, "spare");
}
