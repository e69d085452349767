//! `muster node`: one node of the state cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;

use anyhow::Context;
use api::{Actor, Role};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures::{Stream, StreamExt};
use node::Node;
use node::cluster::{Identity, PeerService, join, may_bootstrap};
use node::edge::{AGE, EdgeService};
use node::peers::{Cluster, Config, RESUME_ABOVE};
use prometheus_client::registry::Registry;
use proto::edge::{ACTOR_HEADER, ANSWERED_BY_ALL, GRANTS_HEADER, ROLE_HEADER, is_regional_read};
use raft::NodeId;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tower::ServiceExt;

use super::listeners::export;
use super::options::{Certificates, Log, State, private_dir};
use super::passing::{find_node, is_of_gateway, not_leader};
use super::places::{self, Accepted};
use super::probes::Ready;
use super::serve::gauge;
use super::{access, operators, ready, with_telemetry};
use crate::observe::figures::Figures;

/// What closing the store may take, below the 10 s after which service managers kill.
const STOP: Duration = Duration::from_secs(5);

/// What calls that are under way may take at the end.
const DRAIN: Duration = Duration::from_secs(2);

/// Dead connections are looked for so often.
const PING: Duration = Duration::from_secs(5);

/// What a peer may send on one HTTP/2 stream before it waits. An adaptive window is 64 KiB on a quiet connection, so
/// the first configs of a wave would take several round trips each.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;

/// A reported config usually fits in one frame.
const FRAME_BYTES: u32 = 256 << 10;

const EXAMPLES: &str = "\
Bootstrap a three-node cluster, using the same --founders list on each node:
  muster node --cluster prod --id 1 --listen 127.0.0.1:5001 --data-dir n1 \\
      --founders 1=127.0.0.1:5001,2=127.0.0.1:5002,3=127.0.0.1:5003
Add a node and rebalance:
  muster node --cluster prod --join 127.0.0.1:5001 --listen 127.0.0.1:5004 --data-dir n4
  muster cluster plan      # show the planned moves
  muster cluster apply
Start a gateway:
  muster gateway --cluster prod --nodes 127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003
Run a test cluster on this machine:
  muster local-cluster --data-dir ./cluster";

/// Options of `muster node`.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct NodeArgs {
    /// Name of the cluster; nodes and gateways of other clusters are rejected
    #[arg(long, env = "MUSTER_CLUSTER", value_name = "NAME")]
    cluster: String,

    /// This node's ID in --founders. The ID is tied to the data directory: a node that loses its data must join as a
    /// new node
    #[arg(long, env = "MUSTER_NODE_ID", value_name = "N", requires = "founders", value_parser = clap::value_parser!(u64).range(1..))]
    id: Option<u64>,

    /// Address to listen on for other nodes and gateways
    #[arg(
        long,
        default_value = "127.0.0.1:4322",
        env = "MUSTER_NODE_LISTEN",
        value_name = "ADDRESS"
    )]
    listen: SocketAddr,

    /// Bootstrap a cluster with these comma-separated initial members (ID=HOST:PORT). Use an odd number of nodes and
    /// the same list on each
    #[arg(long, value_delimiter = ',', requires = "id", required_unless_present = "join", value_name = "ID=ADDRESS", value_parser = founder)]
    founders: Vec<(u64, String)>,

    /// Join an existing cluster through these comma-separated nodes (HOST:PORT); the cluster assigns the node ID
    #[arg(long, value_delimiter = ',', conflicts_with = "founders", value_name = "ADDRESS", value_parser = super::options::node_address)]
    join: Vec<String>,

    /// Address at which peers reach this node, if different from --listen. Initial members use their --founders address
    #[arg(long, conflicts_with = "founders", value_name = "ADDRESS", value_parser = super::options::node_address)]
    advertise: Option<String>,

    /// Interval between replica consistency checks of the groups this node leads; each replica reads all its data for a
    /// check
    #[arg(long, default_value = "1h", value_name = "DURATION", value_parser = proto::duration::parse)]
    compare_every: Duration,

    /// Require tokens on every gateway of the cluster. The control leader writes the first admin token to DIR/admin.token
    #[arg(long)]
    require_tokens: bool,

    /// Without peer certificates, allow a non-loopback address and other users. Anyone who can connect has full access
    #[arg(long)]
    insecure_public: bool,

    #[command(flatten)]
    placement: super::placement::PlacementArgs,
    #[command(flatten)]
    certificates: Certificates,
    #[command(flatten)]
    admin_token: super::admin_token::AdminToken,
    #[command(flatten)]
    probes: super::probes::Probes,
    #[command(flatten)]
    state: State,
    #[command(flatten)]
    log: Log,
}

