//! What the counts of one agent show.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// From worst to best.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, IntoStaticStr,
)]
#[strum(serialize_all = "lowercase")]
pub enum Status {
    /// Its collector has exported a match that should have been masked.
    Leaking,
    /// As `Leaking`, but the collector has restarted or left since.
    Leaked,
    /// It has matches that the overlay only counts.
    Matched,
    /// It exports records that are not counted.
    Uncounted,
    /// Its counts do not reach Muster.
    Blind,
    /// Its first counts are not due yet.
    Waiting,
    /// No record was examined.
    Idle,
    /// It would be a violation or not verified, but an exception covers it.
    Excepted,
    /// Records were examined, and none matched.
    Clean,
}

/// Whether the own metrics of an agent's present config arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reporting {
    /// With whether its exporters sent records in the latest interval.
    Yes {
        has_exported: bool,
    },
    NotYet,
    No,
}

/// What is known about an agent for one period.
#[derive(Clone, Copy, Debug)]
pub struct Evidence {
    /// Its effective config counts every pipeline that exports.
    pub is_counted: bool,
    pub is_sampled: bool,
    pub reporting: Reporting,
    pub examined: u64,
    pub matched: u64,
    /// Records that are not among the examined ones, because they have bytes that the engine cannot search.
    pub unreadable: u64,
    /// Its queues hold earlier records that may be unmasked.
    pub has_backlog: bool,
}

impl Status {
    pub const ALL: [Status; 9] = [
        Status::Leaking,
        Status::Leaked,
        Status::Matched,
        Status::Uncounted,
        Status::Blind,
        Status::Waiting,
        Status::Idle,
        Status::Excepted,
        Status::Clean,
    ];

    /// Of an agent without a violation or an exception.
    pub fn of(agent: Evidence) -> Status {
        match agent.reporting {
            _ if !agent.is_counted => Status::Uncounted,
            _ if agent.matched > 0 => Status::Matched,
            _ if agent.unreadable > 0 || agent.has_backlog => Status::Uncounted,
            Reporting::No => Status::Blind,
            Reporting::NotYet => Status::Waiting,
            _ if agent.examined > 0 => Status::Clean,
            // A view can drop the counters from the own metrics.
            Reporting::Yes { has_exported: true } if !agent.is_sampled => Status::Uncounted,
            Reporting::Yes { .. } => Status::Idle,
        }
    }

    pub fn is_violation(self) -> bool {
        matches!(self, Status::Leaking | Status::Leaked)
    }

    pub fn is_unverified(self) -> bool {
        (Status::Uncounted..=Status::Idle).contains(&self)
    }

    /// Certificates and metrics carry these names, so they must not change.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(change: fn(&mut Evidence)) -> &'static str {
        let mut agent = Evidence {
            is_counted: true,
            is_sampled: false,
            reporting: Reporting::Yes { has_exported: true },
            examined: 100,
            matched: 0,
            unreadable: 0,
            has_backlog: false,
        };
        change(&mut agent);
        Status::of(agent).name()
    }

    #[test]
    fn only_examined_records_of_a_whole_and_current_counter_are_clean() {
        assert_eq!(status(|_| {}), "clean");
        assert_eq!(status(|it| it.is_counted = false), "uncounted");
        assert_eq!(status(|it| it.reporting = Reporting::No), "blind");
        assert_eq!(status(|it| it.reporting = Reporting::NotYet), "waiting");
        assert_eq!(status(|it| it.examined = 0), "uncounted");
        assert_eq!(status(|it| it.has_backlog = true), "uncounted");
        assert_eq!(status(|it| it.matched = 1), "matched");
        assert_eq!(status(|it| it.unreadable = 1), "uncounted");
        assert_eq!(
            status(|it| (it.examined, it.is_sampled) = (0, true)),
            "idle"
        );
    }
}
