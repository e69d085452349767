//! The state of a running node, which the modules above this one share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use control::Context;
use partition::Partition;
use partition::control::ControlMirror;
use partition::runtime::Instant;
use prometheus_client::metrics::counter::Counter;
use proto::edge::Notice;
use proto::uid::Uid;
use raft::{DiskUse, GroupId, GroupStatus, NodeId, Store};
use state::layout::group_name;
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;

use crate::client::{Peers, Routes};
use crate::gateways::Gateways;
use crate::ledger::{Ledger, Replica};
use crate::otelcol::Otelcol;
use crate::peers::Cluster;
use crate::peers::group::{AnyGroup, any};
use crate::replicas::{RegionReplicas, Replicas, lock};
use crate::store::group_of;

/// An election of the control group is over by then.
const DEAF: Duration = Duration::from_secs(6);

/// A running node. It dereferences to its [`Context`].
pub struct Node {
    pub(crate) store: std::sync::Mutex<Option<Store>>,
    pub(crate) context: Context,
    /// Tries configs before they are stored.
    pub otelcol: Otelcol,
    /// The control group.
    pub control_ledger: Ledger<ControlMirror>,
    pub(crate) replicas: Arc<Replicas>,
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
    pub backing_up: Arc<tokio::sync::Semaphore>,
    /// One plan of the cluster at a time.
    pub arranging: Arc<tokio::sync::Semaphore>,
    pub(crate) denials: std::sync::Mutex<fleet::governance::denials::Window>,
    pub(crate) denied: Totals,
    pub(crate) keep_absent: Option<Duration>,
    pub(crate) retention: partition::Retention,
    pub(crate) commit: &'static str,
    pub(crate) started: Instant,
    /// Since when the program could not be confirmed, in milliseconds since `started`; 0: it was the last time.
    pub(crate) unconfirmed_ms: AtomicU64,
    /// It has been told to stop.
    pub(crate) stops: AtomicBool,
    pub(crate) notices: broadcast::Sender<Arc<Vec<Notice>>>,
    /// Some gateway does not know for whom something is pending.
    pub(crate) unnamed: tokio::sync::Notify,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: std::sync::Mutex<tokio::task::JoinSet<()>>,
}

/// Denied requests since the start, including those that the audit log only summarises.
#[derive(Clone, Default)]
pub(crate) struct Totals {
    pub forbidden: Counter,
    pub unauthenticated: Counter,
}

/// By group: the last index at which this node has found all replicas that answered to be the same.
#[derive(Default)]
pub struct Compared(Mutex<BTreeMap<u32, u64>>);

impl Compared {
    /// 0: none yet.
    pub fn same_at(&self, group: u32) -> u64 {
        self.lock().get(&group).copied().unwrap_or(0)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, u64>> {
        lock(&self.0)
    }
}

impl std::ops::Deref for Node {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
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
    fn request_replica(&self, partition: usize) {
        if self.layout().partitions().contains(&partition) {
            lock(&self.replicas.requested).insert(partition);
            self.replicas.wake.notify_one();
        }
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

    /// This node; alone it is the first.
    pub fn id(&self) -> NodeId {
        self.cluster
            .as_ref()
            .map_or(NodeId(1), |cluster| cluster.config.node)
    }
}
