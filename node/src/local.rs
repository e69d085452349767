//! [`Node`], the state that a running node's services and tasks share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use control::Context;
use parking_lot::Mutex;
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
use crate::disk::DiskSpace;
use crate::gateways::Gateways;
use crate::ledger::{Ledger, Replica};
use crate::otelcol::Otelcol;
use crate::peers::Cluster;
use crate::peers::group::{AnyGroup, any};
use crate::replicas::{RegionReplicas, Replicas};
use crate::store::group_of;

/// Long enough for the control group to elect a new leader.
const CONTROL_LEADER_TIMEOUT: Duration = Duration::from_secs(6);

/// A running node. It dereferences to its [`Context`].
pub struct Node {
    pub(crate) store: parking_lot::Mutex<Option<Store>>,
    pub(crate) context: Context,
    /// Validates configs with real collector binaries.
    pub otelcol: Otelcol,
    pub control_ledger: Ledger<ControlMirror>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) peers: Arc<Peers>,
    /// `None` for a single server.
    pub cluster: Option<Arc<Cluster>>,
    pub(crate) gateways: Gateways,
    /// For each group led here, the last log index at which all reachable replicas were found to be identical.
    pub(crate) compared: Mutex<BTreeMap<u32, u64>>,
    /// On the control leader, while an overlay counts sensitive data.
    pub(crate) leak_scan: Mutex<Option<Arc<LeakScan>>>,
    /// Filled while this node is the control leader.
    pub(crate) throughput_history: Mutex<fleet::flows::history::History>,
    /// Which node leads each partition.
    pub(crate) routes: Arc<Routes>,
    /// Allows one backup at a time, because each keeps old data from being compacted while it reads.
    pub backing_up: Arc<tokio::sync::Semaphore>,
    /// Allows one `muster cluster apply` at a time.
    pub applying_plan: Arc<tokio::sync::Semaphore>,
    pub(crate) denials: parking_lot::Mutex<fleet::governance::denials::Window>,
    pub(crate) denied: Totals,
    pub(crate) keep_absent: Option<Duration>,
    pub(crate) archive_after: Duration,
    pub(crate) data_dir: std::path::PathBuf,
    pub(crate) settings: membership::settings::Settings,
    /// What each other node last reported. A node cannot be asked once its certificate has expired.
    pub(crate) expiring: Mutex<BTreeMap<NodeId, BTreeMap<String, u64>>>,
    pub(crate) retention: partition::Retention,
    pub(crate) commit: &'static str,
    pub(crate) started: Instant,
    /// When syncs with the control leader began to fail, in milliseconds after `started`. 0 if the last one succeeded.
    pub(crate) sync_failing_since_ms: AtomicU64,
    pub(crate) is_stopping: AtomicBool,
    pub(crate) controller_stalled: AtomicBool,
    pub(crate) transfers: membership::Transfers,
    pub(crate) contacts: membership::contacts::Contacts,
    pub(crate) notices: broadcast::Sender<Arc<Vec<Notice>>>,
    /// Wakes the task that tells gateways again which agents have pending work.
    pub(crate) resend_requested: tokio::sync::Notify,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: parking_lot::Mutex<tokio::task::JoinSet<()>>,
}

/// What every overlay has counted: see [`Node::recent_leaks`].
pub struct LeakScan {
    pub overlays: Vec<control::leaks::Leaks>,
    /// Every partition has responded.
    pub(crate) is_whole: bool,
    /// The control group's log index before it began.
    pub(crate) applied: u64,
    pub(crate) reusable_until: std::time::Instant,
}

/// Counts the requests denied since startup, including those that the audit log only summarises.
#[derive(Clone, Default)]
pub(crate) struct Totals {
    pub forbidden: Counter,
    pub unauthenticated: Counter,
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

    /// The partition replicas that run on this node. Fleet-wide reads must use a `Query` instead.
    pub fn hosted(&self) -> Vec<Arc<Partition>> {
        self.replicas.running.load().values().cloned().collect()
    }

    /// The local replicas that serve a gateway started with this `--region`.
    pub fn region_replicas(&self, region: &str) -> RegionReplicas {
        let layout = self.replicas.layout.load();
        // A single server restored from a backup may lack that region and cannot create it, so it uses its first one.
        let region = match self.cluster {
            Some(_) => layout.region(region),
            None => layout.region(region).or(layout.regions().first()),
        };
        RegionReplicas {
            region: region.cloned(),
            running: self.replicas.running.load_full(),
        }
    }

