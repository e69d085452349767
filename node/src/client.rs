//! The gRPC transport of [`partition::client`], and the reads that need a replica's storage.

mod bundles;
mod group;
mod remote;
mod routes;
mod summaries;
mod transport;

pub(crate) use group::export;
pub use group::{ReadAudit, is_wanted, is_within};
pub use routes::Routes;
pub(crate) use transport::Peers;
