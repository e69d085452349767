//! The rates of one collector's pipeline components.

mod exported;
mod protocols;
mod streams;

use std::collections::BTreeSet;
use std::sync::Arc;

use self::exported::Exported;
pub use self::protocols::PROTOCOLS;
use self::protocols::Protocols;
pub(super) use self::streams::Measured;
use super::account::Before;
use super::counts::Queued;
use super::episodes::Activity;
use super::stream::Stream;
use crate::queues::{IN_FLIGHT_DEFAULT, Queue};
use derive_more::Display;
use otelconfig::read::model::{self, Output, Trait};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// Components whose rates are kept per agent. A component counts once for each signal.
pub const COMPONENTS_MAX: usize = 255;

/// Processors that have removed nothing are no part of the balance, and are kept only up to this many components.
pub const SHOWN_MAX: usize = 24;

/// The longest pause between two retries of an exporter, by default: 30 s and half as much jitter.
pub(super) const BACKOFF_SECONDS: f64 = 45.0;

/// Distinct component lists in one [`Layouts`], and the components of them all.
const LAYOUTS_MAX: usize = 4096;
const LAYOUT_KEYS_MAX: usize = 64 * LAYOUTS_MAX;

/// A component's place in a pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[display(rename_all = "lowercase")]
pub enum Kind {
    Receiver,
    Processor,
    Exporter,
}

/// The type of the items.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, IntoStaticStr,
)]
#[strum(serialize_all = "lowercase")]
pub enum Signal {
    Traces,
    Metrics,
    Logs,
}

impl Signal {
    pub const ALL: [Signal; 3] = [Signal::Traces, Signal::Metrics, Signal::Logs];

    pub fn named(name: &str) -> Option<Signal> {
        Signal::ALL.into_iter().find(|it| it.name() == name)
    }

    /// What its records are called.
    pub fn noun(self) -> &'static str {
        match self {
            Signal::Traces => "span",
            Signal::Metrics => "metric point",
            Signal::Logs => "log",
        }
    }

    /// As in a pipeline's name.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// One component, for one signal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[display("{kind} {id} ({})", signal.name())]
pub struct Key {
    pub kind: Kind,
    pub id: String,
    pub signal: Signal,
}

impl Key {
    /// Whether it counts as an exporter, but sends nothing to a backend. A connector or a processor with a queue does too.
    pub fn is_local(&self) -> bool {
        self.kind == Kind::Exporter
            && (Output::of(&self.id) <= Output::Printed
                || model::Kind::Connector.has(&self.id, Trait::Forwards)
                || model::Kind::Processor.has(&self.id, Trait::Buffers))
    }
}

/// A component's counters in one export.
#[derive(Clone, Debug, PartialEq)]
pub struct Counters {
    pub key: Key,
    /// Accepted by a receiver, passed on by a processor or sent by an exporter.
    pub passed: u64,
    /// Refused by a receiver, taken in by a processor or lost by an exporter.
    pub other: u64,
    pub queue_fill: f32,
    pub queue_size: u64,
    /// `other` includes records that the exporter could not queue.
    pub has_overflowed: bool,
    /// That reached an exporter, of all its signals together. 0 if they are not counted.
    pub bytes: u64,
    /// What a receiver accepted over each of the [`PROTOCOLS`]. It can be shorter than those.
    pub by_protocol: Vec<u64>,
}

/// The numbers of components that have no counters, because a collector has too many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Omitted {
    pub all: u32,
    pub processors: u32,
}

impl Omitted {
    fn add(&mut self, key: &Key) {
        self.all = self.all.saturating_add(1);
        self.processors = self
            .processors
            .saturating_add((key.kind == Kind::Processor).into());
    }
}

impl Counters {
    /// For a component that an export leaves out.
    pub fn zero(key: Key) -> Counters {
        Counters {
            key,
            passed: 0,
            other: 0,
            queue_fill: 0.0,
            queue_size: 0,
            has_overflowed: false,
            bytes: 0,
            by_protocol: vec![],
        }
    }

