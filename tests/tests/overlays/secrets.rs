//! A secret's rotation, and restarts in waves.

use muster_loadtest::Behaviour;
use serde_json::json;
use system_tests::scene::BROKEN;

use super::*;

const SECRET: &str = "secret/vendor";

fn using_secret(marker: &str) -> String {
    let exporter =
        "otlphttp: {endpoint: 'https://vendor.example', headers: {x-key: '${secret:vendor}'}}";
    config(marker)
        .replace("exporters: {", &format!("exporters: {{{exporter}, "))
        .replace("exporters: [", "exporters: [otlphttp, ")
}

/// Stores a new version, and returns its value.
fn set(scene: &Scene, start: &str) -> String {
    let value = format!("{start}-{}", uuid::Uuid::new_v4().simple());
    let file = scene.server.write("key", &format!("{value}\n"));
    json(
        scene,
        &format!(
            "secrets set vendor --for vendor.example --from-file {}",
            file.display()
        ),
    );
    value
}

/// Three families of two agents that run the first version, whose value is returned.
async fn scene() -> (Scene, String) {
    let error = "unauthorized".to_owned();
    let scene = Scene::with(
        FAMILIES.map(|it| (it.to_owned(), 2)).into(),
        &[Behaviour::Rejects { error }],
    )
    .await;
    let first = set(&scene, "first");
    let plans = [
        plan("fast", &["size: 1", "size: 100%"], ""),
        plan("held", &["size: 1, soak: 1h", "size: 100%"], "hold"),
    ];
    let families = FAMILIES.map(|name| team(name, &using_secret("first")));
    scene.apply(&[&plans[..], &families].concat().join("---\n"));
    for id in FAMILIES.map(|name| start(&scene, name, "")) {
        scene.state(&id, "completed").await;
    }
    assert_eq!(holders(&scene, &first), 6);
    (scene, first)
}

fn holders(scene: &Scene, text: &str) -> usize {
    let agents = scene.fleet.agents().into_iter();
    agents
        .filter(|it| it.effective_config().contains(text))
        .count()
}

async fn until_held(scene: &Scene, text: &str, agents: usize) {
    eventually(SOON, text, async || {
        holds(holders(scene, text) == agents, holders(scene, text))
    })
    .await;
}

