//! Nodes with their disks, and the processes that run on them one after another.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, ready};

use futures::future::{BoxFuture, poll_fn};
use openraft::async_runtime::WatchReceiver;
use openraft::{Config, EmptyNode, Raft, ReadPolicy, ServerState, SnapshotPolicy};
use partition::clock::Clock;
use partition::control::Control;
use state::inventory::Index;
use tokio_util::sync::CancellationToken;

use crate::disk::{Disk, End, Open};
use crate::invariants::Fact;
use crate::ledger::Ledger;
use crate::maintenance;
use crate::network::{Network, Place};
use crate::peers::Peers;
use crate::round_trips::RoundTrips;
use crate::server::Server;
use crate::store::{AnyMirror, LogStore, Machine, View};
use crate::time::{Host, spawn, with_clock, within_ms};
use crate::types::{CONTROL, GroupId, TypeConfig};
use crate::world::Watch;

/// Partitions beside the control group.
pub const PARTITIONS: u32 = 2;

/// Every group starts with this many voters.
const FIRST: usize = 3;

/// A proposal or a read that takes longer has no answer.
pub const ANSWER_MS: u64 = 3_000;

pub struct Cluster {
    pub watch: Watch,
    pub network: Network,
    /// By id. Who has lost its disk is gone, and its id with it.
    nodes: Mutex<BTreeMap<u64, Arc<Node>>>,
    /// Whoever changes members holds it: none is replaced meanwhile.
    members: Arc<()>,
}

struct Node {
    disk: Disk,
    duty: Duty,
    /// How far its system's clock is ahead.
    clock_error_ms: Arc<AtomicI64>,
    /// The file `last-run`. 0: there is none.
    last_run_ms: AtomicU64,
    server: Mutex<Option<Arc<Server>>>,
}

/// The groups in which a node votes at first. Every node replicates the control group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    All,
    Control,
    Partitions,
}

impl Duty {
    pub fn votes_in(self, group: GroupId) -> bool {
        self == Duty::All || (self == Duty::Control) == (group == CONTROL)
    }
}

/// One life of a node.
pub struct Process {
    pub node: u64,
    pub watch: Watch,
    /// Cancelled when it dies.
    pub life: CancellationToken,
    /// Its copy of the control documents.
    pub documents: Control,
    pub round_trips: RoundTrips,
    pub clock: Arc<Clock>,
    network: Network,
    groups: BTreeMap<GroupId, Group>,
}

/// A replica.
#[derive(Clone)]
pub struct Group {
    pub id: GroupId,
    pub raft: Raft<TypeConfig, Machine>,
    /// Its agents and lists, for looks at all of them.
    pub index: Index,
    /// A node starts a partition's replica only when a leader addresses it, and stops it once it has moved away.
    is_running: Arc<AtomicBool>,
    view: View,
}

// === impl Cluster ===

