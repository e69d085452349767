//! Judging a config: whether it is valid and follows the policies, and what a change to it does.

pub mod census;
pub mod components;
pub mod consistency;
pub mod diff;
pub mod drops;
pub mod exception;
pub mod gaps;
pub mod independence;
pub mod leak_test;
pub mod policy;
pub mod restart;
pub mod validate;
