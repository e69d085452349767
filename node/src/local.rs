//! A node: opens the store, starts its groups, runs the leaders and the controller.

mod replicas;
mod tasks;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ::control::Context;
use partition::runtime::Instant;
use proto::cluster::NodeDescription;
use proto::edge::Notice;
use proto::uid::Uid;
use raft::{
    DiskUse, Group, GroupConfig, GroupId, GroupStatus, Holding, NodeId, Store, StoreConfig,
};
use state::layout::group_name;
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;

use crate::backup;
use crate::client::{Partitions, Peers, Routes};

use crate::cluster::compare::{Compared, found_differing, found_disputed};
use crate::cluster::group::{AnyGroup, any};
use crate::cluster::{Cluster, Wires, handover, members};
use crate::control::{Control, ControlMirror};
use crate::controller::ask;
use crate::edge::Gateways;
use crate::ledger::{Leaders, Ledger, Machine, Replica};
use crate::otelcol::{self, Otelcol};
use crate::partition::Partition;

pub use replicas::RegionReplicas;
pub(crate) use replicas::Replicas;

/// Notices that a slow gateway may be behind by. Beyond it asks anew at each agent's next message.
const NOTICES: usize = 4096;

/// What handing over the lead may take at the end.
const HAND_OVER: Duration = Duration::from_secs(2);

/// What is under way may take so long to end.
const TASKS: Duration = Duration::from_secs(1);

/// An election of the control group is over by then.
const DEAF: Duration = Duration::from_secs(6);

/// Settings.
#[derive(Clone)]
pub struct Config {
    /// Where everything is kept; see [`open`].
    pub store: Store,
    /// Of the partition leaders.
    pub partition: partition::Config,
    /// How long the records of lost and left agents are kept; none: forever.
    pub keep_absent: Option<Duration>,
    /// Of the groups.
    pub group: GroupConfig,
    /// Whom gates may ask.
    pub ask: ask::Config,
    /// Collectors that configs are tried with before they are stored.
    pub otelcol: Vec<otelcol::Binary>,
    /// The other nodes; none: this one is alone.
    pub cluster: Option<Arc<Cluster>>,
    /// Git commit of this build, or empty. The binary passes it in, so that a new commit rebuilds no library.
    pub commit: &'static str,
}

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The store.
    #[error("the data directory {} cannot be opened", dir.display())]
    Open {
        /// Which.
        dir: PathBuf,
        /// Why.
        #[source]
        source: raft::OpenError,
    },
    /// A restore into it was cut off.
    #[error("a restore into {} was not finished: empty the directory and restore again", dir.display())]
    Unfinished {
        /// Which.
        dir: PathBuf,
    },
    /// A group.
    #[error("group {name} failed to start")]
    Group {
        /// Which.
        name: String,
        /// Why.
        #[source]
        source: raft::StartError,
    },
    /// Its documents.
    #[error("group {name} cannot be read")]
    Read {
        /// Which.
        name: String,
        /// Why.
        #[source]
        source: raft::Fatal,
    },
}

/// A running node. It dereferences to its [`Context`].
pub struct Node {
    store: std::sync::Mutex<Option<Store>>,
    context: Context,
    /// Tries configs before they are stored.
    pub otelcol: Otelcol,
    /// The control group.
    pub control_ledger: Ledger<ControlMirror>,
    replicas: Arc<Replicas>,
    pub(crate) peers: Arc<Peers>,
    /// The other nodes; none: this one is alone.
    pub cluster: Option<Arc<Cluster>>,
    /// The gateways that are connected.
    pub(crate) gateways: Gateways,
    /// What comparisons of the groups that are led here have shown.
    pub(crate) compared: Compared,
    /// Where the partitions are led.
    pub(crate) routes: Arc<Routes>,
    /// One backup at a time: each keeps old state from being removed while it reads.
    pub(crate) backing_up: Arc<tokio::sync::Semaphore>,
    /// One plan of the cluster at a time.
    pub(crate) arranging: Arc<tokio::sync::Semaphore>,
    pub(crate) denials: std::sync::Mutex<fleet::governance::denials::Window>,
    pub(crate) denied: crate::denials::Totals,
    keep_absent: Option<Duration>,
    retention: partition::Retention,
    commit: &'static str,
    started: Instant,
    /// Since when the program could not be confirmed, in milliseconds since `started`; 0: it was the last time.
    unconfirmed_ms: AtomicU64,
    /// It has been told to stop.
    stops: AtomicBool,
    notices: broadcast::Sender<Arc<Vec<Notice>>>,
    /// Some gateway does not know for whom something is pending.
    unnamed: tokio::sync::Notify,
    stop: CancellationToken,
    tasks: std::sync::Mutex<tokio::task::JoinSet<()>>,
}

