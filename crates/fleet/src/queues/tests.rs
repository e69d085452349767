use super::*;
use crate::testing::{list, map, names};

fn exporters(id: &str, settings: Value) -> Exporters {
    let pipelines = map([("logs", map([("exporters", names([id, "debug", "count"]))]))]);
    let readers = list([map([("periodic", map([("interval", Value::Int(2_000))]))])]);
    let telemetry = map([("metrics", map([("readers", readers)]))]);
    Exporters::of(&map([
        ("connectors", map([("count", Value::Null)])),
        (
            "exporters",
            map([(id, settings), ("otlp/unused", Value::Null)]),
        ),
        (
            "service",
            map([("pipelines", pipelines), ("telemetry", telemetry)]),
        ),
    ]))
}

fn with_queue(key: &str, value: Value) -> Exporters {
    exporters("otlp", map([("sending_queue", map([(key, value)]))]))
}

fn queue(size: u64, is_stalled: bool) -> Queue {
    Queue {
        exporter: "otlp".into(),
        size,
        fill: size as f32 / 1000.0,
        is_stalled,
        is_overflowing: false,
        lasts_seconds: 0.0,
    }
}

#[test]
fn only_a_used_exporter_with_a_backend_and_no_storage_has_a_memory_queue() {
    let plain = exporters("otlp", Value::Null);
    assert_eq!(
        (plain.has_memory_queue(), plain.interval_ms),
        (true, Some(2_000))
    );
    assert!(!exporters("file/archive", Value::Null).has_memory_queue());
    let stored = with_queue("storage", "file_storage".into());
    assert!(!stored.has_memory_queue() && stored.persistent().eq(["otlp"]));
    assert!(
        stored.may_repeat(&stored, &queue(1, true)) && !plain.may_repeat(&plain, &queue(1, true))
    );
    assert!(!stored.has_backlog(&plain, &queue(800, true)));
    assert!(stored.has_backlog(&plain, &queue(1000, true)), "it is full");
    let on_full_disk = Queue {
        is_overflowing: true,
        ..queue(30, true)
    };
    assert!(stored.is_full_on_disk(&on_full_disk));
}

#[test]
fn a_backlog_is_more_than_requests_in_flight_or_a_forming_batch() {
    let plain = exporters("otlp", Value::Null);
    for (written, most) in [
        (plain.clone(), 10),
        (with_queue("num_consumers", Value::Int(50)), 50),
        (with_queue("sizer", "items".into()), 499),
        (with_queue("batch", map([])), 499),
    ] {
        let queues = [queue(most, false), queue(most + 1, false), queue(1, true)];
        assert_eq!(
            queues.map(|it| plain.has_backlog(&written, &it)),
            [false, true, true]
        );
    }
}

#[test]
fn a_new_address_may_repair_an_exporter_and_new_storage_does_not() {
    let changes = |next| exporters("otlp", Value::Null).is_changed_in(&next, "otlp");
    assert!(changes(exporters(
        "otlp",
        map([("endpoint", "b:4317".into())])
    )));
    assert!(changes(exporters("kafka", Value::Null)));
    assert!(!changes(exporters("otlp/new", Value::Null)));
    assert!(changes(with_queue("num_consumers", Value::Int(50))));
    assert!(!changes(with_queue("storage", "file_storage".into())));
    assert!(!changes(exporters("otlp", map([]))));
}
