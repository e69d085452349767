//! `muster upgrade check` with two real collector builds.

use serde_json::{Value, json};

use crate::fleet::{CANDIDATE, watch};
use crate::peers::{QUICK, programs};
use crate::site::{BASE, Site};

/// The newer build lacks this processor.
const FILTER: &str = "{processors: {filter: {logs: {log_record: ['false']}}}, \
                      service: {pipelines: {logs: {processors: [filter]}}}}";

/// The newer build has this exporter under a new name.
const OTLPHTTP: &str = "{exporters: {otlphttp: {endpoint: 'http://127.0.0.1:0'}}, \
                        service: {pipelines: {logs: {exporters: [otlphttp]}}}}";

fn binary(name: &str) -> String {
    programs().join(name).display().to_string()
}

fn results(report: &Value) -> Vec<String> {
    let roles = report["roles"].as_array().unwrap().iter();
    let line = |it: &Value| {
        format!(
            "{} {} {}",
            it["family"], it["readiness"], it["blocked_agents"]
        )
    };
    roles.map(|it| line(it).replace('"', "")).collect()
}

#[test]
fn a_component_that_the_newer_build_lacks_blocks_only_the_family_that_uses_it() {
    let [current, candidate] = ["otelcol-test", "otelcol-candidate"].map(binary);
    let site = Site::with(&["--otelcol", &current, "--otelcol-candidate", &candidate]);
    let _hosts = [("web-1", "web"), ("web-2", "web"), ("db-1", "db")]
        .map(|(name, team)| site.connect(name, &[QUICK, &format!("--attribute=team={team}")]));
    let spec = |team: &str, config: Value| {
        let role = json!({"name": "agent", "selector": format!("team = {team}"), "config": config});
        json!({"precedence": team.len(), "roles": [role]})
    };
    let mut web = spec("web", json!({"0.yaml": BASE, "1.yaml": FILTER}));
    site.store("web", &web);
    site.store(
        "db",
        &spec("db", json!({"0.yaml": BASE, "1.yaml": OTLPHTTP})),
    );
    let rollouts = ["web", "db"].map(|family| {
        site.cli
            .json(&["rollout", "start", family, "--plan", "canary", "--yes"])
    });
    for rollout in rollouts {
        watch(&site.cli, rollout["id"].as_str().unwrap()).completed();
    }

    let expected = ["db READINESS_READY 0", "web READINESS_BLOCKED 2"];
    for how in [
        &["--otelcol", &candidate][..],
        &["--otelcol", &candidate, "--current", &current],
        &["--to", CANDIDATE],
    ] {
        let checked = site
            .cli
            .run(&[&["upgrade", "check", "-o", "json"], how].concat());
        let report: Value = serde_json::from_str(&checked.stdout).unwrap();
        assert_eq!(
            (checked.code, results(&report)),
            (9, expected.map(String::from).into()),
            "{checked:#?}"
        );
    }
    let shown = site.cli.run(&["upgrade", "check"]);
    println!("{}{}", shown.stdout, shown.stderr);
    assert!(
        shown
            .stdout
            .contains("2 agents: this build lacks processor filter"),
        "{shown:#?}"
    );
    let ready = site.cli.ok(&["upgrade", "check", "--family", "db"]);
    assert!(
        ready.contains("exporter otlphttp is now called otlp_http"),
        "{ready}"
    );
    site.cli.ok(&["upgrade", "check", "--otelcol", &current]);

    // A role that names the version is validated with that binary.
    web["roles"][0]["collector"] = json!({"version": CANDIDATE});
    let refused = site.try_store("web", &web);
    assert!(refused.code != 0 && (refused.stdout + &refused.stderr).contains("filter"));
}