impl Cluster {
    pub fn new(watch: Watch, nodes: &[Duty]) -> Arc<Self> {
        let cluster = Arc::new(Cluster {
            network: Network::new(watch.shared_chance()),
            nodes: Mutex::default(),
            members: Arc::default(),
            watch,
        });
        (1..)
            .zip(nodes)
            .for_each(|(id, duty)| cluster.add(id, *duty));
        cluster
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Node>>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Of those that are there now.
    pub fn node_ids(&self) -> std::vec::IntoIter<u64> {
        let ids: Vec<u64> = self.nodes().keys().copied().collect();
        ids.into_iter()
    }

    /// A node with an empty disk.
    pub fn add(&self, id: u64, duty: Duty) {
        let node = Node {
            disk: Disk::new(self.watch.shared_chance()),
            duty,
            clock_error_ms: Arc::default(),
            last_run_ms: 0.into(),
            server: Mutex::default(),
        };
        self.nodes().insert(id, Arc::new(node));
    }

    /// For who changes members, as long as that takes.
    pub fn changing(&self) -> Arc<()> {
        Arc::clone(&self.members)
    }

    /// Nobody changes members now.
    pub fn is_steady(&self) -> bool {
        Arc::strong_count(&self.members) == 1
    }

    pub fn groups() -> impl Iterator<Item = GroupId> {
        (0..=PARTITIONS).map(GroupId)
    }

    pub fn partitions() -> impl Iterator<Item = GroupId> {
        (1..=PARTITIONS).map(GroupId)
    }

    fn node(&self, id: u64) -> Option<Arc<Node>> {
        self.nodes().get(&id).cloned()
    }

    /// The process that lives there now.
    pub fn process(&self, id: u64) -> Option<Arc<Process>> {
        Some(Arc::clone(&self.server(id)?.process))
    }

    /// What that process runs.
    pub fn server(&self, id: u64) -> Option<Arc<Server>> {
        self.node(id)?.server().clone()
    }

    pub fn servers(&self) -> impl Iterator<Item = Arc<Server>> {
        self.node_ids().filter_map(|node| self.server(node))
    }

    /// The server that leads a group in the newest term.
    pub fn leader(&self, group: GroupId) -> Option<Arc<Server>> {
        let term = |server: &Arc<Server>| server.process.group(group).leads_in();
        self.servers()
            .filter(|server| term(server).is_some())
            .max_by_key(term)
    }

    /// None: the node is gone.
    pub fn duty(&self, id: u64) -> Option<Duty> {
        Some(self.node(id)?.duty)
    }

    /// Runs `work` in the process of another node. None: no answer within `ms`, or the process has died.
    pub async fn call<T: Send + 'static, W: Future<Output = Option<T>> + Send>(
        self: &Arc<Self>,
        ms: u64,
        (from, to): (Place, u64),
        work: impl FnOnce(Arc<Server>) -> W + Send + 'static,
    ) -> Option<T> {
        let cluster = Arc::clone(self);
        let work = async move {
            let server = cluster.server(to)?;
            Arc::clone(&server.process).run(work(server)).await?
        };
        self.network
            .call_within(ms, from, Place::Node(to), work)
            .await
    }

    /// A disk takes this many times as long for a sync.
    pub fn slow_down(&self, id: u64, times: u64) {
        if let Some(node) = self.node(id) {
            node.disk.set_slowness(times);
        }
    }

    /// Sets a node's system clock so far ahead of the true time.
    pub fn set_clock(&self, id: u64, error_ms: i64) {
        if let Some(node) = self.node(id) {
            node.clock_error_ms.store(error_ms, Ordering::Relaxed);
        }
    }

    // ---- life and death ----

    /// Begins a process with what is on the disk.
    pub async fn start(self: &Arc<Self>, id: u64) {
        let Some(node) = self.node(id) else { return };
        let disk = node.disk.open();
        let (mut groups, documents) = (BTreeMap::new(), Control::default());
        for group in Self::groups() {
            let Some(started) = self.start_group(id, group, &disk, &documents).await else {
                return; // it was killed meanwhile
            };
            groups.insert(group, started);
        }
        let clock = Arc::new(Clock::new(Host(node.clock_error_ms.clone())));
        if let last_ms @ 1.. = node.last_run_ms.load(Ordering::Relaxed) {
            clock.resume(last_ms);
        }
        let process = Arc::new(Process {
            clock,
            node: id,
            watch: self.watch.clone(),
            life: CancellationToken::new(),
            documents,
            round_trips: RoundTrips::default(),
            network: self.network.clone(),
            groups,
        });
        *node.server() = Some(Server::start(self, process, node.duty));
    }

