//! One agent's usage over the last hour, in a fixed amount of memory.

mod losses;

use otelconfig::add::tenant;

use super::Usage;
use super::account::Account;
use super::components::{
    Components, Counters, Key, Kind, Layout, Layouts, Omitted, Period, Rates, Signal,
};
use super::counts::{self, Counts, Queued, Reading, Step};
use super::episodes::Episodes;
use super::tenants;
use super::touched::Inflow;
use super::wiring::Wiring;
use crate::queues::Queue;

/// The latest intervals, which are never merged.
pub const RECENT: usize = 8;

/// Older intervals are merged until they are this long.
const COARSE_MS: u32 = 5 * 60_000;

/// Twelve full coarse intervals make an hour; the thirteenth is still growing.
const INTERVALS_MAX: usize = RECENT + 13;

/// Rates over less than this are noise. A collector that stops exports once more, however soon after the last time.
const SHORTEST_SECONDS: f64 = 0.2;

/// An export that is older than the last one by less than this was overtaken. By more, the clock was set back.
const REORDERED_MS: u64 = 30_000;

/// The collector's default export interval, assumed until two exports show the real one.
const DEFAULT_INTERVAL_MS: u64 = 60_000;

/// One export, reduced to totals. Times are on the collector's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Totals {
    /// When the counters began; 0: not stated.
    pub start_ms: u64,
    pub time_ms: u64,
    /// The counters began at the previous export, not with the process.
    pub delta: bool,
    /// A counter like the others; 0: not stated.
    pub uptime_seconds: f64,
    pub cpu_seconds: f64,
    pub rss_bytes: u64,
    /// Accepted, refused, sent and failed.
    pub items: [u64; 4],
    pub queue_fill: f32,
}

impl Totals {
    /// The time that its counters cover.
    fn seconds(&self) -> f64 {
        match (self.uptime_seconds > 0.0, self.start_ms) {
            (true, _) => self.uptime_seconds,
            (false, 0) => 0.0,
            (false, start_ms) => self.time_ms.saturating_sub(start_ms) as f64 / 1000.0,
        }
    }

    /// The time since an earlier export of the same counters, or else since they began.
    fn seconds_since(&self, last: Option<&Totals>) -> f64 {
        match last {
            None => self.seconds(),
            Some(last) if self.uptime_seconds > 0.0 => self.seconds() - last.seconds(),
            Some(last) => self.time_ms.saturating_sub(last.time_ms) as f64 / 1000.0,
        }
    }

    /// Whether this export is from the same process as `last`.
    fn continues(&self, last: &Totals, reported_start_ms: u64) -> bool {
        if self.delta != last.delta {
            return false;
        }
        if self.delta {
            // A gap is a lost export or a restart. Only the Supervisor can tell which.
            return self.start_ms == last.time_ms || (1..last.time_ms).contains(&reported_start_ms);
        }
        self.start_ms == last.start_ms
            && self.uptime_seconds >= last.uptime_seconds
            && self.cpu_seconds >= last.cpu_seconds
            && (self.items.iter().zip(&last.items)).all(|(now, before)| now >= before)
    }
}

/// An export as it reaches a node.
#[derive(Clone, Debug, Default)]
pub struct Export {
    pub totals: Totals,
    pub components: Vec<Counters>,
    pub omitted_components: Omitted,
    pub tenants: Vec<Counters>,
    pub readings: Vec<Reading>,
    /// On the server's clock.
    pub received_ms: u64,
    /// When the collector started according to its Supervisor, on the collector's clock; 0: unknown.
    pub reported_start_ms: u64,
    /// It reports no exporter queue, like the last export of a process.
    pub without_queues: bool,
}

impl Export {
    fn most_sent(&self) -> [u64; 3] {
        Signal::ALL.map(|signal| {
            let exporters = self
                .components
                .iter()
                .filter(|it| (it.key.kind, it.key.signal) == (Kind::Exporter, signal));
            exporters
                .map(|it| it.passed.saturating_add(it.other))
                .max()
                .unwrap_or(0)
        })
    }
}

