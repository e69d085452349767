//! The rules that give a rollout's member its status, in order. The first rule that applies decides.
//!
//! `state::partition::status` collects their input.
//!
//! 1. `rolling_back`: A member that a rollback has reached is judged by its progress towards the previous config.
//! 2. `kept_config`: A member that rejected the target and kept its earlier config needs no rollback.
//! 3. `unchanged`: A member that the rollout does not change needs no evidence.
//! 4. `pinned`, `exclusion`: A pinned or excluded member cannot be updated.
//! 5. `waiting`: A member waits until its wave opens, and is skipped if a rollback comes first.
//! 6. `refused`: A member that has failed with the target is not offered it again.
//! 7. `crashed`: A crash with the target is a failure, even if the collector has recovered.
//! 8. `leftover`: A member that still runs what the target removes has not taken the change.
//! 9. `progress`: Any other member is judged by its progress towards the target.
//!
//! These rules and those of the desired state use one definition of "was offered", `ResolvedAssignment::was_offered`.
//! The delivery that takes an agent over stores its previous owner, to which a rollback returns it.

use super::Bucket;
use crate::desired_state::Epoch;
use crate::membership::Exclusion;
use crate::offer::{Failure, Reported, State, failure_of};
use otelconfig::judge::consistency::Consistency;
use primitives::digest::Digest;

/// An agent that was healthy before its offer fails once it has been unhealthy for this long.
pub const UNHEALTHY_AFTER_MS: u64 = 30_000;

/// An agent may report its effective config later than APPLIED, so a mismatch counts only this long after the offer.
pub const DRIFTED_AFTER_MS: u64 = 300_000;

/// Some agents report APPLIED just before they restart, so what the old config had counts as left over only after this time.
const LEFTOVER_AFTER_MS: u64 = 5_000;

/// What the rules know about a member.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    pub presence: Presence,
    /// It has checked in within two intervals.
    pub seen_recently: bool,
    /// When it was listed, it ran the target and the stable revision gave it the same.
    pub unchanged: bool,
    pub wave_open: bool,
    /// See [`crate::desired_state::ResolvedAssignment::was_offered`].
    pub was_offered: bool,
    pub rollback: RollbackPhase,
    pub exclusion: Option<Exclusion>,
    /// A pin holds it at another revision.
    pub pinned: bool,
    /// Failures from this epoch on count. An operator has accepted the earlier ones, or they precede the rollout.
    pub failures_since: Epoch,
    /// When and how it failed with the config that it is due to get.
    pub refusal: Option<(Epoch, Failure)>,
    /// Its delivery in the rollout's revision.
    pub target: Option<Digest>,
    /// The delivery that it should run now. Outside an open wave or a rollback, that is its current one.
    pub goal: Option<Digest>,
    pub offer: Option<LastOffer<'a>>,
    pub report: Report,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Connected,
    Lost,
    /// Lost after it had converged, or after a clean stop. [`crate::churn`] judges these departures together.
    Departed,
    /// Disconnected cleanly.
    Left,
}

/// How far a rollback has come for one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollbackPhase {
    /// No rollback covers it.
    None,
    /// It is covered, but other roles go first or the rollback is halted.
    Queued,
    Reached,
}

/// A member's last authorised offer.
#[derive(Clone, Copy, Debug)]
pub struct LastOffer<'a> {
    pub hash: Digest,
    pub state: State,
    pub error: &'a str,
    /// When it timed out or, until then, when it was made.
    pub epoch: Epoch,
    pub age_ms: u64,
    /// The agent's health before the offer.
    pub was_healthy: bool,
    /// How the effective config compares with it.
    pub effective: Consistency,
    /// When the collector last exited unexpectedly after applying it.
    pub crashed: Option<Epoch>,
    /// Since when, and for how many milliseconds, the agent has applied it and still runs something that it removes.
    pub leftover: Option<(Epoch, u64)>,
}

/// What a member last reported.
#[derive(Clone, Copy, Debug)]
pub struct Report {
    /// It declares ReportsRemoteConfig.
    pub has_statuses: bool,
    pub status: Option<(Digest, Reported)>,
    /// True for agents that do not report health.
    pub healthy: bool,
    /// Time since `healthy` changed.
    pub health_age_ms: u64,
    /// Set if its bad health may be a clean stop: the report's age from which a recent check-in must be a later one.
    pub stopping_for_ms: Option<u64>,
    /// The rollout changes its role's collector version, and it reports another one.
    pub is_not_upgraded: bool,
    /// Its effective config has components or pipelines that it was not sent.
    pub has_additions: bool,
}

