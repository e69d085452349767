use super::*;
use crate::value::testing::flow;

const SAFE: &str = "{extensions: {file_storage: {directory: /a}},
    receivers: {filelog: {storage: file_storage}, journald: {}, otlp: {}},
    processors: {batch: {}, tail_sampling: {}},
    exporters: {otlphttp: {sending_queue: {storage: file_storage}}, kafka: {}},
    service: {pipelines: {logs: {receivers: [filelog], processors: [batch], exporters: [otlphttp, kafka]}}}}";

fn with(old: &str, new: &str) -> Value {
    assert!(SAFE.contains(old), "{old}");
    flow(&SAFE.replace(old, new))
}

fn found(from: &Value, to: &Value) -> String {
    let all = risks(from, to)
        .into_iter()
        .map(|it| format!("{} {}", it.kind.name(), it.component));
    all.collect::<Vec<_>>().join(", ")
}

#[test]
fn each_change_has_its_risks_in_each_direction() {
    let (queue, both) = (
        "abandoned queue otlphttp",
        "skips filelog, abandoned queue otlphttp",
    );
    let stored = "filelog: {storage: file_storage}";
    for (old, new, forward, back) in [
        ("kafka", "kafka/renamed", "", ""),
        ("file_storage", "file_storage/renamed", "", ""),
        ("/a", "/a/", "", ""),
        ("[filelog]", "[otlp]", "", ""),
        ("/a", "/b", both, both),
        ("file_storage", "db_storage", both, both),
        (stored, "filelog: null", "skips filelog", "skips filelog"),
        (
            stored,
            "filelog: {start_at: beginning}",
            "repeats filelog",
            "skips filelog",
        ),
        ("filelog", "file_log", "skips file_log", "skips filelog"),
        ("[filelog]", "[filelog, journald]", "skips journald", ""),
        ("[batch]", "[tail_sampling]", "", "stateful tail_sampling"),
        ("otlphttp", "otlp_http", queue, "abandoned queue otlp_http"),
        ("[otlphttp, kafka]", "[kafka]", queue, ""),
        (
            "sending_queue: {",
            "sending_queue: {enabled: false, ",
            queue,
            "",
        ),
        ("logs:", "traces:", queue, queue),
        ("logs:", "logs/renamed:", "", ""),
    ] {
        let (safe, changed) = (flow(SAFE), with(old, new));
        assert_eq!(
            [found(&safe, &changed), found(&changed, &safe)],
            [forward, back],
            "{new}"
        );
    }
}

#[test]
fn other_receivers_with_a_position_are_named() {
    for (id, settings, expected) in [
        (
            "windows_event_log",
            r#"{storage: "", start_at: "${env:AT}"}"#,
            "skips windows_event_log",
        ),
        ("filelog", r#""${file:f}""#, "skips filelog"),
        (
            "sqlquery",
            "{queries: [{tracking_column: id}]}",
            "repeats sqlquery",
        ),
        ("sqlquery", "{queries: [{sql: x}]}", ""),
        (
            "receiver_creator",
            "{receivers: {filelog/pod: {config: {start_at: beginning}}}}",
            "repeats receiver_creator",
        ),
        (
            "receiver_creator",
            "{receivers: {filelog: {config: {storage: s}}, redis: {}}}",
            "",
        ),
    ] {
        let config = flow(&format!(
            "{{receivers: {{{id}: {settings}}}, service: {{pipelines: {{logs: {{receivers: [{id}]}}}}}}}}"
        ));
        assert_eq!(found(&config, &config), expected);
    }
}

#[test]
fn a_bridge_restarts_only_the_collectors_that_change() {
    let risky = SAFE.replace("[batch]", "[tail_sampling]");
    let bridge = |image| {
        flow(&format!(
            "{{ns/a: {{config: {risky}}}, ns/b: {{image: {image}, config: {risky}}}}}"
        ))
    };
    let paths: Vec<Path> = risks(&bridge(1), &bridge(2))
        .into_iter()
        .map(|it| it.path)
        .collect();
    assert_eq!(
        paths,
        [Path::of(["ns/b", "config", "processors", "tail_sampling"])]
    );
}

#[test]
fn a_hosts_local_files_and_variables_count_on_both_sides() {
    let on = |delivered: &Value, next: &Value, effective: Option<&Value>| {
        let [before, after] = on_host(delivered, next, effective);
        found(&before, &after)
    };
    let safe = flow(SAFE);
    let local_pipeline = with("logs:", "logs/local: {receivers: [journald]}, logs:");
    assert_eq!(
        on(&safe, &with("kafka", "zipkin"), Some(&local_pipeline)),
        "skips journald"
    );
    assert_eq!(
        on(&local_pipeline, &safe, Some(&local_pipeline)),
        "",
        "it was delivered, and is removed"
    );

    let [old, new] = ["filelog: {}", "filelog: {include: [b]}"]
        .map(|it| with("filelog: {storage: file_storage}", it));
    assert_eq!(
        on(&old, &new, Some(&safe)),
        "",
        "a local file sets the storage"
    );
    assert_eq!(on(&old, &new, None), "skips filelog");
    assert_eq!(on(&safe, &new, Some(&safe)), "skips filelog");

    let by_variable = with("/a", r#""${env:DIR}""#);
    assert_eq!(on(&by_variable, &by_variable, Some(&safe)), "");
    assert_eq!(on(&by_variable, &safe, Some(&safe)), "");
}

#[test]
fn a_config_is_idle_without_a_real_exporter() {
    assert!(is_idle(&Value::Null) && is_idle(&with("[otlphttp, kafka]", "[nop]")));
    assert!(!is_idle(&flow(SAFE)));
}

#[test]
fn only_a_queue_on_disk_is_abandoned() {
    let (safe, renamed) = (flow(SAFE), with("otlphttp", "otlp_http"));
    assert_eq!(abandoned_queues(&safe, &renamed), ["otlphttp"]);
    assert_eq!(abandoned_queues(&safe, &with("kafka", "kafka/b")), [""; 0]);
    let text = &risks(&safe, &renamed)[0].text;
    assert!(text.ends_with("keep the exporter's name"), "{text}");
}
