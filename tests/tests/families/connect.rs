//! A family that `muster connect` writes: its start without agents, and the later changes of its source.

use serde_json::json;
use system_tests::cli::Cli;
use system_tests::server::Server;

use crate::operations::server::admin_token;

fn resource(endpoint: &str) -> String {
    let config = json!({
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": "0.0.0.0:4318"}}}},
        "exporters": {"otlp_http": {"endpoint": endpoint, "headers": {"api-key": "literal-secret"}}},
        "extensions": {"health_check": {"endpoint": "0.0.0.0:13133"}},
        "service": {
            "extensions": ["health_check"],
            "pipelines": {"logs": {"receivers": ["otlp"], "exporters": ["otlp_http"]}},
        },
    });
    let resource = json!({
        "apiVersion": "opentelemetry.io/v1beta1",
        "kind": "OpenTelemetryCollector",
        "metadata": {"name": "otel", "namespace": "obs", "uid": "1"},
        "spec": {"image": "otel/opentelemetry-collector-k8s:0.158.0", "config": config},
    });
    resource.to_string()
}

fn operator(admin: &Cli, name: &str, role: &[&str]) -> Cli {
    let created = admin.ok(&[&["tokens", "create", name, "--kind=operator"], role].concat());
    admin.with_token(created.trim())
}

#[test]
fn a_teams_family_waits_for_a_freeze_and_a_viewer_can_check_its_source() {
    let server = Server::start(&["--require-tokens"]);
    let admin = server.cli().with_token(&admin_token(&server));
    let team = operator(&admin, "web", &["--role=editor", "--team=web"]);
    let source = server.write("otel.json", &resource("https://first.example"));
    let directory = source.with_file_name("out");
    let [from, dir] = [&source, &directory].map(|it| it.to_str().unwrap());
    let endpoint = "--endpoint=wss://muster:4320/v1/opamp";
    let connect = [
        "connect",
        "-f",
        from,
        "--dir",
        dir,
        "--cluster=prod",
        endpoint,
    ];

    let commands = team.ok(&connect);
    assert!(commands.contains("--label team=web"), "{commands}");
    let family = directory.join("family.yaml");
    team.apply(&family);
    assert!(team.ok(&connect).contains("--without-agents"));

    // Its completion would give the next pods an untested config.
    admin.ok(&["freeze", "set", "sale", "--for=1h", "--reason=sale"]);
    let start = ["rollout", "start", "prod-otel", "--without-agents", "--yes"];
    let frozen = team.run(&[&start[..], &["--wait", "--timeout=3s"]].concat());
    assert_eq!(frozen.code, 7, "{frozen:#?}");
    assert!(team.ok(&["rollout", "get", "prod-otel"]).contains("sale"));
    admin.ok(&["freeze", "end", "sale"]);
    team.ok(&["rollout", "watch", "prod-otel", "--timeout=30s"]);
    assert_eq!(team.ok(&connect), "");

    // The family's own edit is no change of its source, also for a role that sees no secrets.
    let edited = std::fs::read_to_string(&family)
        .unwrap()
        .replace("first.example", "own.example");
    team.apply(&server.write("edited.yaml", &edited));
    let viewer = operator(&admin, "ci", &["--role=viewer"]);
    let check = [
        "families",
        "reimport",
        "prod-otel",
        "--from",
        from,
        "--check",
    ];
    viewer.ok(&check);

    server.write(
        "otel.json",
        &resource("https://first.example").replace("4318", "4319"),
    );
    let stale = viewer.run(&check);
    assert_eq!(stale.code, 9, "{stale:#?}");
    assert!(
        stale.stderr.contains("the source changes receivers.otlp"),
        "{stale:#?}"
    );
}
