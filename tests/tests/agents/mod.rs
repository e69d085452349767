//! The inventory: what agents report and run, who owns them, and what they deliver.

mod archive;
mod bridge;
mod collector_upgrades;
mod coverage;
mod delivery_status;
mod drift;
mod labels;
mod ownership;
mod pods;
mod reports;
mod throughput;
mod usage;
