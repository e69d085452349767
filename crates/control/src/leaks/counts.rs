//! The counts of one family, or of all, and their form in the API.

use std::collections::{BTreeMap, BTreeSet};

use fleet::protection::Protection;
use fleet::protection::period::{Extent, Graded};
use fleet::usage::counts::{SIGNALS, Subject};
use otelconfig::add::sensitive::Sensitive;
use otelconfig::add::sensitive::status::Status;
use proto::api::{self, LeakStatus};
use proto::store::{LeakRow, LeakRowKind};
use serde::{Deserialize, Serialize};
use state::leaks::{counts, rows};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Counts {
    /// In the order of [`SIGNALS`].
    signals: [Records; 3],
    /// Agents, in the order of [`Status::ALL`].
    pub(super) statuses: [u64; Status::ALL.len()],
    /// The smallest share of its records that an agent examined, if one did not examine all.
    pub sample_percent: Option<u32>,
    /// In Unix seconds.
    period: Option<(u32, u32)>,
    /// The latest start of an agent's steps in memory.
    pub(super) last_from_s: u32,
    unreadable: u64,
    /// The examined and the matched records under `count`, and under `mask`.
    by_action: [[u64; 2]; 2],
    /// Matches that should have been masked, and had no exception.
    pub leaked: u64,
    pub leaked_patterns: BTreeSet<String>,
    pub last_match_s: u64,
    /// Agent time, and the part of it under `mask`.
    pub(super) watched_ms: u64,
    pub(super) masked_ms: u64,
    /// Agent time under a config that masks, without counts.
    pub(super) uncounted_ms: u64,
    /// The part of that, or of `masked_ms`, which turned out not to be protected.
    pub(super) retracted_ms: u64,
    /// By the number of their cause.
    pub(super) gaps: BTreeMap<u32, Extent>,
    /// The gaps that decide the verdict.
    pub(super) graded: Graded,
    /// The start of the earliest count under `mask`.
    pub(super) masked_from_s: Option<u64>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Records {
    examined: u64,
    matched: u64,
    patterns: BTreeMap<String, u64>,
    masked: u64,
}

impl Counts {
    /// Adds the records of a row. `times` is its part of the period.
    pub(super) fn add(&mut self, row: &LeakRow, times: [u64; 2], counter: Option<&Sensitive>) {
        let examined = rows::examined(row);
        for (records, examined) in self.signals.iter_mut().zip(examined) {
            records.examined += examined;
        }
        let by_action = &mut self.by_action[usize::from(counter.is_some_and(|it| it.masks))];
        by_action[0] += examined.iter().sum::<u64>();
        for count in &row.counts {
            let Some((signal, subject)) = counts::meaning(count) else {
                continue;
            };
            let (records, added) = (&mut self.signals[usize::from(signal)], count.records);
            if subject.is_exported_match() {
                self.last_match_s = self.last_match_s.max(times[1]);
            }
            match subject {
                Subject::Any => {
                    records.matched += added;
                    by_action[1] += added;
                    self.leaked += if row.kind() == LeakRowKind::Leaked {
                        added
                    } else {
                        0
                    };
                }
                Subject::Pattern(index) => {
                    if let Some(name) = counter.and_then(|it| it.names().nth(index.into())) {
                        *records.patterns.entry(name.to_owned()).or_default() += added;
                    }
                }
                Subject::Masked => records.masked += added,
                Subject::Unreadable => self.unreadable += added,
                Subject::Source(_) => {}
            }
        }
        let masked_from_s = counter.filter(|it| it.masks).map(|_| times[0]);
        self.masked_from_s = self.masked_from_s.into_iter().chain(masked_from_s).min();
        let sample_percent = counter.map(|it| it.sample_percent).filter(|it| *it < 100);
        let times = times.map(|it| u32::try_from(it).unwrap_or(u32::MAX));
        self.widen(Some(times.into()), sample_percent);
    }

    /// The examined and the matched records of the versions that mask, or of those that only count.
    pub fn under(&self, masks: bool) -> [u64; 2] {
        self.by_action[usize::from(masks)]
    }

    fn widen(&mut self, period: Option<(u32, u32)>, sample_percent: Option<u32>) {
        let periods = self.period.into_iter().chain(period);
        self.period = periods.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        self.sample_percent = self.sample_percent.into_iter().chain(sample_percent).min();
    }

    pub(super) fn merge(&mut self, other: &Counts) {
        for (own, added) in self.signals.iter_mut().zip(&other.signals) {
            own.examined += added.examined;
            own.matched += added.matched;
            own.masked += added.masked;
            for (pattern, records) in &added.patterns {
                *own.patterns.entry(pattern.clone()).or_default() += records;
            }
        }
        for (own, added) in self.statuses.iter_mut().zip(other.statuses) {
            *own += added;
        }
        let by_action = self
            .by_action
            .iter_mut()
            .flatten()
            .zip(other.by_action.iter().flatten());
        by_action.for_each(|(own, added)| *own += added);
        for (cause, extent) in &other.gaps {
            extent.add_to(&mut self.gaps, *cause);
        }
        for (key, extent) in &other.graded {
            extent.add_to(&mut self.graded, *key);
        }
        self.masked_from_s = self
            .masked_from_s
            .into_iter()
            .chain(other.masked_from_s)
            .min();
        self.leaked += other.leaked;
        self.leaked_patterns
            .extend(other.leaked_patterns.iter().cloned());
        self.last_match_s = self.last_match_s.max(other.last_match_s);
        self.watched_ms += other.watched_ms;
        self.masked_ms += other.masked_ms;
        self.uncounted_ms += other.uncounted_ms;
        self.retracted_ms += other.retracted_ms;
        self.unreadable += other.unreadable;
        self.widen(other.period, other.sample_percent);
        self.last_from_s = self.last_from_s.max(other.last_from_s);
    }

    pub fn examined(&self) -> u64 {
        self.signals.iter().map(|it| it.examined).sum()
    }

    pub fn matched(&self) -> u64 {
        self.signals.iter().map(|it| it.matched).sum()
    }

    /// By the native engine.
    pub fn masked(&self) -> u64 {
        self.signals.iter().map(|it| it.masked).sum()
    }

    /// The matches of each pattern that has any.
    pub fn patterns(&self) -> BTreeMap<String, u64> {
        let mut all = BTreeMap::new();
        for (pattern, records) in self.signals.iter().flat_map(|it| &it.patterns) {
            *all.entry(pattern.clone()).or_default() += records;
        }
        all
    }

    pub fn agents(&self, wanted: impl Fn(Status) -> bool) -> u64 {
        let all = Status::ALL.into_iter().zip(self.statuses);
        all.filter(|(status, _)| wanted(*status))
            .map(|it| it.1)
            .sum()
    }

    /// From the start of the earliest count to the end of the latest. Zeros if there is none.
    pub fn period_ms(&self) -> [u64; 2] {
        let (from_s, to_s) = self.period.unwrap_or_default();
        [from_s, to_s].map(|it| u64::from(it) * 1000)
    }

    /// When the last agent's counts begin; 0 if there are none.
    pub fn last_from_ms(&self) -> u64 {
        u64::from(self.last_from_s) * 1000
    }

    pub(super) fn to_api(&self) -> api::LeakCounts {
        let signal = |(signal, records): (&str, &Records)| api::SignalLeaks {
            signal: signal.to_owned(),
            examined: records.examined,
            matched: records.matched,
            masked: records.masked,
            patterns: records.patterns.clone().into_iter().collect(),
        };
        let signals = SIGNALS.into_iter().zip(&self.signals).rev();
        let statuses = Status::ALL
            .into_iter()
            .zip(self.statuses)
            .filter(|it| it.1 > 0);
        let statuses = statuses.map(|(it, agents)| api::StatusAgents {
            status: status(it).into(),
            agents,
        });
        let [from_ms, to_ms] = self.period_ms();
        api::LeakCounts {
            examined: self.examined(),
            matched: self.matched(),
            masked: self.masked(),
            unreadable: self.unreadable,
            signals: signals
                .filter(|(_, it)| it.examined + it.matched + it.masked > 0)
                .map(signal)
                .collect(),
            statuses: statuses.collect(),
            sample_percent: self.sample_percent.unwrap_or(100),
            from_ms,
            to_ms,
            last_from_ms: self.last_from_ms(),
        }
    }
}

pub(super) fn status(status: Status) -> LeakStatus {
    match status {
        Status::Leaking => LeakStatus::Leaking,
        Status::Leaked => LeakStatus::Leaked,
        Status::Matched => LeakStatus::Matched,
        Status::Uncounted => LeakStatus::Uncounted,
        Status::Blind => LeakStatus::Blind,
        Status::Waiting => LeakStatus::Waiting,
        Status::Idle => LeakStatus::Idle,
        Status::Excepted => LeakStatus::Excepted,
        Status::Clean => LeakStatus::Clean,
    }
}

pub(super) fn protection(protection: Protection) -> api::Protection {
    match protection {
        Protection::Exposed => api::Protection::Exposed,
        Protection::Unknown | Protection::BrieflyUnknown => api::Protection::Unknown,
        Protection::Counted => api::Protection::Counted,
        Protection::Exempt
        | Protection::Updating
        | Protection::BeforeMasking
        | Protection::OutOfScope => api::Protection::Exempt,
        Protection::Protected => api::Protection::Protected,
    }
}
