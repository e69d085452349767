//! How this node reaches other nodes.
//!
//! `channels` holds the connections, `raft` carries replication, `remote` calls leaders on other nodes, and `group` hides the
//! difference between control and inventory groups.

mod channels;
pub(crate) mod group;
pub(crate) mod quotas;
pub(crate) mod raft;
mod remote;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ::raft::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use partition::control::Documents;
use proto::cluster::Caller;
use proto::cluster_id::ClusterId;
use tonic::Status;

pub use self::raft::RaftTransport;
pub use channels::Channels;

/// Fits a Raft append of 1 MiB or one entry of 4 MiB, with their envelopes.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// A snapshot above this size, about 16 s of sending, resumes after a broken stream. A smaller one starts again.
pub const RESUME_ABOVE: u64 = 1 << 30;

/// This node's identity and cluster settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// The cluster's name. Nodes with a different one are refused.
    pub name: String,
    /// A node ID is tied to one data directory and is never reused.
    pub node: NodeId,
    /// `host:port` where other nodes and gateways reach this one.
    pub address: String,
    /// The initial members and their addresses, identical on each of them. Empty on a node that joined later.
    pub founders: BTreeMap<NodeId, String>,
    /// A random ID generated with the data directory, by which peers detect that it was wiped.
    pub disk: [u8; 16],
    /// How often this node checks that the replicas of the groups it leads hold the same data.
    pub compare_every: Duration,
    /// The snapshot size in bytes above which a broken transfer resumes. Normally [`RESUME_ABOVE`].
    pub resume_above: u64,
    /// This node was started with `--require-tokens`.
    pub requires_tokens: bool,
    /// Its region and zone, and whether it stores partitions.
    pub placement: proto::store::Placement,
}

/// This node's identity in the cluster, and its connections to the other nodes.
pub struct Cluster {
    pub config: Config,
    pub channels: Channels,
    /// Read from the control group, and never changes afterwards.
    id: OnceLock<ClusterId>,
    /// The registered disk of each node.
    disks: Mutex<BTreeMap<NodeId, Bytes>>,
    /// Whether a member of an already running cluster has called this node by its node ID.
    pub(crate) was_contacted: AtomicBool,
    /// Where the last such member listens.
    pub(crate) contacted_from: Mutex<Option<String>>,
    /// The reasons for which other nodes have refused this one.
    pub(crate) refusals: LogOnce,
    /// The reasons for which this node has refused others.
    refused: LogOnce,
    /// Limits the rate at which this node sends snapshots.
    limiter: raft::RateLimiter,
    /// Whether the cluster uses mutual TLS.
    pub(crate) secured: bool,
}

impl Cluster {
    /// Starts with the addresses of the initial members and of `known`, and learns others from the control group.
    /// Without certificates, peers are not authenticated.
    pub fn new(
        config: Config,
        known: &BTreeMap<NodeId, String>,
        certificates: Option<Arc<tls::Mutual>>,
    ) -> Self {
        let secured = certificates.is_some();
        let channels = Channels::new(certificates);
        for (node, address) in config.founders.iter().chain(known) {
            channels.set(*node, address);
        }
        Cluster {
            config,
            channels,
            id: OnceLock::new(),
            disks: Mutex::default(),
            was_contacted: AtomicBool::new(false),
            contacted_from: Mutex::default(),
            refusals: LogOnce::default(),
            refused: LogOnce::default(),
            limiter: raft::RateLimiter::default(),
            secured,
        }
    }

    /// Tells apart clusters of the same name. `None` until the control group has stored it.
    pub fn id(&self) -> Option<ClusterId> {
        self.id.get().copied()
    }

    /// Caches the cluster ID and the nodes' disks, which every call names.
    pub(crate) fn learn(&self, documents: &Documents) {
        let mut disks = self.disks.lock();
        for (id, known) in documents
            .nodes
            .iter()
            .filter(|(_, it)| !it.value.disk.is_empty())
        {
            disks
                .entry(NodeId(*id))
                .or_insert_with(|| known.value.disk.clone().into());
        }

        if let Some(id) = documents.cluster_id() {
            // Later calls fail to set it, which is harmless because the ID never changes.
            let _known = self.id.set(id);
        }
    }

    /// Logs the refusal once, because it needs an operator's attention.
    pub(crate) fn refuse(&self, node: u64, why: String) -> Status {
        if self.refused.is_new(node, &why) {
            tracing::warn!(refused = why, "a node is refused");
        }
        Status::permission_denied(why)
    }

    /// Whether the peer's certificate proves this identity. Always true without TLS.
    pub fn accepts_identity(&self, peer: &tls::Peer, name: tls::Name) -> bool {
        !self.secured || peer.is(name, &self.config.name)
    }

    /// The identification that this node sends with each call to a peer.
    pub(crate) fn caller(&self, to: NodeId) -> Option<Caller> {
        let id = self.id();
        Some(Caller {
            cluster: self.config.name.clone(),
            from: self.config.node.0,
            to: to.0,
            from_disk: self.config.disk.to_vec().into(),
            to_disk: self.disks.lock().get(&to).cloned().unwrap_or_default(),
            protocol: proto::protocol::LOWEST,
            protocol_highest: proto::protocol::HIGHEST,
            cluster_id: id.map(ClusterId::bytes).unwrap_or_default(),
            incarnation: id.map_or(0, ClusterId::incarnation),
        })
    }
}

/// Remembers the last message logged about each node, so that a lasting problem is logged once. Peers choose the node
/// IDs that they claim, so the size is limited.
#[derive(Default)]
pub(crate) struct LogOnce(Mutex<BTreeMap<u64, String>>);

const LOGGED_NODES_MAX: usize = 64;

impl LogOnce {
    pub(crate) fn is_new(&self, node: u64, message: &str) -> bool {
        let mut logged = self.0.lock();
        if logged.get(&node).is_some_and(|last| last == message)
            || (logged.len() >= LOGGED_NODES_MAX && !logged.contains_key(&node))
        {
            return false;
        }
        logged.insert(node, message.to_owned());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_message_is_logged_once_and_memory_is_bounded() {
        let logged = LogOnce::default();
        assert!(logged.is_new(1, "a") && !logged.is_new(1, "a"));
        assert!(logged.is_new(1, "b") && logged.is_new(2, "b"));
        let new = (0..10_000).filter(|node| logged.is_new(*node, "c"));
        assert_eq!(new.count(), LOGGED_NODES_MAX);
    }
}
