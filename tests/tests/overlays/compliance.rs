//! Fleet-wide policies, the causes that `muster compliance` names, and the certificate of an overlay.

use formats::certificate::document::TREE;
use proto::opamp::{AgentToServer, RemoteConfigStatuses};
use serde_json::{Value, json};
use system_tests::manifest::{config, family, role};
use system_tests::raw::{Http, Script, effective, offer};
use system_tests::scene::Scene;

use crate::operations::notifications::Receiver;

const NO_OLD_EXPORTER: &str = "rules: [{forbid: {kind: exporter, component: debug/old}}]";

const OVERLAY: &str = "apiVersion: muster/v1
kind: Overlay
metadata: {name: mask, owner: security}
spec:
  exclude: [lab]
  config: |
    processors:
      redaction/mask: {allow_all_keys: true, blocked_values: [jane]} # password=hunter2hunter2
  insert: [{processor: redaction/mask, pipelines: [logs]}]
  tests: [{neverExports: jane@example.com}]
";

/// `spec` is in flow style, without braces.
fn policy(spec: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Policy\nmetadata: {{name: audit, owner: security}}\nspec: {{{spec}}}\n"
    )
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn pin(scene: &Scene, agent: usize) {
    let uid = scene.fleet.agent(agent).uid();
    let line = format!("pin set legacy --family edge --agent {uid} --reason audit --for 1h");
    scene.cli.ok(&words(&line));
}

/// Connects an agent that runs `running` whatever it is sent. If it `applies`, it reports the offer as applied.
pub async fn connect(scene: &Scene, mut agent: Script, running: Option<&str>, applies: bool) {
    let mut http = Http::connect(scene.server.opamp).await;
    let first = AgentToServer {
        effective_config: running.filter(|_| !applies).map(effective),
        ..agent.full()
    };
    let reply = http.ask(&first).await;
    if applies {
        let (hash, _) = offer(&reply).unwrap();
        let applied = AgentToServer {
            effective_config: running.map(effective),
            ..agent.status(&hash, RemoteConfigStatuses::Applied, "")
        };
        http.ask(&applied).await;
    }
}

#[track_caller]
fn compliance(scene: &Scene, options: &str, code: i32) -> Value {
    let output = scene
        .cli
        .run(&words(&format!("compliance -o json {options}")));
    assert_eq!(output.code, code, "{output:#?}");
    serde_json::from_str(&output.stdout).unwrap()
}

