//! Which partitions a cluster has, and which of them can hold an agent.
//!
//! One control entry abandons a region. Its partitions' indexes are never reused, so an old replica has nothing to
//! rejoin.
//!
//! `Layout::partitions` and the results of `gather_each` keep those indexes as gaps; `Layout::live_partitions` skips
//! them. A query to a gap is not sent and does not count as missed. A gateway drops its routes when its region gets
//! later groups.

use std::ops::Range;

use proto::store;
use proto::uid::Uid;

use crate::control::{Documents, IDENTITY_KEY};

/// The last ten bits of a uid select one of these. It is also the most partitions that a region could have.
const SLOTS: usize = 1024;

/// The region of a cluster that was bootstrapped without naming one.
pub const DEFAULT_REGION: &str = "default";

/// The label that names an agent's region, unless that is [`DEFAULT_REGION`].
pub use fleet::desired_state::REGION_LABEL;

pub const DEFAULT_PARTITIONS: u32 = 8;
pub const DEFAULT_REPLICATION_FACTOR: u32 = 3;

/// Partitions of one region. Each then has four slots.
pub const PARTITIONS_MAX: u32 = 256;

/// Regions of one cluster. Looking up an agent by uid asks each of them.
pub const REGIONS_MAX: usize = 32;

/// Ends the stored name of an abandoned region. [`check_name`] allows no slash, so the plain name is free again.
const ABANDONED: &str = "/abandoned";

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

    /// The document that replaces this region's when it is abandoned.
    pub fn to_abandoned(&self, abandoned_ms: u64) -> store::Region {
        store::Region {
            name: format!("{}{ABANDONED}", self.name),
            abandoned_ms,
            first_partition: self.partitions.start as u32,
            partitions: self.partitions.len() as u32,
            ..store::Region::default()
        }
    }
}

impl From<&store::Region> for Region {
    fn from(stored: &store::Region) -> Self {
        let first = stored.first_partition as usize;
        Region {
            name: stored.name.clone(),
            partitions: first..first + stored.partitions as usize,
            replication_factor: stored.replication_factor as usize,
        }
    }
}

/// A cluster's regions, in the order of their creation. Partition indexes are never reused, so an abandoned region
/// leaves a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    regions: Vec<Region>,
    abandoned: Vec<Region>,
}

impl Default for Layout {
    /// The layout of every cluster from before it could be chosen.
    fn default() -> Self {
        Layout {
            regions: vec![Region {
                name: DEFAULT_REGION.to_owned(),
                partitions: 0..DEFAULT_PARTITIONS as usize,
                replication_factor: DEFAULT_REPLICATION_FACTOR as usize,
            }],
            abandoned: vec![],
        }
    }
}

impl Layout {
    pub const EMPTY: Layout = Layout {
        regions: vec![],
        abandoned: vec![],
    };

    /// The layout that the documents describe. It is empty until a new cluster has created its first region.
    ///
    /// `standalone`: the data was written by a single process, which may have left the cluster without an identity.
    pub fn of(documents: &Documents, standalone: bool) -> Layout {
        let identity = documents.identity.get(IDENTITY_KEY);
        let implied = identity.map_or(standalone, |identity| !identity.value.explicit_layout);
        let mut layout = match implied && !documents.regions.contains_key(&region_key(0)) {
            true => Layout::default(),
            false => Layout::EMPTY,
        };
        for stored in documents.regions.values() {
            let region = Region::from(&*stored.value);
            match stored.value.name.strip_suffix(ABANDONED).map(str::to_owned) {
                Some(name) => layout.abandoned.push(Region { name, ..region }),
                None => layout.regions.push(region),
            }
        }
        layout
    }

    /// A region by name. A process that names none belongs to the first.
    pub fn region(&self, name: &str) -> Option<&Region> {
        let name = self.resolve(name);
        self.regions.iter().find(|region| region.name == name)
    }

    /// The name of the region that a process with this `--region` belongs to, whether or not it exists yet.
    pub fn resolve<'a>(&'a self, name: &'a str) -> &'a str {
        if !name.is_empty() {
            return name;
        }
        // Abandoning the first region must not move its processes into the second.
        let mut all = self.regions.iter().chain(&self.abandoned);
        let first = all.find(|region| region.partitions.start == 0);
        first.map_or(DEFAULT_REGION, |region| &region.name)
    }

    /// The regions that are not abandoned.
    pub fn regions(&self) -> &[Region] {
        &self.regions
    }

    /// A name can occur more than once here, and in [`Layout::regions`] as well.
    pub fn abandoned(&self) -> &[Region] {
        &self.abandoned
    }

    pub fn is_abandoned(&self, partition: usize) -> bool {
        let mut regions = self.abandoned.iter();
        regions.any(|region| region.partitions.contains(&partition))
    }

