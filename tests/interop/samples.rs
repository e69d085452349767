//! Sample data in the real collector: the cases of `muster test`, and `RunSample`.

use proto::api::authoring_service_client::AuthoringServiceClient;
use proto::api::{Manifest, RunSampleRequest};
use serde_json::{Value, json};
use system_tests::cli::{Cli, Output};
use system_tests::server::Server;
use tonic::transport::Endpoint;

use crate::leak_tests::shipped_overlay;
use crate::peers::{Home, programs};

/// Rows `eu` and `uk` differ only in an exporter's address.
const FAMILY: &str = r#"
apiVersion: muster/v1
kind: Family
metadata: {name: web}
spec:
  precedence: 1
  variables:
    by: site
    values:
      eu: {drop: DEBUG, host: eu.example.com}
      uk: {drop: DEBUG, host: uk.example.com}
      us: {drop: TRACE, host: us.example.com}
  roles:
    - name: agent
      selector: role = agent
      config: |
        receivers: {otlp: {protocols: {http: }}, otlp/audit: {protocols: {grpc: }}}
        processors:
          batch: {timeout: 1h}
          k8sattributes:
          filter: {logs: {log_record: ['severity_text == "${var:drop}"']}}
          transform: {error_mode: propagate, log_statements: ['set(log.body, ParseJSON(log.body))']}
        connectors: {routing: {table: []}, count: }
        exporters: {otlphttp: {endpoint: "https://${var:host}"}, debug: }
        service:
          pipelines:
            logs: {receivers: [otlp], processors: [k8sattributes, filter, batch], exporters: [otlphttp]}
            logs/audit: {receivers: [otlp/audit], exporters: [debug]}
"#;

/// As the file exporter writes it.
const INPUT: &str = concat!(
    r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"severityText":"DEBUG","body":{"stringValue":"cache miss"}}]}]}]}"#,
    "\n",
    r#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"severityText":"ERROR","body":{"stringValue":"no card for jane@example.com"},"#,
    r#""attributes":[{"key":"apiVersion","value":{"intValue":"2"}}]}]}]}]}"#,
    "\n",
);

const NO_DEBUG: &str = "exporters: {otlphttp: {neverReceives: [{severityText: DEBUG}]}}";

fn otelcol() -> String {
    programs().join("otelcol-test").display().to_string()
}

/// A directory with the family, the input and a case for each of the rests of a spec.
fn directory(family: &str, specs: &[&str]) -> Home {
    let case = |(n, spec)| {
        format!(
            "---\n{{apiVersion: muster/v1, kind: Test, metadata: {{name: case-{n}}}, \
             spec: {{family: web, role: agent, inputFile: logs.json, {spec}}}}}\n"
        )
    };
    let (home, cases) = (
        Home::new(),
        String::from_iter(specs.iter().enumerate().map(case)),
    );
    for (name, text) in [
        ("web.yaml", family),
        ("web.test.yaml", &cases),
        ("logs.json", INPUT),
    ] {
        std::fs::write(home.path().join(name), text).unwrap();
    }
    home
}

fn test(home: &Home, options: &[&str]) -> Output {
    let args = [
        "test",
        "--otelcol",
        &otelcol(),
        "-f",
        home.path().to_str().unwrap(),
    ];
    Cli::new("http://127.0.0.1:0").run(&[&args, options].concat())
}

/// Expects the exit code, and returns the report.
fn report(home: &Home, code: i32) -> Value {
    let output = test(home, &["-o", "json"]);
    assert_eq!(output.code, code, "{output:#?}");
    serde_json::from_str(&output.stdout).unwrap()
}

fn rows(results: &Value) -> Vec<String> {
    let row = |it: &Value| {
        format!(
            "{} {}",
            it["row"].as_str().unwrap(),
            it["outcome"].as_str().unwrap()
        )
    };
    let all = results.as_array().unwrap().iter();
    all.map(|it| row(it).replace("TEST_OUTCOME_", "")).collect()
}

#[test]
fn a_case_sees_overlays_and_a_failure_shows_what_arrived() {
    let home = directory(
        FAMILY,
        &[
            "row: eu, receiver: otlp, exporters: {debug: {records: 0}, otlphttp: {records: 1, \
        receives: [{severityText: ERROR, attributes: {apiVersion: 2}}], neverReceives: [{contains: jane@example.com}]}}",
        ],
    );
    let leaking = test(&home, &[]);
    assert_eq!(leaking.code, 9, "{leaking:#?}");
    for part in [
        "Exporter otlphttp received 1 record matching",
        "no card for jane@example.com",
        "processor k8sattributes",
    ] {
        assert!(leaking.stdout.contains(part), "{part} in {leaking:#?}");
    }
    let masked = test(&home, &["-f", shipped_overlay().to_str().unwrap()]);
    assert_eq!(masked.code, 0, "{masked:#?}");
}

