//! Runs the crate `membership` on this node's Raft groups and gRPC connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use membership::contacts::Contacts;
use membership::{ChangeError, Peers, Transfers};
use partition::Partition;
use partition::client::Partitions;
use partition::clock::{CLOCK, Clock};
use partition::ledger::Log;
use proto::cluster::change_request::Change;
use proto::cluster::{HelloReply, NodeDescription};
use raft::{GroupId, NodeId};
use tokio_util::sync::CancellationToken;

use super::compare::{found_differing, found_disputed};
use crate::local::Node;

#[tonic::async_trait]
impl Peers for Node {
    fn id(&self) -> NodeId {
        Node::id(self)
    }

    fn local(&self) -> &Partitions {
        &self.context
    }

    fn hosted(&self) -> Vec<Arc<Partition>> {
        Node::hosted(self)
    }

    fn control_log(&self) -> &dyn Log {
        &self.control_ledger
    }

    fn transfers(&self) -> &Transfers {
        &self.transfers
    }

    fn contacts(&self) -> &Contacts {
        &self.contacts
    }

    fn clock(&self) -> &Clock {
        &CLOCK
    }

    fn addresses(&self) -> BTreeMap<NodeId, String> {
        match &self.cluster {
            Some(cluster) => cluster.channels.addresses(),
            None => [(self.id(), String::new())].into(),
        }
    }

    fn status(&self) -> NodeDescription {
        let describe = |id| {
            let mut group = self.group(GroupId(id))?.describe();
            group.same_at = self.compared.lock().get(&id).copied().unwrap_or(0);
            group.differs = found_differing(&self.control.read(), id);
            group.disputed = found_disputed(&self.control.read(), id);
            Some(group)
        };
        let disk = self.disk_space().unwrap_or_default();
        let ends = tls::expiry::in_use().into_values().map(|it| it.until_ms);
        NodeDescription {
            node: self.id().0,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: self.commit.to_owned(),
            running_ms: partition::millis(self.started.elapsed()),
            groups: self.group_ids().filter_map(describe).collect(),
            stops: self.is_stopping.load(Ordering::SeqCst),
            controller_stalled: self.controller_stalled.load(Ordering::Relaxed),
            transfers_to: self.transfers.targets(),
            slow: self.disk_use().is_slow,
            disk_free_bytes: disk.free,
            disk_bytes: disk.total,
            certificate_expires_ms: ends.min().unwrap_or(0),
            expiring_certificates: tls::expiry::expiring(),
            gateways: self.gateways.describe(),
            names_gateways: true,
            supports_retention: true,
            arranging: self.applying_plan.available_permits() == 0,
            deaf: self.has_lost_control_leader(),
            unreachable: self.is_unreachable(),
            clock_ahead_ms: CLOCK.ahead_ms(),
            clock_jump_ms: CLOCK.jump_ms(),
        }
    }

    async fn status_of(&self, node: NodeId) -> Option<NodeDescription> {
        let status = self.cluster.as_ref()?.describe(node).await.ok()?;
        self.expiring
            .lock()
            .insert(node, status.expiring_certificates.clone());
        Some(status)
    }

    async fn hello(&self, node: NodeId) -> Option<HelloReply> {
        self.cluster.as_ref()?.hello(node, node).await.ok()
    }

    async fn change(&self, node: NodeId, id: GroupId, change: Change) -> Result<(), ChangeError> {
        match (&self.cluster, self.group(id)) {
            (Some(cluster), _) if node != self.id() => Ok(cluster.change(node, id, change).await?),
            (_, group) => group.ok_or(ChangeError::NotLeader)?.change(change).await,
        }
    }
}

/// Keeps the connections pointed at the nodes' registered addresses.
///
/// An initial member keeps its address from the command line until it registers again. Otherwise a cluster whose nodes
/// have all moved could not form a quorum.
pub async fn follow_addresses(node: Arc<Node>, stop: CancellationToken) {
    let Some(cluster) = &node.cluster else { return };
    let mut changes = node.control.changes();
    let at_start = node.control.read().nodes.clone();
    changes.mark_changed();
    while let Some(Ok(())) = stop.run_until_cancelled(changes.changed()).await {
        let documents = node.control.read();
        cluster.learn(&documents);
        for (id, known) in &documents.nodes {
            let is_overridden = cluster.config.founders.contains_key(&NodeId(*id))
                && at_start.get(id).map(|it| it.version) == Some(known.version);
            // A node that was removed before it registered has no address.
            if !is_overridden && !known.value.address.is_empty() {
                cluster.channels.set(NodeId(*id), &known.value.address);
            }
        }
    }
}