/// Opens or creates the store in a data directory. `replicated`: other nodes have the same data.
pub async fn open(dir: &Path, replicated: bool) -> Result<Store, StartError> {
    let dir = dir.to_owned();
    if dir.join(backup::UNFINISHED).exists() {
        return Err(StartError::Unfinished { dir });
    }
    open_any(dir, replicated).await
}

/// The same, also where a restore is under way.
pub(crate) async fn open_any(dir: PathBuf, replicated: bool) -> Result<Store, StartError> {
    let opened = tokio::task::spawn_blocking({
        let dir = dir.clone();
        let (limit, default) = (crate::memory::limit(), StoreConfig::default());
        let config = StoreConfig {
            replicated,
            cache_bytes: crate::memory::share(limit, 16, default.cache_bytes),
            memtable_bytes: crate::memory::share(limit, 16, default.memtable_bytes),
            ..default
        };
        tracing::info!(
            memory_limit = limit,
            config.cache_bytes,
            config.memtable_bytes,
            "opening the store"
        );
        move || Store::open(&dir, config)
    });
    let opened = opened
        .await
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()));
    opened.map_err(|source| StartError::Open { dir, source })
}

// === impl Node ===

impl std::ops::Deref for Node {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}

/// The Raft group of a partition.
pub(crate) fn group_of(partition: usize) -> GroupId {
    GroupId(u32::try_from(partition + 1).unwrap_or(u32::MAX))
}

#[cfg(test)]
impl Node {
    /// A node by itself on this directory, for tests.
    pub(crate) async fn alone(dir: &Path) -> Arc<Self> {
        let config = Config {
            store: open(dir, false).await.unwrap(),
            cluster: None,
            partition: partition::Config::default(),
            group: GroupConfig::default(),
            ask: ask::Config::default(),
            otelcol: vec![],
            keep_absent: None,
            commit: "",
        };
        Node::start(config).await.unwrap()
    }
}

impl Node {
    /// Starts the control group and this node's replicas. A single process waits until each has a leader and has rebuilt
    /// its memory; a cluster node does not wait.
    pub async fn start(config: Config) -> Result<Arc<Node>, StartError> {
        let store = config.store.clone();
        let place = Place::of(&config);
        let control = Control::default();
        let control_ledger = start_group(&store, 0, "control", control.mirror(), &place).await?;
        if let Some(cluster) = &config.cluster {
            cluster.learn(&control.read());
        }
        let (notices, _) = broadcast::channel(NOTICES);
        let first = store.holding(GroupId(1));
        let first = first.map_err(|source| StartError::Read {
            name: group_name(1),
            source,
        })?;
        let standalone = config.cluster.is_none() || first == Holding::Replica;
        let retention = config.partition.retention;
        let peers = Arc::new(Peers {
            replicas: Arc::new(Replicas::new(place, config.partition, standalone)),
            cluster: config.cluster.clone(),
            routes: Arc::default(),
            control: control.clone(),
        });
        let partitions = Partitions::new(control, peers.clone());
        let context = Context::new(partitions, Arc::new(control_ledger.clone()), config.ask);
        let node = Arc::new(Node {
            store: std::sync::Mutex::new(Some(store.clone())),
            context,
            otelcol: Otelcol::new(config.otelcol),
            denials: Default::default(),
            denied: Default::default(),
            keep_absent: config.keep_absent,
            retention,
            control_ledger,
            replicas: peers.replicas.clone(),
            cluster: config.cluster,
            gateways: Gateways::default(),
            compared: Compared::default(),
            routes: peers.routes.clone(),
            peers,
            backing_up: Arc::new(tokio::sync::Semaphore::new(1)),
            arranging: Arc::new(tokio::sync::Semaphore::new(1)),
            commit: config.commit,
            started: Instant::now(),
            unconfirmed_ms: AtomicU64::new(0),
            stops: AtomicBool::new(false),
            notices,
            unnamed: tokio::sync::Notify::new(),
            stop: CancellationToken::new(),
            tasks: std::sync::Mutex::default(),
        });
        node.start_replicas(&store).await?;
        node.confirm().await;
        node.clone().run(store);
        Ok(node)
    }

