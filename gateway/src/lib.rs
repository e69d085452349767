//! The stateless edge: OpAMP over plain HTTP and WebSocket for agents, gRPC and gRPC-Web for operators.
//!
//! It answers quiescent agents from memory, hands everything else to the leader of the agent's partition
//! (`Link`), and never evaluates what an agent should run. Losing a gateway loses nothing but time.
//!
//! `opamp/wire.rs` checks untrusted bytes without allocating before they are decoded. A session holds the last sequence
//! number, a message digest, a pending bit and the last response. The `Link` and `Access` traits connect the gateway to
//! leaders and tokens, in process or across a cluster. Each stream to a node is a pure state machine
//! (`cluster/connection.rs`): connecting, handshaking, established or backing off.
//!
//! # Invariants
//!
//! - An idle WebSocket has no message buffer, and the offers of one config share its bytes.
//! - A WebSocket agent's waiting messages are merged, but no error, config status, stop or goodbye is replaced
//!   (`session/backlog.rs`).
//! - A response containing an offer is never replayed from memory, because the offer may have been withdrawn.
//! - It stops responding from memory once the partition leader has been without quorum for 9 s.
//! - Metrics ingest never responds with 429 or 503, which would make a collector's next config time out.
//! - Everything a client can make large has a named limit: in `limits.rs` for agents, and in `request.rs` for
//!   operators, whose requests are measured before they are decoded, and share one memory budget.

mod accept;
pub mod api;
pub mod api_metrics;
pub mod certificate_metrics;
pub mod cluster;
pub mod config;
pub mod exposition;
pub mod heartbeat;
pub mod limits;
pub mod link;
pub mod local_user;
pub mod metrics;
pub mod request;

mod batching;
mod budget;
mod forwarded;
mod gateway;
mod guard;
mod json;
mod listen;
mod opamp;
pub mod openapi;
mod otlp;
mod rebalance;
mod revocation;
mod saturation;
mod session;
mod stream;
mod tls;
mod woken;

#[doc(hidden)]
pub mod fuzzing;

/// What a gateway remembers of each agent, without its shell: for simulations.
#[doc(hidden)]
pub mod sessions {
    pub use crate::opamp::reply::Reply;
    pub use crate::session::agent_locks::AgentLocks;
    pub use crate::session::table::{Decision, Heard, Noticed, Settled, Table};
}

pub use ::tls::Files as TlsFiles;
pub use config::{Config, Listener, StartError};
pub use forwarded::TrustedProxies;
pub use gateway::{Bound, Gateway};
pub use ipnet::IpNet;
pub use limits::{Described, LimitError, Limits};
pub use link::{Access, Denied, Link, LinkError, Operator, Role};
pub use metrics::Metrics;
pub use otlp::Forward;
