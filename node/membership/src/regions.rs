//! Creates regions: those of the initial members at bootstrap, later ones as a step of a cluster plan.

use std::time::Duration;

use partition::ledger::{act, entry, put, table};
use partition::runtime::{Instant, sleep};
use primitives::wording::plural;
use proto::store::{self, InitialVoters};
use state::layout::{Layout, region_key};
use tokio_util::sync::CancellationToken;

use crate::error::ChangeError;
use crate::observe;
use crate::peers::Peers;
use crate::placement::{NewRegion, new_regions};

const POLL: Duration = Duration::from_millis(50);

/// How long bootstrap waits for an initial member to register its region and zone.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates the regions that the initial members were started with. Returns once the cluster has a region.
pub async fn bootstrap(peers: &dyn Peers, stop: CancellationToken) {
    let mut leading_since = Instant::now();
    while peers.local().layout().partitions().is_empty()
        && stop.run_until_cancelled(sleep(POLL)).await.is_some()
    {
        if !peers.control_log().leadership().leads {
            leading_since = Instant::now();
            continue;
        }
        let voters = observe::control_voters(peers);
        {
            let documents = peers.local().control.read();
            let is_registered = |id| documents.nodes.contains_key(id);
            let is_overdue = leading_since.elapsed() > REGISTRATION_TIMEOUT;
            if documents.cluster_id().is_none() || !is_overdue && !voters.iter().all(is_registered)
            {
                continue;
            }
        }
        let mut cluster = observe::topology(peers, &observe::nodes(peers).await);
        cluster.nodes.retain(|id, _| voters.contains(&id.0));
        // An initial member that is only restarting should still get its share of replicas.
        for state in cluster.nodes.values_mut() {
            state.reachable = true;
        }
        let regions = new_regions(&cluster);
        if regions.is_empty() {
            tracing::info!(
                "no initial member stores partitions: add nodes with --join, then run `muster cluster apply`"
            );
            return;
        }
        if let Err(error) = create(peers, regions).await {
            tracing::debug!(%error, "the first region was not created yet");
        }
    }
}

/// Stores these regions after the existing ones, in one entry.
pub(crate) async fn create(peers: &dyn Peers, regions: Vec<NewRegion>) -> Result<(), ChangeError> {
    let layout = Layout::of(&peers.local().control.read(), false);
    let mut first_partition = layout.partitions().end as u32;
    let (mut writes, mut acts) = (vec![], vec![]);
    for region in regions {
        if layout.region(&region.name).is_some() {
            return Err(ChangeError::RegionExists(region.name));
        }
        let initial = region.voters.iter().map(|voters| InitialVoters {
            nodes: voters.iter().map(|node| node.0).collect(),
        });
        let stored = store::Region {
            name: region.name.clone(),
            first_partition,
            partitions: region.voters.len() as u32,
            replication_factor: region.replication_factor,
            initial_voters: initial.collect(),
            abandoned_ms: 0,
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
    let stored = peers.control_log().propose(entry(writes, acts)).await;
    stored.map(drop).map_err(ChangeError::Storage)
}
