//! `muster test` with the real collector.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use system_tests::cli::Cli;

use crate::peers::{Home, programs, source};

const EMAIL: &str = "jane@example.com";

/// The components that the tests' pipelines choose from.
const COMPONENTS: &str = r#"
receivers: {otlp: {protocols: {http: }}}
processors:
  batch: {timeout: 1h}
  k8sattributes:
  redaction: {allow_all_keys: true, redact_all_types: true, blocked_values: ['\w+@[\w.]+']}
  redaction/empty: {allow_all_keys: true}
  redaction/strings: {allow_all_keys: true, blocked_values: ['4\d{15}']}
  redaction/types: {allow_all_keys: true, redact_all_types: true, blocked_values: ['4\d{15}']}
  redaction/allowlist: {allowed_keys: [user.email]}
  redaction/hmac: {allow_all_keys: true, redact_all_types: true, blocked_values: ['\w+@[\w.]+'], hash_function: hmac-sha512, hmac_key: "${env:KEY}"}
  redaction/new: {allow_all_keys: true, setting_of_next_year: true}
  filter/all: {logs: {log_record: ["true"]}}
  filter/allowlist: {logs: {log_record: ['attributes["team"] != "web"']}}
  filter/harmless: {logs: {log_record: ['severity_text == "DEBUG"']}}
  transform/save: {log_statements: ['set(log.event_name, log.body) where IsString(log.body)']}
  transform/restore: {log_statements: ['set(log.attributes["original"], log.event_name)']}
  transform/clear: {log_statements: ['set(log.event_name, "")']}
  transform/typo: {log_statements: ['sett(log.body, "")']}
connectors: {forward: , routing: {table: []}, count: }
exporters: {debug: , debug/second: }
"#;

/// What `redaction` does not read in a log record.
const UNREAD: [&str; 10] = [
    "log.attributes.key",
    "log.body.key",
    "log.event_name",
    "log.resource.attributes.key",
    "log.resource.schema_url",
    "log.scope.attributes.key",
    "log.scope.name",
    "log.scope.schema_url",
    "log.scope.version",
    "log.severity_text",
];

pub fn shipped_overlay() -> PathBuf {
    source().join("../../deploy/overlays/mask-emails.yaml")
}

/// Returns the exit code and the results.
fn test(manifests: &[&Path]) -> (i32, Vec<Value>) {
    let otelcol = programs().join("otelcol-test");
    let mut args = vec!["test", "-o", "json", "--otelcol", otelcol.to_str().unwrap()];
    args.extend(manifests.iter().flat_map(|it| ["-f", it.to_str().unwrap()]));
    let output = Cli::new("http://127.0.0.1:0").run(&args);
    let report: Value =
        serde_json::from_str(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:#?}"));
    (output.code, report["tests"].as_array().unwrap().clone())
}

/// Writes a family with these pipelines and tests.
fn family(home: &Home, pipelines: &str, tests: Value) -> PathBuf {
    let config = format!("{COMPONENTS}service: {{pipelines: {{{pipelines}}}}}");
    let role = json!({"name": "agent", "selector": "role = agent", "config": config});
    let spec = json!({"precedence": 1, "roles": [role], "tests": tests});
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "web"}, "spec": spec});
    let path = home.path().join("web.yaml");
    std::fs::write(&path, family.to_string()).unwrap();
    path
}

/// Tests pipelines in the fields that `redaction` reads, and expects this exit code.
fn expect(code: i32, pipelines: &str) -> Value {
    expect_of(
        json!({"neverExports": EMAIL, "except": UNREAD}),
        code,
        pipelines,
    )
}

fn expect_of(spec: Value, code: i32, pipelines: &str) -> Value {
    let (home, tests) = (Home::new(), json!([spec]));
    let (actual, mut results) = test(&[&family(&home, pipelines, tests)]);
    assert_eq!(
        (actual, results.len()),
        (code, 1),
        "{pipelines}: {results:#?}"
    );
    results.remove(0)
}

fn logs(processors: &str) -> String {
    format!("logs: {{receivers: [otlp], processors: [{processors}], exporters: [debug]}}")
}

