//! The state cluster: replicated documents, partition leaders, the rollout controller, and the services over them.
//!
//! `ledger` replicates documents; `control` and `inventory` are what their groups hold in memory; `partition` answers
//! agents; `controller` moves rollouts; `api` answers operators; `backup` keeps all of it in a file. It never speaks OpAMP
//! to a socket: that is `gateway`.

pub mod client;
mod clock;
pub mod cluster;
pub mod edge;
pub mod ledger;
mod trace;
mod typed;

pub mod control;

pub use fleet::{selector, wording};
pub use manifest;
pub use state::{inventory, layout};

pub mod partition;

pub mod drift;

mod checks;

mod folding;

pub mod controller;

pub mod import;
pub mod otelcol;
pub mod preview;

mod access;
pub mod api;
pub mod backup;
pub mod certificate;
pub mod coverage;
mod denials;
pub mod metrics;
pub mod notifications;
mod retention;
pub mod usage;

mod local;

#[cfg(test)]
mod frozen;

pub use local::{Config, Node, RegionReplicas, StartError, open};
