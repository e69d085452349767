//! The state cluster as a gateway sees it: a line to each node, who leads what, which tokens are valid.
//!
//! `belonging` is which cluster that is, `table` what the nodes say of it, `node_stream` the connection to one of them, `node_route` how it
//! gets there, `link` the way of reports, `tokens` who may speak, `proxy` the way of operators' calls, `metrics` what all of
//! it holds, `trace` which span asks. Nothing here is kept beyond the process.

mod belonging;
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
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use proto::cluster_id::ClusterId;
use proto::edge;
use rand::seq::IteratorRandom;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use self::belonging::{Belonging, Verdict};
use self::node_route::NodeRoute;
use self::node_stream::NodeStream;

pub use proxy::{is_unreached, pass_on, proxy};
pub use table::Table;

/// Nodes that are known are looked at so often, for lines that are missing.
const LOOK: Duration = Duration::from_millis(500);

/// Where the cluster is.
#[derive(Clone)]
pub struct Config {
    /// This gateway's name, another one each time it starts: what it says of its sessions must not be taken for what
    /// an earlier process has said.
    pub name: String,
    /// Name of the cluster; nodes of another one are refused. Empty: not checked.
    pub cluster: String,
    /// The region that stores this gateway's agents. Empty: the cluster's first.
    pub region: String,
    /// Some of the nodes, as `host:port`; they name the others.
    pub nodes: Vec<String>,
    /// Failure-detection timers of the cluster.
    pub timing: proto::timing::Timing,
    /// What this gateway shows to nodes; none: connections are not encrypted.
    pub certificates: Option<Arc<tls::Mutual>>,
}

/// The state cluster.
pub struct Cluster {
    config: Config,
    started: Instant,
    /// By address.
    node_streams: Mutex<BTreeMap<String, Arc<NodeStream>>>,
    /// Held while the table is written.
    belonging: Mutex<Belonging>,
    table: ArcSwap<Table>,
    /// Wakes on every change of the table.
    changed: watch::Sender<u64>,
    /// Every group was reached at some time.
    was_ready: AtomicBool,
    tokens: ArcSwap<tokens::Valid>,
    /// Not yet reported, by listener.
    denials: Mutex<BTreeMap<(&'static str, &'static str), edge::Denials>>,
    notices: mpsc::Sender<Vec<edge::Notice>>,
    heard: Mutex<Option<mpsc::Receiver<Vec<edge::Notice>>>>,
    /// Reports that had to wait for a leader, and those that were sent more than once.
    held: AtomicU64,
    asked_again: AtomicU64,
}

/// Batches of notices that wait for the gateway, which only notes them in memory: it is behind if there are more.
const NOTICES: usize = 4096;