fn leaking_exporters(result: &Value) -> Vec<&Value> {
    let leaks = result["leaks"].as_array().unwrap();
    leaks.iter().map(|it| &it["exporter"]).collect()
}

#[test]
fn a_redactor_passes_with_a_pattern_and_fails_without() {
    let passed = expect(0, &logs("k8sattributes, redaction, batch"));
    let accepted = passed["accepted"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it.as_str().unwrap());
    let (bytes, others): (Vec<_>, Vec<_>) = accepted.partition(|it| it.ends_with(".bytes"));
    assert_eq!((bytes.len(), others), (4, UNREAD.to_vec()));
    assert_eq!(passed["bypassed"], json!(["processor k8sattributes"]));

    let failed = expect(9, &logs("redaction/empty, batch"));
    assert_eq!(
        failed["detail"],
        "The value reached exporter debug in 12 of 26 fields"
    );
}

#[test]
fn a_processor_that_copies_the_value_back_in_fails() {
    let result = expect(
        9,
        &logs("transform/save, redaction, transform/restore, transform/clear"),
    );
    assert_eq!(
        result["leaks"],
        json!([{"exporter": "debug", "fields": ["log.body"]}])
    );
    expect(
        0,
        &logs("transform/save, transform/restore, redaction, transform/clear"),
    );
}

#[test]
fn a_second_pipeline_that_bypasses_the_redactor_fails() {
    let raw = "logs/raw: {receivers: [otlp], exporters: [debug/second]}";
    let result = expect(9, &format!("{}, {raw}", logs("redaction")));
    assert_eq!(leaking_exporters(&result), ["debug/second"]);
}

#[test]
fn a_connector_hides_no_path_even_if_it_does_not_run() {
    for (connector, next) in [
        ("forward", "logs"),
        ("routing", "logs"),
        ("count", "metrics"),
    ] {
        let pipelines = |processors: &str| {
            format!(
                "logs/in: {{receivers: [otlp], processors: [{processors}], exporters: [{connector}]}}, \
                 {next}/out: {{receivers: [{connector}], exporters: [debug/second]}}"
            )
        };
        assert_eq!(
            leaking_exporters(&expect(9, &pipelines(""))),
            ["debug/second"]
        );
        expect(0, &pipelines("redaction"));
    }
}

#[test]
fn a_filter_that_drops_the_test_records_is_bypassed_by_name() {
    for filter in ["filter/all", "filter/allowlist"] {
        let passed = expect(0, &logs(&format!("filter/harmless, {filter}, redaction")));
        assert_eq!(
            passed["bypassed"],
            json!([format!("processor {filter} (it drops the test's logs)")])
        );
        // Another pipeline's control record does not count for this one.
        let filtered = format!(
            "logs/some: {{receivers: [otlp], processors: [{filter}], exporters: [debug/second]}}"
        );
        let failed = expect(9, &format!("{}, {filtered}", logs("redaction")));
        assert_eq!(leaking_exporters(&failed), ["debug/second"]);
    }
}

#[test]
fn an_integer_is_also_sent_as_one() {
    let except = [
        "log.attributes.key",
        "log.attributes.map",
        "log.attributes.array",
        "log.body",
        "log.event_name",
        "log.severity_text",
        "log.scope",
        "log.resource",
    ];
    let spec = json!({"neverExports": "4111111111111111", "except": except});
    let failed = expect_of(spec.clone(), 9, &logs("redaction/strings"));
    assert_eq!(
        failed["leaks"][0]["fields"],
        json!(["log.attributes.number"])
    );
    expect_of(spec, 0, &logs("redaction/types"));
}

#[test]
fn the_value_is_also_sent_under_the_keys_that_the_config_names() {
    let failed = expect(9, &logs("redaction/allowlist"));
    assert!(
        failed["detail"]
            .as_str()
            .unwrap()
            .ends_with("under the key \"user.email\""),
        "{failed}"
    );
    expect(0, &logs("redaction/allowlist, redaction"));
}

#[test]
fn a_key_from_the_environment_does_not_keep_a_test_from_running() {
    expect(0, &logs("redaction/hmac"));
}

