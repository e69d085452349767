//! Muster's own traces and metrics, sent to a real collector that requires a client certificate.

use std::process::Command;

use serde_json::{Value, json};
use system_tests::raw::{Http, Script};
use system_tests::server::{Server, free_address};
use system_tests::wait::{SOON, eventually_blocking, holds};

use crate::daemon::Daemon;
use crate::peers::{Home, programs};

/// The elements of the arrays at `path`, through every array on the way.
fn all<'a>(values: &'a [Value], path: &[&str]) -> Vec<&'a Value> {
    let mut found: Vec<&Value> = values.iter().collect();
    for key in path {
        let arrays = found.into_iter().filter_map(|value| value[*key].as_array());
        found = arrays.flatten().collect();
    }
    found
}

/// `receiver` is the protocol's name in the collector's config.
async fn exports_with_mutual_tls(protocol: &str, receiver: &str) {
    let home = Home::new();
    let file = |name: &str| home.path().join(name).display().to_string();
    let (certificate, key, received) = (file("tls.crt"), file("tls.key"), file("received.json"));
    let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(&certificate, issued.cert.pem()).unwrap();
    std::fs::write(&key, issued.signing_key.serialize_pem()).unwrap();
    let address = free_address();
    let tls = json!({"cert_file": certificate, "key_file": key, "client_ca_file": certificate});
    let pipeline = json!({"receivers": ["otlp"], "exporters": ["file"]});
    let config = json!({
        "receivers": {"otlp": {"protocols": {receiver: {"endpoint": address.to_string(), "tls": tls}}}},
        "exporters": {"file": {"path": received}},
        "service": {
            "telemetry": {"metrics": {"level": "none"}},
            "pipelines": {"metrics": pipeline, "traces": pipeline},
        },
    });
    std::fs::write(file("config.yaml"), config.to_string()).unwrap();
    let mut collector = Command::new(programs().join("otelcol-test"));
    let collector = Daemon::start(collector.arg("--config=config.yaml"), home.path(), address);

    let mut server = Server::start_in(
        &[
            ("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("https://{address}")),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
            ("OTEL_EXPORTER_OTLP_CERTIFICATE", &certificate),
            ("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", &certificate),
            ("OTEL_EXPORTER_OTLP_CLIENT_KEY", &key),
            ("OTEL_SERVICE_NAME", "control-plane"),
            ("OTEL_RESOURCE_ATTRIBUTES", "service.name=overridden"),
        ],
        &[],
    );
    let mut http = Http::connect(server.opamp).await;
    http.ask(&Script::new("a").full()).await;
    server.cli().ok(&["tokens", "create", "a"]);
    // Stopping flushes both signals.
    server.stop();

    let exports = eventually_blocking(SOON, "both signals", || {
        let text = std::fs::read_to_string(&received).unwrap_or_default();
        let lines = text.lines().map(serde_json::from_str::<Value>);
        let exports: Vec<Value> = lines.flatten().collect();
        let has = |signal: &str| !all(&exports, &[signal]).is_empty();
        let logs = (server.log(), collector.log());
        holds(has("resourceMetrics") && has("resourceSpans"), logs).map(|()| exports)
    });
    let spans = all(&exports, &["resourceSpans", "scopeSpans", "spans"]);
    assert!(spans.iter().any(|span| span["name"] == "commit"));
    let resource = all(&exports, &["resourceMetrics"])[0]["resource"].to_string();
    assert!(resource.contains("control-plane") && !resource.contains("overridden"));
    let metrics = all(&exports, &["resourceMetrics", "scopeMetrics", "metrics"]);
    let named = |name: &str| *metrics.iter().find(|m| m["name"] == name).expect(name);
    assert!(named("muster_agents")["gauge"].is_object());
    for name in [
        "muster_api_request_duration_seconds",
        "muster_gateway_report_duration_seconds",
        "muster_raft_commit_duration_seconds",
        "muster_log_sync_duration_seconds",
    ] {
        let point = &named(name)["histogram"]["dataPoints"][0];
        assert!(point["sum"].as_f64() > Some(0.0), "{name}: {point}");
        assert_eq!(point["explicitBounds"][0], 0.0005, "{name}: {point}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn histograms_and_spans_reach_a_collector_by_grpc() {
    exports_with_mutual_tls("grpc", "grpc").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histograms_and_spans_reach_a_collector_by_http_protobuf() {
    exports_with_mutual_tls("http/protobuf", "http").await;
}
