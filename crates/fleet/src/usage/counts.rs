//! Turns the running totals of a collector's counters into what each export has added.
//!
//! The partition's leader stores that. Each agent also keeps a few steps of the last hour, to show its own share.

mod sources;

use std::sync::Arc;

use otelconfig::add::sensitive::PATTERNS_MAX;

pub(super) use sources::Names;

/// A step is dropped this long after its end.
pub const KEPT_MS: u64 = 3_600_000;

/// Of one collector process. Further ones are ignored, so their agents are not verified.
pub const COUNTERS_MAX: usize = 4;

/// Of one collector process. Further ones are in the totals, but are not named.
const SOURCES_MAX: usize = 100;

const STEPS_PER_COUNTER: usize = 4;
/// Leaves room for the steps of counters that were replaced.
const STEPS_MAX: usize = STEPS_PER_COUNTER * (COUNTERS_MAX + 2);

/// Which records are counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// They were exported with a match of any pattern.
    Any,
    /// They were exported with a match of the pattern at this index. A record can match several.
    Pattern(u8),
    Masked,
    /// They were exported, but could not be examined.
    Unreadable,
    Source(Arc<Source>),
}

/// Where the native engine found a pattern. The collector has masked both names.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Source {
    pub pattern: u8,
    /// Otherwise the match was exported.
    pub was_masked: bool,
    pub service: String,
    pub field: String,
}

/// The totals of one subject and signal in one export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reading {
    pub counter: u32,
    pub subject: Subject,
    /// An index into [`SIGNALS`].
    pub signal: u8,
    /// For [`Subject::Any`], the examined records.
    pub incoming: u64,
    /// The records of the subject.
    pub outgoing: u64,
}

/// In the order of [`Step::examined`].
pub const SIGNALS: [&str; 3] = ["traces", "metrics", "logs"];

/// Records of one signal and subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matches {
    pub signal: u8,
    pub subject: Subject,
    pub records: u32,
}

/// What one counter saw during one interval. Times are on the server's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// When the collector started: see [`super::Usage::started_ms`].
    pub started_ms: u64,
    /// Unix time in seconds.
    pub from_s: u32,
    pub to_s: u32,
    pub counter: u32,
    pub examined: [u32; 3],
    /// None has zero records.
    pub matches: Box<[Matches]>,
}

/// The state of a collector's exporter queues, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Queued {
    #[default]
    Nothing,
    Flowing,
    /// One has data, and has sent none during the interval.
    Stalled,
    /// The collector has closed them, so this is its last export.
    Stopped,
}

/// What one export has added. Times are on the server's clock.
#[derive(Clone, Debug, Default)]
pub struct Interval {
    /// See [`super::series::Series::process`].
    pub process: u64,
    pub from_ms: u64,
    pub to_ms: u64,
    /// This node has seen no earlier export of the process.
    pub is_first: bool,
    pub has_sent: bool,
    /// When the running totals began. `None` if the collector sends only deltas.
    pub totals_from_ms: Option<u64>,
    /// It reports no exporter queue, like the last export of a process.
    pub without_queues: bool,
    /// By signal, the most records that one exporter has handled, as the export states them.
    pub most_sent: [u64; 3],
    pub queued: Queued,
    /// One for each counter.
    pub steps: Vec<Step>,
    /// Since the process started. Empty if no step has a match, or if the collector sends only deltas.
    pub totals: Vec<Step>,
}

#[derive(Default)]
pub struct Counts {
    /// Oldest first.
    steps: Vec<Step>,
    /// Each counter's latest readings, modulo 2^32. Of sources, only the largest exported ones.
    totals: Vec<Step>,
    /// `None` until the agent reports a source.
    sources: Option<Box<sources::Totals>>,
}

impl Reading {
    fn is_valid(&self) -> bool {
        usize::from(self.signal) < SIGNALS.len()
            && !matches!(self.subject, Subject::Pattern(at) if usize::from(at) >= PATTERNS_MAX)
    }
}

impl Subject {
    pub fn is_exported_match(&self) -> bool {
        match self {
            Subject::Any | Subject::Pattern(_) => true,
            Subject::Source(source) => !source.was_masked,
            Subject::Masked | Subject::Unreadable => false,
        }
    }
}

impl Step {
    pub fn examined(&self) -> u64 {
        self.examined.iter().copied().map(u64::from).sum()
    }