#[test]
fn a_leak_behind_a_processor_with_an_unknown_setting_is_inconclusive() {
    let result = expect(10, &logs("redaction/new"));
    assert!(
        result["detail"]
            .as_str()
            .unwrap()
            .contains("redaction/new did not run"),
        "{result}"
    );
    let raw = "logs/raw: {receivers: [otlp], exporters: [debug/second]}";
    let result = expect(9, &format!("{}, {raw}", logs("redaction/new")));
    assert_eq!(leaking_exporters(&result), ["debug/second"]);
}

#[test]
fn a_value_that_must_be_kept_fails_only_where_others_arrive() {
    let spec = json!({"alwaysKeeps": "getty@tty1.service"});
    let failed = expect_of(spec.clone(), 9, &logs("redaction"));
    assert_eq!(
        failed["detail"],
        "The value was changed before exporter debug in 12 of 22 fields"
    );
    let passed = expect_of(spec, 0, &logs("transform/clear"));
    assert_eq!(passed["detail"], "The value arrived unchanged in 21 fields");
}

#[test]
fn the_generated_overlay_passes_its_own_tests_for_every_oldest_version() {
    let shipped =
        std::fs::read_to_string(shipped_overlay().with_file_name("personal-data.yaml")).unwrap();

    // Before 0.155, the stock engine cannot mask by name.
    let is_by_name = |line: &&str| {
        let line = line.trim_start();
        line.starts_with("- credentials") || line.starts_with("keys:")
    };
    let lines = shipped.split_inclusive('\n');
    let by_value = String::from_iter(lines.filter(|it| !is_by_name(it)));

    for (oldest, overlay, tests, accepted) in
        [("0.156.0", &shipped, 9, 19), ("0.146.0", &by_value, 7, 23)]
    {
        let home = Home::new();
        let path = home.path().join("overlay.yaml");
        let more = format!(
            "    minVersion: {oldest}\n    native: false\n  tests: [{{alwaysKeeps: getty@tty1.service}}]\n"
        );
        std::fs::write(&path, overlay.clone() + &more).unwrap();
        let (code, results) = test(&[&path]);
        assert_eq!((code, results.len()), (0, tests), "{results:#?}");
        assert_eq!(
            results[0]["accepted"].as_array().unwrap().len(),
            accepted,
            "{:#}",
            results[0]
        );
    }
}

#[test]
fn a_config_that_the_collector_refuses_is_inconclusive() {
    let result = expect(10, &logs("transform/typo"));
    let detail = result["detail"].as_str().unwrap();
    assert!(
        detail.contains("did not start") && detail.contains("sett"),
        "{detail}"
    );
}

#[test]
fn the_shipped_overlay_leaves_only_span_links_and_bytes_unmasked() {
    let (code, results) = test(&[&shipped_overlay()]);
    assert_eq!((code, results.len()), (0, 1), "{results:#?}");
    assert_eq!(
        results[0]["detail"],
        "The value was exported only in accepted fields (19 of 92)"
    );
    let binary = &results[0]["binary"];
    assert_eq!(
        binary["version"],
        format!("otelcol-test version {}", crate::peers::collector_version())
    );
    assert_eq!(binary["sha256"].as_str().unwrap().len(), 64);
}

#[test]
fn overlays_and_policies_apply_to_the_families_beside_them() {
    let home = Home::new();
    let web = family(&home, &logs("transform/save, batch"), json!([]));
    let policy = home.path().join("policy.yaml");
    let text = json!({"apiVersion": "muster/v1", "kind": "Policy", "metadata": {"name": "pii"}, "spec": {"tests": [{"neverExports": EMAIL}]}});
    std::fs::write(&policy, text.to_string()).unwrap();
    assert_eq!(test(&[&web, &policy]).0, 9);

    let (code, results) = test(&[&web, &policy, &shipped_overlay()]);
    assert_eq!(code, 0, "{results:#?}");
    let origins: Vec<_> = results.iter().map(|it| &it["origin"]).collect();
    assert_eq!(origins, ["overlay/mask-emails", "policy/pii"]);
}
