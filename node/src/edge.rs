//! What gateways ask of this node: one stream each way, for everything.

mod signs;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use opentelemetry::trace::FutureExt;
use partition::{Error, chain};
use proto::batch::{self, batches};
use proto::cluster_id::{self, ClusterId};
use proto::edge::edge_server::{Edge, EdgeServer};
use proto::edge::{
    Answered, Answers, Ask, BY_NODE_HEADER, Closed, Downward, Hello, Notice, Notices, Presences,
    Refused, Route, Routes, Upward, answered, downward, refused, upward,
};
use proto::protocol::{self, Spoken};
use proto::uid::Uid;
use raft::NodeId;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::cluster::PeerService;
use crate::gateways::{PresenceQueues, Queues, REPORTS};
use crate::local::Node;
use crate::replicas::RegionReplicas;
use crate::store::group_of;
use crate::trace;

/// A gateway that does not say who it is within this is none.
const HELLO: Duration = Duration::from_secs(5);

/// Connections of nodes and gateways to a node are asked to end at this age, and conversations on them end then: whoever
/// does not show a certificate again, because it is none any more, is heard no longer than this. The others make a new
/// connection well before, at a time of their own.
pub const AGE: Duration = Duration::from_secs(90 * 60);

/// By then a connection of this age has been asked to end, and is not used again.
const ASKED: Duration = Duration::from_secs(1);

/// Routes are looked at so often, and sent where they are new, or after [`ROUTES`].
const LOOK: Duration = Duration::from_millis(100);
const ROUTES: Duration = Duration::from_secs(1);

/// Answers that go into one message, and agents whose records are changed together.
const TOGETHER: usize = 512;

/// Messages to a gateway that wait; then the slow gateway is waited for.
pub(crate) const WAITING: usize = 256;

/// A gateway whose stream was not made again within this is gone, and its connections with it.
const GONE: Duration = Duration::from_secs(10);

/// Answers gateways.
#[derive(Clone)]
pub struct EdgeDoor(PeerService);

impl EdgeDoor {
    /// Behind the door that other nodes use.
    pub fn new(door: PeerService) -> Self {
        EdgeDoor(door)
    }

    /// As a gRPC service.
    pub fn service(self) -> EdgeServer<EdgeDoor> {
        EdgeServer::new(self)
            .max_decoding_message_size(batch::BYTES_MAX)
            .max_encoding_message_size(batch::BYTES_MAX)
    }
}

/// The node that has passed a call on, as it says itself.
pub fn passed_on_by(headers: &http::HeaderMap) -> Option<NodeId> {
    let node = headers.get(BY_NODE_HEADER)?.to_str().ok()?;
    node.parse().ok().map(NodeId)
}

#[tonic::async_trait]
impl Edge for EdgeDoor {
    type ConverseStream = ReceiverStream<Result<Downward, Status>>;