    /// A collector does not report its queue's unit, but only one that counts bytes has room for so many.
    fn queued_requests(&self) -> u64 {
        const BYTES_FROM: f32 = 1e7;
        const REQUEST_BYTES: u64 = 1 << 20;
        let counts_bytes =
            self.queue_fill > 0.0 && self.queue_size as f32 / self.queue_fill >= BYTES_FROM;
        self.queue_size
            .div_ceil(if counts_bytes { REQUEST_BYTES } else { 1 })
    }
}

/// A component's items per second during the latest interval.
#[derive(Clone, Debug, PartialEq)]
pub struct Rates {
    pub key: Key,
    pub incoming: f64,
    pub outgoing: f64,
    pub failed: f64,
    pub queue_fill: f64,
    /// See [`super::Usage::bytes`].
    pub bytes: Option<f64>,
}

impl Rates {
    /// From the rates of [`Counters::passed`] and [`Counters::other`].
    pub fn of(key: Key, passed: f64, other: f64) -> Rates {
        let (incoming, failed) = match key.kind {
            Kind::Processor => (other, 0.0),
            Kind::Receiver | Kind::Exporter => (passed + other, other),
        };
        Rates {
            key,
            incoming,
            outgoing: passed,
            failed,
            queue_fill: 0.0,
            bytes: None,
        }
    }
}

/// Component lists and the names of leak sources, each stored once: agents with the same config share them.
#[derive(Default)]
pub struct Layouts {
    lists: BTreeSet<Arc<[Key]>>,
    keys: usize,
    pub(super) sources: super::counts::Names,
    pub(super) tenants: super::tenants::Keys,
}

impl Layouts {
    fn intern(&mut self, keys: Vec<Key>) -> Option<Arc<[Key]>> {
        if let Some(shared) = self.lists.get(keys.as_slice()) {
            return Some(shared.clone());
        }
        (self.lists.len() < LAYOUTS_MAX && self.keys < LAYOUT_KEYS_MAX).then(|| {
            self.keys += keys.len();
            let shared: Arc<[Key]> = keys.into();
            self.lists.insert(shared.clone());
            shared
        })
    }

    /// Frees those that no agent uses.
    pub fn sweep(&mut self) {
        self.lists.retain(|layout| Arc::strong_count(layout) > 1);
        self.keys = self.lists.iter().map(|it| it.len()).sum();
        self.sources.sweep();
        self.tenants.sweep();
    }
}

#[derive(Clone, Copy, Default)]
struct Slot {
    /// [`Counters::passed`] and [`Counters::other`], since its process started.
    totals: [u64; 2],
    rates: [f32; 2],
    queue_fill: f32,
    has_queue_grown: bool,
    /// The config no longer has this receiver.
    is_removed: bool,
    /// An index into [`Components::streams`]. A processor has one once it has removed a record.
    stream: Option<u8>,
}

/// One agent's components.
#[derive(Default)]
pub(super) struct Components {
    /// None: the layouts were full.
    layout: Option<Arc<[Key]>>,
    slots: Box<[Slot]>,
    streams: Box<[Stream]>,
    protocols: Protocols,
    omitted: Omitted,
    /// Only those that may have a backlog.
    queues: Box<[Queue]>,
    /// One for each exporter's slot.
    exported: Box<[Exported]>,
    /// Of this process, on the collector's clock.
    pub age_seconds: f32,
    /// Between two periodic exports.
    pub interval_seconds: f32,
}

/// The interval that an export ends.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub seconds: f64,
    /// The export's counters cover only this interval.
    pub from_zero: bool,
    pub is_first: bool,
    pub is_last: bool,
}

/// The components that an agent has rates for.
pub struct Layout {
    keys: Arc<[Key]>,
    /// No receiver or exporter was left out.
    is_complete: bool,
}

/// The added rates of agents that have the same layout.
pub struct Sum<'a> {
    layout: &'a Layout,
    rates: Vec<[f64; 3]>,
    pub agents: u64,
}

impl<'a> Sum<'a> {
    pub fn new(layout: &'a Layout) -> Self {
        Sum {
            layout,
            rates: vec![[0.0; 3]; layout.keys.len()],
            agents: 0,
        }
    }