    /// Records that matched any pattern.
    pub fn matched(&self) -> u64 {
        self.total(&Subject::Any)
    }

    pub fn total(&self, subject: &Subject) -> u64 {
        let all = self.matches.iter().filter(|it| it.subject == *subject);
        all.map(|it| u64::from(it.records)).sum()
    }

    /// The signal and the pattern of each kind of match that was exported. `None` is any pattern.
    pub fn exported_matches(&self) -> impl Iterator<Item = (u8, Option<u8>)> {
        self.matches.iter().filter_map(|it| match it.subject {
            Subject::Any => Some((it.signal, None)),
            Subject::Pattern(index) => Some((it.signal, Some(index))),
            _ => None,
        })
    }

    pub fn is_clean(&self) -> bool {
        self.exported_matches().next().is_none()
    }

    /// Creates the entry if there is none.
    fn records(&mut self, signal: u8, subject: &Subject) -> &mut u32 {
        let is_other = |it: &&Matches| it.signal != signal || it.subject != *subject;
        let at = self.matches.iter().take_while(is_other).count();
        if at == self.matches.len() {
            let mut all = std::mem::take(&mut self.matches).into_vec();
            all.reserve_exact(1);
            all.push(Matches {
                signal,
                subject: subject.clone(),
                records: 0,
            });
            self.matches = all.into();
        }
        &mut self.matches[at].records
    }

    fn count(&mut self, signal: u8, subject: &Subject, records: u32) {
        if records > 0 {
            let own = self.records(signal, subject);
            *own = own.saturating_add(records);
        }
    }

    /// Adds what a reading has beyond the totals, and brings those up to date.
    fn add(
        &mut self,
        reading: &Reading,
        totals: &mut Step,
        sources: &mut Option<Box<sources::Totals>>,
        from_zero: bool,
    ) {
        let (signal, subject) = (reading.signal, &reading.subject);
        let advance = |total: &mut u32, now: u64| {
            let added = (now as u32).wrapping_sub(*total);
            if !from_zero && added > u32::MAX / 2 {
                return 0; // the export was overtaken
            }
            *total = now as u32;
            if from_zero {
                u32::try_from(now).unwrap_or(u32::MAX)
            } else {
                added
            }
        };
        totals.to_s = self.to_s;
        if *subject == Subject::Any {
            let at = usize::from(signal);
            self.examined[at] = advance(&mut totals.examined[at], reading.incoming);
        }
        if reading.outgoing == 0 {
            return;
        }
        let Subject::Source(source) = subject else {
            let added = advance(totals.records(signal, subject), reading.outgoing);
            return self.count(signal, subject, added);
        };
        let id = sources::Id::of(self.counter, signal, source);
        if let Some(total) = sources.get_or_insert_default().entry(id) {
            self.count(signal, subject, advance(total, reading.outgoing));
            // A new leader stores a leak from the totals.
            if !source.was_masked {
                *totals.records(signal, subject) = *total;
            }
        }
    }

    fn absorb(&mut self, next: &Step) {
        self.to_s = next.to_s;
        for (own, added) in self.examined.iter_mut().zip(next.examined) {
            *own = own.saturating_add(added);
        }
        for added in &next.matches {
            self.count(added.signal, &added.subject, added.records);
        }
    }
}