    async fn start_group(
        self: &Arc<Self>,
        node: u64,
        group: GroupId,
        disk: &Open,
        documents: &Control,
    ) -> Option<Group> {
        let fault = self.watch.fault();
        let (view, index) = (View::default(), Index::default());
        let log = LogStore {
            disk: disk.clone(),
            group,
            fault,
        };
        let (vote, applied, ledger) = disk
            .read(group, |image| {
                let applied = image.position.count();
                (image.vote, applied, Arc::clone(&image.ledger))
            })
            .ok()?;
        self.watch.note(Fact::Opened {
            node,
            group,
            vote,
            applied,
            ledger,
        });
        let mirror = match group {
            CONTROL => AnyMirror::Control(documents.mirror()),
            _ => AnyMirror::Index(Box::new(index.mirror())),
        };
        let machine = Machine::open(
            node,
            group,
            disk.clone(),
            self.watch.clone(),
            (Arc::clone(&view), mirror),
        )
        .ok()?;
        let peers = Peers {
            cluster: Arc::clone(self),
            node,
            group,
        };
        let raft = Raft::new(node, Arc::new(settings()), peers, log, machine);
        let raft = Box::pin(raft).await.ok()?;
        Some(Group {
            id: group,
            raft,
            index,
            is_running: Arc::new((group == CONTROL || vote.is_some()).into()),
            view,
        })
    }

    /// The first voters of all groups; others join them.
    pub async fn initialize(self: &Arc<Self>) {
        for node in self.node_ids() {
            self.start(node).await;
        }
        for (at, group) in Self::groups().enumerate() {
            let votes = |node: &u64| self.duty(*node).is_some_and(|duty| duty.votes_in(group));
            let first: Vec<u64> = self.node_ids().filter(votes).take(FIRST).collect();
            let members: BTreeMap<_, _> =
                first.iter().map(|node| (*node, EmptyNode::new())).collect();
            for process in first.iter().filter_map(|node| self.process(*node)) {
                process.group(group).set_running(true);
            }
            // Each group by another node, which then leads it.
            let process = self.process(first[at % FIRST]).expect("it was started");
            let begun = process.group(group).raft.initialize(members);
            begun.await.expect("nobody has begun it before");
        }
        maintenance::bootstrap(self).await;
    }

    /// The process dies at once: whatever it is doing ends, and nobody gets an answer from it.
    pub fn end(&self, id: u64, how: End) {
        let Some(node) = self.node(id) else { return };
        let dead = node
            .server()
            .take()
            .map(|server| Arc::clone(&server.process));
        let lost = node.disk.end(how);
        if how == End::DiskLost {
            self.nodes().remove(&id);
        }
        let Some(dead) = dead else { return };
        dead.life.cancel();
        if dead.clock.is_confirmed() {
            node.last_run_ms
                .store(dead.clock.now_ms(), Ordering::Relaxed);
        }
        self.watch.note(Fact::Ended {
            node: id,
            how,
            lost,
        });
        for group in dead.groups.values() {
            let raft = group.raft.clone();
            let _beside = spawn(async move { raft.shutdown().await });
        }
    }

    /// Switches off a node that has left the cluster.
    pub fn decommission(&self, id: u64) {
        self.end(id, End::Kill);
        self.nodes().remove(&id);
    }

    /// After the last event: processes and network know each other, and would never be freed.
    pub fn forget(&self) {
        self.nodes().clear();
    }
}

fn settings() -> Config {
    Config {
        heartbeat_interval: 100,
        heartbeat_min_interval: Some(100),
        election_timeout_min: 500,
        election_timeout_max: 1_000,
        enable_pre_vote: Some(true),
        quorum_loss_probe_interval: Some(2_000),
        // A restarted leader may have forgotten what it applied: it asks for votes first.
        enable_leader_restore: Some(false),
        allow_log_reversion: None,
        install_snapshot_timeout: 10_000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(40),
        max_in_snapshot_log_to_keep: 5,
        replication_lag_threshold: 50,
        ..Config::default()
    }
    .validate()
    .expect("the settings are sound")
}

// === impl Node ===

