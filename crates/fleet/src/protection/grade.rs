//! What a gap in an agent's time means for the verdict.

use otelconfig::sensitive::gap::Gap;

use super::Protection;

/// From best to worst.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Grade {
    /// It does not change the verdict.
    Apart,
    /// The agent's family did not have masking yet.
    BeforeMasking,
    /// The agent masked, and a version that finds more was on its way.
    Updating,
    /// Unknown, and short enough for a tolerance.
    Brief,
    Unknown,
    Exposed,
}

/// A grade is stored as its index here. Releases before 0.5.0 stored 0 in every gap.
const STORED: [Grade; 6] = [
    Grade::Unknown,
    Grade::Brief,
    Grade::Exposed,
    Grade::BeforeMasking,
    Grade::Updating,
    Grade::Apart,
];

/// The cause and the grade of a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lapse {
    pub gap: Gap,
    pub grade: Grade,
}

impl Grade {
    pub fn because(self, gap: Gap) -> Lapse {
        Lapse { gap, grade: self }
    }

    pub fn number(self) -> u32 {
        STORED.iter().take_while(|it| **it != self).count() as u32
    }

    /// A grade of a newer release is unknown.
    pub fn of_number(number: u32) -> Self {
        STORED
            .get(number as usize)
            .copied()
            .unwrap_or(Grade::Unknown)
    }

    /// Of a stored gap. Some causes have only one grade, also in evidence that has none.
    pub fn of_stored(cause: u32, number: u32) -> Self {
        match cause {
            _ if cause == Gap::Excepted as u32 || cause == Gap::NotSelected as u32 => Grade::Apart,
            _ if cause == Gap::NotRecorded as u32 => Grade::BeforeMasking,
            _ => Grade::of_number(number),
        }
    }

    pub fn protection(self) -> Protection {
        match self {
            Grade::Apart | Grade::BeforeMasking | Grade::Updating => Protection::Exempt,
            Grade::Brief | Grade::Unknown => Protection::Unknown,
            Grade::Exposed => Protection::Exposed,
        }
    }
}
