//! Counts and gaps over a period, for a chart.

use proto::api::LeakInterval;
use serde::{Deserialize, Serialize};
use state::leaks::buckets::Bucket;

use super::request::Period;

const CELLS_MIN: u64 = 20;
const CELLS_MAX: u64 = 100;

#[derive(Clone, Copy)]
pub(super) enum Line {
    Examined,
    Matched,
    WatchedMs,
    GapMs,
    /// Summed over the partitions.
    UnrecordedSeconds,
}

/// The default has no cells, and ignores what is added.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Timeline {
    from_s: u64,
    to_s: u64,
    /// Cells begin at its multiples, as buckets do. The first and the last can be shorter.
    width_s: u64,
    /// Indexed by [`Line`].
    cells: Vec<[f64; 5]>,
}

/// The longest buckets from which this period can be charted.
pub(super) fn resolution_s(period: Period) -> u64 {
    let lengths = Bucket::around(0).map(Bucket::length_s);
    lengths
        .filter(|it| it * CELLS_MIN <= period.seconds())
        .last()
        .unwrap_or(1)
}

impl Timeline {
    pub fn new(period: Period) -> Self {
        let Period { from_s, to_s, .. } = period;
        let width_s = period
            .seconds()
            .div_ceil(CELLS_MAX)
            .next_multiple_of(resolution_s(period));
        let cells = vec![[0.0; 5]; (to_s.div_ceil(width_s) - from_s / width_s) as usize];
        Timeline {
            from_s,
            to_s,
            width_s,
            cells,
        }
    }

    /// Spreads an amount evenly over the part of this time that is in the period.
    pub fn add(&mut self, line: Line, [from_s, to_s]: [u64; 2], amount: u64) {
        if self.cells.is_empty() || amount == 0 {
            return;
        }
        let (from_s, width_s) = (from_s.clamp(self.from_s, self.to_s - 1), self.width_s);
        let to_s = to_s.clamp(from_s + 1, self.to_s);
        for cell in from_s / width_s..to_s.div_ceil(width_s) {
            let seconds = to_s.min((cell + 1) * width_s) - from_s.max(cell * width_s);
            self.cells[(cell - self.from_s / width_s) as usize][line as usize] +=
                amount as f64 * seconds as f64 / (to_s - from_s) as f64;
        }
    }

    pub fn merge(&mut self, other: &Timeline) {
        let pairs = self
            .cells
            .iter_mut()
            .flatten()
            .zip(other.cells.iter().flatten());
        pairs.for_each(|(own, added)| *own += added);
    }

    pub fn intervals(&self, partitions: u64) -> Vec<LeakInterval> {
        let interval = |(at, &[examined, matched, watched, gap, unrecorded]): (u64, &[f64; 5])| {
            let start_s = (self.from_s / self.width_s + at) * self.width_s;
            let (from_s, to_s) = (
                start_s.max(self.from_s),
                (start_s + self.width_s).min(self.to_s),
            );
            let recorded = (1.0 - unrecorded / (partitions * (to_s - from_s)) as f64).max(0.0);
            let unwatched = 1.0
                - recorded
                    * if gap > 0.0 {
                        watched / (watched + gap)
                    } else {
                        1.0
                    };
            LeakInterval {
                from_ms: from_s * 1000,
                to_ms: to_s * 1000,
                examined,
                matched,
                unwatched,
            }
        };
        (0..).zip(&self.cells).map(interval).collect()
    }
}
