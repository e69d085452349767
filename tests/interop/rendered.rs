//! Collectors whose config Git delivers, with the overlays rendered into it.

use std::process::Command;

use serde_json::Value;
use system_tests::server::{binary, free_address};
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ARRIVAL, arrives, watch};
use crate::logs::{PERSONAL, Sink, send};
use crate::peers::{Plain, programs};
use crate::site::Site;

const OVERLAY: &str = "{apiVersion: muster/v1, kind: Overlay, metadata: {name: pii}, spec: {sensitive: {action: mask, patterns: [email, token], keys: [password]}}}";

const CONFIG: &str = r#"
receivers: {otlp: {protocols: {http: {endpoint: "${env:OTLP}"}}}}
exporters: {file: {path: "${env:SINK}"}}
service:
  telemetry: {metrics: {readers: []}}
  pipelines: {logs: {receivers: [otlp], exporters: [file]}}
"#;

fn deploy(site: &Site, name: &str, options: &[&str]) -> Plain {
    let (file, host) = (
        site.file(name, CONFIG),
        format!("--attribute=host.name={name}"),
    );
    let reporting = site.cli.ok(&[
        "supervisor-config",
        "--version=0.158",
        "--for=extension",
        "--endpoint",
        &site.ws_url(),
        "--attribute=role=shop",
        &host,
        "-f",
        &file,
    ]);
    site.file(
        name,
        &reporting.replace("interval: 60000", "interval: 2000"),
    );
    let render = |mode, options: &[&str]| {
        site.cli
            .run(&[&["overlays", "render", "-f", &file, mode], options].concat())
            .code
    };
    assert_eq!(
        ["--check", "--write", "--check"].map(|mode| render(mode, options)),
        [9, 0, 0]
    );
    assert_eq!(render("--check", &[]), 0, "the file remembers its options");
    let (otlp, sink) = (free_address(), site.file(&format!("{name}.jsonl"), ""));
    let collector = Plain::start(
        &programs().join("otelcol-slim"),
        &file,
        &[("OTLP", otlp.to_string()), ("SINK", sink.clone())],
    );
    arrives(&site.cli, name);
    send(otlp, "mark");
    let arrived = Sink::new(sink.into()).after(0, &["mark".to_owned()]);
    assert!(!arrived.contains(PERSONAL[0]), "{arrived}");
    collector
}

#[test]
fn a_rendered_config_is_masked_and_verified_only_if_it_counts() {
    let site = Site::start();
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", OVERLAY)]);
    watch(&site.cli, &site.roll_out("overlay/pii")).completed();
    let _collectors = [
        deploy(&site, "counts", &[]),
        deploy(&site, "masks", &["--counts=false"]),
    ];
    eventually_blocking(ARRIVAL, "the counts", || {
        let leaks = site.cli.run(&["leaks"]).stdout;
        holds(leaks.contains("1 clean"), leaks)
    });

    watch(&site.cli, &site.roll_out("overlay/pii")).completed();
    let certificate = site.cli.json(&["rollout", "certificate", "overlay/pii"]);
    let line = |it: &Value| {
        ["name", "kind", "status"]
            .map(|key| it[key].as_str().unwrap())
            .join(": ")
    };
    let lines = Vec::from_iter(certificate["agents"].as_array().unwrap().iter().map(line));
    assert_eq!(
        lines,
        [
            "masks: exception: report only",
            "counts: member: verified, delivered elsewhere"
        ],
        "{certificate:#}"
    );
    for said in [
        "it has the overlay, but is not verified",
        "1 agent of shop",
        "cannot roll it back",
    ] {
        assert!(certificate.to_string().contains(said), "{certificate:#}");
    }
}

#[test]
fn slow_helm_runs_the_command_as_its_post_renderer() {
    const SCRIPT: &str = r#"
        cd "$(mktemp -d -p "$HOME")"
        ln -s "$MUSTER" muster
        export PATH="$PWD:$PATH" HELM_DATA_HOME="$PWD"
        helm plugin install "$TESTS/../deploy/helm/post-renderer" >&2
        helm template otel "$TESTS/kubernetes/plain-chart" --set mode=daemonset \
            --post-renderer muster --post-renderer-args --overlay=pii"#;
    let site = Site::start();
    let helm = || {
        Command::new("sh")
            .args(["-ec", SCRIPT])
            .env("HOME", site.home.path())
            .env("TESTS", env!("CARGO_MANIFEST_DIR"))
            .env("MUSTER", binary())
            .env("MUSTER_SERVER", site.server.api_url())
            .output()
            .unwrap()
    };
    site.cli
        .ok(&["apply", "-f", &site.file("overlay.yaml", OVERLAY)]);
    assert!(!helm().status.success(), "the overlay is not stable yet");
    watch(&site.cli, &site.roll_out("overlay/pii")).completed();
    let output = helm();
    let manifests = String::from_utf8_lossy(&output.stdout);
    assert!(manifests.contains("checksum/muster-overlays"), "{output:?}");
    let file = site.file("manifests.yaml", &manifests);
    site.cli.ok(&["overlays", "render", "-f", &file, "--check"]);
}