/// A [`Usage`] in 60 bytes, so that an agent's history fits the allocator's size class of 1,280.
#[derive(Clone, Copy)]
#[repr(Rust, packed(4))]
struct Interval {
    started_ms: u64,
    to_ms: u64,
    length_ms: u32,
    rss_kib: u32,
    cpu_cores: f32,
    rates: [f32; 4],
    queue_fill: f32,
    discarded: f32,
    stalled: u32,
    /// NaN if they are not counted.
    bytes: f32,
}

impl Interval {
    fn usage(&self) -> Usage {
        let [accepted, refused, sent, failed] = self.rates.map(f64::from);
        Usage {
            started_ms: self.started_ms,
            from_ms: self.to_ms - u64::from(self.length_ms),
            to_ms: self.to_ms,
            cpu_cores: f64::from(self.cpu_cores),
            rss_bytes: u64::from(self.rss_kib) * 1024,
            accepted,
            refused,
            sent,
            failed,
            queue_fill: f64::from(self.queue_fill),
            discarded: f64::from(self.discarded),
            stalled: self.stalled,
            bytes: (!self.bytes.is_nan()).then_some(self.bytes.into()),
        }
    }

    /// This interval and the next as one, if both are short and from one process.
    fn merged(&self, next: &Interval) -> Option<Interval> {
        if self.started_ms != next.started_ms || self.length_ms.max(next.length_ms) >= COARSE_MS {
            return None;
        }
        let length_ms = self.length_ms + next.length_ms;
        let weight = f64::from(next.length_ms) / f64::from(length_ms);
        let mean = |a: f64, b: f64| a + (b - a) * weight;
        Some(Interval {
            length_ms,
            rss_kib: mean(self.rss_kib.into(), next.rss_kib.into()) as u32,
            cpu_cores: mean(self.cpu_cores.into(), next.cpu_cores.into()) as f32,
            rates: [0, 1, 2, 3].map(|i| mean(self.rates[i].into(), next.rates[i].into()) as f32),
            discarded: mean(self.discarded.into(), next.discarded.into()) as f32,
            bytes: mean(self.bytes.into(), next.bytes.into()) as f32,
            ..*next
        })
    }
}

/// One agent's history and component rates.
#[derive(Default)]
pub struct Series {
    /// Oldest first.
    intervals: Vec<Interval>,
    last: Totals,
    /// The time of the previous process's last export, on the collector's clock; 0: none is known.
    previous_process_ms: u64,
    components: Components,
    tenants: Box<[tenants::Step]>,
    /// What the rates of the latest interval were divided by.
    measured_seconds: f32,
    /// When the latest interval stops being current.
    current_until_ms: u64,
    /// Not boxed, because a scan of the fleet spends its time on cache misses.
    counts: Counts,
    episodes: Episodes,
    account: Account,
    /// In any export of this process. A periodic one can fall into the shutdown, so several can lack them.
    had_queues: bool,
}

