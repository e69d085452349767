//! Reduces an OTLP metrics request to one [`Sample`] per collector.

use std::collections::BTreeMap;

use proto::edge::{ComponentSample, Sample};
use proto::uid::Uid;
use proto::{counting, tenant};

use super::counts::{self, Counts, Labels};
use super::scan::{Decoded, SIGNALS, Value, attribute, each, fields, uid};
use super::sizes::Sizes;
use super::tenants;
use crate::opamp::wire::WireError;

/// Components that are tracked while one collector's metrics are read. Further ones count only in its totals.
const TRACKED_MAX: usize = 2_048;
/// Components in one sample.
pub const COMPONENTS_MAX: usize = 255;
/// A processor that has removed nothing is only displayed, so it is kept only up to this many components.
const SHOWN_MAX: usize = 32;
const ID_BYTES_MAX: usize = 128;

// Values of `ComponentSample.kind`.
const RECEIVER: u32 = 0;
const PROCESSOR: u32 = 1;
const EXPORTER: u32 = 2;
/// What the items of each signal are called in metric names.
const ITEMS: [&[u8]; 3] = [b"_spans", b"_metric_points", b"_log_records"];
/// The values of a receiver's label `transport`, in the order of `ComponentSample.by_protocol`.
const TRANSPORTS: [&[u8]; 5] = [
    b"grpc",
    b"http",
    b"collector_http",
    b"udp_thrift_binary",
    b"udp_thrift_compact",
];

/// `AGGREGATION_TEMPORALITY_DELTA`.
const DELTA: u64 = 1;
/// `DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK`.
const NO_VALUE: u64 = 1;

/// Reads an `ExportMetricsServiceRequest`.
pub fn decode(request: &[u8]) -> Result<Decoded<Sample>, WireError> {
    let mut decoded = Decoded::default();
    each(request, 1, |resource_metrics| {
        match sample(resource_metrics)? {
            Some(sample) => decoded.samples.push(sample),
            None => decoded.unidentified += 1,
        }
        Ok(())
    })?;
    Ok(decoded)
}

fn sample(resource_metrics: &[u8]) -> Result<Option<Sample>, WireError> {
    let uid = uid(resource_metrics)?;
    let mut totals = Totals::default();
    each(resource_metrics, 2, |scope_metrics| {
        each(scope_metrics, 2, |metric| totals.add_metric(metric))
    })?;
    Ok(uid.and_then(|uid| totals.into_sample(uid)))
}

/// What a metric measures.
#[derive(Clone, Copy)]
enum Meaning {
    Uptime,
    Cpu,
    Rss,
    Count(counts::Metric),
    /// The signal is None where an attribute names it.
    Component(u32, Option<usize>, Field),
}

#[derive(Clone, Copy)]
enum Field {
    Passed,
    Other,
    NotQueued,
    QueueSize,
    QueueCapacity,
}

impl Meaning {
    fn of(name: &[u8]) -> Option<Meaning> {
        let name = name.strip_prefix(b"otelcol_")?;
        let name = name.strip_suffix(b"_total").unwrap_or(name);
        let mut stems = ITEMS.iter().enumerate();
        let stem =
            stems.find_map(|(signal, items)| Some((name.strip_suffix(*items)?, Some(signal))));
        let (stem, signal) = stem.unwrap_or((name, None));
        let (kind, field) = match stem {
            b"process_uptime" => return Some(Meaning::Uptime),
            b"process_cpu_seconds" => return Some(Meaning::Cpu),
            b"process_memory_rss" => return Some(Meaning::Rss),
            b"processor_sensitive_data_records" => {
                return Some(Meaning::Count(counts::Metric::Records));
            }
            b"processor_sensitive_data_matches" => {
                return Some(Meaning::Count(counts::Metric::Matches));
            }
            b"processor_sensitive_data_sources" => {
                return Some(Meaning::Count(counts::Metric::Sources));
            }
            b"processor_filter_logs.filtered" => {
                return Some(Meaning::Count(counts::Metric::FilteredLogs));
            }
            b"receiver_accepted" => (RECEIVER, Field::Passed),
            b"receiver_refused" | b"receiver_failed" => (RECEIVER, Field::Other),
            b"processor_outgoing_items" => (PROCESSOR, Field::Passed),
            b"processor_incoming_items" => (PROCESSOR, Field::Other),
            b"exporter_sent" => (EXPORTER, Field::Passed),
            b"exporter_send_failed" => (EXPORTER, Field::Other),
            b"exporter_enqueue_failed" => (EXPORTER, Field::NotQueued),
            b"exporter_queue_size" => (EXPORTER, Field::QueueSize),
            b"exporter_queue_capacity" => (EXPORTER, Field::QueueCapacity),
            _ => return None,
        };
        Some(Meaning::Component(kind, signal, field))
    }
}

