//! What other nodes ask of this one.
//!
//! It is open before the groups run, so that nodes that start together find each other.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use partition::control::Documents;
use partition::{Count, Partition, chain};
use proto::cluster::partition_service_server::PartitionServiceServer;
use proto::cluster::peer_server::{Peer, PeerServer};
use proto::cluster::{
    ArrivedReply, ArrivedRequest, Caller, ChangeReply, ChangeRequest, DescribeRequest, DigestReply,
    DigestRequest, Held, HelloReply, HelloRequest, HoldRoomsRequest, NodeDescription,
    OpenRoomsReply, OpenRoomsRequest, PartitionRequest, ProposeReply, ProposeRequest,
    PushSummariesReply, PushSummariesRequest, RaftAnswer, RaftMessage, RaiseFloorReply,
    RaiseFloorRequest, ReadIndexReply, ReadIndexRequest, RegisterReply, RegisterRequest,
    SnapshotPart,
};
use proto::cluster_id::{self, ClusterId, Foreign};
use proto::protocol::{self, Spoken};
use raft::{GroupId, NodeId, ReceiveError, Store};
use tonic::{Request, Response, Status, Streaming};

use super::arrivals::{self, Arrivals};
use super::members;
use crate::local::Node;
use crate::peers::{Cluster, LogOnce, MESSAGE_BYTES_MAX, quotas};

/// A program that another node has stored arrives here within this, or the caller asks again.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(2);

/// Answers other nodes.
#[derive(Clone)]
pub struct PeerService {
    cluster: Arc<Cluster>,
    fresh: bool,
    node: Arc<OnceLock<Arc<Node>>>,
    arrivals: Arc<Arrivals>,
    refused: Arc<LogOnce>,
}

impl PeerService {
    /// Shut until the node runs. Snapshots are received into this store. `fresh`: the node's data directory was empty when
    /// the process began, so that there is nothing that it could remember of others.
    pub fn new(cluster: Arc<Cluster>, store: Store, fresh: bool) -> Self {
        PeerService {
            cluster,
            fresh,
            node: Arc::default(),
            arrivals: Arc::new(Arrivals::new(store)),
            refused: Arc::default(),
        }
    }

    /// The node runs.
    pub fn open(&self, node: Arc<Node>) {
        // Twice is once: there is one node in a process.
        let _ = self.node.set(node);
    }

    /// The node, once it runs.
    pub fn node(&self) -> Option<&Arc<Node>> {
        self.node.get()
    }

