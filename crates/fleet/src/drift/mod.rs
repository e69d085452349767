//! Drift: what an agent runs is not what it should run, in one of five ways. Reported, never healed silently.

use std::fmt;

use crate::desired_state::RevisionNumber;
use crate::offer::{Reported, State};
use crate::versions::Violation;
use itertools::Itertools;
use otelconfig::judge::consistency::{Content, Difference};
use primitives::digest::Digest;

/// How many previously applied hashes a record keeps.
pub const EARLIER_MAX: usize = 8;

/// A [`Drift`] without its details. [`DriftKind::name`] is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum DriftKind {
    Content,
    Assignment,
    Version,
    Identity,
    Fallback,
    /// The name of a kind that a node of a newer release has sent.
    #[strum(transparent)]
    Other(&'static str),
}

impl DriftKind {
    /// In the order in which they are shown.
    pub const ALL: [DriftKind; 5] = [
        Self::Content,
        Self::Assignment,
        Self::Version,
        Self::Identity,
        Self::Fallback,
    ];

    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn named(name: &'static str) -> Self {
        let known = Self::ALL.into_iter().find(|it| it.name() == name);
        known.unwrap_or(Self::Other(name))
    }
}

/// One way in which an agent is not what it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Drift {
    /// Its effective config is not what was delivered; no difference: which keys differ is not known.
    Content(Vec<Difference>),
    /// It runs an older revision than its family's.
    Assignment {
        /// The one that it runs; none: of no revision that is known.
        runs: Option<RevisionNumber>,
        /// The one that it should run.
        should: RevisionNumber,
    },
    /// Its collector is outside of the family's version policy.
    Version(Violation),
    /// Two agents speak with its uid, or it came back from a snapshot.
    Identity(Identity),
    /// It runs its last good config, since the newer one failed.
    Fallback {
        /// What failed.
        failed: Digest,
        /// What it runs; none: it does not say.
        runs: Option<Digest>,
    },
}

/// What is wrong with who it says it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    /// Two agents, one uid.
    Duplicate,
    /// It speaks of a past that was over: a snapshot was put back.
    Reverted {
        /// What it says it runs, as it did before.
        runs: Digest,
        /// What it had applied since.
        applied: Digest,
    },
}

/// Was the agent's machine put back to an older snapshot? By its own word it had applied the last delivery, and now
/// it says the same of one that it got before, though nothing was offered in between. `earlier` are those deliveries.
///
/// A sequence number or a start that went back proves nothing by itself: a supervisor that is started again begins
/// anew, too, and reports what it runs.
pub fn reverted(
    last: Option<(Digest, State)>,
    earlier: &[Digest],
    reported: Option<(Digest, Reported)>,
) -> Option<Identity> {
    let ((applied, State::Applied), (runs, Reported::Applied)) = (last?, reported?) else {
        return None;
    };
    // It is the stored list and the previous hash. Once that list is full, any other hash can be one that it has dropped.
    let is_earlier = earlier.contains(&runs) || earlier.len() > EARLIER_MAX;
    (runs != applied && is_earlier).then_some(Identity::Reverted { runs, applied })
}

/// An agent as far as drift goes.
#[derive(Clone, Debug)]
pub struct Subject<'a> {
    /// The effective config against the delivered one; none: nothing was delivered or reported, or it was not looked at.
    pub content: Option<&'a Content>,
    /// What it runs contradicted what was delivered when it was reported, before anything was redacted.
    pub contradicts: bool,
    /// The revision that it should run and its delivery; none: it is not owned, or a rollout decides for it.
    pub should: Option<(RevisionNumber, Digest)>,
    /// Last reported hash and status.
    pub reported: Option<(Digest, Reported)>,
    /// The revision of its family that has this delivery.
    pub reported_revision: Option<RevisionNumber>,
    /// Hash that it failed with and went back from by itself, if that was the last thing offered.
    pub went_back_from: Option<Digest>,
    /// Why its version is outside.
    pub version: Option<Violation>,
    /// What is wrong with its identity.
    pub identity: Option<Identity>,
}

