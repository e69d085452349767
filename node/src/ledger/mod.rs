//! Replicated documents: the rule of [`state::ledger`] over a group of `raft`.

mod handle;
mod log;
mod machine;
mod prune;
mod view;

pub use handle::{Leaders, Ledger, Proposed};
pub use log::Replica;
pub use machine::{Machine, Unreadable, read};
pub use prune::PruneError;
