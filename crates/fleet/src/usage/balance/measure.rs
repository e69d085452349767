//! Draws up a balance from an agent's counters and the wiring of its config.

use std::collections::BTreeMap;

use otelconfig::judge::drops::is_filter;

use super::{
    Balance, Destination, Filter, JITTER_SECONDS, Protocol, Remainder, SignalBalance, Source,
    Traffic,
};
use crate::queues::IN_FLIGHT_DEFAULT;
use crate::usage::components::{
    COMPONENTS_MAX, Components, Key, Kind, Measured, PROTOCOLS, Signal,
};
use crate::usage::ends::Ends;
use crate::usage::series::Series;
use crate::usage::stream::Level;
use crate::usage::wiring::{Processor, Receiver, SignalWiring, Wiring, combine, fingerprint};

/// The time that a record takes through a collector that does not hold it, and the same with a request to retry.
const TRANSIT_SECONDS: f32 = 0.2;
const RETRY_SECONDS: f32 = 3.0;

/// For this long, records can come at twice the highest rate that a whole span has had.
const BURST_SECONDS: f32 = 10.0;

/// What an agent runs.
#[derive(Clone, Copy)]
pub struct Configs<'a> {
    /// See [`Wiring::on_host`].
    pub wiring: &'a Wiring,
    /// From its effective config, and from its last delivery.
    pub running: &'a Ends,
    pub written: &'a Ends,
    pub version: &'a str,
}

/// Reads one signal.
struct Reader<'a> {
    series: &'a Series,
    pipeline: &'a Components,
    configs: Configs<'a>,
    signal: Signal,
    wiring: &'a SignalWiring,
}

impl Balance {
    /// `None` if the config is unknown, or the collector has too many receivers and exporters.
    pub fn of(series: &Series, configs: Configs<'_>) -> Option<Balance> {
        let pipeline = series.pipeline();
        if !pipeline.is_complete() || !configs.wiring.is_known {
            return None;
        }

        let mut signals = Vec::new();
        for signal in Signal::ALL {
            let reader = Reader {
                series,
                pipeline,
                configs,
                signal,
                wiring: configs.wiring.signal(signal),
            };
            if !reader.wiring.receivers.is_empty() || !reader.wiring.exporters.is_empty() {
                signals.push(reader.balance());
            }
        }

        Some(Balance {
            version: fingerprint([configs.version.as_bytes()]),
            age_seconds: pipeline.age_seconds,
            signals,
        })
    }
}

impl<'a> Configs<'a> {
    /// An exporter's written hosts. It is the ID if those depend on the agent, or a local file sends the records elsewhere.
    fn destination(self, exporter: &'a str) -> &'a str {
        let [running, written] = [self.running, self.written].map(|it| it.destination(exporter));
        match running == written || running == exporter {
            true => written,
            false => exporter,
        }
    }
}

impl Reader<'_> {
    fn measured(&self, kind: Kind, id: &str) -> Option<Measured> {
        self.pipeline.measured(&self.key(kind, id))
    }

    fn key(&self, kind: Kind, id: &str) -> Key {
        Key {
            kind,
            id: id.to_owned(),
            signal: self.signal,
        }
    }

    fn balance(&self) -> SignalBalance {
        let receivers = self.wiring.receivers.iter().take(COMPONENTS_MAX);
        let batching = self.wiring.exporters.values().map(|it| it.hold_seconds);
        let queue_hold_seconds = batching.fold(0.0, f32::max);
        let mut balance = SignalBalance {
            sources: receivers.map(|(id, it)| self.source(id, it)).collect(),
            hold_seconds: self.wiring.hold_seconds + queue_hold_seconds,
            queue_hold_seconds,
            ..SignalBalance::empty(self.signal)
        };

        let processors = self.wiring.processors.iter().take(COMPONENTS_MAX);
        balance.filters = processors
            .map(|(id, it)| self.filter(id, it, &balance))
            .collect();
        balance.destinations = self.destinations(&balance);

        let is_uncounted =
            |it: &Filter| is_filter(&it.id) && self.measured(Kind::Processor, &it.id).is_none();
        match balance
            .filters
            .iter()
            .position(|it| it.input > 0.0 && is_uncounted(it))
        {
            Some(at) => self.infer_sampler(&mut balance, at),
            None => balance.remainder = self.remainder(&balance),
        }
        balance
    }