fn pin(scene: &Scene, name: &str, family: &str, options: &str) {
    let agent = scene
        .fleet
        .agents()
        .into_iter()
        .find(|it| it.role() == family)
        .unwrap()
        .uid();
    json(
        scene,
        &format!(
            "pin set {name} --family {family} --agent {agent} --for 1h --reason test {options}"
        ),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_a_pin_and_a_return_keep_the_new_value() {
    let (scene, _) = scene().await;
    scene.apply(
        &FAMILIES
            .map(|name| team(name, &using_secret("second")))
            .join("---\n"),
    );
    for name in FAMILIES {
        complete(&scene, name).await;
    }
    let new = set(&scene, "new");
    complete(&scene, SECRET).await;
    assert_eq!(holders(&scene, &new), 6);

    json(&scene, "rollout back api 1 --plan fast --yes");
    pin(&scene, "old", "db", "--revision 1");
    json(&scene, "rollout undo web --yes");

    until_held(&scene, "debug/first", 5).await;
    assert_eq!(holders(&scene, &new), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_waits_for_neither_a_pin_nor_an_open_rollout() {
    let (scene, _) = scene().await;
    pin(&scene, "kept", "db", "");
    scene.apply(&team("web", &using_secret("second")));
    start(&scene, "web", "--plan held");
    until_held(&scene, "debug/second", 1).await;

    let new = set(&scene, "new");
    complete(&scene, SECRET).await;

    assert_eq!(holders(&scene, &new), 6);
    assert_eq!(json(&scene, "secrets get vendor")["behind_total"], 0);
    json(&scene, "secrets retire vendor 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_is_refused_while_no_agent_could_test_it() {
    let (scene, _) = scene().await;
    for name in FAMILIES {
        json(
            &scene,
            &format!("pin set {name} --family {name} -l role={name} --for 1h --reason test"),
        );
    }
    let new = set(&scene, "new");

    let error = scene.refused(&words("rollout start secret/vendor --plan fast --yes"));
    assert!(error.contains("no canary can test the new key"), "{error}");

    json(&scene, "pin remove web");
    complete(&scene, SECRET).await;
    assert_eq!(holders(&scene, &new), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_value_reaches_one_agent() {
    let (scene, first) = scene().await;
    let before = scene.fleet.offers().len();

    set(&scene, BROKEN);
    let waited = scene.cli.run(&words(
        "rollout start secret/vendor --plan fast --yes --wait",
    ));

    assert_ne!(waited.code, 0, "{waited:#?}");
    until_held(&scene, &first, 6).await;
    let offered = BTreeSet::from_iter(scene.fleet.offers()[before..].iter().map(|it| it.agent));
    assert_eq!(offered.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_an_addon_or_a_variable_for_another_host_is_refused() {
    let (scene, _) = scene().await;
    let config = using_secret("first");
    let role = json!({"name": "agent", "selector": "role = web", "config": config});
    let with = |key: &str, value: Value| {
        let mut role = role.clone();
        role[key] = value;
        json!([role])
    };
    let addon = "exporters: {otlphttp/own: {endpoint: 'https://other.example', headers: {k: '${secret:vendor}'}}}\n\
                 service: {pipelines: {logs/own: {receivers: [otlp], exporters: [otlphttp/own]}}}";
    let rows = json!({"by": "zone", "values": {"a": {"host": "vendor.example"}, "b": {"host": "other.example"}}});

    for mut spec in [
        json!({"roles": with("config", config.replace("vendor.example", "other.example").into())}),
        json!({"roles": with("addons", json!([{"name": "own", "selector": "zone = a", "config": addon}]))}),
        json!({"roles": with("config", config.replace("vendor.example", "${var:host}").into()), "variables": rows}),
    ] {
        spec["precedence"] = 2.into();
        let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "web", "owner": "tests"}, "spec": spec});
        let error = refused(&scene, &family.to_string());
        assert!(
            error.contains("would send secret vendor to other.example"),
            "{error}"
        );
    }
}

/// A file's bytes, and the content of every zstd frame in it.
fn expanded(file: &[u8]) -> String {
    let mut all = file.to_vec();
    for start in (0..file.len()).filter(|it| file[*it..].starts_with(&[0x28, 0xb5, 0x2f, 0xfd])) {
        let mut frame = zstd::Decoder::new(&file[start..]).unwrap().single_frame();
        let _ = std::io::copy(&mut frame, &mut all);
    }
    String::from_utf8_lossy(&all).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retired_value_is_in_no_later_backup() {
    let (scene, first) = scene().await;
    let backed_up = |name: &str, value: &str| {
        let file = scene.server.data.with_file_name(name);
        scene.cli.ok(&["backup", file.to_str().unwrap()]);
        expanded(&std::fs::read(file).unwrap()).contains(value)
    };
    let new = set(&scene, "new");
    assert!(
        scene
            .refused(&words("secrets retire vendor 1"))
            .contains("family api")
    );
    complete(&scene, SECRET).await;
    assert!(backed_up("before", &first));

    json(&scene, "secrets retire vendor 1");

    assert_eq!(
        [backed_up("after", &first), backed_up("again", &new)],
        [false, true]
    );
    assert!(
        scene
            .refused(&words("rollout back secret/vendor 1 --yes"))
            .contains("retired")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn no_hash_depends_on_the_value() {
    let (scene, first) = scene().await;
    let again = format!(
        "secrets set vendor --from-file {}",
        scene.server.write("same", &first).display()
    );
    assert!(scene.refused(&words(&again)).contains("current version"));
    set(&scene, "other");
    complete(&scene, SECRET).await;

    json(&scene, &again);

    let versions = json(&scene, "secrets get vendor")["versions"].take();
    assert_ne!(versions[0]["hash"], versions[2]["hash"]);
    let before = scene.fleet.offers().len();
    complete(&scene, SECRET).await;
    let offers = scene.fleet.offers();
    let (earlier, later) = offers.split_at(before);
    assert!(
        later.len() == 6
            && later
                .iter()
                .all(|new| earlier.iter().all(|old| old.hash != new.hash))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_takes_one_agent_first_and_certifies_no_more_than_a_restart() {
    let (scene, _) = scene().await;
    let restarts = || {
        let events = json(&scene, "audit list --action restart.send")["entries"].take();
        events.as_array().map_or(0, Vec::len)
    };

    let held = json(&scene, "agents restart -l role=web --plan held --yes")["rollouts"][0].take();
    let converged = |it: &Rollout| it.total.is_some_and(|it| it.converged == 1);
    scene
        .until(held.as_str().unwrap(), "the canary", converged)
        .await;
    assert_eq!(restarts(), 1);

    scene.cli.ok(&words(
        "agents restart -l role=web --plan fast --yes --wait",
    ));
    assert_eq!(restarts(), 3);
    let caveats = json(&scene, "rollout certificate web")["statement"]["caveats"].to_string();
    assert!(caveats.contains("certifies only the restart"), "{caveats}");
}
