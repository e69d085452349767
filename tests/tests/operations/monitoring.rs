//! What a server shows of itself: formats, latencies, governance, and the addresses of clients behind proxies.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use system_tests::manifest::{config, family, plan, role};
use system_tests::metrics::Exposed;
use system_tests::otlp::Receiver;
use system_tests::raw::{Http, Script, Ws};
use system_tests::scene::Scene;
use system_tests::server::{Server, serve_that_refuses};
use system_tests::wait::{SOON, eventually, holds};

/// The whole response, with its headers.
fn get_with(address: SocketAddr, path: &str, header: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n{header}\r\n");
    write!(stream, "{request}Connection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

async fn until_exposed(server: &Server, expected: &[(&str, f64)]) {
    eventually(SOON, "the metrics", async || {
        let exposed = Exposed::at(server.api);
        let seen: Vec<_> = expected.iter().map(|e| (e, exposed.value(e.0))).collect();
        holds(seen.iter().all(|(e, seen)| Some(e.1) == *seen), seen)
    })
    .await;
}

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[test]
fn the_format_of_metrics_follows_accept() {
    let server = Server::start(&[]);
    let prometheus =
        "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
    for (accept, is_open_metrics) in [
        (prometheus, true),
        ("*/*", false),
        ("text/plain", false),
        ("application/openmetrics-text; q=0.2, text/plain", false),
        ("application/openmetrics-text;q=0", false),
    ] {
        let response = get_with(server.api, "/metrics", &format!("Accept: {accept}"));
        let (kind, counter) = match is_open_metrics {
            true => ("application/openmetrics-text", "muster_log_syncs"),
            false => ("text/plain; version=0.0.4", "muster_log_syncs_total"),
        };
        assert!(response.contains(&format!("content-type: {kind}")));
        assert!(response.contains(&format!("# TYPE {counter} counter\n")));
        assert_eq!(response.ends_with("# EOF\n"), is_open_metrics, "{accept}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_and_reports_are_timed_and_idle_check_ins_are_not() {
    let server = Server::start(&[]);
    let (mut http, mut agent) = (Http::connect(server.opamp).await, Script::new("a"));
    http.ask(&agent.full()).await;
    for _ in 0..20 {
        http.ask(&agent.bare()).await;
    }
    server.cli().ok(&words("tokens create a"));
    assert_eq!(server.cli().run(&words("agents get missing")).code, 3);
    get_with(server.api, "/muster.v1.Made/Up", "Accept: */*");
    eventually(SOON, "a reconcile pass", async || {
        let name = "muster_controller_reconcile_duration_seconds_count";
        holds(Exposed::at(server.api).total(name) > 0.0, name)
    })
    .await;

    let exposed = Exposed::at(server.api);
    let value = |series: &str| exposed.value(series).expect(series);
    let reports = value("muster_gateway_report_duration_seconds_count");
    assert!((1.0..5.0).contains(&reports), "{reports}");
    assert!(value(r#"muster_gateway_check_ins_total{path="memory"}"#) > 15.0);
    for series in [
        r#"muster_api_requests_total{method="CreateToken",code="OK"}"#,
        r#"muster_api_requests_total{method="GetAgent",code="NOT_FOUND"}"#,
        r#"muster_api_request_duration_seconds_count{method="CreateToken"}"#,
        r#"muster_api_request_duration_seconds_count{method="other"}"#,
    ] {
        assert_eq!(value(series), 1.0, "{series}");
    }
    for series in [
        r#"muster_raft_commit_duration_seconds_sum{kind="control"}"#,
        r#"muster_raft_commit_duration_seconds_sum{kind="inventory"}"#,
        "muster_log_sync_duration_seconds_sum",
    ] {
        assert!(value(series) > 0.0, "{series}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn governance_metrics_follow_freezes_pins_approvals_and_reviews() {
    let scene = Scene::of(1).await;
    let run = |command: &str| scene.cli.ok(&words(command));
    scene.stable("one").await;
    run("tokens create lasting");
    run("tokens create brief --expires-in 1d");
    run("tokens create gone --kind operator --role viewer");
    run("tokens revoke gone");
    run("freeze set sale --reason peak --for 1h");
    run("pin set old --family edge --selector role=none --reason test --for 1h");
    until_exposed(
        &scene.server,
        &[
            ("muster_freezes", 1.0),
            ("muster_pins", 1.0),
            ("muster_reviews_pending", 0.0),
            ("muster_approval_wait_seconds", 0.0),
            (r#"muster_tokens{kind="agent",state="valid"}"#, 1.0),
            (r#"muster_tokens{kind="agent",state="expiring"}"#, 1.0),
            (r#"muster_tokens{kind="operator",state="revoked"}"#, 1.0),
        ],
    )
    .await;

    run("freeze end sale");
    run("pin remove old");
    let guarded = family("edge", 10, &[role("agent", "role = agent", &config("two"))]);
    let urgent = plan("now", &["size: 1, soak: 500ms", "size: 100%"], "");
    scene.apply(&guarded.replace("spec:\n", "spec:\n  approvals: 1\n"));
    scene.apply(&urgent.replace("spec:\n", "spec:\n  urgent: true\n"));
    run("rollout start edge --plan quick --yes");
    until_exposed(
        &scene.server,
        &[("muster_freezes", 0.0), ("muster_pins", 0.0)],
    )
    .await;
    eventually(SOON, "the wait for an approval", async || {
        let wait = Exposed::at(scene.server.api).total("muster_approval_wait_seconds");
        holds(wait > 0.0 && wait < 60.0, wait)
    })
    .await;

    run("rollout halt edge --reason replaced");
    run("rollout start edge --plan now --yes --break-glass leak");
    let expected = [
        ("muster_reviews_pending", 1.0),
        ("muster_approval_wait_seconds", 0.0),
    ];
    until_exposed(&scene.server, &expected).await;
    (scene.cli.as_user("reviewer")).ok(&words("rollout review edge --note fine"));
    until_exposed(&scene.server, &[("muster_reviews_pending", 0.0)]).await;
}

/// The address that the server shows for a polling agent and for a WebSocket agent that send these headers.
async fn addresses(server: &Server, name: &str, headers: &str) -> [String; 2] {
    let names = [format!("{name}-http"), format!("{name}-ws")];
    let mut http = Http::connect(server.opamp).await;
    http.headers += headers;
    http.ask(&Script::new(&names[0]).full()).await;
    let (mut ws, _) = Ws::upgrade(server.opamp, headers).await;
    ws.ask(&Script::new(&names[1]).full()).await;
    names.map(|name| {
        let shown = server.cli().json(&["agents", "get", &name]);
        let peer: SocketAddr = shown["peer"].as_str().unwrap().parse().unwrap();
        peer.ip().to_string()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_trusted_proxy_can_name_the_client() {
    let server = Server::start(&["--trusted-proxy=127.0.0.1,10.0.0.0/8"]);
    let cases: [(&[&str], &str); 7] = [
        (&[], "127.0.0.1"),
        (&["192.0.2.1"], "192.0.2.1"),
        (&["198.51.100.9, 192.0.2.1, 10.1.1.1"], "192.0.2.1"),
        (&["198.51.100.9", "[2001:db8::1]:4711"], "2001:db8::1"),
        (&["\u{e4}, 192.0.2.1"], "192.0.2.1"),
        (&["192.0.2.1, unknown"], "127.0.0.1"),
        (&["10.2.2.2, ::ffff:10.1.1.1"], "10.2.2.2"),
    ];
    for (n, (lines, expected)) in cases.into_iter().enumerate() {
        let line = |hops: &&str| format!("X-Forwarded-For: {hops}\r\n");
        let headers = lines.iter().map(line).collect::<Vec<_>>().concat();
        let seen = addresses(&server, &format!("a{n}"), &headers).await;
        assert_eq!(seen, [expected; 2], "{headers}");
    }

    let server = Server::start(&["--trusted-proxy=10.0.0.0/8"]);
    let seen = addresses(&server, "a", "X-Forwarded-For: 192.0.2.1\r\n").await;
    assert_eq!(seen, ["127.0.0.1"; 2]);
    let refused = serve_that_refuses(&["--trusted-proxy=10.0.0.0/33"]);
    assert!(refused.log.contains("CIDR range"), "{}", refused.log);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_request_is_counted_and_audited_with_the_forwarded_address() {
    let probes = system_tests::server::free_address();
    let listen = format!("--probe-listen={probes}");
    let server = Server::start(&["--require-tokens", "--trusted-proxy=127.0.0.0/8", &listen]);
    let response = get_with(server.api, "/metrics", "X-Forwarded-For: 192.0.2.1");
    assert!(response.starts_with("HTTP/1.1 401"), "{response}");
    let denied = r#"muster_requests_denied_total{reason="unauthenticated"}"#;
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(token.trim());
    eventually(SOON, "the denial", async || {
        let log = admin.ok(&words("audit list -o json"));
        let count = Exposed::at(probes).value(denied);
        holds(
            log.contains("192.0.2.1") && count == Some(1.0),
            (count, log),
        )
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_otel_variable_is_a_warning_and_a_bad_flag_is_an_error() {
    let receiver = Receiver::start().await;
    let secure = receiver.endpoint.replace("http:", "https:");
    let mut server = Server::start_in(
        &[
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "unix:///run/otlp.sock"),
            ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", &secure),
            ("OTEL_EXPORTER_OTLP_CERTIFICATE", "/nonexistent"),
        ],
        &[],
    );
    server.stop();
    let log = server.log();
    for warning in [
        "metrics are not exported: OTEL_EXPORTER_OTLP_ENDPOINT must be",
        "traces are not exported: cannot read the file that OTEL_EXPORTER_OTLP_CERTIFICATE names",
    ] {
        assert!(log.contains(warning), "{log}");
    }

    let mut server = Server::start_in(
        &[
            ("OTEL_EXPORTER_OTLP_ENDPOINT", &receiver.endpoint),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "thrift"),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "brotli"),
            ("OTEL_EXPORTER_OTLP_HEADERS", "=,%,a b=\u{e4}"),
            ("OTEL_TRACES_EXPORTER", "none"),
        ],
        &[],
    );
    let mut http = Http::connect(server.opamp).await;
    http.ask(&Script::new("a").full()).await;
    server.stop();
    assert!(receiver.has_figure("muster_gateway_report_duration_seconds"));
    assert!(receiver.spans().is_empty());

    let data = format!("--data-dir={}", server.data.display());
    let refused = serve_that_refuses(&[&data, "--otlp-endpoint=unix:///run/otlp.sock"]);
    assert_eq!(refused.code, Some(1));
    assert!(refused.log.contains("--otlp-endpoint must be"));
}
