//! The gRPC service that other nodes call.
//!
//! It listens before the Raft groups start, so that nodes that start together find each other.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use membership::{Peers, RegistryError, handover, registry, succession};
use partition::clock::CLOCK;
use partition::control::Documents;
use partition::{Count, Partition, chain};
use proto::cluster::partition_service_server::PartitionServiceServer;
use proto::cluster::peer_server::{Peer, PeerServer};
use proto::cluster::{
    ArrivedReply, ArrivedRequest, Caller, ChangeReply, ChangeRequest, DescribeRequest, DigestReply,
    DigestRequest, Held, HelloReply, HelloRequest, HoldRoomsRequest, NodeDescription,
    OpenRoomsReply, OpenRoomsRequest, ProposeReply, ProposeRequest, PushSummariesReply,
    PushSummariesRequest, RaftAnswer, RaftMessage, RaiseFloorReply, RaiseFloorRequest,
    ReadIndexReply, ReadIndexRequest, RegisterReply, RegisterRequest, RegisteredNode, SnapshotPart,
};
use proto::cluster_id::{self, ClusterId, Foreign};
use proto::protocol::{self, Incompatible, Spoken};
use raft::{GroupId, NodeId, ReceiveError, Store};
use tonic::{Request, Response, Status, Streaming};

use super::arrivals::{self, Arrivals};
use crate::local::Node;
use crate::peers::{Cluster, MESSAGE_BYTES_MAX, quotas};

/// How long a fence waits for the caller's desired state to be replicated here.
const EPOCH_TIMEOUT: Duration = Duration::from_secs(2);

type Reply<T> = Result<Response<T>, Status>;

#[derive(Clone)]
pub struct PeerService {
    cluster: Arc<Cluster>,
    fresh: bool,
    node: Arc<OnceLock<Arc<Node>>>,
    arrivals: Arc<Arrivals>,
}

impl PeerService {
    /// Serves only `Hello` until [`PeerService::open`]. `fresh`: the data directory was empty when the process started.
    pub fn new(cluster: Arc<Cluster>, store: Store, fresh: bool) -> Self {
        PeerService {
            cluster,
            fresh,
            node: Arc::default(),
            arrivals: Arc::new(Arrivals::new(store)),
        }
    }

    /// Starts serving every call.
    pub fn open(&self, node: Arc<Node>) {
        // A process has one node, so a second call changes nothing.
        let _ = self.node.set(node);
    }

