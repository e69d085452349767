//! Tests of the domain through its public interface.

mod evidence;

mod leaks;
mod random;
mod seeds;
