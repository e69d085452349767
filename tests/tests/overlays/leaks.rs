//! Counts of sensitive data from simulated agents: the gate, announcements and accepted exceptions. `tests/interop` has
//! the counts of real collectors.

mod evidence;
mod incidents;
mod keys;
mod verdicts;

use muster_loadtest::{Behaviour, Script};
use system_tests::metrics::Exposed;

use super::*;
use crate::operations::notifications::Receiver;

const SENSITIVE: &str = "overlay/pii";

fn sensitive(action: &str, more: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: pii}}\nspec: {{sensitive: {{action: {action}, patterns: [email]}}, {more}}}\n"
    )
}

fn web(marker: &str) -> String {
    let family = family("web", 1, &[role("agent", "role = agent", &config(marker))]);
    system_tests::manifest::with_telemetry(&family, "{interval: 1s}")
}

/// The family `web` with three agents.
async fn scene(options: &[&str]) -> Scene {
    let scene = Scene::at(3, options).await;
    scene.apply(
        &[
            plan("fast", &["size: 1", "size: 100%"], "hold"),
            web("first"),
        ]
        .join("---\n"),
    );
    complete(&scene, "web").await;
    scene
}

/// The exit code of a command, and what it printed.
fn run(scene: &Scene, line: &str) -> (i32, String) {
    let output = scene.cli.run(&words(line));
    (output.code, output.stdout + &output.stderr)
}

