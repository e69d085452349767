//! What a simulated collector process measures, under the real collector's metric names.
//!
//! Each agent has a usual load, drawn from its seed, which varies between exports and sometimes bursts. CPU and memory
//! follow the load.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::{InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::metrics::v1::{
    self as otlp, AggregationTemporality, Metric, NumberDataPoint as Point, metric::Data,
    number_data_point::Value as Number,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use prost::Message;
use proto::uid::Uid;
use serde_json::Value;

use super::counters::{self, Counters};
use crate::identity::Identity;

const MIB: f64 = 1024.0 * 1024.0;
const QUEUE_BATCHES: f64 = 1000.0;
/// How long a blocked exporter's queue takes to fill.
const QUEUE_SECONDS: f64 = 5.0;

/// Each signal's name in pipelines, and its items' name in metrics.
const SIGNALS: [(&str, &str); 3] = [
    ("traces", "spans"),
    ("metrics", "metric_points"),
    ("logs", "log_records"),
];

/// The size of one item of each signal, as uncompressed OTLP.
const ITEM_BYTES: [f64; 3] = [400.0, 90.0, 250.0];

/// What is wrong with a collector that still reports itself healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Condition {
    /// Multiples of the usual use.
    pub cpu: u32,
    pub memory: u32,
    /// Every send fails.
    pub dead_exporter: bool,
    /// Every send is retried, so queues fill and then refuse items.
    pub blocked_exporter: bool,
    /// The processors pass nothing on.
    pub drops_data: bool,
    pub is_idle: bool,
    pub data: counters::Data,
}

impl Default for Condition {
    fn default() -> Self {
        Condition {
            cpu: 1,
            memory: 1,
            dead_exporter: false,
            blocked_exporter: false,
            drops_data: false,
            is_idle: false,
            data: counters::Data::Harmless,
        }
    }
}

/// By component ID and index in [`SIGNALS`], the share of the collector's load that passes through.
type Shares = BTreeMap<(String, usize), f64>;

/// The components of a config's pipelines. The receivers share the load equally.
#[derive(Debug, Default)]
pub struct Pipelines {
    receivers: Shares,
    processors: Shares,
    exporters: Shares,
    counters: Counters,
    counts_bytes: bool,
}

impl Pipelines {
    /// Of a collector config.
    pub fn of(config: &Value) -> Pipelines {
        let pipelines = config["service"]["pipelines"]
            .as_object()
            .into_iter()
            .flatten();
        let pipelines = pipelines.filter(|(_, it)| !counters::is_branch(it));
        let pipelines = pipelines.filter_map(|(name, pipeline)| {
            let signal = name.split('/').next()?;
            Some((
                SIGNALS.iter().position(|(known, _)| *known == signal)?,
                pipeline,
            ))
        });
        let keys = |(signal, pipeline): (usize, &Value), kind: &str| -> Vec<(String, usize)> {
            let ids = pipeline[kind].as_array().into_iter().flatten();
            ids.filter_map(|id| Some((id.as_str()?.to_owned(), signal)))
                .filter(|(id, _)| !is_tenants_connector(config, id))
                .collect()
        };
        let receivers = pipelines
            .clone()
            .flat_map(|pipeline| keys(pipeline, "receivers"));
        let receivers: BTreeSet<_> = receivers.collect();
        let share = 1.0 / receivers.len().max(1) as f64;
        let level = config["service"]["telemetry"]["metrics"]["level"].as_str();
        let mut all = Pipelines {
            counts_bytes: level.is_some_and(|it| it.eq_ignore_ascii_case("detailed")),
            receivers: receivers.into_iter().map(|key| (key, share)).collect(),
            ..Pipelines::default()
        };
        for pipeline in pipelines {
            let flow = share
                * (keys(pipeline, "receivers").len() as f64 + routed_share(config, pipeline.1));
            for key in keys(pipeline, "processors") {
                *all.processors.entry(key).or_default() += flow;
            }
            let exporters = keys(pipeline, "exporters").into_iter();
            for key in exporters.filter(|(id, _)| !proto::counting::is_component(id)) {
                *all.exporters.entry(key).or_default() += flow;
            }
            all.counters.connect(config, pipeline.1, pipeline.0, flow);
        }
        all
    }

