//! Starts and removes this node's partition replicas.
//!
//! A replica starts if the store has its data, if this node is one of its initial voters, or when a peer sends it a Raft
//! message. It is erased once its leader no longer lists this node, or its region is abandoned. One task does
//! both, so they never overlap.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use proto::uid::Uid;
use raft::{Bootstrap, Holding, NodeId, Store};
use state::layout::{Layout, Region, partition_name, stored_region};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{Node, Place, StartError, group_of, start_group, tasks};
use crate::cluster::members::{Found, find};
use crate::inventory::Index;
use crate::ledger::Replica;
use crate::partition::{self, Partition, chain};

/// How often a node asks the others whether its replicas are still needed.
const COLLECT_EVERY: Duration = Duration::from_secs(10);

type Running = BTreeMap<usize, Arc<Partition>>;

/// The replicas that run on this node, by partition.
pub(crate) struct Replicas {
    running: ArcSwap<Running>,
    tasks: Mutex<BTreeMap<usize, (CancellationToken, JoinSet<()>)>>,
    layout: ArcSwap<Layout>,
    /// The store was written by `muster serve`, or this is that command.
    standalone: bool,
    /// Partitions that peers have sent messages for.
    requested: Mutex<BTreeSet<usize>>,
    wake: tokio::sync::Notify,
    place: Place,
    config: partition::Config,
}

/// This node's replicas of one region's partitions, at one moment.
pub struct RegionReplicas {
    region: Option<Region>,
    running: Arc<Running>,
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
    pub(super) fn new(place: Place, config: partition::Config, standalone: bool) -> Self {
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
    pub(super) fn take_tasks(&self) -> impl Iterator<Item = JoinSet<()>> + use<> {
        let all = std::mem::take(&mut *lock(&self.tasks));
        all.into_values().map(|(_, tasks)| tasks)
    }
}

impl Node {
    /// This node's replica of a partition, if it runs one.
    pub fn replica(&self, partition: usize) -> Option<Arc<Partition>> {
        self.replicas.get(partition)
    }

    /// The replicas that this node runs, for the code that serves and maintains them.
    pub fn hosted(&self) -> Vec<Arc<Partition>> {
        self.replicas.running.load().values().cloned().collect()
    }

    /// The replicas that serve a gateway with this `--region`.
    pub fn region_replicas(&self, region: &str) -> RegionReplicas {
        let layout = self.replicas.layout.load();
        // A single server cannot create its first region again if that was abandoned before the backup.
        let region = match self.cluster {
            Some(_) => layout.region(region),
            None => layout.region(region).or(layout.regions().first()),
        };
        RegionReplicas {
            region: region.cloned(),
            running: self.replicas.running.load_full(),
        }
    }

    /// Requests the start of a replica that a peer has addressed. The peer sends its message again.
    pub(super) fn request_replica(&self, partition: usize) {
        if self.layout().partitions().contains(&partition) {
            lock(&self.replicas.requested).insert(partition);
            self.replicas.wake.notify_one();
        }
    }

    /// Reads the layout, and starts every replica that should run and does not.
    pub(super) async fn start_replicas(&self, store: &Store) -> Result<(), StartError> {
        let replicas = &self.replicas;
        let layout = Arc::new(Layout::of(&self.control.read(), replicas.standalone));
        let before = replicas.layout.swap(layout.clone());
        let requested = std::mem::take(&mut *lock(&replicas.requested));
        // A partition that was considered before starts only on request.
        let is_due = |at: &usize| !before.partitions().contains(at) || requested.contains(at);
        let missing = layout.live_partitions().filter(is_due);
        let missing = missing.filter(|partition| self.replica(*partition).is_none());
        let starting = missing.map(|at| self.start_replica(store, at, requested.contains(&at)));
        let started = futures::future::join_all(starting).await;
        let abandoned = |at: &usize| layout.is_abandoned(*at) && !before.is_abandoned(*at);
        for partition in layout.partitions().filter(abandoned) {
            if let Err(error) = self.discard_replica(store, partition).await {
                tracing::warn!(partition = partition_name(partition), error = %chain(&error), "cannot erase a replica of an abandoned region");
            }
        }
        started.into_iter().collect()
    }

    async fn discard_replica(&self, store: &Store, partition: usize) -> Result<(), raft::Fatal> {
        if let Some(replica) = self.replica(partition) {
            self.stop_replica(&replica).await;
        }
        if store.holding(group_of(partition))? == Holding::Replica {
            store.erase(group_of(partition)).await?;
            tracing::info!(
                partition = partition_name(partition),
                "erased a replica of an abandoned region"
            );
        }
        Ok(())
    }

