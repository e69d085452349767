//! The chart of a cluster that stores no evidence yet, in the form that nodes before 0.4.0 exchange.

use fleet::usage::counts::Step;
use proto::api::LeakInterval;
use serde::{Deserialize, Serialize};

const INTERVALS_MAX: usize = 60;

/// Rates are integers in these parts of a record, so that one which ends cancels exactly.
const SCALE: i64 = 1 << 20;

/// For each second of a period, the change of the examined and of the matched records per second.
#[derive(Default, Serialize, Deserialize)]
pub struct History {
    from_s: u64,
    changes: Vec<[i64; 2]>,
}

impl History {
    pub(super) fn new(now_ms: u64, period_ms: u64) -> Self {
        let from_s = now_ms.saturating_sub(period_ms) / 1000;
        let changes = vec![[0; 2]; (now_ms / 1000 - from_s) as usize];
        History { from_s, changes }
    }

    /// Spreads the step's records evenly over its duration.
    pub(super) fn add(&mut self, step: &Step) {
        let seconds = i64::from(step.to_s.saturating_sub(step.from_s).max(1));
        let rate = |records: u64| records.cast_signed() * SCALE / seconds;
        let (examined, matched) = (rate(step.examined()), rate(step.matched()));
        self.change(step.from_s, examined, matched);
        self.change(step.to_s, -examined, -matched);
    }

    fn change(&mut self, at_s: u32, examined: i64, matched: i64) {
        let at = u64::from(at_s).saturating_sub(self.from_s) as usize;
        if let Some(change) = self.changes.get_mut(at) {
            *change = [
                change[0].wrapping_add(examined),
                change[1].wrapping_add(matched),
            ];
        }
    }

    pub(super) fn merge(&mut self, other: &History) {
        let pairs = self
            .changes
            .iter_mut()
            .flatten()
            .zip(other.changes.iter().flatten());
        pairs.for_each(|(own, added)| *own = own.wrapping_add(*added));
    }

    /// From the first examined record on.
    pub(super) fn intervals(&self) -> Vec<LeakInterval> {
        let rates = self.changes.iter().scan([0i64; 2], |rates, changes| {
            *rates = [0, 1].map(|at| rates[at].wrapping_add(changes[at]));
            Some(rates.map(|it| it as f64 / SCALE as f64))
        });
        let seconds = (self.from_s..)
            .zip(rates)
            .skip_while(|(_, rates)| rates[0] == 0.0);
        let seconds: Vec<_> = seconds.collect();
        let interval = |seconds: &[(u64, [f64; 2])]| LeakInterval {
            from_ms: seconds[0].0 * 1000,
            to_ms: (seconds[0].0 + seconds.len() as u64) * 1000,
            examined: seconds.iter().map(|it| it.1[0]).sum(),
            matched: seconds.iter().map(|it| it.1[1]).sum(),
            unwatched: 0.0,
        };
        let width = seconds.len().div_ceil(INTERVALS_MAX).max(1);
        seconds.chunks(width).map(interval).collect()
    }
}

#[cfg(test)]
mod tests {
    use fleet::usage::counts::Matches;

    use super::*;

    #[test]
    fn matches_end_where_their_step_does() {
        let mut history = History::new(1_000_000, 600_000);
        for (from_s, to_s, records) in [(880, 940, 30), (940, 1000, 0)] {
            history.add(&Step {
                from_s,
                to_s,
                examined: [0, 0, 600],
                matches: [Matches {
                    signal: 2,
                    subject: fleet::usage::counts::Subject::Any,
                    records,
                }]
                .into(),
                ..Step::default()
            });
        }
        let intervals = history.intervals();
        assert_eq!((intervals.len(), intervals[0].from_ms), (60, 880_000));
        let found = intervals.iter().map(|it| (it.examined, it.matched));
        assert!(found.eq([(20.0, 1.0); 30].into_iter().chain([(20.0, 0.0); 30])));
    }
}
