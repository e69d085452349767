//! The servers: all in one process (`serve`), or its halves (`node`, `gateway`), and a whole cluster on this machine
//! (`local-cluster`). `restore` makes the data that they start with of a backup.

mod access;
mod admin_token;
mod callers;
mod forward;
mod gates;
pub mod gateway;
mod link;
mod listeners;
pub mod local_cluster;
mod middleware;
pub mod node;
mod options;
mod panics;
mod passing;
mod placement;
mod places;
mod probes;
pub mod restore;
pub mod serve;
mod single_sign_on;

use std::sync::Arc;

use ::node::Node;
use axum::middleware::from_fn_with_state;
use tokio_util::sync::CancellationToken;

use crate::observe;

use options::Log;
use probes::Ready;

/// Set for the processes of a local cluster: they stop when what has started them is gone, also when it was killed.
pub const ENDS_WITH_PARENT: &str = "MUSTER_ENDS_WITH_PARENT";

/// Runs with logs and telemetry until `work` has ended; SIGTERM and SIGINT tell it to.
async fn with_telemetry<F: Future<Output = anyhow::Result<()>>>(
    log: &Log,
    work: impl FnOnce(CancellationToken) -> F,
) -> anyhow::Result<()> {
    let telemetry = observe::start(log.log_format, log.otlp_endpoint.as_deref())?;
    if std::env::var_os(ENDS_WITH_PARENT).is_some() {
        let term = Some(rustix::process::Signal::TERM);
        rustix::process::set_parent_process_death_signal(term)?;
    }
    raise_descriptors();
    let stop = CancellationToken::new();
    let supervision = supervise::enable();
    tokio::spawn(supervise::task("signals", signals(stop.clone())));
    let ended = supervise::task("main", work(stop)).await;
    drop(supervision);
    telemetry.stop();
    ended
}

/// Each connection and each file of the store takes a descriptor, and many systems give a process few of them at first for
/// the sake of programs that use `select`.
fn raise_descriptors() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    let raised = rustix::process::Rlimit {
        current: limit.maximum,
        ..limit
    };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => tracing::debug!(descriptors = limit.maximum, "all that are allowed"),
        Err(error) => {
            tracing::warn!(%error, descriptors = limit.current, "cannot raise the open file limit");
        }
    }
}

/// The open file limit, less a sixteenth for the store and for peers.
fn files_for_connections() -> usize {
    use rustix::process::{Resource, getrlimit};
    let files = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
    usize::try_from(files - files / 16).unwrap_or(usize::MAX)
}

/// The operators' services of a node, without reflection and health.
fn operators(node: &Arc<Node>) -> axum::Router {
    let routes = api::Api::new(node.clone()).routes();
    routes
        .prepare()
        .into_axum_router()
        .layer(from_fn_with_state(node.clone(), middleware::bind_keys))
        .layer(from_fn_with_state(node.clone(), middleware::authorize))
        .layer(from_fn_with_state(
            callers::Callers::default(),
            callers::limit,
        ))
        .layer(from_fn_with_state(node.clone(), middleware::audit_denials))
        .layer(axum::middleware::from_fn(panics::contain))
        .layer(axum::middleware::map_response(finish_error))
}

async fn finish_error(mut response: axum::response::Response) -> axum::response::Response {
    api::details::add_default(response.headers_mut());
    api::long_errors::limit(response.headers_mut());
    response
}

fn ready(node: Arc<Node>) -> Ready {
    Arc::new(move || node.readiness())
}

/// Cancels `stop` on SIGTERM or SIGINT.
pub async fn signals(stop: CancellationToken) {
    use tokio::signal::unix::{SignalKind, signal};
    let (Ok(mut term), Ok(mut int)) = (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
    ) else {
        tracing::error!(
            "cannot install signal handlers: stop the process with SIGKILL; the next start recovers"
        );
        return;
    };
    tokio::select! {
        _ = term.recv() => {}
        _ = int.recv() => {}
    }
    tracing::info!("draining");
    stop.cancel();
}
