//! What a partition leader decides about its agents. Its shell is in `node`: turns, proposals, leases and streams.
//!
//! [`evaluate`](evaluate::evaluate) says what one report means, [`presence`] who was heard when, [`due`] whom something
//! waits for, [`room`] and [`occupancy`] how many more offers may be made, [`stand`] where a rollout's members are.

mod affected;
pub mod assignment;
pub mod body;
pub mod config;
pub mod conversation;
pub mod counting;
#[cfg(test)]
pub(crate) mod drawn;
pub mod due;
pub mod evaluate;
pub mod expiry;
pub mod listing;
pub mod liveness;
pub mod merge;
pub mod occupancy;
mod packages;
pub mod presence;
pub mod quotas;
pub mod room;
pub mod stand;
mod supervisor;
pub mod timing;
pub mod withdraw;

use std::time::Duration;

pub use affected::is_affected;
pub use assignment::{assignment_of, assignments_of};
pub use config::{delivered_config, desired_config, merged_config, unstable_keys};
pub use due::{
    Beside, desired_of, is_due, is_failing, keeps_row_in_rollout, next_for, other_claims, state_of,
};
pub use evaluate::{SERVER_CAPABILITIES, history_key};
pub use liveness::is_quiet;
pub use stand::{doubt_condition, excluded_condition};

use due::subject_of;

/// Milliseconds of a duration.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
