//! The status of a rollout's member. Each member is in exactly one bucket, so that the counts add up.

mod rules;

pub use rules::{
    DRIFTED_AFTER_MS, LastOffer, Member, Presence, Report, RollbackPhase, UNHEALTHY_AFTER_MS,
    bucket, buckets,
};

use crate::offer::Failure;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// In display order.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, IntoStaticStr,
)]
#[strum(serialize_all = "lowercase")]
pub enum Bucket {
    /// Its wave has not opened.
    Waiting,
    /// Due to be offered the config, or has not responded to the offer.
    #[strum(serialize = "pending pickup")]
    PendingPickup,
    Applying,
    /// Has applied the config, but its health or effective config does not confirm that yet.
    Soaking,
    /// Runs the config and is healthy.
    Converged,
    /// The target gives it the same delivery as the stable revision.
    Unchanged,
    #[strum(transparent)]
    Failed(Failure),
    /// Unhealthy, as it was before its offer.
    #[strum(serialize = "was unhealthy")]
    WasUnhealthy,
    /// Silent since before its offer.
    #[strum(serialize = "not reached")]
    NotReached,
    /// Reports neither a config status nor a matching effective config.
    Unverifiable,
    /// Disconnected cleanly, or went silent after it had converged.
    Left,
    /// Its record is gone.
    Deleted,
    /// Failed with this config before [`Member::failures_since`].
    Refused,
    /// See [`crate::membership::Exclusion`].
    Excluded,
    /// Rolled back, and converged on its previous config.
    Returned,
    /// Held at another revision by a pin.
    Pinned,
    /// Has applied the config, but runs something else: its host overrides it, or its collector was not upgraded.
    Drifted,
}

/// Every bucket. Stored counts are in this order: new ones go to the end.
pub const ALL: [Bucket; 23] = [
    Bucket::Waiting,
    Bucket::PendingPickup,
    Bucket::Applying,
    Bucket::Soaking,
    Bucket::Converged,
    Bucket::Unchanged,
    Bucket::Failed(Failure::Rejected),
    Bucket::Failed(Failure::Crashed),
    Bucket::Failed(Failure::RolledBackByAgent),
    Bucket::Failed(Failure::Unhealthy),
    Bucket::Failed(Failure::NoAnswer),
    Bucket::Failed(Failure::Vanished),
    Bucket::WasUnhealthy,
    Bucket::NotReached,
    Bucket::Unverifiable,
    Bucket::Left,
    Bucket::Deleted,
    Bucket::Refused,
    Bucket::Excluded,
    Bucket::Returned,
    Bucket::Pinned,
    Bucket::Failed(Failure::FlowLost),
    Bucket::Drifted,
];

/// Members by bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts([u64; ALL.len()]);

// === impl Bucket ===

impl Bucket {
    /// The name in filters, JSON and text.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a rollout can complete without such a member. An agent that was already unhealthy, reports no status or has
    /// a local override would otherwise keep every rollout open for ever.
    pub fn is_named_exception(self) -> bool {
        matches!(
            self,
            Bucket::WasUnhealthy
                | Bucket::NotReached
                | Bucket::Unverifiable
                | Bucket::Left
                | Bucket::Deleted
                | Bucket::Refused
                | Bucket::Excluded
                | Bucket::Pinned
                | Bucket::Drifted
        )
    }
}

// === impl Counts ===

impl Counts {
    /// From members by bucket, in the order of [`ALL`]; what is missing is 0.
    pub fn from_members(members: &[u64]) -> Self {
        let mut counts = Counts::default();
        for (mine, theirs) in counts.0.iter_mut().zip(members) {
            *mine = *theirs;
        }
        counts
    }

    /// Members by bucket, in the order of [`ALL`].
    pub fn by_bucket(&self) -> &[u64] {
        &self.0
    }

    /// One more member in this bucket.
    pub fn add(&mut self, bucket: Bucket) {
        self.0[index(bucket)] += 1;
    }

