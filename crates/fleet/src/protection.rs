//! Is an agent protected, exposed or unknown?
//!
//! [`judge`] decides from an agent's effective config, for overlays and policies alike. Its [`Judgement`] gives each feature
//! its answer. [`period`] sums the agents' time into the verdict of a report or a certificate.

mod grade;
mod judgement;
pub mod period;
mod rules;
#[cfg(test)]
mod tests;

pub use grade::{Grade, Lapse};
pub use judgement::{Counter, Judgement, Setup, Standing};
pub use rules::{Agent, Agreement, Masking, Sent, foresee, has_counter, judge};

/// From worst to best.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
pub enum Protection {
    /// A match left, or a selected pipeline could export without masking.
    Exposed,
    /// Muster cannot tell what ran, or counts are missing.
    #[default]
    Unknown,
    /// The overlay only counts.
    Counted,
    /// Stated apart: an accepted exception, an unselected family, or the time before a family had the rule.
    Exempt,
    /// Every selected path was masked and counted with no match, or nothing exported.
    Protected,
}
