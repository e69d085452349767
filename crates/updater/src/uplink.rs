//! The connection to Muster. The Supervisor's heartbeats are its polls, so a Supervisor that hangs goes silent.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{SinkExt, StreamExt};
use prost::Message;
use proto::opamp::{AgentToServer, ServerToAgent};
use proto::uid::Uid;
use reqwest::header::{self, HeaderMap};
use reqwest::{Certificate, Client, Identity, RequestBuilder, Response, StatusCode, Url};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use crate::relay::Relay;
use crate::session::Session;
use crate::wire;

const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);
const PROBE: Duration = Duration::from_secs(10);

/// Lets a load balancer send an agent's polls to one gateway.
const INSTANCE_UID: &str = "OpAMP-Instance-UID";

#[derive(Clone)]
pub struct Server {
    /// With the scheme http or https.
    pub url: Url,
    pub is_websocket: bool,
    pub headers: HeaderMap,
    pub ca_file: Option<String>,
    /// The client's certificate and key, or nothing.
    pub identity_files: Vec<String>,
}

/// The contents of a [`Server`]'s files, in PEM.
#[derive(PartialEq, Eq)]
pub struct TlsFiles {
    authority: Option<String>,
    identity: Vec<String>,
}

impl Server {
    pub fn tls_files(&self) -> Result<TlsFiles> {
        let read = |path: &String| {
            std::fs::read_to_string(path).with_context(|| format!("cannot read {path}"))
        };
        Ok(TlsFiles {
            authority: self.ca_file.as_ref().map(read).transpose()?,
            identity: self
                .identity_files
                .iter()
                .map(read)
                .collect::<Result<_>>()?,
        })
    }

    /// Reads the files again, so that a renewed certificate needs no restart.
    pub fn client(&self) -> Result<Client> {
        self.client_with(&self.tls_files()?)
    }

    fn client_with(&self, files: &TlsFiles) -> Result<Client> {
        let mut builder = wire::client(&self.url);
        if let Some(pem) = &files.authority {
            builder = builder.tls_certs_only(Certificate::from_pem_bundle(pem.as_bytes())?);
        }
        if !files.identity.is_empty() {
            builder = builder.identity(Identity::from_pem(files.identity.join("\n").as_bytes())?);
        }
        Ok(builder.build()?)
    }

    /// Whether the present TLS files reach the server, and the `earlier` ones no longer do.
    pub async fn has_outgrown(&self, earlier: Option<&TlsFiles>) -> bool {
        let (Some(earlier), Ok(present)) = (earlier, self.tls_files()) else {
            return false;
        };
        *earlier != present && !self.responds(earlier).await && self.responds(&present).await
    }

    /// Any status will do, since it shows that both ends have accepted the other's certificate.
    async fn responds(&self, files: &TlsFiles) -> bool {
        let Ok(client) = self.client_with(files) else {
            return false;
        };
        let request = client.head(self.url.clone()).headers(self.headers.clone());
        request.timeout(PROBE).send().await.is_ok()
    }
}

struct Uplink {
    server: Server,
    relay: Arc<Relay>,
    /// A poll without a response. Muster recognises a retry only if it is the same message.
    unanswered: Option<AgentToServer>,
    retry_after: Duration,
}

/// Reconnects until the session is over.
pub async fn run(server: Server, relay: Arc<Relay>) {
    relay.begun().await;
    let mut uplink = Uplink {
        server,
        relay,
        unanswered: None,
        retry_after: Duration::ZERO,
    };
    let mut pause = PAUSE_MIN;
    loop {
        let began = Instant::now();
        let ended = match uplink.server.is_websocket {
            true => uplink.stream().await,
            false => uplink.poll().await,
        };
        let Err(error) = ended else { return };
        eprintln!("no connection to Muster: {error:#}");
        pause = match began.elapsed() > PAUSE_MAX {
            true => PAUSE_MIN,
            false => PAUSE_MAX.min(pause * 2),
        };
        let jittered = pause.mul_f64(rand::random_range(0.5..1.0));
        tokio::time::sleep(jittered + std::mem::take(&mut uplink.retry_after)).await;
        uplink.relay.update(Session::catch_up);
    }
}

impl Uplink {
    async fn stream(&mut self) -> Result<()> {
        let request = self
            .server
            .client()?
            .get(self.server.url.clone())
            .header(header::CONNECTION, "Upgrade")
            .header(header::UPGRADE, "websocket")
            .header(header::SEC_WEBSOCKET_VERSION, "13")
            .header(header::SEC_WEBSOCKET_KEY, generate_key());
        let response = self.send(request, StatusCode::SWITCHING_PROTOCOLS).await?;
        let stream = response.upgrade().await?;
        self.relay.connected.notify_one();
        let mut socket =
            WebSocketStream::from_raw_socket(stream, Role::Client, Some(wire::limits())).await;
        loop {
            tokio::select! {
                message = self.relay.for_server() => match message {
                    Some(message) => socket.send(wire::encode(&message)).await?,
                    None => break,
                },
                frame = socket.next() => {
                    if let Some(reply) = wire::decode(frame.context("it closed the connection")??)? {
                        self.relay.receive(reply);
                    }
                }
            }
        }
        // Unread replies would reset the connection, and Muster could miss the last message.
        let _gone = socket.close(None).await;
        while let Some(Ok(_)) = socket.next().await {}
        Ok(())
    }

    async fn poll(&mut self) -> Result<()> {
        let client = self.server.client()?;
        let mut is_connected = false;
        loop {
            if self.unanswered.is_none() {
                self.unanswered = self.relay.for_server().await;
            }
            let Some(message) = &self.unanswered else {
                return Ok(());
            };
            let mut request = client
                .post(self.server.url.clone())
                .header(header::CONTENT_TYPE, "application/x-protobuf")
                .body(message.encode_to_vec());
            if let Ok(uid) = Uid::from_wire(&message.instance_uid) {
                request = request.header(INSTANCE_UID, uid.to_string());
            }

            let mut response = self.send(request, StatusCode::OK).await?;
            if !std::mem::replace(&mut is_connected, true) {
                self.relay.connected.notify_one();
            }
            let mut body = Vec::new();
            while let Some(chunk) = response.chunk().await? {
                body.extend_from_slice(&chunk);
                ensure!(
                    body.len() <= wire::MESSAGE_BYTES_MAX,
                    "its response is too large"
                );
            }
            self.unanswered = None;
            self.relay.receive(ServerToAgent::decode(body.as_slice())?);
        }
    }

    async fn send(&mut self, request: RequestBuilder, expected: StatusCode) -> Result<Response> {
        let sent = request.headers(self.server.headers.clone()).send().await;
        let response = sent.map_err(reqwest::Error::without_url)?;
        let status = response.status();
        if matches!(
            status,
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE
        ) {
            self.unanswered = None;
        }
        let seconds = response.headers().get(header::RETRY_AFTER);
        let seconds = seconds.and_then(|it| it.to_str().ok()?.parse::<u64>().ok());
        self.retry_after = RETRY_AFTER_MAX.min(Duration::from_secs(seconds.unwrap_or(0)));
        ensure!(status == expected, "it responded with {status}");
        Ok(response)
    }
}
