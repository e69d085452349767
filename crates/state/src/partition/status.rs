//! Gives each member of a rollout its status, by collecting what the rules of [`fleet::bucket`] need from its row.
//!
//! This runs for up to a million members at a time, so it copies no names. [`cache`] keeps the results between passes.

pub mod cache;
mod exclusion;

use fleet::bucket::{self, Bucket, LastOffer, Presence, Report, RollbackPhase, bucket};
use fleet::desired_state::{
    Desired, Reason, ResolvedAssignment, RevisionNumber, Snapshot, desired_borrowed,
};
use fleet::restored::Doubt;
use otelconfig::family::stop_delivery;
use otelconfig::judge::consistency::Consistency;
use primitives::digest::Digest;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link, Match};

pub use exclusion::{doubt_condition, excluded_condition};

use super::listing::Listing;
use super::subject_of;
use crate::control::failures_since;
use crate::inventory::{Delivery, Member, Row};

/// The most by which a report's time in the record precedes its time in presence.
const REPORT_DELAY_MS: u64 = 10_000;

/// One scan of a rollout's members.
pub struct StatusScan<'a> {
    rollout: &'a store::Rollout,
    snapshot: &'a Snapshot,
    /// `None` once the rollout has completed or been superseded, since the snapshot then drops it.
    listing: Option<Listing<'a>>,
    now_ms: u64,
    /// See [`Report::stopping_for_ms`].
    stopping_for_ms: u64,
}

/// One member during a scan.
struct Case<'c> {
    scan: &'c StatusScan<'c>,
    row: &'c Row,
    member: &'c Member,
    /// `None` if the snapshot lacks the rollout or the member's role.
    wave: Option<ResolvedAssignment<'c>>,
    desired: Desired<&'c str>,
    was_offered: bool,
}

impl<'a> StatusScan<'a> {
    /// `recent_ms` is how long after a check-in an agent counts as seen recently.
    pub fn of(
        rollout: &'a store::Rollout,
        snapshot: &'a Snapshot,
        now_ms: u64,
        recent_ms: u64,
    ) -> Self {
        StatusScan {
            stopping_for_ms: recent_ms + REPORT_DELAY_MS,
            rollout,
            snapshot,
            listing: Listing::of(snapshot, &rollout.id),
            now_ms,
        }
    }

    pub fn bucket(&mut self, row: &Row, member: &Member, seen_recently: bool) -> Bucket {
        bucket(&bucket::Member {
            seen_recently,
            ..self.member(row, member)
        })
    }

    /// See [`bucket::Member::is_running`].
    pub fn is_running(&mut self, row: &Row, member: &Member) -> bool {
        self.member(row, member).is_running()
    }

