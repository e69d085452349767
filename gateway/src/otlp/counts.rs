//! Reads the counts of sensitive data from a collector's own metrics, of either engine.

use std::cmp::Reverse;

use proto::counting::{self, Id, MASKED, UNREADABLE};
use proto::edge::{CountSample, CountSource};

/// Enough for four overlays with the most patterns.
const TOTALS_MAX: usize = 420;
/// Sources that are read, and those that are passed on.
const SOURCES_READ_MAX: usize = 2_000;
const SOURCES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 160;
const LOGS: u32 = 2;

/// A metric that matters only for these counts.
#[derive(Clone, Copy)]
pub(super) enum Metric {
    Records,
    Matches,
    Sources,
    /// What a `filter` processor has dropped.
    FilteredLogs,
}

/// The attributes that the native engine adds to a data point.
#[derive(Default)]
pub(super) struct Labels<'a> {
    action: &'a str,
    outcome: &'a str,
    pattern: Option<u8>,
    service: &'a str,
    field: &'a str,
}

impl<'a> Labels<'a> {
    pub(super) fn read(&mut self, key: &[u8], value: &'a [u8]) {
        let text = || str::from_utf8(value).unwrap_or_default();
        match key {
            b"action" => self.action = text(),
            b"outcome" => self.outcome = text(),
            b"pattern_index" => self.pattern = text().parse().ok(),
            b"service" => self.service = text(),
            b"field" => self.field = text(),
            _ => {}
        }
    }
}

#[derive(Default)]
pub(super) struct Counts {
    totals: Vec<CountSample>,
    sources: Vec<CountSample>,
}

impl Counts {
    /// The records that a component of the stock engine got, or passed on.
    pub(super) fn add_flow(&mut self, id: &str, signal: u32, is_outgoing: bool, records: u64) {
        match Id::of_filter(id).filter(|it| it.pattern != Some(UNREADABLE)) {
            Some(id) if is_outgoing => self.add_total(id, signal, 0, Some(records)),
            Some(id) => self.add_total(id, signal, records, None),
            None => {}
        }
    }

    pub(super) fn add(
        &mut self,
        metric: Metric,
        (id, signal): (&str, Option<u32>),
        labels: &Labels<'_>,
        records: u64,
    ) {
        if let Metric::FilteredLogs = metric {
            if let Some(id) = Id::of_filter(id).filter(|it| it.pattern == Some(UNREADABLE)) {
                self.add_total(id, LOGS, 0, Some(records));
            }
            return;
        }
        let Some((counter, signal)) = counting::native_counter(id).zip(signal) else {
            return;
        };
        let was_masked = match labels.action {
            "mask" => true,
            "count" if counting::is_component(id) => false,
            _ => return,
        };
        let (pattern, examined, counted) =
            match (metric, was_masked, labels.outcome, labels.pattern) {
                (Metric::Records, true, "matched", _) => (Some(MASKED), 0, records),
                (Metric::Records, false, "matched", _) => (None, records, records),
                (Metric::Records, false, "clean", _) => (None, records, 0),
                (Metric::Records, false, "unreadable", _) => (Some(UNREADABLE), 0, records),
                (Metric::Matches, false, _, Some(index)) => (Some(index), 0, records),
                (Metric::Sources, _, _, Some(index)) if self.sources.len() < SOURCES_READ_MAX => {
                    let [service, field] = [labels.service, labels.field]
                        .map(|it| it[..it.floor_char_boundary(NAME_BYTES_MAX)].to_owned());
                    return self.sources.push(CountSample {
                        counter,
                        pattern: Some(index.into()),
                        signal,
                        incoming: 0,
                        outgoing: Some(records),
                        source: Some(CountSource {
                            service,
                            field,
                            was_masked,
                        }),
                    });
                }
                _ => return,
            };
        self.add_total(Id { counter, pattern }, signal, examined, Some(counted));
    }

    fn add_total(&mut self, id: Id, signal: u32, incoming: u64, outgoing: Option<u64>) {
        let (counter, pattern) = (id.counter, id.pattern.map(u32::from));
        let is_same = |it: &&mut CountSample| {
            (it.counter, it.pattern, it.signal) == (counter, pattern, signal)
        };
        if let Some(total) = self.totals.iter_mut().find(is_same) {
            total.incoming = total.incoming.saturating_add(incoming);
            total.outgoing = total
                .outgoing
                .into_iter()
                .chain(outgoing)
                .reduce(u64::saturating_add);
        } else if self.totals.len() < TOTALS_MAX {
            self.totals.push(CountSample {
                counter,
                pattern,
                signal,
                incoming,
                outgoing,
                source: None,
            });
        }
    }

    /// Of too many sources, it keeps those that leak, and then the largest.
    pub(super) fn finish(mut self) -> Vec<CountSample> {
        self.sources.sort_by_key(|it| {
            (
                it.source.as_ref().map(|it| it.was_masked),
                Reverse(it.outgoing),
            )
        });
        self.totals
            .extend(self.sources.into_iter().take(SOURCES_MAX));
        self.totals
    }
}
