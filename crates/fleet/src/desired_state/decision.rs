//! The result of the rules. Nodes exchange these types, so field and variant names are part of the wire format.

use serde::{Deserialize, Serialize};

use super::RevisionNumber;
use primitives::digest::Digest;

/// What an agent should run, and why. `S` is `&str` in the result of [`super::desired_borrowed`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Desired<S = String> {
    /// Family and role, or `None` for an unassigned agent.
    pub owner: Option<(S, S)>,
    /// `None` if `delivery` does not come from a revision, as with a baseline.
    pub revision: Option<RevisionNumber>,
    /// Hash of the config map. `None` leaves the agent on its current config.
    pub delivery: Option<Digest>,
    /// If false, `delivery` is only shown and compared, and must not be sent: for example while a rollout is paused.
    pub offerable: bool,
    pub reason: Reason<S>,
    pub conditions: Vec<Condition>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason<S = String> {
    /// No family claims the agent.
    Unassigned,
    /// It gets its family's config outside any wave, normally from the stable revision.
    Stable,
    /// Its wave is open, or it already runs the rollout's target.
    Wave { rollout: S },
    /// It is a member, but its wave is not open or the rollout is not running.
    Waiting { rollout: S },
    /// The rollout that gave it its config was rolled back.
    RolledBack { rollout: S },
    /// A pin applies, or ended during the open rollout.
    Pinned,
    /// An operator has ordered its collector to stop. Nothing else results in an empty config.
    Stopped,
    /// It keeps its current config, and a condition usually says why.
    Kept,
}

/// Something about an agent that an operator should know.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Condition {
    /// This family matches the agent too, but has a lower precedence.
    Shadowed { family: String },
    /// Another family or role now has the winning claim, or none does. The agent has not moved yet.
    OwnerChanging { claimed_by: Option<String> },
    /// It matches several roles of one family.
    AmbiguousRole { family: String, roles: Vec<String> },
    /// It joined the family after this rollout opened, so it is not counted in any wave.
    Late { rollout: String },
    /// It stopped matching its role before this rollout offered it anything.
    Relabelled { rollout: String },
    /// It runs a config from a superseded rollout or an ended pin, and keeps that until another rollout updates it.
    LeftBehind {
        family: String,
        /// `None` if the family has no stable revision, or an operator has declared it bad.
        stable: Option<RevisionNumber>,
    },
    /// Its role's config is withheld, because its collector build lacks these components.
    LacksComponents { family: String, components: String },
    /// Its key now chooses another row of the variables. It is shown and resolved like an owner change.
    KeyChanged {
        family: String,
        role: String,
        key: String,
    },
    /// The family's variables have no row for its value of `by`, and no default.
    NoRow {
        family: String,
        by: String,
        key: Option<String>,
    },
    /// Its labels or attributes now choose these add-ons. It is shown and resolved like an owner change.
    AddonsChanged {
        family: String,
        role: String,
        addons: Vec<String>,
    },
    /// The role that would configure it has not accepted its token.
    TokenNotAccepted {
        family: String,
        role: String,
        token: String,
    },
    /// These families claim it with the same precedence.
    Tied { families: Vec<String> },
}

impl Desired<&str> {
    /// Copies the borrowed names.
    pub fn named(&self) -> Desired {
        let reason = match self.reason {
            Reason::Unassigned => Reason::Unassigned,
            Reason::Stable => Reason::Stable,
            Reason::Wave { rollout: id } => Reason::Wave { rollout: id.into() },
            Reason::Waiting { rollout: id } => Reason::Waiting { rollout: id.into() },
            Reason::RolledBack { rollout: id } => Reason::RolledBack { rollout: id.into() },
            Reason::Pinned => Reason::Pinned,
            Reason::Stopped => Reason::Stopped,
            Reason::Kept => Reason::Kept,
        };
        let owner = self.owner;
        Desired {
            owner: owner.map(|(family, role)| (family.into(), role.into())),
            revision: self.revision,
            delivery: self.delivery,
            offerable: self.offerable,
            reason,
            conditions: self.conditions.clone(),
        }
    }
}

impl Condition {
    /// Every value of [`Condition::name`]. Filters and JSON output use them, so they must not change.
    pub const NAMES: [&'static str; 10] = [
        "shadowed",
        "owner changing",
        "ambiguous role",
        "late",
        "relabelled",
        "left behind",
        "lacks components",
        "config withheld",
        Self::TOKEN_NOT_ACCEPTED,
        Self::TIED,
    ];
    pub const TOKEN_NOT_ACCEPTED: &'static str = "token not accepted";
    pub const TIED: &'static str = "tied";

    pub fn name(&self) -> &'static str {
        let index = match self {
            Condition::Shadowed { .. } => 0,
            Condition::OwnerChanging { .. }
            | Condition::KeyChanged { .. }
            | Condition::AddonsChanged { .. } => 1,
            Condition::AmbiguousRole { .. } => 2,
            Condition::Late { .. } => 3,
            Condition::Relabelled { .. } => 4,
            Condition::LeftBehind { .. } => 5,
            Condition::LacksComponents { .. } => 6,
            Condition::NoRow { .. } => 7,
            Condition::TokenNotAccepted { .. } => 8,
            Condition::Tied { .. } => 9,
        };
        Self::NAMES[index]
    }

    /// Whether it keeps an agent from getting a row of the variables, or its add-ons.
    pub fn is_about_row(&self) -> bool {
        matches!(
            self,
            Condition::KeyChanged { .. }
                | Condition::NoRow { .. }
                | Condition::AddonsChanged { .. }
        )
    }

    pub(super) fn tied(families: &[&str]) -> Option<Self> {
        let mut families = Vec::from_iter(families.iter().map(|it| (*it).to_owned()));
        families.sort_unstable();
        (!families.is_empty()).then_some(Condition::Tied { families })
    }

    pub(super) fn ambiguous_role(family: &str, roles: &[&str]) -> Self {
        Condition::AmbiguousRole {
            family: family.to_owned(),
            roles: roles.iter().map(|role| (*role).to_owned()).collect(),
        }
    }
}

impl<S: AsRef<str>> Desired<S> {
    /// Whether a wave is to restart the agent's collector. `offered_by` is the rollout that made its last offer.
    pub fn is_restart(&self, snapshot: &super::Snapshot, offered_by: &str) -> bool {
        let (Reason::Wave { rollout }, Some((family, _))) = (&self.reason, &self.owner) else {
            return false;
        };
        let open = || snapshot.family(family.as_ref())?.rollout.as_ref();
        rollout.as_ref() != offered_by
            && open().is_some_and(|it| it.restarts && it.id == rollout.as_ref())
    }
}