impl Series {
    /// Adds the interval that this export ends, and returns its counts. Repeated and overtaken exports change nothing.
    pub fn record(&mut self, export: Export, layouts: &mut Layouts) -> Option<counts::Interval> {
        let (now, last) = (export.totals, self.last);
        let previous = self.intervals.last().copied();
        if previous.is_some_and(|it| self.is_stale(&export, &it)) {
            return None;
        }
        let process = previous.filter(|_| now.continues(&last, export.reported_start_ms));
        let from_zero = now.delta || process.is_none();
        if process.is_none() {
            self.previous_process_ms = last.time_ms;
        }

        let seconds = now.seconds_since((!from_zero).then_some(&last));
        let is_too_short = seconds < SHORTEST_SECONDS && process.is_some();
        let seconds = seconds.max(SHORTEST_SECONDS);
        // Intervals never overlap, whatever the delays on the way here.
        let earliest_ms = previous.map_or(0, |previous| previous.to_ms);
        let to_ms = export.received_ms.max(earliest_ms + 1);
        let counted_ms = to_ms.saturating_sub((seconds * 1000.0) as u64);
        let from_ms = process.map_or(counted_ms.max(earliest_ms), |_| earliest_ms);
        let started_ms = process.map_or(from_ms, |process| process.started_ms);
        let times = [started_ms, from_ms, to_ms];
        // If the previous export was delayed, a match in this one can be from before that arrived.
        let delayed_ms = from_ms.saturating_sub(REORDERED_MS).max(started_ms);
        let examined = [started_ms, counted_ms.max(delayed_ms).min(from_ms), to_ms];
        let steps = self.count(&export.readings, examined, from_zero, layouts);
        self.record_losses(&export, times);
        let is_adjacent = process.is_some() && (!now.delta || now.start_ms == last.time_ms);
        let has_stopped = export.without_queues && self.had_queues && process.is_some();
        self.had_queues = has_stopped || !export.without_queues;
        let (without_queues, most_sent) = (export.without_queues, export.most_sent());
        if !is_too_short {
            let before = (!from_zero).then_some(last);
            self.measure(export, before, seconds, times, has_stopped, layouts);
        }
        if without_queues {
            self.record_exit(times);
        }
        let has_matches = steps.iter().any(|it| !it.is_clean());
        Some(counts::Interval {
            process: self.process(),
            from_ms: if is_adjacent { from_ms } else { counted_ms },
            to_ms,
            is_first: process.is_none(),
            totals_from_ms: self
                .has_totals()
                .then(|| to_ms.saturating_sub((now.seconds() * 1000.0) as u64)),
            without_queues,
            most_sent,
            has_sent: self.latest().is_some_and(|it| it.exported() > 0.0),
            queued: if has_stopped {
                Queued::Stopped
            } else {
                self.components.queued()
            },
            totals: if has_matches {
                self.totals().to_vec()
            } else {
                vec![]
            },
            steps,
        })
    }

    /// Whether this export repeats the one that ended `previous`, or was overtaken by it.
    fn is_stale(&self, export: &Export, previous: &Interval) -> bool {
        match self.last.time_ms.checked_sub(export.totals.time_ms) {
            // A collector can stop in the same millisecond as a periodic export.
            Some(0) if export.without_queues => self.account.exit_after(previous.to_ms).is_some(),
            Some(behind_ms) => behind_ms < REORDERED_MS,
            None => false,
        }
    }

    /// Adds the rates since `before`, or since the export's counters began.
    fn measure(
        &mut self,
        export: Export,
        before: Option<Totals>,
        seconds: f64,
        [started_ms, from_ms, to_ms]: [u64; 3],
        has_stopped: bool,
        layouts: &mut Layouts,
    ) {
        let (now, from_zero, before) =
            (export.totals, before.is_none(), before.unwrap_or_default());
        let rate = |count: f64| (count / seconds).min(f64::from(f32::MAX)) as f32;
        let components = (export.components, export.omitted_components);
        let period = Period {
            seconds,
            from_zero,
            is_first: started_ms == from_ms,
            is_last: export.without_queues,
        };
        self.measured_seconds = seconds as f32;
        self.tenants = tenants::update(&self.tenants, export.tenants, period, &mut layouts.tenants);

        let rejected = |key: &Key| self.account.rejected(key, [started_ms, from_ms, to_ms]);
        let rejected = self
            .components
            .update(components, period, rejected, layouts) as f32;

        // The collector counts what its backend has rejected as sent.
        let [accepted, refused, sent, failed] =
            [0, 1, 2, 3].map(|i| rate((now.items[i] - before.items[i]) as f64));
        let interval = Interval {
            started_ms,
            to_ms,
            length_ms: u32::try_from(to_ms - from_ms).unwrap_or(u32::MAX),
            rss_kib: u32::try_from(now.rss_bytes / 1024).unwrap_or(u32::MAX),
            cpu_cores: rate(now.cpu_seconds - before.cpu_seconds),
            rates: [
                accepted,
                refused,
                (sent - rejected).max(0.0),
                failed + rejected,
            ],
            queue_fill: now.queue_fill,
            discarded: self.components.discarded(),
            stalled: self.components.stalled(),
            bytes: self.components.bytes().unwrap_or(f32::NAN),
        };

        // A stopping exporter counts its backlog as failed. That must not excuse a successor whose data is rejected.
        if !has_stopped {
            self.episodes
                .record(&interval.usage(), seconds, self.components.activity());
        }
        self.push(interval);
        self.current_until_ms = to_ms + self.export_interval_ms() * 5 / 2 + 5_000;
        self.last = now;
    }

