//! The matches of one agent that should have been masked, and its gaps, in one document for each day.

use fleet::usage::counts::{Matches, Step};
use proto::store::{GapSpan, LeakCount, MatchSpan};
use proto::uid::Uid;

use super::{DAY_S, counts};

/// Of one day. Beyond this, the two that are closest in time become one.
pub const SPANS_MAX: usize = 8;

/// What the keys of this second's day begin with.
pub fn prefix(at_s: u64) -> [u8; 8] {
    (at_s - at_s % DAY_S).to_be_bytes()
}

pub fn key(at_s: u64, uid: Uid) -> Vec<u8> {
    [&prefix(at_s)[..], uid.as_bytes()].concat()
}

/// The start of the day, and the agent.
pub fn of_key(key: &[u8]) -> Option<(u64, Uid)> {
    let (day, uid) = key.split_first_chunk()?;
    Some((u64::from_be_bytes(*day), Uid::from_wire(uid).ok()?))
}

/// Whether two spans differ only in their process, time and counts.
pub fn is_alike(a: &MatchSpan, b: &MatchSpan) -> bool {
    (a.counter, &a.family, &a.team, a.excepted) == (b.counter, &b.family, &b.team, b.excepted)
}

pub fn absorb(later: &mut MatchSpan, earlier: MatchSpan) {
    (later.from_s, later.to_s) = (
        later.from_s.min(earlier.from_s),
        later.to_s.max(earlier.to_s),
    );
    later.examined = later.examined.saturating_add(earlier.examined);
    counts::add(&mut later.counts, earlier.counts);
}

pub fn push(spans: &mut Vec<MatchSpan>, span: MatchSpan) {
    let same = spans
        .iter_mut()
        .filter(|it| (it.counter, it.process) == (span.counter, span.process));
    same.for_each(|it| it.totals.clear());
    spans.push(span);
    if spans.len() <= SPANS_MAX {
        return;
    }
    let with_next = |at: usize| {
        Some((
            at,
            (at + 1..spans.len()).find(|next| is_alike(&spans[at], &spans[*next]))?,
        ))
    };
    let harm = |&(first, next): &(usize, usize)| {
        let (first, next) = (&spans[first], &spans[next]);
        (
            first.process != next.process,
            next.to_s.saturating_sub(first.from_s),
        )
    };
    if let Some((first, next)) = (0..spans.len()).filter_map(with_next).min_by_key(harm) {
        let first = spans.remove(first);
        absorb(&mut spans[next - 1], first);
    }
}

/// Without examined records.
pub fn to_step(span: &MatchSpan) -> Step {
    let narrow = |number| u32::try_from(number).unwrap_or(u32::MAX);
    let matches = |count: &LeakCount| {
        let (signal, subject) = counts::meaning(count)?;
        Some(Matches {
            signal,
            subject,
            records: narrow(count.records),
        })
    };
    Step {
        started_ms: span.started_ms,
        from_s: narrow(span.from_s),
        to_s: narrow(span.to_s),
        counter: span.counter,
        examined: [0; 3],
        matches: span.counts.iter().filter_map(matches).collect(),
    }
}

/// Adds a gap, or replaces an earlier state of it. Beyond `most`, the two of one kind that are closest in time become one.
pub fn push_gap(gaps: &mut Vec<GapSpan>, gap: GapSpan, most: usize) {
    let is_alike = |a: &GapSpan, b: &GapSpan| {
        (&a.overlay, &a.family, &a.team, a.exposed) == (&b.overlay, &b.family, &b.team, b.exposed)
            && a.cause == b.cause
    };
    match gaps
        .iter_mut()
        .find(|it| is_alike(it, &gap) && (it.seen_ms, it.gap) == (gap.seen_ms, gap.gap))
    {
        Some(earlier) => {
            *earlier = GapSpan {
                from_s: earlier.from_s.min(gap.from_s),
                ..gap
            }
        }
        None => gaps.push(gap),
    }
    if gaps.len() > most {
        let with_next = |at: usize| {
            Some((
                at,
                (at + 1..gaps.len()).find(|next| is_alike(&gaps[at], &gaps[*next]))?,
            ))
        };
        let pause =
            |&(first, next): &(usize, usize)| gaps[next].from_s.saturating_sub(gaps[first].to_s);
        if let Some((first, next)) = (0..gaps.len()).filter_map(with_next).min_by_key(pause) {
            gaps[next].from_s = gaps[next].from_s.min(gaps[first].from_s);
            gaps.remove(first);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_matches_keeps_its_total_and_its_lone_match() {
        let mut spans = vec![];
        for minute in [0].into_iter().chain(900..1_440) {
            let counts = vec![LeakCount {
                subject: 253,
                records: 1,
                ..LeakCount::default()
            }];
            push(
                &mut spans,
                MatchSpan {
                    from_s: minute * 60,
                    to_s: minute * 60 + 60,
                    counts,
                    ..MatchSpan::default()
                },
            );
        }
        let total: u64 = spans.iter().map(|it| to_step(it).matched()).sum();
        assert_eq!((spans.len(), total, spans[0].to_s), (SPANS_MAX, 541, 60));
    }

    #[test]
    fn keys_are_frozen() {
        let uid = Uid::from_wire(&[7; 16]).unwrap();
        assert_eq!(
            key(DAY_S + 5, uid),
            [&[0, 0, 0, 0, 0, 1, 0x51, 0x80][..], &[7; 16]].concat()
        );
        assert_eq!(of_key(&key(DAY_S + 5, uid)), Some((DAY_S, uid)));
    }
}
