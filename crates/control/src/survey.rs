//! Judges the agents' effective configs by policies and overlays, for previews, compliance reports and certificates.
//!
//! The control leader describes the rules and the families' configs in a [`scope::Scope`]. Each partition then reads every
//! distinct effective config once, and judges its agents in one pass.

mod compliance;
mod groups;
mod reach;
pub(crate) mod scope;
pub(crate) mod starts;
pub(crate) mod verdicts;
pub mod vocabulary;

pub use compliance::{Report, Request, UnknownRule, Violator, compliance};
pub(crate) use compliance::{accepted_versions, gaps_in};
pub use groups::{Group, GroupKey, Groups, gap_cause};
pub use reach::{FamilyReach, Reach, preview};

/// Names and component IDs come from agents, so every text in a reply is cut to this length.
const TEXT_BYTES_MAX: usize = 253;

pub(crate) fn short(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}
