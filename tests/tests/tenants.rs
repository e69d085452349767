//! Teams that change their part of a shared collector, over simulated agents. `make truth` checks their records.

use muster_loadtest::{Fleet, FleetConfig};
use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::manifest::{config, plan};
use system_tests::scene::{BROKEN, Scene, rejects};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// The family `shared` and its plans. Each team is granted the namespace of its name.
fn family(teams: &[&str], marker: &str, settings: Value) -> String {
    let mut tenants = json!({"plan": "fast", "every": "1s"});
    tenants["grants"] = Value::from_iter(teams.iter().map(|it| (*it, json!({"namespaces": [it]}))));
    for (key, value) in settings.as_object().unwrap() {
        tenants[key] = value.clone();
    }

    let role = json!({"name": "agent", "selector": "role = agent", "config": config(marker), "tenants": tenants});
    let family = json!({
        "apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "shared", "owner": "platform"},
        "spec": {"telemetry": false, "roles": [role]},
    });
    let plans = [
        plan("fast", &["size: 1", "size: 100%"], ""),
        plan("held", &["size: 1, soak: 1h", "size: 100%"], ""),
    ];
    format!("{}---\n{family}\n", plans.join("---\n"))
}

async fn scene(teams: &[&str], settings: Value) -> Scene {
    let scene = Scene::disliking(3, &[rejects()]).await;
    edit(&scene, &family(teams, "first", settings));
    scene
}

fn edit(scene: &Scene, family: &str) {
    scene.apply(family);
    scene
        .cli
        .ok(&words("rollout start shared --plan fast --yes --wait"));
}

fn drop_text(cli: &Cli, team: &str, text: &str) {
    let line =
        format!("add drop-text --tenant {team} --name {text} --set text={text} --yes --no-wait");
    cli.ok(&words(&line));
}

fn holders(fleet: &Fleet, text: &str) -> usize {
    let agents = fleet.agents().into_iter();
    agents
        .filter(|it| it.effective_config().contains(text))
        .count()
}

async fn until_held(fleet: &Fleet, text: &str, agents: usize) {
    eventually(SOON, text, async || {
        holds(holders(fleet, text) == agents, holders(fleet, text))
    })
    .await;
}

async fn until_state(cli: &Cli, team: &str, state: &str) -> Value {
    eventually(SOON, state, async || {
        let tenant = cli.json(&["tenants", "get", team])["tenant"].take();
        holds(tenant["state"] == format!("TENANT_STATE_{state}"), &tenant).map(|()| tenant)
    })
    .await
}