impl Node {
    fn server(&self) -> MutexGuard<'_, Option<Arc<Server>>> {
        self.server.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Process ===

impl Process {
    pub fn is_alive(&self) -> bool {
        !self.life.is_cancelled()
    }

    /// Runs `work` as a task of this process: it pauses while the process is frozen. None: the process has died.
    pub async fn run<T>(self: Arc<Self>, work: impl Future<Output = T>) -> Option<T> {
        let (mut work, place) = (Box::pin(work), Place::Node(self.node));
        let mut thaw: Option<BoxFuture<'_, ()>> = None;
        let work = poll_fn(|cx| {
            if !self.is_alive() {
                return Poll::Ready(None);
            }
            if self.network.is_frozen(place) {
                let thaw = thaw.get_or_insert_with(|| Box::pin(self.network.awake(place)));
                ready!(thaw.as_mut().poll(cx));
            }
            thaw = None;
            with_clock(&self.clock, || work.as_mut().poll(cx)).map(Some)
        });
        self.life.run_until_cancelled(work).await.flatten()
    }

    pub fn spawn(self: &Arc<Self>, work: impl Future<Output = ()> + Send + 'static) {
        let _beside = spawn(Arc::clone(self).run(work));
    }

    pub fn group(&self, id: GroupId) -> &Group {
        &self.groups[&id]
    }

    pub fn control(&self) -> Arc<Ledger> {
        self.group(CONTROL).view().1
    }

    /// A replica that stopped by itself: which group, and why.
    pub fn stopped(&self) -> Option<(GroupId, String)> {
        self.groups
            .values()
            .find_map(|group| Some((group.id, group.stopped()?)))
    }
}

// === impl Group ===

impl Group {
    /// How many entries are applied, and the state.
    pub fn view(&self) -> (u64, Arc<Ledger>) {
        let view = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        view.clone()
    }

    pub fn is_running(&self) -> bool {
        self.is_running.load(Ordering::Relaxed)
    }

    pub fn set_running(&self, is_running: bool) {
        self.is_running.store(is_running, Ordering::Relaxed);
    }

    pub fn term(&self) -> u64 {
        self.raft.metrics().borrow_watched().current_term
    }

    pub fn voters(&self) -> BTreeSet<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().collect()
    }

    /// Whether a node is a voter or a learner, as far as this replica knows.
    pub fn has_member(&self, node: u64) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        self.is_running() && members.get_node(&node).is_some()
    }

    /// Who leads, as far as this replica knows.
    pub fn leader(&self) -> Option<u64> {
        self.raft.metrics().borrow_watched().current_leader
    }

    /// What a gateway is told of this group.
    pub fn route(&self, group: GroupId) -> proto::edge::Route {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        proto::edge::Route {
            group: group.0,
            leader: metrics.current_leader.unwrap_or(0),
            term: metrics.current_term,
            ..Default::default()
        }
    }

    /// How long ago a majority has answered it; none: it does not lead.
    pub fn quorum_silence(&self) -> Option<std::time::Duration> {
        let answered = self.raft.metrics().borrow_watched().last_quorum_acked?;
        Some(openraft::Instant::elapsed(&*answered))
    }

    /// The term in which this replica leads.
    pub fn leads_in(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.state == ServerState::Leader).then_some(metrics.current_term)
    }

    pub fn stopped(&self) -> Option<String> {
        let metrics = self.raft.metrics();
        let error = metrics.borrow_watched().running_state.clone().err()?;
        Some(error.to_string())
    }

    /// So many entries contain everything that was stored before this call, and are applied here; none: it does not
    /// lead, or does not know whether it still does.
    pub async fn linearize(&self) -> Option<u64> {
        let read = async {
            let reader = self
                .raft
                .get_read_linearizer(ReadPolicy::ReadIndex)
                .await
                .ok()?;
            let state = reader.await_ready(&self.raft).await.ok()?;
            Some(state.read_log_id().index() + 1)
        };
        within_ms(ANSWER_MS, read).await.flatten()
    }
}
