//! A day of throughput in a fixed amount of memory. Time without a measurement stays a gap.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Subject, Totals};

pub const HOUR: Resolution = Resolution {
    step_ms: 10_000,
    steps: 360,
};
pub const DAY: Resolution = Resolution {
    step_ms: 300_000,
    steps: 288,
};

/// A large fleet is sampled less often than every step. A sample holds until the next, if that comes within this time.
const HELD_MS: u64 = 90_000;

/// How many series of each kind are kept: the fleet, families, destinations, and a family's part of a destination.
/// Agents choose the destinations, so each kind has its own limit.
const SERIES_MAX: [usize; 4] = [1, 2_000, 500, 2_000];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resolution {
    pub step_ms: u64,
    steps: u64,
}

/// Records per second during one step.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    pub received: f32,
    pub sent: f32,
    pub failed: f32,
    /// Of the connected agents.
    pub measured_percent: u8,
    /// A partition could not be read.
    pub is_incomplete: bool,
}

/// The totals of the step that ends at `at_ms`.
#[derive(Debug, Default)]
pub struct Sample {
    pub at_ms: u64,
    pub totals: BTreeMap<Subject, Totals>,
    pub is_incomplete: bool,
}

#[derive(Default)]
pub struct History {
    series: BTreeMap<Subject, Series>,
    latest: Option<Sample>,
}

struct Series {
    /// The time of its first sample.
    since_ms: u64,
    hour: Ring,
    day: Ring,
}

/// The newest steps of one resolution. A step's number is its start, divided by its length.
struct Ring {
    points: Box<[Option<Point>]>,
    newest: u64,
}

impl Resolution {
    pub fn period_ms(self) -> u64 {
        self.step_ms * self.steps
    }
}

impl Point {
    /// `None` if no agent is measured.
    pub fn of(totals: &Totals, is_incomplete: bool) -> Option<Point> {
        (totals.measured > 0).then(|| Point {
            received: totals.received as f32,
            sent: totals.sent as f32,
            failed: totals.failed as f32,
            measured_percent: (100 * totals.measured / totals.agents.max(totals.measured)) as u8,
            is_incomplete,
        })
    }

    /// Adds the rates up. `parts` includes those that have no point, which count as not measured.
    fn sum(points: &[Point], parts: usize) -> Option<Point> {
        if points.is_empty() {
            return None;
        }

        let (mut sum, mut percents) = (Point::default(), 0);
        for point in points {
            sum.received += point.received;
            sum.sent += point.sent;
            sum.failed += point.failed;
            sum.is_incomplete |= point.is_incomplete;
            percents += usize::from(point.measured_percent);
        }
        sum.measured_percent = (percents / parts) as u8;
        Some(sum)
    }

    fn mean(points: &[Point]) -> Option<Point> {
        let sum = Point::sum(points, points.len())?;
        let count = points.len() as f32;
        Some(Point {
            received: sum.received / count,
            sent: sum.sent / count,
            failed: sum.failed / count,
            ..sum
        })
    }
}

impl Ring {
    fn new(resolution: Resolution) -> Self {
        Ring {
            points: vec![None; resolution.steps as usize].into(),
            newest: 0,
        }
    }

    fn get(&self, step: u64) -> Option<Point> {
        let length = self.points.len() as u64;
        let is_kept = step <= self.newest && self.newest - step < length;
        self.points[(step % length) as usize].filter(|_| is_kept)
    }

    /// `step` becomes the newest, even if the clock was set back.
    fn set(&mut self, step: u64, point: Option<Point>) {
        let length = self.points.len() as u64;
        let passed = self.newest.min(step) + 1..=self.newest.max(step);
        for other in passed.take(length as usize) {
            self.points[(other % length) as usize] = None;
        }

        self.points[(step % length) as usize] = point;
        self.newest = step;
    }
}

impl Series {
    fn new(since_ms: u64) -> Self {
        Series {
            since_ms,
            hour: Ring::new(HOUR),
            day: Ring::new(DAY),
        }
    }

    fn record(&mut self, step: u64, point: Point) {
        self.hour.set(step, Some(point));

        let per_day_step = DAY.step_ms / HOUR.step_ms;
        let day_step = step / per_day_step;
        let parts = (day_step * per_day_step..=step).filter_map(|it| self.hour.get(it));
        self.day.set(day_step, Point::mean(&Vec::from_iter(parts)));
    }

    /// Repeats the point of the first of these steps in the others.
    fn hold(&mut self, steps: Range<u64>) {
        if let Some(point) = self.hour.get(steps.start) {
            for step in steps.skip(1) {
                self.record(step, point);
            }
        }
    }

    fn began_after(&self, created_ms: u64) -> bool {
        created_ms <= self.since_ms
    }

