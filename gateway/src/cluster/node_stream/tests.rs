//! Streams to nodes that are slow, present certificates, or have left.

use futures::{FutureExt, TryStreamExt};
use proto::edge::edge_server::{Edge, EdgeServer};
use proto::edge::{Downward, Notice, Notices, Routes, downward};
use tokio::net::TcpListener;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};

use super::*;
use crate::Link;
use crate::cluster::tests::{cluster, config};
use crate::cluster::{Connection, Disconnect, NOTICES};

const VALIDITY: std::time::Duration = std::time::Duration::from_secs(3600);

async fn serve_once(stream: &NodeStream, cluster: &Cluster, route: NodeRoute) -> Disconnect {
    let mut connection = Connection::default();
    connection.connect(cluster.uptime(), false, 0.0);
    stream
        .serve(cluster, &route, &mut connection)
        .await
        .unwrap_err()
}

struct Nodes {
    closes: mpsc::Receiver<Closed>,
    _asks: mpsc::Receiver<Ask>,
    _others: mpsc::Receiver<upward::What>,
}

/// An established stream whose queues hold one message each, and their receivers.
fn established(node: u64) -> (Arc<NodeStream>, Queues, Nodes) {
    let ((asks, asked), (others, other)) = (mpsc::channel(1), mpsc::channel(1));
    let (closes, closed) = mpsc::channel(1);
    let up = Queues {
        stream: mpsc::channel(1).0.downgrade(),
        reports: asks,
        others,
        closes,
    };
    let state = State {
        node,
        queues: Some(up.clone()),
        ..State::default()
    };
    let stream = NodeStream {
        address: format!("127.0.0.1:{node}"),
        route: ArcSwap::from_pointee(NodeRoute::direct(&config(), "127.0.0.1:1")),
        state: Mutex::new(state),
        next: AtomicU64::new(1),
        last_seen_ms: AtomicU64::new(0),
        breaks: AtomicU64::new(0),
        stop: CancellationToken::new(),
    };
    let nodes = Nodes {
        closes: closed,
        _asks: asked,
        _others: other,
    };
    (Arc::new(stream), up, nodes)
}

#[tokio::test]
async fn a_full_queue_of_disconnects_delays_no_other_node() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let (stuck, _, mut slow) = established(1);
    let (well, _, mut quick) = established(2);
    let (without_replica, _, mut untold) = established(3);
    stuck.close(Closed::default()).await;
    let streams = [("a", stuck), ("b", well), ("c", without_replica)];
    let streams = streams.map(|(address, stream)| (address.to_owned(), stream));
    cluster.streams.lock().extend(streams);
    cluster.update_routes(&Routes {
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
async fn a_gateway_that_is_behind_on_notices_reconnects() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let (stream, up, _node) = established(1);
    let tell = || {
        let notices = vec![Notice::default()];
        stream.handle(&cluster, downward::What::Notices(Notices { notices }), &up)
    };
    for _ in 0..NOTICES {
        tell().unwrap();
    }
    assert!(matches!(tell(), Err(Disconnect::NoticeBacklog)));
}

/// Sends its routes once and closes the stream. It reports the address of each caller.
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
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

#[tokio::test]
async fn a_node_needs_the_certificate_of_its_id_and_is_refused_once_it_has_left() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let dir = tempfile::tempdir().unwrap();
    let authority = tls::Authority::new("prod", VALIDITY).unwrap();
    let shows = |name: tls::Name| {
        let dir = tempfile::tempdir_in(&dir).unwrap().keep();
        let (certificate, key) = authority
            .issue(name, VALIDITY)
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
        let route = NodeRoute::direct(&config, &address.to_string());
        serve_once(&established(1).0, &cluster, route).await
    };
    assert!(matches!(ends_with(1).await, Disconnect::Closed));
    assert!(matches!(
        ends_with(2).await,
        Disconnect::WrongCertificate(1)
    ));
    cluster.update_routes(&Routes {
        cluster_id: vec![1; 16].into(),
        gone: vec![1],
        ..Routes::default()
    });
    assert!(matches!(ends_with(1).await, Disconnect::NodeRemoved(1)));
}

#[tokio::test]
async fn each_stream_has_a_new_connection_so_that_certificates_are_checked_again() {
    let stop = CancellationToken::new();
    let _ends = stop.clone().drop_guard();
    let cluster = cluster(&stop);
    let (mut stream, _, _node) = established(1);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    Arc::get_mut(&mut stream).unwrap().address = address;
    stream.reset();
    let (asks, mut asked) = mpsc::unbounded_channel();
    let served = tonic::transport::Server::builder()
        .add_service(EdgeServer::new(Node(asks)))
        .serve_with_incoming(TcpListenerStream::new(listener));
    tokio::spawn(served);
    let mut connections = std::collections::BTreeSet::new();
    for _ in 0..2 {
        let route = NodeRoute::direct(&cluster.config, &stream.address);
        let why = serve_once(&stream, &cluster, route).await;
        assert!(matches!(why, Disconnect::Closed), "{why}");
        assert_eq!(stream.node(), Some(1));
        connections.insert(asked.recv().await.unwrap());
        stream.reset();
    }
    assert_eq!(connections.len(), 2);
}