    /// Equal lists are shared, so their addresses tell.
    #[inline]
    pub fn has_layout(&self, layout: &Layout) -> bool {
        Arc::ptr_eq(&layout.keys, &self.layout.keys)
            && layout.is_complete == self.layout.is_complete
    }

    /// Adds one agent. Rates beyond its layout are ignored.
    #[inline]
    pub fn add(&mut self, rates: &[[f32; 3]]) {
        for (sum, rate) in self.rates.iter_mut().zip(rates) {
            sum[0] += f64::from(rate[0]);
            sum[1] += f64::from(rate[1]);
            sum[2] += f64::from(rate[2]);
        }
        self.agents += 1;
    }

    /// [`Counters::passed`], [`Counters::other`] and [`Counters::bytes`] per second. Bytes that are not counted are NaN.
    pub fn rates(&self) -> impl Iterator<Item = (&Key, [f64; 3])> {
        self.layout.keys.iter().zip(self.rates.iter().copied())
    }

    /// Whether no receiver or exporter was left out.
    pub fn is_complete(&self) -> bool {
        self.layout.is_complete
    }
}

/// Keeps the allocation if it fits. Replacing it with each export leaves the allocator's pages partly empty.
fn overwrite<T: Copy>(stored: &mut Box<[T]>, new: &[T]) {
    if stored.len() == new.len() {
        stored.copy_from_slice(new);
    } else {
        *stored = new.into();
    }
}

impl Components {
    pub(super) fn latest(&self) -> Option<(Layout, impl ExactSizeIterator<Item = [f32; 3]>)> {
        let layout = Layout {
            keys: self.layout.clone()?,
            is_complete: self.omitted.all <= self.omitted.processors,
        };
        let rates = |(at, slot): (usize, &Slot)| {
            [
                slot.rates[0],
                slot.rates[1],
                self.bytes_at(at).unwrap_or(f32::NAN),
            ]
        };
        Some((layout, self.slots.iter().enumerate().map(rates)))
    }

    /// The rates of [`Self::latest`], with their keys.
    pub(super) fn keyed_rates(&self) -> impl Iterator<Item = (&Key, [f32; 3])> {
        let rates = self.latest().into_iter().flat_map(|it| it.1);
        self.all().map(|it| it.0).zip(rates)
    }

    /// Takes an export. `rejected` gives the rate that an exporter counts as sent, and its backend has rejected. Returns the
    /// sum of those rates.
    pub(super) fn update(
        &mut self,
        (reported, mut omitted): (Vec<Counters>, Omitted),
        period: Period,
        rejected: impl Fn(&Key) -> f64,
        layouts: &mut Layouts,
    ) -> f64 {
        let counters = self.select(reported, period, &mut omitted);

        let mut all_rejected = 0.0;
        let mut slots = Vec::with_capacity(counters.len());
        let mut streams = Vec::with_capacity(counters.len());
        let has_same_keys = (self.layout.as_ref())
            .is_some_and(|keys| keys.iter().eq(counters.iter().map(|it| &it.key)));
        for (at, now) in counters.iter().enumerate() {
            let before = match has_same_keys {
                true => self.slots.get(at),
                false => self.slot(&now.key),
            };
            let (mut slot, counts) = self.advance(before, now, period);

            let [passed, other] = counts.map(|count| count as f64 / period.seconds);
            let rejected = rejected(&now.key).min(passed);
            slot.rates = [passed - rejected, other + rejected].map(|it| it as f32);
            all_rejected += rejected;

            if let Some(stream) = self.next_stream(now.key.kind, before, counts, period) {
                slot.stream = u8::try_from(streams.len()).ok();
                streams.push(stream);
            }
            slots.push(slot);
        }

        let queues = counters.iter().zip(&slots);
        self.queues =
            (queues.filter_map(|(now, slot)| self.queue(now, slot, period.seconds))).collect();
        self.exported = self.next_exported(&counters, &slots, period);
        self.update_protocols(&counters, period);
        self.advance_clock(period);

        if !has_same_keys {
            self.layout = layouts.intern(counters.into_iter().map(|it| it.key).collect());
        }
        self.omitted = omitted;
        overwrite(&mut self.slots, &slots);
        overwrite(&mut self.streams, &streams);
        if self.layout.is_none() {
            self.omitted.all = omitted.all.saturating_add(self.slots.len() as u32);
            (self.slots, self.streams, self.exported, self.protocols) = Default::default();
        }
        all_rejected
    }

