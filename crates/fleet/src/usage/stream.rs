//! The recent rate of one component's records, and its usual pauses.
//!
//! A stream is measured from one export with records to the next, and those spans are merged until they last about a
//! minute. A scrape every minute therefore looks the same at any export interval.

/// Together they cover five to ten minutes.
const SPANS: usize = 5;
const SPAN_SECONDS_MAX: f32 = 120.0;

/// A gate asks how the stream has behaved lately. The status must also remember last night's lull.
const RECENT_HALF_LIFE_SECONDS: f32 = 1_800.0;
const LONGEST_HALF_LIFE_SECONDS: f32 = 2.0 * 86_400.0;

/// An application may have been deployed long after its collector, so the wait for a first record says little.
const FIRST_PAUSE_SECONDS_MAX: f32 = 600.0;

/// `records` for every `per`, which is seconds, or the records that reached a filter.
#[derive(Clone, Copy, Debug, Default)]
struct Span {
    records: f32,
    per: f32,
}

/// The latest spans of one process, oldest first.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Spans {
    all: [Span; SPANS],
    len: u8,
    /// The first span of a process has its backlog and lacks what is in a batch, so the second replaces it.
    is_settled: bool,
}

/// A mean, and the limits beyond which a value is clearly different.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Level {
    pub mean: f32,
    pub floor: f32,
    pub ceiling: f32,
}

/// One component's records. All but the spans outlives a restart.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stream {
    pub spans: Spans,
    /// Since the last export with records.
    pub silent_seconds: f32,
    /// From the first export with records to the last.
    pub observed_seconds: f32,
    /// The longest silences, which fade with time.
    pub recent_pause_seconds: f32,
    pub longest_pause_seconds: f32,
    /// Per second, as of the last export with records. 0 before the first.
    pub usual_rate: f32,
}

impl Span {
    fn ratio(self) -> f32 {
        self.records / self.per
    }

    fn plus(self, other: Span) -> Span {
        Span {
            records: self.records + other.records,
            per: self.per + other.per,
        }
    }
}

impl Spans {
    fn used(&self) -> &[Span] {
        &self.all[..self.len.into()]
    }

    /// `per_max` limits the merged spans.
    fn push(&mut self, span: Span, per_max: f32) {
        if self.len == 1 && !self.is_settled {
            self.len = 0;
            self.is_settled = true;
        }

        if usize::from(self.len) == SPANS {
            let merged = |at: usize| self.all[at].plus(self.all[at + 1]);
            let shortest = (0..SPANS - 1).min_by(|a, b| merged(*a).per.total_cmp(&merged(*b).per));
            match shortest.filter(|at| merged(*at).per <= per_max) {
                Some(at) => {
                    self.all[at] = merged(at);
                    self.all.copy_within(at + 2.., at + 1);
                }
                None => self.all.copy_within(1.., 0),
            }
            self.len -= 1;
        }

        self.all[usize::from(self.len)] = span;
        self.len += 1;
    }

    pub fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// The sum of its spans' `per`.
    pub fn length(&self) -> f32 {
        // An empty `sum` is -0.0, which would reach the API.
        self.used().iter().fold(0.0, |sum, it| sum + it.per)
    }

    /// 0 if it has none.
    pub fn latest(&self) -> f32 {
        self.used().last().map_or(0.0, |it| it.ratio())
    }

    /// The limits lie beyond the extremes by half as much as those lie apart, on a logarithmic scale.
    pub fn level(&self) -> Level {
        let Some(sum) = self.used().iter().copied().reduce(Span::plus) else {
            return Level::default();
        };

        let ratios = self.used().iter().map(|it| it.ratio());
        let low = ratios.clone().fold(f32::MAX, f32::min);
        let high = ratios.fold(0.0, f32::max);
        let margin = if low > 0.0 { (high / low).sqrt() } else { 1.0 };
        Level {
            mean: sum.ratio(),
            floor: low / margin,
            ceiling: high * margin,
        }
    }
}

