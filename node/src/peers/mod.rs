//! How this node reaches other nodes.
//!
//! `channels` holds the connections, `raft` carries replication, `remote` calls leaders on other nodes, and `group` hides the
//! difference between control and inventory groups.

mod channels;
pub(crate) mod group;
pub(crate) mod raft;
mod remote;
pub(crate) mod rooms;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use ::raft::NodeId;
use partition::control::Documents;
use proto::cluster::Caller;
use proto::cluster_id::ClusterId;

pub use self::raft::Wires;
pub use channels::Channels;

/// Fits a Raft append of 1 MiB or one entry of 4 MiB, with their envelopes.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// Of a snapshot above 1 GiB, 16 s of sending, only the rest is sent when its stream broke: below it is sent anew.
pub const RESUME_ABOVE: u64 = 1 << 30;

/// Where this node stands.
#[derive(Clone, Debug)]
pub struct Config {
    /// Of the cluster: nodes of another name are refused.
    pub name: String,
    /// This node. An id is one disk's for good.
    pub node: NodeId,
    /// `host:port` where other nodes and gateways reach this one.
    pub address: String,
    /// The nodes that found the cluster, the same on each of them. A node that has joined has none.
    pub founders: BTreeMap<NodeId, String>,
    /// Drawn when this node's data directory was made.
    pub disk: [u8; 16],
    /// How often the replicas of each group that is led here are compared.
    pub compare_every: Duration,
    /// A snapshot of more bytes that broke off is gone on with: [`RESUME_ABOVE`].
    pub resume_above: u64,
    /// This node was started with `--require-tokens`.
    pub requires_tokens: bool,
    /// Its region and zone, and whether it stores partitions.
    pub placement: proto::store::Placement,
}

/// This node, and the way to the others.
pub struct Cluster {
    /// Where this node stands.
    pub config: Config,
    /// Where the others are.
    pub channels: Channels,
    /// As the documents say it; a cluster never gets another one.
    id: OnceLock<ClusterId>,
    /// Has a node called this one by its number that is of a cluster which runs already?
    pub(crate) is_called: AtomicBool,
    /// What other nodes have refused this one for.
    pub(crate) refusals: Told,
    /// How fast snapshots leave this node.
    pace: raft::Pace,
    /// Do the processes of this cluster show certificates?
    pub(crate) secured: bool,
}

impl Cluster {
    /// Knows the founders and `known`; others become known by the control group's documents. Without certificates everybody who
    /// reaches a node is believed.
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
            is_called: AtomicBool::new(false),
            refusals: Told::default(),
            pace: raft::Pace::default(),
            secured,
        }
    }

    /// Which cluster of its name this is; none before the documents say it.
    pub fn id(&self) -> Option<ClusterId> {
        self.id.get().copied()
    }

    /// The documents may say by now which cluster this is.
    pub(crate) fn learn(&self, documents: &Documents) {
        if let Some(id) = documents.cluster_id() {
            // It is told again at each change, and is the same each time.
            let _known = self.id.set(id);
        }
    }

    /// May the other end of a connection speak under this name?
    pub fn believes(&self, peer: &tls::Peer, name: tls::Name) -> bool {
        !self.secured || peer.is(name, &self.config.name)
    }

    /// This node, as it presents itself to another one.
    pub(crate) fn caller(&self, to: NodeId) -> Option<Caller> {
        let id = self.id();
        Some(Caller {
            cluster: self.config.name.clone(),
            from: self.config.node.0,
            to: to.0,
            from_disk: self.config.disk.to_vec().into(),
            protocol: proto::protocol::LOWEST,
            protocol_highest: proto::protocol::HIGHEST,
            cluster_id: id.map(ClusterId::bytes).unwrap_or_default(),
            incarnation: id.map_or(0, ClusterId::incarnation),
        })
    }
}

/// What was said about nodes, so that what goes on being so is logged once. Numbers of nodes are the other end's word, so
/// there is a limit.
#[derive(Default)]
pub(crate) struct Told(Mutex<BTreeMap<u64, String>>);

const TOLD_MAX: usize = 64;

impl Told {
    pub(crate) fn is_news(&self, node: u64, what: &str) -> bool {
        let mut told = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if told.get(&node).is_some_and(|last| last == what)
            || (told.len() >= TOLD_MAX && !told.contains_key(&node))
        {
            return false;
        }
        told.insert(node, what.to_owned());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_goes_on_being_so_is_told_once_and_numbers_are_not_kept_without_end() {
        let told = Told::default();
        assert!(told.is_news(1, "a") && !told.is_news(1, "a"));
        assert!(told.is_news(1, "b") && told.is_news(2, "b"));
        let news = (0..10_000).filter(|node| told.is_news(*node, "c"));
        assert_eq!(news.count(), TOLD_MAX);
    }
}
