//! Takes one real server through its main job: OpAMP, revisions, rollouts, masking and certificates.
//!
//! These tests are quick enough for an unoptimised build. They are in this package so that Cargo builds the binary first.
#![allow(clippy::unwrap_used, reason = "test helpers may fail the test")]

mod conformance;
mod demo;
mod one_screen;
mod proof;
mod revisions;
mod waves;
