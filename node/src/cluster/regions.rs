//! Creates regions: those of the initial members at bootstrap, later ones as a step of a cluster plan.

use fleet::wording::plural;
use partition::chain;
use partition::ledger::{act, entry, put, table};
use proto::store::{self, InitialVoters};
use state::layout::{Layout, region_key};

use super::placement::NewRegion;
use crate::local::Node;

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
    let stored = node.control_ledger.propose(entry(writes, acts)).await;
    stored.map(drop).map_err(|error| chain(&error))
}
