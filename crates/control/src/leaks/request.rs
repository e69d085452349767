//! Which agents and which period a report covers.

use fleet::governance::grants::TEAM_LABEL;
use fleet::usage::counts::KEPT_MS;
use primitives::selector::{Selector, Term};
use serde::{Deserialize, Serialize};
use state::leaks::buckets::Bucket;
use state::leaks::rows::ANY;

/// How far a caller's clock can be ahead.
const SKEW_MS: u64 = 60_000;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Request {
    pub selector: Option<Selector>,
    /// Empty for all.
    pub family: String,
    /// Before the end of the period. 0 for an hour.
    pub period_ms: u64,
    /// Replaces `period_ms`, unless it is 0.
    pub since_ms: u64,
    /// 0 for now.
    pub until_ms: u64,
    /// The caller gave no end, so the verdict ends where the counts do.
    pub ends_now: bool,
    /// It is for a certificate, which also needs the roster's names of each incident.
    pub is_signed: bool,
    /// The version that is asked about is about to become stable.
    #[serde(skip)]
    pub is_completing: bool,
    /// The number of agents to list.
    pub limit: usize,
    pub list_clean: bool,
    pub history: bool,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPeriod {
    #[error("the period ends before it begins: give a start that is earlier than its end")]
    Reversed,
    #[error("the period begins in the future: give an earlier start; times are in UTC")]
    FutureStart,
    #[error("the period ends in the future: leave its end out to read up to now; times are in UTC")]
    FutureEnd,
    #[error(
        "a selector can only read the last hour, because older counts are stored by family and team: choose a family, or select by `label:team`"
    )]
    Selector,
}

/// In Unix seconds, widened to whole buckets.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Period {
    pub from_s: u64,
    pub to_s: u64,
    /// It ends now.
    pub is_open: bool,
}

impl Period {
    /// The end for a read. An open period has none, since a partition's clock can be ahead.
    pub fn end_s(self) -> u64 {
        if self.is_open { u64::MAX } else { self.to_s }
    }

    pub fn seconds(self) -> u64 {
        self.to_s - self.from_s
    }
}

fn is_team(term: &Term) -> bool {
    term.labels_only() && term.key() == TEAM_LABEL
}

impl Request {
    fn times_ms(&self, now_ms: u64) -> [u64; 2] {
        let or = |given, default| if given == 0 { default } else { given };
        let until_ms = or(self.until_ms, now_ms);
        [
            or(
                self.since_ms,
                until_ms.saturating_sub(or(self.period_ms, KEPT_MS)),
            ),
            until_ms,
        ]
    }

    /// From the start of the period until now.
    pub(super) fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.times_ms(now_ms)[0])
    }

    /// Whether its period is the last hour, or less.
    fn is_last_hour(&self) -> bool {
        self.since_ms == 0 && (self.until_ms == 0 || self.ends_now) && self.period_ms <= KEPT_MS
    }

    /// Whether it asks about the present. A certificate never does, because a new exception must not clear its leaks.
    pub fn is_recent(&self) -> bool {
        self.until_ms == 0 && self.is_last_hour()
    }

    pub fn check(&self, now_ms: u64) -> Result<(), InvalidPeriod> {
        match self.times_ms(now_ms) {
            [since_ms, _] if since_ms >= now_ms => Err(InvalidPeriod::FutureStart),
            [since_ms, until_ms] if since_ms >= until_ms => Err(InvalidPeriod::Reversed),
            [_, until_ms] if until_ms > now_ms + SKEW_MS => Err(InvalidPeriod::FutureEnd),
            _ if self.selects_agents() && (self.until_ms != 0 || self.age_ms(now_ms) > KEPT_MS) => {
                Err(InvalidPeriod::Selector)
            }
            _ => Ok(()),
        }
    }

    /// The last hour begins no earlier than the overlay did, in a report and in its certificate.
    pub(super) fn period(&self, now_ms: u64, overlay_ms: u64) -> Period {
        let ([since_ms, until_ms], now_s) = (self.times_ms(now_ms), now_ms / 1000);
        let to_s = Bucket::finest(until_ms.min(now_ms).saturating_sub(1) / 1000, now_s).end_s();
        let earliest_s = if self.is_last_hour() {
            overlay_ms / 1000
        } else {
            0
        };
        let from_s = Bucket::finest(since_ms / 1000, now_s)
            .start_s
            .max(earliest_s);
        Period {
            from_s: from_s.min(to_s - 1),
            to_s,
            is_open: self.until_ms == 0,
        }
    }

    /// Whether its selector tests more than stored rows know about their agents.
    pub(super) fn selects_agents(&self) -> bool {
        !self.selector.iter().flat_map(Selector::terms).all(is_team)
    }

    /// Whether it covers agents of this family and team, either of which can be [`ANY`].
    pub(super) fn covers(&self, family: &str, team: &str, is_gap: bool) -> bool {
        let mut terms = self
            .selector
            .iter()
            .flat_map(Selector::terms)
            .filter(|it| is_team(it));
        (self.family.is_empty() || self.family == family || family == ANY)
            && (is_gap && team == ANY
                || terms.all(|it| it.holds(Some(team).filter(|it| !it.is_empty()))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;
    const NOW: u64 = 20_000 * DAY + 1_500;

    fn between(since_ms: u64, until_ms: u64) -> Request {
        Request {
            since_ms,
            until_ms,
            ..Request::default()
        }
    }

    #[test]
    fn impossible_periods_are_refused() {
        assert_eq!(
            between(NOW - DAY, NOW - 2 * DAY).check(NOW),
            Err(InvalidPeriod::Reversed)
        );
        assert_eq!(
            between(NOW + 1, 0).check(NOW),
            Err(InvalidPeriod::FutureStart)
        );
        assert_eq!(
            between(1, u64::MAX).check(NOW),
            Err(InvalidPeriod::FutureEnd)
        );
        let selecting = |text| {
            Request {
                selector: Selector::parse(text).ok(),
                ..between(1, 0)
            }
            .check(NOW)
        };
        assert_eq!(
            ["label:team = a", "team = a"].map(selecting),
            [Ok(()), Err(InvalidPeriod::Selector)]
        );
    }

    #[test]
    fn a_certificate_begins_where_its_report_does() {
        let overlay_ms = NOW - 700_000;
        let start = |request: &Request| request.period(NOW, overlay_ms).from_s;
        for (period_ms, from_s) in [(KEPT_MS, overlay_ms / 1000), (DAY, 19_999 * 86_400)] {
            let report = Request {
                period_ms,
                ..Request::default()
            };
            let signed = Request {
                until_ms: NOW,
                ends_now: true,
                ..report.clone()
            };
            assert_eq!([start(&report), start(&signed)], [from_s; 2]);
            assert!(!signed.is_recent());
        }
        assert_eq!(start(&between(0, NOW)), 20_000 * 86_400 - 3_600);
    }

    #[test]
    fn a_period_is_widened_to_hours_for_a_month_and_to_days_after_that() {
        let period = between(NOW - 90 * DAY + DAY / 2, NOW - 30 * DAY).period(NOW, 0);
        assert_eq!(
            [period.from_s, period.to_s],
            [19_910 * 86_400, 19_970 * 86_400 + 3_600]
        );
        assert_eq!(
            between(19_000 * DAY, 19_001 * DAY).period(NOW, 0).seconds(),
            86_400
        );
    }
}
