//! Simulated clusters, in one binary so that they are linked once.

mod faults;
#[path = "../../fleet/tests/seeds.rs"]
mod seeds;
mod world;