/// Kind, ID and signal.
type ComponentKey<'a> = (u32, &'a [u8], usize);

#[derive(Default)]
struct Component {
    /// Indexed by [`Field`].
    values: [u64; 5],
    by_protocol: Vec<u64>,
}

/// The order in which components are kept, if there are too many.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Failing,
    Exporter,
    Receiver,
    Filter,
    Passive,
}

impl Priority {
    fn of(kind: u32, [passed, other, not_queued, ..]: [u64; 5]) -> Priority {
        match kind {
            PROCESSOR if passed == other => Priority::Passive,
            PROCESSOR => Priority::Filter,
            _ if other > 0 || not_queued > 0 => Priority::Failing,
            EXPORTER => Priority::Exporter,
            _ => Priority::Receiver,
        }
    }
}

/// One collector's metrics so far.
#[derive(Default)]
struct Totals<'a> {
    sample: Sample,
    has_uptime: bool,
    has_queue: bool,
    counts: Counts,
    sizes: Sizes<'a>,
    components: Components<'a>,
    tenants: Components<'a>,
}

type Components<'a> = BTreeMap<ComponentKey<'a>, Component>;

impl<'a> Totals<'a> {
    fn add_metric(&mut self, metric: &'a [u8]) -> Result<(), WireError> {
        let (mut name, mut data): (&[u8], &[u8]) = (&[], &[]);
        fields(metric, |number, value| {
            match (number, value) {
                (1, Value::Bytes(bytes)) => name = bytes,
                // A gauge or a sum.
                (5 | 7, Value::Bytes(bytes)) => data = bytes,
                _ => {}
            }
            Ok(())
        })?;
        let Some(meaning) = Meaning::of(name) else {
            return self.sizes.add(name, metric);
        };
        let mut delta = false;
        fields(data, |number, value| {
            delta |= matches!((number, value), (2, Value::Number(DELTA)));
            Ok(())
        })?;
        each(data, 1, |point| {
            if let Some(point) = Point::read(point, meaning)? {
                self.add_point(meaning, &point, delta);
            }
            Ok(())
        })
    }