impl Level {
    pub fn contains(&self, value: f32) -> bool {
        (self.floor..=self.ceiling).contains(&value)
    }
}

impl Stream {
    /// For a counter that appears only after its process has run for this long.
    pub fn after(seconds: f32) -> Stream {
        Stream {
            silent_seconds: seconds.min(FIRST_PAUSE_SECONDS_MAX),
            ..Stream::default()
        }
    }

    pub fn has_delivered(&self) -> bool {
        self.usual_rate > 0.0
    }

    /// Adds an interval of a receiver or an exporter. Its process was `age_seconds` old when that began.
    pub fn record(&mut self, records: f32, seconds: f32, age_seconds: f32) {
        if records == 0.0 {
            self.silent_seconds += seconds;
            return;
        }

        // Silence under an earlier process may have been a fault that the restart has repaired.
        let pause = std::mem::take(&mut self.silent_seconds).min(age_seconds);
        let per = pause + seconds;
        let fade = |half_life: f32| (-per / half_life).exp2();
        self.recent_pause_seconds =
            pause.max(self.recent_pause_seconds * fade(RECENT_HALF_LIFE_SECONDS));
        self.longest_pause_seconds =
            pause.max(self.longest_pause_seconds * fade(LONGEST_HALF_LIFE_SECONDS));

        if self.has_delivered() {
            self.observed_seconds += per;
        }
        self.spans.push(Span { records, per }, SPAN_SECONDS_MAX);
        self.usual_rate = self.spans.level().mean;
    }

    /// Adds an interval of a processor. Its spans hold the share of its input that it passed on.
    pub fn record_share(&mut self, passed: f32, incoming: f32, seconds: f32) {
        if incoming > 0.0 {
            let span = Span {
                records: passed,
                per: incoming,
            };
            self.spans.push(span, incoming / seconds * SPAN_SECONDS_MAX);
        }
    }

    /// Per second. `period_seconds` is how often it is scraped, or 0.
    pub fn rate(&self, age_seconds: f32, period_seconds: f32) -> Level {
        let level = self.spans.level();
        let measured = self.spans.length();
        let silent = self.silent_seconds.min(age_seconds);

        let mut covered = measured;
        if !self.spans.is_settled {
            covered = covered.max(period_seconds);
        }
        if silent > self.recent_pause_seconds.max(period_seconds) {
            covered = covered.max(measured + silent);
        }

        let scale = measured / covered.max(f32::MIN_POSITIVE);
        Level {
            mean: level.mean * scale,
            floor: level.floor * scale,
            ceiling: level.ceiling * scale,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 300 records once a minute, beginning one second after the start.
    fn scraped(interval: u16, minutes: u16) -> Stream {
        let mut stream = Stream::default();
        for from in (0..minutes * 60).step_by(interval.into()) {
            let scrapes = (from..from + interval).filter(|it| it % 60 == 1).count();
            stream.record(300.0 * scrapes as f32, interval.into(), from.into());
        }
        stream
    }

    #[test]
    fn a_scrape_has_the_same_rate_and_pause_at_any_export_interval() {
        for interval in [5, 15, 60] {
            for minutes in [1, 2, 30] {
                let rate = scraped(interval, minutes).rate(f32::from(minutes) * 60.0, 60.0);
                assert_eq!([rate.floor, rate.mean, rate.ceiling], [5.0; 3]);
            }
            let pause = scraped(interval, 30).recent_pause_seconds + f32::from(interval);
            assert_eq!(pause, 60.0);
        }
    }

    #[test]
    fn the_rate_follows_the_last_ten_minutes() {
        for interval in [5.0, 60.0] {
            let (mut stream, mut age) = (Stream::default(), 0.0);
            for (rate, until) in [(100.0, 3_600.0), (10.0, 4_260.0)] {
                while age < until {
                    stream.record(rate * interval, interval, age);
                    age += interval;
                }
            }
            assert_eq!(stream.rate(age, 0.0).mean, 10.0, "every {interval} s");
        }
    }
}
