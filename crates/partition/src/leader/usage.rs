//! The collectors' own metrics and logs of one partition. Every replica keeps them in memory; they are never replicated.
//! The leader also queues their counts of sensitive data, of which `control::leaks` stores sums.
//!
//! For each agent, Muster keeps the last eight intervals as reported, an hour of older ones merged into 5 minutes each,
//! and the latest rates of up to 32 components. A component counts once per signal. All of this is in memory only, and
//! is freed an hour after the last export.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::flows::Cohort;
use fleet::reasons::DeliveryFilter;
use fleet::usage::Usage;
use fleet::usage::components::{Counters, Key, Kind, Layouts, Omitted, Signal, Sum};
use fleet::usage::counts::{Interval, Reading, Source, Subject};
use fleet::usage::errors::{Log, Messages};
use fleet::usage::series::{Export, Series, Totals};
use fleet::usage::status::{self, Setup, State, Trouble};
use otelconfig::add::sensitive::branch::{MASKED, UNREADABLE};
use parking_lot::{RwLockReadGuard, RwLockWriteGuard};
use proto::edge::{ComponentSample, CountSample, LoggedError, Sample, notice};
use proto::store::Link;
use proto::uid::Uid;
use state::inventory::Row;

use super::Partition;
use super::activity::Activity;
use super::rates::RateTable;
use super::troubled::{self, Troubled};
use crate::ledger::now_ms;

/// An agent's history is freed this long after its last export.
const KEPT_MS: u64 = 3_600_000;

/// Exports that wait to be recorded. The queue is emptied every second, unless the group has no quorum.
const UNRECORDED_MAX: usize = 100_000;

/// Every agent's series.
#[derive(Default)]
pub struct Usages {
    /// Boxed, because the map's nodes are often half empty.
    series: BTreeMap<Uid, Box<Series>>,
    /// When an export for this uid last came with another token, unless a valid one has come since.
    wrong_token_ms: BTreeMap<Uid, u64>,
    /// Only the agents that have some, each with the time until which its latest export is current.
    troubles: BTreeMap<Uid, (u64, Vec<Trouble>)>,
    rates: RateTable,
    pub(super) troubled: Troubled,
    pub(super) activity: Activity,
    layouts: Layouts,
    recorded: Recorded,
    /// `None` while nothing records them, and after an overflow.
    unrecorded: Option<Vec<(Uid, Interval)>>,
    pub(super) logs: BTreeMap<Uid, Log>,
    pub(super) messages: Messages,
    pub(super) volume: super::volume::Slots,
}

/// A group of agents whose rates and troubles are added up.
pub trait Measured {
    fn add_rates(&mut self, sum: &Sum<'_>);

    /// Those of one agent, the worst first.
    fn add_troubles(&mut self, uid: Uid, troubles: &[Trouble]);
}

impl Measured for Cohort {
    fn add_rates(&mut self, sum: &Sum<'_>) {
        self.measure(sum);
    }

    fn add_troubles(&mut self, _: Uid, troubles: &[Trouble]) {
        let kinds = troubles
            .iter()
            .filter_map(|it| Some((DeliveryFilter::of(it)?, it.key.as_ref())));
        self.add_troubled(&Vec::from_iter(kinds));
    }
}

/// Samples by outcome.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recorded {
    pub accepted: u64,
    pub unknown_agent: u64,
    pub wrong_token: u64,
}

impl Usages {
    /// None if the agent has sent nothing lately.
    pub fn series(&self, uid: Uid) -> Option<&Series> {
        self.series.get(&uid).map(Box::as_ref)
    }

    /// Adds the agents' rates and troubles to their groups. Each agent comes with an index into `group_of`.
    pub fn measure(&self, agents: &[(Uid, u32)], group_of: &[usize], groups: &mut [impl Measured]) {
        let now_ms = now_ms();
        let with_group = |(uid, at): &(Uid, u32)| (*uid, group_of[*at as usize] as u32);
        let agents = agents.iter().map(with_group).collect();

        let count = groups.len();
        let add = &mut |at: usize, sum: &Sum<'_>| groups[at].add_rates(sum);
        self.rates.measure(&agents, count, now_ms, add);

        for (uid, troubles) in self.troubled(now_ms) {
            if let Some(at) = agents.get(&uid) {
                groups[*at as usize].add_troubles(uid, troubles);
            }
        }
    }