/// Every drift of an agent. An agent with an identity that is none is judged by nothing else: what it says is not
/// known to be its own.
pub fn drift(subject: &Subject<'_>) -> Vec<Drift> {
    if let Some(identity) = subject.identity {
        return vec![Drift::Identity(identity)];
    }
    let mut found = Vec::new();
    let differences = subject.content.into_iter().flat_map(Content::differences);
    let differences: Vec<Difference> = differences.cloned().collect();
    if subject.contradicts || !differences.is_empty() {
        found.push(Drift::Content(differences));
    }
    if let Some(failed) = subject.went_back_from {
        let runs = subject.reported.map(|(hash, _)| hash);
        let runs = runs.filter(|hash| *hash != failed);
        found.push(Drift::Fallback { failed, runs });
    } else if let (Some((should, delivery)), Some((hash, Reported::Applied))) =
        (subject.should, subject.reported)
        && hash != delivery
    {
        found.push(Drift::Assignment {
            runs: subject.reported_revision,
            should,
        });
    }
    found.extend(subject.version.clone().map(Drift::Version));
    found
}

/// What a family does about drift.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Policy {
    /// Shows it.
    #[default]
    Report,
    /// Sends the same config once more, where that can help.
    ReOffer,
}

/// What follows from a drift.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Answer {
    /// It is shown.
    #[display("{_0}")]
    Report(Why),
    /// The delivery is offered once more, in the ordinary way.
    #[display("offered once more")]
    ReOffer,
    /// The agent gets its config again under any policy, as after lost storage.
    #[display("the agent gets its config again")]
    Restore,
}

/// Why a drift is only shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Why {
    /// By policy.
    #[display("reported")]
    Policy,
    /// No config can heal it.
    #[display("reported: a re-offer cannot fix this")]
    NotByConfig,
    /// It failed with that config: only a person retries.
    #[display(
        "reported: the agent failed with that config; run `muster agents retry` to offer it again"
    )]
    Refused,
    /// It was offered once more already, and drifted again.
    #[display(
        "reported: offering the config once more did not help; restart the Supervisor to rewrite it"
    )]
    TriedBefore,
    /// The failure domain's budget is used up: later.
    #[display("reported: the re-offer is waiting for the failure domain's budget")]
    NoQuota,
    /// It was left behind: the next rollout takes it along.
    #[display("reported: the next rollout will update the agent")]
    LeftBehind,
}

/// May the delivery be offered once more? One time per drift: an agent that answers a second delivery with APPLIED
/// whatever it runs would otherwise look healed, or be restarted for ever.
pub fn answer(
    drift: &Drift,
    policy: Policy,
    refused: bool,
    tried: bool,
    has_quota: bool,
) -> Answer {
    let helps = matches!(drift, Drift::Content(_) | Drift::Assignment { .. });
    let is_restored = matches!(drift, Drift::Identity(Identity::Reverted { .. }));
    match (policy, helps) {
        _ if is_restored && refused => Answer::Report(Why::Refused),
        _ if is_restored => Answer::Restore,
        (Policy::Report, _) => Answer::Report(Why::Policy),
        (_, false) => Answer::Report(Why::NotByConfig),
        _ if refused => Answer::Report(Why::Refused),
        _ if tried => Answer::Report(Why::TriedBefore),
        _ if !has_quota => Answer::Report(Why::NoQuota),
        _ => Answer::ReOffer,
    }
}

// === impl Drift ===

impl Drift {
    /// The kind, as people write it.
    pub fn kind(&self) -> DriftKind {
        match self {
            Drift::Content(_) => DriftKind::Content,
            Drift::Assignment { .. } => DriftKind::Assignment,
            Drift::Version(_) => DriftKind::Version,
            Drift::Identity(_) => DriftKind::Identity,
            Drift::Fallback { .. } => DriftKind::Fallback,
        }
    }
}

impl fmt::Display for Drift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.kind().name())?;
        match self {
            Drift::Content(differences) if differences.is_empty() => f.write_str(
                "the effective config differs from the delivered one; the keys are unknown",
            ),
            Drift::Content(differences) => f.write_str(&differences.iter().join("; ")),
            Drift::Assignment {
                runs: Some(runs),
                should,
            } => write!(f, "runs revision {}, should run {}", runs.0, should.0),
            Drift::Assignment { runs: None, should } => write!(
                f,
                "runs a config of no known revision, should run revision {}",
                should.0
            ),
            Drift::Version(violation) => write!(f, "{violation}"),
            Drift::Identity(Identity::Duplicate) => f.write_str("two agents use the same uid"),
            Drift::Identity(Identity::Reverted { runs, applied }) => write!(
                f,
                "the host was restored from an older snapshot: the agent runs {runs} again, which preceded {applied}"
            ),
            Drift::Fallback { failed, runs } => {
                write!(f, "{failed} failed; the agent runs its last good config")?;
                runs.map_or(Ok(()), |runs| write!(f, " {runs}"))
            }
        }
    }
}

#[cfg(test)]
mod tests;
