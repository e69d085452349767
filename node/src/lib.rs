//! A node: storage, peers and backups around the crates `partition` and `control`.
//!
//! Modules depend only on those in earlier lines:
//!
//! 1. `ledger` and `store` keep documents in Raft and RocksDB.
//! 2. `peers`, `replicas` and `client` reach partitions here and on other nodes.
//! 3. `local` defines [`Node`].
//! 4. `cluster` serves other nodes and `edge` serves gateways; `backup`, `notifications` and the like do their own work.
//! 5. `lifecycle` starts and stops all of it.
//!
//! # Invariants
//!
//! - Webhook deliveries are queued by the entry that records their source's progress.
//! - A node never writes OpAMP to a socket.

mod access;
mod actor;
pub mod backup;
pub mod client;
pub mod cluster;
pub mod coverage;
mod denials;
pub mod disk;
pub mod edge;
#[cfg(test)]
mod frozen;
pub mod gateways;
pub mod idempotency;
mod last_run;
mod leaks;
pub mod ledger;
mod lifecycle;
mod local;
pub mod memory;
pub mod metrics;
pub mod notifications;
pub mod otelcol;
pub mod peers;
mod replicas;
mod retention;
mod storage;
mod store;
mod trace;
pub mod usage;

pub use actor::Actor;
pub use lifecycle::Config;
pub use local::Node;
pub use replicas::RegionReplicas;
pub use store::{StartError, group_of, open};
