//! Reads one partition's stored totals and gaps for a period.

use std::collections::BTreeMap;
use std::ops::Range;

use fleet::protection::Protection;
use fleet::protection::period::{Extent, ONLY_COUNTED};
use otelconfig::add::sensitive::gap::Gap;
use partition::Partition;
use partition::client::Query;
use partition::ledger::{Fatal, View, now_ms, table};
use proto::store::{LeakBucket, LeakCheckpoint, LeakRow, LeakRowKind};
use serde::{Deserialize, Serialize};
use state::leaks::buckets::{self, Bucket};
use state::leaks::{counts, rows};

use super::matches::checkpoint;
use super::recorder::PAUSE_MAX_S;
use super::request::Period;
use super::timeline::{Line, resolution_s};
use super::versions::Counters;
use super::{Counts, Report, Request};

pub(super) struct Totals<'a> {
    pub overlay: &'a str,
    pub counters: &'a Counters,
    pub request: &'a Request,
    pub period: Period,
}

/// Counts by family. Buckets list families in the same order, which saves most of the million lookups of a year.
#[derive(Default)]
struct Families {
    all: Vec<(String, Counts)>,
    positions: BTreeMap<String, usize>,
    next: usize,
}

impl Families {
    fn get(&mut self, name: &str) -> &mut Counts {
        let is_next = self.all.get(self.next).is_some_and(|it| it.0 == name);
        let known = if is_next {
            Some(self.next)
        } else {
            self.positions.get(name).copied()
        };
        let at = known.unwrap_or(self.all.len());
        if known.is_none() {
            self.positions.insert(name.to_owned(), at);
            self.all.push((name.to_owned(), Counts::default()));
        }
        self.next = at + 1;
        &mut self.all[at].1
    }
}

/// A scan, unlike a lookup, leaves nothing in the store's cache.
fn read(view: &View, bucket: Bucket, overlay: &str) -> Result<Option<LeakBucket>, Fatal> {
    let key = bucket.key(overlay);
    let first = view.scan(table::LEAK_BUCKET, &key).next().transpose()?;
    Ok(first.filter(|it| it.0 == key).map(|it| it.2))
}

impl Totals<'_> {
    pub fn add_to(
        &self,
        report: &mut Report,
        view: &View,
        checkpoint: &LeakCheckpoint,
    ) -> Result<(), Fatal> {
        let (period, through_s) = (self.period, checkpoint.through_s);
        let Some(recording) = checkpoint.overlays.get(self.overlay) else {
            report.add_unrecorded(Gap::NotRecorded, period, 0..u64::MAX);
            return Ok(());
        };
        let first_s = recording.first_s.max(checkpoint.kept_from_s);
        let rest = recording.complete_s.max(first_s)..u64::MAX;
        report.add_unrecorded(Gap::NotRecorded, period, 0..first_s);
        if recording.ended {
            report.add_unrecorded(Gap::NotRecorded, period, rest);
        } else if now_ms() / 1000 > through_s + 3 * PAUSE_MAX_S {
            report.add_unrecorded(Gap::Outage, period, rest);
        } else {
            report.complete_s = Some(rest.start);
            if !period.is_open {
                report.add_unrecorded(Gap::Pending, period, rest);
            }
        }
        let longest_s = if self.request.history {
            resolution_s(period)
        } else {
            u64::MAX
        };
        let start_s = period.from_s.max(first_s);
        let within = buckets::cover(start_s..period.end_s(), through_s, longest_s);
        let mut families = Families::default();
        // What happened in the period can have been recorded after it.
        let end_s = within.last().map_or(start_s, |it| it.end_s());
        for bucket in within
            .into_iter()
            .chain(buckets::cover(end_s..u64::MAX, through_s, u64::MAX))
        {
            let is_within = bucket.start_s < period.end_s();
            if let Some(stored) = read(view, bucket, self.overlay)?
                .filter(|it| is_within || it.earliest_s < period.to_s)
            {
                let read = rows::for_each(&stored, |row| {
                    if self.request.covers(&row.family, &row.team, row.gap != 0) {
                        self.add_row(report, &mut families, row, is_within);
                    }
                });
                read.map_err(|error| Fatal::because("decode stored counts", error))?;
            }
        }
        report.families = families.all.into_iter().collect();
        Ok(())
    }

    /// Clean records count in the period that recorded them. Matches and gaps count in every period that they touch.
    fn add_row(
        &self,
        report: &mut Report,
        families: &mut Families,
        row: &LeakRow,
        is_within: bool,
    ) {
        let times @ [from_s, to_s] = [
            row.from_s.max(self.period.from_s),
            row.to_s.min(self.period.end_s()),
        ];
        let (seconds, is_clean) = (
            to_s.saturating_sub(from_s),
            row.kind() == LeakRowKind::Clean,
        );
        if seconds == 0 && !(is_clean && is_within) {
            return;
        }
        if row.family == rows::ANY && row.gap == Gap::NotRecorded as u32 {
            return report.add_unrecorded(Gap::NotRecorded, self.period, from_s..to_s);
        }
        let agent_ms = (row.agent_ms as f64 * seconds as f64
            / row.to_s.saturating_sub(row.from_s).max(1) as f64)
            .ceil() as u64;
        let extent = Extent {
            from_s,
            to_s,
            agent_ms,
        };
        if row.kind() == LeakRowKind::Gap {
            return add_gap(report, families, row, extent);
        }
        let has_counts = (is_within || !is_clean) && !self.request.selects_agents();
        let (family, counter) = (families.get(&row.family), self.counters.get(&row.counter));
        family.watched_ms += agent_ms;
        match counter.filter(|_| agent_ms > 0).map(|it| it.masks) {
            Some(true) => family.masked_ms += agent_ms,
            Some(false) => extent.add_to(
                &mut family.graded,
                (Protection::BeforeMasking, ONLY_COUNTED),
            ),
            None => {}
        }
        if has_counts {
            family.add(row, [from_s, to_s.max(from_s)], counter);
            chart(report, row);
        }
        report.timeline.add(Line::WatchedMs, times, agent_ms);
    }
}