    /// The counters to keep, in the order of their keys. It adds those that are over the limit to `omitted`.
    fn select(
        &self,
        mut counters: Vec<Counters>,
        period: Period,
        omitted: &mut Omitted,
    ) -> Vec<Counters> {
        if counters.len() > SHOWN_MAX {
            let is_passive =
                |it: &Counters| it.key.kind == Kind::Processor && it.passed == it.other;
            counters.sort_by_key(|it| (it.key.kind == Kind::Processor, is_passive(it)));
            let needed = counters.iter().filter(|it| !is_passive(it)).count();
            for it in counters.drain(needed.clamp(SHOWN_MAX, COMPONENTS_MAX)..) {
                omitted.add(&it.key);
            }
        }
        counters.sort_by(|a, b| a.key.cmp(&b.key));

        // A collector leaves out a counter that is zero. A source that a restart has silenced must not be forgotten.
        let is_delta = period.from_zero && !period.is_first;
        let present = counters.len();
        for (key, slot) in self.all() {
            let is_kept = is_delta
                || self.stream(slot).is_some_and(Stream::has_delivered)
                    && key.kind == Kind::Receiver;
            if is_kept
                && !slot.is_removed
                && counters.len() < COMPONENTS_MAX
                && counters[..present]
                    .binary_search_by(|it| it.key.cmp(key))
                    .is_err()
            {
                counters.push(Counters::zero(key.clone()));
            }
        }
        if counters.len() > present {
            counters.sort_by(|a, b| a.key.cmp(&b.key));
        }
        counters
    }

    /// A component's slot after this export, without its rates, and what it has counted in the interval.
    fn advance(&self, before: Option<&Slot>, now: &Counters, period: Period) -> (Slot, [u64; 2]) {
        let before = before
            .filter(|_| !period.is_first)
            .copied()
            .unwrap_or_default();
        let reading = [now.passed, now.other];

        let (totals, counts) = match (period.from_zero, &self.layout) {
            (true, _) => (
                [0, 1].map(|i| before.totals[i].saturating_add(reading[i])),
                reading,
            ),
            (false, None) => (reading, [0; 2]),
            (false, Some(_)) => (
                reading,
                [0, 1].map(|i| reading[i].saturating_sub(before.totals[i])),
            ),
        };
        let slot = Slot {
            totals,
            queue_fill: now.queue_fill,
            has_queue_grown: now.queue_fill > before.queue_fill,
            ..Slot::default()
        };
        (slot, counts)
    }

    fn all(&self) -> impl Iterator<Item = (&Key, &Slot)> {
        let keys = self.layout.iter().flat_map(|layout| layout.iter());
        keys.zip(&self.slots)
    }

    fn slot(&self, key: &Key) -> Option<&Slot> {
        self.slots.get(self.position(key)?)
    }

    fn position(&self, key: &Key) -> Option<usize> {
        self.layout.as_ref()?.binary_search(key).ok()
    }

    /// Whether no receiver or exporter was left out.
    pub(super) fn is_complete(&self) -> bool {
        self.latest().is_some_and(|(layout, _)| layout.is_complete)
    }