    /// The input of the rules, with `seen_recently` unset.
    fn member<'r>(&mut self, row: &'r Row, member: &Member) -> bucket::Member<'r> {
        let case = self.case(row, member);
        let target = case.target();
        let (goal, rollback) = case.goal(target);
        // A member refuses the target even while the rollout is paused, when its goal is its current config.
        let due = match rollback == RollbackPhase::Reached && row.delivery.is_some() {
            true => goal,
            false => target.or(goal),
        };
        bucket::Member {
            presence: presence(row),
            seen_recently: false,
            unchanged: member.unchanged,
            wave_open: case.scan.is_completed() || case.wave.is_some_and(|wave| wave.open),
            was_offered: case.was_offered,
            rollback,
            exclusion: case.exclusion(target),
            pinned: case.is_pinned(target, rollback),
            failures_since: failures_since(case.scan.rollout),
            refusal: due.and_then(|hash| row.refusal(hash)),
            target,
            goal,
            // A member of a restart has had the target all along.
            offer: (case.scan.last_offer(row))
                .filter(|_| case.was_offered || case.scan.rollout.restart.is_none()),
            report: case.report(),
        }
    }

    fn case<'c>(&'c mut self, row: &'c Row, member: &'c Member) -> Case<'c> {
        let (agent, wave, desired) = match &mut self.listing {
            Some(listing) => listing.decide(row, member),
            None => {
                let agent = subject_of(row, None);
                let desired = desired_borrowed(&agent, self.snapshot);
                (agent, None, desired)
            }
        };
        let was_offered = match &wave {
            Some(wave) => wave.was_offered(&agent),
            None => agent.offered_by == self.rollout.id,
        };
        Case {
            scan: self,
            row,
            member,
            wave,
            desired,
            was_offered,
        }
    }

    fn is_completed(&self) -> bool {
        self.rollout.state() == store::RolloutState::Completed
    }

    fn last_offer<'r>(&self, row: &'r Row) -> Option<LastOffer<'r>> {
        let delivery = row.delivery.as_deref()?;
        Some(LastOffer {
            hash: delivery.hash,
            state: delivery.state,
            error: &delivery.error,
            epoch: delivery.unanswered,
            age_ms: self.now_ms.saturating_sub(delivery.offered_ms),
            was_healthy: delivery.was_healthy,
            effective: match delivery.effective {
                Match::Yes | Match::More => Consistency::Agrees,
                Match::No => Consistency::Contradicts,
                Match::Unknown => Consistency::Unknown,
            },
            crashed: row.crashed().filter(|_| !self.is_completed()),
            // Going back is always possible, and the baseline is meant to uncover local files.
            leftover: row
                .leftover()
                .filter(|_| !self.is_completed() && !self.rollout.back)
                .map(|it| (it.found, self.now_ms.abs_diff(it.found_ms))),
        })
    }
}

