//! Buckets of time, from a second to a week.
//!
//! A row goes into the second in which it is recorded. When a longer bucket ends, it becomes the sum of its parts, which
//! expire sooner. Any period is therefore read from at most a few hundred documents.

use std::io;
use std::ops::Range;

use proto::store::{LeakBucket, LeakRow};

use super::{DAY_S, rows};

const HOUR_S: u64 = 3_600;

/// For each level, the length of its buckets and how long they are read. Each length is a multiple of the one before. The
/// index is stored in keys.
const LEVELS: [(u64, u64); 8] = [
    (1, 600),
    (10, 600),
    (60, 2 * HOUR_S),
    (600, 25 * HOUR_S),
    (HOUR_S, 32 * DAY_S),
    (6 * HOUR_S, 32 * DAY_S),
    (DAY_S, u64::MAX),
    (7 * DAY_S, u64::MAX),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bucket {
    level: u8,
    pub start_s: u64,
}

impl Bucket {
    /// The bucket of each level that has this second, shortest first.
    pub fn around(at_s: u64) -> impl Iterator<Item = Bucket> + Clone {
        (0..).zip(LEVELS).map(move |(level, (length_s, _))| Bucket {
            level,
            start_s: at_s - at_s % length_s,
        })
    }

    /// The shortest bucket with this second that can still be read.
    pub fn finest(at_s: u64, now_s: u64) -> Bucket {
        let found = Bucket::around(at_s).find(|it| !it.has_aged(now_s));
        found.expect("days do not age")
    }

    pub fn length_s(self) -> u64 {
        LEVELS[usize::from(self.level)].0
    }

    pub fn end_s(self) -> u64 {
        self.start_s + self.length_s()
    }

    /// The parts of a longer bucket age together, so that no reader gets both it and one of them.
    fn has_aged(self, now_s: u64) -> bool {
        let whole = Bucket::around(self.start_s).nth(usize::from(self.level) + 1);
        now_s.saturating_sub(whole.unwrap_or(self).end_s()) > LEVELS[usize::from(self.level)].1
    }

    pub fn has_expired(self, now_s: u64, kept_from_s: u64) -> bool {
        self.has_aged(now_s) || self.start_s < kept_from_s
    }

    pub fn key(self, overlay: &str) -> Vec<u8> {
        [
            &[self.level][..],
            &self.start_s.to_be_bytes(),
            overlay.as_bytes(),
        ]
        .concat()
    }

    pub fn of_key(key: &[u8]) -> Option<Bucket> {
        let (&level, rest) = key.split_first()?;
        let start_s = u64::from_be_bytes(*rest.first_chunk()?);
        (usize::from(level) < LEVELS.len()).then_some(Bucket { level, start_s })
    }

    /// Under each of these, keys are in order of time.
    pub fn prefixes() -> impl Iterator<Item = [u8; 1]> {
        Bucket::around(0).map(|it| [it.level])
    }

    fn parts(self) -> impl Iterator<Item = Bucket> {
        let level = self.level - 1;
        let starts = (self.start_s..self.end_s()).step_by(LEVELS[usize::from(level)].0 as usize);
        starts.map(move |start_s| Bucket { level, start_s })
    }
}

/// The fewest buckets that have all of a period, when `through_s` is the newest second that was recorded. They are no longer
/// than `longest_s` and stay within the period, unless the shorter ones have expired.
pub fn cover(period: Range<u64>, through_s: u64, longest_s: u64) -> Vec<Bucket> {
    let (mut buckets, mut at_s) = (vec![], period.start);
    while at_s < period.end.min(through_s + 1) {
        let fits = |it: &Bucket| {
            it.start_s == at_s
                && it.end_s() <= period.end.min(through_s)
                && it.length_s() <= longest_s
        };
        let finest = Bucket::finest(at_s, through_s);
        let bucket = Bucket::around(at_s).filter(fits).fold(finest, Bucket::max);
        buckets.push(bucket);
        at_s = bucket.end_s();
    }
    buckets
}

/// The documents to write for recording `added` at `now_s`. The previous call was at `through_s`, which is not later.
pub fn append(
    mut added: Vec<LeakRow>,
    [through_s, now_s]: [u64; 2],
    read: impl Fn(Bucket) -> io::Result<Option<LeakBucket>>,
) -> io::Result<Vec<(Bucket, LeakBucket)>> {
    let stored = |bucket| read(bucket)?.as_ref().map_or(Ok(vec![]), rows::unpack);
    let mut written: Vec<(Bucket, LeakBucket)> = vec![];
    for ended in Bucket::around(through_s)
        .skip(1)
        .filter(|it| it.end_s() <= now_s)
    {
        let mut all = vec![];
        for part in ended.parts() {
            all.extend(match written.last() {
                Some((bucket, document)) if *bucket == part => rows::unpack(document)?,
                _ => stored(part)?,
            });
        }
        if !all.is_empty() {
            written.push((ended, rows::pack(all, ended.start_s)?));
        }
    }
    if !added.is_empty() {
        let second = Bucket {
            level: 0,
            start_s: now_s,
        };
        added.extend(stored(second)?);
        written.push((second, rows::pack(added, now_s)?));
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn any_period_has_each_of_its_records_once_while_buckets_are_summed_and_expire() {
        let mut seed = 1u64;
        let mut below = |end: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) % end
        };
        let (mut stored, mut times, mut through_s) = (BTreeMap::new(), vec![], 1_790_000_000);
        for _ in 0..2_000 {
            let scale = 1 << below(20);
            let now_s = through_s + below(scale);
            let row = LeakRow {
                logs: 1,
                from_s: now_s,
                to_s: now_s + 1,
                ..LeakRow::default()
            };
            let written = append(vec![row], [through_s, now_s], |it| {
                Ok(stored.get(&it).cloned())
            });
            stored.extend(written.unwrap());
            stored.retain(|it, _| !it.has_expired(now_s, 0));
            through_s = now_s;
            times.push(now_s);

            let scale = 1 << below(26);
            let since_s = now_s - below(scale);
            let until_s = since_s + below(now_s - since_s + 1);
            let period =
                Bucket::finest(since_s, now_s).start_s..Bucket::finest(until_s, now_s).end_s();
            let buckets = cover(since_s..until_s + 1, now_s, u64::MAX);
            let found: u64 = buckets
                .iter()
                .filter_map(|it| stored.get(it))
                .map(|it| it.clean)
                .sum();
            assert_eq!(
                found as usize,
                times.iter().filter(|it| period.contains(it)).count(),
                "{buckets:?}"
            );
            assert!(buckets.len() < 130);
        }
    }

    #[test]
    fn keys_and_lengths_are_frozen() {
        let hour = Bucket::around(3_601).nth(4).unwrap();
        assert_eq!(hour.key("pii"), b"\x04\0\0\0\0\0\0\x0e\x10pii");
        assert_eq!(Bucket::of_key(&hour.key("pii")), Some(hour));
        assert_eq!(
            LEVELS.map(|it| it.0),
            [1, 10, 60, 600, 3_600, 21_600, 86_400, 604_800]
        );
    }
}
