//! How this node enters a cluster, and the services that other nodes call. The crate `membership` has the decisions.

pub mod abandon;
mod arrivals;
mod bootstrap;
pub(crate) mod compare;
mod identity;
mod join;
pub mod lost_members;
mod member;
mod partition_service;
mod peer_service;
pub mod status;
pub mod warnings;

pub use bootstrap::{Start, bootstrap_or_rejoin};
pub use identity::{Identity, IdentityError};
pub use join::{JoinError, join};
pub(crate) use member::follow_addresses;
pub use peer_service::PeerService;
pub(crate) use peer_service::certificate;
