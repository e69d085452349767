//! Freezes: windows in which no wave starts. A wave that runs soaks on; rollbacks and urgent plans pass.

use std::ops::Range;

use crate::reasons::Waiting;

/// A freeze ends within a year. A weekly one starts within a year, and need not end.
pub const LIFE_MS_MAX: u64 = 366 * 24 * 3_600_000;

/// The `until_ms` of a weekly freeze without an end: the year 9000, which every client can print.
pub const NO_END_MS: u64 = 221_845_392_000_000;

/// A window, in wall time: it is for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Freeze {
    /// Name.
    pub name: String,
    /// Why.
    pub reason: String,
    /// First millisecond.
    pub from_ms: u64,
    /// First millisecond after it.
    pub until_ms: u64,
    /// Families it is about; empty: all.
    pub families: Vec<String>,
    /// If it recurs: its current or next weekly window, which `from_ms` and `until_ms` may cut short.
    pub weekly: Option<Range<u64>>,
}

/// Why a freeze is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It has no length.
    #[error("freeze {name} ends before it begins: set an end time after the start time")]
    Empty {
        /// Name.
        name: String,
    },
    /// It is over.
    #[error("freeze {name} ends in the past: set an end time in the future")]
    Past {
        /// Name.
        name: String,
    },
    /// It would hold until everybody has forgotten it.
    #[error(
        "freeze {name} ends in more than a year: set an end time within a year, and extend the freeze later"
    )]
    TooLong {
        /// Name.
        name: String,
    },
    /// A weekly freeze that would not hold in the foreseeable future.
    #[error(
        "freeze {name} has no weekly window before its end or within a year: check its start and end times"
    )]
    NoWindow {
        /// Name.
        name: String,
    },
    /// The start or the end of a weekly window.
    #[error(
        "`{0}` is not a time of the week: write a day and a 24-hour time, such as `Fri 16:00`. For the same hours on several days, set one freeze for each day"
    )]
    Time(String),
    /// That of a weekly window.
    #[error("`{0}` is not a known time zone: use an IANA name, such as Europe/Berlin or UTC")]
    TimeZone(String),
    /// It could mean no time or the whole week.
    #[error("the weekly window starts and ends at {0}: give it another end")]
    EmptyWindow(String),
    /// Nobody will know why.
    #[error("freeze {name} has no reason: pass --reason, which blocked rollouts display")]
    NoReason {
        /// Name.
        name: String,
    },
}

impl Freeze {
    /// Can it be set at this time?
    pub fn check(&self, now_ms: u64) -> Result<(), Error> {
        let name = self.name.clone();
        if self.until_ms <= self.from_ms {
            return Err(Error::Empty { name });
        }
        if self.until_ms <= now_ms {
            return Err(Error::Past { name });
        }
        if self.weekly.is_none() && self.until_ms - now_ms > LIFE_MS_MAX {
            return Err(Error::TooLong { name });
        }
        let next = self.window(now_ms);
        if next.is_none_or(|next| next.start.saturating_sub(now_ms) > LIFE_MS_MAX) {
            return Err(Error::NoWindow { name });
        }
        match self.reason.trim().is_empty() {
            true => Err(Error::NoReason { name }),
            false => Ok(()),
        }
    }

    /// Its current or next window. `None` if the last one is over.
    pub fn window(&self, now_ms: u64) -> Option<Range<u64>> {
        let Range { start, end } = self.weekly.clone().unwrap_or(0..u64::MAX);
        let window = start.max(self.from_ms)..end.min(self.until_ms);
        (!window.is_empty() && now_ms < window.end).then_some(window)
    }

    /// Whether it holds for any family.
    pub fn is_active(&self, now_ms: u64) -> bool {
        self.window(now_ms).is_some_and(|it| it.contains(&now_ms))
    }

    pub fn holds(&self, family: &str, now_ms: u64) -> bool {
        let about = self.families.is_empty() || self.families.iter().any(|name| name == family);
        about && self.is_active(now_ms)
    }

    /// When the window that holds now ends.
    fn ends_ms(&self, now_ms: u64) -> u64 {
        self.window(now_ms).map_or(now_ms, |it| it.end)
    }
}