impl Counts {
    /// Oldest first.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    pub(super) fn totals(&self) -> &[Step] {
        &self.totals
    }

    /// Returns each counter's step for the export that ends `interval`. With `from_zero` its readings cover only that.
    pub(super) fn update(
        &mut self,
        readings: &[Reading],
        interval: &Step,
        from_zero: bool,
        names: &mut Names,
    ) -> Vec<Step> {
        let since_s = interval.to_s.saturating_sub((KEPT_MS / 1000) as u32);
        self.steps.retain(|it| it.to_s > since_s);
        self.totals
            .retain(|it| it.started_ms == interval.started_ms);
        if let Some(sources) = self.sources.as_mut().filter(|_| from_zero) {
            sources.0.clear();
        }
        let empty = |counter| Step {
            counter,
            ..interval.clone()
        };
        let mut added = Vec::from_iter(self.totals.iter().map(|it| empty(it.counter)));
        for reading in readings.iter().filter(|it| it.is_valid()) {
            let at = added
                .iter()
                .take_while(|it| it.counter != reading.counter)
                .count();
            if at == COUNTERS_MAX {
                continue;
            }
            if at == added.len() {
                added.push(empty(reading.counter));
                self.totals.reserve_exact(1);
                self.totals.push(empty(reading.counter));
            }
            added[at].add(reading, &mut self.totals[at], &mut self.sources, from_zero);
        }
        added.iter().for_each(|it| self.push(it.clone()));
        if let Some(totals) = &self.sources {
            let kept = self.steps.iter_mut().chain(&mut self.totals);
            sources::trim(kept.collect(), totals, names);
        }
        added
    }

    /// Makes room by merging two neighbours, but never across the latest restart or the end of a leak since then.
    /// Otherwise one step could absorb every later export, and an old match would always look recent.
    fn push(&mut self, step: Step) {
        let own = (0..self.steps.len()).filter(|at| self.steps[*at].counter == step.counter);
        let own: Vec<usize> = own.collect();
        let harm = |pair: &&[usize]| {
            let (first, next) = (&self.steps[pair[0]], &self.steps[pair[1]]);
            let spans_restart = first.started_ms != next.started_ms;
            let ends_leak = !first.is_clean() && next.is_clean();
            (
                (spans_restart || ends_leak) && next.started_ms == step.started_ms,
                first.is_clean() != next.is_clean(),
                spans_restart,
                next.to_s.saturating_sub(first.from_s),
            )
        };
        if own.len() >= STEPS_PER_COUNTER
            && let Some(pair) = own.windows(2).min_by_key(harm)
        {
            let next = self.steps.remove(pair[1]);
            self.steps[pair[0]].absorb(&next);
        } else if self.steps.len() >= STEPS_MAX {
            self.steps.remove(0);
        }
        self.steps.push(step);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_S: u32 = 1_790_000_000;

    /// A collector that exports cumulative counts of logs every minute.
    #[derive(Default)]
    struct Collector {
        counts: Counts,
        minute: u32,
        started: u32,
        examined: u64,
        matched: u64,
    }

    impl Collector {
        fn export(&mut self, examined: u64, matched: u64) {
            (self.examined, self.matched) = (self.examined + examined, self.matched + matched);
            let reading = |subject, incoming| Reading {
                counter: 7,
                subject,
                signal: 2,
                incoming,
                outgoing: self.matched,
            };
            let readings = [
                reading(Subject::Any, self.examined),
                reading(Subject::Pattern(0), self.matched),
            ];
            let interval = Step {
                started_ms: self.started.into(),
                from_s: START_S + self.minute * 60,
                to_s: START_S + self.minute * 60 + 60,
                ..Step::default()
            };
            self.counts.update(
                &readings,
                &interval,
                self.minute == self.started,
                &mut Names::default(),
            );
            self.minute += 1;
        }

        fn restart(&mut self) {
            (self.started, self.examined, self.matched) = (self.minute, 0, 0);
        }

        /// Examined and matched in the steps that end after this minute.
        fn since(&self, minute: u32) -> (u64, u64) {
            let steps = self.counts.steps().iter();
            let steps = steps.filter(|it| it.to_s > START_S + minute * 60);
            steps.fold((0, 0), |(a, b), it| (a + it.examined(), b + it.matched()))
        }
    }

    #[test]
    fn one_match_among_billions_stays_exact_across_merges_and_restarts() {
        let mut collector = Collector::default();
        for minute in 0..60 {
            if minute == 55 {
                collector.restart();
            }
            collector.export(100_000_000, (minute == 20).into());
        }
        assert_eq!(collector.since(0), (6_000_000_000, 1));
        assert_eq!(collector.since(21).1, 0);
        assert_eq!(collector.since(55), (500_000_000, 0));
    }

    #[test]
    fn a_leak_keeps_its_end_whatever_came_before_it() {
        // Each bit of `leaks` and `restarts` stands for one of the first six minutes.
        for (leaks, restarts) in (0..64).flat_map(|it| (0..64).map(move |other| (it, other))) {
            let mut collector = Collector::default();
            for minute in 0..6 {
                if restarts >> minute & 1 == 1 {
                    collector.restart();
                }
                collector.export(10, leaks >> minute & 1);
            }

            collector.export(10, 1);
            (0..10).for_each(|_| collector.export(10, 0));

            assert_eq!(collector.since(7), (100, 0), "{leaks:b}, {restarts:b}");
        }
    }

    #[test]
    fn a_match_is_kept_for_an_hour_and_then_forgotten() {
        let mut collector = Collector::default();
        collector.export(10, 1);
        (0..59).for_each(|_| collector.export(10, 0));
        assert_eq!(collector.since(0), (600, 1));
        collector.export(10, 0);
        assert_eq!(collector.since(0).1, 0);
    }

    fn source(number: u64, was_masked: bool) -> Subject {
        let (service, field) = (format!("{number:0160}"), "f".repeat(160));
        Subject::Source(Arc::new(Source {
            pattern: 0,
            was_masked,
            service,
            field,
        }))
    }

    /// In each minute, source `n` has `n` matches. Source 1 leaks from minute 3 on, and the others are masked.
    fn export_sources(counts: &mut Counts, minute: u64, sources: u64, names: &mut Names) -> Step {
        let reading = |n| Reading {
            counter: 7,
            subject: source(n, n > 1),
            signal: 2,
            incoming: 0,
            outgoing: if n > 1 {
                n * minute
            } else {
                minute.saturating_sub(2)
            },
        };
        let readings = Vec::from_iter((1..=sources).rev().map(reading));
        let interval = Step {
            to_s: START_S + minute as u32 * 60,
            ..Step::default()
        };
        counts
            .update(&readings, &interval, minute == 1, names)
            .remove(0)
    }

    #[test]
    fn masked_sources_are_limited_and_leave_room_for_a_leak() {
        let (mut counts, mut names) = Default::default();
        for minute in 1..=10 {
            let step = export_sources(&mut counts, minute, 500, &mut names);
            assert_eq!(step.matches.len(), SOURCES_MAX + usize::from(minute == 3));
            assert_eq!(step.total(&source(402, true)), 402);
            assert_eq!(step.total(&source(1, false)), u64::from(minute > 2));
        }
        let kept = |subject| {
            counts
                .steps()
                .iter()
                .map(|it| it.total(&subject))
                .sum::<u64>()
        };
        assert_eq!(
            [1, 500, 491, 402].map(|n| kept(source(n, n > 1))),
            [8, 5000, 4910, 0]
        );
        assert_eq!(counts.totals()[0].total(&source(1, false)), 8);
    }

    #[test]
    fn sources_cost_an_agent_at_most_2_kib_and_their_names_are_shared() {
        let (mut agents, mut names) = <([Counts; 2], Names)>::default();
        let entries = |counts: &Counts| {
            let steps = counts.steps.iter().chain(&counts.totals);
            Vec::from_iter(
                steps
                    .flat_map(|it| &it.matches)
                    .map(|it| match &it.subject {
                        Subject::Source(source) => Arc::downgrade(source),
                        other => panic!("{other:?}"),
                    }),
            )
        };
        for minute in 1..=70 {
            for counts in &mut agents {
                export_sources(counts, minute, 200, &mut names);
                let bytes = size_of::<sources::Totals>()
                    + counts.sources.as_ref().unwrap().0.capacity()
                        * size_of::<(sources::Id, u32)>()
                    + entries(counts).len() * size_of::<Matches>();
                assert!(bytes <= 2048, "{bytes}");
            }
        }
        let [one, other] = agents.map(|it| entries(&it));
        assert!(one.len() > 40 && one.iter().zip(&other).all(|(a, b)| a.ptr_eq(b)));
        names.sweep();
        assert!(one.iter().all(|it| it.strong_count() == 0));
    }

    #[test]
    fn an_overtaken_export_adds_nothing() {
        let mut collector = Collector::default();
        collector.export(10, 2);
        (collector.examined, collector.matched) = (5, 1);
        collector.export(0, 0);
        collector.export(6, 1);
        assert_eq!(collector.since(0), (11, 2));
    }

    #[test]
    fn an_agent_without_matches_needs_less_than_300_bytes() {
        let mut collector = Collector::default();
        (0..600).for_each(|_| collector.export(10, 0));
        let Counts { steps, totals, .. } = &collector.counts;
        let bytes =
            size_of::<Counts>() + (steps.capacity() + totals.capacity()) * size_of::<Step>();
        assert!(bytes < 300, "{bytes}");
    }
}
