//! A gateway's client for the nodes. It stores nothing.
//!
//! `node_stream` keeps one stream to each node, in the states of `connection` and over a `node_route`. The nodes'
//! updates fill the routing `table` and the `tokens`, once `identity` has accepted their cluster. `link` sends agents'
//! reports to partition leaders, and `proxy` sends operators' calls to the control leader.
//!
//! Nodes announce leaders every second and on change; gateways follow the highest term and the newest token list. A
//! gateway binds each address to the first node identity it sees there. Only gateway traffic is relayed between nodes.
//! A node cut off from the control leader transfers its partitions, since it cannot make offers.

mod connection;
mod identity;
mod link;
mod metrics;
mod node_route;
mod node_stream;
mod proxy;
mod table;
mod tokens;
mod trace;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use futures::FutureExt;
use parking_lot::Mutex;
use proto::cluster_id::ClusterId;
use proto::edge;
use rand::seq::IteratorRandom;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use self::identity::{Identity, Verdict};
use self::node_route::NodeRoute;
use self::node_stream::NodeStream;

pub use connection::{Connection, Disconnect};
pub use proxy::{is_unreached, pass_on, proxy};
pub use table::Table;

/// How often streams to new nodes are opened, and denied requests are reported.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);

/// How long a new gateway waits for every leader before it takes operators' calls without them.
const START_GRACE: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct Config {
    /// This gateway's name. It changes on each start, so that nodes do not confuse its sessions with an earlier
    /// process's.
    pub name: String,
    /// Name of the cluster; nodes of another one are refused. Empty: not checked.
    pub cluster: String,
    /// The region that stores this gateway's agents. Empty: the cluster's first.
    pub region: String,
    /// Some of the nodes, as `host:port`; they name the others.
    pub nodes: Vec<String>,
    /// Failure-detection timers of the cluster.
    pub timing: proto::timing::Timing,
    /// The certificates for mutual TLS with the nodes. `None` disables encryption.
    pub certificates: Option<Arc<tls::Mutual>>,
}

/// Why a gateway cannot serve agents.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    #[error("no node has responded yet; trying {}", .0.join(", "))]
    NoNode(Vec<String>),
    #[error("no node responds any more")]
    NodesLost,
    #[error("the cluster has no partitions yet: see `muster cluster status`")]
    NoPartitions,
    #[error(
        "the cluster has no region `{0}` yet: check --region, or start the region's nodes and run `muster cluster apply`"
    )]
    NoRegion(String),
    #[error("the control group has no reachable leader")]
    NoControlLeader,
    #[error("partition {0} has no reachable leader")]
    NoPartitionLeader(usize),
}

pub struct Cluster {
    config: Config,
    started: Instant,
    /// By address.
    streams: Mutex<BTreeMap<String, Arc<NodeStream>>>,
    /// Locked while the table is written.
    identity: Mutex<Identity>,
    table: ArcSwap<Table>,
    /// Wakes on every change of the table.
    changed: watch::Sender<u64>,
    /// Every group was reached at some time.
    was_ready: AtomicBool,
    /// When a readiness check first found a node.
    first_contact: OnceLock<Instant>,
    tokens: ArcSwap<tokens::Valid>,
    /// Not yet reported, by listener.
    denials: Mutex<BTreeMap<(&'static str, &'static str), edge::Denials>>,
    notices: mpsc::Sender<Vec<edge::Notice>>,
    notice_receiver: Mutex<Option<mpsc::Receiver<Vec<edge::Notice>>>>,
    /// Reports that had to wait for a leader, and those that were sent more than once.
    held: AtomicU64,
    resent: AtomicU64,
}

/// The most batches of notices that may be queued. A stream that finds the queue full reconnects.
const NOTICES: usize = 4096;

