//! Keeps an initial member that has lost its data directory from bootstrapping again.
//!
//! Such a node has forgotten its votes. Several of them could form an empty cluster beside the one with their data.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use itertools::Itertools;
use membership::RegistryError;
use raft::NodeId;
use tonic::Code;

use crate::peers::{Cluster, LogOnce};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The members of a running cluster call each of their peers several times within this time.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// Waits until every other initial member has confirmed that it knows no other disk under this node's ID.
///
/// A sole initial member has no peer to ask, so it waits for calls from nodes that joined it earlier.
pub async fn may_bootstrap(cluster: &Cluster) -> Result<(), RegistryError> {
    let own = &cluster.config;
    let mut pending: BTreeSet<NodeId> = own.founders.keys().copied().collect();
    pending.remove(&own.node);
    if pending.is_empty() {
        tokio::time::sleep(CONTACT_TIMEOUT).await;
        if cluster.was_contacted.load(Ordering::Relaxed) {
            return Err(RegistryError::DiskReplaced(own.node));
        }
    }
    let (mut is_logged, refusals) = (false, LogOnce::default());
    loop {
        for id in pending.clone() {
            match cluster.hello(id).await.map(|reply| reply.caller_disk) {
                Ok(disk) if disk.is_empty() || disk[..] == own.disk => _ = pending.remove(&id),
                Ok(_) => return Err(RegistryError::DiskReplaced(own.node)),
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
            return Ok(());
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
