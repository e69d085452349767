//! Member status as 0.2.0 computed it, for comparison with the current rules. Do not edit.

use fleet::bucket::{Bucket, DRIFTED_AFTER_MS, UNHEALTHY_AFTER_MS};
use fleet::desired_state::{
    Condition, Desired, Epoch, Reason, ResolvedAssignment, RevisionNumber, Snapshot, SnapshotRole,
    desired_borrowed, matching,
};
use fleet::digest::Digest;
use fleet::membership::{Circumstances, Exclusion, exclusion};
use fleet::offer::{Failure, Reported, State, failure_of};
use fleet::restored::Doubt;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link, Match};

use crate::bridge;
use crate::control::failures_since;
use crate::inventory::{Delivery, Member, Row};
use crate::partition::listing::Listing;
use crate::partition::subject_of;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Connected,
    Lost,
    Departed,
    Left,
}
#[derive(Clone, Debug)]
struct Sighting<'a> {
    presence: Presence,
    unchanged: bool,
    open: bool,
    touched: bool,
    covered: bool,
    taken_back: bool,
    fresh: bool,
    excluded: Option<Exclusion>,
    pinned: bool,
    since: Epoch,
    refused: Option<(Epoch, Failure)>,
    reports_status: bool,
    target: Option<Digest>,
    goal: Option<Digest>,
    offer: Option<(Digest, State, &'a str)>,
    unanswered: Epoch,
    reported: Option<(Digest, Reported)>,
    healthy: bool,
    health_age_ms: u64,
    stopping_for_ms: Option<u64>,
    was_healthy: bool,
    contradicts: bool,
    is_not_upgraded: bool,
    offer_age_ms: u64,
    proves: bool,
}
fn bucket(s: &Sighting<'_>) -> Bucket {
    let at_goal = s.goal.is_some() && s.offer.map(|(hash, ..)| hash) == s.goal;
    if s.taken_back && s.touched {
        return match progress(s, at_goal) {
            Bucket::Converged if !s.pinned => Bucket::Returned,
            Bucket::PendingPickup if s.excluded.is_some() => Bucket::Excluded,
            Bucket::PendingPickup | Bucket::Converged if s.pinned => Bucket::Pinned,
            Bucket::PendingPickup if s.refused.is_some() => Bucket::Refused,
            other => other,
        };
    }
    if s.covered && s.offer.is_none() && s.refused.is_some_and(|(by, _)| by >= s.since) {
        return Bucket::Returned;
    }
    let runs_another_config = matches!(s.excluded, Some(Exclusion::ReOwned | Exclusion::Stopped));
    if s.unchanged && !s.pinned && !runs_another_config {
        return Bucket::Unchanged;
    }
    if s.pinned {
        return Bucket::Pinned;
    }
    if s.excluded.is_some() {
        return Bucket::Excluded;
    }
    if !s.touched && (s.covered || !s.open) {
        return Bucket::Waiting;
    }
    let has_target = at_goal && s.goal == s.target;
    if let Some((by, failure)) = s.refused.filter(|_| !has_target) {
        return match by < s.since {
            true => Bucket::Refused,
            false => Bucket::Failed(failure),
        };
    }
    progress(s, has_target)
}

fn progress(s: &Sighting<'_>, at_goal: bool) -> Bucket {
    let Some((_, state, error)) = s.offer.filter(|_| at_goal) else {
        return match s.presence {
            Presence::Connected => Bucket::PendingPickup,
            Presence::Left => Bucket::Left,
            Presence::Lost | Presence::Departed => Bucket::NotReached,
        };
    };
    let failed = matches!(
        state,
        State::Failed | State::RolledBackByAgent | State::NoAnswer
    );
    let failed_by = s.refused.map_or(s.unanswered, |(by, _)| by);
    if failed && !s.touched && failed_by < s.since {
        return Bucket::Refused;
    }
    match (s.presence, state) {
        (_, State::Failed) => Bucket::Failed(failure_of(error)),
        (_, State::RolledBackByAgent) => Bucket::Failed(Failure::RolledBackByAgent),
        (Presence::Left | Presence::Departed, _) => Bucket::Left,
        (Presence::Lost, State::Withdrawn) => Bucket::NotReached,
        (Presence::Lost, _) => Bucket::Failed(Failure::Vanished),
        (_, State::NoAnswer | State::Offered) if !s.reports_status => unverified(s),
        (_, State::NoAnswer) => Bucket::Failed(Failure::NoAnswer),
        (_, State::Offered | State::Withdrawn) => Bucket::PendingPickup,
        (_, State::Applying) => Bucket::Applying,
        (_, State::Applied) => applied(s),
    }
}
fn applied(s: &Sighting<'_>) -> Bucket {
    if !s.healthy {
        let has_checked_in = s
            .stopping_for_ms
            .is_none_or(|ms| s.fresh && s.health_age_ms >= ms);
        let is_lasting = s.health_age_ms >= UNHEALTHY_AFTER_MS;
        return match (
            s.was_healthy,
            is_lasting && (has_checked_in || !s.was_healthy),
        ) {
            (_, false) => Bucket::Soaking,
            (true, true) => Bucket::Failed(Failure::Unhealthy),
            (false, true) => Bucket::WasUnhealthy,
        };
    }
    let names_it =
        s.reported.map(|(hash, status)| (Some(hash), status)) == Some((s.goal, Reported::Applied));
    match (names_it && s.fresh, s.contradicts) {
        (true, _) if s.is_not_upgraded => Bucket::Drifted,
        (true, false) => Bucket::Converged,
        (true, true) if s.offer_age_ms >= DRIFTED_AFTER_MS => Bucket::Drifted,
        _ => Bucket::Soaking,
    }
}
fn unverified(s: &Sighting<'_>) -> Bucket {
    match (s.proves, s.healthy && s.fresh) {
        (true, true) => Bucket::Converged,
        (true, false) => applied(s),
        (false, _) => Bucket::Unverifiable,
    }
}
pub(super) struct Stand<'a> {
    rollout: &'a store::Rollout,
    snapshot: &'a Snapshot,
    named: Option<Listing<'a>>,
    now_ms: u64,
    stopping_for_ms: u64,
}
const REPORT_DELAY_MS: u64 = 10_000;

