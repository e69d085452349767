//! The IDs of groups, nodes and stores, for code that must not link RocksDB.

use std::fmt;

/// A replication group. Also the first four bytes, big endian, of every key the group owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("g{_0}")]
pub struct GroupId(pub u32);

/// A node, which is one disk with its votes and log. A wiped node gets a new ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("n{_0}")]
pub struct NodeId(pub u64);

impl NodeId {
    /// A node that loses its disk comes back with an ID that is higher by a multiple of this, and keeps its certificate.
    const STRIDE: u64 = 100;

    /// The IDs that this node can get with a new disk, in order.
    pub fn successors(self) -> impl Iterator<Item = NodeId> {
        let next = |id: &NodeId| id.0.checked_add(Self::STRIDE).map(NodeId);
        std::iter::successors(next(&self), next)
    }

    /// Whether this is `first` or one of its [successors](NodeId::successors).
    pub fn descends_from(self, first: NodeId) -> bool {
        self >= first && (self.0 - first.0).is_multiple_of(Self::STRIDE)
    }
}

/// A data directory. The ID is random, and is stored with the data.
///
/// A node whose store ID has changed has lost its votes, and must rejoin under a new node ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub [u8; 16]);

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}
