//! Where a member of a rollout stands: what [`fleet::bucket`] has to know of it, from its row.
//!
//! What is the same for all members is found once, and nothing is copied. The controller asks twice a second: what was
//! found of each is kept in `verdicts`.

pub mod verdicts;

use fleet::bucket::{Bucket, Presence, Sighting, bucket};
use fleet::desired_state::{
    Assignment, Condition, Desired, Epoch, Reason, ResolvedAssignment, RevisionNumber, Snapshot,
    SnapshotRole, desired_borrowed, matching,
};
use fleet::digest::Digest;
use fleet::membership::{Circumstances, Exclusion, exclusion};
use fleet::reasons::AgentCondition;
use fleet::restored::Doubt;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link, Match};

use super::listing::Listing;
use super::subject_of;
use crate::bridge;
use crate::control::failures_since;
use crate::inventory::{Delivery, Member, Row};

/// One look at a rollout's members.
pub struct Stand<'a> {
    rollout: &'a store::Rollout,
    snapshot: &'a Snapshot,
    /// None: the program does not name it any more.
    named: Option<Listing<'a>>,
    now_ms: u64,
    /// See [`Sighting::stopping_for_ms`].
    stopping_for_ms: u64,
}

/// The most that a report's time in the record is earlier than its time in presence.
const REPORT_DELAY_MS: u64 = 10_000;

impl<'a> Stand<'a> {
    /// `fresh_for_ms`: how long an agent counts as fresh after a check-in.
    pub fn of(
        rollout: &'a store::Rollout,
        snapshot: &'a Snapshot,
        now_ms: u64,
        fresh_for_ms: u64,
    ) -> Self {
        Stand {
            stopping_for_ms: fresh_for_ms + REPORT_DELAY_MS,
            rollout,
            snapshot,
            named: Listing::of(snapshot, &rollout.id),
            now_ms,
        }
    }

    /// The one bucket a member is in. Fresh: it was heard within two intervals.
    pub fn bucket(&mut self, row: &Row, member: &Member, fresh: impl FnOnce() -> bool) -> Bucket {
        let sighting = self.sighting(row, member);
        bucket(&Sighting {
            fresh: fresh(),
            ..sighting
        })
    }

    /// After its end: how many roles of the revision that it has brought match, and 0 where that of the list is not among them.
    fn roles_now(&self, row: &Row, member: &Member) -> usize {
        let family = self.snapshot.family(&self.rollout.family);
        let roles = family.map_or(&[][..], |f| f.roles(RevisionNumber(self.rollout.to)));
        let Some(role) = roles.get(member.role as usize) else {
            return 1; // another revision is stable by now
        };
        let matching = matching(roles, row);
        match matching.contains(&role.name.as_str()) {
            true => matching.len(),
            false => 0,
        }
    }

    /// Whether the rollout changes the collector version of the member's role. Otherwise an agent that could not be
    /// upgraded earlier counts by its config, so that it holds up no later change.
    fn changes_version(&self, member: &Member) -> bool {
        let Some(family) = self.snapshot.family(&self.rollout.family) else {
            return false;
        };
        let target = family.roles(RevisionNumber(self.rollout.to));
        target.get(member.role as usize).is_some_and(|new| {
            let old = family.role(RevisionNumber(self.rollout.from), &new.name);
            let [old, new] = [old, Some(new)].map(|it| Some(&it?.collector.as_ref()?.version));
            old != new
        })
    }

