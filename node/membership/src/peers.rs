//! What membership needs from the node that runs it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use partition::Partition;
use partition::client::Partitions;
use partition::clock::Clock;
use partition::ledger::Log;
use proto::cluster::change_request::Change;
use proto::cluster::{HelloReply, NodeDescription};
use raft_ids::{GroupId, NodeId};

use crate::contacts::Contacts;
use crate::error::ChangeError;

/// One node's access to itself and to the other nodes.
#[tonic::async_trait]
pub trait Peers: Send + Sync {
    fn id(&self) -> NodeId;
    /// The control documents and the partition layout, as far as this node has applied them.
    fn local(&self) -> &Partitions;
    /// This node's replicas of partitions.
    fn hosted(&self) -> Vec<Arc<Partition>>;
    fn control_log(&self) -> &dyn Log;
    fn transfers(&self) -> &Transfers;
    fn contacts(&self) -> &Contacts;
    fn clock(&self) -> &Clock;
    /// Every known node with its `host:port`, including this one and initial members that have not registered yet.
    fn addresses(&self) -> BTreeMap<NodeId, String>;
    /// This node's status. It must list the [`Transfers::targets`].
    fn status(&self) -> NodeDescription;
    /// Another node's status, or `None` if it does not respond within a second.
    async fn status_of(&self, node: NodeId) -> Option<NodeDescription>;
    /// As [`Peers::status_of`], for the light call that a probe makes.
    async fn hello(&self, node: NodeId) -> Option<HelloReply>;
    /// Changes a group that `node` leads. On this node, that is a call to Raft. Another node passes the request to
    /// `handover::change_as_leader`.
    async fn change(&self, node: NodeId, group: GroupId, change: Change)
    -> Result<(), ChangeError>;
}

/// The leadership transfers that this node has in progress.
#[derive(Default)]
pub struct Transfers(Mutex<Vec<Weak<NodeId>>>);

impl Transfers {
    /// Lists the target until the result is dropped.
    pub(crate) fn announce(&self, target: NodeId) -> Arc<NodeId> {
        let announcement = Arc::new(target);
        let mut all = self.0.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&announcement));
        announcement
    }

    pub fn targets(&self) -> Vec<u64> {
        let all = self.0.lock();
        all.iter().filter_map(|it| Some(it.upgrade()?.0)).collect()
    }
}
