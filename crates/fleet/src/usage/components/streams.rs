//! Keeps and reads the [stream](crate::usage::stream) of each component.

use super::{Components, Key, Kind, Period, Rates, Slot};
use crate::usage::stream::{Spans, Stream};
use crate::usage::wiring::Wiring;

/// The collector's default export interval.
const INTERVAL_SECONDS: f32 = 60.0;

/// What one component has counted since its process started.
#[derive(Clone, Copy, Default)]
pub struct Measured {
    /// As in [`super::Counters`].
    pub passed: f64,
    pub other: f64,
    pub has_queued: bool,
    pub stream: Stream,
}

impl Components {
    pub(super) fn stream(&self, slot: &Slot) -> Option<&Stream> {
        self.streams.get(usize::from(slot.stream?))
    }

    /// A component's stream after an interval with these counts. Call it before the clock advances.
    pub(super) fn next_stream(
        &self,
        kind: Kind,
        before: Option<&Slot>,
        counts: [u64; 2],
        period: Period,
    ) -> Option<Stream> {
        let age_seconds = if period.is_first {
            0.0
        } else {
            self.age_seconds
        };
        let mut known = before.and_then(|it| self.stream(it)).copied();
        if period.is_first {
            known.take_if(|_| kind == Kind::Processor);
            known.iter_mut().for_each(|it| it.spans = Spans::default());
        }

        let [passed, other] = counts.map(|it| it as f32);
        let seconds = period.seconds as f32;
        if kind != Kind::Processor {
            let mut stream = known.unwrap_or_else(|| Stream::after(age_seconds));
            stream.record(passed + other, seconds, age_seconds);
            return Some(stream);
        }

        if known.is_none() && passed == other {
            return None;
        }
        let mut stream = known.unwrap_or_default();
        if known.is_none()
            && let Some(slot) = before.filter(|_| !period.is_first)
        {
            // It has passed everything so far, which is a part of how it varies.
            let earlier = slot.rates[1] * self.interval_seconds;
            for _ in 0..2 {
                stream.record_share(earlier, earlier, self.interval_seconds);
            }
        }
        stream.record_share(passed, other, seconds);
        Some(stream)
    }

    pub(super) fn advance_clock(&mut self, period: Period) {
        let seconds = period.seconds as f32;
        if period.is_first {
            // After a restart of Muster, the first export covers the collector's whole life.
            self.age_seconds = 0.0;
            self.interval_seconds = seconds.min(INTERVAL_SECONDS);
        } else {
            // One missed export does not change the interval, and a new one shows within a few.
            self.interval_seconds = seconds.min(self.interval_seconds * 1.5);
        }
        self.age_seconds += seconds;
    }

    /// `None` if the collector has no counter for it.
    pub(in crate::usage) fn measured(&self, key: &Key) -> Option<Measured> {
        self.slot(key).map(|it| self.measure(it))
    }

    fn measure(&self, slot: &Slot) -> Measured {
        Measured {
            passed: slot.totals[0] as f64,
            other: slot.totals[1] as f64,
            has_queued: slot.queue_fill > 0.0,
            stream: self.stream(slot).copied().unwrap_or_default(),
        }
    }

    pub(in crate::usage) fn all_measured(
        &self,
        kind: Kind,
    ) -> impl Iterator<Item = (&Key, Measured)> {
        let present = self
            .all()
            .filter(move |(key, slot)| key.kind == kind && !slot.is_removed);
        present.map(|(key, slot)| (key, self.measure(slot)))
    }

    /// Whether it remembers a receiver from an earlier process that this one has not counted.
    pub(in crate::usage) fn has_absent_source(&self) -> bool {
        self.all()
            .any(|(key, slot)| is_absent_source(key, slot) && slot.stream.is_some())
    }

    pub(in crate::usage) fn forget_sources(&mut self, wiring: &Wiring) {
        let keys = self.layout.iter().flat_map(|layout| layout.iter());
        for (key, slot) in keys.zip(&mut self.slots) {
            let is_configured = wiring.signal(key.signal).receivers.contains_key(&key.id);
            if is_absent_source(key, slot) && !is_configured {
                (slot.is_removed, slot.stream) = (true, None);
            }
        }
    }

    /// The mean since the process started, or for a receiver and an exporter over the last minutes.
    pub(in crate::usage) fn mean_rates(&self) -> Vec<Rates> {
        let mut all = self.rates();
        for rates in &mut all {
            let Some(measured) = self.measured(&rates.key) else {
                continue;
            };
            let age_seconds = f64::from(self.age_seconds);
            if rates.key.kind == Kind::Processor {
                rates.incoming = measured.other / age_seconds;
                rates.outgoing = measured.passed / age_seconds;
                continue;
            }

            let failing = if rates.incoming > 0.0 {
                rates.failed / rates.incoming
            } else {
                0.0
            };
            rates.incoming = measured.stream.rate(self.age_seconds, 0.0).mean.into();
            rates.failed = rates.incoming * failing;
            rates.outgoing = rates.incoming - rates.failed;
            let size = self
                .record_bytes(&rates.key.id)
                .filter(|_| rates.bytes.is_some());
            rates.bytes = size.map(|it| f64::from(it) * rates.incoming);
        }
        all
    }
}

fn is_absent_source(key: &Key, slot: &Slot) -> bool {
    key.kind == Kind::Receiver && slot.totals == [0; 2]
}