/// For each item, these fields joined by spaces.
fn rows(list: &Value, fields: &[&str]) -> Vec<String> {
    let row = |item: &Value| {
        let cells = fields.iter().filter_map(|field| item[field].as_str());
        cells
            .filter(|it| !it.is_empty())
            .collect::<Vec<_>>()
            .join(" ")
    };
    list.as_array().unwrap().iter().map(row).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_violation_has_its_cause_and_an_unknown_config_is_not_compliant() {
    let scene = Scene::of(3).await;
    scene.stable("old").await;
    scene.apply(&policy(&format!("mode: warn, {NO_OLD_EXPORTER}")));
    let report = compliance(&scene, "", 9);
    assert_eq!(
        rows(&report["groups"], &["rule", "family", "cause"]),
        ["policy/audit edge GAP_CAUSE_FAMILY_CONFIG"]
    );
    assert_eq!(report["violating"], 3);

    pin(&scene, 0);
    scene.stable("new").await;
    let local = config("new")
        .replace("debug/new: {}", "debug/new: {}, debug/old: {}")
        .replace(
            "pipelines: {",
            "pipelines: {logs/local: {receivers: [otlp], exporters: [debug/old]}, ",
        );
    let (old, member) = (config("old"), |name| {
        Script::new(name).with("role", "agent")
    });
    connect(&scene, member("behind"), Some(&old), false).await;
    connect(&scene, member("local"), Some(&local), true).await;
    connect(&scene, Script::new("silent"), None, false).await;
    connect(&scene, Script::new("stray"), Some(&old), false).await;

    let report = compliance(&scene, "", 9);
    let expected = [
        "agent-000000 edge GAP_CAUSE_PINNED",
        "behind edge GAP_CAUSE_NOT_APPLIED",
        "local edge GAP_CAUSE_LOCAL_PIPELINE",
        "silent GAP_CAUSE_UNKNOWN_CONFIG",
        "stray GAP_CAUSE_UNASSIGNED",
    ];
    assert_eq!(
        rows(&report["violations"], &["name", "family", "cause"]),
        expected
    );
    let counts = ["agents", "compliant", "violating", "unknown"].map(|key| &report[key]);
    assert_eq!(counts, [7, 2, 4, 1]);
    compliance(&scene, "-l host.name=silent", 10);
    compliance(&scene, "-l host.name=agent-000001", 0);
    let error = scene.refused(&words("compliance --rule audit"));
    assert!(error.contains("use one of policy/audit"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_enforced_policy_blocks_apply_and_start_but_not_going_back() {
    let scene = Scene::of(2).await;
    scene.stable("old").await;
    scene.stable("new").await;
    let sending = |to: &str| {
        let exporter = format!("otlp: {{endpoint: '{to}'}}");
        let config = config("x")
            .replace("debug/x: {}", &exporter)
            .replace("debug/x", "otlp");
        let manifest = family("edge", 10, &[role("agent", "role = agent", &config)]);
        let file = scene.server.write("sending.yaml", &manifest);
        scene.cli.run(&["apply", "-f", file.to_str().unwrap()])
    };
    let warns = |to: &str, about: &str| {
        let output = sending(to);
        let printed = words(&format!("{}{}", output.stdout, output.stderr)).join(" ");
        assert!(
            output.code == 0 && printed.contains(about) && printed.contains("policy/audit"),
            "{output:#?}"
        );
    };
    let rules = format!("{NO_OLD_EXPORTER}, destinations: ['*.corp.example']");
    scene.apply(&policy(&format!("mode: warn, {rules}")));
    warns("vendor.example:4317", "not an allowed destination");

    scene.apply(&policy(&format!("unknownDestinations: warn, {rules}")));
    let error = scene.refused(&words("rollout start edge --plan quick --yes"));
    assert!(error.contains("policy/audit"), "{error}");
    let refused = sending("https://vendor.example/a.corp.example");
    assert!(
        refused.code != 0 && refused.stderr.contains("policy/audit"),
        "{refused:#?}"
    );
    warns("${env:BACKEND}", "cannot be checked");
    assert_eq!(sending("gateway.corp.example:4317").code, 0);

    let back = scene
        .cli
        .json(&words("rollout back edge 1 --plan quick --yes"));
    scene.state(back["id"].as_str().unwrap(), "completed").await;
    assert_eq!(compliance(&scene, "", 9)["violating"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_with_a_condition_applies_only_where_an_agent_matches() {
    let scene = Scene::of(2).await;
    let only = |selector: &str| {
        let rule = format!("{{forbid: {{kind: exporter, component: debug}}, where: '{selector}'}}");
        scene.apply(&policy(&format!("mode: enforce, rules: [{rule}]")));
    };
    only("host.name = elsewhere");
    scene.stable("one").await;
    compliance(&scene, "", 0);
    only("host.name = agent-000001");
    assert_eq!(
        rows(&compliance(&scene, "", 9)["violations"], &["name"]),
        ["agent-000001"]
    );
    let manifest = family("edge", 10, &[role("agent", "role = agent", &config("two"))]);
    let file = scene.server.write("two.yaml", &manifest);
    let error = scene.refused(&["apply", "-f", file.to_str().unwrap()]);
    assert!(error.contains("policy/audit"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_violation_is_announced_for_its_family_and_an_overlay_completes_once() {
    let receiver = Receiver::start(200).await;
    let scene = Scene::at(3, &["--webhook-hosts", &receiver.host]).await;
    scene.stable("old").await;
    receiver.add(
        &scene.cli,
        "security",
        &["--events", "rollout.completed,policy.violated"],
    );
    scene.apply(OVERLAY);
    scene.complete("overlay/mask").await;
    scene.apply(&policy(&format!("mode: warn, {NO_OLD_EXPORTER}")));

    let events = receiver.until("security", 200, 2).await;
    let events = Value::from_iter(events.iter().map(|event| event.json()));
    assert_eq!(
        rows(&events, &["summary"]),
        [
            "The rollout of overlay/mask version 1 completed",
            "1 new policy violation"
        ]
    );
    let item = &events[1]["data"]["items"][0];
    assert_eq!(
        json!([item["rule"], item["cause"], item["family"], item["agents"]]),
        json!(["policy/audit", "family config", "edge", 3])
    );
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::too_many_lines, reason = "one scenario")]
async fn the_certificate_of_an_overlay_names_every_agent_that_it_did_not_reach() {
    let roles = [("agent", 3), ("db", 1), ("lab", 1), ("spare", 1)];
    let scene = Scene::with(
        roles.map(|(role, count)| (role.to_owned(), count)).into(),
        &[],
    )
    .await;
    let (cli, server) = (&scene.cli, &scene.server);
    scene.stable("one").await;
    for (name, precedence) in [("db", 1), ("lab", 2)] {
        let selector = format!("role = {name}");
        scene.apply(&family(
            name,
            precedence,
            &[role("agent", &selector, &config(name))],
        ));
        scene.complete(name).await;
    }
    pin(&scene, 0);
    scene.apply(OVERLAY);
    let preview = cli.json(&words("preview overlay/mask --plan quick"));
    let escapes = rows(&preview["overlay"]["escapes"], &["cause", "family"]);
    assert_eq!(escapes, ["GAP_CAUSE_UNASSIGNED", "GAP_CAUSE_PINNED edge"]);
    let start = "rollout start overlay/mask --plan quick --yes --skip db --reason migration";
    scene
        .state(cli.json(&words(start))["id"].as_str().unwrap(), "completed")
        .await;

    let certificate = cli.json(&words("rollout certificate overlay/mask"));
    let statement = &certificate["statement"];
    let mut agents = rows(&certificate["agents"], &["kind", "status", "family"]);
    agents.sort();
    let expected = [
        "exception pinned edge",
        "exception skipped db",
        "exception unassigned",
        "left_out excluded lab",
        "member applied edge",
        "member applied edge",
    ];
    assert_eq!(agents, expected);
    let families = &statement["overlay"]["families"];
    assert_eq!(
        rows(families, &["name", "status"]),
        ["db skipped", "edge updated", "lab excluded"]
    );
    let member = certificate["agents"].as_array().unwrap().last().unwrap();
    assert_eq!(
        member["reported_hash"],
        families[1]["roles"][0]["delivery_hash"]
    );
    let caveats = rows(&statement["caveats"], &["kind", "subject", "detail"]);
    assert_eq!(caveats[0], "skipped family db migration");
    assert!(
        caveats.iter().any(|it| it.contains("not tested")),
        "{caveats:?}"
    );
    let manifest = statement["overlay"]["manifest"].as_str().unwrap();
    assert!(
        manifest.contains("redaction/mask") && !manifest.contains("hunter2"),
        "{manifest}"
    );
    let child = cli.json(&[
        "rollout",
        "certificate",
        families[1]["rollout"].as_str().unwrap(),
    ]);
    assert_eq!(
        child["statement"]["overlays"],
        json!([{"name": "mask", "version": 1}])
    );
    let mut causes = rows(&compliance(&scene, "", 9)["violations"], &["cause"]);
    causes.sort();
    // The unassigned agent has never had a config, so it exports nothing.
    assert_eq!(causes, ["GAP_CAUSE_PINNED", "GAP_CAUSE_SKIPPED"]);

    // The guide promises that the root can be computed from JSON with sorted keys.
    let leaf = |value: &Value| {
        let mut value = value.clone();
        value.sort_all_objects();
        TREE.leaf(value.to_string().as_bytes())
    };
    let leaves: Vec<_> = certificate["agents"]
        .as_array()
        .unwrap()
        .iter()
        .map(leaf)
        .collect();
    let root = TREE.node(&leaf(statement), &TREE.root(&leaves));
    assert_eq!(certificate["merkle_root"], hex::encode(root));
    let key = server.write("key.pem", &cli.ok(&words("rollout signing-key")));
    let page = server.write("page.html", "");
    let verify = |text: String| {
        let file = server.write("certificate.json", &text);
        let [file, key, page] = [&file, &key, &page].map(|path| path.to_str().unwrap());
        cli.run(&["rollout", "verify", file, "--key", key, "--html", page])
            .code
    };
    assert_eq!(
        verify(certificate.to_string().replace("migration", "other")),
        8
    );
    assert_eq!(verify(certificate.to_string()), 0);
    let html = std::fs::read_to_string(&page).unwrap();
    assert!(
        html.contains("2 of 5 agents in scope ran this overlay, with 3 exceptions."),
        "{html}"
    );

    cli.ok(&words("overlays delete mask --yes"));
    scene.complete("overlay/mask").await;
    let removal = &cli.json(&words("rollout certificate overlay/mask"))["statement"];
    assert_eq!(removal["overlay"]["removal"], true);
    assert_eq!([&removal["members"], &removal["exceptions"]], [3, 0]);
}