pub fn bucket(member: &Member<'_>) -> Bucket {
    None
        // A member that a rollback has reached is judged by its progress towards the previous config.
        .or_else(|| member.rolling_back())
        // A member that rejected the target and kept its earlier config needs no rollback.
        .or_else(|| member.kept_config())
        // A member that the rollout does not change needs no evidence.
        .or_else(|| member.unchanged())
        // A pinned or excluded member cannot be updated.
        .or_else(|| member.pinned.then_some(Bucket::Pinned))
        .or_else(|| member.exclusion.map(|_| Bucket::Excluded))
        // A member waits until its wave opens, and is skipped if a rollback comes first.
        .or_else(|| member.waiting())
        // A member that has failed with the target is not offered it again.
        .or_else(|| member.refused())
        // A crash with the target is a failure, even if the collector has recovered.
        .or_else(|| member.crashed())
        // A member that still runs what the target removes has not taken the change.
        .or_else(|| member.leftover())
        // Any other member is judged by its progress towards the target.
        .unwrap_or_else(|| member.progress(member.goal_offer().filter(|_| member.has_target())))
}

/// The member's status if it was seen recently, and if it was not.
pub fn buckets(member: &Member<'_>) -> (Bucket, Bucket) {
    let with = |seen_recently| {
        bucket(&Member {
            seen_recently,
            ..*member
        })
    };
    let recent = with(true);
    // A check-in proves only convergence, or that bad health was no clean stop.
    let stale = match recent {
        Bucket::Converged
        | Bucket::Returned
        | Bucket::Pinned
        | Bucket::Drifted
        | Bucket::Failed(Failure::Unhealthy) => with(false),
        same => same,
    };
    (recent, stale)
}

impl<'a> Member<'a> {
    /// Whether a member that is [applying](Bucket::Applying) already runs the target. Its Supervisor then only waits for
    /// the end of its apply timeout, so gates count it like a converged member.
    ///
    /// What a local file adds is judged only after APPLIED, so a member with additions has to wait for that.
    pub fn is_running(&self) -> bool {
        let offer = self.offer.filter(|_| self.has_target());
        offer.is_some_and(|it| it.effective == Consistency::Agrees)
            && self.report.healthy
            && !self.report.is_not_upgraded
            && !self.report.has_additions
    }

    fn rolling_back(&self) -> Option<Bucket> {
        let is_due = self.rollback == RollbackPhase::Reached && self.was_offered;
        is_due.then(|| match self.progress(self.goal_offer()) {
            Bucket::Converged if !self.pinned => Bucket::Returned,
            Bucket::PendingPickup if self.exclusion.is_some() => Bucket::Excluded,
            Bucket::PendingPickup | Bucket::Converged if self.pinned => Bucket::Pinned,
            Bucket::PendingPickup if self.refusal.is_some() => Bucket::Refused,
            other => other,
        })
    }

    /// See [`crate::baseline`], which removes the offer from such a member's record.
    fn kept_config(&self) -> Option<Bucket> {
        let (failed, _) = self.refusal.filter(|_| self.offer.is_none())?;
        (self.is_covered() && failed >= self.failures_since).then_some(Bucket::Returned)
    }

    fn unchanged(&self) -> Option<Bucket> {
        let has_moved = matches!(
            self.exclusion,
            Some(Exclusion::ReOwned | Exclusion::Stopped)
        );
        (self.unchanged && !self.pinned && !has_moved).then_some(Bucket::Unchanged)
    }

    fn waiting(&self) -> Option<Bucket> {
        (!self.was_offered && (self.is_covered() || !self.wave_open)).then_some(Bucket::Waiting)
    }

    fn refused(&self) -> Option<Bucket> {
        let (failed, failure) = self.refusal.filter(|_| !self.has_target())?;
        Some(match failed < self.failures_since {
            true => Bucket::Refused,
            false => Bucket::Failed(failure),
        })
    }

    fn crashed(&self) -> Option<Bucket> {
        let crashed = self.offer.filter(|_| self.has_target())?.crashed?;
        (crashed >= self.failures_since).then_some(Bucket::Failed(Failure::Crashed))
    }