    /// The indexes of all partitions, including abandoned ones.
    pub fn partitions(&self) -> Range<usize> {
        let all = self.regions.iter().chain(&self.abandoned);
        0..all.map(|region| region.partitions.end).max().unwrap_or(0)
    }

    /// The indexes of the partitions that are not abandoned, in order.
    pub fn live_partitions(&self) -> impl Iterator<Item = usize> {
        let regions = self.regions.iter();
        regions.flat_map(|region| region.partitions.clone())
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

/// The name of a Raft group.
pub fn group_name(group: u32) -> String {
    match group {
        0 => "control".to_owned(),
        group => partition_name(group as usize - 1),
    }
}

/// The key of a region's document. Keys sort like partitions.
pub fn region_key(first_partition: u32) -> String {
    format!("{first_partition:05}")
}

/// The document of the region that has this partition; none for the implied first region.
pub fn stored_region(documents: &Documents, partition: usize) -> Option<&store::Region> {
    let mut regions = documents.regions.values().map(|stored| &*stored.value);
    regions.rfind(|region| region.first_partition as usize <= partition)
}

/// Checks the name of a region or zone. Names appear in selectors and labels. An empty one means that none is set.
pub fn check_name(name: &str) -> Result<String, String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    match name.len() <= 63 && name.chars().all(allowed) {
        true => Ok(name.to_owned()),
        false => Err("use at most 63 letters, digits, `-`, `_` or `.`, e.g. eu-west-1".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::ledger::table;

    fn documents(explicit_layout: Option<bool>, regions: &[(&str, u32, u32)]) -> Documents {
        let mut documents = Documents::default();
        if let Some(explicit_layout) = explicit_layout {
            let identity = store::Identity {
                explicit_layout,
                ..store::Identity::default()
            };
            let stored = Some((1, identity.encode_to_vec()));
            documents.take(table::IDENTITY, IDENTITY_KEY.as_bytes(), stored);
        }
        for (name, first_partition, partitions) in regions {
            let region = store::Region {
                name: (*name).to_owned(),
                first_partition: *first_partition,
                partitions: *partitions,
                ..store::Region::default()
            };
            let (key, value) = (region_key(*first_partition), region.encode_to_vec());
            documents.take(table::REGION, key.as_bytes(), Some((1, value)));
        }
        documents
    }

    fn uid(slot: u16) -> Uid {
        let mut bytes = [1; 16];
        bytes[14..].copy_from_slice(&slot.to_be_bytes());
        Uid::from_wire(&bytes).unwrap()
    }

    #[test]
    fn data_from_before_regions_has_eight_partitions_and_a_new_cluster_has_none_yet() {
        let count = |identity, standalone| {
            let layout = Layout::of(&documents(identity, &[]), standalone);
            layout.partitions().len()
        };
        assert_eq!((count(Some(false), false), count(None, true)), (8, 8));
        assert_eq!((count(None, false), count(Some(true), true)), (0, 0));
    }

    #[test]
    fn an_added_region_leaves_the_agents_of_the_first_where_they_are() {
        let documents = documents(Some(false), &[("eu", 8, 3), ("us", 11, 16)]);
        let layout = Layout::of(&documents, false);
        let candidates = |slot| layout.candidates(uid(slot)).collect::<Vec<_>>();
        assert_eq!(candidates(0), [0, 8, 11]);
        assert_eq!(candidates(128), [1, 8, 13]);
        assert_eq!(candidates(1023), [7, 10, 26]);
        assert_eq!(
            [layout.resolve(""), layout.resolve("ap")],
            ["default", "ap"]
        );
        let name = |partition| stored_region(&documents, partition).map(|r| r.name.as_str());
        assert_eq!(
            [name(7), name(10), name(11)],
            [None, Some("eu"), Some("us")]
        );
    }

    #[test]
    fn an_abandoned_region_keeps_its_indexes_and_frees_its_name() {
        let lost = Layout::default().regions()[0].to_abandoned(1);
        assert_eq!(lost.name, "default/abandoned", "this is stored");
        assert!(check_name(&lost.name).is_err());
        let layout = |regions| Layout::of(&documents(Some(false), regions), false);
        let regions = [(&*lost.name, 0, 8), ("us", 8, 2), ("default", 10, 1)];

        let without = layout(&regions[..2]);
        assert_eq!(without.partitions(), 0..10);
        assert_eq!(without.live_partitions().collect::<Vec<_>>(), [8, 9]);
        assert_eq!(without.candidates(uid(0)).collect::<Vec<_>>(), [8]);
        assert!(without.is_abandoned(7) && !without.is_abandoned(8));
        assert_eq!((without.resolve(""), without.region("")), ("default", None));

        assert_eq!(layout(&regions).region("").unwrap().partitions, 10..11);
        assert_eq!(layout(&regions[..1]).partitions(), 0..8);
    }
}