fn trains(cli: &Cli) -> usize {
    let listed = cli.json(&words("rollout list"));
    let rollouts = listed["rollouts"].as_array().unwrap().iter();
    rollouts.filter(|it| it["tenants"] != json!([])).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hundred_changes_need_two_rollouts_if_one_is_broken() {
    let teams = Vec::from_iter((0..100).map(|it| format!("team{it}")));
    let teams = Vec::from_iter(teams.iter().map(String::as_str));
    let error =
        "invalid configuration: processors::filter/muster.tenant.team7.broken: no".to_owned();
    let scene = Scene::disliking(3, &[muster_loadtest::Behaviour::Rejects { error }]).await;
    edit(&scene, &family(&teams, "first", json!({"every": "15m"})));

    for team in &teams {
        let text = if *team == "team7" { BROKEN } else { team };
        drop_text(&scene.cli, team, text);
    }

    scene.cli.ok(&words("rollout watch tenant/team99"));
    let listed = scene.cli.json(&words("tenants list"));
    let tenants = listed["tenants"].as_array().unwrap().iter();
    let others = Vec::from_iter(tenants.filter(|it| it["state"] != "TENANT_STATE_LIVE"));
    assert!(
        others.len() == 1 && others[0]["name"] == "team7",
        "{others:?}"
    );
    assert!(
        others[0]["summary"]
            .as_str()
            .unwrap()
            .contains("filter/broken: no")
    );
    assert_eq!(trains(&scene.cli), 2);
    assert_eq!(
        (
            holders(&scene.fleet, "team99.team99"),
            holders(&scene.fleet, BROKEN)
        ),
        (3, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_that_names_no_team_is_narrowed_down() {
    let teams = ["a", "b", "c", "d"];
    let scene = scene(&teams, json!({})).await;

    scene
        .cli
        .ok(&words("freeze set wait --for 1h --reason test"));
    for (team, text) in teams.iter().zip(["one", "two", BROKEN, "four"]) {
        drop_text(&scene.cli, team, text);
    }
    scene.cli.ok(&words("freeze end wait"));

    for (team, state) in teams.iter().zip(["LIVE", "LIVE", "FAILED", "LIVE"]) {
        until_state(&scene.cli, team, state).await;
    }
    until_held(&scene.fleet, BROKEN, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_holds_a_change_but_not_an_undo() {
    let scene = scene(&["orders", "pay"], json!({})).await;
    drop_text(&scene.cli, "orders", "noise");
    until_state(&scene.cli, "orders", "LIVE").await;

    scene
        .cli
        .ok(&words("freeze set wait --for 1h --reason test"));
    drop_text(&scene.cli, "pay", "chatter");
    scene
        .cli
        .ok(&words("rollout undo tenant/orders --yes --wait"));

    let pay = until_state(&scene.cli, "pay", "PENDING").await;
    assert!(pay["summary"].as_str().unwrap().contains("freeze"), "{pay}");
    assert_eq!(
        holders(&scene.fleet, "noise") + holders(&scene.fleet, "chatter"),
        0
    );
    scene.cli.ok(&words("freeze end wait"));
    until_held(&scene.fleet, "chatter", 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_takes_a_change_off_its_canary_and_keeps_the_others() {
    let scene = scene(&["orders", "pay"], json!({"plan": "held", "every": "5s"})).await;
    drop_text(&scene.cli, "orders", "noise");
    drop_text(&scene.cli, "pay", "chatter");
    until_held(&scene.fleet, "noise", 1).await;

    scene.cli.ok(&words("rollout undo tenant/orders --yes"));

    until_held(&scene.fleet, "noise", 0).await;
    until_state(&scene.cli, "pay", "ROLLING_OUT").await;
    until_held(&scene.fleet, "chatter", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_does_not_wait_for_another_teams_change() {
    let scene = scene(&["orders", "pay"], json!({})).await;
    drop_text(&scene.cli, "orders", "noise");
    until_state(&scene.cli, "orders", "LIVE").await;
    edit(
        &scene,
        &family(&["orders", "pay"], "second", json!({"plan": "held"})),
    );
    drop_text(&scene.cli, "pay", "chatter");
    until_held(&scene.fleet, "chatter", 1).await;

    scene.cli.ok(&words("rollout undo tenant/orders --yes"));

    until_held(&scene.fleet, "noise", 2).await;
    until_state(&scene.cli, "pay", "ROLLING_OUT").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_live_only_where_a_collector_has_taken_it() {
    let scene = scene(&["orders"], json!({})).await;
    let pin = |name: &str, agents: &str| {
        scene.cli.ok(&words(&format!(
            "pin set {name} --family shared {agents} --for 1h --reason test"
        )))
    };

    pin("all", "-l role=agent");
    drop_text(&scene.cli, "orders", "noise");
    let failed = until_state(&scene.cli, "orders", "FAILED").await;
    assert!(
        failed["summary"].as_str().unwrap().contains("pinned"),
        "{failed}"
    );

    scene.cli.ok(&words("pin remove all"));
    pin("one", &format!("--agent {}", scene.fleet.agent(0).uid()));
    scene
        .cli
        .ok(&words("rollout start tenant/orders --yes --wait"));
    let live = until_state(&scene.cli, "orders", "LIVE").await;
    assert!(
        live["summary"]
            .as_str()
            .unwrap()
            .contains("except on 1 agent"),
        "{live}"
    );
    assert_eq!(holders(&scene.fleet, "noise"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_platforms_changes_and_returns_keep_what_teams_have_live() {
    let scene = scene(&["orders"], json!({})).await;
    edit(&scene, &family(&["orders"], "second", json!({})));
    drop_text(&scene.cli, "orders", "noise");
    until_state(&scene.cli, "orders", "LIVE").await;

    scene
        .cli
        .ok(&words("rollout back shared 1 --plan fast --yes --wait"));
    assert_eq!(
        ["debug/first", "noise"].map(|it| holders(&scene.fleet, it)),
        [3, 3]
    );
    edit(&scene, &family(&["orders"], "third", json!({})));
    assert_eq!(
        ["debug/third", "noise"].map(|it| holders(&scene.fleet, it)),
        [3, 3]
    );
    scene.cli.ok(&words("rollout undo shared --yes --wait"));
    assert_eq!(
        ["debug/first", "noise"].map(|it| holders(&scene.fleet, it)),
        [3, 3]
    );

    edit(&scene, &family(&["pay"], "third", json!({})));
    assert_eq!(holders(&scene.fleet, "noise"), 0);
    let refused = scene.refused(&words("add parse-json --tenant orders --yes"));
    assert!(refused.contains("grant"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_changes_and_sees_only_its_own_tenant() {
    let server = Server::start(&["--require-tokens", "--agent-interval=200ms"]);
    let secret = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(secret.trim());
    let token = |options: &str| {
        admin
            .ok(&words(&format!("tokens create {options}")))
            .trim()
            .to_owned()
    };
    let [orders, pay] = ["orders", "pay"].map(|it| {
        admin.with_token(&token(&format!(
            "{it} --kind operator --role editor --team {it}"
        )))
    });

    let mut agents = FleetConfig::fast(server.http_url(), 2);
    agents.token = Some(token("hosts --accept shared"));
    let fleet = Fleet::start(agents).unwrap();
    fleet.connected(SOON).await.unwrap();
    admin.apply(&server.write(
        "family.yaml",
        &family(&["orders", "pay"], "first", json!({})),
    ));
    admin.ok(&words(
        "rollout start shared --plan fast --without-agents --yes --wait",
    ));

    pay.ok(&words("add drop-text --set text=confidential --yes"));
    until_held(&fleet, "confidential", 2).await;
    orders.ok(&words("add parse-json --yes"));

    let key = server.write("key", &uuid::Uuid::new_v4().to_string());
    orders.ok(&words(&format!(
        "secrets set own --for logs.example --from-file {}",
        key.display()
    )));
    orders.ok(&words(
        "add otlp-backend --set endpoint=https://logs.example --set secret=own --yes",
    ));
    assert_eq!(
        orders.json(&words("secrets get own"))["versions"][0]["connected"],
        2
    );

    let theirs = "{apiVersion: muster/v1, kind: Tenant, metadata: {name: pay}, spec: {family: shared, steps: []}}";
    let theirs = format!("apply -f {}", server.write("theirs.yaml", theirs).display());
    for line in [
        "tenants get pay",
        "add parse-json --tenant pay --yes",
        "rollout undo tenant/pay --yes",
        "tenants delete pay --yes",
        "families get shared",
        &theirs,
    ] {
        assert_ne!(orders.run(&words(line)).code, 0, "{line}");
    }
    for line in [
        "tenants list",
        "tenants get orders",
        "export",
        "rollout list",
        "agents list",
        "audit list",
        "flows --by team",
        "flows",
        "status",
    ] {
        let output = orders.run(&words(line));
        let said = output.stdout + &output.stderr;
        assert!(
            !said.contains("confidential") && !said.contains("pay"),
            "{line}: {said}"
        );
    }

    let agent = fleet.agent(0).uid().to_string();
    let history = admin.ok(&["agents", "history", &agent]);
    assert!(
        history.contains("gained processor transform/json of tenant orders"),
        "{history}"
    );
}
