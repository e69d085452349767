mod never_worse;

use super::*;
use crate::judge::components::{Used, too_old};
use crate::judge::restart::risks;
use crate::judge::validate::{Policy, Rule, check_policies};
use crate::read::merge::over;
use crate::value::testing::flow;

const BASE: &str = "{receivers: {otlp: {}, filelog: null, file_log/unused: {}}, processors: {batch: null, filter: {}},
    exporters: {otlp: {endpoint: backend}, debug: {}},
    service: {pipelines: {logs: {receivers: [otlp, filelog], processors: [filter, batch], exporters: [otlp, debug]}}}}";
const PROCESSORS: [&str; 4] = ["service", "pipelines", "logs", "processors"];
const BATCH: [&str; 4] = ["exporters", "otlp", "sending_queue", "batch"];

fn in_directory(directory: &str) -> Durability {
    Durability {
        directory: directory.into(),
    }
}

fn authored(change: &str) -> Value {
    Value::Map(over(
        flow(BASE).as_map().unwrap().clone(),
        flow(change).as_map().unwrap(),
    ))
}

/// [`BASE`] with a change, and with the generated file.
fn durable(change: &str) -> Value {
    let own = authored(change);
    let generated = in_directory("/data").generate("agent", &own).unwrap();
    Value::Map(over(own.as_map().unwrap().clone(), &generated))
}

fn named(config: &Value) -> Vec<String> {
    risks(config, config)
        .into_iter()
        .map(|it| it.text)
        .collect()
}

#[test]
fn a_plain_config_is_protected_completely() {
    let change = "{service: {extensions: [zpages]}}";
    let generated = in_directory("/data").generate("agent", &authored(change));
    let expected = "{extensions: {file_storage/muster: {directory: /data/agent, create_directory: true}},
        receivers: {filelog: {storage: file_storage/muster, retry_on_failure: {enabled: true, max_elapsed_time: 0s}}},
        exporters: {otlp: {retry_on_failure: {max_elapsed_time: 0s}, sending_queue: {storage: file_storage/muster,
            sizer: bytes, queue_size: 1073741824, batch: {sizer: bytes, min_size: 500000, max_size: 4194304, flush_timeout: 200ms}}}},
        service: {extensions: [zpages, file_storage/muster], pipelines: {logs: {processors: [filter]}}}}";
    assert_eq!(Value::Map(generated.unwrap()), flow(expected));
    let config = durable(change);
    assert_eq!(named(&config), [""; 0]);
    assert_eq!(for_added_components(&config, Edition::Second), Map::new());
    let again = in_directory("/data").generate("agent", &config).unwrap();
    assert_eq!(
        Vec::from_iter(again.keys()),
        ["service"],
        "an imported config has the rest"
    );
}

#[test]
fn an_exporter_that_is_only_declared_keeps_the_queue_of_its_local_file() {
    let config = durable(
        "{exporters: {otlp_http: {}}, service: {pipelines: {logs: {exporters: [otlp_http]}}}}",
    );
    assert_eq!(config.at(&["exporters", "otlp_http"]), Some(&flow("{}")));
    assert!(named(&config).iter().any(|it| it.contains("local file")));
}

#[test]
fn each_role_has_a_subdirectory() {
    for (directory, expected) in [
        ("/data/", "/data/a"),
        ("/", "/a"),
        (r"C:\otel\", r"C:\otel\a"),
        ("${env:DIR}", "${env:DIR}/a"),
    ] {
        assert_eq!(in_directory(directory).directory_of("a"), expected);
    }
}

#[test]
fn the_authors_settings_are_kept() {
    let own = "{receivers: {filelog: {storage: own, retry_on_failure: {enabled: true, max_elapsed_time: 0}}},
        exporters: {otlp: {endpoint: own, retry_on_failure: {max_elapsed_time: 0ms}, sending_queue: {storage: own, sizer: bytes, batch: {}}}}}";
    let config = durable(own);
    for path in [["receivers", "filelog"], ["exporters", "otlp"]] {
        assert_eq!(config.at(&path), flow(own).at(&path));
    }
    assert_eq!(named(&config), [""; 0]);
}