    /// This node among others.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Nothing but gateways may speak as one, and nodes `by` which they do: those have seen the gateway's certificate.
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
        self.cluster.accepts_identity(peer, tls::Name::Node(by.0))
            && !self.node.get().is_some_and(is_gone)
    }

    /// As a gRPC service.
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
    pub(crate) fn admit(&self, request: &Request<PartitionRequest>) -> Result<Arc<Node>, Status> {
        self.running(&Shown::of(request), request.get_ref().caller.as_ref())
            .cloned()
    }

    fn check(&self, from: &Shown, caller: Option<&Caller>) -> Result<NodeId, Status> {
        let own = &self.cluster.config;
        let caller = caller
            .ok_or_else(|| Status::invalid_argument("the request does not identify its caller"))?;
        if caller.cluster != own.name {
            return Err(Status::permission_denied(format!(
                "this is {} of cluster `{}`, not of `{}`: check the addresses and --cluster of both nodes",
                own.node, own.name, caller.cluster
            )));
        }
        understood(caller, own.node)?;
        if let Err(foreign) = self.is_ours(caller) {
            return Err(self.refuse(caller.from, foreign.to_string()));
        }
        if caller.to != 0 && caller.to != own.node.0 {
            return Err(Status::permission_denied(format!(
                "this is {}, not n{}: the address now belongs to a different node",
                own.node, caller.to
            )));
        }
        if !self
            .cluster
            .accepts_identity(&from.0, tls::Name::Node(caller.from))
        {
            let said = format!(
                "the client certificate does not belong to node {}: issue one with `muster certs issue --node {}`",
                caller.from, caller.from
            );
            return Err(self.refuse(caller.from, said));
        }
        if !caller.cluster_id.is_empty() && caller.to == own.node.0 {
            self.cluster.was_contacted.store(true, Ordering::Relaxed);
        }
        Ok(NodeId(caller.from))
    }

    /// A restored cluster may have the name of the one that it was made of.
    fn is_ours(&self, caller: &Caller) -> Result<(), Foreign> {
        let theirs = ClusterId::of(&caller.cluster_id, caller.incarnation);
        let (who, here) = (NodeId(caller.from), self.cluster.config.node);
        cluster_id::check(who, theirs, here, self.cluster.id())
    }

    fn running(&self, from: &Shown, caller: Option<&Caller>) -> Result<&Arc<Node>, Status> {
        let id = self.check(from, caller)?;
        let node = self.node.get().ok_or_else(|| self.starts())?;
        let disk = caller.map_or(&[][..], |caller| &caller.from_disk[..]);
        self.takes_part(&node.control.read(), id, disk)?;
        Ok(node)
    }

    /// A certificate is good for longer than what was agreed with who shows it.
    fn takes_part(&self, documents: &Documents, id: NodeId, disk: &[u8]) -> Result<(), Status> {
        let Some(known) = documents.nodes.get(&id.0) else {
            return Ok(());
        };
        members::heard(&known.value, disk).map_err(|why| self.refuse(id.0, why))
    }

    /// A person should know, on either end.
    fn refuse(&self, node: u64, why: String) -> Status {
        if self.refused.is_new(node, &why) {
            tracing::warn!(refused = why, "a node is refused");
        }
        Status::permission_denied(why)
    }

    fn starts(&self) -> Status {
        Status::unavailable(format!("{} starts", self.cluster.config.node))
    }

    /// The disk on which this node remembers another one's number; none: it does not. A node that starts with what it had
    /// before cannot say that yet: a founder that has lost its disk would take silence for leave to vote again.
    fn remembered(&self, id: NodeId) -> Result<Option<Vec<u8>>, Status> {
        match self.node.get() {
            Some(node) => {
                let documents = node.control.read();
                let known = documents.nodes.get(&id.0);
                Ok(known.map(|known| known.value.disk.clone()))
            }
            None if self.fresh => Ok(None),
            None => Err(self.starts()),
        }
    }

    fn led(
        &self,
        from: &Shown,
        caller: Option<&Caller>,
        group: u32,
    ) -> Result<Arc<Partition>, Status> {
        let node = self.running(from, caller)?;
        let partition = node.of_group(GroupId(group));
        let partition = partition.filter(|partition| partition.leads());
        partition.ok_or_else(|| not_led(group))
    }
}

/// What the other end of a connection has shown.
struct Shown(tls::Peer);

impl Shown {
    fn of<T>(request: &Request<T>) -> Shown {
        let shown = request.peer_certs();
        Shown(tls::Peer::of(shown.as_deref().map(Vec::as_slice)))
    }
}

/// Does the caller speak as this node does?
fn understood(caller: &Caller, own: NodeId) -> Result<(), Status> {
    let who = match caller.from {
        0 => "the node that wants to join".to_owned(),
        node => NodeId(node).to_string(),
    };
    let spoken = Spoken::of(caller.protocol, caller.protocol_highest);
    protocol::check(&who, spoken, &own.to_string())
        .map_err(|refused| Status::permission_denied(refused.to_string()))
}

fn no_group() -> Status {
    Status::not_found("no such group on this node")
}

fn not_led(group: u32) -> Status {
    Status::failed_precondition(format!("this node is not the leader of group {group}"))
}