    async fn converse(
        &self,
        request: Request<Streaming<Upward>>,
    ) -> Result<Response<Self::ConverseStream>, Status> {
        let node = self
            .0
            .node()
            .ok_or_else(|| Status::unavailable("the node starts"))?;
        let shown = request.peer_certs();
        let peer = tls::Peer::of(shown.as_deref().map(Vec::as_slice));
        let by = passed_on_by(request.metadata().as_ref());
        let address = request.remote_addr().map(|at| at.ip().to_string());
        if !self.0.admits_gateway(&peer, by) {
            return Err(Status::permission_denied(
                "the certificate that was shown is not that of a gateway: issue one with `muster certs issue --gateway`",
            ));
        }
        let cluster = node.cluster.as_ref().map_or("", |c| c.config.name.as_str());
        let mut said = request.into_inner();
        let first = tokio::time::timeout(HELLO, said.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no hello"))??;
        let Some(Upward {
            what: Some(upward::What::Hello(hello)),
        }) = first
        else {
            return Err(Status::invalid_argument("a gateway says hello first"));
        };
        if !hello.cluster.is_empty() && hello.cluster != cluster {
            return Err(Status::permission_denied(format!(
                "this is a node of cluster `{cluster}`, not of `{}`: look at --cluster and --nodes of the gateway",
                hello.cluster
            )));
        }
        let gateway = format!("gateway {}", hello.gateway);
        let spoken = Spoken::of(hello.protocol, hello.protocol_highest);
        if let Err(refused) = protocol::check(&gateway, spoken, &node.id().to_string()) {
            tracing::warn!(%refused, "a gateway is refused");
            return Err(Status::permission_denied(refused.to_string()));
        }
        let theirs = ClusterId::of(&hello.cluster_id, hello.incarnation);
        let ours = node.control.read().cluster_id();
        // A gateway of what this cluster was before it was restored learns of that from the first routes.
        let incarnation = |id: Option<ClusterId>| id.map(ClusterId::incarnation);
        let is_of_the_past = incarnation(theirs) < incarnation(ours);
        if !is_of_the_past
            && let Err(foreign) = cluster_id::check(&gateway, theirs, node.id(), ours)
        {
            tracing::warn!(refused = %foreign, "a gateway is refused");
            return Err(Status::permission_denied(foreign.to_string()));
        }
        tracing::info!(
            gateway = hello.gateway,
            by = by.map(|node| node.0),
            "a gateway has connected"
        );
        let (down, stream) = mpsc::channel(WAITING);
        let (answers, answered) = mpsc::channel(REPORTS);
        let conversation = Conversation {
            node: node.clone(),
            hello,
            address: address.unwrap_or_default(),
            by,
            down,
            answers,
            signs: Arc::default(),
            places: Arc::new(Semaphore::new(REPORTS)),
        };
        tokio::spawn(conversation.run(said, answered));
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

/// With one gateway, as long as its stream stands.
struct Conversation {
    node: Arc<Node>,
    hello: Hello,
    /// Of the other end.
    address: String,
    by: Option<NodeId>,
    down: mpsc::Sender<Result<Downward, Status>>,
    answers: mpsc::Sender<Answered>,
    signs: Arc<PresenceQueues>,
    places: Arc<Semaphore>,
}

impl Conversation {
    async fn run(self, said: Streaming<Upward>, answered: mpsc::Receiver<Answered>) {
        let gateway = self.hello.gateway.clone();
        let queues = Queues {
            address: self.address.clone(),
            by: self.by,
            permits: self.places.clone(),
            answers: self.answers.downgrade(),
            down: self.down.downgrade(),
            region: self.hello.region.clone(),
            signs: Arc::downgrade(&self.signs),
        };
        self.node.gateways.add_stream(&gateway, queues);
        self.node.set_gateway_reachable(&gateway, true);
        let ended = self.node.stopping();
        tokio::select! {
            () = self.listen(said) => {}
            () = self.answer(answered) => {}
            () = self.notices() => {}
            () = self.routes() => {}
            () = self.tokens() => {}
            () = ended.cancelled() => {}
            () = tokio::time::sleep(AGE + ASKED) => {}
            () = self.down.closed() => {}
        }
        tracing::info!(gateway, "the stream of a gateway has ended");
        let node = self.node.clone();
        drop(self);
        node.gateways.remove_closed();
        // Its next stream may begin just now.
        loop {
            let here = node.gateways.has(&gateway);
            node.set_gateway_reachable(&gateway, here);
            if here == node.gateways.has(&gateway) {
                break;
            }
        }
        tokio::time::sleep(GONE).await;
        if !node.gateways.has(&gateway) {
            for partition in node.hosted() {
                partition.gateway_gone(&gateway);
            }
        }
    }

    fn replicas(&self) -> RegionReplicas {
        self.node.region_replicas(&self.hello.region)
    }

    async fn say(&self, what: downward::What) -> Result<(), ()> {
        let message = Downward { what: Some(what) };
        self.down.send(Ok(message)).await.map_err(|_| ())
    }

    // ---- what it asks ----

    /// Waits for nothing but the gateway's next word: what has come behind one that takes long would wait, too.
    async fn listen(&self, mut said: Streaming<Upward>) {
        while let Ok(Some(message)) = said.message().await {
            match message.what {
                Some(upward::What::Asks(asks)) => {
                    for ask in asks.asks {
                        self.ask(ask);
                    }
                }
                Some(upward::What::Presences(presences)) => self.heard(&presences),
                Some(upward::What::Samples(batch)) => {
                    self.node.record_samples(&self.hello.region, batch);
                }
                Some(upward::What::Closed(closed)) => self.closed(&closed),
                Some(upward::What::Denials(denials)) => self.node.audit_refused_tokens(&denials),
                Some(upward::What::Hello(_)) | None => {}
            }
        }
    }

    /// Answered later, or refused at once. The queue of answers is bounded, so that a gateway that takes none piles up
    /// nothing here: a refusal that finds no room is not sent, and the gateway gives up by its own time. It is listened
    /// to all the same, as it may wait for that itself.
    fn ask(&self, ask: Ask) {
        let Ask {
            id,
            report,
            traceparent,
        } = ask;
        let answer = move |result| Answered {
            id,
            result: Some(result),
        };
        let refuse = |kind: refused::Kind, why: String| {
            let kind = kind.into();
            answered::Result::Refused(Refused { kind, why })
        };
        let uid = report.as_ref().map(|r| Uid::from_wire(&r.instance_uid));
        let (Some(report), Some(Ok(uid))) = (report, uid) else {
            let why = "the uid of the agent is not one".to_owned();
            let rejected = answer(refuse(refused::Kind::Rejected, why));
            let _full_or_gone = self.answers.try_send(rejected);
            return;
        };
        if let Err(why) = self.node.admit_report(&report) {
            let _full_or_gone = self
                .answers
                .try_send(answer(refuse(refused::Kind::Rejected, why)));
            return;
        }
        let Ok(place) = self.places.clone().try_acquire_owned() else {
            self.node.gateways.shed.fetch_add(1, Ordering::Relaxed);
            let shed = answer(refuse(refused::Kind::Overloaded, String::new()));
            let _full_or_gone = self.answers.try_send(shed);
            return;
        };
        let Some(partition) = self.replicas().of(uid).cloned() else {
            let elsewhere = answer(refuse(refused::Kind::NotLeader, String::new()));
            let _full_or_gone = self.answers.try_send(elsewhere);
            return;
        };
        let answers = self.answers.clone();
        let parent = trace::parent(&traceparent);
        tokio::spawn(async move {
            let handled = partition.report(report.into()).with_context(parent);
            let result = match handled.await {
                Ok(answer) => answered::Result::Answer(answer),
                Err(error) => {
                    let kind = kind(&error);
                    if kind == refused::Kind::Unknown {
                        tracing::warn!(%uid, error = %chain(&error), "a report was not handled");
                    }
                    refuse(kind, error.to_string())
                }
            };
            // A gateway that has gone asks again elsewhere.
            let _gone = answers.send(answer(result)).await;
            drop(place);
        });
    }

    async fn answer(&self, mut answered: mpsc::Receiver<Answered>) {
        loop {
            let mut answers = Vec::new();
            if answered.recv_many(&mut answers, TOGETHER).await == 0 {
                return;
            }
            for answers in batches(answers) {
                let answers = downward::What::Answers(Answers { answers });
                if self.say(answers).await.is_err() {
                    return;
                }
            }
        }
    }

    fn heard(&self, presences: &Presences) {
        let replicas = self.replicas();
        if presences.turned_away {
            replicas
                .iter()
                .for_each(|partition| partition.record_gateway_overload());
        }
        let agents = presences.agents.iter().filter_map(|presence| {
            Some((
                Uid::from_wire(&presence.instance_uid).ok()?,
                presence.clone(),
            ))
        });
        for (partition, batch) in replicas.split(agents) {
            if presences.introduction {
                partition.record_sessions(&self.hello.gateway, &batch);
            } else {
                let back = partition.record_presence(&self.hello.gateway, &batch);
                self.signs.queue(&self.node, partition, back);
            }
        }
    }

    fn closed(&self, closed: &Closed) {
        if let Ok(uid) = Uid::from_wire(&closed.instance_uid)
            && let Some(partition) = self.replicas().of(uid)
        {
            let sign = partition.closed(uid, closed.connection, closed.clean);
            self.signs.queue(&self.node, partition, sign);
        }
    }

    // ---- what it is told ----

    async fn notices(&self) {
        let mut notices = self.node.notices();
        // What was said while this gateway had no stream it has not heard, and it would answer from its sessions.
        self.node.resend_pending();
        loop {
            match notices.recv().await {
                // They are about agents of another region, and would only load the WAN.
                Ok(_) if self.replicas().iter().next().is_none() => {}
                Ok(batch) => {
                    let notices: Vec<Notice> = batch
                        .iter()
                        .filter(|n| !self.is_no_news(n))
                        .cloned()
                        .collect();
                    if !notices.is_empty()
                        && self
                            .say(downward::What::Notices(Notices { notices }))
                            .await
                            .is_err()
                    {
                        return;
                    }
                }
                // Too slow: what was missed is named anew.
                Err(RecvError::Lagged(missed)) => self.node.has_missed(missed),
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Is it said of this gateway itself, that it holds a session now?
    fn is_no_news(&self, notice: &Notice) -> bool {
        !notice.holder.is_empty() && notice.holder == self.hello.gateway
    }

    async fn routes(&self) {
        let mut ticks = tokio::time::interval(LOOK);
        let (mut last, mut at) = (Routes::default(), tokio::time::Instant::now());
        loop {
            let now = ticks.tick().await;
            let routes = self.node.routes(&self.hello.region);
            if routes == last && now.duration_since(at) < ROUTES {
                continue;
            }
            (last, at) = (routes.clone(), now);
            if self.say(downward::What::Routes(routes)).await.is_err() {
                return;
            }
        }
    }

    async fn tokens(&self) {
        let mut changes = self.node.control.changes();
        let mut last = None;
        loop {
            let tokens = self.node.tokens();
            if last.as_ref() != Some(&tokens) {
                last = Some(tokens.clone());
                if self.say(downward::What::Tokens(tokens)).await.is_err() {
                    return;
                }
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}

fn kind(error: &Error) -> refused::Kind {
    match error {
        Error::Uid(_) | Error::Token { .. } => refused::Kind::Rejected,
        Error::Overloaded { .. } => refused::Kind::Overloaded,
        _ if error.is_leaderless() => refused::Kind::NotLeader,
        _ => refused::Kind::Unknown,
    }
}

impl Node {
    fn set_gateway_reachable(&self, gateway: &str, here: bool) {
        for partition in self.hosted() {
            partition.set_gateway_reachable(gateway, here);
        }
    }

    /// A gateway was too slow for so many batches of notices: everything that is pending is named anew.
    pub fn has_missed(&self, batches: u64) {
        self.gateways.missed.fetch_add(batches, Ordering::Relaxed);
        self.resend_pending();
    }

    /// What this node knows of the control group and of the partitions of a gateway's region.
    pub fn routes(&self, region: &str) -> Routes {
        let is_alone = |status: &raft::GroupStatus| {
            let partition = self.of_group(status.group);
            partition.is_some_and(|partition| partition.lacks_quorum())
        };
        let route = |status: raft::GroupStatus| Route {
            alone: is_alone(&status),
            group: status.group.0,
            leader: status.leadership.leader.map_or(0, |leader| leader.0),
            term: status.leadership.term,
            members: status
                .voters
                .iter()
                .chain(&status.learners)
                .map(|n| n.0)
                .collect(),
        };
        let layout = self.layout();
        let partitions = layout
            .region(region)
            .into_iter()
            .flat_map(|r| r.partitions.clone());
        // Also those that do not run here: the gateway maps slots by their number.
        let groups = std::iter::once(0).chain(partitions.map(|partition| group_of(partition).0));
        let groups = groups.map(|group| match self.group(raft::GroupId(group)) {
            Some(running) => route(running.status()),
            None => Route {
                group,
                ..Route::default()
            },
        });
        let groups = groups.collect();
        let Some(cluster) = &self.cluster else {
            return Routes {
                groups,
                ..Routes::default()
            };
        };
        let place = |(node, address): (NodeId, String)| proto::edge::Place {
            node: node.0,
            address,
        };
        let documents = self.control.read();
        let leaves = |id: &NodeId| documents.nodes.get(&id.0).is_some_and(|n| n.value.removed);
        let mut addresses = cluster.channels.addresses();
        addresses.retain(|id, _| !leaves(id));
        let id = documents.cluster_id();
        let gone = documents.nodes.values().filter(|known| known.value.gone);
        Routes {
            node: cluster.config.node.0,
            cluster: cluster.config.name.clone(),
            nodes: addresses.into_iter().map(place).collect(),
            groups,
            region: region.to_owned(),
            gone: gone.map(|known| known.value.id).collect(),
            cluster_id: id.map(ClusterId::bytes).unwrap_or_default(),
            incarnation: id.map_or(0, ClusterId::incarnation),
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::edge::Report;

    use super::*;

    /// With a gateway that may have no reports under way.
    fn conversation(node: &Arc<Node>) -> (Conversation, mpsc::Receiver<Answered>) {
        let (down, _taken) = mpsc::channel(WAITING);
        let (answers, answered) = mpsc::channel(REPORTS);
        let conversation = Conversation {
            node: node.clone(),
            hello: Hello::default(),
            address: String::new(),
            by: None,
            down,
            answers,
            signs: Arc::default(),
            places: Arc::new(Semaphore::new(0)),
        };
        (conversation, answered)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn nobody_is_lost_for_a_silence_in_which_a_gateway_has_turned_agents_away() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let (conversation, _answered) = conversation(&node);
        let uid = Uid::from_wire(&[7; 16]).unwrap();
        let partition = node.partition(uid);
        // Three intervals of 30 s, of which most of a second is over already.
        tokio::time::sleep(Duration::from_millis(900)).await;
        assert!(partition.is_lost_after(uid, 89_500));
        conversation.heard(&Presences {
            turned_away: true,
            ..Presences::default()
        });
        assert!(!partition.is_lost_after(uid, 89_500));
        drop(conversation);
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_report_too_many_of_one_gateway_is_refused_at_once_and_counted() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let (conversation, mut answered) = conversation(&node);
        conversation.ask(Ask {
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
        assert_eq!((answer.id, refused.kind()), (7, refused::Kind::Overloaded));
        assert_eq!(node.gateways.streams().shed, 1);
        drop(conversation);
        node.stop().await;
    }
}