#[track_caller]
fn expect(scene: &Scene, line: &str, code: i32, text: &str) {
    let found = run(scene, line);
    assert!(
        found.0 == code && found.1.contains(text),
        "{line}: {}\n{}",
        found.0,
        found.1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overlay_completes_despite_a_leak_and_names_it_until_an_exception_covers_it() {
    let receiver = Receiver::start(200).await;
    let scene = scene(&["--webhook-hosts", &receiver.host]).await;
    receiver.add(&scene.cli, "security", &["--events", "policy.violated"]);
    expect(&scene, "leaks", 3, "no overlay counts");
    scene
        .fleet
        .agent(1)
        .follow(Script::new([Behaviour::UnmaskableData]))
        .await;
    let start = format!("rollout start {SENSITIVE} --plan fast --yes --wait");
    scene.apply(&sensitive("mask", ""));
    expect(
        &scene,
        &start,
        9,
        "still leaves 1 agent\n  agent-000001: email in logs",
    );
    expect(&scene, "leaks", 9, "1 leaking, 2 clean");
    expect(
        &scene,
        "leaks -l host.name=agent-000000",
        0,
        "Protected: 1 collector, no match in ",
    );
    expect(
        &scene,
        "compliance",
        9,
        "examined records matched: email in logs",
    );

    let item = receiver.until("security", 200, 1).await[0].json()["data"]["items"][0].take();
    assert_eq!(
        [&item["rule"], &item["cause"], &item["family"]],
        [SENSITIVE, "leaking", "web"]
    );
    expect(
        &scene,
        &format!("audit list --object {SENSITIVE}"),
        0,
        "overlay.leak",
    );
    let metrics = Exposed::at(scene.server.api);
    assert_eq!(
        metrics.value("muster_leak_agents{status=\"leaking\"}"),
        Some(1.0)
    );
    assert!(metrics.value("muster_leak_matched_records{action=\"mask\"}") > Some(0.0));

    // The leak is older than this rollout, so it does not stop the team.
    scene.apply(&web("second"));
    expect(&scene, "rollout start web --plan fast --yes --wait", 0, "");

    let exception = |until| {
        let entry =
            format!("{{selector: host.name = agent-000001, reason: retired, until: {until}}}");
        sensitive("mask", &format!("exceptions: [{entry}]"))
    };
    scene.apply(&exception("2999-01-01"));
    expect(&scene, &start, 0, "");
    expect(&scene, "leaks", 0, "leaking (retired, until 2999-01-01)");
    expect(&scene, "compliance", 0, "1 more with an accepted exception");
    let certificate = format!("rollout certificate {SENSITIVE}");
    expect(
        &scene,
        &certificate,
        0,
        "(accepted exception: retired, until 2999-01-01)",
    );
    scene.apply(&exception("2020-01-01"));
    expect(&scene, &start, 9, "agent-000001");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leak_on_one_member_stops_a_teams_rollout_until_an_operator_accepts_it() {
    let scene = scene(&[]).await;
    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;
    for agent in 0..3 {
        let script = Script::new([Behaviour::UnmaskableData]).bad_when("leaky");
        scene.fleet.agent(agent).follow(script).await;
    }
    scene.apply(&web("leaky"));
    let start = "rollout start web --plan fast --yes --wait";
    expect(&scene, start, 7, "left 1 agent unmasked after the update");
    expect(&scene, "rollout rollback web --reason leak --wait", 0, "");
    // Compliance is about the present, and `leaks` about a period.
    expect(&scene, "compliance", 0, "3 compliant");
    expect(&scene, "leaks", 9, "1 leaked");

    // The first attempt's matches are no baseline for the second.
    eventually(SOON, "counts of the restored config", async || {
        let (_, text) = run(&scene, "leaks --since 1s");
        holds(text.contains("3 clean"), text)
    })
    .await;
    expect(&scene, start, 7, "left 1 agent unmasked after the update");
    run(&scene, "rollout resume web --reason accepted --yes");
    // The first stored match stops the wave, whether or not the other member's is stored yet.
    expect(&scene, "rollout watch web", 7, "wave 2: Check leaks failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_counter_turns_on_telemetry_and_is_hidden_from_policies_and_searches() {
    let scene = three_families().await;
    let rules = "rules: [{require: {pipeline: logs, processor: batch}}, {forbid: {kind: processor, component: filter}}]";
    scene.apply(&format!(
        "apiVersion: muster/v1\nkind: Policy\nmetadata: {{name: p}}\nspec: {{mode: enforce, {rules}}}\n"
    ));
    scene.apply(&sensitive("count", "families: [api, web]"));
    expect(
        &scene,
        &format!("preview {SENSITIVE}"),
        0,
        "it turns on `telemetry` in families api, web",
    );
    // An enforced flow check would hold each wave for its first export.
    let gate = "gate: {checks: [{check: flow, observe: true}]}";
    let [canary, all] = ["1", "100%"].map(|size| format!("size: {size}, {gate}"));
    scene.apply(&plan("observing", &[&canary, &all], "hold"));
    let id = start(&scene, SENSITIVE, "--plan observing");
    // The default interval is a minute, and the certificate waits for the first counts.
    let waits = |it: &Rollout| {
        it.waiting_reasons
            .iter()
            .any(|it| it.message.contains("Waiting for metrics from 4 agents"))
    };
    scene.until(&id, "the wait for counts", waits).await;
    assert_eq!(running(&scene, "MUSTER_METRICS_ENDPOINT"), ["api", "web"]);
    expect(&scene, "leaks", 10, "4 waiting");
    expect(
        &scene,
        "compliance -l role!=spare --rule policy/p",
        0,
        "6 compliant",
    );
    let found = json(&scene, "agents list --has processor:filter");
    assert_eq!(found["agents"].as_array().unwrap().len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exception_lets_a_family_pass_an_enforced_policy_and_stay_out_of_an_overlay() {
    let scene = three_families().await;
    let exceptions =
        |until| format!("exceptions: [{{family: db, reason: retired, until: {until}}}]");
    let policy = |until| {
        format!(
            "apiVersion: muster/v1\nkind: Policy\nmetadata: {{name: p}}\nspec: {{mode: enforce, {}, \
             rules: [{{forbid: {{kind: exporter, component: debug/old}}}}]}}\n",
            exceptions(until)
        )
    };
    scene.apply(&policy("2999-01-01"));
    assert!(refused(&scene, &team("api", &config("old"))).contains("debug/old"));
    scene.apply(&team("db", &config("old")));
    complete(&scene, "db").await;
    expect(&scene, "compliance", 0, "2 more with an accepted exception");
    scene.apply(&policy("2020-01-01"));
    expect(&scene, "compliance", 9, "2 violating");

    // No agent can run this, so the family is blocked. Its exception stands in for --skip.
    scene.apply(&overlay(
        PATTERN,
        &format!(
            "families: [db], minVersion: 9.0.0, {}",
            exceptions("2999-01-01")
        ),
    ));
    let done = complete(&scene, OVERLAY).await;
    assert_eq!(progress(&done, "db").status(), FamilyStatus::Skipped);
    expect(
        &scene,
        &format!("compliance --rule {OVERLAY}"),
        0,
        "retired",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_cannot_hide_the_counts() {
    let scene = scene(&[]).await;
    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;
    let with = |metrics: &str| {
        let telemetry = format!("service: {{telemetry: {{metrics: {metrics}}}, ");
        web("second").replacen("service: {", &telemetry, 1)
    };
    let view = "{level: detailed, views: [{selector: {instrument_name: otelcol_processor_outgoing_items}, \
                stream: {aggregation: {drop: {}}}}]}";
    let error = refused(&scene, &with(view));
    assert!(
        error.contains("views would keep the counts of overlay pii from Muster"),
        "{error}"
    );
    assert!(refused(&scene, &with("{level: none}")).contains("level"));
    scene.apply(&with("{level: detailed}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn going_back_to_counting_is_warned_about_and_is_no_violation() {
    let scene = scene(&[]).await;
    let script = Script::new([Behaviour::SensitiveData]);
    scene.fleet.agent(0).follow(script).await;
    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;
    scene.apply(&sensitive("count", ""));
    let preview = format!("preview {SENSITIVE}");
    expect(&scene, &preview, 0, "it stops masking email");
    complete(&scene, SENSITIVE).await;
    eventually(SOON, "matches", async || {
        let (_, text) = run(&scene, "leaks");
        holds(text.contains("1 matched"), text)
    })
    .await;
    expect(&scene, "compliance", 0, "3 compliant");
}