    /// Three pipelines of otlp, redaction, batch and otlphttp.
    pub fn typical() -> Pipelines {
        Pipelines::of_typical(
            serde_json::json!({
                "receivers": ["otlp"], "processors": ["redaction", "batch"], "exporters": ["otlphttp"],
            }),
            &Value::Null,
        )
    }

    /// As [`Pipelines::typical`], under an overlay that masks and counts sensitive data.
    pub fn typical_counted() -> Pipelines {
        let entry = proto::counting::entry(1);
        let own = |kind: &str| entry.replacen("forward", kind, 1);
        let counted = serde_json::json!({
            "receivers": ["otlp"], "processors": ["redaction", "transform/personal-data", "batch"],
            "exporters": ["otlphttp", entry],
        });
        let branch = serde_json::json!({
            "receivers": [entry], "processors": [own("transform"), own("filter") + ".personal-data"],
        });
        Pipelines::of_typical(counted, &branch)
    }

    fn of_typical(pipeline: Value, branch: &Value) -> Pipelines {
        let pipelines = serde_json::json!({
            "traces": pipeline, "metrics": pipeline, "logs": pipeline, "logs/branch": branch,
        });
        Pipelines::of(&serde_json::json!({ "service": { "pipelines": pipelines } }))
    }
}

fn is_tenants_connector(config: &Value, id: &str) -> bool {
    id.contains("/muster.tenant") && config["connectors"].get(id).is_some()
}

/// The part of one receiver's load that a tenant's pipeline gets. All that read one connector share it equally.
fn routed_share(config: &Value, pipeline: &Value) -> f64 {
    let inputs = |it: &Value| it["receivers"].as_array().cloned().unwrap_or_default();
    let all = config["service"]["pipelines"]
        .as_object()
        .into_iter()
        .flatten();
    let readers = |id: &Value| {
        all.clone()
            .filter(|(_, it)| inputs(it).contains(id))
            .count()
    };

    let routed = inputs(pipeline).into_iter();
    let routed = routed.filter(|id| is_tenants_connector(config, id.as_str().unwrap_or_default()));
    routed.map(|id| 1.0 / readers(&id) as f64).sum()
}

/// Counters, for the whole collector.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    seconds: f64,
    cpu_seconds: f64,
    accepted: f64,
    processed: f64,
    /// Those of them that had sensitive data, and unmaskable data.
    sensitive: [f64; 2],
    sent: f64,
    send_failed: f64,
    enqueue_failed: f64,
}

/// One collector process's metrics.
#[derive(Debug)]
pub struct Meter {
    resource: Resource,
    pipelines: Arc<Pipelines>,
    seed: u64,
    /// Items per second.
    usual_load: f64,
    /// Replaces the usual load and its variation.
    steady_load: Option<f64>,
    delta: bool,
    /// When `totals` began and when they end, since 1970.
    start: Duration,
    time: Duration,
    totals: Totals,
    rss_bytes: f64,
    queue_fill: f64,
    /// Its exporters have dropped what was queued, and report no queues.
    pub has_stopped: bool,
}

impl Meter {
    /// For a process that starts at `start`, since 1970.
    pub fn new(identity: &Identity, uid: Uid, pipelines: Arc<Pipelines>, start: Duration) -> Self {
        let description = identity.description(uid);
        let all = description.identifying_attributes.iter();
        let all = all.chain(&description.non_identifying_attributes);
        // OpAMP's `KeyValue` has the encoding of OTLP's.
        let attributes = all.flat_map(|it| KeyValue::decode(&*it.encode_to_vec()));
        // Between 20 and 2,000, most near 200; a gateway collects from many.
        let exponent = unit(identity.seed, 0) + unit(identity.seed, 1);
        let fan_in = if identity.role == "gateway" {
            20.0
        } else {
            1.0
        };
        let receivers = pipelines.receivers.len() as f64;
        Meter {
            resource: Resource {
                attributes: attributes.collect(),
                ..Resource::default()
            },
            pipelines,
            seed: identity.seed,
            usual_load: 20.0 * 10f64.powf(exponent) * fan_in,
            steady_load: identity.steady_rate.map(|it| f64::from(it) * receivers),
            delta: false,
            start,
            time: start,
            totals: Totals::default(),
            rss_bytes: 0.0,
            queue_fill: 0.0,
            has_stopped: false,
        }
    }