    async fn start_replica(
        &self,
        store: &Store,
        partition: usize,
        requested: bool,
    ) -> Result<(), StartError> {
        let (name, id) = (partition_name(partition), group_of(partition));
        let holding = store.holding(id).map_err(|source| StartError::Read {
            name: name.clone(),
            source,
        })?;
        let initial = self.initial_voters(partition);
        let mut place = self.replicas.place.clone();
        place.group.bootstrap = match holding {
            _ if self.cluster.is_none() => Bootstrap::Alone,
            Holding::Nothing if initial.contains(&self.id()) => Bootstrap::Voters(initial),
            Holding::Nothing | Holding::Trace if !requested => return Ok(()),
            _ => Bootstrap::Join,
        };
        let index = Index::default();
        let ledger = start_group(store, id.0, &name, index.mirror(), &place).await?;
        let replica = Arc::new(Partition::new(
            partition,
            Arc::new(ledger),
            index,
            self.control.clone(),
            self.replicas.config.clone(),
            self.notices.clone(),
            self.cluster.is_some(),
        ));
        let leadership = replica.ledger.leadership();
        if leadership.leads {
            partition::tasks::take_lead(&replica, leadership.term).await;
        }
        let stop = self.stop.child_token();
        let tasks = tasks::of_replica(&replica, &stop);
        lock(&self.replicas.tasks).insert(partition, (stop, tasks));
        self.replicas.running.rcu(|running| {
            let mut running = Running::clone(running);
            running.insert(partition, replica.clone());
            running
        });
        self.gateways
            .each_name(|gateway| replica.gateway_is_here(gateway, true));
        Ok(())
    }

    fn initial_voters(&self, partition: usize) -> BTreeSet<NodeId> {
        let documents = self.control.read();
        let initial = stored_region(&documents, partition).and_then(|region| {
            let at = partition - region.first_partition as usize;
            region.initial_voters.get(at)
        });
        let nodes = initial.into_iter().flat_map(|initial| &initial.nodes);
        nodes.copied().map(NodeId).collect()
    }

    /// Erases the replicas that have moved to other nodes.
    async fn collect_replicas(&self, store: &Store) -> Result<(), StartError> {
        let mut moved = self.hosted();
        moved.retain(|replica| !replica.storage().leads());
        if moved.is_empty() {
            return Ok(());
        }
        let found = find(self).await;
        moved.retain(|replica| self.has_moved(replica, &found));
        for replica in moved {
            self.stop_replica(&replica).await;
            // Asked again, now that the replica can no longer acknowledge anything: see `Store::erase`.
            if !self.has_moved(&replica, &find(self).await) {
                self.start_replica(store, replica.number(), true).await?;
                continue;
            }
            let name = replica.ledger.name();
            match store.erase(replica.storage().group().id()).await {
                Ok(()) => tracing::info!(partition = name, "erased a replica that has moved"),
                Err(error) => {
                    tracing::warn!(partition = name, error = %chain(&error), "cannot erase a replica that has moved");
                }
            }
        }
        Ok(())
    }

    /// Whether a leader of the replica's term, or a later one, does not list this node.
    fn has_moved(&self, replica: &Partition, found: &[Found]) -> bool {
        let status = replica.storage().group().status();
        let mut nodes = found.iter().filter_map(|node| node.says.as_ref());
        nodes.any(|says| {
            says.groups.iter().any(|group| {
                let mut members = group.voters.iter().chain(&group.learners);
                (group.group, group.leader) == (status.group.0, says.node)
                    && group.term >= status.leadership.term
                    && members.all(|member| *member != self.id().0)
            })
        })
    }

    async fn stop_replica(&self, replica: &Partition) {
        let partition = replica.number();
        self.replicas.running.rcu(|running| {
            let mut running = Running::clone(running);
            running.remove(&partition);
            running
        });
        let tasks = lock(&self.replicas.tasks).remove(&partition);
        if let Some((stop, mut tasks)) = tasks {
            stop.cancel();
            tasks.shutdown().await;
        }
        replica.storage().group().release().await;
    }
}

/// Keeps the replicas in step with the layout and with their groups' members, until told to stop.
pub(super) async fn supervise(node: Arc<Node>, store: Store, stop: CancellationToken) {
    let mut changes = node.control.changes();
    let mut collect = tokio::time::interval(COLLECT_EVERY);
    collect.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    collect.reset();
    changes.mark_changed();
    loop {
        let done = tokio::select! {
            () = stop.cancelled() => return,
            Ok(()) = changes.changed() => node.start_replicas(&store).await,
            () = node.replicas.wake.notified() => node.start_replicas(&store).await,
            _ = collect.tick() => node.collect_replicas(&store).await,
        };
        if let Err(error) = done {
            tracing::error!(error = %chain(&error), "cannot start a replica");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
