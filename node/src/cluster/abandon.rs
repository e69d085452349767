//! The entry that abandons a region. Pure.
//!
//! The region's partition indexes are never reused, and no node reads, starts or routes to them again. An old node that
//! returns therefore has nothing to contribute, whatever its disk holds.

use membership::{NodeId, Topology, registry};
use partition::control::Documents;
use partition::ledger::{act, put, table};
use primitives::wording::plural;
use proto::api::AbandonRegionResponse;
use proto::store::{ClusterNode, Entry};
use state::layout::{Layout, Region, partition_name, region_key};

use super::lost_members::{self, ByPartition};

pub struct Abandonment<'a> {
    pub region: &'a Region,
    pub cluster: &'a Topology,
    /// The members of rollouts outside the region.
    pub remaining: ByPartition,
    pub actor: &'a str,
    pub reason: &'a str,
}

impl Abandonment<'_> {
    /// No entry: a concurrent call has abandoned the region.
    pub fn entry(&self, documents: &Documents) -> (Option<Entry>, AbandonRegionResponse) {
        let Abandonment {
            region,
            actor,
            reason,
            ..
        } = *self;
        if Layout::of(documents, false).is_abandoned(region.partitions.start) {
            return (None, AbandonRegionResponse::default());
        }
        let (mut entry, halted_rollouts) = lost_members::entry(documents, &self.remaining, actor);
        let mut removed_nodes = Vec::new();
        let records = documents.nodes.values().map(|known| &known.value);
        for known in records.filter(|known| !known.removed) {
            let (id, mut record) = (NodeId(known.id), ClusterNode::clone(known));
            // A reachable node stays: the control group may need its vote, and the region can be created on it again.
            if self.cluster.responds(id) || self.cluster.region_of(id) != region.name {
                continue;
            }
            record.removed = true;
            let why = format!("region {} was abandoned", region.name);
            registry::stage(&mut entry, documents, &record, actor, "node.remove", &why);
            removed_nodes.push(id.0);
        }
        let abandoned = region.to_abandoned(partition::ledger::now_ms());
        let key = region_key(abandoned.first_partition);
        // The first region of an old cluster has no document.
        let version = documents.regions.get(&key).map_or(0, |known| known.version);
        entry
            .writes
            .push(put(table::REGION, key, version, &abandoned));
        let detail = format!(
            "{} from {} discarded: {reason}",
            plural(abandoned.partitions.into(), "partition"),
            partition_name(region.partitions.start)
        );
        let object = format!("region/{}", region.name);
        let event = act(actor, "region.abandon", object, detail);
        entry.acts.insert(0, event);
        let response = AbandonRegionResponse {
            partitions: region.partitions.clone().map(partition_name).collect(),
            removed_nodes,
            halted_rollouts,
        };
        (Some(entry), response)
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::store::Placement;

    use super::*;

    /// Abandons the first region, in which node 1 is down and node 2 is up. Node 3 is down in another region.
    fn abandon() -> AbandonRegionResponse {
        let (mut documents, mut cluster) = (Documents::default(), Topology::default());
        for id in 1..=3u64 {
            let node = ClusterNode {
                id,
                ..ClusterNode::default()
            };
            documents.take(
                table::NODE,
                &id.to_be_bytes(),
                Some((1, node.encode_to_vec())),
            );
            let state = membership::NodeState {
                lost: false,
                is_cold: false,
                reachable: id == 2,
                removed: false,
                draining: false,
            };
            cluster.nodes.insert(NodeId(id), state);
        }
        let elsewhere = Placement {
            region: "us".to_owned(),
            ..Placement::default()
        };
        cluster.placements.insert(NodeId(3), elsewhere);
        let abandonment = Abandonment {
            region: &cluster.layout.regions()[0],
            cluster: &cluster,
            remaining: ByPartition::new(),
            actor: "ana",
            reason: "fire",
        };
        abandonment.entry(&documents).1
    }

    #[test]
    fn only_the_unreachable_nodes_of_the_region_are_removed() {
        let abandoned = abandon();
        assert_eq!(
            (abandoned.removed_nodes, abandoned.partitions.len()),
            (vec![1], 8)
        );
    }
}
