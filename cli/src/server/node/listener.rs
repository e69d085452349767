//! The port on which a node serves other nodes and gateways.

use std::net::SocketAddr;
use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::Context;
use futures::{Stream, StreamExt};
use node::edge::AGE;
use prometheus_client::metrics::gauge::Gauge;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::NodeArgs;
use crate::server::places::{self, Accepted};

/// Dead connections are looked for so often.
const PING: Duration = Duration::from_secs(5);

/// What a peer may send on one HTTP/2 stream before it waits. An adaptive window is 64 KiB on a quiet connection, so
/// the first configs of a wave would take several round trips each.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;

/// A reported config usually fits in one frame.
const FRAME_BYTES: u32 = 256 << 10;

/// Every group cancels its slow calls, and all groups share a connection. With the default of 20, a stall would close it.
const RESETS_MAX: usize = 10_000;

pub(super) struct Listener {
    socket: std::net::TcpListener,
    /// `None` disables TLS.
    pub certificates: Option<Arc<tls::Mutual>>,
    checks_users: bool,
    connections: Gauge,
}

impl Listener {
    pub async fn bind(args: &NodeArgs, connections: Gauge) -> anyhow::Result<Self> {
        let socket = TcpListener::bind(args.listen).await;
        let socket = socket.with_context(|| format!("cannot listen on {}", args.listen))?;
        let certificates = args.certificates.load(&args.cluster, tls::Name::AnyNode)?;
        Ok(Listener {
            socket: socket.into_std()?,
            checks_users: certificates.is_none() && !args.insecure_public,
            certificates,
            connections,
        })
    }

    /// The future serves until `stop` is cancelled. The port stays bound afterwards.
    pub fn serve(
        &self,
        routes: axum::Router,
        stop: CancellationToken,
    ) -> std::io::Result<impl Future<Output = Result<(), tonic::transport::Error>> + use<>> {
        let (socket, checks_users) = (
            TcpListener::from_std(self.socket.try_clone()?)?,
            self.checks_users,
        );
        let address = socket.local_addr()?;
        let incoming = places::accept(socket, self.connections.clone())
            .filter(move |it| std::future::ready(!checks_users || is_of_trusted_user(it, address)));
        Ok(answer(routes, incoming, self.certificates.clone(), stop))
    }

    pub async fn serve_during<T>(
        &self,
        routes: axum::Router,
        work: impl Future<Output = T>,
    ) -> std::io::Result<T> {
        let stop = CancellationToken::new();
        let serving = self.serve(routes, stop.clone())?;
        tokio::spawn(supervise::until("peer-listener", stop.clone(), serving));
        let _stops = stop.drop_guard();
        Ok(work.await)
    }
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
        .http2_max_pending_accept_reset_streams(Some(RESETS_MAX))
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
