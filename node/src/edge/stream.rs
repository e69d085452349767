//! Runs one gateway's established stream on this node.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use opentelemetry::trace::FutureExt;
use partition::edge::TokenRefused;
use partition::edge::{GatewayStream, Host, disconnected};
use partition::{LinkChange, Partition};
use proto::edge::{
    Answered, Hello, Load, Notice, Presence, RegionLoad, Report, Routes, Upward, downward, upward,
};
use proto::uid::Uid;
use raft::NodeId;
use tokio::sync::{broadcast, mpsc};
use tokio_stream::StreamExt;
use tonic::Streaming;

use super::AGE;
use crate::gateways::{PresenceQueues, Queues};
use crate::local::Node;
use crate::replicas::RegionReplicas;
use crate::trace;

/// Time for an expired connection to get its GOAWAY, so that the gateway does not reuse it for the next stream.
const GOAWAY_GRACE: Duration = Duration::from_secs(1);

pub struct NodeHost {
    pub node: Arc<Node>,
    pub hello: Hello,
    /// The IP address of the gateway or its relay.
    pub address: String,
    pub relay: Option<NodeId>,
    pub link_changes: Arc<PresenceQueues>,
}

pub async fn run(
    stream: GatewayStream<NodeHost>,
    incoming: Streaming<Upward>,
    answered: mpsc::Receiver<Answered>,
) {
    let host = &stream.host;
    let queues = Queues {
        address: host.address.clone(),
        by: host.relay,
        permits: stream.permits.clone(),
        answers: stream.answers.downgrade(),
        down: stream.down.downgrade(),
        region: host.hello.region.clone(),
        signs: Arc::downgrade(&host.link_changes),
        load: None,
    };
    host.node.gateways.add_stream(host.gateway(), queues);
    let ended = host.node.stopping();
    tokio::select! {
        () = stream.serve(incoming.map_while(Result::ok), answered) => {}
        () = send_tokens(&stream) => {}
        () = ended.cancelled() => {}
        () = tokio::time::sleep(AGE + GOAWAY_GRACE) => {}
    }
    let host = stream.into_host();
    tracing::info!(
        gateway = host.gateway(),
        "the stream of a gateway has ended"
    );
    host.node.gateways.remove_closed();
    disconnected(host).await;
}

