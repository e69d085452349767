//! gRPC connections to the other nodes, opened on first use and reopened after a failure.
//!
//! Snapshots and queries each use a separate connection, so that they never delay Raft heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raft::NodeId;
use tonic::transport::{Channel, Endpoint};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// An idle connection is pinged at this interval, and closed if the ping times out.
const PING_INTERVAL: Duration = Duration::from_secs(2);
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// Connections are replaced at this age, plus up to 25% jitter, so that certificates are checked again. Calls in
/// progress finish on the old connection. This is well below the server's own age limit, which could close a connection
/// just as a call starts.
const AGE_MAX: Duration = Duration::from_secs(3600);

pub struct Channels {
    nodes: Mutex<BTreeMap<NodeId, Peer>>,
    /// `None` disables TLS.
    certificates: Option<Arc<tls::Mutual>>,
}

struct Peer {
    address: String,
    calls: Channel,
    snapshots: Channel,
    queries: Channel,
    expires: Instant,
}

impl Channels {
    pub fn new(certificates: Option<Arc<tls::Mutual>>) -> Self {
        Channels {
            nodes: Mutex::default(),
            certificates,
        }
    }

    /// Sets a node's address. An invalid address is logged and ignored.
    pub fn set(&self, node: NodeId, address: &str) {
        let mut nodes = self.nodes.lock();
        if nodes
            .get(&node)
            .is_some_and(|known| known.address == address)
        {
            return;
        }
        let Some(peer) = self.connect(node, address) else {
            tracing::error!(%node, address, "ignoring an invalid node address");
            return;
        };
        nodes.insert(node, peer);
    }

    fn connect(&self, node: NodeId, address: &str) -> Option<Peer> {
        Some(Peer {
            address: address.to_owned(),
            calls: self.channel(node, address)?,
            snapshots: self.channel(node, address)?,
            queries: self.channel(node, address)?,
            expires: Instant::now() + AGE_MAX.mul_f64(rand::random_range(1.0..1.25)),
        })
    }

    /// The connection for Raft messages and other small calls.
    pub fn calls(&self, node: NodeId) -> Option<Channel> {
        self.current(node, |node| node.calls.clone())
    }

    /// The connection for queries, whose replies can be large.
    pub fn queries(&self, node: NodeId) -> Option<Channel> {
        self.current(node, |node| node.queries.clone())
    }

    pub fn snapshots(&self, node: NodeId) -> Option<Channel> {
        self.current(node, |node| node.snapshots.clone())
    }

    /// Opens a dedicated connection for relaying another process's stream, which may be long-lived and must not delay
    /// heartbeats.
    pub fn dedicated(&self, node: NodeId) -> Option<Channel> {
        let address = self.nodes.lock().get(&node)?.address.clone();
        self.channel(node, &address)
    }

    fn current(&self, id: NodeId, take: impl Fn(&Peer) -> Channel) -> Option<Channel> {
        let mut nodes = self.nodes.lock();
        let node = nodes.get_mut(&id)?;
        if Instant::now() >= node.expires
            && let Some(peer) = self.connect(id, &node.address)
        {
            *node = peer;
        }
        Some(take(node))
    }

    pub fn addresses(&self) -> BTreeMap<NodeId, String> {
        let nodes = self.nodes.lock();
        let address = |(id, node): (&NodeId, &Peer)| (*id, node.address.clone());
        nodes.iter().map(address).collect()
    }

    fn channel(&self, node: NodeId, address: &str) -> Option<Channel> {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).ok()?;
        let endpoint = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true);
        match &self.certificates {
            None => Some(endpoint.connect_lazy()),
            Some(certificates) => {
                let connector = certificates.connector(tls::Name::Node(node.0)).ok()?;
                Some(endpoint.connect_with_connector_lazy(connector))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::cluster::DescribeRequest;
    use proto::cluster::peer_client::PeerClient;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn connections_are_reused_until_they_reach_their_maximum_age() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let channels = Channels::new(None);
        channels.set(NodeId(2), &address);
        // The listener never responds. The test only counts connections.
        let call = async || {
            let mut client = PeerClient::new(channels.calls(NodeId(2)).unwrap());
            let called = client.describe(DescribeRequest::default());
            let _unanswered = tokio::time::timeout(Duration::from_millis(300), called).await;
        };
        let connects = || tokio::time::timeout(Duration::from_millis(300), listener.accept());
        call().await;
        let _first = connects().await.unwrap().unwrap();
        call().await;
        assert!(connects().await.is_err(), "the connection is reused");
        channels.nodes.lock().get_mut(&NodeId(2)).unwrap().expires = Instant::now();
        call().await;
        let _second = connects().await.unwrap().unwrap();
        call().await;
        assert!(
            connects().await.is_err(),
            "the new connection is reused too"
        );
    }

    #[tokio::test]
    async fn snapshots_do_not_share_the_connection_of_heartbeats() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let channels = Channels::new(None);
        channels.set(NodeId(2), &address);
        let mut connections = Vec::new();
        for channel in [channels.calls(NodeId(2)), channels.snapshots(NodeId(2))] {
            let mut client = PeerClient::new(channel.unwrap());
            let called = client.describe(DescribeRequest::default());
            let _unanswered = tokio::time::timeout(Duration::from_millis(300), called).await;
            let accepted = tokio::time::timeout(Duration::from_millis(300), listener.accept());
            connections.push(accepted.await.expect("a separate connection").unwrap());
        }
    }
}
