//! The command line: its input, its conventions and its errors.

mod input;
mod kubectl_conventions;
mod refusals;
