//! Simulations, in one binary so that they are linked once.
#![allow(clippy::unwrap_used, reason = "test helpers may fail the test")]

mod answers;
mod evidence;
mod faults;
mod governance;
mod incidents;
mod many_rollouts;
mod quarter;
mod scenarios;
mod schedules;
#[path = "../../../crates/fleet/tests/seeds.rs"]
mod seeds;
mod standalone;
mod undo;
mod world;
