//! The rules for agents and rollouts, as pure functions: no clock, randomness or I/O.
//!
//! Start with `desired_state`, which says what an agent should run, then `offer` and `rollout`. `tests/sim/tests/scenarios`
//! shows them at work. What a config means is in the crate `otelconfig`.
//!
//! # Invariants
//!
//! - No clock, randomness, I/O or async, and serde only as derives for reasons and for queries between nodes. Time and
//!   seeds are arguments. Clippy bans clocks and hash maps here.
//! - `desired()` is the only source of what an agent should run. Offers, displayed states and rollout counts all use
//!   it.
//! - The rules read only the families that own, list, lend or select an agent. `desired_state::Difference` relies on
//!   that to skip agents.
//! - A hash mismatch alone never causes an offer. A Supervisor answers a repeated config with `APPLIED` regardless of
//!   health, so resending would make a failed config look fixed.
//! - `roles.rs` matches a role across revisions that rename, split or merge it. Do not look roles up by name alone.

pub mod sdk;

pub mod flows;

pub mod baseline;
pub mod desired_state;
pub mod offer;
pub mod restored;

pub mod governance;
pub mod revisions;
pub mod roles;
pub mod source;
pub mod versions;

pub mod account;
pub mod bucket;
pub mod budget;
pub mod churn;
pub mod membership;
pub mod queues;
pub mod reasons;
pub mod rollout;
pub mod waves;

pub mod compliance;
pub mod drift;

pub mod audit;
pub mod certificate;
pub mod coverage;
pub mod evidence;
pub mod protection;
pub mod usage;

#[cfg(test)]
mod testing;
