//! Finds why a rollout cannot configure one of its members. [`fleet::membership::exclusion`] ranks the causes.

use fleet::desired_state::{
    Assignment, Condition, Desired, Reason, ResolvedAssignment, RevisionNumber, Snapshot,
    SnapshotRole, matching,
};
use fleet::membership::{Circumstances, Exclusion, exclusion};
use fleet::reasons::AgentCondition;
use fleet::restored::Doubt;
use primitives::digest::Digest;
use proto::opamp::AgentCapabilities;
use proto::store::Link;

use super::{Case, doubt, target_of};
use crate::bridge;
use crate::inventory::Row;
use crate::partition::subject_of;

/// What decides which config a member gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decider {
    /// Its wave.
    Rollout,
    /// Its build lacks a component of the target.
    MissingComponents,
    /// It is a bridge or an SDK that cannot be sent the target.
    Unfit,
    /// It has no row in the variables, or its key has changed.
    OtherRow,
    /// Its token was withdrawn from its role.
    TokenNotAccepted,
    /// Another rule, such as a pin, an override or a rollback.
    Other,
}

/// A member with the facts that its exclusion depends on.
struct Listed<'a> {
    row: &'a Row,
    snapshot: &'a Snapshot,
    family: &'a str,
    /// `None` once the snapshot has dropped the rollout.
    wave: Option<ResolvedAssignment<'a>>,
    was_offered: bool,
    decider: Decider,
    target: Option<Digest>,
}

impl Decider {
    fn of<N>(desired: &Desired<N>) -> Self {
        let has = |is: fn(&Condition) -> bool| desired.conditions.iter().any(is);
        match desired.reason {
            Reason::Wave { .. } | Reason::Waiting { .. } => Decider::Rollout,
            Reason::Kept | Reason::Unassigned if has(Condition::is_about_row) => Decider::OtherRow,
            _ if has(|it| matches!(it, Condition::LacksComponents { .. })) => {
                Decider::MissingComponents
            }
            _ if has(|it| matches!(it, Condition::TokenNotAccepted { .. })) => {
                Decider::TokenNotAccepted
            }
            _ => Decider::Other,
        }
    }
}

impl Listed<'_> {
    /// `roles` computes [`Circumstances::roles`], which matches selectors.
    fn exclusion(&self, roles: impl FnOnce() -> usize) -> Option<Exclusion> {
        let row = self.row;
        let excluded = exclusion(&Circumstances {
            duplicate: row.duplicate,
            reassigned: row.alias,
            re_owned: self.has_other_owner(),
            stopped: row.stopped,
            was_offered: self.was_offered,
            roles: if self.was_offered { 1 } else { roles() },
            accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
            many_collectors: self.decider == Decider::Unfit,
            lacks_components: self.decider == Decider::MissingComponents,
            other_row: self.decider == Decider::OtherRow,
            token_not_accepted: self.decider == Decider::TokenNotAccepted,
            conflict: matches!(doubt(row, self.snapshot), Doubt::Conflict(_)),
        });
        // Relabelling does not exclude a member that has the target, whichever rollout offered it.
        let has_target = (row.delivery.as_ref()).is_some_and(|it| Some(it.hash) == self.target);
        excluded.filter(|why| !(has_target && *why == Exclusion::Relabelled))
    }

    /// A member that a rollback returns to its previous owner still counts.
    fn has_other_owner(&self) -> bool {
        let is_other = |(family, role): (&str, &str)| {
            family != self.family || self.wave.is_some_and(|wave| wave.target.name != role)
        };
        let is_returning = self.was_offered && self.wave.is_some_and(|wave| wave.covered);
        self.decider == Decider::Other && !is_returning && self.row.owner().is_some_and(is_other)
    }
}

impl Case<'_> {
    pub(super) fn exclusion(&self, target: Option<Digest>) -> Option<Exclusion> {
        let listed = Listed {
            row: self.row,
            snapshot: self.scan.snapshot,
            family: &self.scan.rollout.family,
            wave: self.wave,
            was_offered: self.was_offered,
            decider: match Decider::of(&self.desired) {
                Decider::Other if self.missed_takeover() || self.was_given_back() => {
                    Decider::Rollout
                }
                Decider::Rollout | Decider::Other if self.is_unfit() => Decider::Unfit,
                decider => decider,
            },
            target,
        };
        listed.exclusion(|| self.matching_roles())
    }

    /// Whether the member has been offline since before a completed rollout was to take it over.
    fn missed_takeover(&self) -> bool {
        let is_owner =
            |from: &crate::inventory::Owner| self.row.owner() == Some((&from.0, &from.1));
        self.scan.is_completed()
            && !self.was_offered
            && self.row.link != Link::Connected
            && self.member.taken_from.as_ref().is_some_and(is_owner)
    }

    /// Whether the member is a bridge or an SDK that cannot be sent its next config.
    fn is_unfit(&self) -> bool {
        let (row, snapshot) = (self.row, self.scan.snapshot);
        if !row.many_collectors() && !row.is_sdk() {
            return false;
        }
        let is_new = |hash| row.delivery.as_ref().is_none_or(|last| last.hash != hash);
        match self.wave.filter(|_| !self.was_offered) {
            Some(wave) => {
                wave.target.delivery_for(row).is_some_and(is_new)
                    && bridge::unfit(row, snapshot, &wave.family.name, wave.target).is_some()
            }
            None => {
                self.desired.delivery.is_some_and(is_new)
                    && bridge::withheld(row, snapshot, &self.desired).is_some()
            }
        }
    }

    /// See [`Circumstances::roles`].
    fn matching_roles(&self) -> usize {
        let scan = self.scan;
        if let Some(listing) = &scan.listing {
            return listing.roles(self.row, self.member);
        }
        let family = scan.snapshot.family(&scan.rollout.family);
        let roles = family.map_or(&[][..], |it| it.roles(RevisionNumber(scan.rollout.to)));
        match roles.get(self.member.role as usize) {
            Some(role) if scan.is_completed() => count_roles(roles, &role.name, self.row),
            // The rollout was superseded, or another revision is stable by now.
            _ => 1,
        }
    }
}

fn count_roles(roles: &[SnapshotRole], listed: &str, row: &Row) -> usize {
    let matching = matching(roles, row);
    match matching.contains(&listed) {
        true => matching.len(),
        false => 0,
    }
}

/// What a restore has left uncertain about an agent.
pub fn doubt_condition(row: &Row, snapshot: &Snapshot) -> Option<AgentCondition> {
    match doubt(row, snapshot) {
        Doubt::None => None,
        Doubt::Unheard => Some(AgentCondition::AwaitingReport),
        Doubt::Conflict(hash) => Some(AgentCondition::Conflict {
            name: hash.to_hex()[..12].to_owned(),
        }),
    }
}

/// Why the open rollout that lists an agent cannot configure it.
pub fn excluded_condition(
    row: &Row,
    snapshot: &Snapshot,
    assignment: &Assignment<'_>,
    desired: &Desired,
) -> Option<AgentCondition> {
    let wave = ResolvedAssignment::of(snapshot, assignment)?;
    let listed = Listed {
        row,
        snapshot,
        family: &wave.family.name,
        wave: Some(wave),
        was_offered: wave.was_offered(&subject_of(row, Some(*assignment))),
        decider: Decider::of(desired),
        target: target_of(row, &wave, desired),
    };
    let roles = wave.family.roles(wave.rollout.to);
    let why = listed.exclusion(|| count_roles(roles, assignment.role, row))?;
    Some(AgentCondition::Excluded {
        name: assignment.rollout.to_owned(),
        detail: why.why().to_owned(),
    })
}