    fn traffic(&self, measured: Option<Measured>, period_seconds: f32) -> Traffic {
        let measured = measured.unwrap_or_default();
        let (stream, age_seconds) = (measured.stream, self.pipeline.age_seconds);
        let records = (measured.passed + measured.other) as f32;
        let pause_seconds = stream.recent_pause_seconds + self.pipeline.interval_seconds;
        let silent_seconds = if records > 0.0 {
            stream.silent_seconds
        } else {
            age_seconds
        };

        Traffic {
            rate: stream.rate(age_seconds, period_seconds),
            pause_seconds: pause_seconds.max(period_seconds + 2.0 * JITTER_SECONDS),
            observed_seconds: stream.observed_seconds,
            silent_seconds,
            records,
            latest_rate: if silent_seconds + JITTER_SECONDS < pause_seconds {
                stream.spans.latest()
            } else {
                0.0
            },
        }
    }

    fn source(&self, id: &str, receiver: &Receiver) -> Source {
        // Another receiver that reads the same files, or scrapes the same target, delivers the same records.
        let twins = self.wiring.receivers.iter().filter(|(other, it)| {
            *other == id
                || it.origin == receiver.origin
                    && self
                        .measured(Kind::Receiver, other)
                        .is_some_and(|it| it.passed > 0.0)
        });

        let mut by_target: BTreeMap<u32, (u32, &str)> = BTreeMap::new();
        for (exporter, copies) in twins.flat_map(|(_, it)| &it.exporters) {
            if let Some(running) = self.wiring.exporters.get(exporter) {
                let sum = by_target.entry(running.target).or_insert((0, exporter));
                sum.0 = sum.0.saturating_add(*copies);
            }
        }
        let (copies, exporter) = by_target.into_values().max().unwrap_or_default();

        Source {
            id: id.to_owned(),
            settings: receiver.settings,
            schedule: receiver.schedule,
            traffic: self.traffic(self.measured(Kind::Receiver, id), receiver.period_seconds),
            copies,
            copied_to: self.configs.destination(exporter).to_owned(),
            period_seconds: receiver.period_seconds,
            reads_files: receiver.reads_files,
            starts_at_beginning: receiver.starts_at_beginning,
            position: receiver.position,
            is_local: receiver.is_local,
            listens: receiver.listens,
            is_shared: receiver.is_shared,
            protocols: self.protocols(id, receiver),
        }
    }

    fn protocols(&self, id: &str, receiver: &Receiver) -> Vec<Protocol> {
        let key = self.key(Kind::Receiver, id);
        let protocol = |at: usize| {
            let (settings, measured) = (
                receiver.protocols[at],
                self.pipeline.measured_over(&key, at),
            );
            (settings != 0 || measured.is_some()).then(|| Protocol {
                name: PROTOCOLS[at].to_owned(),
                settings,
                traffic: self.traffic(measured, 0.0),
            })
        };
        (0..PROTOCOLS.len()).filter_map(protocol).collect()
    }

    /// Whether most of what a processor has not passed on was refused by its receivers.
    fn returns_errors(&self, processor: &Processor, own: Measured) -> bool {
        let receivers = processor.receivers.iter();
        let refused: f64 = receivers
            .filter_map(|id| Some(self.measured(Kind::Receiver, id)?.other))
            .sum();

        // A memory limiter or a full queue can be the cause too.
        let processors = self.pipeline.all_measured(Kind::Processor);
        let limiters = processors.filter(|it| !self.wiring.processors.contains_key(&it.0.id));
        let limited = limiters.map(|(key, it)| (key, it.other - it.passed));
        let overflowed = self
            .pipeline
            .all_measured(Kind::Exporter)
            .map(|(key, it)| (key, it.other));
        let explained: f64 = limited
            .chain(overflowed)
            .filter(|it| it.0.signal == self.signal)
            .map(|it| it.1)
            .sum();

        own.other > own.passed && refused - explained >= (own.other - own.passed) / 2.0
    }

