//! What a simulated collector process measures, under the real collector's metric names.
//!
//! Each agent has a usual load, drawn from its seed, which varies between exports and sometimes bursts. CPU and memory
//! follow the load.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::resource::v1::Resource;
use prost::Message;
use proto::uid::Uid;

use super::counters;
use super::encode::{self, Kind, Number, Scope, Times};
use super::pipelines::{Pipelines, SIGNALS, Shares};
use crate::identity::Identity;

const MIB: f64 = 1024.0 * 1024.0;
const QUEUE_BATCHES: f64 = 1000.0;
/// How long a blocked exporter's queue takes to fill.
const QUEUE_SECONDS: f64 = 5.0;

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
    /// Encoded.
    resource: Box<[u8]>,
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
        let resource = Resource {
            attributes: attributes.collect(),
            ..Resource::default()
        };
        Meter {
            resource: resource.encode_to_vec().into(),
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

    /// Its encoded `Resource`.
    pub fn resource(&self) -> &[u8] {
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

        let times = Times {
            start: self.start,
            end: self.time,
            delta: self.delta,
        };
        encode::request(&self.resource, times, |request| {
            request.scope("service", |it| self.process(it));
            request.scope("receiver/receiverhelper", |it| self.receivers(it));
            request.scope("processor/processorhelper", |it| self.processors(it));
            request.scope("exporter/exporterhelper", |it| self.exporters(it));
        })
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

    fn process(&self, scope: &mut Scope<'_>) {
        use Kind::{Gauge, Sum};
        use Number::{Double, Int};

        let (totals, rss) = (&self.totals, self.rss_bytes);
        for (kind, name, unit, value) in [
            (Sum, "uptime", "s", Double(totals.seconds)),
            (Sum, "cpu_seconds", "s", Double(totals.cpu_seconds)),
            (Gauge, "memory_rss", "By", Int(rss)),
            (Gauge, "runtime_heap_alloc_bytes", "By", Int(rss * 0.3)),
            (
                Gauge,
                "runtime_total_sys_memory_bytes",
                "By",
                Int(rss * 0.5),
            ),
            (
                Sum,
                "runtime_total_alloc_bytes",
                "By",
                Int(totals.accepted * 4000.0),
            ),
        ] {
            scope.metric(kind, &["process", name], unit, |it| it.point(value, &[]));
        }
    }

    fn receivers(&self, scope: &mut Scope<'_>) {
        let (shares, others) = (&self.pipelines.receivers, [("transport", "http")]);
        for (verb, total) in [
            ("accepted", self.totals.accepted),
            ("refused", 0.0),
            ("failed", 0.0),
        ] {
            per_signal(scope, ("receiver", verb), shares, total, &others);
        }
    }

    fn processors(&self, scope: &mut Scope<'_>) {
        let (totals, pipelines) = (&self.totals, &self.pipelines);
        let counting = (pipelines.counters).totals(totals.processed, totals.sensitive);

        for (name, total, side) in [
            ("incoming_items", totals.accepted, 0),
            ("outgoing_items", totals.processed, 1),
        ] {
            // The batch processor reports no item counts.
            let shares = pipelines.processors.iter();
            let shares = shares.filter(|((id, _), _)| id.split('/').next() != Some("batch"));
            let items = shares.map(|((id, signal), share)| ((id.as_str(), *signal), total * share));
            let items = items.chain(counting.iter().map(|(key, totals)| (*key, totals[side])));

            scope.metric(Kind::Sum, &["processor", name], "{item}", |metric| {
                for ((id, signal), items) in items {
                    let attributes = [("processor", id), ("otel.signal", SIGNALS[signal].0)];
                    metric.point(Number::Int(items), &attributes);
                }
            });
        }
    }

    fn exporters(&self, scope: &mut Scope<'_>) {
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
        for (verb, total) in counters.into_iter().filter(|(_, total)| *total > 0.0) {
            per_signal(scope, ("exporter", verb), shares, total, &others);
        }

        let gauges = [
            ("queue_size", (self.queue_fill * QUEUE_BATCHES).round()),
            ("queue_capacity", QUEUE_BATCHES),
            ("in_flight_requests", 0.0),
        ];
        for (name, value) in gauges.into_iter().filter(|_| !self.has_stopped) {
            scope.metric(Kind::Gauge, &["exporter", name], "{batch}", |metric| {
                for (id, signal) in shares.keys() {
                    let attributes = [("exporter", id.as_str()), ("data_type", SIGNALS[*signal].0)];
                    metric.point(Number::Int(value), &attributes);
                }
            });
        }

        if self.pipelines.counts_bytes {
            self.bytes(scope);
        }
    }

    /// As in a real collector, an exporter has one total for all its signals.
    fn bytes(&self, scope: &mut Scope<'_>) {
        let mut totals = BTreeMap::<&str, f64>::new();
        for ((id, signal), share) in &self.pipelines.exporters {
            *totals.entry(id).or_default() +=
                (self.totals.processed * share).floor() * ITEM_BYTES[*signal];
        }

        let (name, count) = (
            ["exporter", "enqueue_size_bytes"],
            self.totals.seconds.ceil() as u64,
        );
        scope.metric(Kind::Histogram, &name, "By", |metric| {
            for (id, sum) in totals {
                metric.point(Number::Histogram { count, sum }, &[("exporter", id)]);
            }
        });
    }
}

/// One counter for each signal in use, such as `receiver_accepted_spans`.
fn per_signal(
    scope: &mut Scope<'_>,
    (kind, verb): (&str, &str),
    shares: &Shares,
    total: f64,
    others: &[(&str, &str)],
) {
    for (signal, (_, items)) in SIGNALS.into_iter().enumerate() {
        let mut own = shares
            .iter()
            .filter(|((_, it), _)| *it == signal)
            .peekable();
        if own.peek().is_none() {
            continue;
        }

        scope.metric(Kind::Sum, &[kind, verb, items], "{item}", |metric| {
            for ((id, _), share) in own {
                let attributes = [&[(kind, id.as_str())], others].concat();
                metric.point(Number::Int(total * share), &attributes);
            }
        });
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

    #[test]
    fn an_export_has_the_bytes_that_a_generated_encoder_writes() {
        let identity = Identity::drawn(1, 1, "agent");
        let start = Duration::from_secs(1_790_000_000);
        let pipelines = Arc::new(Pipelines {
            counts_bytes: true,
            ..Pipelines::typical_counted()
        });

        for delta in [false, true] {
            let meter = Meter::new(&identity, identity.uid, pipelines.clone(), start);
            let now = start + Duration::from_secs(60);
            let export = meter.with_delta(delta).export(now, Condition::default());

            let decoded = opentelemetry_proto::tonic::metrics::v1::MetricsData::decode(&*export);
            assert_eq!(decoded.unwrap().encode_to_vec(), export);
        }
    }
}