fn add_gap(report: &mut Report, families: &mut Families, row: &LeakRow, extent: Extent) {
    let protection = Protection::of_stored(row.gap, row.counter);
    let times = [extent.from_s, extent.to_s];

    if row.gap == Gap::Retracted as u32 {
        families.get(&row.family).retracted_ms += extent.agent_ms;
    } else if row.family == rows::ANY && protection == Protection::OutOfScope {
        report.add_outage(times);
    } else if row.family == rows::ANY || row.gap == Gap::NotSelected as u32 {
        report.add_gap(row.gap, protection, extent);
    } else {
        report.timeline.add(Line::GapMs, times, extent.agent_ms);
        let family = families.get(&row.family);
        extent.add_to(&mut family.gaps, row.gap);
        match protection {
            Protection::Protected => family.uncounted_ms += extent.agent_ms,
            _ => extent.add_to(&mut family.graded, (protection, row.gap)),
        }
    }
}

pub(super) fn chart(report: &mut Report, row: &LeakRow) {
    let times = [row.from_s, row.to_s];
    report
        .timeline
        .add(Line::Examined, times, rows::examined(row).iter().sum());
    report
        .timeline
        .add(Line::Matched, times, counts::matched(&row.counts));
}

/// The records that were counted without a match in the buckets that begin within a time.
#[derive(Serialize, Deserialize)]
pub(super) struct CleanRecords {
    pub overlay: String,
    pub request: Request,
    pub seconds: Range<u64>,
}

partition::client::register!(CleanRecords, "clean_records");

impl Query for CleanRecords {
    type Reply = Option<u64>;

    fn run(&self, partition: &Partition) -> Option<u64> {
        let (view, request) = (partition.ledger.view().ok()?, &self.request);
        let buckets = buckets::cover(
            self.seconds.clone(),
            checkpoint(&view).ok()?.through_s,
            u64::MAX,
        );
        let clean = |bucket| match read(&view, bucket, &self.overlay).ok()? {
            None => Some(0),
            Some(stored) if request.family.is_empty() && request.selector.is_none() => {
                Some(stored.clean)
            }
            Some(stored) => {
                let mut sum = 0;
                let read = rows::for_each(&stored, |row| {
                    if row.kind() == LeakRowKind::Clean
                        && request.covers(&row.family, &row.team, false)
                    {
                        sum += rows::examined(row).iter().sum::<u64>();
                    }
                });
                read.ok().map(|()| sum)
            }
        };
        buckets
            .into_iter()
            .filter(|it| it.start_s >= self.seconds.start)
            .map(clean)
            .sum()
    }
}
