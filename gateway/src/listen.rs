//! From a listening socket to requests: connection limit, TLS, HTTP/1.1 and HTTP/2, idle and header deadlines, drain.

mod protocols;

use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use hyper::body::{Body, Incoming};
use parking_lot::Mutex;
use proto::uid::Uid;
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::protocols::{BoxError, Handler};
use crate::accept::Acceptor;
use crate::config::{Listener, StartError};
use crate::forwarded::TrustedProxies;
use crate::limits::Limits;
use crate::metrics::Metrics;
use crate::stream::{Transport, Watch, Watched};
use crate::tls::{Preferred, Tls};
use crate::woken::when_woken;

/// Connections that the kernel keeps for us while we are busy.
const BACKLOG: u32 = 4096;
/// Pause after a failed accept (no file descriptors left), so as not to spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// What a connection holds for a peer that reads slowly: one TLS record.
const TLS_UNSENT_BYTES_MAX: usize = 16 * 1024;

/// A bound address that does not accept yet.
pub struct Socket {
    listener: Acceptor,
    pub address: SocketAddr,
    pub tls: Option<Arc<Tls>>,
    proxies: TrustedProxies,
}

/// What all connections of a listener share.
#[derive(Clone)]
pub struct Shared {
    pub limits: Arc<Limits>,
    pub metrics: Metrics,
    /// One place for each connection, served or refused by answer.
    places: Arc<Semaphore>,
    /// Connection numbers; unique over all gateways, as far as chance goes.
    pub numbers: Arc<AtomicU64>,
    pub tasks: TaskTracker,
    /// Stop taking work, finish what is under way. Who connects from now on is answered 503.
    pub drain: CancellationToken,
    /// Accept nobody any more.
    pub shut: CancellationToken,
    /// Stop now.
    pub kill: CancellationToken,
    /// With these, idle HTTP/1 connections release their buffers. That requires handlers that stream no body.
    pub runtimes: Option<Runtimes>,
    /// The listener's address, if that is on loopback.
    loopback: Option<SocketAddr>,
    proxies: TrustedProxies,
}

/// Where a parked connection is served next.
#[derive(Clone)]
pub struct Runtimes {
    pub prompt: Handle,
    /// For those that carry only one collector's exports. See [`crate::batching`].
    pub batching: Handle,
}

/// One connection.
pub struct Connection {
    pub number: u64,
    peer: SocketAddr,
    pub watch: Arc<Watch>,
    /// Over the limit, or accepted while draining: every request is answered 503.
    pub refused: bool,
    /// Accepted while draining: it has its answer before it is ended.
    pub late: bool,
    websocket: AtomicBool,
    /// It carries the metrics of a collector that exports often.
    frequent: AtomicBool,
    /// The collector whose metrics came last, and whether they also came before that.
    exporter: Mutex<Option<(Uid, bool)>>,
    shared: Arc<Shared>,
    _place: OwnedSemaphorePermit,
    kept: OnceLock<OwnedSemaphorePermit>,
    is_trusted: OnceLock<bool>,
}

// === impl Socket ===

impl Socket {
    /// Takes the address and reads the certificate.
    pub fn bind(listener: &Listener, preferred: Preferred) -> Result<Self, StartError> {
        let tls = listener
            .tls
            .clone()
            .map(|files| Tls::load(files, listener.client_ca.clone(), preferred))
            .transpose()?
            .map(Arc::new);
        let failed = |source| StartError::Listen {
            address: listener.address,
            source,
        };
        let socket = if listener.address.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        };
        let socket = socket.map_err(failed)?;
        socket.set_reuseaddr(true).map_err(failed)?;
        // Accepted sockets inherit it.
        socket.set_nodelay(true).map_err(failed)?;
        socket.bind(listener.address).map_err(failed)?;
        let proxies = listener.trusted_proxies.clone();
        let listener = socket.listen(BACKLOG).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Socket {
            listener: Acceptor::new(listener).map_err(failed)?,
            address,
            tls,
            proxies,
        })
    }

    /// Accepts until shut. `handle` answers one request.
    pub async fn serve<H, F, B>(self, shared: Shared, handle: H)
    where
        H: Fn(Arc<Connection>, Request<Incoming>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Response<B>> + Send + 'static,
        B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let Socket {
            mut listener,
            tls,
            proxies,
            address,
        } = self;
        let loopback = Some(address).filter(|it| it.ip().is_loopback());
        let shared = Arc::new(Shared {
            loopback,
            proxies,
            ..shared
        });
        if let Some(tls) = tls.clone() {
            let every = shared.limits.certificate_poll;
            supervise::spawn("certificates", &shared.kill, tls.watch(every));
        }
        loop {
            let Some(place) = shared.shut.run_until_cancelled(shared.place()).await else {
                return;
            };
            let accepted = tokio::select! {
                biased;
                () = shared.shut.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let connection = Connection::admit(&shared, peer, place);
            let task = run(stream, tls.clone(), connection, handle.clone());
            shared.tasks.spawn(task);
        }
    }
}

