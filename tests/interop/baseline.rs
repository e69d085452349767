//! Undoing a first rollout, on a build without the `nop` receiver, as `otelcol-k8s` is.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::json;
use system_tests::manifest::plan;
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ROLLOUT, watch};
use crate::logs::{Sink, listens, send};
use crate::peers::{QUICK, programs};
use crate::site::{BASE, Site};

/// A Supervisor can miss the output of `featuregate` if the command is slow or exits at once. This answers reliably.
pub fn slim_collector(site: &Site) -> String {
    let slim = programs().join("otelcol-slim");
    let gates = Command::new(&slim).arg("featuregate").output().unwrap();
    let gates = site.file("gates", &String::from_utf8(gates.stdout).unwrap());
    let script = format!(
        "#!/bin/sh\nif [ \"$1\" = featuregate ]; then cat '{gates}'; exec sleep 0.5; fi\nexec '{}' \"$@\"\n",
        slim.display()
    );
    let path = site.file("otelcol", &script);
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
    path
}

#[test]
fn a_slim_build_returns_to_its_local_file_or_to_no_pipeline() {
    let site = Site::start();
    let sink = Sink::new(site.home.path().join("logs.json"));
    let exporter = format!("file: {{path: '{}'}}", sink.path().display());
    let file = BASE
        .replace("debug: {}", &exporter)
        .replace("[debug]", "[file]");
    let (slim, file) = (slim_collector(&site), site.file("local.yaml", &file));
    let local = site.connect(
        "local",
        &[QUICK, "--executable", &slim, "--config-file", &file],
    );
    let bare = site.connect("bare", &[QUICK, "--executable", &slim]);
    let run = |line: &str| site.cli.ok(&Vec::from_iter(line.split(' ')));
    let is_back = |mark: &str| {
        send(local.otlp, mark);
        sink.after(0, &[mark.to_owned()]);
        assert!(!listens(bare.otlp) && bare.collector().is_some());
        site.until("bare", "converged");
    };
    // The family replaces the local exporter, so no log reaches the file.
    let role =
        |name| json!({"name": name, "selector": format!("host.name = {name}"), "config": BASE});
    site.store(
        "web",
        &json!({"precedence": 1, "roles": [role("local"), role("bare")]}),
    );

    let held = plan("held", &["size: 1, gate: {checks: [promote]}"], "");
    site.cli
        .ok(&["apply", "-f", &site.file("held.yaml", &held)]);
    run("rollout start web --plan held --yes");
    eventually_blocking(ROLLOUT, "the promote step", || {
        let shown = run("rollout get web");
        holds(shown.contains("muster rollout promote"), shown)
    });
    run("rollout rollback web --wait");
    is_back("rolled-back");

    watch(&site.cli, &site.roll_out("web")).completed();
    assert!(listens(bare.otlp));
    run("rollout back web --plan all --yes --wait");
    is_back("gone-back");
    site.cli.ok(&["upgrade", "check", "--otelcol", &slim]);
}
