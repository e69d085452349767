//! Integration tests of the Raft layer, in one binary so that they are linked once.
#![allow(clippy::unwrap_used, reason = "test helpers may fail the test")]

mod common;
mod durability;
mod erase;
mod group;
mod members;
mod replicas;
mod transfer;
