//! `spec.durability` on a real collector. The ground-truth suite counts the records.

use system_tests::states::StateName;

use serde_json::{Value, json};

use crate::fleet::watch;
use crate::peers::programs;
use crate::site::Site;

const CONFIG: &str = r#"
receivers: {file_log: {include: ["${env:MUSTER_STORAGE_DIR}/none.log"]}}
processors: {batch: {send_batch_size: 100}}
exporters: {otlphttp: {endpoint: "http://${env:AGENT_OTLP_ENDPOINT}"}}
service: {pipelines: {logs: {receivers: [file_log], processors: [batch], exporters: [otlphttp]}}}
"#;

fn spec(directory: &str) -> Value {
    let role = json!({"name": "agent", "selector": "host.name = web", "config": CONFIG});
    json!({"precedence": 1, "durability": {"directory": directory}, "roles": [role], "tests": [{"alwaysKeeps": "order-17"}]})
}

#[test]
fn the_generated_config_runs_without_drift_and_an_unwritable_directory_stops_at_the_canary() {
    let site = Site::with(&[
        "--otelcol",
        programs().join("otelcol-test").to_str().unwrap(),
    ]);
    let _supervisor = site.connect("web", &["--apply-timeout=5s"]);
    let unused = site.home.path().join("unused");
    site.store("web", &spec(unused.to_str().unwrap()));
    let preview = site.cli.json(&["preview", "web"]);
    assert_eq!(preview["restart_risks"], json!([]));
    assert!(
        !unused.exists(),
        "the server's validation or leak test created it"
    );

    site.store("web", &spec("${env:MUSTER_STORAGE_DIR}/durability"));
    watch(&site.cli, &site.roll_out("web")).completed();
    assert_eq!(site.agent("web")["drift"], json!([]));

    let below_a_file = site.file("file", "") + "/queues";
    site.store("web", &spec(&below_a_file));
    let stopped = watch(&site.cli, &site.roll_out("web")).rollout;
    assert_eq!(stopped.state_name(), "rolled back", "{stopped:#}");
    let error = stopped["errors"][0]["error"].as_str().unwrap();
    assert!(
        error.contains(&below_a_file) && error.contains("not a directory"),
        "{error}"
    );
    let risks = stopped["restart_risks"].as_array().unwrap().iter();
    let kinds: Vec<_> = risks.map(|it| it["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["skips", "abandoned queue"]);
}