    fn add_point(&mut self, meaning: Meaning, point: &Point<'a>, delta: bool) {
        let sample = &mut self.sample;
        // Each metric has its own timestamps. Consecutive exports are compared by those of one and the same.
        if matches!(
            (meaning, self.has_uptime),
            (Meaning::Uptime, _) | (Meaning::Cpu, false)
        ) {
            sample.start_ms = point.start_ns / 1_000_000;
            sample.time_ms = point.time_ns / 1_000_000;
            sample.delta = delta;
        }
        let count = point.value as u64;
        let id = str::from_utf8(point.component).unwrap_or_default();
        let labelled_signal = point.signal.map(|it| it as u32);
        match meaning {
            Meaning::Uptime => (sample.uptime_seconds, self.has_uptime) = (point.value, true),
            Meaning::Cpu => sample.cpu_seconds = point.value,
            Meaning::Rss => sample.rss_bytes = count,
            Meaning::Count(metric) => {
                self.counts
                    .add(metric, (id, labelled_signal), &point.labels, count)
            }
            Meaning::Component(kind, signal, field) => {
                // The components that count sensitive data work on copies, so they are no part of the collector's flow.
                if counting::is_component(id) {
                    if let Some(signal) = labelled_signal {
                        self.counts
                            .add_flow(id, signal, matches!(field, Field::Passed), count);
                    }
                    return;
                }
                if kind != RECEIVER && tenant::team_of(id).is_some() {
                    if let Some(signal) = signal.or(point.signal) {
                        add_to_component(
                            &mut self.tenants,
                            (kind, point.component, signal),
                            field,
                            point,
                        );
                    }
                    return;
                }
                self.has_queue |= matches!(field, Field::QueueSize | Field::QueueCapacity);
                let total = match (kind, field) {
                    (RECEIVER, Field::Passed) => Some(&mut sample.accepted),
                    (RECEIVER, Field::Other) => Some(&mut sample.refused),
                    (EXPORTER, Field::Passed) => Some(&mut sample.sent),
                    (EXPORTER, Field::Other | Field::NotQueued) => Some(&mut sample.failed),
                    _ => None,
                };
                if let Some(total) = total {
                    *total = total.saturating_add(count);
                }
                // Profiles have no balance.
                if let Some(signal) = signal.or(point.signal) {
                    add_to_component(
                        &mut self.components,
                        (kind, point.component, signal),
                        field,
                        point,
                    );
                }
            }
        }
    }

    /// None without the process metrics that every collector exports.
    fn into_sample(self, uid: Uid) -> Option<Sample> {
        let mut sample = self.sample;
        if sample.time_ms == 0 {
            return None;
        }
        sample.instance_uid = uid.as_bytes().to_vec().into();
        sample.counts = self.counts.finish();
        sample.without_queues = !self.has_queue;

        // An exporter reports its queue although it has never had a record.
        let active = self
            .tenants
            .into_iter()
            .filter(|(_, it)| it.values[..4] != [0; 4]);
        sample.tenants = active
            .filter_map(|(key, it)| it.into_sample(key, &self.sizes))
            .collect();

        let mut components = Vec::with_capacity(self.components.len());
        for (key, component) in self.components {
            sample.queue_fill = sample.queue_fill.max(component.queue_fill());
            let priority = Priority::of(key.0, component.values);
            match component.into_sample(key, &self.sizes) {
                Some(component) => components.push((priority, component)),
                None => omit(&mut sample, priority),
            }
        }
        components.extend(tenants::folded(&sample.tenants).map(|it| (Priority::Filter, it)));

        if components.len() > SHOWN_MAX {
            components.sort_by_key(|it| it.0);
            let needed = components.partition_point(|it| it.0 < Priority::Passive);
            for (priority, _) in components.drain(needed.clamp(SHOWN_MAX, COMPONENTS_MAX)..) {
                omit(&mut sample, priority);
            }
        }
        components
            .sort_by(|(_, a), (_, b)| (a.kind, &a.id, a.signal).cmp(&(b.kind, &b.id, b.signal)));
        sample.components = components.into_iter().map(|it| it.1).collect();
        Some(sample)
    }
}

fn add_to_component<'a>(
    all: &mut Components<'a>,
    key: ComponentKey<'a>,
    field: Field,
    point: &Point<'a>,
) {
    if all.len() >= TRACKED_MAX && !all.contains_key(&key) {
        return;
    }
    let component = all.entry(key).or_default();
    let add = |sum: &mut u64| *sum = sum.saturating_add(point.value as u64);
    add(&mut component.values[field as usize]);

    if let (RECEIVER, Field::Passed, Some(at)) = (key.0, field, point.protocol) {
        let counts = &mut component.by_protocol;
        counts.resize(counts.len().max(at + 1), 0);
        add(&mut counts[at]);
    }
}

impl Component {
    fn queue_fill(&self) -> f32 {
        match self.values {
            [.., 0] => 0.0,
            [.., size, capacity] => (size as f32 / capacity as f32).min(1.0),
        }
    }

