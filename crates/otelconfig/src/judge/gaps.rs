//! Why an agent does not follow an overlay or a policy. [`Demand`] decides whether it does.

mod demand;
mod lost;
mod settings;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use demand::{Demand, OverlayVersion, Verdict};
pub use settings::added_settings;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cause {
    /// No active family manages it.
    Unassigned,
    Pinned,
    /// Its family does not have the overlay's stable version.
    Skipped,
    /// Its family's own config breaks the rule.
    FamilyConfig,
    MissingComponent,
    NotApplied,
    /// It reports its family's config as applied, but runs other settings.
    Drifted,
    LocalPipeline,
    UnknownConfig,
    /// Its config has the overlay, but its collector has exported a match.
    Leaking,
    /// It accepts no remote config.
    ReportOnly,
}

/// What to do about an agent that accepts no remote config.
pub const REPORT_ONLY: &str = "it only reports: put a Supervisor with `accepts_remote_config` in front of it (`muster supervisor-config --for helm|operator|systemd|windows`), or change its config where it is deployed (`muster overlays render`)";

/// An agent's relation to the config that its family has for it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    pub is_report_only: bool,
    pub is_assigned: bool,
    pub is_pinned: bool,
    pub lacks_components: bool,
    /// It reports that config as applied.
    pub has_applied: bool,
    /// Its effective config contradicts the one that it was sent.
    pub has_drifted: bool,
    /// [`Cause::Skipped`] or [`Cause::FamilyConfig`] if that config is itself at fault.
    pub family_fault: Option<Cause>,
}

/// The cause of a gap in an agent's effective config. Of several, it is the one to fix first: a change to the family
/// does not reach a pinned agent, and a host is worth a visit only once it has applied a config that complies.
pub fn cause(agent: Situation) -> Cause {
    match agent {
        Situation {
            is_report_only: true,
            ..
        } => Cause::ReportOnly,
        Situation {
            is_assigned: false, ..
        } => Cause::Unassigned,
        Situation {
            is_pinned: true,
            has_applied: false,
            ..
        } => Cause::Pinned,
        Situation {
            family_fault: Some(fault),
            ..
        } => fault,
        Situation {
            has_applied: false,
            lacks_components: true,
            ..
        } => Cause::MissingComponent,
        Situation {
            has_applied: false, ..
        } => Cause::NotApplied,
        Situation {
            has_drifted: true, ..
        } => Cause::Drifted,
        _ => Cause::LocalPipeline,
    }
}

impl Cause {
    /// Certificates and webhooks carry these names, so they must not change.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Unassigned => "unassigned",
            Cause::Pinned => "pinned",
            Cause::Skipped => "skipped",
            Cause::FamilyConfig => "family config",
            Cause::MissingComponent => "missing component",
            Cause::NotApplied => "not applied",
            Cause::Drifted => "drifted",
            Cause::LocalPipeline => "local pipeline",
            Cause::UnknownConfig => "unknown config",
            Cause::Leaking => "leaking",
            Cause::ReportOnly => "report only",
        }
    }
}