/// Runs until SIGTERM or SIGINT, then drains.
pub async fn run(args: NodeArgs) -> anyhow::Result<()> {
    args.state.fleet.gates.validate()?;
    let log = args.log.clone();
    with_telemetry(&log, |stop| serve(args, stop)).await
}

async fn serve(args: NodeArgs, stop: CancellationToken) -> anyhow::Result<()> {
    args.check()?;
    let admin_secret = args.admin_token.read()?;
    private_dir(&args.state.data_dir)?;
    let listener = tokio::net::TcpListener::bind(args.listen)
        .await
        .with_context(|| format!("cannot listen on {}", args.listen))?;
    let certificates = args.certificates.load(&args.cluster, tls::Name::AnyNode)?;
    let store = node::open(&args.state.data_dir, true).await?;
    let fresh = Identity::read(&args.state.data_dir)?.is_none();
    // From a server or a backup, of which nobody else has anything.
    let brings_data = fresh && store.owner()?.is_some();
    if brings_data {
        args.founds_alone()?;
    }
    let config = args.config(store.id().0, certificates.as_deref());
    let Some(config) = stop.run_until_cancelled(config).await else {
        return Ok(());
    };
    let (config, identity) = config?;
    let id = config.node.0;
    anyhow::ensure!(
        certificates
            .as_ref()
            .is_none_or(|own| own.shows(tls::Name::Node(id))),
        "--peer-cert was not issued for node {id}, so peers would reject it: issue one with `muster certs issue --node {id}`"
    );
    let known = identity
        .nodes
        .iter()
        .map(|(id, at)| (NodeId(*id), at.clone()))
        .collect();
    let cluster = Arc::new(Cluster::new(config, &known, certificates.clone()));
    let door = PeerService::new(cluster.clone(), store.clone(), fresh);
    let mut registry = Registry::default();
    gateway::certificate_metrics::register(&mut registry);
    let gauges = node::metrics::Metrics::register(&mut registry);
    // Others are answered until everything here has ended.
    let ended = CancellationToken::new();
    let _ends = ended.clone().drop_guard();
    let registry = Arc::new(registry);
    args.probes
        .start(registry.clone(), readiness(door.clone()), stop.clone())?;
    let figures = Figures::new(registry.clone());
    let exporting = export(figures, ended.clone());
    tokio::spawn(supervise::until("export", ended.clone(), exporting));
    let address = listener.local_addr()?;
    let checks_users = certificates.is_none() && !args.insecure_public;
    let incoming = places::accept(listener, gauges.connections.clone())
        .filter(move |it| std::future::ready(!checks_users || is_of_trusted_user(it, address)));
    let serving = answer(
        routes(&door, registry),
        incoming,
        certificates,
        ended.clone(),
    );
    let serving = tokio::spawn(supervise::until("peer-listener", ended.clone(), serving));
    if fresh && !brings_data && !cluster.config.founders.is_empty() {
        let founding = stop.run_until_cancelled(may_bootstrap(&cluster)).await;
        match founding {
            Some(founding) => founding?,
            None => return Ok(()),
        }
    }
    // Not before: what is written down is never asked again.
    identity.write(&args.state.data_dir)?;
    let node = Node::start(args.state.config(store, Some(cluster))).await?;
    door.open(node.clone());
    let gauging = gauge(node.clone(), gauges, stop.clone());
    let gauging = tokio::spawn(supervise::until("gauges", stop.clone(), gauging));
    access::warn_of_unauthenticated_tokens(&node);
    if args.require_tokens {
        let dir = args.state.data_dir.clone();
        let creating = first_admin(node.clone(), dir, admin_secret, stop.clone());
        tokio::spawn(supervise::task("first-admin", creating));
    }
    tracing::info!(
        node = id, cluster = args.cluster, listen = %args.listen,
        data_dir = %args.state.data_dir.display(), "the node runs"
    );
    let registering = node.register();
    let refused = tokio::select! {
        refused = async { registering.await.err() } => match refused {
            Some(why) => Some(why),
            None => { stop.cancelled().await; None }
        },
        () = stop.cancelled() => None,
    };
    stop.cancel();
    let _ended = gauging.await;
    if tokio::time::timeout(STOP, node.stop()).await.is_err() {
        tracing::error!("the store did not close in time; the next start recovers it");
    }
    ended.cancel();
    if let Some(why) = refused {
        anyhow::bail!("{why}");
    }
    match tokio::time::timeout(DRAIN, serving).await {
        Ok(Ok(ended)) => ended.context("the listener of nodes and gateways"),
        // Streams of operators that watch end with the process.
        _ => Ok(()),
    }
}

