//! `muster node`: one node of the state cluster.

mod args;
mod entry;
mod listener;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use api::{Actor, Role};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use node::Node;
use node::cluster::PeerService;
use node::edge::EdgeService;
use node::peers::Cluster;
use partition::ledger::Log;
use prometheus_client::registry::Registry;
use proto::edge::{ACTOR_HEADER, ANSWERED_BY_ALL, GRANTS_HEADER, ROLE_HEADER, is_regional_read};
use raft::NodeId;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tower::ServiceExt;

pub use self::args::NodeArgs;
use self::listener::Listener;
use super::listeners::export;
use super::options::private_dir;
use super::passing::{find_node, is_of_gateway, not_leader};
use super::probes::Ready;
use super::serve::gauge;
use super::{access, operators, ready, with_telemetry};
use crate::observe::figures::Figures;

/// What closing the store may take, below the 10 s after which service managers kill.
const STOP: Duration = Duration::from_secs(5);

/// What calls that are under way may take at the end.
const DRAIN: Duration = Duration::from_secs(2);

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
    let mut registry = Registry::default();
    gateway::certificate_metrics::register(&mut registry);
    let gauges = node::metrics::Metrics::register(&mut registry);
    let registry = Arc::new(registry);
    let listener = Listener::bind(&args, gauges.connections.clone()).await?;
    let store = node::open(&args.state.data_dir, true).await?;

    // A node can wait long for its ID, and must not be killed for that.
    let running = Running::default();
    (args.probes).start(registry.clone(), readiness(running.clone()), stop.clone())?;
    let identifying = Box::pin(entry::identify(&args, &store, &listener));
    let Some((identity, fresh)) = stop.run_until_cancelled(identifying).await.transpose()? else {
        return Ok(());
    };
    let (id, known) = (identity.node, identity.nodes.into_iter());
    let known = known.map(|(id, at)| (NodeId(id), at)).collect();
    let config = args.config(NodeId(id), store.id().0);
    let cluster = Arc::new(Cluster::new(config, &known, listener.certificates.clone()));
    let door = PeerService::new(cluster.clone(), store.clone(), fresh);

    // Others are answered until everything here has ended.
    let ended = CancellationToken::new();
    let _ends = ended.clone().drop_guard();
    let exporting = export(Figures::new(registry.clone()), ended.clone());
    tokio::spawn(supervise::until("export", ended.clone(), exporting));
    let routes = routes(&door, registry, readiness(running.clone()));
    let serving = listener.serve(routes, ended.clone())?;
    let serving = tokio::spawn(supervise::until("peer-listener", ended.clone(), serving));
    // The port must close with that task, so that peers do not wait for a node that is stopping.
    drop(listener);

    let config = node::Config {
        cluster: Some(cluster),
        repair_after: args.repair_after,
        ..args.state.config(store)
    };
    let node = Node::start(config).await?;
    door.open(node.clone());
    running.get_or_init(|| node.clone());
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

/// The node, once it has started.
type Running = Arc<OnceLock<Arc<Node>>>;

fn readiness(running: Running) -> Ready {
    Arc::new(move || match running.get() {
        Some(node) => ready(node.clone())(),
        None => Err("the node is starting".to_owned()),
    })
}

/// Nodes and gateways, operators' calls that gateways pass on, health and metrics.
fn routes(door: &PeerService, registry: Arc<Registry>, ready: Ready) -> axum::Router {
    let mut services = tonic::service::Routes::builder();
    services.add_service(door.service());
    services.add_service(door.partition_service());
    services.add_service(EdgeService::server(door.clone()));
    let operators = Operators {
        door: door.clone(),
        services: Arc::default(),
        confirmed_term: Arc::default(),
    };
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
    /// The latest term in which this node has confirmed that it leads, and has applied all entries of earlier terms.
    confirmed_term: Arc<AtomicU64>,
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
        let only_reads = is_regional_read(path);
        let call = async {
            let services = self.services.get_or_init(|| operators(node)).clone();
            let Ok(answer) = services.oneshot(name_actor(node, request)).await;
            answer
        };
        if by_all {
            return call.await;
        }

        // A leader responds to a write only once it has applied it. If it turns out to have led throughout, a read that did
        // not wait has therefore missed none. Across regions, that saves a round trip.
        let term = node.control_ledger.leadership().term;
        if only_reads && self.confirmed_term.load(Ordering::SeqCst) == term {
            let (is_confirmed, answer) = futures::join!(self.confirm(node, term), call);
            return if is_confirmed { answer } else { not_leader() };
        }

        match self.confirm(node, term).await {
            true => call.await,
            false => not_leader(),
        }
    }

    /// Whether a quorum confirms that this node still leads in this term.
    async fn confirm(&self, node: &Node, term: u64) -> bool {
        let ledger = &node.control_ledger;
        let leads = ledger.group().linearize().await.is_ok() && ledger.leadership().term == term;
        if leads {
            self.confirmed_term.fetch_max(term, Ordering::SeqCst);
        }
        leads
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
