//! What `muster diff`, `edit` and `add` say that an edit does to records, on the real collector.

use serde_json::{Value, json};
use system_tests::scene::{Scene, plans};

use crate::leak_tests::shipped_overlay;
use crate::peers::programs;

const AGENT: &str = r#"
receivers:
  otlp: {protocols: {http: }}
  filelog:
    include: [/var/log/shop/*.log]
    operators:
      - type: regex_parser
        regex: '(?s)^(?P<time>\S+ \S+) (?P<text>.*)$'
        timestamp: {parse_from: attributes.time, layout: '%Y-%m-%d %H:%M:%S', location: UTC}
      - {type: move, from: attributes.text, to: body}
processors:
  transform: {log_statements: ['set(log.attributes["id"], UUID())']}
  batch:
exporters: {otlphttp: {endpoint: "https://gateway.example", timeout: 5s}}
service:
  pipelines:
    logs: {receivers: [otlp, filelog], processors: [transform, batch], exporters: [otlphttp]}
"#;

const GATEWAY: &str = r#"
receivers: {otlp: {protocols: {grpc: }}}
processors: {transform/own: {error_mode: propagate, log_statements: [], trace_statements: []}}
exporters: {otlphttp: {endpoint: "https://vendor.example"}}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [transform/own], exporters: [otlphttp]}
    traces: {receivers: [otlp], processors: [transform/own], exporters: [otlphttp]}
"#;

const ORDERS: &str = "2027-01-05 15:04:05 paid by kim@example.org\n2027-01-05 15:04:06 shipped\n";
const SEARCH: &str = "2027-01-05 15:04:07 no results\n";

fn otelcol() -> String {
    programs().join("otelcol-test").display().to_string()
}

/// With one replacement in both configs.
fn family([old, new]: [&str; 2], samples: &[&str]) -> String {
    let role = |name: &str, config: &str| json!({"name": name, "selector": format!("role = {name}"), "config": config.replace(old, new)});
    let spec = json!({"telemetry": false, "samples": samples, "roles": [role("agent", AGENT), role("gateway", GATEWAY)]});
    json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": spec})
        .to_string()
}

async fn scene(options: &[&str]) -> Scene {
    let scene = Scene::at(1, options).await;
    scene.apply(&plans().join("---\n"));
    scene.apply(&family(["", ""], &[]));
    scene.complete("edge").await;

    let attribute = json!({"key": "http.method", "value": {"stringValue": "GET"}});
    let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "cart", "attributes": [attribute]}]}]}]});
    for (name, text) in [
        ("orders.log", ORDERS),
        ("search.log", SEARCH),
        ("spans.json", &spans.to_string()),
    ] {
        scene.server.write(name, text);
    }
    scene
}

fn manifest(scene: &Scene, edit: [&str; 2]) -> String {
    let text = family(edit, &["orders.log", "search.log", "spans.json"]);
    scene.server.write("edge.yaml", &text).display().to_string()
}

/// Each as `summary: example`.
fn changes(scene: &Scene, edit: [&str; 2], options: &[&str]) -> Vec<String> {
    let diff = scene
        .cli
        .json(&[&["diff", "-f", &manifest(scene, edit)], options].concat());
    let list = |it: &Value| it.as_array().cloned().unwrap_or_default();
    let line = |it: Value| {
        format!(
            "{}: {}",
            it["summary"].as_str().unwrap(),
            it["example"].as_str().unwrap()
        )
    };

    let review = &diff["content"][0];
    let changes = list(&review["roles"])
        .into_iter()
        .flat_map(|it| list(&it["changes"]));
    let gaps = list(&review["not_checked"])
        .into_iter()
        .map(|it| it.as_str().unwrap().to_owned());
    changes.map(line).chain(gaps).collect()
}

const ZONE: [&str; 2] = ["location: UTC", "location: Europe/Berlin"];

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_change_is_named_with_a_count_and_an_example() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    let logs = |statement: &str| format!("log_statements: ['{statement}']");
    let spans = |statements: &str| format!("trace_statements: [{statements}]");
    let (no_logs, no_spans, include) =
        ("log_statements: []", "trace_statements: []", "shop/*.log]");

    let cases: [(&str, &str, &[&str]); 10] = [
        (
            ZONE[0],
            ZONE[1],
            &[r#"time differs in 3 of 3 logs: "2027-01-05T15:04:05Z" → "2027-01-05T14:04:05Z""#],
        ),
        (
            include,
            "shop/*.log]\n    exclude: [/var/log/shop/s*.log]",
            &[r#"drops 1 of 3 logs: "no results""#],
        ),
        (
            include,
            "shop/*.log]\n    multiline: {line_start_pattern: '^\\['}",
            &["drops or merges 1 of 3 logs", "body differs in"],
        ),
        (
            no_logs,
            &logs(r#"set(log.body, "x") where log.body == "shipped""#),
            &[r#"body differs in 1 of 3 logs: "shipped" → "x""#],
        ),
        (
            no_logs,
            &logs("set(log.body, ParseJSON(log.body))"),
            &["a processor returns an error for 3 of 3 logs: "],
        ),
        (
            no_spans,
            &spans("'keep_keys(span.attributes, [\"a\"])'"),
            &[r#"attribute http.method is lost in 1 of 1 span: "GET""#],
        ),
        (
            no_spans,
            &spans(
                "'set(span.attributes[\"m\"], span.attributes[\"http.method\"])', 'keep_keys(span.attributes, [\"m\"])'",
            ),
            &["attribute http.method becomes attribute m in 1 of 1 span"],
        ),
        (
            "    traces:",
            "    logs/again: {receivers: [otlp], exporters: [otlphttp]}\n    traces:",
            &["otlphttp gets 3 of 3 logs more than once"],
        ),
        ("filelog", "filelog/shop", &[]),
        ("timeout: 5s", "timeout: 9s", &[]),
    ];
    for (old, new, expected) in cases {
        let found = changes(&scene, [old, new], &[]);
        let fits = found.len() == expected.len()
            && found
                .iter()
                .zip(expected)
                .all(|(it, start)| it.starts_with(start));
        assert!(fits, "{new}: {found:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_example_is_masked_on_either_collector_and_a_comment_has_it() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    scene.cli.apply(&shipped_overlay());
    scene.cli.ok(&[
        "rollout",
        "start",
        "overlay/mask-emails",
        "--plan=quick",
        "--yes",
        "--wait",
    ]);

    let edit = ["shop/*.log]", "shop/s*.log]"];
    for options in [&[][..], &["--otelcol", &otelcol()]] {
        assert_eq!(
            changes(&scene, edit, options),
            [r#"drops 2 of 3 logs: "paid by ****""#]
        );
    }
    let comment = scene
        .cli
        .ok(&["diff", "-f", &manifest(&scene, edit), "-o", "markdown"]);
    assert!(
        comment.contains("**Records**\n\n```text\nfamily/edge\n  agent: drops 2 of 3 logs\n"),
        "{comment}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_not_checked_is_said_with_its_remedy() {
    let scene = scene(&[]).await;
    let without_collector = changes(&scene, ZONE, &[]);
    assert!(
        without_collector[0].contains("pass --otelcol BINARY"),
        "{without_collector:?}"
    );

    let file = scene.server.write("plain.yaml", &family(ZONE, &[]));
    let without_sample = scene.cli.ok(&[
        "diff",
        "-f",
        file.to_str().unwrap(),
        "--otelcol",
        &otelcol(),
    ]);
    for part in [
        "no sample has logs from filelog",
        "Real content was not checked",
        "--sample FILE",
    ] {
        assert!(without_sample.contains(part), "{part} in {without_sample}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_and_add_show_the_changes_too() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    let sample = scene
        .server
        .write("pasted.txt", ORDERS)
        .display()
        .to_string();

    let added = scene.cli.run(&[
        "add",
        "drop-text",
        "--family=edge/agent",
        "--set=text=shipped",
        "--sample",
        &sample,
    ]);
    assert!(
        added.stderr.contains("agent: drops 1 of 2 logs"),
        "{added:#?}"
    );

    let editing = scene
        .cli
        .with_env("VISUAL", "sed -i 's|location: UTC|location: Asia/Tokyo|'");
    let edited = editing.run(&["edit", "family/edge", "--sample", &sample]);
    assert!(
        edited.code == 0 && edited.stderr.contains("agent: time differs in 2 of 2 logs"),
        "{edited:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_that_no_sample_tries_is_not_called_unchanged() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    let logs = scene.server.write("more.log", ORDERS).display().to_string();
    let blanks =
        |condition: &str| format!("log_statements: ['set(log.body, \"\") where {condition}']");

    let cases: [(&str, &str, &[&str]); 3] = [
        (
            "trace_statements: []",
            "trace_statements: ['set(span.name, \"x\")']",
            &["Role gateway: no sample has traces from otlp"],
        ),
        (
            "[otlp, filelog]",
            "[filelog]",
            &[
                "drops all logs from otlp: ",
                "Role agent: no sample has logs from otlp",
            ],
        ),
        (
            "log_statements: []",
            &blanks("log.body == \"${env:STAGE}\""),
            &["Role gateway: a sample has no values for the references of processor transform/own"],
        ),
    ];
    for (old, new, expected) in cases {
        assert_eq!(changes(&scene, [old, new], &["--sample", &logs]), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_example_has_a_secret_or_what_only_one_side_masks() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    let attribute = json!({"key": "db.password", "value": {"stringValue": "correcthorse"}});
    let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "cart", "attributes": [attribute]}]}]}]});
    scene.server.write("spans.json", &spans.to_string());

    let deletes = [
        "trace_statements: []",
        "trace_statements: ['keep_keys(span.attributes, [\"a\"])']",
    ];
    assert_eq!(
        changes(&scene, deletes, &[]),
        ["attribute db.password is lost in 1 of 1 span: "]
    );

    let own = "transform/own: {error_mode: propagate, log_statements: [], trace_statements: []}";
    let masking = family(
        [
            own,
            "redaction: {allow_all_keys: true, summary: silent, blocked_values: ['kim@']}",
        ],
        &["orders.log"],
    );
    let file = scene.server.write(
        "masking.yaml",
        &masking.replace("transform/own", "redaction"),
    );
    let shown = scene.cli.ok(&["diff", "-f", file.to_str().unwrap()]);
    assert!(
        shown.contains("differs in 1 of 2 logs") && !shown.contains("example.org"),
        "{shown}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_changed_row_of_variables_runs_or_is_counted() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    let with_zone = |zone: &str| {
        let mut manifest: Value = serde_json::from_str(&family(
            [ZONE[0], "location: '${var:zone}'"],
            &["orders.log"],
        ))
        .unwrap();
        let rows =
            ["a", "agent", "b", "c", "gateway"].map(|it| (it.to_owned(), json!({"zone": zone})));
        manifest["spec"]["variables"] =
            json!({"by": "role", "values": serde_json::Map::from_iter(rows)});
        manifest.to_string()
    };
    scene.apply(&with_zone("UTC"));
    scene.complete("edge").await;

    let file = scene.server.write("edge.yaml", &with_zone("Asia/Tokyo"));
    let shown = scene.cli.ok(&[
        "diff",
        "-f",
        file.to_str().unwrap(),
        "--otelcol",
        &otelcol(),
    ]);
    assert_eq!(
        shown.matches("time differs in 2 of 2 logs").count(),
        4,
        "{shown}"
    );
    assert!(shown.contains("The edit has 1 more changed row"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_references_of_the_default_metrics_excuse_no_invalid_config() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    let own = "transform/own: {error_mode: propagate, log_statements: [], trace_statements: []}";
    let invalid = family(
        [
            own,
            "resource: {attributes: [{key: a, value: b, action: delete}]}",
        ],
        &[],
    );
    let invalid = invalid
        .replace("transform/own", "resource")
        .replace(r#""telemetry":false"#, r#""telemetry":true"#);

    let file = scene.server.write("invalid.yaml", &invalid);
    let refused = scene.cli.run(&["apply", "-f", file.to_str().unwrap()]);
    assert!(
        refused.code != 0 && refused.stderr.contains("delete"),
        "{refused:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_source_gets_the_sample_that_it_names() {
    let scene = scene(&["--otelcol", &otelcol()]).await;
    let added = family(
        ["[otlp, filelog]", "[otlp, filelog, filelog/search]"],
        &["orders.log", "search.log"],
    );
    let added = added.replace(
        "  filelog:",
        "  filelog/search: {include: [/srv/search.log]}\\n  filelog:",
    );

    let file = scene.server.write("edge.yaml", &added);
    let shown = scene.cli.ok(&["diff", "-f", file.to_str().unwrap()]);
    assert!(
        shown.contains("newly exports 1 of 3 logs") && !shown.contains("Not checked. Role"),
        "{shown}"
    );
}
