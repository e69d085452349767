//! Which parts of a collector's traffic a change touches, and which agents have enough of each to test it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::components::Signal;
use super::wiring::{SignalWiring, Wiring, fingerprint};

/// An agent carries a part if it has this share of the busiest member's rate, or this many records a second. A gate can
/// judge that many within a short soak, so the busiest agent need not take every first risk.
const BUSY_SHARE: f32 = 0.25;
const BUSY_RATE: f32 = 10.0;

/// What one receiver accepts of one signal.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Inflow {
    /// A fingerprint of the receiver's ID, with the signal in its last two bits.
    source: u32,
    /// Records per second.
    rate: f32,
}

/// The records of one signal that pass a changed component.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    signal: Signal,
    /// As in [`Inflow`]. `None` for all.
    sources: Option<BTreeSet<u32>>,
}

fn source(signal: Signal, receiver: &str) -> u32 {
    fingerprint([receiver.as_bytes()]) << 2 | signal as u32
}

impl Inflow {
    pub fn new(signal: Signal, receiver: &str, rate: f32) -> Inflow {
        let source = source(signal, receiver);
        Inflow { source, rate }
    }
}

impl Part {
    fn rate(&self, inflows: &[Inflow]) -> f32 {
        let is_own = |it: &&Inflow| match &self.sources {
            Some(sources) => sources.contains(&it.source),
            None => it.source & 3 == self.signal as u32,
        };
        inflows.iter().filter(is_own).map(|it| it.rate).sum()
    }
}

/// At most 32. A change that touches no pipeline, such as an upgrade, can harm every signal.
pub fn touched(before: &Wiring, after: &Wiring) -> Vec<Part> {
    let mut parts = BTreeSet::new();
    for signal in Signal::ALL {
        for receivers in feeds_of_changes(before.signal(signal), after.signal(signal)) {
            let sources = Some(receivers.into_iter().map(|id| source(signal, id)).collect());
            parts.insert(Part { signal, sources });
        }
    }

    if parts.is_empty() || parts.len() > u32::BITS as usize {
        let whole = |signal| Part {
            signal,
            sources: None,
        };
        return Signal::ALL.map(whole).into();
    }
    parts.into_iter().collect()
}

/// For each component that differs, the receivers whose records pass it before or after the change.
fn feeds_of_changes<'a>(before: &'a SignalWiring, after: &'a SignalWiring) -> Vec<Vec<&'a String>> {
    let mut feeds = Vec::new();
    for (id, old) in &before.receivers {
        let new = after.receivers.get(id);
        if new.is_none_or(|it| it.settings != old.settings || it.exporters != old.exporters) {
            feeds.push(vec![id]);
        }
    }

    // A tenant's records are an inflow of their own, so that a canary is a collector which has them.
    let changed = after
        .tenants
        .iter()
        .filter(|(name, it)| before.tenants.get(*name).is_some_and(|old| old != *it));
    feeds.extend(changed.map(|(name, _)| vec![name]));

    for (one, other) in [(before, after), (after, before)] {
        for (id, own) in &one.processors {
            if other
                .processors
                .get(id)
                .is_none_or(|it| it.settings != own.settings)
            {
                feeds.push(own.receivers.iter().collect());
            }
        }
        for (id, own) in &one.exporters {
            if other
                .exporters
                .get(id)
                .is_none_or(|it| it.upstream != own.upstream)
            {
                let receivers = one
                    .receivers
                    .iter()
                    .filter(|it| it.1.exporters.contains_key(id));
                feeds.push(receivers.map(|it| it.0).collect());
            }
        }
    }
    feeds
}

fn is_busy(rate: f32, busiest: f32) -> bool {
    rate > 0.0 && rate >= BUSY_RATE.min(BUSY_SHARE * busiest)
}

/// Whether each member could test any change as well as the others.
pub fn is_even(members: &[&[Inflow]]) -> bool {
    let mut by_source: BTreeMap<u32, (usize, f32, f32)> = BTreeMap::new();
    for it in members.iter().copied().flatten() {
        let (agents, least, most) = by_source.entry(it.source).or_insert((0, it.rate, it.rate));
        (*agents, *least, *most) = (*agents + 1, least.min(it.rate), most.max(it.rate));
    }
    (by_source.values())
        .all(|(agents, least, most)| *agents == members.len() && is_busy(*least, *most))
}

/// For each member, a bit for each part that it carries.
pub fn carried(parts: &[Part], members: &[&[Inflow]]) -> Vec<u32> {
    let mut all = vec![0; members.len()];
    for (at, part) in parts.iter().enumerate() {
        let rates = Vec::from_iter(members.iter().map(|it| part.rate(it)));
        let busiest = rates.iter().copied().fold(0.0, f32::max);
        for (bits, rate) in all.iter_mut().zip(rates) {
            *bits |= u32::from(is_busy(rate, busiest)) << at;
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::usage::components::Signal::{Logs, Metrics};
    use otelconfig::value::Value;
    use otelconfig::value::build::map;

    fn wiring(audit: &str, endpoint: &str) -> Wiring {
        let list = |ids: &[&str]| Value::List(ids.iter().map(|it| (*it).into()).collect());
        let pipeline = |receivers: &[&str]| {
            map([
                ("receivers", list(receivers)),
                ("exporters", list(&["otlp"])),
            ])
        };
        let pipelines = map([
            ("logs", pipeline(&["file_log/audit", "otlp"])),
            ("metrics", pipeline(&["host_metrics"])),
        ]);
        Wiring::of(&map([
            (
                "receivers",
                map([("file_log/audit", map([("include", list(&[audit]))]))]),
            ),
            (
                "exporters",
                map([("otlp", map([("endpoint", endpoint.into())]))]),
            ),
            ("service", map([("pipelines", pipelines)])),
        ]))
    }

    #[test]
    fn the_best_canary_has_records_for_most_of_what_is_edited() {
        let scrape = Inflow::new(Metrics, "host_metrics", 1.0);
        let trickle = [scrape, Inflow::new(Logs, "otlp", 0.1)];
        let busy = [scrape, Inflow::new(Logs, "otlp", 900.0)];
        let audited = [scrape, Inflow::new(Logs, "file_log/audit", 12.0)];
        let parts_of = |after: Wiring| {
            let carried = carried(
                &touched(&wiring("/a", "a"), &after),
                &[&trickle, &busy, &audited],
            );
            Vec::from_iter(carried.into_iter().map(u32::count_ones))
        };

        assert_eq!(parts_of(wiring("/b", "a")), [0, 1, 2]);
        assert_eq!(parts_of(wiring("/a", "b")), [1, 2, 2]);
        assert_eq!(parts_of(wiring("/a", "a")), [1, 2, 2]);
        assert!(is_even(&[&busy, &busy]) && !is_even(&[&busy, &trickle]));
    }
}
