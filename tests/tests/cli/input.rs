//! Input as people write it, and input that is very large.

use std::process::Command;

use axum::http::{HeaderMap, StatusCode};
use proto::api::{ApplyRequest, Manifest};
use serde_json::json;
use system_tests::api::Api;
use system_tests::cli::Cli;
use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::Scene;
use system_tests::server::{Server, binary, free_address};

fn write(server: &Server, name: &str, text: &str) -> String {
    server.write(name, text).display().to_string()
}

fn numbered(number: i64, config: &str) -> String {
    family(
        &format!("f{number}"),
        number,
        &[role("agent", "role = agent", config)],
    )
}

async fn serve(router: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn long_errors_keep_their_code_and_the_cli_prints_them_whole() {
    let server = Server::start(&[]);
    let (cli, mut api) = (server.cli(), Api::new(server.api));
    let yaml: String = (0..200)
        .map(|n| numbered(n, "a: 1") + "  approval: 1\n---\n")
        .collect();
    let refused = cli.run(&["apply", "-f", &write(&server, "typos.yaml", &yaml)]);
    assert_eq!(
        (refused.code, refused.stderr.matches("`approval`").count()),
        (1, 200)
    );
    let manifests = vec![Manifest {
        yaml,
        ..Manifest::default()
    }];
    let status = api
        .families
        .apply(ApplyRequest {
            manifests,
            ..ApplyRequest::default()
        })
        .await
        .unwrap_err();
    assert_eq!(status.code(), tonic::Code::InvalidArgument);
    assert!(status.message().ends_with(" more"), "{status}");

    let long = "x".repeat(100_000);
    assert_eq!(cli.run(&["agents", "list", "-l", &long]).code, 1);
    assert_eq!(cli.run(&["families", "get", &long]).code, 3);

    cli.ok(&[
        "apply",
        "--source",
        "git",
        "-f",
        &write(&server, "f.yaml", &numbered(1, &config("a"))),
    ]);
    let edited = numbered(1, &(config("a") + &"# added by hand\n".repeat(2_000)));
    let refused = cli.run(&["apply", "-f", &write(&server, "f.yaml", &edited)]);
    assert_eq!(
        (
            refused.code,
            refused.stderr.matches("\n+# added by hand").count()
        ),
        (4, 2_000)
    );
}

#[test]
fn a_dry_run_refuses_what_is_too_large_to_store() {
    let server = Server::start(&[]);
    let files: Vec<String> = (0..6)
        .map(|n| {
            let padded = system_tests::manifest::padded_config(n as usize);
            format!(
                "-f{}",
                write(&server, &format!("{n}.yaml"), &numbered(n, &padded))
            )
        })
        .collect();
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    let refused = server
        .cli()
        .run(&[&["apply", "--dry-run"], &files[..]].concat());
    assert!(
        refused.code == 1 && refused.stderr.contains("too large for one apply"),
        "{refused:?}"
    );
}

#[test]
fn a_diff_of_50_000_changed_lines_finishes() {
    let server = Server::start(&[]);
    for mark in ["a", "b"] {
        let lines: String = (0..50_000).map(|n| format!("#{mark}{n}\n")).collect();
        server
            .cli()
            .apply(&server.write("f.yaml", &numbered(1, &(config("a") + &lines))));
    }
    let diff = server.cli().ok(&["families", "diff", "f1", "--from", "1"]);
    assert_eq!(
        ["\n-#a", "\n+#b"].map(|start| diff.matches(start).count()),
        [50_000; 2]
    );
}

#[test]
fn a_directory_is_read_as_people_keep_it() {
    let server = Server::start(&[]);
    let (cli, directory) = (server.cli(), tempfile::tempdir().unwrap());
    let put = |name: &str, text: &str| std::fs::write(directory.path().join(name), text).unwrap();
    let web = json!({
        "apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "web", "labels": {"team": "a"}},
        "spec": {"precedence": "10", "roles": [{"name": "agent", "selector": "{env='prod'}", "configFile": "agent.yaml"}]},
    });
    put("web.json", &web.to_string());
    put("agent.yaml", &config("a"));
    put(
        "P.YAML",
        &plan(
            "p",
            &[
                "size: 1.0, soak: 0",
                "size: '10', soak: 1.5h",
                "size: 10%, soak: 1w",
            ],
            "",
        ),
    );
    put("kustomization.yaml", "resources: [web.json]");
    put("later.yaml", "# not yet\n");
    let apply = ["apply", "-f", directory.path().to_str().unwrap()];
    let applied = cli.run(&apply);
    assert_eq!(
        (applied.code, applied.stderr.matches("skipped ").count()),
        (0, 2),
        "{applied:?}"
    );
    let shown = cli.ok(&["plans", "get", "p"]);
    for wave in [
        "1: 1 soak 0s",
        "2: 10 soak 90m",
        "3: 10% soak 168h",
        "4: all remaining agents",
    ] {
        assert!(shown.contains(wave), "{shown}");
    }

    put(
        "agent.yaml",
        &(config("a") + "extensions:\n  zpages:\n    expvar:\n      enabled:\u{a0}true\n"),
    );
    assert!(
        cli.ok(&[&apply[..], &["--dry-run"]].concat())
            .contains("line 8 has a no-break space")
    );

    put("agent.yaml", &config("a").replace('\n', "\r\n"));
    assert!(cli.ok(&apply).contains("only line endings differ"));
    let diff = cli.ok(&["families", "diff", "web", "--from", "1"]);
    assert!(
        diff.contains("only line endings differ: LF → CRLF") && !diff.contains("@@"),
        "{diff}"
    );

    put(
        "P.YAML",
        &plan(
            "p",
            &["size: 1, gate: {checks: [{promql: 'sum(up < 1'}]}"],
            "",
        ),
    );
    let refused = cli.run(&apply);
    assert!(
        refused.code == 1 && refused.stderr.contains("invalid PromQL"),
        "{refused:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_label_term_selects_only_what_the_control_plane_has_set() {
    let scene = Scene::of(3).await;
    let uid = scene.fleet.agent(0).uid().to_string();
    scene
        .cli
        .ok(&["agents", "label", &uid, "role=agent", "app.version=1.2.0"]);
    for (selector, count) in [
        ("role = ag*", 3),
        ("label:role = ag*", 1),
        ("app.version = v1.2", 1),
        ("app.version != v1.2.0", 2),
    ] {
        assert_eq!(scene.api.list(selector).await.len(), count, "{selector}");
    }
    scene.store_roles(&[role("agent", "label:role =~ 'agent|edge'", &config("a"))]);
    scene.complete("edge").await;
    scene.several_polls().await;
    assert_eq!(
        scene.offered(&scene.api.delivery_hash("edge", "agent").await),
        [0]
    );
    let by_column = scene
        .cli
        .run(&["agents", "list", "-l", "link=connected", "-o", "json"]);
    assert!(by_column.stderr.contains("--state"), "{by_column:?}");
}

#[test]
fn machine_output_escapes_terminal_controls() {
    let server = Server::start(&[]);
    let note = "a\u{202e}b\u{9b}c";
    server.cli().ok(&[
        "apply",
        "--note",
        note,
        "-f",
        &write(&server, "f.yaml", &numbered(1, &config("a"))),
    ]);
    for format in ["json", "yaml"] {
        let text = server.cli().ok(&["families", "get", "f1", "-o", format]);
        assert!(!text.contains(['\u{202e}', '\u{9b}']), "{text:?}");
        let read = proto::yaml::parse(&text).unwrap();
        assert_eq!(
            read.as_map().unwrap()["revision"].as_map().unwrap()["note"].as_str(),
            Some(note)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_and_webhooks_each_get_their_own_credentials() {
    let token = uuid::Uuid::new_v4().to_string();
    let requiring = |expected: [Option<String>; 2], body: serde_json::Value| {
        axum::routing::any(move |headers: HeaderMap| async move {
            let sent = ["x-scope-orgid", "authorization"]
                .map(|name| Some(headers.get(name)?.to_str().ok()?.to_owned()));
            (sent == expected)
                .then(|| body.to_string())
                .ok_or(StatusCode::UNAUTHORIZED)
        })
    };
    let one = json!({"status": "success", "data": {"resultType": "scalar", "result": [1, "1"]}});
    let router = axum::Router::new()
        .route(
            "/api/v1/query",
            requiring(
                [Some("metrics".into()), Some(format!("Bearer {token}"))],
                one,
            ),
        )
        .route(
            "/hook",
            requiring([Some("hooks".into()), None], json!({"answer": "pass"})),
        );
    let (url, home) = (serve(router).await, tempfile::tempdir().unwrap());
    let file = |option: &str, text: &str| {
        std::fs::write(home.path().join(option), format!("{text}\n")).unwrap();
        format!("--{option}={}/{option}", home.path().display())
    };
    let options = [
        "--webhook-hosts=127.0.0.1",
        &format!("--prometheus={url}"),
        &file("prometheus-token-file", &token),
        &file("prometheus-headers-file", "X-Scope-OrgID: metrics"),
        &file("webhook-headers-file", "X-Scope-OrgID: hooks"),
    ];
    let scene = Scene::at(2, &options).await;
    scene.store("one").await;
    scene.apply(&plan(
        "p",
        &[&format!(
            "size: 1, gate: {{checks: [{{promql: up == 1}}, {{webhook: '{url}/hook'}}]}}"
        )],
        "",
    ));
    scene.state(&scene.start("p").await, "completed").await;
}

#[test]
fn an_empty_prometheus_variable_is_unset_and_a_password_is_not_printed() {
    let home = tempfile::tempdir().unwrap();
    let password = uuid::Uuid::new_v4().to_string();
    for (url, expected) in [
        (String::new(), "cannot read missing.pem"),
        (
            format!("http://u:{password}@127.0.0.1"),
            "--prometheus-headers-file",
        ),
    ] {
        let mut serve = Command::new(binary());
        serve.args(["serve", "--data-dir=data", "--webhook-ca-file=missing.pem"]);
        let output = serve
            .current_dir(&home)
            .env("MUSTER_PROMETHEUS", url)
            .output()
            .unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(
            error.contains(expected) && !error.contains(&password),
            "{error}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_without_its_server_is_unavailable() {
    let url = serve(
        axum::Router::new()
            .fallback(async || (StatusCode::BAD_GATEWAY, "<html>Bad Gateway</html>")),
    )
    .await;
    let failed = Cli::new(url).run(&["plans", "list"]);
    assert!(
        failed.code == 5 && failed.stderr.contains("unavailable (HTTP 502)"),
        "{failed:?}"
    );
}

#[test]
fn cluster_status_waits_for_a_server_to_start() {
    let absent = Cli::new(format!("http://{}", free_address()));
    assert_eq!(absent.run(&["cluster", "status", "--wait", "0.5s"]).code, 5);
    let mut server = Server::start(&[]);
    server.kill();
    let cli = server.cli();
    let waiting = std::thread::spawn(move || cli.ok(&["cluster", "status", "--wait", "20s"]));
    server.again();
    assert!(waiting.join().unwrap().contains("is healthy"));
}
