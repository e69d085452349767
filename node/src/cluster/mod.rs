//! Cluster membership, replica placement and the services that other nodes call. A single process uses little of it.

pub mod abandon;
mod arrivals;
mod bootstrap;
pub(crate) mod compare;
mod describe;
mod founding;
pub(crate) mod handover;
mod identity;
mod join;
pub mod lost_members;
pub mod members;
mod partition_service;
mod peer_service;
mod placement;
pub mod plan;
mod regions;
mod topology;

pub(crate) use bootstrap::bootstrap_regions;
pub use founding::may_found;
pub use identity::{Identity, IdentityError};
pub use join::join;
pub use peer_service::PeerService;