    fn count(
        &mut self,
        readings: &[Reading],
        [started_ms, from_ms, to_ms]: [u64; 3],
        from_zero: bool,
        layouts: &mut Layouts,
    ) -> Vec<Step> {
        let interval = Step {
            started_ms,
            from_s: u32::try_from(from_ms / 1000).unwrap_or(u32::MAX),
            to_s: u32::try_from(to_ms.div_ceil(1000)).unwrap_or(u32::MAX),
            ..Step::default()
        };
        self.counts
            .update(readings, &interval, from_zero, &mut layouts.sources)
    }

    /// Tells the collector's processes apart. While it has [`Series::totals`], this is the same on every node.
    pub fn process(&self) -> u64 {
        match self.has_totals() {
            true => self.last.start_ms,
            false => self.intervals.last().map_or(0, |it| it.started_ms),
        }
    }

    /// When the process before the running one exported for the last time, on the collector's clock; 0: unknown.
    pub fn previous_process_ms(&self) -> u64 {
        self.previous_process_ms
    }

    /// What its counters of sensitive data saw since the latest process started, if it reports that.
    pub fn totals(&self) -> &[Step] {
        if self.has_totals() {
            self.counts.totals()
        } else {
            &[]
        }
    }

    fn has_totals(&self) -> bool {
        !self.last.delta && self.last.start_ms != 0
    }

    /// What its counters of sensitive data saw, oldest first.
    pub fn steps(&self) -> &[Step] {
        self.counts.steps()
    }

    fn push(&mut self, interval: Interval) {
        let intervals = &mut self.intervals;
        intervals.reserve_exact(INTERVALS_MAX - intervals.len());
        // The interval at `aged` is about to stop being one of the recent ones.
        if let Some(aged) = intervals.len().checked_sub(RECENT).filter(|at| *at > 0)
            && let Some(merged) = intervals[aged - 1].merged(&intervals[aged])
        {
            intervals[aged - 1] = merged;
            intervals.remove(aged);
        }
        if intervals.len() == INTERVALS_MAX {
            intervals.remove(0);
        }
        intervals.push(interval);
    }

