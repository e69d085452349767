//! What a listener accepts over each of its protocols.
//!
//! Most listeners get all their records over one. That then shares the receiver's stream, so it takes one byte.

use super::{Components, Counters, Key, Kind, Measured, Period, overwrite};
use crate::usage::stream::Stream;

/// As a receiver's `protocols` names them.
pub const PROTOCOLS: [&str; 5] = [
    "grpc",
    "http",
    "thrift_http",
    "thrift_binary",
    "thrift_compact",
];

#[derive(Default)]
pub(super) struct Protocols {
    /// For each receiver's slot, a bit for each protocol that has had records in this process.
    used: Box<[u8]>,
    /// Only for the receivers that have several.
    streams: Box<[ProtocolStream]>,
}

#[derive(Clone, Copy)]
struct ProtocolStream {
    slot: usize,
    protocol: usize,
    total: u64,
    stream: Stream,
}

impl Components {
    /// Call it while the layout and the clock are still those of the previous interval.
    pub(super) fn update_protocols(&mut self, counters: &[Counters], period: Period) {
        let (mut used, mut streams) = (Vec::new(), Vec::new());
        let receivers = counters
            .iter()
            .take_while(|it| it.key.kind == Kind::Receiver);
        for (slot, now) in receivers.enumerate() {
            let before = self.position(&now.key).filter(|_| !period.is_first);
            let earlier = before.and_then(|at| self.protocols.used.get(at).copied());
            let counted = now.by_protocol.iter().zip(0..PROTOCOLS.len());
            let bits = counted.fold(earlier.unwrap_or(0), |bits, (count, at)| {
                bits | u8::from(*count > 0) << at
            });
            used.push(bits);

            let several =
                (0..PROTOCOLS.len()).filter(|at| bits.count_ones() > 1 && bits >> at & 1 == 1);
            streams.extend(several.map(|protocol| self.next_protocol(now, slot, protocol, period)));
        }

        overwrite(&mut self.protocols.used, &used);
        overwrite(&mut self.protocols.streams, &streams);
    }

    fn next_protocol(
        &self,
        now: &Counters,
        slot: usize,
        protocol: usize,
        period: Period,
    ) -> ProtocolStream {
        let age_seconds = if period.is_first {
            0.0
        } else {
            self.age_seconds
        };
        let before = self
            .measured_over(&now.key, protocol)
            .filter(|_| !period.is_first);
        let (earlier, mut stream) = before.map_or((0, Stream::after(age_seconds)), |it| {
            (it.passed as u64, it.stream)
        });

        let reading = now.by_protocol.get(protocol).copied().unwrap_or(0);
        let total = match period.from_zero {
            true => earlier.saturating_add(reading),
            false => reading,
        };
        stream.record(
            total.saturating_sub(earlier) as f32,
            period.seconds as f32,
            age_seconds,
        );
        ProtocolStream {
            slot,
            protocol,
            total,
            stream,
        }
    }

    /// What a receiver has counted for the protocol with this index. `None` if that has had no record.
    pub(in crate::usage) fn measured_over(&self, key: &Key, protocol: usize) -> Option<Measured> {
        let slot = self.position(key)?;
        if *self.protocols.used.get(slot)? == 1 << protocol {
            return self.measured(key);
        }

        let mut streams = self.protocols.streams.iter();
        let own = streams.find(|it| (it.slot, it.protocol) == (slot, protocol))?;
        Some(Measured {
            passed: own.total as f64,
            stream: own.stream,
            ..Measured::default()
        })
    }
}
