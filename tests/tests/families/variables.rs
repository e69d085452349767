//! One family for several sites, through the CLI.

use serde_json::{Value, json};
use system_tests::scene::{Scene, plans};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

const CONFIG: &str = "
receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
exporters: {otlp: {endpoint: '${var:host}:4317'}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp]}}}
";

/// Agents 0 and 1 are in site a, 2 is in b, and 3 is in a site without a row.
async fn scene() -> Scene {
    let sites = [("a", 2), ("b", 1), ("c", 1)];
    let scene = Scene::with(
        sites.map(|(site, agents)| (site.to_owned(), agents)).into(),
        &[],
    )
    .await;
    scene.apply(&plans().join("---\n"));
    store(&scene, "a1", "b1");
    scene.complete("edge").await;
    scene
}

/// The values file is as Excel saves "CSV UTF-8" in Germany.
fn store(scene: &Scene, a: &str, b: &str) {
    let rows = format!(
        "\u{feff}Standort;host;Stadt\r\na;{a}.example.com;Köln\r\nb;{b}.example.com;\r\n;;\r\n"
    );
    scene.server.write("sites.csv", &rows);
    let spec = json!({
        "precedence": 1, "telemetry": false,
        "variables": {"by": "role", "valuesFile": "sites.csv"},
        "roles": [{"name": "agent", "selector": "role", "config": CONFIG}],
    });
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
    scene.apply(&family.to_string());
}

fn in_site(scene: &Scene, site: &str) -> Vec<usize> {
    let agents = scene
        .fleet
        .agents()
        .into_iter()
        .filter(|it| it.role() == site);
    agents.map(|it| it.index()).collect()
}

async fn until_runs(scene: &Scene, agents: &[usize], text: &str) {
    eventually(SOON, text, async || {
        let configs = Vec::from_iter(
            agents
                .iter()
                .map(|it| scene.fleet.agent(*it).effective_config()),
        );
        holds(configs.iter().all(|it| it.contains(text)), configs)
    })
    .await;
}