#[tonic::async_trait]
impl Peer for PeerService {
    async fn hello(&self, request: Request<HelloRequest>) -> Result<Response<HelloReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let caller = self.check(&from, request.caller.as_ref())?;
        let known = self.remembered(caller)?;
        Ok(Response::new(HelloReply {
            node: self.cluster.config.node.0,
            disk: self.cluster.config.disk.to_vec().into(),
            caller_disk: known.unwrap_or_default().into(),
        }))
    }

    async fn register(
        &self,
        request: Request<RegisterRequest>,
    ) -> Result<Response<RegisterReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = match request.caller.as_ref() {
            // Who has no number yet shows the certificate of the one it will have: nobody knows which.
            Some(caller) if caller.from == 0 && caller.cluster == self.cluster.config.name => {
                understood(caller, self.cluster.config.node)?;
                if !self.cluster.accepts_identity(&from.0, tls::Name::AnyNode) {
                    return Err(Status::permission_denied(
                        "the client certificate does not belong to a node",
                    ));
                }
                self.node
                    .get()
                    .ok_or_else(|| Status::unavailable("the node is still starting"))?
            }
            // Of a disk that is another one, or a node that was removed, it is told what to do by who keeps the numbers.
            caller => {
                self.check(&from, caller)?;
                self.node.get().ok_or_else(|| self.starts())?
            }
        };
        let shows = |id| self.cluster.accepts_identity(&from.0, tls::Name::Node(id));
        let certified = from.0.node_id(&self.cluster.config.name);
        let registered = members::register(node, request, certified, shows).await;
        registered.map(Response::new)
    }

    async fn change(
        &self,
        request: Request<ChangeRequest>,
    ) -> Result<Response<ChangeReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = node.group(GroupId(request.group)).ok_or_else(no_group)?;
        let change = request
            .change
            .ok_or_else(|| Status::invalid_argument("no change"))?;
        group
            .change(change)
            .await
            .map_err(Status::failed_precondition)?;
        Ok(Response::new(ChangeReply {}))
    }

    async fn describe(
        &self,
        request: Request<DescribeRequest>,
    ) -> Result<Response<NodeDescription>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        Ok(Response::new(node.describe()))
    }

    async fn raft(&self, request: Request<RaftMessage>) -> Result<Response<RaftAnswer>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = node.group_or_start(GroupId(request.group));
        let group = group.ok_or_else(no_group)?;
        let answer = group.receive(request.message).await.map_err(refused)?;
        Ok(Response::new(RaftAnswer { message: answer }))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<SnapshotPart>>,
    ) -> Result<Response<RaftAnswer>, Status> {
        let (from, mut parts) = (Shown::of(&request), request.into_inner());
        let mut first = arrivals::next(&mut parts).await?.unwrap_or_default();
        let announced = first.announced.take();
        let announced =
            announced.ok_or_else(|| Status::invalid_argument("the snapshot was not announced"))?;
        let node = self.running(&from, announced.caller.as_ref())?;
        let id = GroupId(announced.group);
        let group = node.group(id).ok_or_else(no_group)?;
        let arrivals = self.arrivals.clone();
        // A task of its own: when the connection breaks, who waits here is dropped, and what has arrived is kept all the same.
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

    async fn arrived(
        &self,
        request: Request<ArrivedRequest>,
    ) -> Result<Response<ArrivedReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = GroupId(request.group);
        node.group(group).ok_or_else(no_group)?;
        let name = request.snapshot;
        let name = name.ok_or_else(|| Status::invalid_argument("no snapshot is named"))?;
        let bytes = self.arrivals.arrived(group, &name).await;
        Ok(Response::new(ArrivedReply { bytes }))
    }

    async fn propose(
        &self,
        request: Request<ProposeRequest>,
    ) -> Result<Response<ProposeReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let caller = request.caller.as_ref();
        let node = self.running(&from, caller)?;
        let group = node.group(GroupId(request.group)).ok_or_else(no_group)?;
        appliable(caller, &request.entry)?;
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

    async fn read_index(
        &self,
        request: Request<ReadIndexRequest>,
    ) -> Result<Response<ReadIndexReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = GroupId(request.group);
        // Who asks counts back from when it did so: an age that includes the read would count that time twice.
        let looked_ms = node.of_group(group).map_or(0, |p| p.evidence_age_ms());
        let read = node.group(group).ok_or_else(no_group)?.linearize().await;
        let index = read.map_err(|error| match error {
            raft::ReadError::NotLeader { .. } => not_led(request.group),
            error => Status::unavailable(chain(&error)),
        })?;
        Ok(Response::new(ReadIndexReply { index, looked_ms }))
    }

    async fn digest(
        &self,
        request: Request<DigestRequest>,
    ) -> Result<Response<DigestReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        let group = node.group(GroupId(request.group)).ok_or_else(no_group)?;
        let digest = group.digest_at(request.index).await;
        let digest = digest.map_err(|fatal| Status::internal(fatal.to_string()))?;
        let hash = digest.map(|hash| hash.to_vec().into());
        Ok(Response::new(DigestReply {
            hash: hash.unwrap_or_default(),
        }))
    }

    async fn raise_floor(
        &self,
        request: Request<RaiseFloorRequest>,
    ) -> Result<Response<RaiseFloorReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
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
        if tokio::time::timeout(SNAPSHOT_WAIT, arrived).await.is_err() {
            return Err(Status::unavailable(
                "this node has not received the desired state yet",
            ));
        }
        let raised = partition.raise_fencing_epoch(request.epoch).await;
        raised.map_err(|error| Status::unavailable(chain(&error)))?;
        Ok(Response::new(RaiseFloorReply {}))
    }

    async fn hold_rooms(
        &self,
        request: Request<HoldRoomsRequest>,
    ) -> Result<Response<Held>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let partition = self.led(&from, request.caller.as_ref(), request.group)?;
        let count = Count(request.count);
        let counted = tokio::task::spawn_blocking(move || partition.suspend_quotas(count)).await;
        let counted = counted.map_err(|error| Status::internal(error.to_string()))?;
        let counted = counted.map_err(|older| Status::aborted(older.to_string()))?;
        Ok(Response::new(quotas::to_wire(&counted)))
    }

    async fn open_rooms(
        &self,
        request: Request<OpenRoomsRequest>,
    ) -> Result<Response<OpenRoomsReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let partition = self.led(&from, request.caller.as_ref(), request.group)?;
        partition.grant_quotas(request.count, &quotas::lanes(request.quotas));
        Ok(Response::new(OpenRoomsReply {}))
    }

    async fn push_summaries(
        &self,
        request: Request<PushSummariesRequest>,
    ) -> Result<Response<PushSummariesReply>, Status> {
        let (from, request) = (Shown::of(&request), request.into_inner());
        let node = self.running(&from, request.caller.as_ref())?;
        node.receive_summaries(request.summaries);
        Ok(Response::new(PushSummariesReply {}))
    }
}