impl Cluster {
    /// Begins to connect. Needs a runtime; ends with `stop`.
    pub fn start(config: Config, stop: CancellationToken) -> Arc<Cluster> {
        let (notices, receiver) = mpsc::channel(NOTICES);
        let cluster = Arc::new(Cluster {
            config,
            started: Instant::now(),
            streams: Mutex::default(),
            identity: Mutex::default(),
            table: ArcSwap::default(),
            changed: watch::channel(0).0,
            was_ready: AtomicBool::new(false),
            first_contact: OnceLock::new(),
            tokens: ArcSwap::default(),
            denials: Mutex::default(),
            notices,
            notice_receiver: Mutex::new(Some(receiver)),
            held: AtomicU64::new(0),
            resent: AtomicU64::new(0),
        });
        let denials = cluster.clone().report_denials();
        supervise::spawn("denials", &stop, denials);
        let keeping = cluster.clone();
        supervise::spawn("node-discovery", &stop.clone(), async move {
            loop {
                keeping.sync_streams(&stop);
                keeping.report_certificates();
                tokio::time::sleep(SYNC_INTERVAL).await;
            }
        });
        cluster
    }

    /// A gateway first becomes ready when it reaches every leader. It stays ready while it reaches any partition's, so
    /// that one leaderless partition does not lock all agents out. A leader without quorum does not count.
    pub fn ready(&self) -> Result<(), NotReady> {
        let table = self.table.load();
        let region = &self.config.region;
        if table.partitions() == 0 {
            return Err(match (self.established().is_empty(), region.is_empty()) {
                (true, _) => NotReady::NoNode(self.config.nodes.clone()),
                (false, true) => NotReady::NoPartitions,
                (false, false) => NotReady::NoRegion(region.clone()),
            });
        }
        let serves = |group| self.leader_stream(group).is_some() && !table.lacks_quorum(group);
        // A gateway has to be able to start while its region is cut off from the control leader.
        let is_reached = |group| serves(group) || group == 0 && !region.is_empty();
        let reached: Vec<bool> = table.groups().map(is_reached).collect();
        let was_ready = self.was_ready.load(Ordering::Relaxed);
        let ready = can_serve(&reached, was_ready);
        self.was_ready
            .store(was_ready || ready.is_ok(), Ordering::Relaxed);
        ready
    }

    /// The operator API is ready while any node responds, because any node can report the cluster's status.
    pub fn api_ready(&self) -> Result<(), NotReady> {
        let for_agents = self.ready();
        let contact = (!self.established().is_empty())
            .then(|| self.first_contact.get_or_init(Instant::now).elapsed());
        can_serve_api(for_agents, self.was_ready.load(Ordering::Relaxed), contact)
    }

    /// The number of groups whose leader is unreachable. Before the first routes, only the control group counts.
    fn unreached(&self) -> u32 {
        let table = self.table.load();
        let unreached = table
            .groups()
            .filter(|group| self.leader_stream(*group).is_none());
        u32::try_from(unreached.count()).unwrap_or(u32::MAX)
    }

    fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.uptime().as_millis()).unwrap_or(u64::MAX)
    }

    /// Opens a stream to each known node, and closes those to removed nodes.
    fn sync_streams(self: &Arc<Self>, stop: &CancellationToken) {
        let table = self.table.load();
        let known = table.addresses();
        let known = known.iter().chain(&self.config.nodes);
        let mut streams = self.streams.lock();
        let is_deserted = |address: &String| {
            let was = table.node_at(address);
            was.is_some_and(|node| table.is_gone(node)) && !known.clone().any(|at| at == address)
        };
        for (_, stream) in streams.extract_if(.., |address, _| is_deserted(address)) {
            stream.end();
        }
        for address in known {
            if !streams.contains_key(address) {
                let stream = NodeStream::start(self.clone(), address.clone(), stop);
                streams.insert(address.clone(), stream);
            }
        }
    }

    /// Tells the nodes of expiring certificates, for the cluster's status. A stream with a full queue is skipped.
    fn report_certificates(&self) {
        let until_ms = tls::expiry::expiring();
        if until_ms.is_empty() {
            return;
        }
        let report = edge::upward::What::Certificates(edge::ExpiringCertificates { until_ms });
        for stream in self.established() {
            let _skipped = stream.tell(report.clone()).now_or_never();
        }
    }

    /// The established stream to a group's leader.
    fn leader_stream(&self, group: u32) -> Option<Arc<NodeStream>> {
        let leader = self.table.load().leader(group)?;
        self.streams
            .lock()
            .values()
            .find(|stream| stream.node() == Some(leader))
            .cloned()
    }

    /// The streams to nodes that store this gateway's agents.
    fn in_region(&self) -> Vec<Arc<NodeStream>> {
        let (table, mut streams) = (self.table.load(), self.established());
        let stores = |node| table.groups().skip(1).any(|group| table.has(node, group));
        streams.retain(|stream| stream.node().is_some_and(stores));
        streams
    }

    /// A route through a random node that is directly reachable. Returns `None` without one, or if the address's node is
    /// unknown.
    fn relay_to(&self, address: &str) -> Option<NodeRoute> {
        let node = self.table.load().node_at(address)?;
        let others = self.established().into_iter();
        let direct = others.filter(|it| !it.route().is_relayed() && it.node() != Some(node));
        let relay = direct.choose(&mut rand::rng())?;
        let via = (relay.node()?, relay.address());
        Some(NodeRoute::relayed(&self.config, via, node))
    }

    /// Refuses a route through a removed node, whose certificate may still be valid. That comes before any claim to be a
    /// restored cluster, which the removed node could make too.
    fn check_members(&self, route: &NodeRoute, node: u64) -> Result<(), Disconnect> {
        let table = self.table.load();
        // A removed node could also pose as its own successor, which the others would have announced.
        let predecessor = route.certified_id().filter(|_| !table.knows(node));
        let mut nodes = route.nodes(node).chain(predecessor);
        let removed = nodes.find(|node| table.is_gone(*node));
        removed.map(Disconnect::NodeRemoved).map_or(Ok(()), Err)
    }

    /// Checks that the sender belongs to this gateway's cluster, and follows a restore.
    fn admit(&self, routes: &edge::Routes) -> Result<(), Disconnect> {
        let theirs = ClusterId::of(&routes.cluster_id, routes.incarnation);
        let mut identity = self.identity.lock();
        match identity.judge(format_args!("n{}", routes.node), theirs) {
            Verdict::Ours => Ok(()),
            Verdict::Later => {
                tracing::warn!(
                    node = routes.node,
                    "switching to a more recently restored incarnation of the cluster"
                );
                self.table.store(Arc::default());
                Ok(())
            }
            Verdict::Foreign { why, is_new } => {
                if is_new {
                    tracing::warn!(refused = %why, "rejected a node");
                }
                Err(Disconnect::OtherCluster(why))
            }
        }
    }

    /// The lock keeps concurrent updates from overwriting each other.
    fn update_routes(&self, routes: &edge::Routes) {
        let theirs = ClusterId::of(&routes.cluster_id, routes.incarnation);
        let identity = self.identity.lock();
        if !identity.accepts(theirs) {
            // Since it was admitted, the cluster was restored.
            return;
        }
        let mut table = Table::clone(&self.table.load());
        if table.update(routes) {
            self.table.store(Arc::new(table));
            drop(identity);
            self.changed.send_modify(|n| *n += 1);
        }
    }
}

/// `reached` says for each group, control first, whether its leader is reachable.
fn can_serve(reached: &[bool], was_ready: bool) -> Result<(), NotReady> {
    let some = reached.iter().skip(1).any(|reached| *reached);
    match reached.iter().position(|reached| !reached) {
        None => Ok(()),
        Some(_) if was_ready && some => Ok(()),
        Some(0) => Err(NotReady::NoControlLeader),
        Some(n) => Err(NotReady::NoPartitionLeader(n - 1)),
    }
}