    /// `None` if its ID is empty, too long or no text.
    fn into_sample(
        self,
        (kind, id, signal): ComponentKey<'_>,
        sizes: &Sizes<'_>,
    ) -> Option<ComponentSample> {
        let [passed, other, not_queued, queue_size, _] = self.values;
        let text = str::from_utf8(id)
            .ok()
            .filter(|it| (1..=ID_BYTES_MAX).contains(&it.len()))?;
        Some(ComponentSample {
            kind,
            id: text.to_owned(),
            signal: signal as u32,
            passed,
            other: other.saturating_add(not_queued),
            has_overflowed: not_queued > 0,
            queue_fill: self.queue_fill(),
            queue_size,
            bytes: if kind == EXPORTER { sizes.of(id) } else { 0 },
            by_protocol: self.by_protocol,
        })
    }
}

fn omit(sample: &mut Sample, priority: Priority) {
    sample.omitted_components += 1;
    sample.omitted_processors += u32::from(priority >= Priority::Filter);
}

/// A `NumberDataPoint`.
#[derive(Default)]
struct Point<'a> {
    start_ns: u64,
    time_ns: u64,
    value: f64,
    component: &'a [u8],
    signal: Option<usize>,
    /// An index into [`TRANSPORTS`].
    protocol: Option<usize>,
    labels: Labels<'a>,
}

