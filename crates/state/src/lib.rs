//! The state of a cluster without its replication: documents, the rule that changes them, what is kept of them in memory,
//! and what a partition leader decides by them.
//!
//! `ledger` is the rule; `control` and `inventory` are what readers keep in memory; `partition` decides about agents and
//! `drift` about what they run. Sans-I/O: the shells around it are in `node`, over RocksDB and gRPC, and in `sim`, over
//! simulated disks and a simulated network.
//!
//! Both kinds of group use the one state machine in `ledger`, so only one `apply()` has to be deterministic. They
//! differ in their `Mirror`, the in-memory view. A collector package is the first step of a delivery, whose hash covers
//! it, so waves and rollbacks treat it like a config.
//!
//! # Invariants
//!
//! - No clock, randomness, I/O or async, and no dependence on hash order.
//! - Proposers evaluate; `apply()` only compares and stores. It never reads a selector, config or plan, so replicas
//!   running different versions stay identical.
//! - A rule reads an agent's facts only as `crates/fleet/src/desired_state/fact_tests.rs` says, or the catalog's groups
//!   would be wrong.
//! - A leader scans all connected agents at most 10 s apart, and in between checks only those that can time out.
//! - Old revisions and rollouts are on disk only, so search their summaries (`crates/state/src/control/history.rs`).
//!   Write a revision with `Documents::put_revision`, and read a stored file with `files::text`.
//! - Heartbeats are not replicated. Only transitions between connected, lost and left are stored.

pub mod layout;
pub mod ledger;

pub mod catalog;
pub mod control;
pub mod inheritance;
pub mod inventory;

pub mod partition;

pub mod account;
pub mod bridge;
pub mod drift;
pub mod freezes;
pub mod leaks;
pub mod retention;

mod repack;
mod rising;
pub mod wire;

pub use rising::Rising;
