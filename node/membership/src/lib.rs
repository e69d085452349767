//! Cluster membership: which nodes belong to the cluster, and where its replicas and leaders are.
//!
//! - [`registry`] stores joins and removals in the control group.
//! - [`contacts`] tracks which nodes are silent or cannot be called.
//! - [`observe`] collects the nodes' statuses into a [`Topology`].
//! - [`plan`] derives the steps towards a good placement, and [`reconcile`] executes them.
//! - [`repair`] replaces a lost node's votes, and [`succession`] lets a node with an empty disk join again.
//! - [`handover`] moves leadership away from a node that is stopping or unfit.
//!
//! The network is behind [`Peers`], and time comes from `partition::runtime`, so the simulator runs this code unchanged.
//!
//! # Invariants
//!
//! - A learner gets a vote only while it responds and has caught up. The group's leader checks that itself, since a plan
//!   may be out of date.
//! - A leader announces a transfer before it checks the target, and a stopping node announces its stop before it checks
//!   for transfers. One of them therefore always sees the other.
//! - A refusal travels with its kind. No code decides by a message's text.

pub mod contacts;
mod error;
pub mod handover;
pub mod observe;
mod peers;
mod placement;
pub mod plan;
mod probe;
pub mod reconcile;
pub mod regions;
pub mod registry;
pub mod repair;
pub mod settings;
pub mod succession;
mod topology;

pub use error::{ChangeError, RegistryError};
pub use peers::{Peers, Transfers};
pub use placement::has_spares;
pub use probe::probe;
pub use raft_ids::{GroupId, NodeId};
pub use topology::{CONTROL, GroupState, NodeState, Topology, group_of};
