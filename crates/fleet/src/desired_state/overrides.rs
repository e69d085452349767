//! Ownership overrides: an operator's decision that an agent stays with its owner, or moves to the family that claims it.
//!
//! An override is stored with the current epoch. It takes priority over every rollout that was open by then, whether or not
//! the agent's wave had started, but not over later rollouts.

use std::fmt;

use super::{Assignment, Claim, Owner, Ownership, Snapshot};

/// A change to an agent's override, before it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Override<'a> {
    /// The agent keeps its owner, which cancels the `instead_of` move.
    Stays {
        with: Owner<'a>,
        instead_of: Option<PendingMove<'a>>,
    },
    /// The agent moves to the family and role that claim it.
    Goes { to: Owner<'a> },
    /// The override for `earlier` is deleted, so the move that it cancelled `resumes`.
    Removed {
        earlier: Owner<'a>,
        resumes: Option<PendingMove<'a>>,
    },
}

/// A change of owner that a rollout can still make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum PendingMove<'a> {
    /// The rollout takes the agent over when its wave opens.
    #[display("rollout {rollout} takes it over to {} with its wave", path(*to))]
    Takeover { rollout: &'a str, to: Owner<'a> },
    /// The rollout has taken the agent over, and a rollback would return it.
    #[display("a rollback of {rollout} gives it back to {}", path(*to))]
    Return { rollout: &'a str, to: Owner<'a> },
}

/// Why an override is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OverrideError {
    #[error("agent has no owner; it joins a matching family automatically")]
    Unowned,
    #[error(
        "{0} owns and still matches the agent, and no open rollout takes it over: there is nothing to resolve"
    )]
    Uncontested(String),
    #[error(
        "{owner} owns the agent, and {pending}: there is nothing to resolve; pass --keep to keep the current owner"
    )]
    AlreadyPending { owner: String, pending: String },
    #[error(
        "no family matches the agent: change its labels, or pass --keep to keep the current owner"
    )]
    Unclaimed,
    #[error(
        "agent matches roles {roles} of family {family}: make their selectors mutually exclusive"
    )]
    Ambiguous { family: String, roles: String },
    #[error(
        "its key has changed, and it keeps its config until that is accepted: restore the key, or pin the agent"
    )]
    KeyChanged,
    #[error(
        "its labels now choose other add-ons, and it keeps the earlier ones until that is accepted: restore them, or pin the agent"
    )]
    AddonsChanged,
    #[error(
        "families {0} select the agent with the same precedence: give one a higher `precedence`, or pass --keep to keep the current owner"
    )]
    Tied(String),
    /// The override would have no effect. `why` gives the cause and the fix.
    #[error("agent cannot move to {to}: {why}")]
    Blocked { to: String, why: String },
}

/// Turns an operator's request to `keep` an agent's owner, or else to release the agent, into a change of its override.
/// `claims` and `assignments` are all of the agent's claims and assignments in this snapshot.
pub fn decide<'a>(
    keep: bool,
    ownership: Ownership<'a>,
    claims: &[Claim<'a>],
    assignments: &[Assignment<'a>],
    snapshot: &'a Snapshot,
) -> Result<Override<'a>, OverrideError> {
    let owner = ownership.owner.ok_or(OverrideError::Unowned)?;
    let pending = PendingMove::of(owner, assignments, snapshot);

    let mut claims = claims.to_vec();
    let has_winner = snapshot.break_tie(&mut claims, ownership);
    let winner = claims.first().filter(|_| has_winner);
    match keep {
        true => keep_owner(owner, ownership.granted, winner, pending),
        false if !has_winner && ownership.granted != Some(owner) => {
            Err(OverrideError::Tied(snapshot.tied(&claims).join(" and ")))
        }
        false => release(owner, ownership.granted, winner, pending),
    }
}

fn keep_owner<'a>(
    owner: Owner<'a>,
    granted: Option<Owner<'a>>,
    winner: Option<&Claim<'a>>,
    pending: Option<PendingMove<'a>>,
) -> Result<Override<'a>, OverrideError> {
    if pending.is_some() || winner.and_then(Claim::only) != Some(owner) {
        return Ok(Override::Stays {
            with: owner,
            instead_of: pending,
        });
    }
    // Nothing competes for the agent, but an obsolete override to move it can still be deleted.
    let obsolete = granted.filter(|granted| *granted != owner);
    let earlier = obsolete.ok_or_else(|| OverrideError::Uncontested(path(owner)))?;
    let resumes = None;
    Ok(Override::Removed { earlier, resumes })
}

