//! Simulations, in one binary so that they are linked once.

mod answers;
mod evidence;
mod faults;
mod governance;
mod incidents;
mod scenarios;
#[path = "../../../crates/fleet/tests/seeds.rs"]
mod seeds;
mod standalone;
mod world;