    /// An exporter's queue, unless requests in flight can explain its size. `self` still has the previous interval.
    fn queue(&self, now: &Counters, slot: &Slot, seconds: f64) -> Option<Queue> {
        // After an idle interval, the data may have arrived just before the export.
        let was_busy = || {
            let before = self.exporters().find(|(key, _)| **key == now.key);
            before.is_some_and(|(_, it)| it.rates[0] > 0.0 || it.queue_fill > 0.0)
        };
        // A backend that refuses every request at once leaves one in flight, and no backlog.
        let is_refused = slot.rates[1] > 0.0 && now.queued_requests() == 1;
        let is_stalled = now.queue_fill > 0.0 && slot.rates[0] == 0.0 && !is_refused && was_busy();
        // A sender that was turned away pauses, so an interval without failures does not show that there is room.
        let is_overflowing = now.has_overflowed && slot.rates[1] > 0.0
            || (self.queues.iter())
                .any(|it| it.exporter == now.key.id && it.is_overflowing && is_stalled);
        let found = (is_stalled || now.queued_requests() > IN_FLIGHT_DEFAULT).then(|| Queue {
            exporter: now.key.id.clone(),
            size: now.queue_size,
            fill: now.queue_fill,
            is_stalled,
            is_overflowing,
            // The backend may recover at the very end of the next interval.
            lasts_seconds: BACKOFF_SECONDS + seconds,
        });
        // The last requests of a backlog look like any in flight, but wait for their next retry.
        found.or_else(|| {
            let mut earlier = self
                .queues
                .iter()
                .filter(|_| now.queue_size > 0 && !is_refused);
            let mut queue = earlier.find(|it| it.exporter == now.key.id)?.clone();
            queue.lasts_seconds -= seconds;
            (queue.lasts_seconds > 0.0).then_some(queue)
        })
    }

    pub(super) fn queued(&self) -> Queued {
        let holding = self.exporters().filter(|(_, it)| it.queue_fill > 0.0);
        let states = holding.map(|(_, it)| {
            if it.rates[0] > 0.0 {
                Queued::Flowing
            } else {
                Queued::Stalled
            }
        });
        states.max().unwrap_or_default()
    }

    pub(super) fn queues(&self) -> &[Queue] {
        &self.queues
    }

    /// What each receiver and exporter did during the latest interval.
    pub(super) fn activity(&self) -> impl Iterator<Item = (&Key, Activity)> {
        self.all()
            .filter(|(key, _)| key.kind != Kind::Processor)
            .map(|(key, slot)| {
                let activity = Activity {
                    is_receiver: key.kind == Kind::Receiver,
                    passed: slot.rates[0].into(),
                    failed: slot.rates[1].into(),
                    queue_fill: slot.queue_fill.into(),
                    has_queue_grown: slot.has_queue_grown,
                    has_worked: slot.totals[0] > 0,
                };
                (key, activity)
            })
    }

    /// How this exporter fared in the latest interval.
    pub(super) fn before_stop(&self, key: &Key) -> Before {
        match self.exporters().find(|it| it.0 == key) {
            Some((_, slot)) if slot.rates[1] > 0.0 => Before::Dropping,
            _ if self.queues.iter().any(|it| it.exporter == key.id) => Before::Waiting,
            _ => Before::Neither,
        }
    }

    pub(super) fn rates(&self) -> Vec<Rates> {
        let rates = |(at, (key, slot)): (usize, (&Key, &Slot))| {
            let [passed, other] = slot.rates.map(f64::from);
            Rates {
                queue_fill: f64::from(slot.queue_fill),
                bytes: self
                    .bytes_at(at)
                    .filter(|_| !self.carries_other_signals(key))
                    .map(f64::from),
                ..Rates::of(key.clone(), passed, other)
            }
        };
        let present = self
            .all()
            .enumerate()
            .filter(|(_, (_, slot))| !slot.is_removed);
        present.map(rates).collect()
    }

    /// See [`super::Usage::discarded`].
    pub(super) fn discarded(&self) -> f32 {
        let local = self.exporters().filter(|(key, _)| key.is_local());
        local.map(|(_, slot)| slot.rates[0]).sum()
    }

    /// See [`super::Usage::stalled`].
    pub(super) fn stalled(&self) -> u32 {
        let is_stalled = |(key, slot): &(&Key, &Slot)| {
            let [sent, failed] = slot.rates;
            sent == 0.0 && (failed > 0.0 || slot.queue_fill > 0.0) && !key.is_local()
        };
        u32::try_from(self.exporters().filter(is_stalled).count()).unwrap_or(u32::MAX)
    }

    fn exporters(&self) -> impl Iterator<Item = (&Key, &Slot)> {
        self.all().filter(|(key, _)| key.kind == Kind::Exporter)
    }

    pub(super) fn omitted(&self) -> u32 {
        self.omitted.all
    }

    #[cfg(test)]
    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.slots) + size_of_val(&*self.streams) + size_of_val(&*self.exported)
    }
}