    /// The node, once it runs.
    pub fn node(&self) -> Option<&Arc<Node>> {
        self.node.get()
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Whether the peer is a gateway, or the node `by` that relays for one and has checked its certificate.
    pub fn admits_gateway(&self, peer: &tls::Peer, by: Option<NodeId>) -> bool {
        let Some(by) = by else {
            return self.cluster.accepts_identity(peer, tls::Name::Gateway);
        };
        let is_gone = |node: &Arc<Node>| {
            let documents = node.control.read();
            documents
                .nodes
                .get(&by.0)
                .is_some_and(|known| known.value.gone)
        };
        self.is_node(peer, by) && !self.node.get().is_some_and(is_gone)
    }

    /// Whether the peer's certificate proves that it is this node. Always true without TLS.
    fn is_node(&self, peer: &tls::Peer, id: NodeId) -> bool {
        let certified = peer.node_id(&self.cluster.config.name).map(NodeId);
        match (certified, self.node.get()) {
            (Some(certified), _) if certified == id => true,
            (Some(certified), Some(node)) if id.descends_from(certified) => {
                succession::may_act_as(&node.control.read(), certified, id)
            }
            _ => self.cluster.accepts_identity(peer, tls::Name::Node(id.0)),
        }
    }

    pub fn service(&self) -> PeerServer<PeerService> {
        PeerServer::new(self.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// The service through which other nodes read and change this node's partitions.
    pub fn partition_service(&self) -> PartitionServiceServer<PeerService> {
        PartitionServiceServer::new(self.clone())
            .max_decoding_message_size(partition::client::REQUEST_BYTES_MAX)
    }

    /// The running node, if the caller is another node of this cluster.
    pub(crate) fn admit<T>(
        &self,
        request: &Request<T>,
        caller: impl FnOnce(&T) -> Option<&Caller>,
    ) -> Result<Arc<Node>, Status> {
        self.running(&certificate(request), caller(request.get_ref()))
            .cloned()
    }

    fn check(&self, from: &tls::Peer, caller: Option<&Caller>) -> Result<NodeId, Status> {
        let own = &self.cluster.config;
        let caller = caller
            .ok_or_else(|| Status::invalid_argument("the request does not identify its caller"))?;
        if caller.cluster != own.name {
            return Err(Status::permission_denied(format!(
                "this is {} of cluster `{}`, not of `{}`: check the addresses and --cluster of both nodes",
                own.node, own.name, caller.cluster
            )));
        }
        check_protocol(caller, own.node)
            .map_err(|why| self.cluster.refuse(caller.from, why.to_string()))?;
        if let Err(foreign) = self.is_ours(caller) {
            return Err(self.cluster.refuse(caller.from, foreign.to_string()));
        }
        if caller.to != 0 && caller.to != own.node.0 {
            return Err(Status::permission_denied(format!(
                "this is {}, not n{}: the address now belongs to a different node",
                own.node, caller.to
            )));
        }
        if !self.is_node(from, NodeId(caller.from)) {
            let message = format!(
                "the client certificate does not belong to node {}: issue one with `muster certs issue --node {}`",
                caller.from, caller.from
            );
            return Err(self.cluster.refuse(caller.from, message));
        }
        if !caller.cluster_id.is_empty() && caller.to == own.node.0 {
            self.cluster.was_contacted.store(true, Ordering::Relaxed);
        }
        if !caller.to_disk.is_empty() && caller.to_disk[..] != own.disk {
            let message = RegistryError::DiskReplaced(own.node).to_string();
            return Err(self.cluster.refuse(caller.from, message));
        }
        Ok(NodeId(caller.from))
    }

    /// A restored cluster may have the name of the original, so compare their IDs.
    fn is_ours(&self, caller: &Caller) -> Result<(), Foreign> {
        let theirs = ClusterId::of(&caller.cluster_id, caller.incarnation);
        let (who, here) = (NodeId(caller.from), self.cluster.config.node);
        cluster_id::check(who, theirs, here, self.cluster.id())
    }

    fn running(&self, from: &tls::Peer, caller: Option<&Caller>) -> Result<&Arc<Node>, Status> {
        let id = self.check(from, caller)?;
        let node = self.node.get().ok_or_else(|| self.still_starting())?;
        let disk = caller.map_or(&[][..], |caller| &caller.from_disk[..]);
        self.check_member(&node.control.read(), id, disk)?;
        Ok(node)
    }

    /// A certificate can outlive its node's membership.
    fn check_member(&self, documents: &Documents, id: NodeId, disk: &[u8]) -> Result<(), Status> {
        registry::admit(documents, id, disk)
            .map_err(|why| self.cluster.refuse(id.0, why.to_string()))
    }

    fn still_starting(&self) -> Status {
        Status::unavailable(format!("{} is starting", self.cluster.config.node))
    }

    /// The disk registered under a node ID. A node that is still loading its data must not respond with `None`, or an
    /// initial member that has lost its disk would bootstrap again.
    fn registered_disk(&self, id: NodeId) -> Result<Option<Vec<u8>>, Status> {
        match self.node.get() {
            Some(node) => {
                let documents = node.control.read();
                let known = documents.nodes.get(&id.0);
                Ok(known.map(|known| known.value.disk.clone()))
            }
            None if self.fresh => Ok(None),
            None => Err(self.still_starting()),
        }
    }

    fn led(
        &self,
        from: &tls::Peer,
        caller: Option<&Caller>,
        group: u32,
    ) -> Result<Arc<Partition>, Status> {
        let node = self.running(from, caller)?;
        let partition = node.of_group(GroupId(group));
        let partition = partition.filter(|partition| partition.leads());
        partition.ok_or_else(|| not_led(group))
    }
}

/// The identity in the caller's certificate.
pub(crate) fn certificate<T>(request: &Request<T>) -> tls::Peer {
    tls::Peer::of(request.peer_certs().as_deref().map(Vec::as_slice))
}

fn check_protocol(caller: &Caller, own: NodeId) -> Result<(), Incompatible> {
    let who = match caller.from {
        0 => "the node that wants to join".to_owned(),
        node => NodeId(node).to_string(),
    };
    let spoken = Spoken::of(caller.protocol, caller.protocol_highest);
    protocol::check(&who, spoken, &own.to_string())
}

fn no_group() -> Status {
    Status::not_found("no such group on this node")
}

fn not_led(group: u32) -> Status {
    Status::failed_precondition(format!("this node is not the leader of group {group}"))
}

#[tonic::async_trait]
impl Peer for PeerService {
    async fn hello(&self, request: Request<HelloRequest>) -> Reply<HelloReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        // A sole initial member that has lost its disk knows no other address, and the check refuses calls to its old disk.
        let is_member =
            |it: &Caller| !it.cluster_id.is_empty() && it.cluster == self.cluster.config.name;
        if self.node.get().is_none()
            && request.caller.as_ref().is_some_and(is_member)
            && self.cluster.accepts_identity(&from, tls::Name::AnyNode)
        {
            *self.cluster.contacted_from.lock() = Some(request.address);
        }

        let caller = self.check(&from, request.caller.as_ref())?;
        let known = self.registered_disk(caller)?;
        let node = self.node.get();
        Ok(Response::new(HelloReply {
            node: self.cluster.config.node.0,
            disk: self.cluster.config.disk.to_vec().into(),
            caller_disk: known.unwrap_or_default().into(),
            unreached: node.map(|it| it.contacts.unreached()).unwrap_or_default(),
            clock: node.map(|_| CLOCK.reading()),
        }))
    }

    async fn register(&self, request: Request<RegisterRequest>) -> Reply<RegisterReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let is_certified = |name| self.cluster.accepts_identity(&from, name);
        match request.caller.as_ref() {
            // A new node has no ID yet. The registry checks its certificate against the ID that it assigns.
            Some(caller) if caller.from == 0 && caller.cluster == self.cluster.config.name => {
                check_protocol(caller, self.cluster.config.node)
                    .map_err(|why| Status::permission_denied(why.to_string()))?;
                if !is_certified(tls::Name::AnyNode) {
                    let why = "the client certificate does not belong to a node";
                    return Err(Status::permission_denied(why));
                }
            }
            caller => _ = self.check(&from, caller)?,
        }
        let node = self.node.get().ok_or_else(|| self.still_starting())?;
        let certified = from.node_id(&self.cluster.config.name).map(NodeId);
        let is_certified = |id: NodeId| is_certified(tls::Name::Node(id.0));
        let id = registry::register(&**node, &request, certified, is_certified).await?;
        let entry = |(NodeId(node), address)| RegisteredNode { node, address };
        let nodes = node.addresses().into_iter().map(entry).collect();
        Ok(Response::new(RegisterReply { node: id.0, nodes }))
    }

    async fn change(&self, request: Request<ChangeRequest>) -> Reply<ChangeReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let change = request
            .change
            .ok_or(Status::invalid_argument("no change"))?;
        handover::change_as_leader(&**node, GroupId(request.group), change).await?;
        Ok(Response::new(ChangeReply {}))
    }