// === impl Shared ===

impl Shared {
    /// For a listener that starts.
    pub fn new(limits: Arc<Limits>, metrics: Metrics) -> Self {
        let places = places(&limits);
        Shared {
            limits,
            metrics,
            places: Arc::new(Semaphore::new(places)),
            // Behind a number of this process, since leaders see connections of many gateways.
            numbers: Arc::new(AtomicU64::new(u64::from(rand::random::<u32>()) << 32)),
            tasks: TaskTracker::new(),
            drain: CancellationToken::new(),
            shut: CancellationToken::new(),
            kill: CancellationToken::new(),
            runtimes: None,
            loopback: None,
            proxies: TrustedProxies::default(),
        }
    }

    /// A place for one more connection. Without one nothing is accepted: who is accepted gets an answer, and the others
    /// wait in the backlog, where clients wait or try again on their own.
    async fn place(&self) -> OwnedSemaphorePermit {
        if self.places.available_permits() == 0 {
            self.metrics.accepting_paused.inc();
            tracing::warn!("too many connections: accepting is paused until one closes");
        }
        let place = self.places.clone().acquire_owned().await;
        place.expect("the places are never closed")
    }

    /// Whether a quarter of the limit is still free for agents that connect.
    pub fn has_spare_connections(&self) -> bool {
        self.open() <= self.limits.connections / 4 * 3
    }

    /// Connections that are open.
    fn open(&self) -> usize {
        places(&self.limits) - self.places.available_permits()
    }

    /// Accepts nobody any more, and waits for connections to end; ends those that have not by then.
    pub async fn finish(&self, by: Instant) {
        self.shut.cancel();
        self.tasks.close();
        if tokio::time::timeout_at(by, self.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                connections = self.open(),
                "closing connections that remain after the drain"
            );
        }
        self.kill.cancel();
    }
}

// === impl Connection ===

impl Connection {
    /// Counts a connection in: served, or refused by answer.
    fn admit(shared: &Arc<Shared>, peer: SocketAddr, place: OwnedSemaphorePermit) -> Arc<Self> {
        let too_many = shared.open() > shared.limits.connections;
        if too_many {
            shared.metrics.refused.connections.inc();
        }
        let late = shared.drain.is_cancelled();
        shared.metrics.http_connections.inc();
        Arc::new(Connection {
            number: shared.numbers.fetch_add(1, Ordering::Relaxed) + 1,
            peer,
            watch: Watch::new(),
            refused: too_many || late,
            late,
            websocket: AtomicBool::new(false),
            frequent: AtomicBool::new(false),
            exporter: Mutex::default(),
            shared: shared.clone(),
            _place: place,
            kept: OnceLock::new(),
            is_trusted: OnceLock::new(),
        })
    }

    /// Whether its client needs no token, provided that the listener does not require one of everybody. Off loopback, such a
    /// listener exists only with `--insecure-public`.
    pub fn is_trusted(&self) -> bool {
        let is_own = |listener| crate::local_user::is_trusted(self.peer, listener);
        *(self.is_trusted).get_or_init(|| self.shared.loopback.is_none_or(is_own))
    }

    /// Where a request came from: the peer, or the client that a trusted proxy names.
    pub fn client(&self, request: &HeaderMap) -> SocketAddr {
        self.shared.proxies.client(self.peer, request)
    }

    /// The connection speaks WebSocket from now on.
    pub fn upgraded(&self) {
        self.watch.framed();
        if !self.websocket.swap(true, Ordering::Relaxed) {
            self.shared.metrics.http_connections.dec();
            self.shared.metrics.ws_connections.inc();
        }
    }

    pub fn set_frequent(&self) {
        self.frequent.store(true, Ordering::Relaxed);
    }

    pub fn is_frequent(&self) -> bool {
        self.frequent.load(Ordering::Relaxed)
    }

    /// Notes whose metrics a request has brought. `None` stands for any other request.
    pub fn set_exporter(&self, uid: Option<Uid>) {
        let mut last = self.exporter.lock();
        *last = uid.map(|uid| (uid, last.is_some_and(|it| it.0 == uid)));
    }

