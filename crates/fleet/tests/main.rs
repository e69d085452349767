//! Tests of the domain through its public interface.

mod evidence;
mod exceptions;
mod leaks;
mod random;
mod seeds;
mod sharing;
