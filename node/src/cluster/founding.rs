//! May a node with an empty data directory found a cluster? Not where one has its data, or has had its vote.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use raft::NodeId;
use tonic::Code;

use super::members::lost_its_data;
use crate::peers::{Cluster, LogOnce};

/// Between two questions to founders that are not there yet.
const AGAIN: Duration = Duration::from_millis(250);

/// Nodes that know a founder call it several times within this, whether it answers or not.
const CALLED: Duration = Duration::from_secs(2);

/// May a founder with an empty data directory begin? Not before each of the others has been asked whether it remembers this
/// one: who has voted before and lost its disk would vote again for somebody else, and several of those together would found
/// an empty cluster beside the one that has their data. Err: one does.
///
/// One that founds alone has nobody to ask. But if it has done so before, others may have joined it since, and go on
/// calling it.
pub async fn may_found(cluster: &Cluster) -> Result<(), String> {
    let own = &cluster.config;
    let others = own.founders.keys().copied();
    let mut others: BTreeSet<NodeId> = others.filter(|id| *id != own.node).collect();
    if others.is_empty() {
        tokio::time::sleep(CALLED).await;
        if cluster.was_contacted.load(Ordering::Relaxed) {
            return Err(lost_its_data(own.node.0));
        }
    }
    let (mut told, refusals) = (false, LogOnce::default());
    while !others.is_empty() {
        for id in others.clone() {
            let reply = match cluster.hello(id).await {
                Ok(reply) => reply,
                Err(status) => {
                    let why = status.message();
                    // It is there, and does not want to hear this one: nobody else would say so.
                    if status.code() == Code::PermissionDenied && refusals.is_new(id.0, why) {
                        tracing::warn!(
                            refused = why,
                            "initial member {id} refused to bootstrap a cluster with this node"
                        );
                    }
                    continue;
                }
            };
            if !reply.caller_disk.is_empty() && reply.caller_disk[..] != own.disk {
                return Err(lost_its_data(own.node.0));
            }
            others.remove(&id);
        }
        if !others.is_empty() {
            if !std::mem::replace(&mut told, true) {
                let names: Vec<String> = others.iter().map(NodeId::to_string).collect();
                tracing::info!(
                    waits_for = names.join(", "),
                    "bootstrapping needs every node in --founders: start them all, or bootstrap with one node and have the others --join"
                );
            }
            tokio::time::sleep(AGAIN).await;
        }
    }
    Ok(())
}