impl<'a> Stand<'a> {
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
    pub fn bucket(&mut self, row: &Row, member: &Member, fresh: bool) -> Bucket {
        let sighting = self.sighting(row, member);
        bucket(&Sighting { fresh, ..sighting })
    }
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
    fn sighting<'m>(&mut self, row: &'m Row, member: &'m Member) -> Sighting<'m>
    where
        'a: 'm,
    {
        let rollout = self.rollout;
        let (assigned, desired) = match &mut self.named {
            Some(listing) => {
                let (_, assigned, desired) = listing.decide(row, member);
                (assigned, desired)
            }
            None => (
                None,
                desired_borrowed(&subject_of(row, None), self.snapshot),
            ),
        };
        let is = |what: fn(&ResolvedAssignment<'_>) -> bool| assigned.as_ref().is_some_and(what);
        let covered = is(|assigned| assigned.covered);
        let taken_back = is(|assigned| assigned.rollback_due);
        let completed = rollout.state() == store::RolloutState::Completed;
        let open = completed || is(|assigned| assigned.open);
        let delivery = row.delivery.as_deref();
        let is_back = || {
            let came_since = delivery.is_some_and(|d| d.owned_since >= rollout.opening_epoch);
            covered && came_since && is_with_owner(row, member)
        };
        let touched = delivery.is_some_and(|d| *d.rollout == *rollout.id) || is_back();
        let brought = delivery.filter(|d| completed && *d.family == *rollout.family);
        let brought = brought.filter(|d| d.revision == rollout.to);
        let target = assigned.and_then(|assigned| target_of(row, assigned.target, &desired));
        let target = target.or(brought.map(|d| d.hash));
        let is_pinned = desired.reason == Reason::Pinned;
        let keeps_target = is_pinned && !desired.offerable && brought.is_some();
        let went_back = covered && touched && delivery.is_some_and(|d| Some(d.hash) != target);
        let refuses_next = desired.delivery.and_then(|hash| row.refusal(hash));
        let stays = refuses_next.is_some() && touched && !covered && is_anothers(row, &desired);
        let (goal, taken_back) = match delivery {
            Some(d) if went_back => (Some(d.hash), true),
            Some(d) if stays => (Some(d.hash), taken_back),
            _ => {
                let goal = desired.delivery.filter(|_| !keeps_target);
                (goal.or(brought.map(|d| d.hash)), taken_back)
            }
        };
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
fn is_anothers(row: &Row, desired: &Desired<&str>) -> bool {
    desired.owner.is_some() && desired.owner != row.owner()
}
fn is_still_there(row: &Row, member: &Member) -> bool {
    row.link != Link::Connected && is_with_owner(row, member)
}
fn is_with_owner(row: &Row, member: &Member) -> bool {
    let from = member.taken_from.as_ref();
    let from = from.map(|from| (&*from.0, &*from.1));
    from.is_some() && row.owner() == from
}
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Held {
    ByList,
    Lacking,
    Unfit,
    OtherRow,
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
    let here = |d: &Delivery| *d.family == *family && role.is_none_or(|role| *d.role == *role);
    let goes_back = touched && covered;
    let elsewhere = delivery.is_some_and(|d| !here(d)) && !goes_back && held == Held::Elsewhere;
    let roles = if touched { 1 } else { roles() };
    let excluded = exclusion(&Circumstances {
        duplicate: row.duplicate,
        reassigned: row.alias,
        re_owned: elsewhere,
        stopped: row.stopped,
        was_offered: touched,
        roles,
        accepts: row.can(AgentCapabilities::AcceptsRemoteConfig),
        many_collectors: held == Held::Unfit,
        lacks_components: held == Held::Lacking,
        other_row: held == Held::OtherRow,
        conflict: matches!(doubt, Doubt::Conflict(_)),
    });
    let has_target = delivery.is_some_and(|d| Some(d.hash) == target);
    excluded.filter(|why| !(has_target && *why == Exclusion::Relabelled))
}