impl<'a> Point<'a> {
    /// None if it has no value that a counter or gauge of a collector can have.
    fn read(bytes: &'a [u8], meaning: Meaning) -> Result<Option<Self>, WireError> {
        let component_key: &[u8] = match meaning {
            Meaning::Component(RECEIVER, ..) => b"receiver",
            Meaning::Count(counts::Metric::FilteredLogs) => b"filter",
            Meaning::Component(PROCESSOR, ..) | Meaning::Count(_) => b"processor",
            _ => b"exporter",
        };
        let (mut point, mut flags) = (Point::default(), 0);
        fields(bytes, |number, value| {
            match (number, value) {
                (2, Value::Number(ns)) => point.start_ns = ns,
                (3, Value::Number(ns)) => point.time_ns = ns,
                (4, Value::Number(bits)) => point.value = f64::from_bits(bits),
                (6, Value::Number(bits)) => point.value = bits.cast_signed() as f64,
                (8, Value::Number(bits)) => flags = bits,
                (7, Value::Bytes(pair)) => match attribute(pair)? {
                    (b"otel.signal" | b"data_type", name) => {
                        point.signal = SIGNALS.iter().position(|signal| *signal == name);
                    }
                    (b"transport", name) => {
                        point.protocol = TRANSPORTS.iter().position(|it| *it == name);
                    }
                    (key, id) if key == component_key => point.component = id,
                    (key, value) => point.labels.read(key, value),
                },
                _ => {}
            }
            Ok(())
        })?;
        let valid = flags & NO_VALUE == 0 && point.value.is_finite() && point.value >= 0.0;
        Ok(valid.then_some(point))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzzing::fuzz_otlp;

    // Exports of collector 0.158.0 after it received 7 log records. One of its two exporters was answered 400.
    const CUMULATIVE: &[u8] = include_bytes!("../../../tests/fuzz/corpus/otlp/cumulative");
    const DELTAS: [&[u8]; 2] = [
        include_bytes!("../../../tests/fuzz/corpus/otlp/delta"),
        include_bytes!("../../../tests/fuzz/corpus/otlp/delta-idle"),
    ];

    fn only_sample(request: &[u8]) -> Sample {
        let [sample] = decode(request).unwrap().samples.try_into().unwrap();
        sample
    }

    fn items(sample: &Sample) -> [u64; 4] {
        [sample.accepted, sample.refused, sample.sent, sample.failed]
    }

    #[test]
    fn a_real_export_is_reduced_to_its_totals() {
        let sample = only_sample(CUMULATIVE);
        let uid = Uid::from_wire(&sample.instance_uid).unwrap();
        assert_eq!(uid.to_string(), "019a0000-0000-7000-8000-000000000001");
        assert_eq!((items(&sample), sample.delta), ([7, 0, 7, 7], false));
        assert!((5.0..7.0).contains(&sample.uptime_seconds));
        assert!(sample.cpu_seconds > 0.0 && sample.rss_bytes > 10 << 20);
        let components = sample.components.iter();
        let components: Vec<_> = components
            .map(|c| (c.kind, &*c.id, c.signal, c.passed, c.other))
            .collect();
        let expected = [
            (RECEIVER, "otlp", 2, 7, 0),
            (PROCESSOR, "redaction", 2, 7, 7),
            (EXPORTER, "otlphttp", 2, 7, 0),
            (EXPORTER, "otlphttp/broken", 2, 0, 7),
        ];
        assert_eq!(components, expected);
        assert_eq!(sample.components[0].by_protocol, [0, 7]);
        assert!(!sample.without_queues);
        assert!(!sample.components.iter().any(|it| it.has_overflowed));
    }

    #[test]
    fn exporters_and_failing_components_are_kept_however_many_there_are() {
        let ids = Vec::from_iter((0..300).map(|it| format!("c{it}")));
        let mut totals = Totals::default();
        totals.sample.time_ms = 1;
        let mut add = |kind, at: usize, passed, other| {
            let component = totals.components.entry((kind, ids[at].as_bytes(), 2));
            component.or_default().values[..2].copy_from_slice(&[passed, other]);
        };
        for at in 0..300 {
            add(RECEIVER, at, 5, u64::from(at == 99));
        }
        add(PROCESSOR, 0, 5, 5);
        add(EXPORTER, 0, 5, 0);

        let sample = totals
            .into_sample(Uid::from_wire(&[1; 16]).unwrap())
            .unwrap();
        let has = |kind, id| {
            sample
                .components
                .iter()
                .any(|it| (it.kind, &*it.id) == (kind, id))
        };
        assert!(has(RECEIVER, "c99") && has(EXPORTER, "c0") && !has(RECEIVER, "c98"));
        assert_eq!(
            (sample.omitted_components, sample.omitted_processors),
            (47, 1)
        );
    }

    #[test]
    fn real_deltas_begin_where_the_previous_one_ended() {
        let [busy, idle] = DELTAS.map(only_sample);
        assert_eq!((items(&busy), items(&idle)), ([7, 0, 7, 7], [0; 4]));
        assert!(idle.delta && idle.start_ms == busy.time_ms);
        assert!((2.0..4.0).contains(&idle.uptime_seconds));
    }

    #[test]
    fn no_cut_or_changed_byte_breaks_the_scan() {
        let mut request = CUMULATIVE.to_vec();
        for at in 1..request.len() {
            assert!(decode(&request[..at]).is_err());
            request[at] ^= 0xff;
            fuzz_otlp(&request);
            request[at] ^= 0xff;
        }
    }

    /// The backend got 21,100 bytes of traces, 5,690 of metrics and 55,100 of logs from `all`, and only the logs from the
    /// others. They are named after their queues, and `disk` is also in an idle pipeline.
    #[test]
    fn real_exports_have_the_bytes_that_the_backend_got() {
        let exports: [&[u8]; 3] = [
            include_bytes!("../../../tests/fuzz/corpus/otlp/bytes-158"),
            include_bytes!("../../../tests/fuzz/corpus/otlp/bytes-165"),
            include_bytes!("../../../tests/fuzz/corpus/otlp/bytes-by-signal"),
        ];
        for export in exports {
            let sample = only_sample(export);
            let of = |name: &str| {
                let own = sample.components.iter().filter(|it| it.id.ends_with(name));
                Vec::from_iter(own.map(|it| it.bytes))
            };
            assert_eq!(of("/all"), [81_890; 3]);
            assert_eq!(["/batched", "/sized"].map(of), [[55_100]; 2]);
            assert_eq!(of("/disk"), [55_100; 2]);
            assert_eq!(of("/none"), [0]);
        }
    }
}