impl Case<'_> {
    fn target(&self) -> Option<Digest> {
        if self.was_given_back() && !matches!(self.desired.reason, Reason::Wave { .. }) {
            return self.row.delivery.as_ref().map(|it| it.hash);
        }
        let target = self
            .wave
            .and_then(|wave| target_of(self.row, &wave, &self.desired));
        target.or_else(|| self.completed_delivery())
    }

    /// Whether the rollout has returned the member to the family that it was taken from. That family's config is then its target.
    fn was_given_back(&self) -> bool {
        let rollout = self.scan.rollout;
        self.row.delivery.as_deref().is_some_and(|last| {
            *last.family != *rollout.family
                && *last.rollout == *rollout.id
                && self
                    .scan
                    .snapshot
                    .family(&rollout.family)
                    .is_some_and(|it| it.gives_back(RevisionNumber(rollout.to), &last.family))
        })
    }

    /// The member's delivery, if the rollout has completed and the member has its revision.
    fn completed_delivery(&self) -> Option<Digest> {
        let (rollout, delivery) = (self.scan.rollout, self.row.delivery.as_deref()?);
        let has_it = *delivery.family == *rollout.family && delivery.revision == rollout.to;
        (self.scan.is_completed() && has_it).then_some(delivery.hash)
    }

    fn goal(&self, target: Option<Digest>) -> (Option<Digest>, RollbackPhase) {
        let phase = match self.wave {
            Some(wave) if wave.rollback_due => RollbackPhase::Reached,
            Some(wave) if wave.covered => RollbackPhase::Queued,
            _ => RollbackPhase::None,
        };
        match self.row.delivery.as_deref() {
            // Halting a rollback does not undo the offers that it has made.
            Some(last) if self.is_rolled_back(last, target) => {
                (Some(last.hash), RollbackPhase::Reached)
            }
            Some(last) if self.refuses_next_owner() => (Some(last.hash), phase),
            _ if self.is_pinned_on_target() => (self.completed_delivery(), phase),
            _ => (self.desired.delivery.or(self.completed_delivery()), phase),
        }
    }

    fn is_covered(&self) -> bool {
        self.wave.is_some_and(|wave| wave.covered)
    }

    /// Whether the member's last offer has already replaced what the rollback takes away.
    fn is_rolled_back(&self, last: &Delivery, target: Option<Digest>) -> bool {
        let revision = RevisionNumber::stored(last.revision);
        let is_replaced = |wave: ResolvedAssignment<'_>| wave.is_replaced(&last.family, revision);
        self.is_covered()
            && self.was_offered
            && Some(last.hash) != target
            && last.hash != stop_delivery()
            && !self.wave.is_some_and(is_replaced)
    }

    /// An updated member that another owner claims stays on the target if it has failed with that owner's config.
    fn refuses_next_owner(&self) -> bool {
        let Desired {
            owner, delivery, ..
        } = self.desired;
        delivery.is_some_and(|hash| self.row.refusal(hash).is_some())
            && self.was_offered
            && !self.is_covered()
            && owner.is_some()
            && owner != self.row.owner()
    }

    /// A selector pin only withholds offers, so it does not take a completed rollout's revision away.
    fn is_pinned_on_target(&self) -> bool {
        self.desired.reason == Reason::Pinned
            && !self.desired.offerable
            && self.completed_delivery().is_some()
    }

    fn is_pinned(&self, target: Option<Digest>, rollback: RollbackPhase) -> bool {
        let is_held_back = self.desired.delivery != target && !self.is_pinned_on_target();
        self.desired.reason == Reason::Pinned
            && (is_held_back || rollback == RollbackPhase::Reached)
    }

    fn report(&self) -> Report {
        let (row, scan) = (self.row, self.scan);
        Report {
            has_statuses: row.can(AgentCapabilities::ReportsRemoteConfig),
            // A report from before a restore is no evidence.
            status: (row.reported).filter(|_| doubt(row, scan.snapshot) != Doubt::Unheard),
            healthy: row.healthy,
            health_age_ms: scan.now_ms.saturating_sub(row.health_since_ms),
            stopping_for_ms: row.may_be_stopping().then_some(scan.stopping_for_ms),
            is_not_upgraded: row.runs_other_version() && self.changes_version(),
            has_additions: row
                .delivery
                .as_ref()
                .is_some_and(|it| it.effective == Match::More),
        }
    }

    /// Whether the rollout changes the collector version of the member's role. Otherwise an agent that could not be
    /// upgraded earlier counts by its config, so that it holds up no later change.
    fn changes_version(&self) -> bool {
        let rollout = self.scan.rollout;
        let Some(family) = self.scan.snapshot.family(&rollout.family) else {
            return false;
        };
        let target = family.roles(RevisionNumber(rollout.to));
        target.get(self.member.role as usize).is_some_and(|new| {
            let old = family.role(RevisionNumber(rollout.from), &new.name);
            let [old, new] = [old, Some(new)].map(|it| Some(&it?.collector.as_ref()?.version));
            old != new
        })
    }
}

fn presence(row: &Row) -> Presence {
    match row.link {
        Link::Connected => Presence::Connected,
        Link::Left => Presence::Left,
        Link::Lost if row.has_converged() || row.has_stopped_cleanly() => Presence::Departed,
        Link::Lost | Link::Unspecified => Presence::Lost,
    }
}

fn doubt(row: &Row, snapshot: &Snapshot) -> Doubt {
    row.last_full_report().doubt(snapshot.epoch.incarnation())
}

/// A member's delivery in the target. One whose key changed after its update keeps the target of its old row.
fn target_of<S>(row: &Row, wave: &ResolvedAssignment<'_>, desired: &Desired<S>) -> Option<Digest> {
    let role = wave.target;
    match desired.reason {
        Reason::Wave { .. } => desired.delivery,
        // The target also delivers what a pinned member runs if it only brings an add-on, but not to this member.
        Reason::Pinned => subject_of(row, None).kept_delivery(wave.family, role),
        _ => {
            let offered = row.delivery.as_ref().map(|delivery| delivery.hash);
            let kept = offered.filter(|hash| role.delivers(*hash));
            kept.or_else(|| super::subject_of(row, None).first_delivery_in(role))
        }
    }
}

#[cfg(test)]
mod tests;
