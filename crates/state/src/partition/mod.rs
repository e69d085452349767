//! A partition leader's decisions about its agents. Locks, proposals and leases are in the `partition` crate.
//!
//! [`evaluate`](evaluate::evaluate) handles one report, [`presence`] tracks when agents were last seen, [`due`] finds
//! agents with pending work, [`quota`] and [`occupancy`] limit offers, and [`status`] gives a rollout member's status.

mod affected;
pub mod allocation;
#[cfg(test)]
pub(crate) mod arbitrary;
pub mod assignment;
pub mod body;
pub mod config;
pub mod counting;
mod delivered;
pub mod due;
pub mod effective;
mod errors;
pub mod evaluate;
pub mod expiry;
pub mod listing;
pub mod liveness;
pub mod merge;
pub mod occupancy;
mod packages;
pub mod presence;
pub mod quota;
pub mod session;
pub mod status;
mod supervisor;
pub mod timing;
pub mod withdraw;

use std::time::Duration;

pub use affected::is_affected;
pub use assignment::{assignment_of, assignments_of};
pub use config::{delivered_config, desired_config, merged_config, removals, unstable_keys};
pub use delivered::Delivered;
pub use due::{StateContext, desired_of, is_due, next_for, other_claims, state_of, subject_of};
pub use evaluate::{SERVER_CAPABILITIES, history_key};
pub use liveness::is_quiet;
pub use status::{doubt_condition, excluded_condition};

/// Saturates at `u64::MAX`.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
