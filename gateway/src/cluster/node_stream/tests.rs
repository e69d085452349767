//! Lines to nodes that are slow, that show certificates, or that have left.

use futures::{FutureExt, TryStreamExt};
use proto::edge::edge_server::{Edge, EdgeServer};
use proto::edge::{Downward, Notice, Notices, Routes};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};

use super::*;
use crate::Link;
use crate::cluster::NOTICES;
use crate::cluster::tests::{cluster, config};

struct Nodes {
    closes: mpsc::Receiver<Closed>,
    _asks: mpsc::Receiver<Ask>,
    _others: mpsc::Receiver<upward::What>,
}

/// A line that stands, with room for one end of a connection, and its other end.
fn standing(node: u64) -> (Arc<NodeStream>, Up, Nodes) {
    let ((asks, asked), (others, other)) = (mpsc::channel(1), mpsc::channel(1));
    let (closes, closed) = mpsc::channel(1);
    let up = Up {
        stream: mpsc::channel(1).0.downgrade(),
        asks,
        others,
        closes,
    };
    let state = State {
        node,
        up: Some(up.clone()),
        ..State::default()
    };
    let node_stream = NodeStream {
        address: format!("127.0.0.1:{node}"),
        node_route: ArcSwap::from_pointee(NodeRoute::to(&config(), "127.0.0.1:1")),
        state: Mutex::new(state),
        next: AtomicU64::new(1),
        heard_ms: AtomicU64::new(0),
        breaks: AtomicU64::new(0),
        stop: CancellationToken::new(),
    };
    let nodes = Nodes {
        closes: closed,
        _asks: asked,
        _others: other,
    };
    (Arc::new(node_stream), up, nodes)
}

#[tokio::test]
async fn a_node_that_takes_no_ends_of_connections_keeps_none_of_the_others_waiting() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let (stuck, _, mut slow) = standing(1);
    let (well, _, mut quick) = standing(2);
    let (without_replica, _, mut untold) = standing(3);
    stuck.close(Closed::default()).await;
    let node_streams = [("a", stuck), ("b", well), ("c", without_replica)];
    let node_streams = node_streams.map(|(address, node_stream)| (address.to_owned(), node_stream));
    cluster.node_streams().extend(node_streams);
    cluster.take_routes(&Routes {
        groups: vec![proto::edge::Route {
            group: 1,
            term: 1,
            members: vec![1, 2],
            ..Default::default()
        }],
        ..Routes::default()
    });
    let uid = proto::uid::Uid::from_wire(&[7; 16]).unwrap();
    let mut telling = Box::pin(cluster.closed(uid, 3, true));
    assert!(telling.as_mut().now_or_never().is_none(), "one is full");
    let told = quick.closes.try_recv().unwrap();
    assert_eq!((told.connection, told.clean), (3, true));
    slow.closes.try_recv().unwrap();
    telling.await;
    assert_eq!(slow.closes.try_recv().unwrap(), told);
    assert!(untold.closes.try_recv().is_err());
}

#[tokio::test]
async fn a_line_of_a_gateway_that_is_behind_with_notices_is_made_anew_and_does_not_wait() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let (node_stream, up, _node) = standing(1);
    let tell = || {
        let notices = vec![Notice::default()];
        node_stream.take(&cluster, downward::What::Notices(Notices { notices }), &up)
    };
    for _ in 0..NOTICES {
        tell().unwrap();
    }
    assert!(tell().unwrap_err().contains("fell behind"));
}

/// Says where everything is, once, and notes from which connection it was asked.
struct Node(mpsc::UnboundedSender<std::net::SocketAddr>);

#[tonic::async_trait]
impl Edge for Node {
    type ConverseStream = ReceiverStream<Result<Downward, Status>>;

    async fn converse(
        &self,
        asked: Request<Streaming<Upward>>,
    ) -> Result<Response<Self::ConverseStream>, Status> {
        self.0.send(asked.remote_addr().unwrap()).unwrap();
        let (down, stream) = mpsc::channel(2);
        let routes = Routes {
            node: 1,
            cluster_id: vec![1; 16].into(),
            ..Routes::default()
        };
        let what = Some(downward::What::Routes(routes));
        down.send(Ok(Downward { what })).await.unwrap();
        tokio::spawn(async move { down.closed().await });
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

#[tokio::test]
async fn a_node_is_heard_under_the_number_of_its_certificate_and_not_once_it_has_left() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let dir = tempfile::tempdir().unwrap();
    let authority = tls::Authority::new("prod", RENEW).unwrap();
    let shows = |name: tls::Name| {
        let dir = tempfile::tempdir_in(&dir).unwrap().keep();
        let (certificate, key) = authority
            .issue(name, RENEW)
            .unwrap()
            .write(&dir, name)
            .unwrap();
        let (own, authority) = (tls::Files { certificate, key }, dir.join("ca.pem"));
        tls::Mutual::load("prod", tls::MutualFiles { own, authority }).unwrap()
    };
    let mut config = config();
    config.certificates = Some(Arc::new(shows(tls::Name::Gateway)));
    // It says that it is node 1.
    let ends_with = async |certificate: u64| {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let incoming = TcpListenerStream::new(listener).map_ok(move |stream| (stream, address));
        let (asks, _asked) = mpsc::unbounded_channel();
        let served = tonic::transport::Server::builder()
            .add_service(EdgeServer::new(Node(asks)))
            .serve_with_incoming(shows(tls::Name::Node(certificate)).accept(incoming));
        tokio::spawn(served);
        let node_route = NodeRoute::to(&config, &address.to_string());
        standing(1)
            .0
            .hold(&cluster, node_route, Duration::from_secs(2))
            .await
    };
    assert_eq!(ends_with(1).await, RENEWED);
    assert_eq!(
        ends_with(2).await,
        "the peer certificate was not issued for node 1"
    );
    cluster.take_routes(&Routes {
        cluster_id: vec![1; 16].into(),
        gone: vec![1],
        ..Routes::default()
    });
    assert!(ends_with(1).await.starts_with("node 1 was removed"));
}

#[tokio::test]
async fn a_line_that_is_made_anew_after_a_while_shows_its_certificate_on_a_new_connection() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let (mut node_stream, _, _node) = standing(1);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    Arc::get_mut(&mut node_stream).unwrap().address = address;
    node_stream.fall_silent();
    let (asks, mut asked) = mpsc::unbounded_channel();
    let served = tonic::transport::Server::builder()
        .add_service(EdgeServer::new(Node(asks)))
        .serve_with_incoming(TcpListenerStream::new(listener));
    tokio::spawn(served);
    let mut connections = std::collections::BTreeSet::new();
    for _ in 0..2 {
        let node_route = NodeRoute::to(&cluster.config, &node_stream.address);
        let why = node_stream
            .hold(&cluster, node_route, Duration::from_millis(300))
            .await;
        assert_eq!(why, RENEWED);
        assert!(node_stream.reaches(1), "it stood until then");
        connections.insert(asked.recv().await.unwrap());
        node_stream.fall_silent();
    }
    assert_eq!(connections.len(), 2);
}