#[test]
fn rows_with_the_same_processors_share_a_run() {
    let family = FAMILY.replace(
        "  roles:",
        "  tests: [{neverExports: jane@example.com}]\n  roles:",
    );
    let report = report(&directory(&family, &[NO_DEBUG]), 9);
    assert_eq!(rows(&report["cases"]), ["eu PASSED", "us FAILED"]);
    assert_eq!(rows(&report["tests"]), ["eu FAILED", "us FAILED"]);
}

#[test]
fn nothing_arriving_is_no_pass_if_the_pipeline_did_not_run() {
    let spec = format!("row: eu, {NO_DEBUG}");
    let behind = |connector: &str, signal: &str| {
        format!(
            "[{connector}]}}\n            {signal}/out: {{receivers: [{connector}], exporters: [otlphttp]}}"
        )
    };
    let empty = "row: eu, exporters: {otlphttp: {records: 0}}";
    for (old, new, spec, code, detail) in [
        (
            "severity_text ==",
            "severity_txet ==",
            &*spec,
            10,
            "did not start",
        ),
        (
            "k8sattributes, filter",
            "transform, filter",
            &spec,
            9,
            "A processor rejected the input",
        ),
        (
            "[otlphttp]}",
            &behind("routing", "logs"),
            empty,
            10,
            "connector routing",
        ),
        (
            "[otlphttp]}",
            &behind("count", "metrics"),
            empty,
            10,
            "connector count",
        ),
    ] {
        let report = report(&directory(&FAMILY.replace(old, new), &[spec]), code);
        let actual = report["cases"][0]["problems"][0]["detail"]
            .as_str()
            .unwrap();
        assert!(actual.contains(detail), "{detail} in {actual}");
    }
}

#[test]
fn all_mistakes_are_reported_before_a_case_runs() {
    let specs = [
        NO_DEBUG,
        &NO_DEBUG.replace("otlphttp", "otlp"),
        &NO_DEBUG.replace("DEBUG", "DEBGU"),
        &format!("row: asia, {NO_DEBUG}"),
    ];
    let output = test(&directory(FAMILY, &specs), &[]);
    assert_eq!(
        (output.code, output.stdout.as_str()),
        (1, ""),
        "{output:#?}"
    );
    for part in [
        "the exporters are debug, otlphttp",
        "checks nothing",
        "asia",
    ] {
        assert!(output.stderr.contains(part), "{part} in {output:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_ignores_case_files_and_runs_a_sample() {
    let server = Server::start(&["--otelcol", &otelcol()]);
    let family = FAMILY
        .replace("          k8sattributes:\n", "")
        .replace("k8sattributes, ", "");
    let family = family.replace("        connectors: {routing: {table: []}, count: }\n", "");
    let home = directory(&family, &[NO_DEBUG]);
    for command in ["lint", "apply"] {
        let output = server
            .cli()
            .run(&[command, "-f", home.path().to_str().unwrap()]);
        assert!(
            output.code == 0 && !output.stderr.contains("skipped"),
            "{output:#?}"
        );
    }
    let broken = server.write("broken.yaml", &family.replace("TRACE", "'\"'"));
    let refused = server.cli().run(&["apply", "-f", broken.to_str().unwrap()]);
    assert!(
        refused.stderr.contains("refuses its config for row `us`"),
        "{refused:#?}"
    );

    let channel = Endpoint::from_shared(server.api_url())
        .unwrap()
        .connect_lazy();
    let run = async |row: &str, input: String| {
        let manifest = Some(Manifest {
            yaml: FAMILY.to_owned(),
            ..Manifest::default()
        });
        let request = RunSampleRequest {
            manifest,
            role: "agent".into(),
            row: row.into(),
            input,
            ..RunSampleRequest::default()
        };
        AuthoringServiceClient::new(channel.clone())
            .run_sample(request)
            .await
    };
    for (row, kept) in [("", 1), ("us", 2)] {
        // Longer than the limit of other strings in a request.
        let response = run(row, INPUT.to_owned() + &" ".repeat(200_000))
            .await
            .unwrap()
            .into_inner();
        let counts: Vec<_> = response
            .outputs
            .iter()
            .map(|it| json!([it.exporter, it.records]))
            .collect();
        assert_eq!(counts, [json!(["debug", 2]), json!(["otlphttp", kept])]);
        assert_eq!(response.outputs[0].json, response.input);
        assert_eq!(response.outputs[1].json.contains("cache miss"), kept == 2);
        assert_eq!(response.bypassed, ["processor k8sattributes"]);
    }
    let deep = r#"{"arrayValue":{"values":["#.repeat(30)
        + &[r#"{"intValue":1}"#; 40_000].join(",")
        + &"]}}".repeat(30);
    for (input, message) in [
        (INPUT.replace("body", "bdoy"), "line 1, column"),
        (
            INPUT.replace(r#"{"intValue":"2"}"#, &deep),
            "larger than 8 MiB",
        ),
    ] {
        let status = run("", input).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::InvalidArgument, "{status}");
        assert!(status.message().contains(message), "{status}");
    }
}
