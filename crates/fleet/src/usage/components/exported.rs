//! The bytes that each exporter gets, and an estimate of the records in its queue.

use super::{Components, Counters, Key, Kind, Period, Signal, Slot};

/// What is kept for one exporter and signal.
#[derive(Clone, Copy, Default)]
pub(super) struct Exported {
    /// Of all the exporter's signals, since its process started.
    bytes_total: u64,
    /// This signal's part of them, per second in the latest interval.
    bytes: f32,
    /// The share of the signal's input that does not reach it, as last seen without a backlog.
    filtered: f32,
    /// The records that wait in its queue, whose own size is in requests or bytes.
    queued: f32,
    queued_requests: u32,
}

impl Exported {
    /// `left` is the rate at which records left its queue, and `may_hold` is whether any can be in it.
    fn update_queued(&mut self, input: f32, left: f32, seconds: f32, may_hold: bool) {
        if may_hold {
            self.queued = (self.queued + (input * (1.0 - self.filtered) - left) * seconds).max(0.0);
            return;
        }
        if input > 0.0 && left > 0.0 && self.queued == 0.0 {
            self.filtered = (1.0 - left / input).max(0.0);
        }
        self.queued = 0.0;
    }
}

impl Components {
    /// Call it while the layout is still that of the previous interval.
    pub(super) fn next_exported(
        &self,
        counters: &[Counters],
        slots: &[Slot],
        period: Period,
    ) -> Box<[Exported]> {
        let of_kind = |kind| {
            counters
                .iter()
                .zip(slots)
                .filter(move |it| it.0.key.kind == kind)
        };
        let earlier = || self.exported().filter(|_| !period.is_first);

        let mut inputs = [None; 3];
        for (now, slot) in of_kind(Kind::Receiver).filter(|it| it.1.totals[0] > 0) {
            *inputs[now.key.signal as usize].get_or_insert(0.0) += slot.rates[0];
        }

        let next = |(now, slot): (&Counters, &Slot)| {
            let known = earlier().find(|it| *it.0 == now.key);
            let mut next = known.map(|it| *it.1).unwrap_or_default();

            // An exporter has one counter of bytes. Its signals get a part each, of which only the sum is exact.
            let weight = |slot: &Slot| f64::from(slot.rates[0] + slot.rates[1]) + 1e-9;
            let signals = of_kind(Kind::Exporter).filter(|it| it.0.key.id == now.key.id);
            let whole: f64 = signals.map(|it| weight(it.1)).sum();
            let last = earlier().find(|it| it.0.id == now.key.id);
            let last = last.map_or(0, |it| it.1.bytes_total);
            next.bytes_total = match period.from_zero {
                true => last.saturating_add(now.bytes),
                false => now.bytes,
            };
            let bytes = next.bytes_total.saturating_sub(last) as f64;
            next.bytes = (bytes * weight(slot) / whole / period.seconds) as f32;

            // A signal that only a connector makes has no input of its own, and is compared with all.
            let input =
                inputs[now.key.signal as usize].unwrap_or_else(|| inputs.iter().flatten().sum());
            let [sent, failed] = slot.rates;
            let left = if period.is_last { sent } else { sent + failed };
            next.queued_requests = u32::try_from(now.queued_requests()).unwrap_or(u32::MAX);
            let may_hold = period.is_last || now.queue_fill > 0.0;
            next.update_queued(input, left, period.seconds as f32, may_hold);
            next
        };
        of_kind(Kind::Exporter).map(next).collect()
    }

    fn exported(&self) -> impl Iterator<Item = (&Key, &Exported)> {
        self.exporters().map(|it| it.0).zip(&self.exported)
    }

    pub(in crate::usage) fn carries_other_signals(&self, key: &Key) -> bool {
        self.exporters().any(|(other, slot)| {
            other.id == key.id && other.signal != key.signal && slot.totals != [0; 2]
        })
    }

    /// Of the slot with this index. Exporters have the last slots.
    pub(super) fn bytes_at(&self, at: usize) -> Option<f32> {
        let exported = &self.exported[(at + self.exported.len()).checked_sub(self.slots.len())?];
        (exported.bytes_total > 0).then_some(exported.bytes)
    }

    /// The mean size of this exporter's records, of all signals. `None` if bytes are not counted.
    pub(in crate::usage) fn record_bytes(&self, exporter: &str) -> Option<f32> {
        let bytes = self
            .exported()
            .find(|it| it.0.id == exporter)?
            .1
            .bytes_total;
        let own = self.exporters().filter(|it| it.0.id == exporter);
        let records: f32 = own.flat_map(|it| it.1.totals).map(|it| it as f32).sum();
        (bytes > 0 && records > 0.0).then(|| bytes as f32 / records)
    }

    /// See [`crate::usage::Usage::bytes`].
    pub fn bytes(&self) -> Option<f32> {
        let counted = self
            .exported()
            .filter(|(key, it)| it.bytes_total > 0 && !key.is_local());
        counted.map(|(_, it)| it.bytes).reduce(|a, b| a + b)
    }

    /// Of the longest queue of this signal. They include those in flight.
    pub(in crate::usage) fn queued_requests(&self, signal: Signal) -> u64 {
        let own = self.exported().filter(|it| it.0.signal == signal);
        own.map(|it| it.1.queued_requests).max().unwrap_or(0).into()
    }

    /// An estimate of the records in each queue that has some.
    pub fn queued_records(&self) -> impl Iterator<Item = (&Key, u64)> {
        self.exported()
            .map(|(key, it)| (key, it.queued.round() as u64))
            .filter(|it| it.1 > 0)
    }
}