fn release<'a>(
    owner: Owner<'a>,
    granted: Option<Owner<'a>>,
    winner: Option<&Claim<'a>>,
    pending: Option<PendingMove<'a>>,
) -> Result<Override<'a>, OverrideError> {
    let claimed_by = winner.and_then(Claim::only);
    let rival = claimed_by.filter(|to| *to != owner);
    if granted == Some(owner) && (pending.is_some() || rival.is_none()) {
        return Ok(Override::Removed {
            earlier: owner,
            resumes: pending,
        });
    }
    let winner = winner.ok_or(OverrideError::Unclaimed)?;
    let to = claimed_by.ok_or_else(|| OverrideError::Ambiguous {
        family: winner.family.to_owned(),
        roles: winner.roles.join(" and "),
    })?;
    match pending {
        // An override must not move the agent ahead of the wave or rollback that would move it anyway.
        Some(pending) if to == owner || to == pending.to() => Err(OverrideError::AlreadyPending {
            owner: path(owner),
            pending: pending.to_string(),
        }),
        _ if to == owner => Err(OverrideError::Uncontested(path(owner))),
        _ => Ok(Override::Goes { to }),
    }
}

fn path((family, role): Owner<'_>) -> String {
    format!("{family}/{role}")
}

impl<'a> Override<'a> {
    /// The value to store as [`super::Subject::kept_from`]: every other family that claims the agent or is part of a takeover
    /// of it. If there is none the list holds one empty name, because an empty list would cover all future claims.
    pub fn kept_from(
        &self,
        claims: &[Claim<'a>],
        assignments: &[Assignment<'a>],
        snapshot: &'a Snapshot,
    ) -> Vec<&'a str> {
        let Override::Stays { with, .. } = *self else {
            return vec![];
        };
        let mut families: Vec<&str> = claims.iter().map(|claim| claim.family).collect();
        for assignment in assignments {
            let rollout = snapshot.rollout(assignment.rollout);
            families.extend(rollout.map(|(family, _)| family.name.as_str()));
            families.extend(assignment.taken_from.map(|(family, _)| family));
        }
        families.retain(|family| *family != with.0);
        families.sort_unstable();
        families.dedup();
        if families.is_empty() {
            families.push("");
        }
        families
    }

    /// The value to store as [`Ownership::granted`].
    pub fn granted(&self) -> Option<Owner<'a>> {
        match *self {
            Override::Stays { with, .. } => Some(with),
            Override::Goes { to } => Some(to),
            Override::Removed { .. } => None,
        }
    }
}

impl fmt::Display for Override<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Override::Stays { with, instead_of } => {
                write!(f, "stays with {}", path(with))?;
                let Some(cancelled) = instead_of else {
                    return Ok(());
                };
                let to = path(cancelled.to());
                match cancelled {
                    PendingMove::Takeover { rollout, .. } => {
                        write!(f, "; rollout {rollout} does not take it over to {to}")
                    }
                    PendingMove::Return { rollout, .. } => {
                        write!(f, "; a rollback of {rollout} does not give it back to {to}")
                    }
                }
            }
            Override::Goes { to } => write!(f, "goes to {}", path(to)),
            Override::Removed { earlier, resumes } => {
                write!(f, "ownership override for {} is removed", path(earlier))?;
                resumes.map_or(Ok(()), |pending| write!(f, "; {pending}"))
            }
        }
    }
}

impl<'a> PendingMove<'a> {
    /// If the agent has both kinds, the takeover is returned.
    fn of(
        owner: Owner<'a>,
        assignments: &[Assignment<'a>],
        snapshot: &'a Snapshot,
    ) -> Option<Self> {
        let moves = assignments.iter().filter_map(|assignment| {
            let (family, state) = snapshot.rollout(assignment.rollout)?;
            let (from, to) = (
                assignment.taken_from?,
                (family.name.as_str(), assignment.role),
            );
            let rollout = assignment.rollout;
            if from == owner {
                let is_advancing = !state.rolls_back && state.rollback.is_none();
                is_advancing.then_some(PendingMove::Takeover { rollout, to })
            } else {
                (to == owner).then_some(PendingMove::Return { rollout, to: from })
            }
        });
        moves.min_by_key(|pending| matches!(pending, PendingMove::Return { .. }))
    }

    fn to(&self) -> Owner<'a> {
        match *self {
            PendingMove::Takeover { to, .. } | PendingMove::Return { to, .. } => to,
        }
    }
}
