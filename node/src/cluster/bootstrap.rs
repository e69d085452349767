//! Creates the first regions of a new cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use super::members::{find, state};
use super::placement::new_regions;
use super::regions::create;
use crate::local::Node;

const POLL: Duration = Duration::from_millis(50);

/// How long bootstrap waits for an initial member to register its region and zone.
const REGISTRATION: Duration = Duration::from_secs(10);

/// Creates the regions that the initial members were started with. Returns once the cluster has a region.
pub async fn bootstrap_regions(node: Arc<Node>, stop: CancellationToken) {
    let mut leading_since = None;
    while node.layout().partitions().is_empty()
        && stop
            .run_until_cancelled(tokio::time::sleep(POLL))
            .await
            .is_some()
    {
        if !node.leads() {
            leading_since = None;
            continue;
        }
        let waited = leading_since.get_or_insert_with(Instant::now).elapsed();
        let voters = node.control_ledger.group().status().voters;
        {
            let documents = node.control.read();
            let registered = voters.iter().all(|id| documents.nodes.contains_key(&id.0));
            if documents.cluster_id().is_none() || !registered && waited < REGISTRATION {
                continue;
            }
        }
        let mut cluster = state(&node, &find(&node).await);
        cluster
            .nodes
            .retain(|id, _| voters.iter().any(|voter| voter.0 == *id));
        // Treat every initial member as reachable: one that is only restarting should still get its share of replicas.
        for state in cluster.nodes.values_mut() {
            state.answers = true;
        }
        let regions = new_regions(&cluster);
        if regions.is_empty() {
            tracing::info!(
                "no initial member stores partitions: add nodes with --join, then run `muster cluster apply`"
            );
            return;
        }
        if let Err(why) = create(&node, &regions).await {
            tracing::debug!(why, "the first region was not created yet");
        }
    }
}
