//! The stored form of a step's matches.

use fleet::usage::counts::{Matches, SIGNALS, Source, Subject};
use otelconfig::add::sensitive::branch::{MASKED, UNREADABLE};
use proto::store::LeakCount;

const ANY: u8 = 253;
/// Of one list. Further ones are in its totals, but are not named.
const SOURCES_MAX: usize = 20;

pub fn to_store(matches: &Matches) -> LeakCount {
    let (subject, source) = match &matches.subject {
        Subject::Any => (ANY, None),
        Subject::Pattern(index) => (*index, None),
        Subject::Masked => (MASKED, None),
        Subject::Unreadable => (UNREADABLE, None),
        Subject::Source(it) => (it.pattern, Some(it)),
    };
    LeakCount {
        signal: matches.signal.into(),
        subject: subject.into(),
        records: matches.records.into(),
        service: source.map(|it| it.service.clone()),
        field: source.map(|it| it.field.clone()).unwrap_or_default(),
    }
}

/// Its signal and subject. `None` for those that only a newer release knows.
pub fn meaning(count: &LeakCount) -> Option<(u8, Subject)> {
    let signal = u8::try_from(count.signal)
        .ok()
        .filter(|it| usize::from(*it) < SIGNALS.len())?;
    let subject = match (u8::try_from(count.subject).ok()?, count.service.clone()) {
        (pattern, Some(service)) => {
            let field = count.field.clone();
            Subject::Source(
                Source {
                    pattern,
                    was_masked: false,
                    service,
                    field,
                }
                .into(),
            )
        }
        (ANY, _) => Subject::Any,
        (MASKED, _) => Subject::Masked,
        (UNREADABLE, _) => Subject::Unreadable,
        (index, _) => Subject::Pattern(index),
    };
    Some((signal, subject))
}

/// The records that matched any pattern, by signal.
pub fn matched_by_signal(counts: &[LeakCount]) -> [u64; 3] {
    [0, 1, 2].map(|signal| {
        let own = counts
            .iter()
            .filter(|it| (it.signal, it.subject) == (signal, ANY.into()) && it.service.is_none());
        own.map(|it| it.records).sum()
    })
}

pub fn matched(counts: &[LeakCount]) -> u64 {
    matched_by_signal(counts).iter().sum()
}

pub fn add(sums: &mut Vec<LeakCount>, counts: impl IntoIterator<Item = LeakCount>) {
    for count in counts {
        if let Some(sum) = sums.iter_mut().find(|it| is_alike(it, &count)) {
            sum.records = sum.records.saturating_add(count.records);
        } else if count.service.is_none()
            || sums.iter().filter(|it| it.service.is_some()).count() < SOURCES_MAX
        {
            sums.push(count);
        }
    }
}

/// Raises `stored` to `totals`, and returns the increase. Both are modulo 2^32.
pub fn advance(
    stored: &mut Vec<LeakCount>,
    totals: impl Iterator<Item = LeakCount>,
) -> Vec<LeakCount> {
    let increase = |total: LeakCount| {
        let Some(known) = stored.iter_mut().find(|it| is_alike(it, &total)) else {
            stored.push(total.clone());
            return Some(total);
        };
        let added = (total.records as u32).wrapping_sub(known.records as u32);
        // A new leader's totals can be older than those that its predecessor stored.
        (1..=u32::MAX / 2).contains(&added).then(|| {
            known.records = total.records;
            LeakCount {
                records: added.into(),
                ..total
            }
        })
    };
    totals.filter_map(increase).collect()
}

fn is_alike(a: &LeakCount, b: &LeakCount) -> bool {
    (a.signal, a.subject, &a.service, &a.field) == (b.signal, b.subject, &b.service, &b.field)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_adds_each_match_once_even_if_it_is_repeated_late_or_wrapped() {
        let mut stored = vec![];
        let added = [u32::MAX - 7, u32::MAX - 7, u32::MAX - 9, u32::MAX, 4].map(|records| {
            let total = to_store(&Matches {
                signal: 2,
                subject: Subject::Any,
                records,
            });
            matched(&advance(&mut stored, [total].into_iter()))
        });
        assert_eq!(added, [u64::from(u32::MAX) - 7, 0, 0, 7, 5]);
    }
}