    fn leftover(&self) -> Option<Bucket> {
        let offer = self
            .offer
            .filter(|it| self.has_target() && it.state == State::Applied)?;
        let (found, age_ms) = offer.leftover?;
        (found >= self.failures_since).then_some(match age_ms < LEFTOVER_AFTER_MS {
            true => Bucket::Soaking,
            false => Bucket::Failed(Failure::Rejected),
        })
    }

    /// `offer` is `None` if the config that the member is due to get has not been offered yet.
    fn progress(&self, offer: Option<LastOffer<'_>>) -> Bucket {
        let Some(offer) = offer else {
            return match self.presence {
                Presence::Connected => Bucket::PendingPickup,
                Presence::Left => Bucket::Left,
                Presence::Lost | Presence::Departed => Bucket::NotReached,
            };
        };
        if self.failed_earlier(&offer) {
            return Bucket::Refused;
        }
        match (self.presence, offer.state) {
            (_, State::Failed) => Bucket::Failed(failure_of(offer.error)),
            (_, State::RolledBackByAgent) => Bucket::Failed(Failure::RolledBackByAgent),
            (Presence::Left | Presence::Departed, _) => Bucket::Left,
            // A withdrawn offer was never sent, so it cannot be why the agent is silent.
            (Presence::Lost, State::Withdrawn) => Bucket::NotReached,
            (Presence::Lost, _) => Bucket::Failed(Failure::Vanished),
            (_, State::NoAnswer | State::Offered) if !self.report.has_statuses => {
                self.without_status(&offer)
            }
            (_, State::NoAnswer) => Bucket::Failed(Failure::NoAnswer),
            (_, State::Offered | State::Withdrawn) => Bucket::PendingPickup,
            (_, State::Applying) => Bucket::Applying,
            (_, State::Applied) => self.applied(&offer),
        }
    }

    /// APPLIED only means that a timer has run out at the agent, so its health and effective config must agree.
    fn applied(&self, offer: &LastOffer<'_>) -> Bucket {
        if !self.report.healthy {
            return self.unhealthy(offer);
        }
        let reports_it = self.report.status == Some((offer.hash, Reported::Applied));
        let contradicts = offer.effective == Consistency::Contradicts;
        match (reports_it && self.seen_recently, contradicts) {
            (true, _) if self.report.is_not_upgraded => Bucket::Drifted,
            (true, false) => Bucket::Converged,
            (true, true) if offer.age_ms >= DRIFTED_AFTER_MS => Bucket::Drifted,
            _ => Bucket::Soaking,
        }
    }

    fn unhealthy(&self, offer: &LastOffer<'_>) -> Bucket {
        let age_ms = self.report.health_age_ms;
        let has_checked_in = |after_ms| self.seen_recently && age_ms >= after_ms;
        let is_running = self.report.stopping_for_ms.is_none_or(has_checked_in);
        match offer.was_healthy {
            _ if age_ms < UNHEALTHY_AFTER_MS => Bucket::Soaking,
            false => Bucket::WasUnhealthy,
            true if is_running => Bucket::Failed(Failure::Unhealthy),
            true => Bucket::Soaking,
        }
    }

    /// An agent that reports no config status converges by its effective config.
    fn without_status(&self, offer: &LastOffer<'_>) -> Bucket {
        match offer.effective {
            Consistency::Agrees if self.report.healthy && self.seen_recently => Bucket::Converged,
            Consistency::Agrees => self.applied(offer),
            _ => Bucket::Unverifiable,
        }
    }

    /// Whether another rollout made the offer, and its failure no longer counts.
    fn failed_earlier(&self, offer: &LastOffer<'_>) -> bool {
        let has_failed = matches!(
            offer.state,
            State::Failed | State::RolledBackByAgent | State::NoAnswer
        );
        let failed = self.refusal.map_or(offer.epoch, |(failed, _)| failed);
        has_failed && !self.was_offered && failed < self.failures_since
    }

    fn is_covered(&self) -> bool {
        self.rollback != RollbackPhase::None
    }

    fn goal_offer(&self) -> Option<LastOffer<'a>> {
        self.offer.filter(|offer| Some(offer.hash) == self.goal)
    }

    fn has_target(&self) -> bool {
        self.goal_offer().is_some() && self.goal == self.target
    }
}