    pub fn all(&self) -> impl Iterator<Item = (&Uid, &Series)> {
        self.series.iter().map(|(uid, it)| (uid, it.as_ref()))
    }

    /// Whether the last export for this uid was refused for its token.
    pub fn has_wrong_token(&self, uid: Uid) -> bool {
        self.wrong_token_ms.contains_key(&uid)
    }

    /// The agent's delivery status as of its latest export, while that is current. It may have disconnected since.
    pub fn state(&self, uid: Uid, now_ms: u64) -> State {
        self.rates.state(uid, now_ms)
    }

    /// What lies behind its status, the worst first. Empty once its figures are no longer current.
    pub fn troubles(&self, uid: Uid, now_ms: u64) -> &[Trouble] {
        match self.troubles.get(&uid) {
            Some((until_ms, troubles)) if now_ms <= *until_ms => troubles,
            _ => &[],
        }
    }

    /// All agents that have troubles, in rising order.
    pub fn troubled(&self, now_ms: u64) -> impl Iterator<Item = (Uid, &[Trouble])> {
        let current = self.troubles.iter().filter(move |(_, it)| now_ms <= it.0);
        current.map(|(uid, (_, troubles))| (*uid, troubles.as_slice()))
    }

    /// One of the components that are [failing](Trouble::is_failing) at this moment.
    pub fn losing_component(&self, uid: Uid, now_ms: u64) -> Option<String> {
        let mut troubles = self.troubles(uid, now_ms).iter();
        let found = troubles.find(|it| it.is_failing() && it.ended_ms_ago == 0);
        found.map(Trouble::component)
    }

    /// Whether it has troubles or may have a backlog, which makes it a poor canary.
    pub fn is_troubled(&self, uid: Uid, now_ms: u64) -> bool {
        let has_queue = |series: &Series| !series.queues(now_ms).is_empty();
        !self.troubles(uid, now_ms).is_empty() || self.series(uid).is_some_and(has_queue)
    }

    /// The agents that may have a backlog.
    pub fn with_queues(&self, now_ms: u64) -> Vec<Uid> {
        self.all()
            .filter(|(_, it)| !it.queues(now_ms).is_empty())
            .map(|(uid, _)| *uid)
            .collect()
    }

    /// Call it once the agent's record says that it is absent.
    pub(super) fn note_absence(&mut self, uid: Uid) {
        if let Some(series) = self.series.get(&uid) {
            self.troubled.note_absence(uid, series);
        }
    }

    /// Enters the records that a collector has logged as rejected.
    pub(super) fn record_rejection(&mut self, uid: Uid, error: &LoggedError, now_ms: u64) {
        let signal = error.signal.and_then(|it| Signal::ALL.get(it as usize));
        let key = signal.map(|signal| Key {
            kind: Kind::Exporter,
            id: error.component.clone(),
            signal: *signal,
        });
        let series = self.series.entry(uid).or_default();
        series.record_rejection(key.as_ref(), error.rejected, error.time_ms, now_ms);
        self.troubled.note(uid, series, now_ms);
    }

    /// The agents that have logged a warning or an error during the last hour.
    pub fn logs(&self) -> &BTreeMap<Uid, Log> {
        &self.logs
    }

    /// The number of agents with a series, and the samples so far.
    pub fn counts(&self) -> (usize, Recorded) {
        (self.series.len(), self.recorded)
    }
}

impl Partition {
    /// An agent's intervals, oldest first, over about an hour. The last eight are as they were reported, and none spans
    /// a restart.
    pub fn usage(&self, uid: Uid) -> Vec<Usage> {
        let usages = self.usages();
        let series = usages.series(uid);
        series.map_or_else(Vec::new, |series| series.history().collect())
    }