/// Of the freezes that keep a change to this family's agents from taking effect now, the one that ends last.
///
/// A takeover also waits for the freezes of the families that it `takes_from`. So does a change that `returns` the family
/// to an earlier revision, unless the freeze is one that it passes for its own family.
pub fn blocks(
    freezes: &[Freeze],
    (family, takes_from): (&str, &[String]),
    returns: bool,
    now_ms: u64,
) -> Option<Waiting> {
    let holding = freezes.iter().filter_map(|freeze| {
        if freeze.holds(family, now_ms) {
            return (!returns).then_some((freeze, None));
        }
        let owner = takes_from.iter().find(|from| freeze.holds(from, now_ms))?;
        Some((freeze, Some(owner)))
    });
    let (last, owner) = holding.max_by_key(|(freeze, _)| freeze.ends_ms(now_ms))?;
    Some(Waiting::Freeze {
        name: last.name.clone(),
        detail: last.reason.clone(),
        family: owner.cloned().unwrap_or_default(),
        until_ms: last.ends_ms(now_ms),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn freeze() -> Freeze {
        Freeze {
            name: "black-friday".into(),
            reason: "sales".into(),
            from_ms: 1_000,
            until_ms: 61_000,
            families: vec!["web".into()],
            weekly: None,
        }
    }

    fn blocked_on(family: &str) -> Option<Waiting> {
        Some(Waiting::Freeze {
            name: "black-friday".into(),
            detail: "sales".into(),
            family: family.into(),
            until_ms: 61_000,
        })
    }

    #[test]
    fn a_freeze_holds_its_families_for_its_time() {
        let freezes = [freeze()];
        let said = blocked_on("");
        assert_eq!(blocks(&freezes, ("web", &[]), false, 1_000), said);
        assert_eq!(blocks(&freezes, ("web", &[]), false, 61_000), None);
        assert_eq!(blocks(&freezes, ("db", &[]), false, 1_000), None);
    }

    #[test]
    fn a_takeover_waits_for_the_freeze_of_the_old_owner_even_if_it_returns() {
        let (freezes, from) = ([freeze()], ["web".to_owned()]);
        let blocked = |returns| blocks(&freezes, ("db", &from), returns, 1_000);
        assert_eq!(blocked(false), blocked_on("web"));
        assert_eq!(blocked(true), blocked_on("web"));
    }

    #[test]
    fn a_freeze_ends_within_a_year() {
        let forever = Freeze {
            until_ms: u64::MAX,
            ..freeze()
        };
        assert_eq!(
            forever.check(0).unwrap_err().to_string(),
            "freeze black-friday ends in more than a year: set an end time within a year, and extend the freeze later"
        );
    }

    #[test]
    fn a_return_passes_the_freezes_of_its_family() {
        let freezes = [Freeze {
            families: vec![],
            ..freeze()
        }];
        assert!(blocks(&freezes, ("db", &[]), false, 2_000).is_some());
        assert_eq!(blocks(&freezes, ("db", &[]), true, 2_000), None);
    }

    #[test]
    fn a_freeze_has_a_length_a_future_and_a_reason() {
        assert_eq!(freeze().check(0), Ok(()));
        let said = |freeze: Freeze, now| freeze.check(now).unwrap_err().to_string();
        let empty = Freeze {
            until_ms: 1_000,
            ..freeze()
        };
        assert_eq!(
            said(empty, 0),
            "freeze black-friday ends before it begins: set an end time after the start time"
        );
        assert_eq!(
            said(freeze(), 90_000),
            "freeze black-friday ends in the past: set an end time in the future"
        );
        let mute = Freeze {
            reason: " ".into(),
            ..freeze()
        };
        assert_eq!(
            said(mute, 0),
            "freeze black-friday has no reason: pass --reason, which blocked rollouts display"
        );
    }

    #[test]
    fn a_weekly_freeze_blocks_until_the_end_of_its_window() {
        const DAY: u64 = 24 * 3_600_000;
        let weekend = |from_ms, until_ms| Freeze {
            from_ms,
            until_ms,
            weekly: Some(2 * DAY..4 * DAY),
            ..freeze()
        };
        let until = |freeze: Freeze, now| match blocks(&[freeze], ("web", &[]), false, now)? {
            Waiting::Freeze { until_ms, .. } => Some(until_ms),
            other => panic!("{other}"),
        };
        assert_eq!(weekend(0, NO_END_MS).check(0), Ok(()));
        for (day, end) in [(1, None), (2, Some(4)), (4, None)] {
            assert_eq!(
                until(weekend(0, NO_END_MS), day * DAY),
                end.map(|day| day * DAY)
            );
        }
        assert_eq!(until(weekend(0, 3 * DAY), 2 * DAY), Some(3 * DAY));
        assert_eq!(
            weekend(3 * DAY, NO_END_MS).window(0),
            Some(3 * DAY..4 * DAY)
        );
        for never in [
            weekend(0, DAY),
            Freeze {
                weekly: Some(400 * DAY..401 * DAY),
                ..weekend(0, NO_END_MS)
            },
        ] {
            assert!(matches!(never.check(0), Err(Error::NoWindow { .. })));
        }
    }
}
