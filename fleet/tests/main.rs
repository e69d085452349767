//! Seeded tests of the flow and resource checks.

mod evidence;
mod random;
mod seeds;
