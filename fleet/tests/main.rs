//! Scenarios and simulations of the domain, in one binary so that they are linked once.

mod evidence;
mod incidents;
mod random;
mod resumed;
mod scenarios;
mod seeds;
mod simulation;
mod world;