/// Bytes that replicas could not apply would end all of them, so they do not get into a log.
fn appliable(caller: Option<&Caller>, entry: &[u8]) -> Result<(), Status> {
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

    /// The door of node 1 of the cluster `prod`, which was restored once.
    fn door(dir: &std::path::Path, fresh: bool) -> PeerService {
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
    async fn a_node_that_starts_with_its_data_does_not_say_that_it_remembers_nobody() {
        let hello = async |fresh| {
            let dir = tempfile::tempdir().unwrap();
            let caller = Caller {
                cluster: "prod".to_owned(),
                from: 2,
                to: 1,
                ..Caller::default()
            };
            let caller = Some(caller);
            let asked = Request::new(HelloRequest { caller });
            door(dir.path(), fresh).hello(asked).await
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
        let door = door(dir.path(), false);
        let nobody = Shown(tls::Peer::of(None));
        let calls = |id: Vec<u8>, incarnation| {
            let caller = Caller {
                cluster: "prod".to_owned(),
                from: 2,
                to: 1,
                cluster_id: id.into(),
                incarnation,
                ..Caller::default()
            };
            door.check(&nobody, Some(&caller))
        };
        assert_eq!(calls(vec![0xbb; 16], 1).unwrap(), NodeId(2));
        assert_eq!(calls(vec![], 0).unwrap(), NodeId(2));
        let refused = calls(vec![0xaa; 16], 0).unwrap_err();
        assert_eq!(refused.code(), tonic::Code::PermissionDenied);
        let said = refused.message();
        assert!(
            said.starts_with("n2 is of cluster aaaaaaaaaaaa (incarnation 0)"),
            "{said}"
        );
        assert!(
            said.contains("n1 of cluster bbbbbbbbbbbb (incarnation 1)"),
            "{said}"
        );
        assert!(said.contains("--join"), "{said}");
        // What it says of itself is what it was told by its documents.
        let own = door.cluster.caller(NodeId(2)).unwrap();
        assert_eq!(
            (own.cluster_id.to_vec(), own.incarnation),
            (vec![0xbb; 16], 1)
        );
    }

    #[tokio::test]
    async fn a_node_of_another_cluster_and_one_that_means_another_node_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let door = door(dir.path(), false);
        let calls = |cluster: &str, to| {
            let caller = Caller {
                cluster: cluster.to_owned(),
                from: 2,
                to,
                ..Caller::default()
            };
            let refused = door.check(&Shown(tls::Peer::of(None)), Some(&caller));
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
    async fn a_node_that_has_left_and_one_with_another_disk_are_refused_and_one_nobody_knows_is_not()
     {
        let dir = tempfile::tempdir().unwrap();
        let door = door(dir.path(), false);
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
        let asks = |id, disk: &[u8]| door.takes_part(&control.read(), NodeId(id), disk);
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
        assert!(appliable(None, &entry(1)).is_ok());
        for bad in [entry(3), vec![], vec![0xff]] {
            let refused = appliable(None, &bad).unwrap_err();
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
        for protocol in [0, 1] {
            assert!(understood(&speaks(2, protocol), NodeId(1)).is_ok());
        }
        let ranges = Caller {
            protocol_highest: 2,
            ..speaks(2, 1)
        };
        assert!(understood(&ranges, NodeId(1)).is_ok());
        let refused = understood(&speaks(2, 7), NodeId(1)).unwrap_err();
        assert_eq!(refused.code(), tonic::Code::PermissionDenied);
        let said = refused.message();
        assert!(said.starts_with("n2 speaks version 7") && said.contains("n1 version 1"));
        let joins = understood(&speaks(0, 7), NodeId(1)).unwrap_err();
        assert!(joins.message().starts_with("the node that wants to join"));
    }
}
