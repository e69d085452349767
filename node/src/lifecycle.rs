//! Starts and stops a node.

mod replicas;
mod tasks;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use control::Context;
use control::controller::ask;
use partition::client::Partitions;
use partition::control::Control;
use partition::runtime::Instant;
use raft::{GroupConfig, GroupId, Holding, NodeId, Store};
use state::layout::group_name;
use tokio::sync::broadcast;
use tokio_util::sync::CancellationToken;

use crate::client::Peers;
use crate::cluster::{handover, members};
use crate::gateways::Gateways;
use crate::ledger::Replica;
use crate::local::{Compared, Node};
use crate::otelcol::{self, Otelcol};
use crate::peers::{Cluster, Wires};
use crate::replicas::Replicas;
use crate::store::{Place, StartError, open, start_group};

/// Notices that a slow gateway may be behind by. Beyond it asks anew at each agent's next message.
const NOTICES: usize = 4096;

/// What handing over the lead may take at the end.
const HAND_OVER: Duration = Duration::from_secs(2);

/// What is under way may take so long to end.
const TASKS: Duration = Duration::from_secs(1);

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

impl Node {
    /// Starts a single server with default settings, for tests and benchmarks.
    pub async fn standalone(dir: &Path) -> Result<Arc<Self>, StartError> {
        let config = Config {
            store: open(dir, false).await?,
            cluster: None,
            partition: partition::Config::default(),
            group: GroupConfig::default(),
            ask: ask::Config::default(),
            otelcol: vec![],
            keep_absent: None,
            commit: "",
        };
        Node::start(config).await
    }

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