    /// Every interval, oldest first.
    pub fn history(&self) -> impl DoubleEndedIterator<Item = Usage> + '_ {
        self.intervals.iter().map(Interval::usage)
    }

    /// The last [`RECENT`] intervals, oldest first.
    pub fn recent(&self) -> impl Iterator<Item = Usage> + '_ {
        let from = self.intervals.len().saturating_sub(RECENT);
        self.intervals[from..].iter().map(Interval::usage)
    }

    /// The latest interval, however old.
    pub fn latest(&self) -> Option<Usage> {
        self.intervals.last().map(Interval::usage)
    }

    /// The latest interval, unless the agent has missed two exports since.
    pub fn current(&self, now_ms: u64) -> Option<Usage> {
        self.latest().filter(|_| now_ms <= self.current_until_ms)
    }

    /// The components of the latest interval, each with the rates of [`super::components::Sum::rates`].
    pub fn latest_rates(&self) -> Option<(Layout, impl ExactSizeIterator<Item = [f32; 3]>)> {
        self.components.latest()
    }

    pub fn current_until_ms(&self) -> u64 {
        self.current_until_ms
    }

    pub fn episodes(&self) -> &Episodes {
        &self.episodes
    }

    pub(super) fn pipeline(&self) -> &Components {
        &self.components
    }

    /// What each receiver has lately accepted. Empty once the figures are no longer current.
    pub fn inflows(&self, now_ms: u64) -> Vec<Inflow> {
        let receivers = self.components.all_measured(Kind::Receiver);
        let current = receivers.filter(|_| now_ms <= self.current_until_ms);
        let inflows = current.filter_map(|(key, measured)| {
            let rate = measured.stream.rate(self.components.age_seconds, 0.0).mean;
            (rate > 0.0).then(|| Inflow::new(key.signal, &key.id, rate))
        });

        let balances = tenants::balances(&self.tenants).into_iter();
        let routed =
            balances.filter(|(_, it)| it.received > 0.0 && now_ms <= self.current_until_ms);
        let routed = routed.map(|((team, signal), it)| {
            Inflow::new(signal, &tenant::name_of(team), it.received as f32)
        });
        inflows.chain(routed).collect()
    }

    /// The tenants' steps that have had records.
    pub fn tenants(&self) -> &[tenants::Step] {
        &self.tenants
    }

    /// What they have counted since the process started.
    pub fn tenant_totals(&self) -> Vec<(Key, tenants::Totals)> {
        let totals =
            |it: &tenants::Step| (Key::clone(&it.key), it.totals(self.components.age_seconds));
        self.tenants.iter().map(totals).collect()
    }

    /// The time that the latest interval's counts cover, on the collector's clock.
    pub fn measured_seconds(&self) -> f64 {
        self.measured_seconds.into()
    }

    /// Forgets the silent receivers that the running config does not have.
    pub fn forget_sources(&mut self, wiring: &Wiring) {
        self.components.forget_sources(wiring);
    }

    /// The queues that may have a backlog. Empty once the figures are no longer current.
    pub fn queues(&self, now_ms: u64) -> &[Queue] {
        let queues = self.components.queues();
        match queues.is_empty() || self.current(now_ms).is_some() {
            true => queues,
            false => &[],
        }
    }

    /// An estimate of the records in each queue that has some.
    pub fn queued_records(&self) -> impl Iterator<Item = (&Key, u64)> {
        self.components.queued_records()
    }

    /// As [`Self::queued_records`] at the latest export, however old, without the queues that only had requests in flight.
    pub fn last_backlog(&self) -> Vec<(Key, u64)> {
        let latest_ms = self.latest().map_or(0, |it| it.to_ms);
        let is_behind = |key: &Key| {
            let (queues, losses) = (self.components.queues(), self.account.losses());
            // A stopping collector removes its queues' gauges, and counts the requests that it interrupts as failed.
            queues.iter().any(|it| it.exporter == key.id)
                || losses
                    .iter()
                    .any(|it| it.key.as_ref() == Some(key) && it.to_ms >= latest_ms)
        };

        let behind = self.queued_records().filter(|(key, _)| is_behind(key));
        behind
            .map(|(key, records)| (key.clone(), records))
            .collect()
    }

    /// The records that have left the processes which started since then. Earlier processes count for the last hour.
    pub fn sent_since(&self, since_ms: u64) -> u64 {
        let Some(latest) = self.latest().filter(|it| it.started_ms >= since_ms) else {
            return 0;
        };
        let has_total = |it: &Usage| {
            !self.last.delta && it.started_ms == latest.started_ms && latest.discarded == 0.0
        };
        let intervals = self
            .history()
            .filter(|it| it.started_ms >= since_ms && !has_total(it));
        let sent: f64 = intervals
            .map(|it| it.exported() * (it.to_ms - it.from_ms) as f64 / 1000.0)
            .sum();
        (sent.round() as u64).saturating_add(if has_total(&latest) {
            self.last.items[2]
        } else {
            0
        })
    }

    pub fn account(&self) -> &Account {
        &self.account
    }

    fn export_interval_ms(&self) -> u64 {
        // A first interval says nothing about the export interval, and a last one is cut short.
        let full = (self.history().rev().take(3)).filter(|usage| usage.from_ms != usage.started_ms);
        let interval_ms = full.map(|usage| usage.to_ms - usage.from_ms).max();
        interval_ms.unwrap_or(DEFAULT_INTERVAL_MS)
    }

    /// Each component's rates during the latest interval, and the number of components that are left out.
    pub fn components(&self) -> (Vec<Rates>, u32) {
        (self.components.rates(), self.components.omitted())
    }

    /// As [`Series::components`], but over the last minutes of the running process, so that a scrape counts between its runs.
    pub fn mean_rates(&self) -> (Vec<Rates>, u32) {
        (self.components.mean_rates(), self.components.omitted())
    }
}

#[cfg(test)]
mod tests;
