//! The level and views that `telemetry.bytes` adds.
//!
//! Exporters count bytes only at the level `detailed`, which applies to all readers. A lower level is a list of views that
//! drop metrics, so the generated views drop the same ones, except for the bytes. Delivery hashes cover these tables.

use super::{Error, METRICS, map, nested};
use crate::value::{Map, Value};

/// Earlier collectors refuse a config that has views.
pub const FIRST_WITH_VIEWS: (u64, u64) = (0, 123);

/// Earlier collectors count no bytes.
pub const FIRST_WITH_BYTES: (u64, u64) = (0, 135);

const EXPORTER: &str = "go.opentelemetry.io/collector/exporter/exporterhelper";
const BATCH: &str = "go.opentelemetry.io/collector/processor/batchprocessor";
const QUEUE_BATCH: &str = "go.opentelemetry.io/collector/processor/queuebatchprocessor";
const ARROW: &str =
    "github.com/open-telemetry/opentelemetry-collector-contrib/internal/otelarrow/netstats";

/// A meter, and a glob for its instruments.
type Selector = (&'static str, &'static str);

const ONLY_DETAILED: [Selector; 12] = [
    (
        "go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc",
        "*",
    ),
    (
        "go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp",
        "*",
    ),
    (
        "go.opentelemetry.io/collector/processor/processorhelper",
        "otelcol_processor_internal_duration",
    ),
    ("go.opentelemetry.io/collector/service", "otelcol.*.size"),
    (EXPORTER, "otelcol_exporter_queue_batch_send_size"),
    (EXPORTER, "otelcol_exporter_enqueue_size"),
    (BATCH, "*_send_size_bytes"),
    (QUEUE_BATCH, "*_batch_send_size*"),
    (QUEUE_BATCH, "*_enqueue_size*"),
    (ARROW, "*_compressed_size"),
    (ARROW, "otelcol_exporter_recv*"),
    (ARROW, "otelcol_receiver_sent*"),
];

const NOT_BASIC: [Selector; 2] = [
    (BATCH, "*"),
    ("otel-arrow/pkg/otel/arrow_record", "arrow_*"),
];

/// Below `detailed`, these have no attributes that describe the error.
const FAILURES: [Selector; 2] = [
    (EXPORTER, "*_send_failed_*"),
    (QUEUE_BATCH, "*_send_failed_*"),
];

/// What to merge over the author's `service.telemetry.metrics`.
pub(super) fn settings(metrics: &Value) -> Result<Map, Error> {
    let given = |key| metrics.at(&[key]).filter(|it| !it.is_null());
    let mut settings = Map::from([("level".to_owned(), "detailed".into())]);
    // The author's views already replace those of any level.
    if given("views").is_some() {
        return Ok(settings);
    }
    let level = given("level").map_or(Some("normal"), Value::as_str);
    match level.map(str::to_ascii_lowercase).as_deref() {
        Some("detailed") => {}
        Some(level @ ("basic" | "normal")) => {
            settings.insert("views".to_owned(), Value::List(generated(level)));
        }
        _ => return Err(Error::UnknownLevel),
    }
    Ok(settings)
}

fn generated(level: &str) -> Vec<Value> {
    let view = |(meter, glob): Selector, stream: &Value| {
        let selector = map([
            ("meter_name", meter.into()),
            ("instrument_name", glob.into()),
        ]);
        map([("selector", selector), ("stream", stream.clone())])
    };
    let drop = nested(&["aggregation", "drop"], map([]));
    let errors = Value::List(vec!["error.type".into(), "error.permanent".into()]);
    let without_errors = nested(&["attribute_keys", "excluded"], errors);
    let mut views = Vec::from(ONLY_DETAILED.map(|it| view(it, &drop)));
    views.extend(FAILURES.map(|it| view(it, &without_errors)));
    if level == "basic" {
        views.extend(NOT_BASIC.map(|it| view(it, &drop)));
    }
    views
}

pub(crate) fn views(config: &Value) -> &[Value] {
    let views = config.at(&METRICS).and_then(|it| it.at(&["views"]));
    views.and_then(Value::as_list).unwrap_or_default()
}

/// Turns the generated views of a merged config back into the level that they stand for. Returns whether they were there.
pub fn remove_views(config: &mut Value) -> bool {
    // An effective config also has each view's unset fields.
    fn selector(view: &Value) -> [Option<&Value>; 2] {
        ["meter_name", "instrument_name"].map(|key| view.at(&["selector", key]))
    }
    let is_ours = |level: &&str| {
        let ours = generated(level);
        ours.iter()
            .map(selector)
            .eq(views(config).iter().map(selector))
    };
    let level = ["basic", "normal"].into_iter().find(is_ours);
    let (Some(level), Some(Value::Map(metrics))) = (level, config.at_mut(&METRICS)) else {
        return false;
    };
    metrics.remove("views");
    metrics.insert("level".to_owned(), level.into());
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::add::telemetry::{blind_spots, hidden_bytes, hides_counts, why_ignored};
    use crate::value::testing::flow;

    fn config(metrics: &str) -> Value {
        nested(&METRICS, Value::Map(settings(&flow(metrics)).unwrap()))
    }

    #[test]
    fn the_views_hide_nothing_from_muster_and_turn_back_into_their_level() {
        for (own, level) in [
            ("{}", "{level: normal}"),
            ("{level: Basic}", "{level: basic}"),
        ] {
            let mut config = config(own);
            assert_eq!([blind_spots(&config), hidden_bytes(&config)], [[], []]);
            assert_eq!(
                (hides_counts(&config), why_ignored(&config, "a")),
                (None, None)
            );
            assert_eq!(crate::read::redact::redact(&config), config);
            assert!(remove_views(&mut config));
            assert_eq!(config.at(&METRICS), Some(&flow(level)));
        }
    }

    #[test]
    fn the_authors_views_and_detail_are_kept() {
        let own = "{views: [{selector: {instrument_type: histogram}, stream: {aggregation: {drop: {}}}}]}";
        for metrics in ["{level: Detailed}", own] {
            assert_eq!(
                config(metrics).at(&METRICS),
                Some(&flow("{level: detailed}"))
            );
        }
        let mut own = nested(&METRICS, flow(own));
        assert!(!remove_views(&mut own));
        assert_eq!((hidden_bytes(&own).len(), blind_spots(&own).len()), (1, 0));
        assert_eq!(
            settings(&flow(r#"{level: "${env:L}"}"#)),
            Err(Error::UnknownLevel)
        );
    }
}