    fn filter(&self, id: &str, processor: &Processor, balance: &SignalBalance) -> Filter {
        let before = balance
            .sources
            .iter()
            .filter(|it| processor.receivers.contains(&it.id));
        let rate: f32 = before.clone().map(|it| it.traffic.rate.mean).sum();
        let accepted: f32 = before.clone().map(|it| it.traffic.records).sum();
        let mut filter = Filter {
            id: id.to_owned(),
            settings: processor.settings,
            upstream: processor.upstream,
            input: rate,
            records: accepted,
            kept: Filter::ALL_KEPT,
            latest_kept: 1.0,
            is_settled: true,
            sources: before.map(|it| it.id.clone()).collect(),
            returns_errors: false,
        };

        let Some(measured) = self.measured(Kind::Processor, id) else {
            return filter;
        };
        filter.records = measured.other as f32;
        filter.input = match accepted > 0.0 {
            true => rate * filter.records / accepted,
            false => filter.records / self.pipeline.age_seconds,
        };
        filter.returns_errors = self.returns_errors(processor, measured);
        if measured.stream.spans.length() > 0.0 && !filter.returns_errors {
            filter.kept = measured.stream.spans.level();
            filter.latest_kept = measured.stream.spans.latest();
            filter.is_settled = measured.stream.spans.is_settled();
        }
        filter
    }

    fn destinations(&self, balance: &SignalBalance) -> Vec<Destination> {
        let mut by_name: BTreeMap<&str, Destination> = BTreeMap::new();
        for (id, exporter) in self.wiring.exporters.iter().take(COMPONENTS_MAX) {
            let name = self.configs.destination(id);
            let destination = by_name.entry(name).or_default();
            let key = self.key(Kind::Exporter, id);
            let traffic = self.traffic(self.pipeline.measured(&key), 0.0);

            destination.name = name.to_owned();
            destination.route = combine(destination.route, [exporter.route]);
            destination.upstream = combine(destination.upstream, [exporter.upstream]);
            destination.traffic.add(&traffic);
            if let Some(size) = self.pipeline.record_bytes(id) {
                *destination.bytes.get_or_insert(0.0) += size * traffic.rate.mean;
            }
            destination.has_shared_bytes |= self.pipeline.carries_other_signals(&key);
            destination.has_queued |= self.pipeline.measured(&key).is_some_and(|it| it.has_queued);
            destination.is_derived |= exporter.is_derived;
            destination.hides_delivery |= exporter.hides_delivery;
            destination.exporters.push(id.clone());
        }

        let mut all = Vec::from_iter(by_name.into_values());
        for destination in &mut all {
            self.add_upstream(destination, balance);
        }
        all
    }

    fn add_upstream(&self, destination: &mut Destination, balance: &SignalBalance) {
        let is_own = |id: &String| destination.exporters.contains(id);
        let sources = balance.sources.iter();
        let sources =
            sources.filter(|it| self.wiring.receivers[&it.id].exporters.keys().any(is_own));
        let filters = balance.filters.iter();
        let filters =
            filters.filter(|it| self.wiring.processors[&it.id].exporters.iter().any(is_own));

        let input: f32 = sources.clone().map(|it| it.traffic.rate.mean).sum();
        if input > 0.0 && !destination.is_derived {
            destination.share = destination.traffic.rate.mean / input;
        }
        destination.sources = sources.map(|it| it.id.clone()).collect();
        destination.filters = filters.map(|it| it.id.clone()).collect();
    }

    /// What the exporters should get at least, from a figure for each source and one for what each filter removes.
    fn expected(
        &self,
        balance: &SignalBalance,
        accepted: impl Fn(&Source) -> f32,
        removed: impl Fn(&Filter) -> f32,
    ) -> f32 {
        let sources = balance.sources.iter();
        let offered: f32 = sources
            .map(|it| accepted(it) * self.wiring.receivers[&it.id].copies as f32)
            .sum();
        let filters = balance.filters.iter();
        let removed: f32 = filters
            .map(|it| removed(it).max(0.0) * self.wiring.processors[&it.id].copies as f32)
            .sum();
        offered - removed
    }