    /// Asks for a replica to be started because a peer sent it a message. The peer will retry that message.
    fn request_replica(&self, partition: usize) {
        if self.layout().partitions().contains(&partition) {
            self.replicas.requested.lock().insert(partition);
            self.replicas.wake.notify_one();
        }
    }

    /// The local replica that stores this agent.
    #[cfg(test)]
    pub(crate) fn partition(&self, uid: Uid) -> Arc<Partition> {
        self.replica(self.partition_index(uid)).unwrap()
    }

    /// The partition that would store this agent in the first region.
    pub fn partition_index(&self, uid: Uid) -> usize {
        self.layout().candidates(uid).next().unwrap_or(0)
    }

    /// Schedules notices for all agents with pending work, for a gateway that may have missed some. Requests that
    /// arrive close together are served by one scan.
    pub fn resend_pending(&self) {
        self.resend_requested.notify_one();
    }

    /// Subscribes to the notices in which partition leaders tell gateways that an agent has pending work.
    pub fn notices(&self) -> broadcast::Receiver<Arc<Vec<Notice>>> {
        self.notices.subscribe()
    }

    /// Cancelled when the node stops.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// This node's replica of the partition with this Raft group ID.
    pub fn of_group(&self, group: GroupId) -> Option<Arc<Partition>> {
        self.replica((group.0 as usize).checked_sub(1)?)
    }

    /// Returns `None` if this node runs no replica of the group.
    pub(crate) fn group(&self, group: GroupId) -> Option<Arc<dyn AnyGroup>> {
        Some(match group.0 {
            0 => any(self.control_ledger.group()),
            _ => any(self.of_group(group)?.storage().group()),
        })
    }

    /// As [`Node::group`], but also requests that a missing replica be started, in time for the sender's retry.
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

    /// Fails with the reason if this node is not ready to serve.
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

    /// The store's write backlog, or zeros once it is closed.
    pub fn disk_use(&self) -> DiskUse {
        let store = self.open_store();
        store.as_ref().map(Store::disk_use).unwrap_or_default()
    }

    pub(crate) fn disk_space(&self) -> Option<DiskSpace> {
        DiskSpace::at(self.open_store()?.incoming_dir())
    }

    /// The expiring certificates in another node's last response: Unix milliseconds by flag.
    pub(crate) fn last_expiring(&self, node: NodeId) -> BTreeMap<String, u64> {
        self.expiring.lock().get(&node).cloned().unwrap_or_default()
    }

    /// Returns `None` after shutdown has closed the store.
    pub(crate) fn open_store(&self) -> Option<Store> {
        self.store.lock().clone()
    }

    /// The number of batches of notices that the slowest gateway has not received yet.
    pub fn notices_waiting(&self) -> usize {
        self.notices.len()
    }

    /// Whether the control leader has been unreachable for longer than an election takes. Until it is back, the
    /// partitions led here offer no configs and cannot be counted for rollouts.
    pub(crate) fn has_lost_control_leader(&self) -> bool {
        let since_ms = self.sync_failing_since_ms.load(Ordering::Relaxed);
        let now_ms = partition::millis(self.started.elapsed());
        since_ms != 0 && now_ms.saturating_sub(since_ms) > partition::millis(CONTROL_LEADER_TIMEOUT)
    }

    /// Whether a majority or the control leader cannot call this node.
    pub(crate) fn is_unreachable(&self) -> bool {
        let control = self.control_ledger.group().status();
        let leader = control.leadership.leader.map_or(0, |it| it.0);
        let voters = Vec::from_iter(control.voters.iter().map(|it| it.0));
        self.contacts.is_unreachable(self.id(), leader, &voters)
    }

    /// Whether the cluster has several regions and this node has lost the control leader.
    pub fn is_cut_off(&self) -> bool {
        self.has_lost_control_leader() && self.layout().regions().len() > 1
    }

    /// A single server is node 1.
    pub fn id(&self) -> NodeId {
        self.cluster
            .as_ref()
            .map_or(NodeId(1), |cluster| cluster.config.node)
    }
}
