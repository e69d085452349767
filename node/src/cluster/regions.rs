//! Creates regions: those of the initial members at bootstrap, later ones as a step of a cluster plan.

use std::sync::Arc;
use std::time::{Duration, Instant};

use fleet::wording::plural;
use partition::chain;
use partition::ledger::{act, entry, put, table};
use proto::store::{self, InitialVoters};
use state::layout::{Layout, region_key};
use tokio_util::sync::CancellationToken;

use super::members::{find, state};
use super::placement::{NewRegion, new_regions};
use crate::local::Node;

const POLL: Duration = Duration::from_millis(50);

/// How long bootstrap waits for an initial member to register its region and zone.
const REGISTRATION: Duration = Duration::from_secs(10);

/// Stores these regions after the existing ones, in one entry.
pub async fn create(node: &Node, regions: &[NewRegion]) -> Result<(), String> {
    let layout = Layout::of(&node.control.read(), false);
    let mut first_partition = layout.partitions().end as u32;
    let (mut writes, mut acts) = (vec![], vec![]);
    for region in regions {
        if layout.region(&region.name).is_some() {
            return Err(format!("region {} exists already", region.name));
        }
        let initial = region.voters.iter().map(|voters| InitialVoters {
            nodes: voters.iter().copied().collect(),
        });
        let stored = store::Region {
            name: region.name.clone(),
            first_partition,
            partitions: region.voters.len() as u32,
            replication_factor: region.replication_factor,
            initial_voters: initial.collect(),
        };
        writes.push(put(table::REGION, region_key(first_partition), 0, &stored));
        let detail = format!(
            "{}, replication factor {}",
            plural(stored.partitions.into(), "partition"),
            stored.replication_factor
        );
        let object = format!("region/{}", region.name);
        acts.push(act("controller", "region.create", object, detail));
        first_partition += stored.partitions;
    }
    let stored = node.control_ledger.propose(entry(writes, acts)).await;
    stored.map(drop).map_err(|error| chain(&error))
}

/// Gives a new cluster the regions of its initial members, and ends once it has a region.
pub async fn bootstrap(node: Arc<Node>, stop: CancellationToken) {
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
        // Every initial member ran a moment ago, and one that is restarting needs its share of the replicas.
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