    /// For reading many agents. Take no other lock while holding it.
    pub fn usages(&self) -> RwLockReadGuard<'_, Usages> {
        self.usages.read()
    }

    /// When this process began to collect usage.
    pub fn usage_since_ms(&self) -> u64 {
        now_ms().saturating_sub(self.monotonic_ms())
    }

    pub(super) fn usages_mut(&self) -> RwLockWriteGuard<'_, Usages> {
        self.usages.write()
    }

    /// Records samples, each with whether its token is still valid.
    pub fn record_samples(&self, samples: Vec<(Uid, Sample, bool)>) {
        for uid in self.record_series(samples) {
            self.judge_delivery(uid);
        }
    }

    /// Works out an agent's troubles again. Hold no lock, since this can parse configs.
    pub(super) fn judge_delivery(&self, uid: Uid) {
        let Some(configs) = self.configs(uid) else {
            return;
        };
        let setup = Setup {
            wiring: &configs.running.ends.wiring,
            running: &configs.running.exporters,
            written: &configs.written.exporters,
        };

        let usages = &mut *self.usages_mut();
        let Some(series) = usages.series.get_mut(&uid) else {
            return;
        };
        series.forget_sources(setup.wiring);
        let troubles = status::troubles(series, setup);
        (usages.rates).copy(uid, series, State::of(series, &troubles, now_ms()));
        match troubles.is_empty() {
            true => usages.troubles.remove(&uid),
            false => usages
                .troubles
                .insert(uid, (series.current_until_ms(), troubles)),
        };
    }

    /// Returns the agents that may have troubles.
    fn record_series(&self, samples: Vec<(Uid, Sample, bool)>) -> Vec<Uid> {
        let mut suspects = Vec::new();
        let (now, monotonic_ms, leads) = (now_ms(), self.monotonic_ms(), self.leads());
        let columns = self.index.read();
        let usages = &mut *self.usages_mut();
        for (uid, sample, valid_token) in samples {
            let Some(row) = columns.agent(&uid) else {
                usages.recorded.unknown_agent += 1;
                continue;
            };
            if !valid_token || !accepts_token(row, &sample.token) {
                usages.recorded.wrong_token += 1;
                usages.wrong_token_ms.insert(uid, now);
                continue;
            }
            usages.recorded.accepted += 1;
            usages.wrong_token_ms.remove(&uid);
            let export = export(sample, now, row.started_ms);
            let series = usages.series.entry(uid).or_default();
            let since_ms = series.latest().map_or(0, |it| it.to_ms);
            let counted = series.record(export, &mut usages.layouts);
            if series.latest().is_some_and(|it| it.to_ms > since_ms) {
                usages
                    .volume
                    .add(row, series, since_ms == 0, [now, monotonic_ms]);
            }
            usages.activity.note(row, monotonic_ms);
            // It may send to a collector of another family, whose rollout sees that once its cache has expired.
            if usages.troubled.note(uid, series, since_ms) {
                usages
                    .activity
                    .note_general(monotonic_ms + troubled::CACHED_MS);
            }
            usages.unrecorded.take_if(|it| it.len() >= UNRECORDED_MAX);
            if let Some(queue) = &mut usages.unrecorded {
                queue.extend(counted.map(|it| (uid, it)));
            }
            if status::may_have_troubles(series)
                || status::may_have_new_config(series)
                || usages.troubles.contains_key(&uid)
            {
                suspects.push(uid);
            }
            // A last export can arrive after its Supervisor's goodbye.
            if row.link != Link::Connected {
                usages.troubled.note_absence(uid, series);
            }
            // A suspect keeps its troubles until it is judged again.
            let troubles = usages.troubles.get(&uid).map_or(&[][..], |it| &it.1);
            (usages.rates).copy(uid, series, State::of(series, troubles, now));
            if leads && row.draining().is_some() {
                self.notify_agent(uid, notice::Kind::Pending);
            }
        }
        suspects
    }

    /// Starts to queue exports. The queue begins with the totals that have matches, which an earlier leader may not have stored.
    pub fn queue_counts(&self) {
        let usages = &mut *self.usages_mut();
        let with_matches = |(uid, series): (&Uid, &Series)| {
            let totals = series.totals();
            totals.iter().any(|it| !it.is_clean()).then(|| {
                let (process, totals) = (series.process(), totals.to_vec());
                (
                    *uid,
                    Interval {
                        process,
                        totals,
                        ..Interval::default()
                    },
                )
            })
        };
        usages.unrecorded = Some(usages.all().filter_map(with_matches).collect());
    }

    pub fn stop_queuing_counts(&self) {
        self.usages_mut().unrecorded = None;
    }

    /// The exports since the last call. `None` if some are missing.
    pub fn take_counts(&self) -> Option<Vec<(Uid, Interval)>> {
        self.usages_mut().unrecorded.as_mut().map(std::mem::take)
    }

    /// Forgets all samples, whose times mean nothing once the clock has been set back.
    pub fn reset_usage(&self) {
        let usages = &mut *self.usages_mut();
        *usages = Usages {
            recorded: usages.recorded,
            ..Usages::default()
        };
    }

    /// Frees the series of agents that were forgotten or have stopped exporting.
    pub(super) fn sweep_usage(&self) {
        let now = now_ms();
        let since_ms = now.saturating_sub(KEPT_MS);
        let columns = self.index.read();
        let is_kept = |uid: &Uid, last_ms: u64| last_ms >= since_ms && columns.row(uid).is_some();
        let usages = &mut *self.usages_mut();
        let last_ms = |series: &Series| {
            series
                .latest()
                .map(|it| it.to_ms)
                .max(series.account().losses().last().map(|it| it.to_ms))
                .unwrap_or(0)
        };
        usages
            .series
            .retain(|uid, series| is_kept(uid, last_ms(series)));
        usages
            .wrong_token_ms
            .retain(|uid, at_ms| is_kept(uid, *at_ms));
        (usages.troubles).retain(|uid, (until_ms, _)| is_kept(uid, *until_ms));
        (usages.logs).retain(|uid, log| log.expire(now) && columns.row(uid).is_some());
        usages.rates.retain(|uid| usages.series.contains_key(uid));
        usages
            .troubled
            .sweep(now, |uid| usages.series.contains_key(uid));
        usages.activity.sweep(self.monotonic_ms());
        usages.layouts.sweep();
        usages.messages.sweep();
    }
}

