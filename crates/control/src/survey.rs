//! Judges the agents' effective configs by policies and overlays, for previews, compliance reports and certificates.
//!
//! The control leader describes the rules and the families' configs in a [`scope::Scope`]. Each partition then reads every
//! distinct effective config once, and judges its agents in one pass.

pub mod claims;
pub mod drift;
mod groups;
pub mod holders;
mod reach;
pub mod restart_risks;
pub(crate) mod restartable;
pub(crate) mod scope;
pub(crate) mod starts;
pub(crate) mod successors;
pub mod upgrades;
pub(crate) mod verdicts;
pub mod vocabulary;
pub(crate) mod withheld;

pub use groups::{Group, GroupKey, Groups, gap_cause};
pub use reach::{FamilyReach, Reach, preview};

/// Names and component IDs come from agents, so every text in a reply is cut to this length.
const TEXT_BYTES_MAX: usize = 253;

pub(crate) fn short(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}