impl NodeArgs {
    /// The address that this node gives its peers when it joins.
    fn advertised(&self) -> String {
        let given = self.advertise.clone();
        given.unwrap_or_else(|| self.listen.to_string())
    }

    /// What is wrong with the options, said before anything is made on disk.
    fn check(&self) -> anyhow::Result<()> {
        let founders: BTreeMap<u64, &String> =
            self.founders.iter().map(|(id, at)| (*id, at)).collect();
        anyhow::ensure!(
            founders.len() == self.founders.len(),
            "--founders lists a node twice: each node needs a unique ID"
        );
        anyhow::ensure!(
            founders.is_empty() || founders.len() % 2 == 1,
            "--founders lists {} nodes: use an odd number, such as 3 or 5",
            founders.len()
        );
        if let Some(id) = self.id {
            anyhow::ensure!(
                founders.contains_key(&id),
                "--founders does not include this node: add {id}=HOST:PORT"
            );
        }
        anyhow::ensure!(
            self.listen.ip().is_loopback()
                || self.insecure_public
                || self.certificates.peer_cert.is_some(),
            "{} is not a loopback address, and without certificates anyone who can connect has full access: pass --peer-cert, --peer-key and --peer-ca (`muster certs` creates them), listen on 127.0.0.1, or pass --insecure-public if this network is trusted",
            self.listen
        );
        if !self.join.is_empty() {
            let address = self.advertised();
            anyhow::ensure!(
                !address
                    .parse::<SocketAddr>()
                    .is_ok_and(|address| address.ip().is_unspecified() || address.port() == 0),
                "this node would advertise {address}, which peers cannot connect to: pass --advertise HOST:PORT with a reachable address"
            );
        }
        Ok(())
    }