    pub fn resource(&self) -> &Resource {
        &self.resource
    }

    /// With delta temporality, each export counts from the previous one.
    pub fn with_delta(self, delta: bool) -> Self {
        Meter { delta, ..self }
    }

    /// Runs until `now` in this condition, and returns an encoded `ExportMetricsServiceRequest`.
    pub fn export(&mut self, now: Duration, condition: Condition) -> Vec<u8> {
        if self.delta {
            (self.start, self.totals) = (self.time, Totals::default());
        }
        self.advance(now, condition);
        let scopes = [
            ("service", self.process()),
            ("receiver/receiverhelper", self.receivers()),
            ("processor/processorhelper", self.processors()),
            ("exporter/exporterhelper", self.exporters()),
        ];
        let scope_metrics = scopes.map(|(name, metrics)| otlp::ScopeMetrics {
            scope: Some(InstrumentationScope {
                name: format!("go.opentelemetry.io/collector/{name}"),
                ..Default::default()
            }),
            metrics,
            ..Default::default()
        });
        let resource_metrics = vec![otlp::ResourceMetrics {
            resource: Some(self.resource.clone()),
            scope_metrics: scope_metrics.into(),
            ..Default::default()
        }];
        otlp::MetricsData { resource_metrics }.encode_to_vec()
    }

    fn advance(&mut self, now: Duration, condition: Condition) {
        let seconds = now.saturating_sub(self.time).as_secs_f64();
        self.time = now;
        let (seed, draw) = (self.seed, now.as_millis() as u64 * 4);
        let around_one = |n: u64, by: f64| 1.0 + by * (2.0 * unit(seed, n) - 1.0);
        let burst = if unit(seed, draw) < 0.05 { 2.5 } else { 1.0 };
        let drawn = self.usual_load * around_one(draw + 1, 0.15) * burst;
        let load = if condition.is_idle {
            0.0
        } else {
            self.steady_load.unwrap_or(drawn)
        };
        let cores = (0.008 + load * 6e-5) * around_one(2, 0.15) * around_one(draw + 2, 0.1);
        let mib = (90.0 + load * 0.03) * around_one(3, 0.15) * around_one(draw + 3, 0.04);
        self.rss_bytes = mib * MIB * f64::from(condition.memory);
        let processed = if condition.drops_data { 0.0 } else { load };
        let totals = &mut self.totals;
        totals.seconds += seconds;
        totals.cpu_seconds += cores * f64::from(condition.cpu) * seconds;
        totals.accepted += load * seconds;
        totals.processed += processed * seconds;
        match condition.data {
            counters::Data::Harmless => {}
            counters::Data::Sensitive => totals.sensitive[0] += processed * seconds,
            counters::Data::Unmaskable => totals.sensitive[1] += processed * seconds,
        }
        if condition.blocked_exporter {
            let queued_seconds = seconds.min((1.0 - self.queue_fill) * QUEUE_SECONDS);
            self.queue_fill += queued_seconds / QUEUE_SECONDS;
            totals.enqueue_failed += processed * (seconds - queued_seconds);
            if self.has_stopped {
                totals.send_failed += processed * self.queue_fill * QUEUE_SECONDS;
            }
            return;
        }
        self.queue_fill = 0.0;
        match condition.dead_exporter {
            true => totals.send_failed += processed * seconds,
            false => totals.sent += processed * seconds,
        }
    }

