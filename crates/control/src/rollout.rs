//! Observes one rollout: its members' status, its gates' evidence, its losses and its failures. The controller decides by
//! these, and the API and certificates show them.

pub mod account;
pub mod counts;
pub mod evidence;
pub mod failures;
pub mod folding;
pub mod members;
pub mod remaining;
pub mod window;
