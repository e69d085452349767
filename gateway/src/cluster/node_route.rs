//! The route to a node: direct, or through another node that relays.

use std::io::ErrorKind;
use std::time::Duration;

use http::{Request, Response};
use proto::edge::FOR_NODE_HEADER;
use tokio::net::TcpStream;
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tower::{Service, ServiceExt};

use super::Config;
use super::connection::Disconnect;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a relayed node is probed directly. Jitter adds up to 100%.
const PROBE_INTERVAL: Duration = Duration::from_secs(8);

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Cheap to clone.
#[derive(Clone)]
pub struct NodeRoute {
    channel: Channel,
    relay: Option<Relay>,
    /// The identity of the channel's other end, or `None` without TLS.
    certificate: Option<tls::Pinned>,
}

#[derive(Clone, Copy)]
struct Relay {
    via: u64,
    target: u64,
}

impl NodeRoute {
    /// Connects on first use.
    pub fn direct(config: &Config, address: &str) -> Self {
        let (channel, certificate) = channel(config, address);
        NodeRoute {
            channel,
            relay: None,
            certificate,
        }
    }

    /// A route to `target` through the node `via` at its address.
    pub fn relayed(config: &Config, (via, address): (u64, &str), target: u64) -> Self {
        NodeRoute {
            relay: Some(Relay { via, target }),
            ..NodeRoute::direct(config, address)
        }
    }

    pub fn is_relayed(&self) -> bool {
        self.relay.is_some()
    }

    /// Checks the ID that the node at the end of this route claims.
    pub fn verify(&self, node: u64) -> Result<(), Disconnect> {
        // A relay has checked its target's certificate.
        let nearest = match self.relay {
            Some(relay) if relay.target != node => return Err(Disconnect::NotRelayed(node)),
            relay => relay.map_or(node, |relay| relay.via),
        };
        match (self.certificate.as_ref()).is_none_or(|it| it.is(tls::Name::Node(nearest))) {
            true => Ok(()),
            false => Err(Disconnect::WrongCertificate(nearest)),
        }
    }

    /// The ID in the certificate of a node that is reached directly.
    pub fn certified_id(&self) -> Option<u64> {
        self.certificate
            .as_ref()
            .filter(|_| !self.is_relayed())?
            .node_id()
    }

    /// The nodes that messages from `node` pass through: the relay, if any, and then that node.
    pub fn nodes(&self, node: u64) -> impl Iterator<Item = u64> {
        self.relay.iter().map(|relay| relay.via).chain([node])
    }

    /// Each call on it must be [marked](NodeRoute::mark).
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Adds the header that tells a relay which node the call is for.
    pub fn mark(&self, headers: &mut http::HeaderMap) {
        if let Some(relay) = self.relay {
            headers.insert(FOR_NODE_HEADER, relay.target.into());
        }
    }
}

/// Whether the network drops packets to this address. A host that refuses the connection runs no node, so a relay would
/// not help.
pub async fn is_cut_off(address: &str) -> bool {
    match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => false,
        Ok(Err(error)) => error.kind() != ErrorKind::ConnectionRefused,
        Err(_) => true,
    }
}

/// Returns once the node responds directly.
pub async fn reachable(config: &Config, address: &str) {
    loop {
        tokio::time::sleep(PROBE_INTERVAL.mul_f64(rand::random_range(1.0..2.0))).await;
        let probe = is_healthy(NodeRoute::direct(config, address).channel);
        if tokio::time::timeout(PROBE_TIMEOUT, probe).await == Ok(true) {
            return;
        }
    }
}

async fn is_healthy(mut channel: Channel) -> bool {
    let mut ask = Request::new(Body::empty());
    *ask.uri_mut() = http::Uri::from_static("/healthz");
    let Ok(ready) = channel.ready().await else {
        return false;
    };
    let answer = ready.call(ask).await;
    answer.is_ok_and(|answer: Response<Body>| answer.status().is_success())
}

fn channel(config: &Config, address: &str) -> (Channel, Option<tls::Pinned>) {
    // Addresses are validated where they are entered. An invalid one is treated as unreachable.
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let nowhere = || Endpoint::from_static("http://0.0.0.0:0");
    let endpoint = endpoint
        .unwrap_or_else(|_| nowhere())
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_secs(2))
        .keep_alive_timeout(Duration::from_secs(3))
        .keep_alive_while_idle(true);
    match (config.certificates.as_ref()).map(|it| it.pinned_connector(tls::Name::AnyNode)) {
        Some(Ok((tls, pinned))) => (endpoint.connect_with_connector_lazy(tls), Some(pinned)),
        // Not expected: the cluster's name was checked when its certificates were loaded.
        Some(Err(error)) => {
            tracing::error!(%error, "nodes cannot be reached");
            (nowhere().connect_lazy(), None)
        }
        None => (endpoint.connect_lazy(), None),
    }
}