    /// Which node this is, and where others are: as it is written in the data directory, as founders are told, or as
    /// the cluster says that it joins.
    /// A directory with data and no node's name in it is that of one process, or a restored one. Founders that do not have
    /// that data would found an empty cluster beside it.
    fn founds_alone(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.founders.len() == 1,
            "{} has data that other nodes do not have: bootstrap the cluster with this node alone (--id 1 --founders \
             1=ADDRESS), then have the others --join it with empty directories",
            self.state.data_dir.display()
        );
        Ok(())
    }

    async fn config(
        &self,
        disk: [u8; 16],
        certificates: Option<&tls::Mutual>,
    ) -> anyhow::Result<(Config, Identity)> {
        let dir = &self.state.data_dir;
        let founders: BTreeMap<NodeId, String> = self
            .founders
            .iter()
            .map(|(id, address)| (NodeId(*id), address.clone()))
            .collect();
        let own = self.advertised();
        let placement = self.placement.placement();
        let identity = match (self.id, Identity::read(dir)?) {
            (Some(node), _) => {
                let nodes = founders.iter().map(|(id, at)| (id.0, at.clone())).collect();
                let (cluster, node) = (self.cluster.clone(), node);
                Identity {
                    cluster,
                    node,
                    nodes,
                }
            }
            (None, Some(found)) if found.cluster == self.cluster => found,
            (None, found) => {
                if let Some(found) = found {
                    Identity {
                        cluster: self.cluster.clone(),
                        ..found
                    }
                    .check(dir)?;
                }
                let this = (own.as_str(), &placement);
                let joined = join(&self.cluster, disk, this, &self.join, certificates).await;
                let joined = joined.map_err(|why| {
                    anyhow::anyhow!("cannot join cluster `{}`: {why}", self.cluster)
                })?;
                tracing::info!(node = joined.node, "node ID assigned");
                Identity {
                    cluster: self.cluster.clone(),
                    node: joined.node,
                    nodes: joined
                        .nodes
                        .into_iter()
                        .map(|n| (n.node, n.address))
                        .collect(),
                }
            }
        };
        identity.check(dir)?;
        let node = NodeId(identity.node);
        let address = founders.get(&node).cloned().unwrap_or(own);
        let config = Config {
            name: self.cluster.clone(),
            node,
            address,
            founders,
            disk,
            compare_every: self.compare_every,
            resume_above: RESUME_ABOVE,
            requires_tokens: self.require_tokens,
            placement,
        };
        Ok((config, identity))
    }
}

/// `ID=HOST:PORT`.
fn founder(text: &str) -> Result<(u64, String), String> {
    let wrong = || "expected ID=HOST:PORT, e.g. 1=10.0.0.1:4322".to_owned();
    let (id, address) = text.split_once('=').ok_or_else(wrong)?;
    let id = id.parse().ok().filter(|id| *id > 0).ok_or_else(wrong)?;
    Ok((id, super::options::node_address(address)?))
}

/// Without certificates, a peer can do anything, so only root and this node's user may be one.
fn is_of_trusted_user(accepted: &Accepted, listener: SocketAddr) -> bool {
    static WARNED: Once = Once::new();

    let Ok((_, peer)) = accepted else {
        return true;
    };
    let is_trusted = gateway::local_user::is_trusted(*peer, listener);
    if !is_trusted {
        WARNED.call_once(|| {
            tracing::warn!(%peer, "refused a peer that runs neither as root nor as this node's user: use peer certificates, or --probe-listen for metrics");
        });
    }
    is_trusted
}

