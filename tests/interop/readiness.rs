//! `muster upgrade check` with two real collector builds.

use muster_loadtest::agent::capability;
use muster_loadtest::{Fleet, FleetConfig};
use serde_json::{Value, json};

use crate::fleet::{CANDIDATE, ROLLOUT, watch};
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
    let _hosts = ["web-1", "web-2", "edge-1"].map(|name| site.connect(name, &[QUICK]));
    // Unlike a Supervisor, it does not report a config with the opamp extension.
    let mut unsupervised = FleetConfig::fast(site.http_url(), 0);
    unsupervised.roles = vec![("db".to_owned(), 1)];
    unsupervised.options.capabilities &= !capability::REPORTS_EFFECTIVE_CONFIG;
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let unsupervised = runtime.block_on(async { Fleet::start(unsupervised).unwrap() });
    runtime.block_on(unsupervised.connected(ROLLOUT)).unwrap();
    let spec = |team: &str, config: Value| {
        let role =
            json!({"name": "agent", "selector": format!("host.name = {team}-*"), "config": config});
        json!({"precedence": team.len(), "roles": [role]})
    };
    let mut web = spec("web", json!({"0.yaml": BASE, "1.yaml": FILTER}));
    site.store("web", &web);
    let mut db = spec("db", json!({"0.yaml": BASE, "1.yaml": OTLPHTTP}));
    db["roles"][0]["selector"] = json!("role = db");
    site.store("db", &db);
    site.store("edge", &spec("edge", json!(BASE)));
    let rollouts = ["web", "db", "edge"].map(|family| {
        site.cli
            .json(&["rollout", "start", family, "--plan", "canary", "--yes"])
    });
    for rollout in rollouts {
        watch(&site.cli, rollout["id"].as_str().unwrap()).completed();
    }

    let expected = [
        "db READINESS_READY 0",
        "edge READINESS_BLOCKED 1",
        "web READINESS_BLOCKED 2",
    ];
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
    let unsupervised = "1 agent: a Supervisor cannot start this build, which lacks";
    assert!(
        shown.stdout.contains(unsupervised) && shown.stdout.contains("extension opamp"),
        "{shown:#?}"
    );
    let ready = site.cli.ok(&["upgrade", "check", "--family", "db"]);
    assert!(
        ready.contains("exporter otlphttp is now called otlp_http"),
        "{ready}"
    );
    site.cli.ok(&["upgrade", "check", "--otelcol", &current]);
    let other = site
        .cli
        .run(&["upgrade", "check", "--otelcol", "/bin/true"]);
    assert!(other.stdout.contains("accepts any config"), "{other:#?}");

    // A rollback can deliver the baseline, so the newer build must run that too.
    db["roles"][0]["baseline"] = json!({"0.yaml": BASE, "1.yaml": FILTER});
    site.store("db", &db);
    let start = [
        "rollout", "start", "db", "--plan", "canary", "--yes", "--wait",
    ];
    site.cli.ok(&start);
    let blocked = site.cli.run(&["upgrade", "check", "--family", "db"]);
    assert!(
        blocked.code == 9 && blocked.stdout.contains("baseline"),
        "{blocked:#?}"
    );

    // A role that names the version is validated with that binary.
    web["roles"][0]["collector"] = json!({"version": CANDIDATE});
    let refused = site.try_store("web", &web);
    assert!(refused.code != 0 && (refused.stdout + &refused.stderr).contains("filter"));
}

#[test]
fn a_correct_config_is_not_refused_for_what_the_server_lacks() {
    let site = Site::with(&["--otelcol", &binary("otelcol-test")]);
    let host = r"{receivers: {host_metrics: {root_path: /hostfs, scrapers: {cpu: {}}}},
                  extensions: {file_storage: {directory: 'C:\ProgramData\otel\queue'}},
                  processors: {redaction: {hash_function: hmac-sha256, hmac_key: '${env:KEY}'}},
                  service: {extensions: [file_storage], pipelines: {
                    metrics: {receivers: [host_metrics], processors: [redaction], exporters: [debug]}}}}";
    let profiles = "{service: {pipelines: {profiles: {receivers: [otlp], exporters: [debug]}}}}";
    let typo = "{processors: {batch: {timout: 1s}}}";
    let sizes = "{processors: {batch: {send_batch_size: 10, send_batch_max_size: 1}}}";
    let statement = "{processors: {transform: {log_statements: ['sett(log.body, 1)']}}}";
    let condition = "{processors: {filter: {metrics: {metric: ['${env:CONDITION}']}}}}";
    let typed = "{processors: {batch/e: {send_batch_size: '${env:N}', timeout: '${env:T}'}}}";
    let described =
        "{extensions: {opamp: {agent_description: {non_identifying_attributes: {a: b}}}}}";
    let gate = "service.profilesSupport";
    let cases: [(&[&str], &[&str], i32, &str); 13] = [
        (&[host], &[], 0, ""),
        (&[host, typo], &[], 1, "invalid keys: timout"),
        (&[host, sizes], &[], 1, "send_batch_max_size"),
        (
            &[profiles],
            &[],
            0,
            "it needs the feature gate service.profilesSupport",
        ),
        (&[profiles], &[gate], 0, ""),
        (&[profiles, sizes], &[], 1, "send_batch_max_size"),
        (&[host, statement], &[], 1, "sett"),
        (&[condition, sizes], &[], 1, "send_batch_max_size"),
        (&[typed], &[], 0, ""),
        (&[described], &[], 0, ""),
        (&[typed, sizes], &[], 1, "send_batch_max_size"),
        (&[typo], &["of.another.build"], 1, "invalid keys: timout"),
        (&[], &["of.another.build"], 0, "no such feature gate"),
    ];
    for (files, gates, code, text) in cases {
        let files = [BASE].into_iter().chain(files.iter().copied()).enumerate();
        let config: Value = files.map(|(at, it)| (format!("{at}.yaml"), it)).collect();
        let role =
            json!({"name": "agent", "selector": "*", "config": config, "featureGates": gates});
        let stored = site.try_store("hosts", &json!({"precedence": 1, "roles": [role]}));
        let said = stored.stdout + &stored.stderr;
        assert!(
            stored.code == code && said.contains(text),
            "{config}: {said}"
        );
        assert_eq!(
            said.contains("not validated"),
            code == 0 && !text.is_empty(),
            "{config}: {said}"
        );
    }
}