    fn process(&self) -> Vec<Metric> {
        let int = |value: f64| vec![self.point(value, &[])];
        let double = |value| {
            vec![Point {
                value: Some(Number::AsDouble(value)),
                ..self.point(0.0, &[])
            }]
        };
        let totals = &self.totals;
        vec![
            self.sum("process_uptime", "s", double(totals.seconds)),
            self.sum("process_cpu_seconds", "s", double(totals.cpu_seconds)),
            gauge("process_memory_rss", "By", int(self.rss_bytes)),
            gauge(
                "process_runtime_heap_alloc_bytes",
                "By",
                int(self.rss_bytes * 0.3),
            ),
            gauge(
                "process_runtime_total_sys_memory_bytes",
                "By",
                int(self.rss_bytes * 0.5),
            ),
            self.sum(
                "process_runtime_total_alloc_bytes",
                "By",
                int(totals.accepted * 4000.0),
            ),
        ]
    }

    fn receivers(&self) -> Vec<Metric> {
        let counters = [
            ("accepted", self.totals.accepted),
            ("refused", 0.0),
            ("failed", 0.0),
        ];
        let others = [("transport", "http")];
        let of = |(verb, total)| {
            self.per_signal(
                ("receiver", verb),
                &self.pipelines.receivers,
                total,
                &others,
            )
        };
        counters.into_iter().flat_map(of).collect()
    }

    fn processors(&self) -> Vec<Metric> {
        let counters = [
            ("processor_incoming_items", self.totals.accepted, 0),
            ("processor_outgoing_items", self.totals.processed, 1),
        ];
        let counting = self
            .pipelines
            .counters
            .totals(self.totals.processed, self.totals.sensitive);
        let metric = |(name, total, side): (&str, f64, usize)| {
            // The batch processor reports no item counts.
            let shares = self.pipelines.processors.iter();
            let shares = shares.filter(|((id, _), _)| id.split('/').next() != Some("batch"));
            let items = shares.map(|((id, signal), share)| ((id.as_str(), *signal), total * share));
            let items = items.chain(counting.iter().map(|(key, totals)| (*key, totals[side])));
            let points = items.map(|((id, signal), items)| {
                self.point(
                    items,
                    &[("processor", id), ("otel.signal", SIGNALS[signal].0)],
                )
            });
            self.sum(name, "{item}", points.collect())
        };
        counters.map(metric).into()
    }

    fn exporters(&self) -> Vec<Metric> {
        let (totals, shares) = (&self.totals, &self.pipelines.exporters);
        let counters = [
            ("sent", totals.sent),
            ("send_failed", totals.send_failed),
            ("enqueue_failed", totals.enqueue_failed),
        ];
        let others = [
            ("server.address", "telemetry.example.com"),
            ("server.port", "4318"),
            ("url.path", "/v1/otlp"),
        ];
        // These counters are absent until they are above zero.
        let counters = counters.into_iter().filter(|(_, total)| *total > 0.0);
        let counters = counters
            .flat_map(|(verb, total)| self.per_signal(("exporter", verb), shares, total, &others));
        let gauges = [
            (
                "exporter_queue_size",
                (self.queue_fill * QUEUE_BATCHES).round(),
            ),
            ("exporter_queue_capacity", QUEUE_BATCHES),
            ("exporter_in_flight_requests", 0.0),
        ];
        let gauges = gauges.map(|(name, value)| {
            let points = shares.keys().map(|(id, signal)| {
                self.point(
                    value,
                    &[("exporter", id), ("data_type", SIGNALS[*signal].0)],
                )
            });
            gauge(name, "{batch}", points.collect())
        });
        let gauges = gauges.into_iter().filter(|_| !self.has_stopped);
        let bytes = self.pipelines.counts_bytes.then(|| self.bytes());
        counters.chain(gauges).chain(bytes).collect()
    }

