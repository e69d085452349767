//! How a node is reached: directly, or through another one that passes on what is for it.

use std::io::ErrorKind;
use std::time::Duration;

use http::{Request, Response};
use proto::edge::FOR_NODE_HEADER;
use rand::Rng;
use tokio::net::TcpStream;
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tower::{Service, ServiceExt};

use super::Config;

/// A node that does not accept within this is not there.
const CONNECT: Duration = Duration::from_secs(1);

/// A node to which another one passes on is tried directly so often, with as much again by chance.
const TRY: Duration = Duration::from_secs(8);

/// What it takes to answer, at most.
const ANSWER: Duration = Duration::from_secs(2);

/// To one node. Cheap to clone.
#[derive(Clone)]
pub struct NodeRoute {
    channel: Channel,
    /// The node that it leads to, where another one is at the other end.
    pub beyond: Option<u64>,
    /// That other one.
    by: Option<u64>,
    /// What the other end has shown; none: connections are not encrypted.
    shown: Option<tls::Pinned>,
}

impl NodeRoute {
    /// Connects when it is used first.
    pub fn to(config: &Config, address: &str) -> Self {
        let (channel, shown) = channel(config, address);
        NodeRoute {
            channel,
            beyond: None,
            by: None,
            shown,
        }
    }

    /// To this node, by way of another one and its address.
    pub fn by(config: &Config, (by, address): (u64, &str), node: u64) -> Self {
        NodeRoute {
            beyond: Some(node),
            by: Some(by),
            ..NodeRoute::to(config, address)
        }
    }

    /// Does it lead to the node that says so? Err says why that is not believed.
    pub fn leads_to(&self, node: u64) -> Result<(), String> {
        if self.beyond.is_some_and(|beyond| beyond != node) {
            return Err(format!("node {node} does not forward requests"));
        }
        // Who passes on has looked at the certificate behind it.
        let nearest = self.by.unwrap_or(node);
        match &self.shown {
            Some(shown) if !shown.is(tls::Name::Node(nearest)) => Err(format!(
                "the peer certificate was not issued for node {nearest}"
            )),
            _ => Ok(()),
        }
    }

    /// The nodes that messages from `node` pass through: the relay, if any, and then that node.
    pub fn nodes(&self, node: u64) -> impl Iterator<Item = u64> {
        self.by.into_iter().chain([node])
    }

    /// Each call on it must be [marked](NodeRoute::mark).
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Adds the header that tells a relay which node the call is for.
    pub fn mark(&self, headers: &mut http::HeaderMap) {
        if let Some(node) = self.beyond {
            headers.insert(FOR_NODE_HEADER, node.into());
        }
    }
}

/// Does nothing come back from there? A host that refuses connections is reached, and has no node that runs: another way to
/// it leads nowhere either.
pub async fn is_cut_off(address: &str) -> bool {
    match tokio::time::timeout(CONNECT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => false,
        Ok(Err(error)) => error.kind() != ErrorKind::ConnectionRefused,
        Err(_) => true,
    }
}

/// Ends when this node answers a connection from here.
pub async fn answers(config: &Config, address: &str) {
    loop {
        let chance = rand::rng().random_range(1.0..2.0);
        tokio::time::sleep(TRY.mul_f64(chance)).await;
        let asked =
            tokio::time::timeout(ANSWER, is_healthy(NodeRoute::to(config, address).channel));
        if asked.await.unwrap_or(false) {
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
    // Addresses were checked where they came from; one that makes no sense after all is never reached.
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.unwrap_or_else(|_| Endpoint::from_static("http://0.0.0.0:0"));
    let endpoint = endpoint
        .connect_timeout(CONNECT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_secs(2))
        .keep_alive_timeout(Duration::from_secs(3))
        .keep_alive_while_idle(true);
    match config
        .certificates
        .as_ref()
        .map(|c| c.pinned_connector(tls::Name::AnyNode))
    {
        Some(Ok((connector, shown))) => {
            (endpoint.connect_with_connector_lazy(connector), Some(shown))
        }
        // A cluster's name was checked when its certificates were read.
        Some(Err(error)) => {
            tracing::error!(%error, "nodes cannot be reached");
            (
                Endpoint::from_static("http://0.0.0.0:0").connect_lazy(),
                None,
            )
        }
        None => (endpoint.connect_lazy(), None),
    }
}