/// `contact` is the time since the first node responded, or `None` if none responds now.
fn can_serve_api(
    for_agents: Result<(), NotReady>,
    was_ready: bool,
    contact: Option<Duration>,
) -> Result<(), NotReady> {
    // A rolling update must stop at a gateway with a mistyped region.
    let has_region = !matches!(for_agents, Err(NotReady::NoRegion(_)));
    match contact {
        Some(time) if was_ready || has_region && time >= START_GRACE => Ok(()),
        None if was_ready => Err(NotReady::NodesLost),
        _ => for_agents,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_stays_ready_while_it_can_serve_some_agents() {
        assert_eq!(can_serve(&[true, true, true], false), Ok(()));
        let lacks = can_serve(&[true, true, false], false).unwrap_err();
        assert_eq!(lacks.to_string(), "partition 1 has no reachable leader");
        for reached in [[true, true, false], [false, false, true]] {
            assert_eq!(can_serve(&reached, true), Ok(()), "{reached:?}");
        }
        assert!(can_serve(&[true, false, false], true).is_err());
    }

    #[test]
    fn the_api_is_ready_while_any_node_responds() {
        let leaderless = || Err(NotReady::NoControlLeader);
        let (early, late) = (Some(Duration::ZERO), Some(START_GRACE));
        assert_eq!(can_serve_api(leaderless(), true, early), Ok(()));
        assert_eq!(
            can_serve_api(leaderless(), true, None),
            Err(NotReady::NodesLost)
        );
        // The gateway started during the outage.
        assert_eq!(can_serve_api(leaderless(), false, early), leaderless());
        assert_eq!(can_serve_api(leaderless(), false, late), Ok(()));
        let mistyped = || Err(NotReady::NoRegion("ue".to_owned()));
        assert_eq!(can_serve_api(mistyped(), false, late), mistyped());
    }

    pub(super) fn config() -> Config {
        Config {
            name: "gateway".to_owned(),
            cluster: "prod".to_owned(),
            region: String::new(),
            nodes: Vec::new(),
            timing: proto::timing::Timing::DEFAULT,
            certificates: None,
        }
    }

    /// A gateway that knows no node.
    pub(super) fn cluster(stop: &CancellationToken) -> Arc<Cluster> {
        Cluster::start(config(), stop.clone())
    }

    #[tokio::test]
    async fn concurrent_routing_updates_are_all_kept() {
        let stop = CancellationToken::new();
        let _ends = stop.clone().drop_guard();
        let cluster = cluster(&stop);
        let route = |group| edge::Route {
            group,
            leader: 1,
            term: 1,
            members: vec![1],
            alone: false,
        };
        std::thread::scope(|scope| {
            for stream in 0..4 {
                let cluster = &cluster;
                scope.spawn(move || {
                    for n in 0..250 {
                        cluster.update_routes(&edge::Routes {
                            groups: vec![route(n * 4 + stream)],
                            ..edge::Routes::default()
                        });
                    }
                });
            }
        });
        let table = cluster.table.load();
        let lost = (0..1000).filter(|group| table.leader(*group).is_none());
        assert_eq!(lost.count(), 0);
    }

    #[tokio::test]
    async fn a_removed_nodes_address_is_not_dialled_until_another_node_has_it() {
        let stop = CancellationToken::new();
        let _ends = stop.clone().drop_guard();
        let cluster = cluster(&stop);
        let lines_after = |node, gone: &[u64]| {
            let address = "127.0.0.1:1".to_owned();
            cluster.update_routes(&edge::Routes {
                nodes: vec![edge::Place { node, address }],
                gone: gone.to_vec(),
                ..edge::Routes::default()
            });
            cluster.sync_streams(&stop);
            cluster.streams.lock().len()
        };
        assert_eq!(lines_after(3, &[]), 1);
        assert_eq!(lines_after(3, &[3]), 0);
        assert_eq!(lines_after(3, &[]), 0, "a node that is behind");
        assert_eq!(lines_after(4, &[3]), 1);
    }

    #[tokio::test]
    async fn what_was_said_before_the_cluster_was_restored_does_not_come_in_late() {
        let stop = CancellationToken::new();
        let _ends = stop.clone().drop_guard();
        let cluster = cluster(&stop);
        let said = |id: u8, incarnation, leader, term| edge::Routes {
            cluster_id: vec![id; 16].into(),
            incarnation,
            groups: vec![edge::Route {
                group: 0,
                leader,
                term,
                members: vec![1, 2],
                alone: false,
            }],
            ..edge::Routes::default()
        };
        let (old, restored) = (said(1, 0, 1, 40), said(2, 1, 2, 3));
        cluster.admit(&old).unwrap();
        cluster.admit(&restored).unwrap();
        cluster.update_routes(&old);
        cluster.update_routes(&restored);
        assert_eq!(cluster.table.load().leader(0), Some(2));
    }
}
