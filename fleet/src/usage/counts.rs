//! The records that one collector's counters have examined and matched during the last hour.
//!
//! These are exact totals, because a rounded rate could hide a single match. A collector has a few steps for each counter.
//! Neighbours are merged as new ones arrive, in a way that keeps restarts and the end of a leak in place.

use std::sync::Arc;

use crate::sensitive::PATTERNS_MAX;

/// A step is dropped this long after its end.
pub const KEPT_MS: u64 = 3_600_000;

/// Of one collector process. Further ones are ignored, so their agents are not verified.
pub const COUNTERS_MAX: usize = 4;

/// Of one step, for masked and for exported matches each. Further ones are in the totals, but are not named.
const SOURCES_MAX: usize = 100;

const STEPS_PER_COUNTER: usize = 4;
/// Leaves room for the steps of counters that were replaced.
const STEPS_MAX: usize = STEPS_PER_COUNTER * (COUNTERS_MAX + 2);

/// A collector that restarts sooner than this goes on with its counts.
const GAP_S_MAX: u32 = 30;

/// Takes the place of a counter in its steps without matches, once a collector has run without it. They stay in the history,
/// but a later zero must not seem to cover the time in between.
pub fn retired(counter: u32) -> u32 {
    !counter
}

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
#[derive(Debug, PartialEq, Eq)]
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

#[derive(Default)]
pub struct Counts {
    /// Oldest first. They are followed by each counter's totals, its latest readings modulo 2^32, to save an allocation.
    steps: Vec<Step>,
    counters: usize,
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

    fn is_clean(&self) -> bool {
        self.exported_matches().next().is_none()
    }

    /// Creates the entry if there is none. `None` for a source beyond [`SOURCES_MAX`].
    fn entry(&mut self, signal: u8, subject: &Subject) -> Option<&mut Matches> {
        let is_wanted = |it: &Matches| it.signal == signal && it.subject == *subject;
        if let Some(at) = self.matches.iter().position(is_wanted) {
            return self.matches.get_mut(at);
        }
        if let Subject::Source(new) = subject {
            let is_alike = |it: &&Matches| matches!(&it.subject, Subject::Source(it) if it.was_masked == new.was_masked);
            if self.matches.iter().filter(is_alike).count() >= SOURCES_MAX {
                return None;
            }
        }
        let mut all = std::mem::take(&mut self.matches).into_vec();
        all.reserve_exact(1);
        all.push(Matches {
            signal,
            subject: subject.clone(),
            records: 0,
        });
        self.matches = all.into();
        self.matches.last_mut()
    }

    fn count(&mut self, signal: u8, subject: &Subject, records: u32) {
        if records > 0
            && let Some(own) = self.entry(signal, subject)
        {
            own.records = own.records.saturating_add(records);
        }
    }