    /// A member as seen now, but for whether it was heard lately.
    fn sighting<'m>(&mut self, row: &'m Row, member: &'m Member) -> Sighting<'m>
    where
        'a: 'm,
    {
        let rollout = self.rollout;
        let (assigned, desired) = match &mut self.named {
            Some(listing) => listing.desired(row, member),
            None => (
                None,
                desired_borrowed(&subject_of(row, None), self.snapshot),
            ),
        };
        let is = |what: fn(&ResolvedAssignment<'_>) -> bool| assigned.as_ref().is_some_and(what);
        let covered = is(|assigned| assigned.covered);
        let taken_back = is(|assigned| assigned.taken_back);
        // A completed rollout has opened every wave; the program names it no more, and people still ask who was missing.
        let completed = rollout.state() == store::RolloutState::Completed;
        let open = completed || is(|assigned| assigned.open);
        let delivery = row.delivery.as_deref();
        // Who was taken over and has gone back may have its owner's own rollout to thank for what it has by now.
        let is_back = || {
            let came_since = delivery.is_some_and(|d| d.owned_since >= rollout.opening_epoch);
            covered && came_since && is_with_owner(row, member)
        };
        let touched = delivery.is_some_and(|d| *d.rollout == *rollout.id) || is_back();
        // Who was brought to it has it: it is the family's stable revision, until the next rollout. Also who came later.
        let brought = delivery.filter(|d| completed && *d.family == *rollout.family);
        let brought = brought.filter(|d| d.revision == rollout.to);
        let target = assigned.and_then(|assigned| target_of(row, assigned.target, &desired));
        let target = target.or(brought.map(|d| d.hash));
        // A pin that only holds takes nothing from who has the target.
        let is_pinned = desired.reason == Reason::Pinned;
        let keeps_target = is_pinned && !desired.offerable && brought.is_some();
        // A rollback that stands still has still given back what it gave back.
        let went_back = covered && touched && delivery.is_some_and(|d| Some(d.hash) != target);
        // Who is somebody else's by now, and has failed with what that one has for it, stays with what it has.
        let refuses_next = desired.delivery.and_then(|hash| row.refusal(hash));
        let stays = refuses_next.is_some() && touched && !covered && is_anothers(row, &desired);
        let (goal, taken_back) = match delivery {
            Some(d) if went_back => (Some(d.hash), true),
            Some(d) if stays => (Some(d.hash), taken_back),
            // Who has it keeps it, whatever becomes of its labels, and of pins that only hold.
            _ => {
                let goal = desired.delivery.filter(|_| !keeps_target);
                (goal.or(brought.map(|d| d.hash)), taken_back)
            }
        };
        // What it refuses stays so while the rollout stands still.
        let refuses = if taken_back && delivery.is_some() {
            goal
        } else {
            target.or(goal)
        };
        let doubt = row
            .last_full_report()
            .doubt(self.snapshot.epoch.incarnation());
        let awaited = assigned.as_ref().filter(|_| !touched);
        let excluded = excluded(
            row,
            doubt,
            || match &self.named {
                Some(named) => named.roles(row, member),
                None if completed => self.roles_now(row, member),
                None => 1,
            },
            (
                &rollout.family,
                assigned.map(|assigned| assigned.target.name.as_str()),
            ),
            (touched, covered),
            match Held::of(&desired.reason, &desired.conditions) {
                // It has slept through that it was to be taken over: nobody else has taken it since.
                Held::Elsewhere if completed && !touched && is_still_there(row, member) => {
                    Held::ByList
                }
                Held::ByList | Held::Elsewhere
                    if is_unfit(row, self.snapshot, &desired, awaited) =>
                {
                    Held::Unfit
                }
                held => held,
            },
            target,
        );
        let is_held = desired.delivery != target && !keeps_target;
        Sighting {
            presence: match row.link {
                Link::Connected => Presence::Connected,
                Link::Left => Presence::Left,
                Link::Lost if row.has_converged() || row.has_stopped_cleanly() => {
                    Presence::Departed
                }
                Link::Lost | Link::Unspecified => Presence::Lost,
            },
            unchanged: member.unchanged,
            open,
            touched,
            covered,
            taken_back,
            fresh: false,
            excluded,
            pinned: is_pinned && (is_held || taken_back),
            target,
            since: failures_since(rollout),
            refused: refuses.and_then(|hash| row.refusal(hash)),
            reports_status: row.can(AgentCapabilities::ReportsRemoteConfig),
            goal,
            offer: delivery.map(|d| (d.hash, d.state, &*d.error)),
            unanswered: delivery.map_or(Epoch(0), |d| d.unanswered),
            // What it said before a restore is no evidence.
            reported: row.reported.filter(|_| doubt != Doubt::Unheard),
            healthy: row.healthy,
            health_age_ms: self.now_ms.saturating_sub(row.health_since_ms),
            stopping_for_ms: row.may_be_stopping().then_some(self.stopping_for_ms),
            was_healthy: delivery.is_some_and(|d| d.was_healthy),
            contradicts: delivery.is_some_and(|d| d.effective == Match::No),
            is_not_upgraded: row.runs_other_version() && self.changes_version(member),
            offer_age_ms: delivery.map_or(0, |d| self.now_ms.saturating_sub(d.offered_ms)),
            proves: delivery.is_some_and(|d| matches!(d.effective, Match::Yes | Match::More)),
        }
    }
}

/// A member's delivery in the target. One whose key changed after its update keeps the target of its old row.
fn target_of<S>(row: &Row, role: &SnapshotRole, desired: &Desired<S>) -> Option<Digest> {
    match desired.reason {
        Reason::Wave { .. } => desired.delivery,
        _ => {
            let offered = row.delivery.as_ref().map(|delivery| delivery.hash);
            let kept = offered.filter(|hash| role.delivers(*hash));
            kept.or_else(|| role.delivery_for(row))
        }
    }
}

/// Whether it is a bridge or an SDK that has yet to get its config, and cannot. Until its wave, `target` is what counts.
fn is_unfit(
    row: &Row,
    snapshot: &Snapshot,
    desired: &Desired<&str>,
    target: Option<&ResolvedAssignment<'_>>,
) -> bool {
    let is_new = |hash| row.delivery.as_ref().is_none_or(|last| last.hash != hash);
    (row.many_collectors() || row.is_sdk())
        && match target {
            Some(assigned) => {
                assigned.target.delivery_for(row).is_some_and(is_new)
                    && bridge::unfit(row, snapshot, &assigned.family.name, assigned.target)
                        .is_some()
            }
            None => {
                desired.delivery.is_some_and(is_new)
                    && bridge::withheld(row, snapshot, desired).is_some()
            }
        }
}

/// Should it have another owner than it has?
fn is_anothers(row: &Row, desired: &Desired<&str>) -> bool {
    desired.owner.is_some() && desired.owner != row.owner()
}

/// Is it away, and still with whom the list was to take it from?
fn is_still_there(row: &Row, member: &Member) -> bool {
    row.link != Link::Connected && is_with_owner(row, member)
}

/// Does it have the owner from whom the list takes it?
fn is_with_owner(row: &Row, member: &Member) -> bool {
    let from = member.taken_from.as_ref();
    let from = from.map(|from| (&*from.0, &*from.1));
    from.is_some() && row.owner() == from
}

/// Who decides what a listed agent should run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Held {
    /// The list does.
    ByList,
    /// It would, but the agent's build lacks a component.
    Lacking,
    /// It would, but the agent is a bridge that cannot be sent the config.
    Unfit,
    /// It would, but the agent has no row in the variables, or its key has changed.
    OtherRow,
    /// Somebody or something else.
    Elsewhere,
}