impl Cluster {
    /// Begins to connect. Needs a runtime; ends with `stop`.
    pub fn start(config: Config, stop: CancellationToken) -> Arc<Cluster> {
        let (notices, heard) = mpsc::channel(NOTICES);
        let cluster = Arc::new(Cluster {
            config,
            started: Instant::now(),
            node_streams: Mutex::default(),
            belonging: Mutex::default(),
            table: ArcSwap::default(),
            changed: watch::channel(0).0,
            was_ready: AtomicBool::new(false),
            tokens: ArcSwap::default(),
            denials: Mutex::default(),
            notices,
            heard: Mutex::new(Some(heard)),
            held: AtomicU64::new(0),
            asked_again: AtomicU64::new(0),
        });
        tokio::spawn(
            stop.clone()
                .run_until_cancelled_owned(cluster.clone().report_denials()),
        );
        let keeping = cluster.clone();
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            loop {
                keeping.keep_lines(&stop);
                tokio::time::sleep(LOOK).await;
            }
        }));
        cluster
    }

    /// Can agents be served? Err says what is missing: a leader for anything at first, and for everything after that. While
    /// some agents have no leader, the others have to be let in all the same.
    pub fn ready(&self) -> Result<(), String> {
        let table = self.table.load();
        let region = &self.config.region;
        if table.partitions() == 0 {
            let nodes = self.config.nodes.join(", ");
            return Err(match (self.standing().is_empty(), region.as_str()) {
                (true, _) => format!("no node has responded yet; trying {nodes}"),
                (false, "") => {
                    "the cluster has no partitions yet: see `muster cluster status`".to_owned()
                }
                (false, _) => format!(
                    "the cluster has no region `{region}` yet: check --region, or start the region's nodes and run `muster cluster apply`"
                ),
            });
        }
        // A gateway has to be able to start while its region is cut off from the control leader.
        let is_reached =
            |group| self.line_to_leader(group).is_some() || group == 0 && !region.is_empty();
        let reached: Vec<bool> = table.groups().map(is_reached).collect();
        let was_ready = self.was_ready.load(Ordering::Relaxed);
        let ready = can_serve(&reached, was_ready);
        self.was_ready
            .store(was_ready || ready.is_ok(), Ordering::Relaxed);
        ready
    }

    /// Groups whose leader is not reached; 1 until a node has said which there are.
    fn unreached(&self) -> u32 {
        let table = self.table.load();
        let unreached = table
            .groups()
            .filter(|group| self.line_to_leader(*group).is_none());
        u32::try_from(unreached.count()).unwrap_or(u32::MAX)
    }

    fn node_streams(&self) -> MutexGuard<'_, BTreeMap<String, Arc<NodeStream>>> {
        self.node_streams
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// A line to each node that is known, and none to where one was that has left.
    fn keep_lines(self: &Arc<Self>, stop: &CancellationToken) {
        let table = self.table.load();
        let known = table.addresses();
        let known = known.iter().chain(&self.config.nodes);
        let mut node_streams = self.node_streams();
        let is_deserted = |address: &String| {
            let was = table.node_at(address);
            was.is_some_and(|node| table.is_gone(node)) && !known.clone().any(|at| at == address)
        };
        for (_, node_stream) in node_streams.extract_if(.., |address, _| is_deserted(address)) {
            node_stream.end();
        }
        for address in known {
            if !node_streams.contains_key(address) {
                let node_stream = NodeStream::start(self.clone(), address.clone(), stop);
                node_streams.insert(address.clone(), node_stream);
            }
        }
    }

    /// The line to whoever leads the group, if it stands.
    fn line_to_leader(&self, group: u32) -> Option<Arc<NodeStream>> {
        let leader = self.table.load().leader(group)?;
        self.node_streams()
            .values()
            .find(|node_stream| node_stream.reaches(leader))
            .cloned()
    }

    /// The streams to nodes that store this gateway's agents.
    fn in_region(&self) -> Vec<Arc<NodeStream>> {
        let (table, mut node_streams) = (self.table.load(), self.standing());
        let stores = |node| table.groups().skip(1).any(|group| table.has(node, group));
        node_streams.retain(|node_stream| node_stream.node().is_some_and(stores));
        node_streams
    }

    /// To the node at this address, through one that is reached directly. None: nobody has said which node that is, or
    /// there is no such other one.
    fn way_round(&self, address: &str) -> Option<NodeRoute> {
        let node = self.table.load().node_at(address)?;
        let node_streams = self.standing().into_iter();
        let others = node_streams.filter(|node_stream| {
            node_stream.node_route().beyond.is_none() && node_stream.node() != Some(node)
        });
        let by = others.choose(&mut rand::rng())?;
        Some(NodeRoute::by(
            &self.config,
            (by.node()?, by.address()),
            node,
        ))
    }

    /// Which cluster is served, as far as that is known.
    fn id(&self) -> Option<ClusterId> {
        self.belonging().ours()
    }

    fn belonging(&self) -> MutexGuard<'_, Belonging> {
        self.belonging
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Is this node heard on this way? A certificate is good for longer than its node is in the cluster. Also one that says
    /// that it was restored is not: anybody could say so.
    fn hears(&self, node_route: &NodeRoute, node: u64) -> Result<(), String> {
        let table = self.table.load();
        match node_route.nodes(node).find(|node| table.is_gone(*node)) {
            None => Ok(()),
            Some(gone) => Err(format!(
                "node {gone} was removed from the cluster permanently: stop it; if the cluster was restored since, restart this gateway"
            )),
        }
    }

    /// Is the node that says this of the cluster that is served? Err says why not.
    fn admit(&self, routes: &edge::Routes) -> Result<(), String> {
        let theirs = ClusterId::of(&routes.cluster_id, routes.incarnation);
        let mut belonging = self.belonging();
        match belonging.judge(format_args!("n{}", routes.node), theirs) {
            Verdict::Ours => Ok(()),
            Verdict::Later => {
                tracing::warn!(
                    node = routes.node,
                    "switching to a more recently restored incarnation of the cluster"
                );
                self.table.store(Arc::default());
                Ok(())
            }
            Verdict::Foreign { why, news } => {
                if news {
                    tracing::warn!(refused = %why, "rejected a node");
                }
                Err(why.to_string())
            }
        }
    }

    /// A node has said where everything is. One line at a time, so that none overwrites what another one has just heard.
    fn take_routes(&self, routes: &edge::Routes) {
        let theirs = ClusterId::of(&routes.cluster_id, routes.incarnation);
        let belonging = self.belonging();
        if !belonging.is_heard(theirs) {
            // Since it was admitted, the cluster was restored.
            return;
        }
        let mut table = Table::clone(&self.table.load());
        if table.take(routes) {
            self.table.store(Arc::new(table));
            drop(belonging);
            self.changed.send_modify(|n| *n += 1);
        }
    }
}