    /// Whether its last two requests were one collector's metrics. A proxy's connection rarely looks like that.
    fn only_exports(&self) -> bool {
        self.exporter.lock().is_some_and(|it| it.1)
    }

    /// Whether it holds one of these permits, which it takes if one is free and keeps until it closes.
    pub fn keep(&self, permits: &Arc<Semaphore>) -> bool {
        if self.kept.get().is_none()
            && let Ok(permit) = permits.clone().try_acquire_owned()
        {
            let _raced = self.kept.set(permit);
        }
        self.kept.get().is_some()
    }

    /// Ends the connection once the response with these headers has been sent.
    pub fn close_after(&self, version: http::Version, headers: &mut http::HeaderMap) {
        if version < http::Version::HTTP_2 {
            headers.insert(
                http::header::CONNECTION,
                http::HeaderValue::from_static("close"),
            );
        } else {
            self.watch.close();
        }
    }

    /// What it shares with others.
    pub fn shared(&self) -> &Shared {
        &self.shared
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let metrics = &self.shared.metrics;
        match self.websocket.load(Ordering::Relaxed) {
            true => metrics.ws_connections.dec(),
            false => metrics.http_connections.dec(),
        };
    }
}

/// Connections that are accepted at a time.
fn places(limits: &Limits) -> usize {
    let places = limits
        .connections
        .saturating_add(limits.refused_connections);
    places.clamp(1, Semaphore::MAX_PERMITS)
}

async fn run<H, F, B>(
    stream: TcpStream,
    tls: Option<Arc<Tls>>,
    connection: Arc<Connection>,
    handle: H,
) where
    H: Fn(Arc<Connection>, Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let shared = connection.shared.clone();
    let (limits, kill) = (&shared.limits, &shared.kill);
    let transport = match tls {
        None => Transport::Left(stream),
        Some(tls) => {
            // Boxed, so that its state takes no memory while the connection is open.
            let accept = Box::pin(tls.acceptor().accept_with(stream, |session| {
                session.set_buffer_limit(Some(TLS_UNSENT_BYTES_MAX));
            }));
            let handshake = tokio::time::timeout(limits.handshake_timeout, accept);
            match kill.run_until_cancelled(handshake).await {
                Some(Ok(Ok(stream))) => Transport::Right(Box::new(stream)),
                _ => return,
            }
        }
    };
    let watched = Watched::new(
        transport,
        connection.watch.clone(),
        limits.header_timeout,
        limits.write_timeout,
    );
    serve(watched, Handler { connection, handle }).await;
}

/// Serves a connection until it ends, or belongs on the other runtime.
async fn serve<H, F, B>(stream: Watched, handler: Handler<H>)
where
    H: Fn(Arc<Connection>, Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let connection = &handler.connection;
    let (shared, watch) = (connection.shared.clone(), connection.watch.clone());
    let end = match connection.late {
        true => &shared.shut,
        false => &shared.drain,
    };
    let ending = pin!(async {
        tokio::select! {
            () = shared.kill.cancelled() => {}
            () = end.cancelled() => {}
            () = watch.closing() => {}
            () = idle(&watch, shared.limits.keep_alive) => {}
        }
    });

    match protocols::serve(stream, handler, pin!(when_woken(ending))).await {
        Ok(None) => {}
        Ok(Some((stream, handler))) => change_runtime(&shared, stream, handler),
        Err(error) => {
            if is_header_too_large(error.as_ref()) {
                shared.metrics.refused.header.inc();
            }
            tracing::debug!(error, "connection ended");
        }
    }
}

fn change_runtime<H, F, B>(shared: &Shared, mut stream: Watched, handler: Handler<H>)
where
    H: Fn(Arc<Connection>, Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let Some(runtimes) = &shared.runtimes else {
        return;
    };
    let _entered = match handler.connection.only_exports() {
        true => runtimes.batching.enter(),
        false => runtimes.prompt.enter(),
    };

    match stream.move_here() {
        Ok(()) => drop(shared.tasks.spawn(serve(stream, handler))),
        // It is idle, so its client loses nothing and connects again.
        Err(error) => tracing::debug!(%error, "connection ended"),
    }
}

/// Completes once the connection has been without a request for `limit`.
async fn idle(watch: &Watch, limit: Duration) {
    let mut left = limit;
    while !left.is_zero() {
        tokio::time::sleep(left).await;
        left = limit.saturating_sub(watch.idle());
    }
}

/// Answered 431 before there is a request that could be counted.
fn is_header_too_large(error: &(dyn std::error::Error + Send + Sync + 'static)) -> bool {
    let error = error.downcast_ref::<hyper::Error>();
    error.is_some_and(hyper::Error::is_parse_too_large)
}
