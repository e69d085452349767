//! Starts and stops a node.

mod replicas;
mod settings;
mod tasks;
mod watchdog;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use control::{Context, external_checks};
use futures::future::BoxFuture;
use membership::contacts::Contacts;
use membership::{RegistryError, handover, registry};
use partition::client::Partitions;
use partition::control::Control;
use partition::runtime::Instant;
use prost::Message;
use proto::cluster::RegisterRequest;
use raft::{GroupConfig, GroupId, Holding, NodeId, Store};
use state::layout::group_name;
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;

use crate::client::Peers;
use crate::gateways::Gateways;
use crate::ledger::Replica;
use crate::local::Node;
use crate::otelcol::{self, Otelcol};
use crate::peers::{Cluster, RaftTransport};
use crate::replicas::Replicas;
use crate::storage::Switch;
use crate::store::{GroupSettings, StartError, open, start_group};

/// How many batches of notices a gateway may lag. One that lags further is sent all pending work again.
const NOTICE_BATCHES_MAX: usize = 4096;

/// How long shutdown waits for background tasks before it aborts them.
const TASKS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long shutdown waits for committed entries to be applied. The rest are applied at the next start.
const APPLY_TIMEOUT: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub struct Config {
    /// The result of [`open`].
    pub store: Store,
    pub data_dir: PathBuf,
    pub partition: partition::Config,
    /// How long the records of disconnected agents are kept. `None` keeps them forever.
    pub keep_absent: Option<Duration>,
    /// How long a departed pod's record stays in memory.
    pub archive_after: Duration,
    /// How long a node must be silent before its replicas move.
    pub repair_after: Duration,
    /// Keeps the cluster from switching to a newer storage format.
    pub keep_storage_format: bool,
    pub group: GroupConfig,
    /// The Prometheus servers and webhooks that gates may call.
    pub external_checks: external_checks::Config,
    /// Collector binaries with which configs are validated before they are stored.
    pub otelcol: Vec<otelcol::Binary>,
    /// Collector binaries of versions that the fleet may move to.
    pub otelcol_candidates: Vec<otelcol::Binary>,
    /// The hosts from which agents may be told to download packages.
    pub package_hosts: Vec<external_checks::Host>,
    /// What certificates call this installation.
    pub installation: String,
    /// `None` for a single server.
    pub cluster: Option<Arc<Cluster>>,
    /// Git commit of this build, or empty. The binary passes it in, so that a new commit rebuilds no library.
    pub commit: &'static str,
}

impl Node {
    /// Starts a single server with default settings, for tests and benchmarks.
    pub async fn standalone(dir: &Path) -> Result<Arc<Self>, StartError> {
        let config = Config {
            store: open(dir, false).await?,
            cluster: None,
            partition: partition::Config::default(),
            group: GroupConfig::default(),
            external_checks: external_checks::Config::default(),
            otelcol: vec![],
            otelcol_candidates: vec![],
            package_hosts: vec![],
            installation: String::new(),
            keep_absent: None,
            data_dir: dir.to_owned(),
            archive_after: Duration::MAX,
            repair_after: Duration::MAX,
            keep_storage_format: false,
            commit: "",
        };
        Node::start(config).await
    }

