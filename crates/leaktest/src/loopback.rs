//! OTLP over HTTP on the loopback interface: the client that feeds the collector, and the sink that it exports to.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use otelconfig::judge::leak_test::Signal;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::finder::Finder;

/// A request is a few KiB, unless a processor inflates it.
const BODY_BYTES_MAX: usize = 1 << 20;

/// All exports of one sample.
pub const CAPTURE_BYTES_MAX: usize = 8 << 20;

/// Each pipeline's exporter keeps one connection.
const CONNECTIONS_MAX: usize = 256;

/// What reached the end of one pipeline.
#[derive(Clone, Copy, Default)]
pub struct Arrivals {
    pub exports: u64,
    pub has_value: bool,
    /// An export was too large or malformed, so it may have had the value.
    pub unreadable: bool,
}

/// Receives what the pipelines export, until it is dropped.
pub struct Sink {
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
    _server: JoinSet<()>,
}

#[derive(Default)]
struct State {
    finder: Option<Finder>,
    /// By pipeline.
    arrivals: BTreeMap<u8, Arrivals>,
    /// Set if exports are kept, instead of being searched.
    capture: Option<Capture>,
}

#[derive(Default)]
struct Capture {
    /// Each with its pipeline.
    exports: Vec<(u8, Bytes)>,
    bytes: usize,
    /// An export was not kept.
    is_full: bool,
}

/// A connection to one receiver of the collector.
pub struct Sender {
    requests: SendRequest<Full<Bytes>>,
    _connection: JoinSet<hyper::Result<()>>,
}

impl Sink {
    pub async fn start() -> io::Result<Sink> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, state) = (listener.local_addr()?, Arc::default());
        let mut server = JoinSet::new();
        server.spawn(serve(listener, Arc::clone(&state)));
        Ok(Sink {
            address,
            state,
            _server: server,
        })
    }

    pub fn look_for(&self, finder: Finder) {
        self.state.lock().finder = Some(finder);
    }

    /// Keeps every export from now on, up to [`CAPTURE_BYTES_MAX`].
    pub fn capture(&self) {
        self.state.lock().capture = Some(Capture::default());
    }

    pub fn is_full(&self) -> bool {
        self.state
            .lock()
            .capture
            .as_ref()
            .is_some_and(|it| it.is_full)
    }

    /// How many pipelines have exported this text.
    pub fn pipelines_with(&self, text: &str) -> usize {
        let state = self.state.lock();
        let exports = state.capture.iter().flat_map(|it| &it.exports);
        let with_text =
            exports.filter(|(_, body)| str::from_utf8(body).is_ok_and(|it| it.contains(text)));
        BTreeSet::from_iter(with_text.map(|(pipeline, _)| *pipeline)).len()
    }

    /// The bodies of the exports, each with its pipeline.
    pub fn take_captured(&self) -> Vec<(u8, Bytes)> {
        self.state.lock().capture.take().unwrap_or_default().exports
    }

    /// What has arrived since the last call, for each of the first `pipelines`.
    pub fn take(&self, pipelines: usize) -> Vec<Arrivals> {
        let arrivals = std::mem::take(&mut self.state.lock().arrivals);
        let of = |at| arrivals.get(&at).copied().unwrap_or_default();
        (0..=u8::MAX).take(pipelines).map(of).collect()
    }
}

async fn serve(listener: TcpListener, state: Arc<Mutex<State>>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        if connections.len() < CONNECTIONS_MAX {
            let state = state.clone();
            let service =
                hyper::service::service_fn(move |request| receive(request, state.clone()));
            let http = hyper::server::conn::http1::Builder::new();
            connections.spawn(http.serve_connection(TokioIo::new(stream), service));
        }
    }
}

async fn receive(
    request: Request<Incoming>,
    state: Arc<Mutex<State>>,
) -> Result<Response<Empty<Bytes>>, Infallible> {
    let pipeline = request.uri().path().split('/').nth(1);
    let pipeline = pipeline.and_then(|it| it.parse().ok());
    let room = state
        .lock()
        .capture
        .as_ref()
        .map(|it| CAPTURE_BYTES_MAX - it.bytes);
    let body = Limited::new(request.into_body(), room.unwrap_or(BODY_BYTES_MAX))
        .collect()
        .await;
    let body = body.ok().map(|it| it.to_bytes());
    let (Some(pipeline), state) = (pipeline, &mut *state.lock()) else {
        return Ok(Response::new(Empty::new()));
    };
    if let Some(capture) = &mut state.capture {
        match body.filter(|it| capture.bytes + it.len() <= CAPTURE_BYTES_MAX) {
            Some(body) => {
                capture.bytes += body.len();
                // A copy, because a small body can hold on to the connection's whole read buffer.
                capture
                    .exports
                    .push((pipeline, Bytes::copy_from_slice(&body)));
            }
            None => capture.is_full = true,
        }
    } else {
        let export = body.and_then(|it| serde_json::from_slice::<Value>(&it).ok());
        let arrivals = state.arrivals.entry(pipeline).or_default();
        match export {
            // An export from which every record was removed is `{}`.
            Some(export) if export.as_object().is_some_and(|it| it.is_empty()) => {}
            Some(export) => {
                arrivals.exports += 1;
                arrivals.has_value |= state.finder.as_ref().is_some_and(|it| it.is_in(&export));
            }
            None => arrivals.unreadable = true,
        }
    }
    Ok(Response::new(Empty::new()))
}

impl Sender {
    pub async fn connect(address: SocketAddr) -> io::Result<Sender> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
        let (requests, connection) = handshake.await.map_err(io::Error::other)?;
        let mut task = JoinSet::new();
        task.spawn(connection);
        Ok(Sender {
            requests,
            _connection: task,
        })
    }

    /// Returns once every pipeline has finished with the request, with the receiver's status and message.
    pub async fn send(&mut self, signal: Signal, body: &Value) -> io::Result<(StatusCode, String)> {
        let request = Request::post(format!("/v1/{}", signal.name()))
            .header(HOST, "localhost")
            .header(CONTENT_TYPE, "application/json")
            .body(Full::from(body.to_string()))
            .map_err(io::Error::other)?;
        self.requests.ready().await.map_err(io::Error::other)?;
        let response = self
            .requests
            .send_request(request)
            .await
            .map_err(io::Error::other)?;
        let status = response.status();
        let body = Limited::new(response.into_body(), BODY_BYTES_MAX)
            .collect()
            .await;
        let body = body.map_err(io::Error::other)?.to_bytes();
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    }
}