    fn ring(&self, resolution: Resolution) -> &Ring {
        if resolution == HOUR {
            &self.hour
        } else {
            &self.day
        }
    }
}

/// An index into [`SERIES_MAX`].
fn kind(subject: &Subject) -> usize {
    usize::from(subject.family.is_some()) + 2 * usize::from(subject.destination.is_some())
}

impl History {
    /// A sample counts from its own time on, so that the chart never shows an effect before its cause.
    pub fn record(&mut self, sample: Sample) {
        let step = sample.at_ms / HOUR.step_ms;
        let previous = self.latest(sample.at_ms).map(|it| it.at_ms / HOUR.step_ms);

        self.series
            .retain(|_, it| it.hour.newest * HOUR.step_ms + DAY.period_ms() > sample.at_ms);
        self.admit(&sample);

        for (subject, totals) in &sample.totals {
            if let Some(point) = Point::of(totals, sample.is_incomplete)
                && let Some(series) = self.series.get_mut(subject)
            {
                if let Some(previous) = previous {
                    series.hold(previous..step);
                }
                series.record(step, point);
            }
        }
        self.latest = Some(sample);
    }

    /// Starts a series for each new subject, the busiest first. At a limit, it replaces the one that ended first.
    fn admit(&mut self, sample: &Sample) {
        let is_new = |(subject, totals): &(&Subject, &Totals)| {
            totals.measured > 0 && !self.series.contains_key(subject)
        };
        let mut new = Vec::from_iter(sample.totals.iter().filter(is_new));
        if new.is_empty() {
            return;
        }
        new.sort_by(|a, b| b.1.sent.total_cmp(&a.1.sent));

        let mut kept = [0; SERIES_MAX.len()];
        let mut ended: [Vec<(u64, Subject)>; SERIES_MAX.len()] = Default::default();
        for (subject, series) in &self.series {
            kept[kind(subject)] += 1;
            if !sample.totals.contains_key(subject) {
                ended[kind(subject)].push((series.hour.newest, subject.clone()));
            }
        }
        for of_kind in &mut ended {
            of_kind.sort_by(|a, b| b.cmp(a));
        }

        for (subject, _) in new {
            let kind = kind(subject);
            if kept[kind] < SERIES_MAX[kind] {
                kept[kind] += 1;
            } else if let Some((_, oldest)) = ended[kind].pop() {
                self.series.remove(&oldest);
            } else {
                continue;
            }
            self.series
                .insert(subject.clone(), Series::new(sample.at_ms));
        }
    }

    /// Drops the series of families that have been deleted, even if another has taken the name since.
    pub fn retain_families(&mut self, created_ms: impl Fn(&str) -> Option<u64>) {
        self.series.retain(|subject, series| match &subject.family {
            Some(name) => created_ms(name).is_some_and(|ms| series.began_after(ms)),
            None => true,
        });
    }

    /// Call it when sampling stops, so that the last sample does not hold until it resumes.
    pub fn pause(&mut self) {
        self.latest = None;
    }

    /// The last sample, while it is current.
    pub fn latest(&self, now_ms: u64) -> Option<&Sample> {
        let latest = self.latest.as_ref();
        latest.filter(|it| it.at_ms.abs_diff(now_ms) <= HELD_MS)
    }

    pub fn has(&self, subject: &Subject) -> bool {
        self.series.contains_key(subject)
    }

    /// Whether it has a series from before its family was created, which is that of a deleted family.
    pub fn has_predecessor(&self, subject: &Subject, created_ms: u64) -> bool {
        let series = self.series.get(subject);
        series.is_some_and(|it| !it.began_after(created_ms))
    }

    /// The sum of these subjects in each step that overlaps `period_ms`, with the step's start.
    pub fn read(
        &self,
        subjects: &[Subject],
        resolution: Resolution,
        period_ms: Range<u64>,
    ) -> Vec<(u64, Point)> {
        let series = subjects.iter().filter_map(|it| self.series.get(it));
        let rings = Vec::from_iter(series.map(|it| it.ring(resolution)));

        let step_ms = resolution.step_ms;
        let mut points = Vec::new();
        for step in period_ms.start / step_ms..period_ms.end.div_ceil(step_ms) {
            let parts = Vec::from_iter(rings.iter().filter_map(|it| it.get(step)));
            if let Some(sum) = Point::sum(&parts, rings.len()) {
                points.push((step * step_ms, sum));
            }
        }
        points
    }

    /// A series takes all of its memory when it starts.
    pub fn bytes(&self) -> usize {
        let points = (HOUR.steps + DAY.steps) as usize * size_of::<Option<Point>>();
        let of_series = |subject: &Subject| {
            let names = subject.family.iter().chain(&subject.destination);
            points + size_of::<(Subject, Series)>() + names.map(String::len).sum::<usize>()
        };
        self.series.keys().map(of_series).sum()
    }
}
