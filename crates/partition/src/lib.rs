//! Partition leaders, and the client through which fleet-wide code reads and changes partitions.
//!
//! This crate has no storage, sockets or clock of its own. A node supplies a [`ledger::Log`] for each group and a
//! [`client::Transport`] to other nodes. The simulator supplies both, and a [`runtime::Runtime`].
//!
//! | Trait | Supplies | On a node |
//! |---|---|---|
//! | `ledger::Log` | One group's proposals, reads and leadership | `node/src/ledger/log.rs` |
//! | `client::Transport` | Local replicas, and calls to other nodes | `node/src/client/transport.rs` |
//! | `edge::Host` | What a gateway's stream needs from its node | `node/src/edge/stream.rs` |
//! | `runtime::Runtime` | Clocks, timers and randomness | Unset: tokio and the system |
//!
//! # Invariants
//!
//! - Here and in `control`, time, sleeps, blocking work and random numbers come from `partition::runtime`. Clippy bans
//!   the system clocks. Do not use `tokio::select!` or `tokio::spawn`, or depend on hash order: a simulation must
//!   repeat exactly.
//! - The API, the controller, previews and backups read a partition by sending it a `Query` and merging the replies.
//!   `Partitions::partial` names the partitions that a read missed; `complete` and `current` fail on them. Reads block
//!   their thread, so hold no lock across one. Never query in a loop over rollouts: a `Batch` sends them all at once.
//! - Queries carry Rust field names on the wire. `crates/api/tests/queries.txt` freezes their names and types, which
//!   the previous release must understand.
//! - Leaders push a summary of their partitions to the other nodes. A summary saves queries, and is never evidence for
//!   a gate. Without a recent one, the partition is polled.
//! - Every count is derived from the rows. Cached per-agent results are invalidated when their inputs change.
//!
//! # Locks
//!
//! A partition uses three locks: its core, the control documents and the column index. Never hold two together or one
//! across an `await`. Each has writers that wait for readers, so nesting can deadlock. The catalog and the caches of
//! configs and verdicts take those locks in turn, so take none of them while holding one of the three. Parse no config
//! under the catalog's lock. The usage lock is a leaf. The cached desired state is locked only inside the documents'
//! lock.

pub mod client;
pub mod clock;
pub mod control;
pub mod edge;
mod leader;
pub mod ledger;
pub mod runtime;
pub mod testing;

pub use leader::*;