fn changed_groups(preview: &Value) -> Vec<&Value> {
    let groups = preview["groups"].as_array().unwrap().iter();
    groups.filter(|it| it["unchanged"] == false).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_row_reaches_only_its_agents_and_a_rollback_restores_them() {
    let scene = scene().await;
    let [a, b, c] = ["a", "b", "c"].map(|site| in_site(&scene, site));
    until_runs(&scene, &a, "a1.example.com:4317").await;
    until_runs(&scene, &b, "b1.example.com:4317").await;

    store(&scene, "a2", "b1");
    let preview = scene.cli.json(&["preview", "edge"]);
    let [group] = changed_groups(&preview)[..] else {
        panic!("{preview}")
    };
    assert_eq!(
        (&group["agents"], &group["row_examples"]),
        (&json!(2), &json!(["a"]))
    );
    let diff = group["changes"].to_string();
    assert!(
        diff.contains("a1.example.com") && diff.contains("a2.example.com"),
        "{diff}"
    );
    assert_eq!(preview["effects"][0]["agents"], 2, "{preview}");
    let left_out = &preview["left_out"][0];
    assert_eq!(
        left_out["why"],
        "the variables have no row for its `role`, and no default"
    );
    assert_eq!(
        left_out["examples"][0],
        scene.fleet.agent(c[0]).uid().to_string()
    );

    let id = scene.start("canary").await;
    scene
        .until(&id, "the canary", |it| {
            it.total.as_ref().is_some_and(|it| it.converged == 1)
        })
        .await;
    scene
        .cli
        .ok(&["rollout", "rollback", &id, "--reason", "test", "--yes"]);
    scene.state(&id, "rolled back").await;
    until_runs(&scene, &a, "a1.example.com").await;
    let offers = |agent: usize| scene.fleet.agent(agent).offers().len();
    assert_eq!(
        [offers(a[0]) + offers(a[1]), offers(b[0]), offers(c[0])],
        [4, 1, 0]
    );

    store(&scene, "a3", "b3");
    let preview = scene.cli.json(&["preview", "edge"]);
    let [group] = changed_groups(&preview)[..] else {
        panic!("{preview}")
    };
    assert_eq!((&group["agents"], &group["rows"]), (&json!(3), &json!(2)));
    assert!(
        group["changes"].to_string().contains("${var:host}"),
        "{group}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_key_waits_for_an_operator() {
    let scene = scene().await;
    let moved = in_site(&scene, "a")[0];
    let uid = scene.fleet.agent(moved).uid().to_string();
    scene.cli.ok(&["agents", "label", &uid, "role=b"]);
    scene.nobody_is_offered_anything().await;
    let detail = scene.api.agent(&uid).await;
    assert!(
        (detail.delivered.iter()).any(|it| it.body.contains("a1.example.com")),
        "{detail:?}"
    );
    let conditions = detail.agent.unwrap().conditions;
    assert_eq!(
        conditions,
        ["owner changing: claimed by edge/agent, row `b`"]
    );
    let preview = scene.cli.ok(&["preview", "edge"]);
    assert!(preview.contains("its `role` has changed"), "{preview}");

    scene.cli.ok(&["agents", "owner", &uid, "--accept"]);
    until_runs(&scene, &[moved], "b1.example.com").await;
    scene.cli.ok(&["agents", "label", &uid, "role-"]);
    scene.nobody_is_offered_anything().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn overlays_compliance_and_certificates_cover_every_row() {
    let scene = scene().await;
    let certificate = scene.server.write("proof.json", "");
    scene.cli.ok(&[
        "rollout",
        "certificate",
        "edge",
        "--json",
        certificate.to_str().unwrap(),
    ]);
    let certificate = std::fs::read_to_string(certificate).unwrap();
    let offer = scene
        .fleet
        .agent(in_site(&scene, "b")[0])
        .offers()
        .remove(0);
    let hash = String::from_iter(offer.hash.iter().map(|byte| format!("{byte:02x}")));
    assert_eq!(
        certificate.matches(&hash).count(),
        2,
        "in the role's rows and the agent's line"
    );

    scene.apply(
        "{apiVersion: muster/v1, kind: Overlay, metadata: {name: all}, \
         spec: {config: 'processors: {batch/all: {}}', insert: [{processor: batch/all}]}}",
    );
    scene.cli.ok(&[
        "rollout",
        "start",
        "overlay/all",
        "--plan",
        "quick",
        "--yes",
        "--wait",
    ]);
    for site in ["a", "b"] {
        until_runs(&scene, &in_site(&scene, site), "batch/all").await;
        until_runs(
            &scene,
            &in_site(&scene, site),
            &format!("{site}1.example.com"),
        )
        .await;
    }

    scene.apply(
        "{apiVersion: muster/v1, kind: Policy, metadata: {name: only-a}, \
         spec: {mode: enforce, destinations: [a1.example.com]}}",
    );
    let compliance = scene.cli.run(&["compliance"]);
    assert!(
        compliance.code == 9 && compliance.stdout.contains("b1.example.com"),
        "{compliance:#?}"
    );
    let preview = scene.cli.run(&["preview", "edge", "-o", "json"]);
    assert!(preview.stdout.contains("(in row `b`)"), "{preview:#?}");
}

#[test]
fn a_viewer_sees_no_secret_of_a_row_and_an_export_applies_unchanged() {
    let server = Server::start(&["--require-tokens"]);
    let admin = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(admin.trim());
    let create = [
        "tokens", "create", "v", "--kind", "operator", "--role", "viewer",
    ];
    let viewer = admin.with_token(admin.ok(&create).trim());
    let secret = format!("hush{}", server.pid());
    let config = CONFIG.replace(
        "endpoint: '${var:host}:4317'",
        "endpoint: 'x:1', headers: {Authorization: '${var:who}'}",
    );
    for edition in 1..=2 {
        let spec = json!({
            "precedence": 1, "telemetry": false,
            "variables": {"by": "site", "values": {"007": {"who": format!("{secret}-{edition}")}}},
            "roles": [{"name": "agent", "selector": "role", "config": config}],
        });
        let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
        admin.apply(&server.write("edge.yaml", &family.to_string()));
    }
    for command in [
        "families get edge -o json",
        "families export edge",
        "families diff edge --from 1 --to 2 -o json",
        "preview edge -o json",
        "audit list -o json",
    ] {
        let output = viewer.run(&Vec::from_iter(command.split(' ')));
        assert!(
            output.stdout.contains("REDACTED") && !output.stdout.contains(&secret),
            "{command}: {output:#?}"
        );
    }
    let preview = admin.ok(&["preview", "edge", "-o", "json"]);
    assert!(
        preview.contains("no agent would get row `007`"),
        "{preview}"
    );

    let exported = admin.ok(&["families", "export", "edge"]);
    let applied = admin.apply(&server.write("exported.yaml", &exported));
    assert!(
        exported.contains(&secret) && applied.to_string().contains("unchanged"),
        "{applied}"
    );
}

/// Two agents labelled `site=a`, and a family with a row for that label. Nothing is rolled out yet.
async fn labelled_scene() -> Scene {
    let scene = Scene::of(2).await;
    let variables = json!({"by": "label:site", "values": {"a": {"host": "a"}}, "default": {"host": "elsewhere"}});
    let spec = json!({"precedence": 1, "telemetry": false, "variables": variables, "roles": [{"name": "agent", "selector": "role", "config": CONFIG}]});
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
    scene
        .cli
        .ok(&["agents", "label", "-l", "role = agent", "site=a", "--yes"]);
    scene.apply(&format!("{family}\n---\n{}", plans().join("---\n")));
    scene
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_inherits_its_row_from_an_agent_that_left_before_the_first_rollout() {
    let scene = labelled_scene().await;
    scene.fleet.agent(1).stop().await;
    scene.complete("edge").await;

    let successor = scene.fleet.spawn_pod("agent", Some(1));
    until_runs(&scene, &[successor], "a:4317").await;
    assert_eq!(scene.fleet.agent(successor).offers().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_gets_the_row_of_the_label_that_it_inherits() {
    let scene = labelled_scene().await;
    scene.complete("edge").await;

    scene.fleet.agent(1).stop().await;
    let successor = scene.fleet.spawn_pod("agent", Some(1));
    until_runs(&scene, &[successor], "a:4317").await;
    assert_eq!(scene.fleet.agent(successor).offers().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_is_keyed_by_the_wrong_column_does_not_start() {
    let scene = scene().await;
    scene
        .server
        .write("sites.csv", "region,site,host\neu,a,a2\nus,b,b2\n");
    let store = |key_column: &str| {
        let variables = json!({"by": "role", "valuesFile": "sites.csv", "keyColumn": key_column, "default": {"host": "d"}});
        let spec = json!({"precedence": 1, "telemetry": false, "variables": variables, "roles": [{"name": "agent", "selector": "role", "config": CONFIG}]});
        let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec});
        scene.apply(&family.to_string());
    };
    store("region");
    let error = scene.refused(&["rollout", "start", "edge", "--yes"]);
    assert!(
        error.contains("set spec.variables.keyColumn to site"),
        "{error}"
    );
    store("site");
    scene.complete("edge").await;
    until_runs(&scene, &in_site(&scene, "b"), "b2:4317").await;
}