    /// Adds what a reading has beyond `totals`, and brings those up to date.
    fn add(&mut self, reading: &Reading, totals: &mut Step, from_zero: bool) {
        let signal = reading.signal;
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
        if reading.subject == Subject::Any {
            let at = usize::from(signal);
            self.examined[at] = advance(&mut totals.examined[at], reading.incoming);
        }
        if reading.outgoing > 0
            && let Some(total) = totals.entry(signal, &reading.subject)
        {
            let added = advance(&mut total.records, reading.outgoing);
            // All steps share the names that the totals have.
            self.count(signal, &total.subject, added);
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
        &self.steps[..self.steps.len() - self.counters]
    }

    /// It has neither steps nor totals.
    pub(super) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Takes the readings of an export that ends `interval`. With `from_zero` they cover only that interval.
    pub(super) fn update(&mut self, readings: &[Reading], interval: &Step, from_zero: bool) {
        let since_s = interval.to_s.saturating_sub((KEPT_MS / 1000) as u32);
        let mut totals: Vec<Step> = self.steps.drain(self.steps().len()..).collect();
        self.steps.retain(|it| it.to_s > since_s);
        for ended in totals
            .iter()
            .filter(|it| it.started_ms != interval.started_ms)
        {
            let goes_on = interval.from_s <= ended.to_s + GAP_S_MAX
                && readings.iter().any(|it| it.counter == ended.counter);
            let is_ended =
                |it: &&mut Step| !goes_on && it.counter == ended.counter && it.is_clean();
            self.steps
                .iter_mut()
                .filter(is_ended)
                .for_each(|it| it.counter = retired(it.counter));
        }
        totals.retain(|it| it.started_ms == interval.started_ms);
        let is_valid = |it: &&Reading| {
            usize::from(it.signal) < SIGNALS.len()
                && !matches!(it.subject, Subject::Pattern(at) if usize::from(at) >= PATTERNS_MAX)
        };
        for Reading { counter, .. } in readings.iter().filter(is_valid) {
            if totals.len() < COUNTERS_MAX && totals.iter().all(|it| it.counter != *counter) {
                totals.push(Step {
                    counter: *counter,
                    ..interval.clone()
                });
            }
        }
        // All at once: agents grow in step, so the allocator could not reuse smaller blocks.
        let full = totals.len() * (STEPS_PER_COUNTER + 1);
        self.steps
            .reserve_exact(full.saturating_sub(self.steps.len()));
        for totals in &mut totals {
            let counter = totals.counter;
            totals.to_s = interval.to_s;
            let mut step = Step {
                counter,
                ..interval.clone()
            };
            for reading in readings
                .iter()
                .filter(is_valid)
                .filter(|it| it.counter == counter)
            {
                step.add(reading, totals, from_zero);
            }
            self.push(step);
        }
        self.counters = totals.len();
        self.steps.extend(totals);
    }

    fn push(&mut self, step: Step) {
        let own = (0..self.steps.len()).filter(|at| self.steps[*at].counter == step.counter);
        let own: Vec<usize> = own.collect();
        let harm = |pair: &&[usize]| {
            let (first, next) = (&self.steps[pair[0]], &self.steps[pair[1]]);
            let spans_restart = first.started_ms != next.started_ms;
            (
                spans_restart && next.started_ms == step.started_ms,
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
            self.counts
                .update(&readings, &interval, self.minute == self.started);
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
    fn a_match_is_kept_for_an_hour_and_then_forgotten() {
        let mut collector = Collector::default();
        collector.export(10, 1);
        (0..59).for_each(|_| collector.export(10, 0));
        assert_eq!(collector.since(0), (600, 1));
        collector.export(10, 0);
        assert_eq!(collector.since(0).1, 0);
    }

    #[test]
    fn a_zero_does_not_reach_back_over_a_time_without_the_counter() {
        let mut collector = Collector::default();
        collector.export(10, 0);
        collector.minute += 1;
        collector.restart();
        collector.export(5, 0);
        let steps = collector.counts.steps().iter();
        let found: Vec<_> = steps.map(|it| (it.counter, it.examined())).collect();
        assert_eq!(found, [(retired(7), 10), (7, 5)]);
    }

    #[test]
    fn masked_sources_are_limited_and_leave_room_for_a_leak() {
        let reading = |number: usize| {
            let (service, field) = (number.to_string(), "body".to_owned());
            let source = Source {
                pattern: 0,
                was_masked: number < 500,
                service,
                field,
            };
            Reading {
                counter: 7,
                subject: Subject::Source(source.into()),
                signal: 2,
                incoming: 0,
                outgoing: 3,
            }
        };
        let (mut counts, readings) = (Counts::default(), Vec::from_iter((0..=500).map(reading)));
        counts.update(&readings, &Step::default(), true);
        let step = &counts.steps()[0];
        assert_eq!(
            (step.matches.len(), step.total(&readings[500].subject)),
            (SOURCES_MAX + 1, 3)
        );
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
        let bytes = size_of::<Counts>() + collector.counts.steps.capacity() * size_of::<Step>();
        assert!(bytes < 300, "{bytes}");
    }
}