/// The rule of OpAMP reports: an agent that enrolled without a token accepts any.
pub(super) fn accepts_token(row: &Row, token: &str) -> bool {
    row.token.is_empty() || *row.token == *token
}

fn export(sample: Sample, now_ms: u64, reported_start_ms: u64) -> Export {
    Export {
        totals: Totals {
            start_ms: sample.start_ms,
            time_ms: sample.time_ms,
            delta: sample.delta,
            uptime_seconds: sample.uptime_seconds,
            cpu_seconds: sample.cpu_seconds,
            rss_bytes: sample.rss_bytes,
            items: [sample.accepted, sample.refused, sample.sent, sample.failed],
            queue_fill: sample.queue_fill,
        },
        components: sample.components.into_iter().filter_map(counters).collect(),
        tenants: sample.tenants.into_iter().filter_map(counters).collect(),
        omitted_components: Omitted {
            all: sample.omitted_components,
            processors: sample.omitted_processors,
        },
        readings: sample.counts.into_iter().filter_map(reading).collect(),
        received_ms: now_ms.saturating_sub(sample.age_ms.into()),
        reported_start_ms,
        without_queues: sample.without_queues,
    }
}

/// None without the number of matches, which a view can drop. The examined records alone would look clean.
fn reading(count: CountSample) -> Option<Reading> {
    let pattern = count.pattern.map(u8::try_from).transpose().ok()?;
    let subject = match (pattern, count.source) {
        (None, _) => Subject::Any,
        (Some(MASKED), _) => Subject::Masked,
        (Some(UNREADABLE), _) => Subject::Unreadable,
        (Some(index), None) => Subject::Pattern(index),
        (Some(pattern), Some(it)) => Subject::Source(Arc::new(Source {
            pattern,
            was_masked: it.was_masked,
            service: it.service,
            field: it.field,
        })),
    };
    Some(Reading {
        counter: count.counter,
        subject,
        signal: u8::try_from(count.signal).ok()?,
        incoming: count.incoming,
        outgoing: count.outgoing?,
    })
}

/// None for a kind or signal that only a newer gateway knows.
fn counters(component: ComponentSample) -> Option<Counters> {
    let kinds = [Kind::Receiver, Kind::Processor, Kind::Exporter];

    Some(Counters {
        key: Key {
            kind: *kinds.get(component.kind as usize)?,
            id: component.id,
            signal: *Signal::ALL.get(component.signal as usize)?,
        },
        passed: component.passed,
        other: component.other,
        queue_fill: component.queue_fill,
        queue_size: component.queue_size,
        has_overflowed: component.has_overflowed,
        bytes: component.bytes,
        by_protocol: component.by_protocol,
    })
}