    async fn describe(&self, request: Request<DescribeRequest>) -> Reply<NodeDescription> {
        let (from, request) = (certificate(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        Ok(Response::new(node.status()))
    }

    async fn raft(&self, request: Request<RaftMessage>) -> Reply<RaftAnswer> {
        let (from, request) = (certificate(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = node.group_or_start(GroupId(request.group));
        let group = group.ok_or_else(no_group)?;
        let answer = group.receive(request.message).await.map_err(refused)?;
        Ok(Response::new(RaftAnswer { message: answer }))
    }

    async fn snapshot(&self, request: Request<Streaming<SnapshotPart>>) -> Reply<RaftAnswer> {
        let (from, mut parts) = (certificate(&request), request.into_inner());
        let mut first = arrivals::next(&mut parts).await?.unwrap_or_default();
        let announced = first.announced.take();
        let announced =
            announced.ok_or_else(|| Status::invalid_argument("the snapshot was not announced"))?;
        let node = self.running(&from, announced.caller.as_ref())?;
        let id = GroupId(announced.group);
        let group = node.group(id).ok_or_else(no_group)?;
        let arrivals = self.arrivals.clone();
        // A broken connection drops this handler. The task outlives it, and keeps the partial snapshot.
        let work = tokio::spawn(async move {
            let received = arrivals.receive(id, first, parts).await?;
            tracing::info!(
                group = id.0,
                bytes = received.bytes(),
                "received a snapshot"
            );
            let answer = group.receive_snapshot(announced.message, received).await;
            answer.map_err(refused)
        });
        let message = work
            .await
            .map_err(|error| Status::internal(error.to_string()))??;
        Ok(Response::new(RaftAnswer { message }))
    }

    async fn arrived(&self, request: Request<ArrivedRequest>) -> Reply<ArrivedReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = GroupId(request.group);
        node.group(group).ok_or_else(no_group)?;
        let name = request.snapshot;
        let name = name.ok_or_else(|| Status::invalid_argument("no snapshot is named"))?;
        let bytes = self.arrivals.arrived(group, &name).await;
        Ok(Response::new(ArrivedReply { bytes }))
    }

    async fn propose(&self, request: Request<ProposeRequest>) -> Reply<ProposeReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let caller = request.caller.as_ref();
        let node = self.running(&from, caller)?;
        let group = node.group(GroupId(request.group)).ok_or_else(no_group)?;
        check_entry(caller, &request.entry)?;
        let (answer, applied) = match group.propose(request.entry).await {
            Ok(answered) => answered,
            Err(raft::ProposeError::NotLeader { .. }) => return Err(not_led(request.group)),
            Err(error) => return Err(Status::unknown(chain(&error))),
        };
        Ok(Response::new(ProposeReply {
            answer: answer.into(),
            applied,
        }))
    }

    async fn read_index(&self, request: Request<ReadIndexRequest>) -> Reply<ReadIndexReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = GroupId(request.group);
        // The caller adds the duration of the call to this age, so it must not include the read.
        let looked_ms = node.of_group(group).map_or(0, |p| p.evidence_age_ms());
        let read = node.group(group).ok_or_else(no_group)?.linearize().await;
        let index = read.map_err(|error| match error {
            raft::ReadError::NotLeader { .. } => not_led(request.group),
            error => Status::unavailable(chain(&error)),
        })?;
        Ok(Response::new(ReadIndexReply { index, looked_ms }))
    }

    async fn digest(&self, request: Request<DigestRequest>) -> Reply<DigestReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = node.group(GroupId(request.group)).ok_or_else(no_group)?;
        let digest = group.digest_at(request.index).await;
        let digest = digest.map_err(|fatal| Status::internal(fatal.to_string()))?;
        let hash = digest.map(|hash| hash.to_vec().into());
        Ok(Response::new(DigestReply {
            hash: hash.unwrap_or_default(),
        }))
    }

