//! The gRPC transport of [`partition::client`], and the reads that need a replica's storage.

mod group;
mod remote;
mod routes;
mod server;
mod transport;

pub use group::{GroupClient, ReadAudit, export, is_unreadable};
pub use partition::client::*;
pub use routes::Routes;
pub(crate) use transport::Peers;