    /// As in a real collector, an exporter has one total for all its signals.
    fn bytes(&self) -> Metric {
        let mut totals = BTreeMap::<&str, f64>::new();
        for ((id, signal), share) in &self.pipelines.exporters {
            *totals.entry(id).or_default() +=
                (self.totals.processed * share).floor() * ITEM_BYTES[*signal];
        }
        let point = |(id, bytes): (&str, f64)| {
            let point = self.point(0.0, &[("exporter", id)]);
            otlp::HistogramDataPoint {
                attributes: point.attributes,
                start_time_unix_nano: point.start_time_unix_nano,
                time_unix_nano: point.time_unix_nano,
                count: self.totals.seconds.ceil() as u64,
                sum: Some(bytes),
                ..Default::default()
            }
        };
        let histogram = otlp::Histogram {
            data_points: totals.into_iter().map(point).collect(),
            aggregation_temporality: self.temporality().into(),
        };
        metric(
            "exporter_enqueue_size_bytes",
            "By",
            Data::Histogram(histogram),
        )
    }

    fn temporality(&self) -> AggregationTemporality {
        match self.delta {
            true => AggregationTemporality::Delta,
            false => AggregationTemporality::Cumulative,
        }
    }

    /// One counter for each signal in use, such as `receiver_accepted_spans`.
    fn per_signal(
        &self,
        (kind, verb): (&str, &str),
        shares: &Shares,
        total: f64,
        others: &[(&str, &str)],
    ) -> Vec<Metric> {
        let metric = |(signal, (_, items)): (usize, (&str, &str))| {
            let shares = shares.iter().filter(|((_, own), _)| *own == signal);
            let points = shares.map(|((id, _), share)| {
                self.point(total * share, &[&[(kind, id.as_str())], others].concat())
            });
            let points: Vec<Point> = points.collect();
            (!points.is_empty())
                .then(|| self.sum(&format!("{kind}_{verb}_{items}"), "{item}", points))
        };
        SIGNALS.into_iter().enumerate().filter_map(metric).collect()
    }

    fn point(&self, value: f64, attributes: &[(&str, &str)]) -> Point {
        Point {
            start_time_unix_nano: self.start.as_nanos() as u64,
            time_unix_nano: self.time.as_nanos() as u64,
            value: Some(Number::AsInt(value as i64)),
            attributes: super::logs::pairs(attributes),
            ..Point::default()
        }
    }

    fn sum(&self, name: &str, unit: &str, data_points: Vec<Point>) -> Metric {
        let sum = otlp::Sum {
            data_points,
            aggregation_temporality: self.temporality().into(),
            is_monotonic: true,
        };
        metric(name, unit, Data::Sum(sum))
    }
}

fn gauge(name: &str, unit: &str, data_points: Vec<Point>) -> Metric {
    metric(name, unit, Data::Gauge(otlp::Gauge { data_points }))
}

fn metric(name: &str, unit: &str, data: Data) -> Metric {
    // Descriptions are a large part of a real export, so these are about as long.
    let words = name.replace('_', " ");
    Metric {
        name: format!("otelcol_{name}"),
        description: format!(
            "Simulated {words}, as this collector process has measured them up to the time of the export. [Alpha]"
        ),
        unit: unit.to_owned(),
        data: Some(data),
        ..Metric::default()
    }
}

/// Number `n` of the sequence `seed`, from 0 to 1.
fn unit(seed: u64, n: u64) -> f64 {
    let hash = blake3::hash(&[seed.to_le_bytes(), n.to_le_bytes()].concat());
    f64::from(u16::from_le_bytes([hash.as_bytes()[0], hash.as_bytes()[1]])) / 65536.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typical_export_is_as_large_as_the_real_collectors() {
        let identity = Identity::drawn(1, 1, "agent");
        let start = Duration::from_secs(1_790_000_000);
        let mut meter = Meter::new(&identity, identity.uid, Pipelines::typical().into(), start);
        let bytes = meter
            .export(start + Duration::from_secs(60), Condition::default())
            .len();
        assert!((6_500..7_500).contains(&bytes), "{bytes}");
    }
}
