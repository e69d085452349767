//! Replicated state machines on one durable store: groups, their log, their snapshots.
//!
//! This crate replicates entries and snapshots it does not interpret. It knows nothing of fleets,
//! and nothing of the consensus library it is built on leaks through its public types.
//!
//! What holds, as long as the disk does what it was asked:
//!
//! - an answered proposal survives `kill -9` and power loss on a quorum of nodes;
//! - vote and log of a group reach the disk in the order they were issued;
//! - the applied position and the state it describes are one atomic write;
//! - any failed write or fsync stops the node; nothing is answered after it;
//! - data that fell behind what this node once promised is refused at open.
//!
//! # Invariants
//!
//! - A failed write of a snapshot stops the process too, since the alternative is a dead replica in a live process.
//! - An erased replica keeps its vote and last log position, so it never elects a member that missed a move. While it is
//!   refilled it passes through past memberships, so it stands for no election until its log has reached that position.
//! - Membership changes one node at a time, from a committed configuration, on a confirmed leader. Leadership transfers
//!   only to an up-to-date voter.
//!
//! Three checks detect lost data. `durable.mark` records acknowledged positions outside RocksDB, a random store ID
//! exposes a replaced disk, and each append tells the follower what it previously acknowledged.
//!
//! # Writes and snapshots
//!
//! One thread batches the logs and votes of all groups into one write and fsync. The write-ahead log is compressed with
//! zstd. Each group batches its proposals and has a worker for applying entries and handling snapshots.
//!
//! After a batch of several proposals, a group pauses for twice the batch's commit time, at most 100 ms, so that the
//! next batch is larger. A partition commits up to 256 reports at a time, in order of arrival.
//!
//! A node builds one routine snapshot at a time, after `--keep-log` entries. A large partition waits until its new
//! entries are about 16 times the size of its compressed snapshot.
//!
//! Snapshots are verified before installation. An interrupted transfer over 1 GiB resumes within ten minutes unless the
//! receiver restarted; smaller ones start again.

mod acknowledged;
mod batch;
mod config;
mod disk;
mod error;
mod group;
mod log;
mod machine;
mod network;
mod peers;
mod snapshot;
mod store;
mod stored;
#[cfg(test)]
mod suite;
mod types;
mod view;
mod wire;
mod worker;

pub use batch::Batch;
pub use config::{Bootstrap, GroupConfig, StoreConfig};
pub use disk::{Disk, SystemDisk};
pub use error::{
    ChangeError, Fatal, OpenError, ProposeError, ReadError, ReceiveError, SnapshotError,
    StartError, TransferError,
};
pub use group::{Digest, Group, GroupCounts, GroupStatus, Leadership, Progress, Role};
pub use machine::StateMachine;
pub use peers::{Incoming, NoPeers, PeerError, Peers, SnapshotFile};
pub use raft_ids::{GroupId, NodeId, StoreId};
pub use store::{DiskUse, Holding, ScratchFile, Store};
pub use view::{Row, Rows, View, ViewSource};

/// The longest entry that can be proposed, in bytes. A longer one is [`ProposeError::TooLarge`].
pub const ENTRY_BYTES_MAX: usize = 4 << 20;
