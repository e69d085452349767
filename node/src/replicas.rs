//! The partition replicas that run on this node. `lifecycle` starts and removes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use partition::Partition;
use proto::uid::Uid;
use state::layout::{Layout, Region};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::store::Place;

pub(crate) type Running = BTreeMap<usize, Arc<Partition>>;

/// The replicas that run on this node, by partition.
pub(crate) struct Replicas {
    pub(crate) running: ArcSwap<Running>,
    pub(crate) tasks: Mutex<BTreeMap<usize, (CancellationToken, JoinSet<()>)>>,
    pub(crate) layout: ArcSwap<Layout>,
    /// The store was written by `muster serve`, or this is that command.
    pub(crate) standalone: bool,
    /// Partitions that peers have sent messages for.
    pub(crate) requested: Mutex<BTreeSet<usize>>,
    pub(crate) wake: tokio::sync::Notify,
    pub(crate) place: Place,
    pub(crate) config: partition::Config,
}

/// This node's replicas of one region's partitions, at one moment.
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

    /// Sorts items by their agent's replica. Those of partitions that do not run here are dropped.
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
    pub(crate) fn new(place: Place, config: partition::Config, standalone: bool) -> Self {
        Replicas {
            running: ArcSwap::default(),
            tasks: Mutex::default(),
            layout: ArcSwap::from_pointee(Layout::EMPTY),
            standalone,
            requested: Mutex::default(),
            wake: tokio::sync::Notify::new(),
            place,
            config,
        }
    }

    pub(crate) fn layout(&self) -> Arc<Layout> {
        self.layout.load_full()
    }

    pub(crate) fn get(&self, partition: usize) -> Option<Arc<Partition>> {
        self.running.load().get(&partition).cloned()
    }

    /// Takes the tasks of all replicas, to wait for their end.
    pub(crate) fn take_tasks(&self) -> impl Iterator<Item = JoinSet<()>> + use<> {
        let all = std::mem::take(&mut *lock(&self.tasks));
        all.into_values().map(|(_, tasks)| tasks)
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