    /// A sampler such as `tail_sampling` has no counters, so it is taken to remove all that goes missing.
    fn infer_sampler(&self, balance: &mut SignalBalance, at: usize) {
        let expected = self.expected(balance, |it| it.traffic.rate.mean, Filter::removed);
        let exported: f32 = balance
            .destinations
            .iter()
            .map(|it| it.traffic.rate.mean)
            .sum();
        let is_settled = self.pipeline.age_seconds
            >= 2.0 * balance.hold_seconds + self.pipeline.interval_seconds;

        let sampler = &mut balance.filters[at];
        let copies = self.wiring.processors[&sampler.id].copies.max(1) as f32;
        let kept = (1.0 - (expected - exported) / copies / sampler.input).clamp(0.0, 1.0);
        sampler.kept = Level {
            mean: kept,
            floor: kept / 2.0,
            ceiling: kept * 2.0,
        };
        sampler.latest_kept = kept;
        sampler.is_settled = is_settled;
    }

    fn remainder(&self, balance: &SignalBalance) -> Option<Remainder> {
        let queued = self.pipeline.queued_requests(self.signal);
        let mut episodes = self.series.episodes().open();
        if queued > IN_FLIGHT_DEFAULT || episodes.any(|it| it.signal() == Some(self.signal)) {
            return None;
        }

        let removed = |it: &Filter| {
            let measured = self.measured(Kind::Processor, &it.id);
            let measured = measured.filter(|_| !it.returns_errors).unwrap_or_default();
            (measured.other - measured.passed) as f32
        };
        let accepted = |it: &Source| {
            self.measured(Kind::Receiver, &it.id)
                .unwrap_or_default()
                .passed as f32
        };
        let expected = self.expected(balance, accepted, removed);
        if expected <= 0.0 {
            return None;
        }

        // Older releases of some exporters count under the IDs of others that they start, so all counters are taken.
        let exporters = self.pipeline.all_measured(Kind::Exporter);
        let exporters = exporters.filter(|(key, _)| key.signal == self.signal && !key.is_local());
        let exported: f64 = exporters.map(|(_, it)| it.passed + it.other).sum();

        // The batch that is being filled, and each request in a queue, can have the records of that long.
        let batch_seconds = balance.hold_seconds + TRANSIT_SECONDS;
        let retry_seconds = if queued > 0 { RETRY_SECONDS } else { 0.0 };
        let transit_seconds = batch_seconds * (1 + queued) as f32 + retry_seconds;
        let in_transit = |it: &Source| {
            let Level { mean, ceiling, .. } = it.traffic.rate;
            // A scrape or a sparse sender delivers all records of a pause at once.
            let burst_seconds = it
                .period_seconds
                .max(it.traffic.pause_seconds - self.pipeline.interval_seconds);
            let is_recent = queued > 0 || it.traffic.silent_seconds < transit_seconds;
            let peak_seconds = transit_seconds + transit_seconds.min(BURST_SECONDS);
            f32::from(is_recent) * (ceiling.min(4.0 * mean) * peak_seconds + mean * burst_seconds)
        };

        let is_uncounted =
            |it: &Filter| it.input > 0.0 && self.measured(Kind::Processor, &it.id).is_none();
        Some(Remainder {
            share: 1.0 - exported as f32 / expected,
            error: self.expected(balance, in_transit, |_| 0.0) / expected,
            records: expected,
            is_possible: self.wiring.has_router || balance.filters.iter().any(is_uncounted),
        })
    }
}

impl Traffic {
    /// Adds another exporter of the same destination.
    fn add(&mut self, other: &Traffic) {
        let sum = Level {
            mean: self.rate.mean + other.rate.mean,
            floor: self.rate.floor + other.rate.floor,
            ceiling: self.rate.ceiling + other.rate.ceiling,
        };
        let (records, latest_rate) = (
            self.records + other.records,
            self.latest_rate + other.latest_rate,
        );

        // The busiest decides how regular the sum is.
        if other.rate.mean >= self.rate.mean {
            *self = *other;
        }
        self.rate = sum;
        self.records = records;
        self.latest_rate = latest_rate;
    }
}
