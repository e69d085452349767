//! Which partitions a cluster has, and which of them can hold an agent.

use std::ops::Range;

use proto::uid::Uid;

/// The last ten bits of a uid select one of these. It is also the most partitions that a region could have.
const SLOTS: usize = 1024;

/// The region of a cluster that was bootstrapped without naming one.
pub const DEFAULT_REGION: &str = "default";

/// The partitions that store the agents of one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Region {
    pub name: String,
    /// Their indexes in the cluster. Partition `i` is Raft group `i + 1`, named `inventory-i`.
    pub partitions: Range<usize>,
    /// Voters of each partition, if the region has as many nodes.
    pub replication_factor: usize,
}

impl Region {
    /// The index of the partition that holds this agent if it reports to this region.
    pub fn partition_of(&self, uid: Uid) -> usize {
        self.partitions.start + usize::from(uid.slot()) * self.partitions.len() / SLOTS
    }
}

/// A cluster's regions, in the order of their creation. Regions are only ever added, so an index keeps its meaning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    regions: Vec<Region>,
}

impl Default for Layout {
    /// The layout of every cluster from before it could be chosen.
    fn default() -> Self {
        Layout {
            regions: vec![Region {
                name: DEFAULT_REGION.to_owned(),
                partitions: 0..8,
                replication_factor: 3,
            }],
        }
    }
}

impl Layout {
    pub fn regions(&self) -> &[Region] {
        &self.regions
    }

    /// The indexes of all partitions.
    pub fn partitions(&self) -> Range<usize> {
        0..self.regions.last().map_or(0, |last| last.partitions.end)
    }

    pub fn region_of(&self, partition: usize) -> Option<&Region> {
        let mut regions = self.regions.iter();
        regions.find(|region| region.partitions.contains(&partition))
    }

    /// The partitions that can hold this agent: one in each region.
    pub fn candidates(&self, uid: Uid) -> impl Iterator<Item = usize> {
        let regions = self.regions.iter();
        regions.map(move |region| region.partition_of(uid))
    }
}

/// The name of a partition's Raft group.
pub fn partition_name(partition: usize) -> String {
    format!("inventory-{partition}")
}