/// Serves until told to stop.
async fn answer(
    routes: axum::Router,
    incoming: impl Stream<Item = Accepted> + Send + 'static,
    certificates: Option<Arc<tls::Mutual>>,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let server = tonic::transport::Server::builder()
        .tcp_nodelay(true)
        .http2_keepalive_interval(Some(PING))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(4 * STREAM_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_concurrent_streams(None)
        .max_connection_age(AGE)
        .accept_http1(true)
        .add_routes(routes.into());
    let stopped = stop.cancelled_owned();
    match certificates {
        None => {
            let incoming = incoming.map(|accepted| accepted.map(|(stream, _)| stream));
            server.serve_with_incoming_shutdown(incoming, stopped).await
        }
        Some(certificates) => {
            let incoming = certificates.accept(incoming);
            server.serve_with_incoming_shutdown(incoming, stopped).await
        }
    }
}

fn readiness(door: PeerService) -> Ready {
    Arc::new(move || match door.node() {
        Some(node) => ready(node.clone())(),
        None => Err("the node is starting".to_owned()),
    })
}

/// Nodes and gateways, operators' calls that gateways pass on, health and metrics.
fn routes(door: &PeerService, registry: Arc<Registry>) -> axum::Router {
    let mut services = tonic::service::Routes::builder();
    services.add_service(door.service());
    services.add_service(door.partition_service());
    services.add_service(EdgeService::server(door.clone()));
    let operators = Operators {
        door: door.clone(),
        services: Arc::default(),
    };
    let ready = readiness(door.clone());
    services
        .routes()
        .prepare()
        .into_axum_router()
        .route("/healthz", axum::routing::get(|| async { "ok\n" }))
        .route(
            "/readyz",
            axum::routing::get(move || async move {
                match ready() {
                    Ok(()) => (axum::http::StatusCode::OK, "ready\n".to_owned()),
                    Err(why) => {
                        let unready = axum::http::StatusCode::SERVICE_UNAVAILABLE;
                        (unready, format!("not ready: {why}\n"))
                    }
                }
            }),
        )
        .route(
            "/metrics",
            axum::routing::get(move |headers: axum::http::HeaderMap| async move {
                gateway::exposition::respond(&registry, &headers)
            }),
        )
        .fallback(move |request| {
            let operators = operators.clone();
            async move { operators.answer(request).await }
        })
        .layer(axum::middleware::from_fn_with_state(
            door.clone(),
            find_node,
        ))
}

/// Answers operators' calls where the control group is led. A node may think so and be wrong: frozen for a while, cut off,
/// or elected a moment ago and not yet at the end of what was stored before. So each call begins with a linearizable
/// read, after which everything that anybody has been answered is here; but for the one that says how the cluster stands.
#[derive(Clone)]
struct Operators {
    door: PeerService,
    /// Made when the node runs.
    services: Arc<OnceLock<axum::Router>>,
}

impl Operators {
    async fn answer(&self, request: Request) -> Response {
        // Whom a call names as its operator is the gateway's word.
        if !is_of_gateway(&self.door, &request) {
            return Status::permission_denied("operators connect to a gateway").into_http::<Body>();
        }
        // Where everything stands is told also where nobody leads, and nothing can be confirmed.
        let path = request.uri().path();
        let is_cut_off = self.door.node().is_some_and(|node| node.is_cut_off());
        let by_all = path == ANSWERED_BY_ALL || is_cut_off && is_regional_read(path);
        let node = self.door.node().filter(|node| by_all || node.leads());
        let Some(node) = node else {
            return not_leader();
        };
        let confirmed = async { node.control_ledger.group().linearize().await.is_ok() };
        if !by_all && !confirmed.await {
            return not_leader();
        }
        let services = self.services.get_or_init(|| operators(node)).clone();
        let Ok(answer) = services.oneshot(name_actor(node, request)).await;
        answer
    }
}

/// The operator that the gateway has let in, if this node agrees. Calls without one are refused as unauthenticated.
fn name_actor(node: &Arc<Node>, mut request: Request) -> Request {
    let text = |name: &str| {
        request
            .headers()
            .get(name)?
            .to_str()
            .ok()
            .map(str::to_owned)
    };
    let admitted = match (text(ACTOR_HEADER), text(ROLE_HEADER), text(GRANTS_HEADER)) {
        (Some(name), Some(role), _) => {
            let role = Role::parse(&role).unwrap_or(Role::Viewer);
            node.admit_operator(Actor::new(name, role))
        }
        (Some(name), None, Some(grants)) => node.admit_granted(name, &grants),
        _ => return request,
    };
    match admitted {
        Some(actor) => {
            request.extensions_mut().insert(actor);
        }
        None => node.audit_unauthenticated("api", "a gateway", 1),
    }
    request
}

/// Makes the first admin token once this node leads and there is none.
async fn first_admin(
    node: Arc<Node>,
    dir: std::path::PathBuf,
    secret: Option<String>,
    stop: CancellationToken,
) {
    let mut leadership = node.control_ledger.group().leadership();
    loop {
        if node.leads() && node.control_ledger.sync().await.is_ok() {
            match access::first_admin(&node, &dir, secret.as_deref()).await {
                Ok(()) => return,
                Err(error) => {
                    tracing::warn!(%error, "could not create the first admin token; retrying")
                }
            }
        }
        let changed = tokio::time::timeout(Duration::from_secs(5), leadership.changed());
        if stop.run_until_cancelled(changed).await.is_none() {
            return;
        }
    }
}
