//! Simulated clusters, in one binary so that they are linked once.

mod faults;
mod world;
