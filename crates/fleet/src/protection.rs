//! Is an agent protected, exposed or unknown?
//!
//! [`judge`] gives the [`Compliance`] of an agent's effective config, for overlays and policies alike. Under a masking overlay,
//! that decides the [`AgentVerdict`]. A counted match can overturn it, and missing counts cannot. [`period`] sums the agents'
//! time into the verdict of a report or a certificate, and [`incident`] groups the time that was not protected.

pub mod incident;
pub mod period;
pub mod roster;
mod rules;
#[cfg(test)]
mod tests;
mod verdict;
pub mod workload;

use otelconfig::add::sensitive::gap::Gap;
use serde::{Deserialize, Serialize};

pub use rules::{Agent, Agreement, Compliance, Sent, foresee, has_counter, judge};
pub use verdict::{AgentVerdict, Counter, Masking};

/// The verdict on some time, from worst to best. Reports show it as [`Protection::stated`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Protection {
    /// A match left, or the config could export unmasked records.
    Exposed,
    /// Muster cannot tell which config ran.
    #[default]
    Unknown,
    /// Unknown, and short enough for a tolerance.
    #[serde(rename = "Brief")]
    BrieflyUnknown,
    /// The overlay only counts.
    Counted,
    /// Stated apart, for one of the next three reasons.
    Exempt,
    /// The agent masked, and a version that finds more was on its way.
    Updating,
    /// The agent's family did not have masking yet.
    BeforeMasking,
    /// The agent had an accepted exception, or was not selected.
    #[serde(rename = "Apart")]
    OutOfScope,
    /// Every selected path was masked or nothing exported, and no match was counted.
    Protected,
}

/// A gap's verdict is stored as its index here. Releases before 0.5.0 stored 0 in every gap.
const STORED: [Protection; 7] = [
    Protection::Unknown,
    Protection::BrieflyUnknown,
    Protection::Exposed,
    Protection::BeforeMasking,
    Protection::Updating,
    Protection::OutOfScope,
    Protection::Protected,
];

impl Protection {
    /// One of the five verdicts of the manual.
    #[must_use]
    pub fn stated(self) -> Protection {
        match self {
            Self::BrieflyUnknown => Self::Unknown,
            Self::Updating | Self::BeforeMasking | Self::OutOfScope => Self::Exempt,
            other => other,
        }
    }

    pub fn is_incident(self) -> bool {
        matches!(self.stated(), Self::Exposed | Self::Unknown)
    }

    pub fn because(self, gap: Gap) -> AgentVerdict {
        AgentVerdict {
            protection: self,
            gap: Some(gap),
        }
    }

    pub fn number(self) -> u32 {
        STORED.iter().position(|it| *it == self).unwrap_or(0) as u32
    }

    /// A number of a newer release is unknown.
    pub fn of_number(number: u32) -> Self {
        STORED.get(number as usize).copied().unwrap_or_default()
    }

    /// Of a stored gap. Some causes have only one verdict, also in evidence that has none.
    pub fn of_stored(cause: u32, number: u32) -> Self {
        match Gap::of_number(cause) {
            Some(Gap::Excepted | Gap::NotSelected) => Self::OutOfScope,
            Some(Gap::NotRecorded) => Self::BeforeMasking,
            Some(Gap::Pending) => Self::Protected,
            _ => Self::of_number(number),
        }
    }
}