    /// Moves up to `members` from one bucket to another.
    pub fn transfer(&mut self, from: Bucket, to: Bucket, members: u64) {
        let members = members.min(self.of(from));
        self.0[index(from)] -= members;
        self.0[index(to)] += members;
    }

    /// Members in this bucket.
    pub fn of(&self, bucket: Bucket) -> u64 {
        self.0[index(bucket)]
    }

    /// All members.
    pub fn members(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Adds another partition's counts.
    pub fn merge(&mut self, other: &Counts) {
        for (mine, theirs) in self.0.iter_mut().zip(other.0) {
            *mine += theirs;
        }
    }

    /// Members whose status is final. Unreachable, pinned and excluded members are not, since they may still be updated.
    pub fn outcomes(&self) -> u64 {
        let open = [
            Bucket::Waiting,
            Bucket::PendingPickup,
            Bucket::Applying,
            Bucket::Soaking,
            Bucket::NotReached,
            Bucket::Unverifiable,
            Bucket::Excluded,
            Bucket::Pinned,
            Bucket::Drifted,
        ];
        self.members() - open.iter().map(|bucket| self.of(*bucket)).sum::<u64>()
    }

    /// Failed members of any kind.
    pub fn failures(&self) -> u64 {
        self.failed().map(|(_, count)| count).sum()
    }

    /// Members whose failure [is harmful](Failure::is_harmful).
    pub fn harmful(&self) -> u64 {
        let failed = self.failed().filter(|(failure, _)| failure.is_harmful());
        failed.map(|(_, count)| count).sum()
    }

    /// The failure that most members have, and how many; among those that spread, or among the others. Ties go to the one
    /// named first.
    pub fn main_failure(&self, is_harmful: bool) -> Option<(Failure, u64)> {
        let failed = self
            .failed()
            .filter(|(failure, _)| failure.is_harmful() == is_harmful);
        failed.max_by_key(|(failure, count)| (*count, std::cmp::Reverse(*failure)))
    }

    /// Each failure that members have, and how many.
    fn failed(&self) -> impl Iterator<Item = (Failure, u64)> {
        ALL.iter().filter_map(|bucket| match bucket {
            Bucket::Failed(failure) if self.of(*bucket) > 0 => Some((*failure, self.of(*bucket))),
            _ => None,
        })
    }

    /// Members whose outcome counts for the gate: not in a named exception.
    pub fn reachable(&self) -> u64 {
        let exceptions = [
            Bucket::Unchanged,
            Bucket::WasUnhealthy,
            Bucket::NotReached,
            Bucket::Unverifiable,
            Bucket::Left,
            Bucket::Deleted,
            Bucket::Refused,
            Bucket::Excluded,
            Bucket::Returned,
            Bucket::Pinned,
            Bucket::Drifted,
        ];
        self.members()
            - exceptions
                .iter()
                .map(|bucket| self.of(*bucket))
                .sum::<u64>()
    }
}

/// The position in [`ALL`]. A `match` is faster than a search, which matters for a million members.
fn index(bucket: Bucket) -> usize {
    match bucket {
        Bucket::Waiting => 0,
        Bucket::PendingPickup => 1,
        Bucket::Applying => 2,
        Bucket::Soaking => 3,
        Bucket::Converged => 4,
        Bucket::Unchanged => 5,
        Bucket::Failed(Failure::Rejected) => 6,
        Bucket::Failed(Failure::Crashed) => 7,
        Bucket::Failed(Failure::RolledBackByAgent) => 8,
        Bucket::Failed(Failure::Unhealthy) => 9,
        Bucket::Failed(Failure::NoAnswer) => 10,
        Bucket::Failed(Failure::Vanished) => 11,
        Bucket::WasUnhealthy => 12,
        Bucket::NotReached => 13,
        Bucket::Unverifiable => 14,
        Bucket::Left => 15,
        Bucket::Deleted => 16,
        Bucket::Refused => 17,
        Bucket::Excluded => 18,
        Bucket::Returned => 19,
        Bucket::Pinned => 20,
        Bucket::Failed(Failure::FlowLost) => 21,
        Bucket::Drifted => 22,
    }
}

#[cfg(test)]
mod tests;
