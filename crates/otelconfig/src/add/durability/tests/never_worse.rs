//! Where the usual settings would do harm, they are left out or the harm is named.

use super::*;

fn only_to(id: &str, settings: &str) -> Value {
    durable(&format!(
        "{{exporters: {{{id}: {settings}}}, service: {{pipelines: {{logs: {{exporters: [{id}]}}}}}}}}"
    ))
}

#[test]
fn a_queue_that_its_author_sized_in_batches_still_gets_batches() {
    let config = only_to("otlp", "{sending_queue: {queue_size: 20}}");
    let expected = flow("{queue_size: 20, storage: file_storage/muster}");
    assert_eq!(config.at(&BATCH[..3]), Some(&expected));
    assert_eq!(config.at(&PROCESSORS), Some(&flow("[filter, batch]")));
    assert!(named(&config)[0].ends_with("give it in bytes"));
}

#[test]
fn the_authors_batch_keeps_its_unit() {
    let config = only_to("otlp", "{sending_queue: {batch: {max_size: 9000}}}");
    assert_eq!(
        config.at(&BATCH),
        Some(&flow("{max_size: 9000, sizer: items}"))
    );
    assert_eq!(
        why_outdated(&format!("{}sizer: items", Edition::Second.header())),
        None
    );
    let hidden = only_to("otlp", r#"{sending_queue: {batch: "${file:b}"}}"#);
    assert_eq!(hidden.at(&BATCH[..3]).unwrap().at(&["sizer"]), None);
}

#[test]
fn only_exporters_that_give_up_on_rejections_retry_forever() {
    for (id, why) in [
        ("zipkin", "also retries rejected"),
        ("clickhouse", "also retries rejected"),
        ("datadog", "its own client"),
        ("google_cloud", "its own client"),
    ] {
        let config = only_to(id, "{timeout: 5s}");
        let settings = config.at(&["exporters", id]).unwrap();
        assert_eq!(queue_storage(settings), Some(STORAGE));
        assert_eq!(settings.at(&["retry_on_failure"]), None);
        assert_eq!(config.at(&PROCESSORS), Some(&flow("[filter, batch]")));
        assert!(named(&config).concat().contains(why), "{id}");
    }
    let endless = only_to("zipkin", "{retry_on_failure: {max_elapsed_time: 0s}}");
    assert!(named(&endless).concat().contains("can stop its queue"));
}

#[test]
fn an_exporter_that_forwards_its_senders_identity_keeps_its_memory_queue() {
    let config = durable(
        "{extensions: {headers_setter: {headers: [{key: tenant, from_attribute: subject}]}},
          exporters: {otlp: {auth: {authenticator: headers_setter}}}}",
    );
    assert_eq!(config.at(&BATCH[..3]), None);
    assert!(named(&config)[0].contains("from_attribute"));
}

#[test]
fn other_components_that_a_restart_affects_are_named() {
    for (section, id, settings, expected) in [
        (
            "receivers",
            "k8s_objects",
            "{objects: [{mode: watch}]}",
            "unprotected",
        ),
        ("receivers", "k8s_objects", "{objects: [{name: pods}]}", ""),
        ("receivers", "k8s_events", "{}", "unprotected"),
        ("receivers", "k8s_events", "{storage: own}", ""),
        ("receivers", "aws_cloudwatch", "{}", "unprotected"),
        ("receivers", "azure_event_hub", "{}", "unprotected"),
        (
            "receivers",
            "receiver_creator",
            "{discovery: {enabled: true}}",
            "skips",
        ),
        (
            "receivers",
            "receiver_creator",
            "{discovery: {enabled: false}}",
            "",
        ),
        ("processors", "queue_batch", "{}", "unprotected"),
        ("processors", "queue_batch", "{wait_for_result: true}", ""),
        ("processors", "k8s_attributes", "{}", "unenriched"),
        (
            "processors",
            "k8sattributes",
            "{wait_for_metadata: true}",
            "",
        ),
        ("processors", "k8sattributes", "{passthrough: true}", ""),
    ] {
        let config = durable(&format!(
            "{{{section}: {{{id}: {settings}}}, service: {{pipelines: {{logs: {{{section}: [{id}]}}}}}}}}"
        ));
        let kinds = String::from_iter(risks(&config, &config).iter().map(|it| it.kind.name()));
        assert_eq!(kinds, expected, "{id}: {settings}");
    }
}

#[test]
fn destinations_behind_one_receiver_wait_for_each_other() {
    let both = vec![("otlp", "otlp_http"), ("otlp_http", "otlp")];
    for (pipelines, expected) in [
        ("logs: {exporters: [otlp, otlp_http]}", both.clone()),
        (
            "logs/b: {receivers: [otlp], exporters: [otlp_http]}",
            both.clone(),
        ),
        (
            "logs: {exporters: [otlp, forward]}, logs/b: {receivers: [forward], exporters: [otlp_http]}",
            both,
        ),
        ("logs: {exporters: [otlp, file]}", vec![("otlp", "file")]),
        (
            "logs/b: {receivers: [otlp], processors: [batch/b], exporters: [otlp_http]}",
            vec![("otlp", "otlp_http")],
        ),
        (
            "logs: {processors: [batch/b], exporters: [otlp, otlp_http]}",
            vec![],
        ),
        (
            "logs/b: {receivers: [otlp/b], exporters: [otlp_http]}",
            vec![],
        ),
        (
            "traces: {receivers: [otlp], exporters: [otlp_http]}",
            vec![],
        ),
    ] {
        let change = format!(
            "{{exporters: {{otlp_http: {{endpoint: b}}}}, connectors: {{forward: {{}}}},
               processors: {{batch/b: {{send_batch_max_size: 9000}}}}, service: {{pipelines: {{{pipelines}}}}}}}"
        );
        let config = durable(&change);
        assert_eq!(Vec::from_iter(coupled(&config)), expected, "{pipelines}");
        let warnings = |it: &Value| named(it).concat().matches("holds up").count();
        assert_eq!(
            [warnings(&config), warnings(&authored(&change))],
            [expected.len(), 0]
        );
    }
}
