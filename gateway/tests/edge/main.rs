//! The gateway as its peers see it, byte by byte, before a scripted leader. Ids in comments are rows of the conformance list
//! (`cli/tests/end_to_end/conformance/mod.rs`).
#![allow(clippy::unwrap_used, reason = "the helpers of a test may fail it, too")]

mod backlog;
mod bodies;
mod http;
mod identity;
mod leaving;
mod listeners;
mod memory;
mod overload;
mod parking;
mod push;
mod support;
mod websocket;
mod websocket_limits;
