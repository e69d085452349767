//! The floor for benchmarks: hyper answering every message with bytes that were prepared once.
//!
//! It takes polls, WebSocket messages and exports. It inflates an export, and reads no message beyond its uid.
//! A `GET` that is no upgrade returns the number of exports so far.

use std::collections::HashSet;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::write::GzEncoder;
use futures::{SinkExt, StreamExt};
use http::header::{self, CONTENT_ENCODING, CONTENT_TYPE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use prost::Message;
use proto::opamp::{AgentConfigMap, AgentRemoteConfig, ServerCapabilities, ServerToAgent};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{self, handshake};
use zlib_rs::{Inflate, InflateFlush, Status};

use crate::telemetry::{GZIP_WINDOW_BITS, PATH};
use crate::transport::{BoxError, Stream};

/// Later agents get no offer, which bounds the server's memory.
const OFFERED_MAX: usize = 10_000_000;
/// Of a request's body, before and after inflating.
const BODY_BYTES_MAX: usize = 64 << 20;
/// tungstenite clears its whole buffer before each read, and the default is 128 KiB.
const READ_BUFFER_BYTES: usize = 4096;

/// A listener that is bound, with its address.
pub struct BareServer {
    listener: TcpListener,
    pub address: SocketAddr,
    pub responses: Arc<Responses>,
    pub tls: Option<TlsAcceptor>,
}

/// What the server sends.
#[derive(Debug)]
pub struct Responses {
    empty: Reply,
    offer: OnceLock<Reply>,
    offered: Mutex<HashSet<[u8; 16]>>,
    exports: AtomicU64,
}

/// One message, prepared for each transport.
#[derive(Debug)]
struct Reply {
    frame: Bytes,
    body: Bytes,
    is_gzipped: bool,
}

impl BareServer {
    /// # Errors
    ///
    /// If the address cannot be bound.
    pub async fn bind(address: SocketAddr) -> std::io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        Ok(BareServer {
            address: listener.local_addr()?,
            listener,
            responses: Arc::new(Responses {
                empty: Reply::of(None)?,
                offer: OnceLock::new(),
                offered: Mutex::default(),
                exports: AtomicU64::new(0),
            }),
            tls: None,
        })
    }

    /// Serves until dropped.
    pub async fn run(self) {
        loop {
            if let Ok((stream, _)) = self.listener.accept().await {
                tokio::spawn(serve(stream, self.tls.clone(), self.responses.clone()));
            }
        }
    }
}

async fn serve(
    tcp: TcpStream,
    tls: Option<TlsAcceptor>,
    responses: Arc<Responses>,
) -> Result<(), BoxError> {
    tcp.set_nodelay(true)?;
    let stream: Box<dyn Stream> = match tls {
        Some(tls) => Box::new(tls.accept(tcp).await?),
        None => Box::new(tcp),
    };

    let service = service_fn(move |request| responses.clone().respond(request));
    let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    Ok(connection.with_upgrades().await?)
}

impl Responses {
    /// Sends `config` to each agent in response to its next message, and returns its hash. Only the first call has an effect.
    ///
    /// # Errors
    ///
    /// If the offer cannot be compressed.
    pub fn offer(&self, config: AgentConfigMap) -> std::io::Result<Vec<u8>> {
        let hash = blake3::hash(&config.encode_to_vec()).as_bytes().to_vec();
        let reply = Reply::of(Some(AgentRemoteConfig {
            config_hash: hash.clone(),
            config: Some(config),
        }))?;
        self.offer.get_or_init(|| reply);
        Ok(hash)
    }

    /// How many it has inflated and answered.
    pub fn exports(&self) -> u64 {
        self.exports.load(Relaxed)
    }

    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, BoxError> {
        if let Some(key) = request.headers().get(header::SEC_WEBSOCKET_KEY) {
            let response = Response::builder()
                .status(StatusCode::SWITCHING_PROTOCOLS)
                .header(header::CONNECTION, "upgrade")
                .header(header::UPGRADE, "websocket")
                .header(
                    header::SEC_WEBSOCKET_ACCEPT,
                    handshake::derive_accept_key(key.as_bytes()),
                );
            tokio::spawn(self.converse(request));
            return Ok(response.body(Full::default())?);
        }
        if request.method() == Method::GET {
            return Ok(Response::new(self.exports().to_string().into()));
        }

        let (head, body) = request.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX)
            .collect()
            .await?
            .to_bytes();
        let mut response = Response::builder().header(CONTENT_TYPE, "application/x-protobuf");
        if head.uri.path() == PATH {
            if head.headers.contains_key(CONTENT_ENCODING) {
                inflate(&body).ok_or("the export is not valid gzip")?;
            }
            self.exports.fetch_add(1, Relaxed);
            return Ok(response.body(Full::default())?);
        }

        let reply = self.reply_to(&body);
        if reply.is_gzipped {
            response = response.header(CONTENT_ENCODING, "gzip");
        }
        Ok(response.body(Full::new(reply.body.clone()))?)
    }

    async fn converse(self: Arc<Self>, request: Request<Incoming>) -> Result<(), BoxError> {
        let stream = TokioIo::new(hyper::upgrade::on(request).await?);
        let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES);
        let mut socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;

        while let Some(message) = socket.next().await {
            if let tungstenite::Message::Binary(frame) = message? {
                let reply = self.reply_to(frame.get(1..).unwrap_or_default());
                socket
                    .send(tungstenite::Message::Binary(reply.frame.clone()))
                    .await?;
            }
        }
        Ok(())
    }

    fn reply_to(&self, message: &[u8]) -> &Reply {
        self.offer_for(message).unwrap_or(&self.empty)
    }

    fn offer_for(&self, message: &[u8]) -> Option<&Reply> {
        let offer = self.offer.get()?;
        // The simulated agents encode their uid first: field 1, 16 bytes.
        let uid = *message.strip_prefix(&[0x0a, 16])?.first_chunk()?;
        let mut offered = self.offered.lock();
        (offered.len() < OFFERED_MAX && offered.insert(uid)).then_some(offer)
    }
}

impl Reply {
    fn of(remote_config: Option<AgentRemoteConfig>) -> std::io::Result<Self> {
        let is_gzipped = remote_config.is_some();
        let message = ServerToAgent {
            instance_uid: vec![1; 16],
            capabilities: ServerCapabilities::AcceptsStatus as u64,
            remote_config,
            ..ServerToAgent::default()
        };

        let mut body = message.encode_to_vec();
        let frame = [&[0], &body[..]].concat().into();
        if is_gzipped {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
            encoder.write_all(&body)?;
            body = encoder.finish()?;
        }
        Ok(Reply {
            frame,
            body: body.into(),
            is_gzipped,
        })
    }
}

/// With the library that the gateway uses, into a buffer of the size that the gzip trailer states.
fn inflate(gzipped: &[u8]) -> Option<Vec<u8>> {
    let size = u32::from_le_bytes(*gzipped.last_chunk()?) as usize;
    let mut inflated = vec![0; size.min(BODY_BYTES_MAX)];
    let status = Inflate::new(true, GZIP_WINDOW_BITS).decompress(
        gzipped,
        &mut inflated,
        InflateFlush::Finish,
    );
    matches!(status, Ok(Status::StreamEnd)).then_some(inflated)
}
