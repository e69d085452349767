//! The result of the rules, and what it means for an agent's time and status.

use otelconfig::gaps::Cause;
use otelconfig::sensitive::gap::Gap;
use otelconfig::sensitive::status::Status;

use super::{Grade, Lapse, Masking, Protection};

/// How an agent's effective config stands to a rule. The texts are for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    NoCollector,
    NotSelected,
    /// The rule concerns none of its pipelines.
    ExportsNothing,
    Follows,
    Unknown(String),
    Lacks(Cause, String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    pub standing: Standing,
    pub masking: Masking,
    /// The index of the exception that covers the agent.
    pub exception: Option<usize>,
}

/// An overlay's counter that sees everything which an agent exports.
#[derive(Clone, Copy, Debug)]
pub struct Counter {
    pub id: u32,
    pub masks: bool,
    /// It finds less than the newest version.
    pub is_older: bool,
}

/// How an agent's time is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    /// It is about to report its first config.
    Undecided,
    /// It exports nothing.
    Exempt,
    /// Its counts decide.
    Counter(u32),
    Lacking(Lapse),
}

impl Standing {
    /// Its cause and detail, as compliance and previews list it.
    pub fn gap(&self) -> Option<(Cause, &str)> {
        match self {
            Standing::Unknown(detail) => Some((Cause::UnknownConfig, detail)),
            Standing::Lacks(cause, detail) => Some((*cause, detail)),
            _ => None,
        }
    }
}

impl Judgement {
    /// Whether it lacks masking that is due, and has no exception.
    pub fn violates_masking(&self) -> bool {
        matches!(self.standing, Standing::Lacks(..))
            && self.masking == Masking::Due
            && self.exception.is_none()
    }

    /// With `masks_patterns`, some processor masks the overlay's patterns on every path. `unwatched` is the cause of a gap
    /// that has no better one.
    pub fn setup(&self, counter: Option<Counter>, masks_patterns: bool, unwatched: Gap) -> Setup {
        let is_older = counter.is_some_and(|it| it.is_older);
        let grade = match (&self.standing, counter) {
            (Standing::NoCollector | Standing::ExportsNothing, _) => return Setup::Exempt,
            (Standing::Follows | Standing::NotSelected, Some(it)) if !is_older => {
                return Setup::Counter(it.id);
            }
            (Standing::NotSelected, _) => {
                return Setup::Lacking(Grade::Apart.because(Gap::NotSelected));
            }
            (_, Some(it)) if !is_older && !it.masks && self.masking == Masking::NotDue => {
                return Setup::Counter(it.id);
            }
            _ if self.masking == Masking::NotDue => Grade::BeforeMasking,
            (Standing::Follows, Some(_)) => Grade::Updating,
            (Standing::Follows | Standing::Unknown(_), _) => Grade::Unknown,
            (Standing::Lacks(Cause::LocalPipeline | Cause::Drifted, _), _) => Grade::Exposed,
            // It has another version, such as one that was rendered earlier. Its rules may or may not be weaker.
            (Standing::Lacks(..), _) if masks_patterns && !is_older => Grade::Unknown,
            (Standing::Lacks(..), _) => Grade::Exposed,
        };
        Setup::Lacking(grade.because(if is_older {
            Gap::OlderVersion
        } else {
            unwatched
        }))
    }
}

impl Setup {
    pub fn grade(self) -> Option<Grade> {
        match self {
            Setup::Lacking(lapse) => Some(lapse.grade),
            _ => None,
        }
    }

    /// The present verdict on an agent: by its config first, and then by its counts. `masks` is about its counter.
    pub fn protection(self, status: Status, masks: bool) -> Protection {
        match status {
            Status::Excepted => Protection::Exempt,
            _ if status.is_violation() || self.grade() == Some(Grade::Exposed) => {
                Protection::Exposed
            }
            Status::Uncounted | Status::Blind => Protection::Unknown,
            _ if masks => Protection::Protected,
            _ => Protection::Counted,
        }
    }
}
