//! The verdict on one agent, by its config.

use otelconfig::add::sensitive::gap::Gap;
use otelconfig::judge::gaps::Cause;

use super::{Compliance, Protection};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgentVerdict {
    pub protection: Protection,
    /// Why its records are not counted. `None` if they are.
    pub gap: Option<Gap>,
}

/// An overlay's counter that sees everything which an agent exports.
#[derive(Clone, Copy, Debug)]
pub struct Counter {
    pub masks: bool,
    /// It finds less than the newest version.
    pub is_older: bool,
}

/// What a config has of an overlay with `spec.sensitive`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Masking {
    /// The overlay masks, and has reached the agent's family.
    pub is_due: bool,
    pub counter: Option<Counter>,
    /// Every path masks patterns with the overlay's names, and no counter shows that their rules are weaker.
    pub has_patterns: bool,
    /// It is from a version that masks all that the stable one does.
    pub is_sufficient: bool,
}

impl AgentVerdict {
    /// `None` if the agent exports nothing. `gap` is the cause of a gap that has no better one.
    pub fn of(compliance: &Compliance, masking: Masking, gap: Gap) -> Option<Self> {
        use Protection::{BeforeMasking, Exposed, Protected, Unknown};

        let is_older = masking.counter.is_some_and(|it| it.is_older);
        let current = masking.counter.filter(|it| !it.is_older);
        let counted = |counter: Counter| AgentVerdict {
            protection: if counter.masks {
                Protected
            } else {
                BeforeMasking
            },
            gap: None,
        };
        let gap = if is_older { Gap::OlderVersion } else { gap };

        Some(match (compliance, current) {
            (Compliance::NoCollector | Compliance::ExportsNothing, _) => return None,
            (Compliance::Follows | Compliance::NotSelected, Some(it)) => counted(it),
            (Compliance::NotSelected, _) => Protection::OutOfScope.because(Gap::NotSelected),
            (_, Some(it)) if !it.masks && !masking.is_due => counted(it),
            _ if !masking.is_due => BeforeMasking.because(gap),
            (Compliance::Follows, _) if is_older => Protection::Updating.because(gap),
            (Compliance::Follows, _) => Protected.because(Gap::NoCounts),
            (Compliance::Unknown(_), _) => Unknown.because(gap),
            (Compliance::Lacks(Cause::LocalPipeline | Cause::Drifted, _), _) => {
                Exposed.because(gap)
            }
            (Compliance::Lacks(..), _) if is_older || !masking.has_patterns => Exposed.because(gap),
            // No delivery shows whether its settings have been edited.
            (Compliance::Lacks(Cause::ReportOnly | Cause::Unassigned, _), Some(_)) => {
                Unknown.because(gap)
            }
            (Compliance::Lacks(..), _) if masking.is_sufficient => Protected.because(Gap::NoCounts),
            // It has another version, whose rules may or may not be weaker.
            (Compliance::Lacks(..), _) => Unknown.because(gap),
        })
    }

    /// For a lost agent that had this verdict. `None` if nothing is claimed about it, or its config masks.
    pub fn while_silent(self) -> Option<Self> {
        match self.protection {
            Protection::Protected | Protection::OutOfScope => None,
            Protection::Exposed => Some(Protection::Unknown.because(Gap::Silent)),
            other => Some(other.because(Gap::Silent)),
        }
    }
}
