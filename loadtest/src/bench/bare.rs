//! The baseline for benchmarks: hyper answering every POST with bytes that were prepared once.

use std::collections::HashSet;
use std::convert::Infallible;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::write::GzEncoder;
use http::HeaderValue;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use prost::Message;
use proto::opamp::{AgentRemoteConfig, ServerCapabilities, ServerToAgent};
use tokio::net::TcpListener;

use crate::collector::config_map;

/// Later agents get no offer, which bounds the server's memory.
const OFFERED_MAX: usize = 10_000_000;

/// A listener that is bound, with its address.
#[derive(Debug)]
pub struct BareServer {
    listener: TcpListener,
    pub address: SocketAddr,
    pub responses: Arc<Responses>,
}

/// What the server sends.
#[derive(Debug)]
pub struct Responses {
    empty: Bytes,
    gzipped_offer: OnceLock<Bytes>,
    offered: Mutex<HashSet<[u8; 16]>>,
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
                empty: encode(None).into(),
                gzipped_offer: OnceLock::new(),
                offered: Mutex::default(),
            }),
        })
    }

    /// Serves until dropped.
    pub async fn run(self) {
        loop {
            let Ok((stream, _)) = self.listener.accept().await else {
                continue;
            };
            let _ = stream.set_nodelay(true);
            let responses = self.responses.clone();
            let service = service_fn(move |request| responses.clone().respond(request));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    }
}

impl Responses {
    /// Sends `config` to each agent in response to its next message. Only the first call has an effect.
    ///
    /// # Errors
    ///
    /// If the offer cannot be compressed.
    pub fn offer(&self, config: &str) -> std::io::Result<()> {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(&encode(Some(AgentRemoteConfig {
            config: Some(config_map(config)),
            config_hash: blake3::hash(config.as_bytes()).as_bytes().to_vec(),
        })))?;
        let gzipped = encoder.finish()?;
        self.gzipped_offer.get_or_init(|| gzipped.into());
        Ok(())
    }

    async fn respond(
        self: Arc<Self>,
        request: http::Request<Incoming>,
    ) -> Result<http::Response<Full<Bytes>>, Infallible> {
        let mut response = http::Response::new(Full::new(self.empty.clone()));
        let protobuf = HeaderValue::from_static("application/x-protobuf");
        response.headers_mut().insert(CONTENT_TYPE, protobuf);
        match request.into_body().collect().await {
            Ok(body) => {
                if let Some(offer) = self.offer_for(&body.to_bytes()) {
                    *response.body_mut() = Full::new(offer);
                    let gzip = HeaderValue::from_static("gzip");
                    response.headers_mut().insert(CONTENT_ENCODING, gzip);
                }
            }
            Err(_) => *response.status_mut() = http::StatusCode::BAD_REQUEST,
        }
        Ok(response)
    }

    fn offer_for(&self, message: &[u8]) -> Option<Bytes> {
        let offer = self.gzipped_offer.get()?;
        // The simulated agents encode their uid first: field 1, 16 bytes.
        let uid = *message.strip_prefix(&[0x0a, 16])?.first_chunk()?;
        let mut offered = self.offered.lock();
        (offered.len() < OFFERED_MAX && offered.insert(uid)).then(|| offer.clone())
    }
}

fn encode(remote_config: Option<AgentRemoteConfig>) -> Vec<u8> {
    let response = ServerToAgent {
        instance_uid: vec![1; 16],
        capabilities: ServerCapabilities::AcceptsStatus as u64,
        remote_config,
        ..ServerToAgent::default()
    };
    response.encode_to_vec()
}