    /// Registers this node with the others, until that has worked. Err: it may not run under its number.
    pub async fn register(self: &Arc<Self>) -> Result<(), String> {
        members::register_self(self, &self.stop).await
    }

    /// The hosted replica that keeps this agent.
    #[cfg(test)]
    pub(crate) fn partition(&self, uid: Uid) -> Arc<Partition> {
        self.replica(self.partition_index(uid)).unwrap()
    }

    /// The partition of an agent of the first region.
    pub fn partition_index(&self, uid: Uid) -> usize {
        self.layout().candidates(uid).next().unwrap_or(0)
    }

    /// Some gateway does not know for whom something is pending: all of it is named anew, soon, and once for all that say
    /// so meanwhile.
    pub fn name_again(&self) {
        self.unnamed.notify_one();
    }

    /// What the leaders tell gateways, from now on.
    pub fn notices(&self) -> broadcast::Receiver<Arc<Vec<Notice>>> {
        self.notices.subscribe()
    }

    /// Cancelled when the node stops.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// This node's replica of an inventory group.
    pub fn of_group(&self, group: GroupId) -> Option<Arc<Partition>> {
        self.replica((group.0 as usize).checked_sub(1)?)
    }

    /// A group of this node. None: it runs no replica of it.
    pub(crate) fn group(&self, group: GroupId) -> Option<Arc<dyn AnyGroup>> {
        Some(match group.0 {
            0 => any(self.control_ledger.group()),
            _ => any(self.of_group(group)?.storage().group()),
        })
    }

    /// As [`Node::group`], for a Raft message: a replica that is missing is started for the next one.
    pub(crate) fn group_or_start(&self, group: GroupId) -> Option<Arc<dyn AnyGroup>> {
        let found = self.group(group);
        if found.is_none() {
            self.request_replica(group.0 as usize - 1);
        }
        found
    }

    /// The IDs of all groups of the cluster, the control group first.
    pub(crate) fn group_ids(&self) -> impl Iterator<Item = u32> + use<> {
        let layout = self.layout();
        let partitions = layout.live_partitions().map(|at| group_of(at).0);
        std::iter::once(0)
            .chain(partitions)
            .collect::<Vec<_>>()
            .into_iter()
    }

    /// The groups that run on this node, control first, with their names.
    pub fn groups(&self) -> Vec<(String, GroupStatus)> {
        let running = |id| Some((group_name(id), self.group(GroupId(id))?.status()));
        self.group_ids().filter_map(running).collect()
    }

    /// Why this node should not be counted on yet.
    pub fn readiness(&self) -> Result<(), String> {
        for (name, status) in self.groups() {
            match status.stopped {
                Some(why) => return Err(format!("group {name} has stopped: {why}")),
                None if status.leadership.leader.is_none() => {
                    return Err(format!("group {name} has no leader"));
                }
                None => {}
            }
        }
        let stores = |cluster: &Arc<Cluster>| !cluster.config.placement.control_only;
        match self.layout().regions().is_empty() && self.cluster.as_ref().is_some_and(stores) {
            true => Err("the cluster has no partitions yet".to_owned()),
            false => Ok(()),
        }
    }

    /// What waits for the disk; nothing once the store is closed.
    pub fn disk_use(&self) -> DiskUse {
        let store = self.open_store();
        store.as_ref().map(Store::disk_use).unwrap_or_default()
    }

    /// None once the store is closed.
    pub(crate) fn open_store(&self) -> Option<Store> {
        let store = self.store.lock();
        (store.unwrap_or_else(std::sync::PoisonError::into_inner)).clone()
    }

    /// Batches of notices that the slowest gateway has yet to take.
    pub fn notices_waiting(&self) -> usize {
        self.notices.len()
    }

    /// Has it not reached who leads the control group for some seconds? Then nothing that it leads is offered, or counted.
    pub(crate) fn is_deaf(&self) -> bool {
        let since_ms = self.unconfirmed_ms.load(Ordering::Relaxed);
        let now_ms = partition::millis(self.started.elapsed());
        since_ms != 0 && now_ms.saturating_sub(since_ms) > partition::millis(DEAF)
    }