    async fn raise_floor(&self, request: Request<RaiseFloorRequest>) -> Reply<RaiseFloorReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let caller = request.caller.as_ref();
        let partition = self.led(&from, caller, request.group)?;
        let node = self.running(&from, caller)?;
        let mut changes = node.control.changes();
        let arrived = async {
            while node.control.read().epoch().0 < request.epoch {
                if changes.changed().await.is_err() {
                    break;
                }
            }
        };
        if tokio::time::timeout(EPOCH_TIMEOUT, arrived).await.is_err() {
            return Err(Status::unavailable(
                "this node has not received the desired state yet",
            ));
        }
        let raised = partition.raise_fencing_epoch(request.epoch).await;
        raised.map_err(|error| Status::unavailable(chain(&error)))?;
        Ok(Response::new(RaiseFloorReply {}))
    }

    async fn hold_rooms(&self, request: Request<HoldRoomsRequest>) -> Reply<Held> {
        let (from, request) = (certificate(&request), request.into_inner());
        let partition = self.led(&from, request.caller.as_ref(), request.group)?;
        let count = Count(request.count);
        let counted = tokio::task::spawn_blocking(move || partition.suspend_quotas(count)).await;
        let counted = counted.map_err(|error| Status::internal(error.to_string()))?;
        let counted = counted.map_err(|older| Status::aborted(older.to_string()))?;
        Ok(Response::new(quotas::to_wire(&counted)))
    }

    async fn open_rooms(&self, request: Request<OpenRoomsRequest>) -> Reply<OpenRoomsReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let partition = self.led(&from, request.caller.as_ref(), request.group)?;
        partition.grant_quotas(request.count, &quotas::lanes(request.quotas));
        Ok(Response::new(OpenRoomsReply {}))
    }

    async fn push_summaries(
        &self,
        request: Request<PushSummariesRequest>,
    ) -> Reply<PushSummariesReply> {
        let (from, request) = (certificate(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        node.receive_summaries(request.summaries);
        Ok(Response::new(PushSummariesReply {}))
    }
}

/// An entry that cannot be applied would stop every replica, so it must not enter the log.
fn check_entry(caller: Option<&Caller>, entry: &[u8]) -> Result<(), Status> {
    let Err(why) = crate::ledger::read(entry) else {
        return Ok(());
    };
    let from = NodeId(caller.map_or(0, |caller| caller.from));
    let why = chain(&why);
    tracing::error!(%from, why, "rejected an invalid entry that another node proposed");
    Err(Status::invalid_argument(format!("not proposed: {why}")))
}

fn refused(error: ReceiveError) -> Status {
    match error {
        ReceiveError::Malformed(_) => Status::invalid_argument(error.to_string()),
        ReceiveError::Snapshot(_) => Status::data_loss(error.to_string()),
        ReceiveError::OtherNode { .. } => Status::permission_denied(error.to_string()),
        ReceiveError::Fatal(_) => Status::internal(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use partition::control::{Control, IDENTITY_KEY};
    use partition::ledger::{Mirror, table};
    use prost::Message;
    use raft::StoreConfig;

    use super::*;
    use crate::peers::Config;

    /// The service of node 1 of the cluster `prod`, which was restored once.
    fn service(dir: &std::path::Path, fresh: bool) -> PeerService {
        let config = Config {
            name: "prod".to_owned(),
            node: NodeId(1),
            address: "127.0.0.1:1".to_owned(),
            founders: BTreeMap::new(),
            disk: [1; 16],
            compare_every: Duration::ZERO,
            resume_above: u64::MAX,
            requires_tokens: false,
            placement: Default::default(),
        };
        let cluster = Cluster::new(config, &BTreeMap::new(), None);
        let control = Control::default();
        let mut mirror = control.mirror();
        let identity = proto::store::Identity {
            id: vec![0xbb; 16],
            incarnation: 1,
            ..Default::default()
        };
        let key = IDENTITY_KEY.as_bytes();
        mirror.put(table::IDENTITY, key, 1, &identity.encode_to_vec());
        mirror.publish();
        cluster.learn(&control.read());
        let store = Store::open(dir, StoreConfig::default()).unwrap();
        PeerService::new(Arc::new(cluster), store, fresh)
    }

    #[tokio::test]
    async fn a_node_that_starts_with_its_data_does_not_say_that_it_knows_no_node() {
        let hello = async |fresh| {
            let dir = tempfile::tempdir().unwrap();
            let caller = Caller {
                cluster: "prod".to_owned(),
                from: 2,
                to: 1,
                protocol: protocol::HIGHEST,
                ..Caller::default()
            };
            let caller = Some(caller);
            let asked = Request::new(HelloRequest {
                caller,
                ..Default::default()
            });
            service(dir.path(), fresh).hello(asked).await
        };
        let refused = hello(false).await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::Unavailable);
        // Else founders would wait for each other for ever.
        let told = hello(true).await.unwrap().into_inner();
        assert!(told.caller_disk.is_empty());
    }

    #[tokio::test]
    async fn a_node_of_the_cluster_that_was_restored_is_refused_and_one_that_has_just_joined_is_not()
     {
        let dir = tempfile::tempdir().unwrap();
        let service = service(dir.path(), false);
        let anonymous = tls::Peer::of(None);
        let calls = |id: Vec<u8>, incarnation| {
            let caller = Caller {
                cluster: "prod".to_owned(),
                from: 2,
                to: 1,
                protocol: protocol::HIGHEST,
                cluster_id: id.into(),
                incarnation,
                ..Caller::default()
            };
            service.check(&anonymous, Some(&caller))
        };
        assert_eq!(calls(vec![0xbb; 16], 1).unwrap(), NodeId(2));
        assert_eq!(calls(vec![], 0).unwrap(), NodeId(2));
        let refused = calls(vec![0xaa; 16], 0).unwrap_err();
        assert_eq!(refused.code(), tonic::Code::PermissionDenied);
        let message = refused.message();
        assert!(
            message.starts_with("n2 is of cluster aaaaaaaaaaaa (incarnation 0)"),
            "{message}"
        );
        assert!(
            message.contains("n1 of cluster bbbbbbbbbbbb (incarnation 1)"),
            "{message}"
        );
        assert!(message.contains("--join"), "{message}");
        // Its own cluster ID comes from the control documents.
        let own = service.cluster.caller(NodeId(2)).unwrap();
        assert_eq!(
            (own.cluster_id.to_vec(), own.incarnation),
            (vec![0xbb; 16], 1)
        );
    }

    #[tokio::test]
    async fn a_node_of_another_cluster_and_one_that_means_another_node_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let service = service(dir.path(), false);
        let calls = |cluster: &str, to| {
            let caller = Caller {
                cluster: cluster.to_owned(),
                from: 2,
                to,
                protocol: protocol::HIGHEST,
                ..Caller::default()
            };
            let refused = service.check(&tls::Peer::of(None), Some(&caller));
            refused.map_err(|status| status.message().to_owned())
        };
        assert_eq!(calls("prod", 1), Ok(NodeId(2)));
        assert_eq!(
            calls("test", 1).unwrap_err(),
            "this is n1 of cluster `prod`, not of `test`: check the addresses and --cluster of both nodes"
        );
        assert_eq!(
            calls("prod", 3).unwrap_err(),
            "this is n1, not n3: the address now belongs to a different node"
        );
    }

    #[tokio::test]
    async fn a_node_does_not_answer_for_a_disk_that_it_has_lost() {
        let dir = tempfile::tempdir().unwrap();
        let service = service(dir.path(), false);
        let is_answered = |to_disk: &[u8]| {
            let caller = Caller {
                from: 2,
                to_disk: to_disk.to_vec().into(),
                ..service.cluster.caller(NodeId(1)).unwrap()
            };
            service.check(&tls::Peer::of(None), Some(&caller)).is_ok()
        };
        assert!(is_answered(&[1; 16]) && is_answered(&[]) && !is_answered(&[9; 16]));
    }

    #[tokio::test]
    async fn a_node_that_has_left_and_one_with_another_disk_are_refused_and_an_unknown_one_is_not()
    {
        let dir = tempfile::tempdir().unwrap();
        let service = service(dir.path(), false);
        let control = Control::default();
        let mut mirror = control.mirror();
        for (id, removed, gone) in [(2u64, false, false), (3, true, false), (4, true, true)] {
            let known = proto::store::ClusterNode {
                id,
                disk: vec![7; 16],
                removed,
                gone,
                ..Default::default()
            };
            mirror.put(table::NODE, &id.to_be_bytes(), 1, &known.encode_to_vec());
        }
        mirror.publish();
        let asks = |id, disk: &[u8]| service.check_member(&control.read(), NodeId(id), disk);
        for heard in [2, 3, 5] {
            assert!(asks(heard, &[7; 16]).is_ok(), "n{heard}");
        }
        for (id, disk) in [(4, [7; 16]), (2, [8; 16])] {
            let refused = asks(id, &disk).unwrap_err();
            assert_eq!(refused.code(), tonic::Code::PermissionDenied);
        }
    }

    #[test]
    fn an_entry_that_would_end_every_replica_is_refused_before_it_is_proposed() {
        let entry = |format| {
            let entry = proto::store::Entry {
                format,
                ..Default::default()
            };
            entry.encode_to_vec()
        };
        assert!(check_entry(None, &entry(1)).is_ok());
        for bad in [entry(3), vec![], vec![0xff]] {
            let refused = check_entry(None, &bad).unwrap_err();
            assert_eq!(refused.code(), tonic::Code::InvalidArgument);
            assert!(
                refused.message().starts_with("not proposed: it "),
                "{refused}"
            );
        }
    }

    #[test]
    fn a_node_of_another_protocol_is_refused_with_what_to_do() {
        let speaks = |from, protocol| Caller {
            from,
            protocol,
            ..Caller::default()
        };
        let previous = Caller {
            protocol_highest: 3,
            ..speaks(2, 2)
        };
        assert!(check_protocol(&previous, NodeId(1)).is_ok());

        for (caller, expected) in [
            (speaks(2, 0), "n2 runs a release before 0.6.0"),
            (speaks(2, 1), "n2 runs a release before 0.6.0"),
            (
                speaks(2, 7),
                "n2 speaks version 7 of the cluster's protocol and n1 versions 3 to 4",
            ),
            (speaks(0, 7), "the node that wants to join"),
        ] {
            let refused = check_protocol(&caller, NodeId(1)).unwrap_err().to_string();
            assert!(refused.starts_with(expected), "{refused}");
        }
    }
}
