//! The rows of the conformance list (docs/reference/conformance.md) that the leader decides, by raw bytes against a real server.

mod bench;
mod capabilities;
mod errors;
mod identity;
mod remote_config;
mod status;