/// By group, the control group first: is its leader reached? `was_ready`: each was, at some time.
fn can_serve(reached: &[bool], was_ready: bool) -> Result<(), String> {
    let some = reached.iter().skip(1).any(|reached| *reached);
    match reached.iter().position(|reached| !reached) {
        None => Ok(()),
        Some(_) if was_ready && some => Ok(()),
        Some(0) => Err("the control group has no reachable leader".to_owned()),
        Some(n) => Err(format!("partition {} has no reachable leader", n - 1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_stays_ready_while_it_can_serve_some_agents() {
        assert_eq!(can_serve(&[true, true, true], false), Ok(()));
        let lacks = can_serve(&[true, true, false], false).unwrap_err();
        assert_eq!(lacks, "partition 1 has no reachable leader");
        for reached in [[true, true, false], [false, false, true]] {
            assert_eq!(can_serve(&reached, true), Ok(()), "{reached:?}");
        }
        assert!(can_serve(&[true, false, false], true).is_err());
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

    /// It has heard of no node.
    pub(super) fn cluster(stop: &CancellationToken) -> Arc<Cluster> {
        Cluster::start(config(), stop.clone())
    }

    #[tokio::test]
    async fn lines_that_hear_news_at_the_same_time_lose_none_of_it() {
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
            for node_stream in 0..4 {
                let cluster = &cluster;
                scope.spawn(move || {
                    for n in 0..250 {
                        cluster.take_routes(&edge::Routes {
                            groups: vec![route(n * 4 + node_stream)],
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
    async fn where_a_node_was_that_has_left_nobody_is_called_until_another_one_is_there() {
        let stop = CancellationToken::new();
        let _ends = stop.clone().drop_guard();
        let cluster = cluster(&stop);
        let lines_after = |node, gone: &[u64]| {
            let address = "127.0.0.1:1".to_owned();
            cluster.take_routes(&edge::Routes {
                nodes: vec![edge::Place { node, address }],
                gone: gone.to_vec(),
                ..edge::Routes::default()
            });
            cluster.keep_lines(&stop);
            cluster.node_streams().len()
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
        cluster.take_routes(&old);
        cluster.take_routes(&restored);
        assert_eq!(cluster.table.load().leader(0), Some(2));
    }
}