#[test]
fn an_exporter_that_cannot_take_storage_is_left_alone_and_named() {
    for (id, settings, why) in [
        (
            "otlp_grpc",
            "{sending_queue: {enabled: false}}",
            "is disabled",
        ),
        (
            "otlp_http",
            "{sending_queue: {wait_for_result: true}}",
            "wait_for_result",
        ),
        ("otlphttp", r#"{sending_queue: "${file:q}"}"#, "a reference"),
        ("kafka/a", r#""${file:k}""#, "a reference"),
        ("prometheusremotewrite", "{}", "does not know"),
    ] {
        let config = durable(&format!(
            "{{exporters: {{{id}: {settings}}}, service: {{pipelines: {{logs: {{exporters: [{id}]}}}}}}}}"
        ));
        assert_eq!(config.at(&["exporters", id]), Some(&flow(settings)));
        assert_eq!(config.at(&PROCESSORS), Some(&flow("[filter, batch]")));
        let named = named(&config);
        assert!(
            named.len() == 1 && named[0].contains(id) && named[0].contains(why),
            "{named:?}"
        );
    }
    let local = durable("{service: {pipelines: {logs: {exporters: [otlp/local]}}}}");
    assert_eq!(local.at(&["exporters", "otlp/local"]), None);
    assert!(named(&local)[0].contains("a local file"));
}

#[test]
fn settings_that_still_drop_records_are_named() {
    for (change, why) in [
        (
            "{receivers: {otlp: {protocols: {http: {include_metadata: true}}}}}",
            "processor batch",
        ),
        (
            "{exporters: {splunk_hec: {endpoint: backend}}, service: {pipelines: {logs: {exporters: [splunk_hec]}}}}",
            "processor batch",
        ),
        (
            "{exporters: {otlp: {retry_on_failure: {enabled: false}}}}",
            "first error",
        ),
        (
            "{exporters: {otlp: {retry_on_failure: {max_elapsed_time: 0.5h}}}}",
            "max_elapsed_time",
        ),
        (
            "{receivers: {filelog: {retry_on_failure: {enabled: false}}}}",
            "first error",
        ),
        (
            "{processors: {batch: {metadata_keys: [tenant]}}}",
            "processor batch",
        ),
        (
            r#"{processors: {batch: {send_batch_size: "${env:N}"}}}"#,
            "processor batch",
        ),
        (
            r#"{service: {pipelines: {logs: {processors: "${file:p}"}}}}"#,
            "processor batch",
        ),
    ] {
        let named = named(&durable(change));
        assert!(
            named.len() == 1 && named[0].contains(why),
            "{change}: {named:?}"
        );
    }
}

#[test]
fn a_queue_batches_like_the_processor_that_it_replaces() {
    for (change, expected) in [
        ("{processors: {batch: {timeout: 5s, send_batch_size: 10}}}", "flush_timeout: 5s, min_size: 1000"),
        ("{processors: {batch: {timeout: 0s}}}", "flush_timeout: 200ms, min_size: 0"),
        ("{exporters: {otlp: {sending_queue: {sizer: items, queue_size: 10}}}}", "flush_timeout: 200ms, min_size: 500"),
        ("{exporters: {otlp: {sending_queue: {sizer: bytes, queue_size: 9000}}}}", "flush_timeout: 200ms, min_size: 4500"),
        (
            "{connectors: {forward: {}}, processors: {batch/small: {send_batch_size: 1}},
              service: {pipelines: {logs: {exporters: [forward]},
                logs/out: {receivers: [forward], processors: [batch/small], exporters: [otlp, forward]}}}}",
            "flush_timeout: 200ms, min_size: 100",
        ),
    ] {
        let config = durable(change);
        assert_eq!(config.at(&BATCH), Some(&flow(&format!("{{sizer: bytes, max_size: 4194304, {expected}}}"))));
        assert_eq!(config.at(&PROCESSORS), Some(&flow("[filter]")));
    }
}

#[test]
fn batching_in_the_queue_satisfies_a_policy_that_requires_batch() {
    let rule = Rule::RequireProcessor {
        pipeline: "logs".into(),
        processor: "batch".into(),
    };
    let policies = [Policy { rule, only: None }];
    assert_eq!(check_policies(&durable("{}"), &policies), []);
    let without = durable("{service: {pipelines: {logs: {processors: []}}}}");
    assert_eq!(check_policies(&without, &policies).len(), 1);
}

#[test]
fn storage_that_cannot_be_added_is_an_error() {
    for (change, error) in [
        (r#"{extensions: "${file:e}"}"#, Error::Opaque("extensions")),
        (
            r#"{service: {extensions: "${env:E}"}}"#,
            Error::Opaque("service.extensions"),
        ),
        (
            "{extensions: {file_storage/muster: {directory: /other}}}",
            Error::OtherDirectory,
        ),
    ] {
        assert_eq!(
            in_directory("/data").generate("agent", &authored(change)),
            Err(error)
        );
    }
}

#[test]
fn it_needs_file_storage_and_a_recent_collector() {
    let used = Used::by(&durable("{}"));
    assert!(used.extensions.contains("file_storage"));
    let lacks = |version: &str| {
        let facts = [("service.version".to_owned(), version.to_owned())];
        too_old(&used, &std::collections::BTreeMap::from(facts))
    };
    assert_eq!(
        lacks("0.129.1").unwrap(),
        "support for `durability` (collector 0.130 or newer)"
    );
    assert_eq!(lacks("0.130.0"), None);
}

#[test]
fn a_limit_on_records_keeps_the_processor_and_no_queue_joins_its_batches() {
    let config = durable("{processors: {batch/limited: {send_batch_max_size: 10000}},
        service: {pipelines: {traces: {receivers: [otlp], processors: [batch/limited], exporters: [otlp]}}}}");
    assert_eq!(config.at(&BATCH), None);
    assert_eq!(config.at(&PROCESSORS), Some(&flow("[filter, batch]")));
    assert!(named(&config)[1].contains("Remove its send_batch_max_size"));
}

#[test]
fn batching_moves_only_where_the_size_on_the_wire_is_known() {
    for (id, settings, moves) in [
        ("otlp_grpc", "{endpoint: a}", true),
        ("otlphttp/a", "{endpoint: a}", true),
        ("otlp_http", "{encoding: proto}", true),
        ("otlp_http", "{encoding: json}", false),
        ("otlp_http", r#"{encoding: "${env:ENCODING}"}"#, false),
        ("kafka", "{traces: {encoding: otlp_json}}", false),
        ("kafka", "{brokers: [a]}", false),
        ("clickhouse", "{endpoint: a}", false),
        ("coralogix", "{domain: a}", false),
        ("zipkin", "{endpoint: a}", false),
    ] {
        let config = durable(&format!(
            "{{exporters: {{{id}: {settings}}}, service: {{pipelines: {{logs: {{exporters: [otlp, {id}]}}}}}}}}"
        ));

        let processors = if moves { "[filter]" } else { "[filter, batch]" };
        assert_eq!(
            config.at(&PROCESSORS),
            Some(&flow(processors)),
            "{id}: {settings}"
        );
        for exporter in ["otlp", id] {
            assert_eq!(
                batching::has_batch(&config, exporter),
                moves,
                "{id}: {settings}"
            );
            let settings = config.at(&["exporters", exporter]).unwrap();
            assert_eq!(queue_storage(settings), Some(STORAGE));
        }
        let is_named = named(&config).concat().contains("that its backend accepts");
        assert_eq!(is_named, !moves, "{id}: {settings}");
    }
}

#[test]
fn a_queue_whose_author_sized_its_batches_replaces_the_processor() {
    let batch = "{sizer: items, max_size: 500}";
    let config = durable(&format!(
        "{{exporters: {{kafka: {{sending_queue: {{batch: {batch}}}}}}}, service: {{pipelines: {{logs: {{exporters: [kafka]}}}}}}}}"
    ));
    let path = ["exporters", "kafka", "sending_queue", "batch"];
    assert_eq!(config.at(&path), Some(&flow(batch)));
    assert_eq!(config.at(&PROCESSORS), Some(&flow("[filter]")));
    assert_eq!(named(&config), [""; 0]);
}

#[test]
fn only_generated_sizes_that_do_not_hold_on_the_wire_need_a_repair() {
    let sized = "{sizer: bytes, min_size: 495000, max_size: 990000}";
    for (id, settings, batch, is_named) in [
        ("kafka", "{}", sized, true),
        ("clickhouse/a", "{}", sized, true),
        ("otlp_http", "{encoding: json}", sized, true),
        ("otlp_http", "{}", sized, false),
        ("otlp", "{}", sized, false),
        // The author's batch gets only its unit.
        ("kafka", "{}", "{sizer: items}", false),
        ("kafka", "{}", "null", false),
    ] {
        let generated = flow(&format!(
            "{{exporters: {{{id}: {{sending_queue: {{batch: {batch}}}}}}}}}"
        ));
        let config = flow(&format!("{{exporters: {{{id}: {settings}}}}}"));
        let why = why_lossy(&generated, &config);
        assert_eq!(why.is_some(), is_named, "{id}: {settings}, {batch}");
    }
}

#[test]
fn queues_behind_routing_wait_for_room() {
    let routed = |first: &str, settings: &str| {
        flow(&format!(
            "{{receivers: {{filelog: {{}}}}, connectors: {{routing: {{}}, forward: {{}}}},
              processors: {{batch: {{}}, batch/stays: {{send_batch_max_size: 100}}}},
              exporters: {{otlp/a: {{endpoint: a, sending_queue: {{{settings}}}}}, otlp/b: {{endpoint: b}}, otlp/all: {{endpoint: all}}}},
              service: {{pipelines: {{
                logs: {{receivers: [filelog], exporters: [routing, otlp/all]}},
                logs/a: {{receivers: [routing], processors: [{first}], exporters: [otlp/a]}},
                logs/on: {{receivers: [routing], exporters: [forward]}},
                logs/b: {{receivers: [forward], exporters: [otlp/b]}}}}}}}}"
        ))
    };

    for (own, expected) in [
        (routed("", ""), [true, true, false]),
        (routed("batch", ""), [true, true, false]),
        (routed("batch/stays", ""), [false, true, false]),
        (routed("", "block_on_overflow: false"), [false, true, false]),
    ] {
        let generated = in_directory("/data").generate("agent", &own).unwrap();
        let merged = Value::Map(over(own.as_map().unwrap().clone(), &generated));
        let waits = |id| {
            merged.at(&["exporters", id, "sending_queue", "block_on_overflow"])
                == Some(&Value::Bool(true))
        };

        assert_eq!(["otlp/a", "otlp/b", "otlp/all"].map(waits), expected);
        assert_eq!(why_lossy(&Value::Map(generated), &merged), None);
    }

    let older = routed("", "storage: file_storage/muster");
    assert!(why_lossy(&flow("{}"), &older).is_some_and(|it| it.contains("routing")));
}
