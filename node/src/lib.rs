//! A node: storage, peers, backups and the operator API around the crates `partition` and `control`.
//!
//! `ledger` stores documents in Raft and RocksDB; `cluster` and `client` reach other nodes; `edge` serves gateways; `api`
//! answers operators; `local` wires them together. It never speaks OpAMP to a socket: that is `gateway`.

pub mod client;
pub mod cluster;
pub mod edge;
pub mod ledger;
mod trace;

use ::control::{approvals, checks, folding, regions, typed};
pub use ::control::{certificate, controller, drift, preview};
pub use fleet::{selector, wording};
pub use manifest;
pub use partition::{self, control};
pub use state::{inventory, layout};

pub mod import;
pub mod otelcol;

mod access;
pub mod api;
pub mod backup;
pub mod coverage;
mod denials;
pub mod memory;
pub mod metrics;
pub mod notifications;
mod retention;
pub mod usage;

mod local;

#[cfg(test)]
mod frozen;

pub use local::{Config, Node, RegionReplicas, StartError, open};
