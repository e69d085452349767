//! Tests of the `muster` binary as a whole, in one binary so that they are linked once. They are grouped by the
//! subjects of the manual.
#![allow(clippy::unwrap_used, reason = "test helpers may fail the test")]

mod agents;
mod api;
mod approvals;
mod cli;
mod cluster;
mod families;
mod gitops;
mod operations;
mod overlays;
mod regions;
mod rollouts;
mod security;
mod tenants;