impl Held {
    fn of<N>(reason: &Reason<N>, conditions: &[Condition]) -> Self {
        let lacks = |c: &Condition| matches!(c, Condition::LacksComponents { .. });
        match reason {
            Reason::Wave { .. } | Reason::Waiting { .. } => Held::ByList,
            Reason::Kept | Reason::Unassigned if conditions.iter().any(Condition::is_about_row) => {
                Held::OtherRow
            }
            _ if conditions.iter().any(lacks) => Held::Lacking,
            _ => Held::Elsewhere,
        }
    }
}

/// Why a rollout of this family and role cannot configure an agent that it lists; none: it can. `touched`: it has offered
/// it something, and, if that goes back or went, `covered`. `roles`: see [`Circumstances::roles`].
fn excluded(
    row: &Row,
    doubt: Doubt,
    roles: impl FnOnce() -> usize,
    (family, role): (&str, Option<&str>),
    (touched, covered): (bool, bool),
    held: Held,
    target: Option<Digest>,
) -> Option<Exclusion> {
    let delivery = row.delivery.as_deref();
    // What was taken from another family or role goes back to it.
    let here = |d: &Delivery| *d.family == *family && role.is_none_or(|role| *d.role == *role);
    let goes_back = touched && covered;
    let elsewhere = delivery.is_some_and(|d| !here(d)) && !goes_back && held == Held::Elsewhere;
    // Relabelling takes nothing back from who was touched: its selectors need not be asked.
    let roles = if touched { 1 } else { roles() };
    let excluded = exclusion(&Circumstances {
        duplicate: row.duplicate,
        reassigned: row.alias,
        re_owned: elsewhere,
        stopped: row.stopped,
        touched,
        roles,
        accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
        many_collectors: held == Held::Unfit,
        lacks_components: held == Held::Lacking,
        other_row: held == Held::OtherRow,
        conflict: matches!(doubt, Doubt::Conflict(_)),
    });
    // It runs the target by its own word: no longer matching its role takes nothing back.
    let has_target = delivery.is_some_and(|d| Some(d.hash) == target);
    excluded.filter(|why| !(has_target && *why == Exclusion::Relabelled))
}

/// What a restore has left uncertain about an agent.
pub fn doubt_condition(row: &Row, snapshot: &Snapshot) -> Option<AgentCondition> {
    match row.last_full_report().doubt(snapshot.epoch.incarnation()) {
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
    let (family, rollout) = snapshot.rollout(assignment.rollout)?;
    let target = family
        .role(rollout.to, assignment.role)
        .and_then(|role| target_of(row, role, desired));
    let held = Held::of(&desired.reason, &desired.conditions);
    let touched = row.delivery.as_deref();
    let touched = touched.is_some_and(|d| *d.rollout == *assignment.rollout);
    let of = (family.name.as_str(), Some(assignment.role));
    let state = (touched, rollout.covers(assignment));
    let doubt = row.last_full_report().doubt(snapshot.epoch.incarnation());
    let roles = || {
        let matching = matching(family.roles(rollout.to), row);
        let listed = matching.contains(&assignment.role);
        if listed { matching.len() } else { 0 }
    };
    let why = excluded(row, doubt, roles, of, state, held, target)?;
    Some(AgentCondition::Excluded {
        name: assignment.rollout.to_owned(),
        detail: why.why().to_owned(),
    })
}

#[cfg(test)]
mod tests;
