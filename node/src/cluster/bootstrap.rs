//! Keeps an initial member that has lost its data directory from bootstrapping again.
//!
//! Such a node has forgotten its votes. Several of them could form an empty cluster beside the one with their data.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use itertools::Itertools;
use raft::NodeId;
use tonic::Code;

use crate::peers::{Cluster, LogOnce};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The members of a running cluster call each of their peers several times within this time.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// What an initial member with an empty data directory is to do.
pub enum Start {
    Bootstrap,
    /// The cluster knows it with another disk, so it has to join as a new member, through one of these addresses.
    Rejoin(Vec<String>),
}

/// Asks the other initial members whether they know another disk under this node's ID, and waits for all unless one does.
///
/// A sole initial member has no peer to ask, so it waits for calls from nodes that joined it earlier.
pub async fn bootstrap_or_rejoin(cluster: &Cluster) -> Start {
    let own = &cluster.config;
    let mut pending: BTreeSet<NodeId> = own.founders.keys().copied().collect();
    pending.remove(&own.node);
    let rejoin = || {
        let others = own.founders.iter().filter(|(id, _)| **id != own.node);
        let caller = cluster
            .contacted_from
            .lock()
            .clone()
            .filter(|it| !it.is_empty());
        Start::Rejoin(
            others
                .map(|(_, at)| at.clone())
                .chain(caller)
                .unique()
                .collect(),
        )
    };

    if pending.is_empty() {
        tokio::time::sleep(CONTACT_TIMEOUT).await;
        if cluster.was_contacted.load(Ordering::Relaxed) {
            return rejoin();
        }
    }
    let (mut is_logged, refusals) = (false, LogOnce::default());
    loop {
        for id in pending.clone() {
            // That member may have been replaced by a successor meanwhile.
            match cluster.hello(id, NodeId(0)).await {
                Ok(it) if !it.caller_disk.is_empty() && it.caller_disk[..] != own.disk => {
                    return rejoin();
                }
                Ok(it) if NodeId(it.node).descends_from(id) => _ = pending.remove(&id),
                Ok(it) => {
                    if refusals.is_new(id.0, &it.node.to_string()) {
                        tracing::warn!(
                            "n{} answers at the address of initial member {id}: check --founders",
                            it.node
                        );
                    }
                }
                Err(status) => {
                    let refused = status.message();
                    if status.code() == Code::PermissionDenied && refusals.is_new(id.0, refused) {
                        tracing::warn!(
                            refused,
                            "initial member {id} refused to bootstrap a cluster with this node"
                        );
                    }
                }
            }
        }
        if pending.is_empty() {
            return Start::Bootstrap;
        }
        if !std::mem::replace(&mut is_logged, true) {
            tracing::info!(
                waits_for = pending.iter().join(", "),
                "bootstrapping needs every node in --founders: start them all, or bootstrap with one node and have the others --join"
            );
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
