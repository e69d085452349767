//! The partition replicas that run on this node. `lifecycle` starts and removes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use partition::Partition;
use proto::uid::Uid;
use state::layout::{Layout, Region};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::store::GroupSettings;

pub(crate) type Running = BTreeMap<usize, Arc<Partition>>;

/// The replicas that run on this node, by partition.
pub(crate) struct Replicas {
    pub(crate) running: ArcSwap<Running>,
    pub(crate) tasks: Mutex<BTreeMap<usize, (CancellationToken, JoinSet<()>)>>,
    pub(crate) layout: ArcSwap<Layout>,
    /// Whether this process is `muster serve`, or its data directory was created by one.
    pub(crate) standalone: bool,
    /// Partitions to start because a peer has sent them a Raft message.
    pub(crate) requested: Mutex<BTreeSet<usize>>,
    pub(crate) wake: tokio::sync::Notify,
    pub(crate) settings: GroupSettings,
    pub(crate) config: partition::Config,
    pub(crate) leak_rules: control::leaks::SharedRules,
    pub(crate) learned: Arc<state::partition::body::Learned>,
}

/// A snapshot of this node's replicas of one region's partitions.
pub struct RegionReplicas {
    pub(crate) region: Option<Region>,
    pub(crate) running: Arc<Running>,
}

impl RegionReplicas {
    /// The replica of the partition that holds this agent.
    pub fn of(&self, uid: Uid) -> Option<&Arc<Partition>> {
        self.running.get(&self.region.as_ref()?.partition_of(uid))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Partition>> {
        let partitions = self.region.as_ref().map_or(0..0, |r| r.partitions.clone());
        self.running.range(partitions).map(|(_, replica)| replica)
    }

    /// Groups items by the replica that stores their agent. Items for partitions that do not run here are dropped.
    pub fn split<T>(
        &self,
        items: impl IntoIterator<Item = (Uid, T)>,
    ) -> Vec<(&Arc<Partition>, Vec<T>)> {
        let Some(region) = &self.region else {
            return vec![];
        };
        let mut batches: BTreeMap<usize, Vec<T>> = BTreeMap::new();
        for (uid, item) in items {
            let batch = batches.entry(region.partition_of(uid)).or_default();
            batch.push(item);
        }
        let hosted = |(partition, batch)| Some((self.running.get(&partition)?, batch));
        batches.into_iter().filter_map(hosted).collect()
    }
}

impl Replicas {
    pub(crate) fn new(
        settings: GroupSettings,
        config: partition::Config,
        standalone: bool,
    ) -> Self {
        Replicas {
            running: ArcSwap::default(),
            tasks: Mutex::default(),
            layout: ArcSwap::from_pointee(Layout::EMPTY),
            standalone,
            requested: Mutex::default(),
            leak_rules: Default::default(),
            learned: Arc::default(),
            wake: tokio::sync::Notify::new(),
            settings,
            config,
        }
    }

    pub(crate) fn layout(&self) -> Arc<Layout> {
        self.layout.load_full()
    }

    pub(crate) fn get(&self, partition: usize) -> Option<Arc<Partition>> {
        self.running.load().get(&partition).cloned()
    }

    /// Removes and returns the tasks of all replicas, so that shutdown can wait for them.
    pub(crate) fn take_tasks(&self) -> impl Iterator<Item = JoinSet<()>> + use<> {
        let all = std::mem::take(&mut *self.tasks.lock());
        all.into_values().map(|(_, tasks)| tasks)
    }
}