async fn send_tokens(stream: &GatewayStream<NodeHost>) {
    let node = &stream.host.node;
    let mut changes = node.control.changes();
    let mut last = None;
    loop {
        let tokens = node.tokens();
        if last.as_ref() != Some(&tokens) {
            last = Some(tokens.clone());
            stream.send(downward::What::Tokens(tokens)).await;
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

impl NodeHost {
    fn region(&self) -> RegionReplicas {
        self.node.region_replicas(&self.hello.region)
    }

    fn compare_load(&self, load: Load) -> RegionLoad {
        let (layout, gateways) = (self.node.layout(), &self.node.gateways);
        let is_peer = |region: &str| layout.region(region) == layout.region(&self.hello.region);
        gateways.compare_load(self.gateway(), load, is_peer)
    }
}

impl Host for NodeHost {
    fn gateway(&self) -> &str {
        &self.hello.gateway
    }

    fn kept_config_bytes(&self) -> u32 {
        self.hello.kept_config_bytes
    }

    fn is_connected(&self) -> bool {
        self.node.gateways.has(self.gateway())
    }

    fn hosted(&self) -> Vec<Arc<Partition>> {
        self.node.hosted()
    }

    fn replicas(&self) -> Vec<Arc<Partition>> {
        self.region().iter().cloned().collect()
    }

    fn replica_of(&self, uid: Uid) -> Option<Arc<Partition>> {
        self.region().of(uid).cloned()
    }

    fn split(&self, agents: Vec<(Uid, Presence)>) -> Vec<(Arc<Partition>, Vec<Presence>)> {
        let region = self.region();
        let batches = region.split(agents).into_iter();
        batches.map(|(it, batch)| (it.clone(), batch)).collect()
    }

    fn routes(&self) -> Routes {
        self.node.routes(&self.hello.region)
    }

    fn notices(&self) -> broadcast::Receiver<Arc<Vec<Notice>>> {
        self.node.notices()
    }

    fn resend_pending(&self, missed: u64) {
        self.node.has_missed(missed);
    }

    fn store(&self, partition: &Arc<Partition>, changes: Vec<(Uid, LinkChange)>) {
        self.link_changes.queue(&self.node, partition, changes);
    }

    fn spawn(&self, traceparent: &str, work: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(work.with_context(trace::parent(traceparent)));
    }

    fn admit(&self, report: &Report) -> Result<(), TokenRefused> {
        self.node.admit_report(report).map_err(TokenRefused)
    }

    fn count_shed(&self) {
        self.node.gateways.shed.fetch_add(1, Ordering::Relaxed);
    }

    fn handle(&self, message: upward::What) -> Option<downward::What> {
        match message {
            upward::What::Load(load) => {
                return Some(downward::What::RegionLoad(self.compare_load(load)));
            }
            upward::What::Samples(batch) => self.node.record_samples(&self.hello.region, batch),
            upward::What::Certificates(report) => self
                .node
                .gateways
                .expiring
                .record(&self.hello.gateway, report.until_ms),
            upward::What::Denials(denials) => self.node.audit_refused_tokens(&denials),
            _ => {}
        }
        None
    }
}

impl Node {
    /// Counts the batches of notices that a slow gateway missed, and announces all pending work again.
    pub fn has_missed(&self, batches: u64) {
        self.gateways.missed.fetch_add(batches, Ordering::Relaxed);
        self.resend_pending();
    }
}

#[cfg(test)]
mod tests {
    use proto::edge::refused::Kind;
    use proto::edge::{Ask, Presences, answered};
    use tokio::sync::Semaphore;

    use super::*;
    use crate::edge::WAITING;
    use crate::gateways::REPORTS;

    /// With a gateway that may have no reports under way.
    fn stream(node: &Arc<Node>) -> (GatewayStream<NodeHost>, mpsc::Receiver<Answered>) {
        let (down, _taken) = mpsc::channel(WAITING);
        let (answers, answered) = mpsc::channel(REPORTS);
        let host = NodeHost {
            node: node.clone(),
            hello: Hello::default(),
            address: String::new(),
            relay: None,
            link_changes: Arc::default(),
        };
        let stream = GatewayStream {
            host,
            down,
            answers,
            permits: Arc::new(Semaphore::new(0)),
        };
        (stream, answered)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_leaders_routes_precede_its_first_notice() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let (mut stream, _answered) = stream(&node);
        let (down, mut sent) = mpsc::channel(WAITING);
        stream.down = down;
        let gateway = async {
            for _ in 0..2 {
                node.notices.send(vec![Notice::default()].into()).unwrap();
            }
            let mut next = async || sent.recv().await.unwrap().unwrap().what.unwrap();
            assert_eq!(next().await, downward::What::Routes(node.routes("")));
            for _ in 0..2 {
                assert!(matches!(next().await, downward::What::Notices(_)));
            }
        };
        tokio::select! {
            biased;
            () = stream.send_notices() => panic!("the notices have ended"),
            () = gateway => {}
        }
        drop(stream);
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn no_agent_is_lost_for_a_time_in_which_a_gateway_shed_load() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let (stream, _answered) = stream(&node);
        let uid = Uid::from_wire(&[7; 16]).unwrap();
        let partition = node.partition(uid);
        // Three intervals of 30 s, of which most of a second is over already.
        tokio::time::sleep(Duration::from_millis(900)).await;
        assert!(partition.is_lost_after(uid, 89_500));
        stream.record_presence(&Presences {
            turned_away: true,
            ..Presences::default()
        });
        assert!(!partition.is_lost_after(uid, 89_500));
        drop(stream);
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_report_too_many_of_one_gateway_is_refused_at_once_and_counted() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let (stream, mut answered) = stream(&node);
        stream.dispatch(Ask {
            id: 7,
            report: Some(Report {
                instance_uid: vec![1; 16].into(),
                ..Report::default()
            }),
            ..Ask::default()
        });
        let answer = answered.recv().await.unwrap();
        let Some(answered::Result::Refused(refused)) = answer.result else {
            panic!("{answer:?}");
        };
        assert_eq!((answer.id, refused.kind()), (7, Kind::Overloaded));
        assert_eq!(node.gateways.streams().shed, 1);
        drop(stream);
        node.stop().await;
    }
}
