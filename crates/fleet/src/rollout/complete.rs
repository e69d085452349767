//! A rollout is complete when every member has converged, is unchanged or is a named exception.
//!
//! A wave passes at 99 % by default, but its remaining members must still converge before the rollout completes. A
//! failed member is not an exception: an operator must retry it, accept the failure by resuming, or roll back.

use super::{Observed, Rollout};
use crate::bucket::{Bucket, Counts};

/// Members that keep a rollout from being complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outstanding {
    /// Waiting, pending pickup, applying, soaking, or back on their previous config.
    pub in_flight: u64,
    /// Excludes failures that an operator has accepted.
    pub failed: u64,
}

impl Outstanding {
    /// Sums all roles and waves. The caller must check that the evidence is fresh.
    pub fn of(rollout: &Rollout, observed: &Observed) -> Self {
        let mut all = Outstanding::default();
        for role in &rollout.roles {
            for (wave, counts) in observed.waves(&role.name).iter().enumerate() {
                let accepted = role.accepted(u32::try_from(wave).unwrap_or(u32::MAX));
                all.in_flight += in_flight(counts);
                all.failed += counts.failures().saturating_sub(accepted.failures);
            }
        }
        all
    }

    pub fn is_none(&self) -> bool {
        *self == Outstanding::default()
    }
}

fn in_flight(counts: &Counts) -> u64 {
    let buckets = [
        Bucket::Waiting,
        Bucket::PendingPickup,
        Bucket::Applying,
        Bucket::Soaking,
        Bucket::Returned,
    ];
    buckets.iter().map(|bucket| counts.of(*bucket)).sum()
}