    /// Whether the cluster has several regions and this node has lost the control leader.
    pub fn is_cut_off(&self) -> bool {
        self.is_deaf() && self.layout().regions().len() > 1
    }

    /// Where this node and its groups stand.
    pub fn describe(&self) -> NodeDescription {
        let groups = self.group_ids().filter_map(|id| self.group(GroupId(id)));
        NodeDescription {
            node: self.id().0,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: self.commit.to_owned(),
            running_ms: partition::millis(self.started.elapsed()),
            groups: groups
                .map(|group| {
                    let mut described = group.describe();
                    described.same_at = self.compared.same_at(described.group);
                    described.differs = found_differing(&self.control.read(), described.group);
                    described.disputed = found_disputed(&self.control.read(), described.group);
                    described
                })
                .collect(),
            stops: self.stops.load(Ordering::Relaxed),
            slow: self.disk_use().is_slow,
            gateways: self.gateways.describe(),
            names_gateways: true,
            supports_retention: true,
            arranging: self.arranging.available_permits() == 0,
            deaf: self.is_deaf(),
        }
    }

    /// This node; alone it is the first.
    pub fn id(&self) -> NodeId {
        self.cluster
            .as_ref()
            .map_or(NodeId(1), |cluster| cluster.config.node)
    }

    /// Ends everything in order: tasks, what is only in memory, groups, store.
    pub async fn stop(&self) {
        self.stops.store(true, Ordering::Relaxed);
        // There is no time to ask the others how they are.
        let is_sound = |to| {
            let documents = self.control.read();
            documents
                .nodes
                .get(&to)
                .is_none_or(|known| known.value.differs.is_empty())
        };
        if tokio::time::timeout(HAND_OVER, handover::hand_over(self, is_sound))
            .await
            .is_err()
        {
            tracing::warn!(
                "leadership transfer was incomplete; the remaining groups will hold elections"
            );
        }
        self.stop.cancel();
        let own = std::mem::take(
            &mut *self
                .tasks
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner),
        );
        let mut tasks: Vec<_> = self.replicas.take_tasks().chain([own]).collect();
        let ending = async {
            for tasks in &mut tasks {
                while tasks.join_next().await.is_some() {}
            }
        };
        if tokio::time::timeout(TASKS, ending).await.is_err() {
            // They wait for nodes that do not answer any more. What was proposed is decided without them.
            futures::future::join_all(tasks.iter_mut().map(|tasks| tasks.shutdown())).await;
        }
        let partitions = self.hosted();
        // Among others whoever leads next was told by the gateways.
        if self.cluster.is_none() {
            futures::future::join_all(partitions.iter().map(|p| p.save_sessions())).await;
        }
        for partition in partitions {
            partition.storage().group().shutdown().await;
        }
        self.control_ledger.group().shutdown().await;
        let store = self
            .store
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
            .take();
        if let Some(store) = store {
            store.close();
        }
    }
}

/// What the groups of this node have in common.
#[derive(Clone)]
pub(crate) struct Place {
    pub(crate) node: NodeId,
    pub(crate) group: GroupConfig,
    pub(crate) leaders: Option<Arc<dyn Leaders>>,
}

impl Place {
    fn of(config: &Config) -> Self {
        let Some(cluster) = &config.cluster else {
            return Place {
                node: NodeId(1),
                group: config.group.clone(),
                leaders: None,
            };
        };
        let founders: BTreeSet<NodeId> = cluster.config.founders.keys().copied().collect();
        let group = GroupConfig {
            bootstrap: match founders.contains(&cluster.config.node) {
                true => raft::Bootstrap::Voters(founders),
                false => raft::Bootstrap::Join,
            },
            peers: Arc::new(Wires(cluster.clone())),
            ..config.group.clone()
        };
        Place {
            node: cluster.config.node,
            group,
            leaders: Some(cluster.clone()),
        }
    }
}

pub(crate) async fn start_group<M: crate::ledger::Mirror>(
    store: &Store,
    id: u32,
    name: &str,
    mirror: M,
    place: &Place,
) -> Result<Ledger<M>, StartError> {
    let group = Group::start(
        store,
        GroupId(id),
        place.node,
        Machine::new(name, mirror),
        place.group.clone(),
    )
    .await;
    let group = group.map_err(|source| StartError::Group {
        name: name.to_owned(),
        source,
    })?;
    Ok(Ledger::new(name, group, place.leaders.clone()))
}