    /// Starts the control group and this node's partition replicas. A single server waits until each has a leader and
    /// has loaded its state; a cluster node does not wait.
    pub fn start(config: Config) -> BoxFuture<'static, Result<Arc<Node>, StartError>> {
        // Boxed, so that the caller's crate does not compile openraft's tasks again.
        Box::pin(Self::start_groups(config))
    }

    async fn start_groups(config: Config) -> Result<Arc<Node>, StartError> {
        crate::last_run::resume(&config.data_dir);
        let store = config.store.clone();
        let (settings, flags) = (GroupSettings::of(&config), settings::of(&config));
        let control = Control::default();
        let switch = match store.has_state(GroupId(0)) {
            _ if config.keep_storage_format => Switch::Never,
            Ok(false) => Switch::NewNode,
            _ => Switch::Upgrade,
        };
        let control_ledger = start_group(&store, 0, "control", control.mirror(), &settings).await?;
        if let Some(cluster) = &config.cluster {
            cluster.learn(&control.read());
        }
        let (notices, _) = broadcast::channel(NOTICE_BATCHES_MAX);
        let first = store.holding(GroupId(1));
        let first = first.map_err(|source| StartError::Read {
            name: group_name(1),
            source,
        })?;
        let standalone = config.cluster.is_none() || first == Holding::Replica;
        let retention = config.partition.retention;
        let peers = Arc::new(Peers {
            replicas: Arc::new(Replicas::new(settings, config.partition, standalone)),
            cluster: config.cluster.clone(),
            routes: Arc::default(),
            control: control.clone(),
            pusher: Arc::default(),
            bundles: Arc::default(),
        });
        let partitions = Partitions::new(control, peers.clone());
        let context = Context::new(
            partitions,
            Arc::new(control_ledger.clone()),
            config.external_checks,
        );
        let tester = otelcol::Tester::of(&config.otelcol, &config.otelcol_candidates);
        let context = context
            .with_tester(tester)
            .with_package_hosts(config.package_hosts)
            .with_installation(&config.installation);
        let node = Arc::new(Node {
            store: parking_lot::Mutex::new(Some(store.clone())),
            context,
            otelcol: Otelcol::new(config.otelcol, config.otelcol_candidates),
            denials: Default::default(),
            denied: Default::default(),
            keep_absent: config.keep_absent,
            archive_after: config.archive_after,
            data_dir: config.data_dir,
            contacts: Contacts::new(config.repair_after),
            settings: flags,
            expiring: Default::default(),
            retention,
            control_ledger,
            replicas: peers.replicas.clone(),
            cluster: config.cluster,
            gateways: Gateways::default(),
            compared: Default::default(),
            leak_scan: Default::default(),
            throughput_history: Default::default(),
            routes: peers.routes.clone(),
            peers,
            backing_up: Arc::new(tokio::sync::Semaphore::new(1)),
            applying_plan: Arc::new(tokio::sync::Semaphore::new(1)),
            commit: config.commit,
            started: Instant::now(),
            sync_failing_since_ms: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
            controller_stalled: AtomicBool::new(false),
            transfers: Default::default(),
            notices,
            resend_requested: tokio::sync::Notify::new(),
            stop: CancellationToken::new(),
            tasks: parking_lot::Mutex::default(),
        });
        node.start_replicas(&store).await?;
        node.renew_leases().await;
        node.clone().spawn_tasks(store, switch);
        Ok(node)
    }

    /// Registers this node with the cluster, retrying until it succeeds. Fails if the cluster rejects its node ID.
    pub async fn register(&self) -> Result<(), RegistryError> {
        let Some(cluster) = &self.cluster else {
            return Ok(());
        };
        let request = RegisterRequest {
            caller: cluster.caller(NodeId(0)),
            address: cluster.config.address.clone(),
            requires_tokens: cluster.config.requires_tokens,
            settings: self.settings.clone(),
            former_id: 0,
            placement: Some(cluster.config.placement.encode_to_vec().into()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        };
        registry::register_self(self, request).await
    }

    /// Transfers leadership, stops the tasks, saves in-memory sessions, then closes the Raft groups and the store.
    pub async fn stop(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        handover::drain(self).await;
        self.stop.cancel();
        let own = std::mem::take(&mut *self.tasks.lock());
        let mut tasks: Vec<_> = self.replicas.take_tasks().chain([own]).collect();
        let ending = async {
            for tasks in &mut tasks {
                while tasks.join_next().await.is_some() {}
            }
        };
        if tokio::time::timeout(TASKS_TIMEOUT, ending).await.is_err() {
            // The remaining tasks are waiting for unreachable nodes. Raft decides their proposals without them.
            futures::future::join_all(tasks.iter_mut().map(|tasks| tasks.shutdown())).await;
        }
        let partitions = self.hosted();
        // In a cluster, the gateways resend their sessions to the next leader instead.
        if self.cluster.is_none() {
            futures::future::join_all(partitions.iter().map(|p| p.save_sessions())).await;
        }
        for partition in &partitions {
            partition.storage().group().shutdown().await;
        }
        self.control_ledger.group().shutdown().await;
        let applying = async {
            for partition in partitions {
                partition.storage().group().release().await;
            }
            self.control_ledger.group().release().await;
        };
        let _late = tokio::time::timeout(APPLY_TIMEOUT, applying).await;
        let store = self.store.lock().take();
        if let Some(store) = store {
            store.close();
        }
    }
}

impl GroupSettings {
    fn of(config: &Config) -> Self {
        let Some(cluster) = &config.cluster else {
            return GroupSettings {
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
            peers: Arc::new(RaftTransport(cluster.clone())),
            ..config.group.clone()
        };
        GroupSettings {
            node: cluster.config.node,
            group,
            leaders: Some(cluster.clone()),
        }
    }
}
