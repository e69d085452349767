//! What `apply`, diffs, previews and the audit log say about a manifest.

use system_tests::api::Api;
use system_tests::manifest::{config, plan};
use system_tests::scene::Scene;
use system_tests::server::Server;

use super::edge;

const POLICY: &str = "policies: [{require: {pipeline: logs, processor: batch}}]";

fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in:\n{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_that_only_drops_safeguards_says_so_everywhere() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let apply = |spec: &[&str]| cli.apply(&server.write("edge.yaml", &edge(&config("one"), spec)));
    apply(&["approvals: 2", "telemetry: true", POLICY]);
    let applied = apply(&["approvals: 0", "telemetry: {mayDrop: 100%}"]);
    let warnings = [
        "contain the batch processor",
        "approvals drop from 2 to 0",
        "mayDrop rises for role agent",
    ];
    let changes = [
        "approvals: 2 → 0",
        "policies[0]",
        "telemetry: true → {mayDrop: \"100%\"}",
    ];
    assert_has(&applied["results"][0]["findings"].to_string(), &warnings);

    let diff = ["families", "diff", "edge", "--from", "1", "--to", "2"];
    let audit = Api::new(server.api).audit("family/edge").await;
    for text in [
        &cli.ok(&diff),
        &cli.ok(&["preview", "edge"]),
        &audit[0].detail,
    ] {
        assert_has(text, &warnings);
        assert_has(text, &changes);
        assert!(!text.contains("no difference"), "{text}");
    }
    let listed = cli.json(&diff)["setting_changes"].clone();
    assert_eq!(listed.as_array().unwrap().len(), 3, "{listed}");
    assert_eq!(
        (&listed[0]["before"], &listed[0]["after"]),
        (&"2".into(), &"0".into())
    );
    assert_eq!(cli.json(&["preview", "edge"])["setting_changes"], listed);
    let same = cli.ok(&["families", "diff", "edge", "--from", "2", "--to", "2"]);
    assert_eq!(same, "r2 → r2\nno difference\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_compares_settings_with_the_stable_revision() {
    let scene = Scene::of(2).await;
    scene.store("one").await;
    scene.apply(&edge(&config("one"), &[POLICY]));
    scene.complete("edge").await;
    scene.apply(&edge(&config("one"), &[]));
    scene.apply(&edge(&config("one"), &["drift: re-offer"]));
    let preview = scene.cli.ok(&["preview", "edge"]);
    assert_has(
        &preview,
        &[
            "Settings, compared with r2",
            "processor\" is removed",
            "drift: report → re-offer",
        ],
    );
}

#[test]
fn a_viewer_sees_that_a_secret_or_a_baseline_changed_but_not_the_secret() {
    let server = Server::start(&["--require-tokens"]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let cli = server.cli().with_token(token.trim());
    let secrets = [(); 3].map(|()| uuid::Uuid::now_v7().simple().to_string());
    let with = |secret: &str| {
        config("one").replace("debug/one: {}", &format!("debug/one: {{token: t{secret}}}"))
    };
    let baseline = format!("    baseline: {}", serde_json::json!(with(&secrets[2])));
    for (secret, spec) in [
        (&secrets[0], vec![]),
        (&secrets[1], vec![]),
        (&secrets[1], vec![baseline.as_str()]),
    ] {
        cli.apply(&server.write("edge.yaml", &edge(&with(secret), &spec)));
    }
    let token = cli.ok(&[
        "tokens", "create", "viewer", "--kind", "operator", "--role", "viewer",
    ]);
    let viewer = cli.with_token(token.trim());
    for (from, to, expected) in [
        ("1", "2", "~ roles.agent.config: "),
        ("2", "3", "+--- baseline collector.yaml"),
    ] {
        let diff = viewer.ok(&["families", "diff", "edge", "--from", from, "--to", to]);
        assert_has(&diff, &[expected]);
        assert!(
            secrets.iter().all(|secret| !diff.contains(secret)),
            "{diff}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_says_what_changed_in_a_plan_and_in_the_budget() {
    let server = Server::start(&[]);
    for (wave, size) in [
        (
            "size: 1, soak: 5m, gate: {checks: [converged, {person: sre}]}",
            "10%",
        ),
        ("size: 1, soak: 1s, gate: {checks: [converged]}", "20%"),
    ] {
        let budget = format!(
            "---\n{{apiVersion: muster/v1, kind: Budget, metadata: {{name: fleet}}, spec: {{size: {size}}}}}\n"
        );
        let manifests = plan("careful", &[wave, "size: 100%"], "") + &budget;
        server.cli().apply(&server.write("plan.yaml", &manifests));
    }
    let api = Api::new(server.api);
    let changes = [
        "warning: check",
        "waves[0].soak: \"5m\" → \"1s\"",
        "{person: sre}",
    ];
    assert_has(&api.audit("plan/careful").await[0].detail, &changes);
    assert_has(
        &api.audit("budget/fleet").await[0].detail,
        &["size: \"10%\" → \"20%\""],
    );
}

#[test]
fn a_config_with_its_own_instance_id_is_a_warning_with_telemetry_on() {
    let server = Server::start(&[]);
    let cli = server.cli();
    for resource in [
        "{service.instance.id: '${env:POD}'}",
        "{attributes: [{name: service.instance.id, value: a}]}",
    ] {
        let config = config("one").replace(
            "service: {",
            &format!("service: {{telemetry: {{resource: {resource}}}, "),
        );
        for (telemetry, warnings) in [("telemetry: false", 0), ("telemetry: true", 1)] {
            let applied = cli.apply(&server.write("edge.yaml", &edge(&config, &[telemetry])));
            for said in [applied.to_string(), cli.ok(&["preview", "edge"])] {
                assert_eq!(
                    said.matches("replaces the agent's uid").count(),
                    warnings,
                    "{said}"
                );
            }
        }
    }
}

#[test]
fn an_error_in_a_config_file_names_that_file() {
    let server = Server::start(&[]);
    server.write("good.yaml", &config("one"));
    server.write("two.yaml", "a: [1\n");
    for (files, expected) in [
        ("configFile: two.yaml", "config `two.yaml`"),
        (
            "configFile: good.yaml, baselineFile: two.yaml",
            "baseline `two.yaml`",
        ),
    ] {
        let manifest = format!(
            "{{apiVersion: muster/v1, kind: Family, metadata: {{name: edge}}, spec: {{precedence: 1, roles: [{{name: a, selector: x, {files}}}]}}}}"
        );
        let path = server.write("edge.yaml", &manifest);
        let refused = server.cli().run(&["apply", "-f", path.to_str().unwrap()]);
        assert_has(&refused.stderr, &[expected]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_revision_exits_with_3_and_a_rollback_accepts_yes() {
    let scene = Scene::of(2).await;
    scene.stable("one").await;
    for command in [
        "rollout back edge 9 --yes",
        "rollout start edge --revision 9 --yes",
        "preview edge --revision 9 --back",
        "families diff edge --from 9",
        "families diff edge --to 9",
        "pin set p --family edge -l role=agent --revision 9 --for 1h --reason x",
    ] {
        let output = scene.cli.run(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, 3, "{command}: {output:#?}");
    }
    let hash = scene.store("two").await;
    let id = scene.start("canary").await;
    scene.until_offered(&hash, 1).await;
    scene.cli.ok(&["rollout", "rollback", "edge", "--yes"]);
    scene.state(&id, "rolled back").await;
}
