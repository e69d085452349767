//! `muster add --sample` in the real collector, on the server and beside the client.

use serde_json::{Value, json};
use system_tests::scene::{Scene, plans};

use crate::leak_tests::shipped_overlay;
use crate::peers::programs;

const CONFIG: &str = "
receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
processors: {filter: {logs: {log_record: ['IsMatch(body, \"healthz\")']}}}
exporters: {otlp: {endpoint: 'backend.example.com:4317'}}
service: {pipelines: {logs: {receivers: [otlp], processors: [filter], exporters: [otlp]}}}
";

const APP: &str = "\
2027-01-31T10:00:00Z ERROR no card for jane@example.com\r
2027-01-31T10:00:01Z INFO GET /healthz\r
the last line has no line break";

const TRACE: &str = "\
2027-01-31T10:00:00Z ERROR payment failed
java.lang.IllegalStateException: declined
\tat shop.Cart.charge(Cart.java:42)
2027-01-31T10:00:01Z INFO done
";

/// The records that reach the exporter, each as its time, severity and body.
fn arriving(response: &Value) -> Vec<String> {
    let logs = response["outputs"][0]["logs"].as_array().unwrap().iter();
    let line = |it: &Value| {
        ["time", "severity", "body"]
            .map(|key| it[key].as_str().unwrap())
            .join("|")
    };
    logs.map(line).collect()
}

fn otelcol() -> String {
    programs().join("otelcol-test").display().to_string()
}

async fn scene() -> Scene {
    let scene = Scene::at(1, &["--otelcol", &otelcol()]).await;
    let role = json!({"name": "agent", "selector": "role = agent", "config": CONFIG});
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "edge"}, "spec": {"precedence": 1, "telemetry": false, "roles": [role]}});
    scene.apply(&plans().join("---\n"));
    scene.apply(&family.to_string());
    scene.complete("edge").await;
    scene
}

fn sample(scene: &Scene, lines: &str, recipe: &[&str]) -> Value {
    let file = scene.server.write("sample.log", lines);
    let command = ["add", "--family=edge", "--sample", file.to_str().unwrap()];
    scene.cli.json(&[&command, recipe].concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_source_parses_its_lines_and_nothing_is_stored() {
    let scene = scene().await;

    let nginx = sample(
        &scene,
        "2027/01/31 10:00:00 [warn] 7#7: low on memory\n",
        &["nginx-logs", "--set=timezone=UTC"],
    );
    assert!(
        nginx["receiver"]
            .as_str()
            .unwrap()
            .ends_with("/nginx_errors")
    );
    assert_eq!(
        arriving(&nginx),
        ["2027-01-31T10:00:00.000Z|WARN|2027/01/31 10:00:00 [warn] 7#7: low on memory"]
    );

    for recipe in [
        ["multiline-log-file", "--set=path=/a.log"],
        ["kubernetes-logs", "--name=pods"],
    ] {
        let mut records = arriving(&sample(&scene, TRACE, &recipe));
        records.sort_by_key(|it| it.contains("|INFO|"));
        assert!(
            records.len() == 2
                && records[0].contains("|ERROR|")
                && records[0].ends_with("(Cart.java:42)"),
            "{records:#?}"
        );
    }

    let crash = "DEBUG cache miss\nTraceback (most recent call last):\n  File \"a.py\", line 1\nKeyError: 1\n";
    let records = arriving(&sample(
        &scene,
        crash,
        &["multiline-log-file", "--set=path=/a.log"],
    ));
    assert!(
        records.len() == 2 && records[1].starts_with("|ERROR|Traceback"),
        "{records:#?}"
    );

    let syslog = sample(
        &scene,
        "<12>1 2027-01-31T10:00:00Z db-1 shop - - - nearly full\n",
        &["syslog"],
    );
    assert_eq!(
        syslog["outputs"][0]["logs"][0]["resource"]["host.name"],
        "db-1"
    );
    let journal = sample(
        &scene,
        r#"{"MESSAGE":"nearly full","PRIORITY":"4","__REALTIME_TIMESTAMP":"1801389600000000"}"#,
        &["journald"],
    );
    assert!(
        arriving(&journal)[0].starts_with("2027-01-31T10:00:00.000Z|WARN|"),
        "{journal}"
    );
    assert_eq!(
        arriving(&sample(
            &scene,
            "order by\nkept\n",
            &["drop-text", "--set=text=order"]
        )),
        ["||kept"]
    );
    assert_eq!(
        scene.cli.json(&["families", "get", "edge"])["family"]["latest"],
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_decoded_as_its_source_would() {
    let scene = scene().await;
    let windows = scene.server.write("windows.log", "");
    let text = "\u{feff}ERROR in Zürich\r\nINFO done\r\n".encode_utf16();
    std::fs::write(&windows, Vec::from_iter(text.flat_map(u16::to_le_bytes))).unwrap();
    let command = [
        "add",
        "log-file",
        "--family=edge",
        "--set=path=/a.log",
        "--set=encoding=utf-16le",
        "--sample",
    ];
    let decoded = scene
        .cli
        .json(&[&command[..], &[windows.to_str().unwrap()]].concat());
    assert_eq!(
        arriving(&decoded),
        ["|ERROR|ERROR in Zürich", "|INFO|INFO done"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_shown_after_filters_and_masking_on_either_collector() {
    let scene = scene().await;
    scene.cli.apply(&shipped_overlay());
    scene.cli.ok(&[
        "rollout",
        "start",
        "overlay/mask-emails",
        "--plan=quick",
        "--yes",
        "--wait",
    ]);
    for collector in [&[][..], &["--otelcol", &otelcol()]] {
        let response = sample(
            &scene,
            APP,
            &[&["log-file", "--set=path=/a.log"], collector].concat(),
        );
        assert_eq!(response["records_read"], 3);
        assert_eq!(
            arriving(&response),
            [
                "2027-01-31T10:00:00.000Z|ERROR|2027-01-31T10:00:00Z ERROR no card for ****",
                "||the last line has no line break"
            ]
        );
    }
}
