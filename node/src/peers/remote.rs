//! Calls from this node to other nodes, mostly to the leaders of Raft groups.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use partition::Count;
use partition::ledger::ReadMark;
use proto::cluster::change_request::Change;
use proto::cluster::peer_client::PeerClient;
use proto::cluster::{
    ChangeRequest, DescribeRequest, DigestRequest, Held, HelloReply, HelloRequest,
    HoldRoomsRequest, NodeDescription, OpenRoomsRequest, PartitionSummary, ProposeRequest,
    PushSummariesRequest, RaiseFloorRequest, ReadIndexRequest,
};
use raft::{GroupId, NodeId, ReadError};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::Cluster;
use super::raft::client;
use crate::ledger::{Leaders, Proposed};

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Exceeds the leader's own timeout for a proposal, so that its response arrives first.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(11);
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Fencing first waits for outstanding permissions to offer a config to expire.
const FENCE_TIMEOUT: Duration = Duration::from_secs(8);
/// Covers waiting for the log index and then hashing the replica's whole state.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(60);
const QUOTA_TIMEOUT: Duration = Duration::from_secs(1);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

impl Cluster {
    fn client(&self, to: NodeId) -> Result<PeerClient<Channel>, Status> {
        let unknown = || Status::unavailable(format!("the address of {to} is not known"));
        self.channels.calls(to).map(client).ok_or_else(unknown)
    }

    /// Calls the address of node `at`, and means node `to` there. `NodeId(0)` means whichever node answers.
    pub async fn hello(&self, at: NodeId, to: NodeId) -> Result<HelloReply, Status> {
        let request = HelloRequest {
            caller: self.caller(to),
            address: self.config.address.clone(),
        };
        within_a_second(self.client(at)?.hello(request)).await
    }

    /// Asks a group's leader to change the group's membership.
    pub async fn change(&self, to: NodeId, group: GroupId, change: Change) -> Result<(), Status> {
        let request = ChangeRequest {
            caller: self.caller(to),
            group: group.0,
            change: Some(change),
        };
        let request = with_timeout(CHANGE_TIMEOUT, request);
        self.client(to)?.change(request).await.map(drop)
    }

    /// Fetches the status of a node and its Raft groups.
    pub async fn describe(&self, to: NodeId) -> Result<NodeDescription, Status> {
        let request = DescribeRequest {
            caller: self.caller(to),
        };
        let described = within_a_second(self.client(to)?.describe(request)).await;
        described.inspect_err(|status| self.log_refusal(to, status))
    }

    /// A hash of a remote replica's state at a log index. `None` if it is already past that index, or does not reach it
    /// in time.
    pub async fn digest(
        &self,
        to: NodeId,
        group: GroupId,
        index: u64,
    ) -> Result<Option<[u8; 32]>, Status> {
        let request = DigestRequest {
            caller: self.caller(to),
            group: group.0,
            index,
        };
        let request = with_timeout(DIGEST_TIMEOUT, request);
        let reply = self.client(to)?.digest(request).await?.into_inner();
        Ok(reply.hash.as_ref().try_into().ok())
    }

    /// Fences a partition: its leader stops offering configs from any desired state older than `epoch`.
    pub async fn raise_fencing_epoch(
        &self,
        to: NodeId,
        group: GroupId,
        epoch: u64,
    ) -> Result<(), Status> {
        let request = RaiseFloorRequest {
            caller: self.caller(to),
            group: group.0,
            epoch,
        };
        let request = with_timeout(FENCE_TIMEOUT, request);
        self.client(to)?.raise_floor(request).await.map(drop)
    }

    /// Asks a partition's leader to count its agents, and to start no more updates until it gets new quotas. Fails with
    /// `Aborted` if a newer count has begun.
    pub async fn suspend_quotas(
        &self,
        to: NodeId,
        group: GroupId,
        count: Count,
    ) -> Result<Held, Status> {
        let request = HoldRoomsRequest {
            caller: self.caller(to),
            group: group.0,
            count: count.0,
        };
        let request = with_timeout(QUOTA_TIMEOUT, request);
        Ok(self.client(to)?.hold_rooms(request).await?.into_inner())
    }

    /// Gives a partition's leader new quotas, which say how many agents it may start to update.
    pub async fn grant_quotas(&self, to: NodeId, request: OpenRoomsRequest) -> Result<(), Status> {
        let request = OpenRoomsRequest {
            caller: self.caller(to),
            ..request
        };
        let request = with_timeout(QUOTA_TIMEOUT, request);
        self.client(to)?.open_rooms(request).await.map(drop)
    }

    pub(crate) async fn push_summaries(
        &self,
        to: NodeId,
        summaries: Vec<PartitionSummary>,
    ) -> Result<(), Status> {
        let request = PushSummariesRequest {
            caller: self.caller(to),
            summaries,
        };
        let request = with_timeout(READ_TIMEOUT, request);
        self.client(to)?.push_summaries(request).await.map(drop)
    }
}

impl Leaders for Cluster {
    fn propose(
        &self,
        leader: NodeId,
        group: GroupId,
        entry: Bytes,
    ) -> BoxFuture<Result<Proposed, raft::ProposeError>> {
        let request = ProposeRequest {
            caller: self.caller(leader),
            group: group.0,
            entry,
        };
        let client = self.client(leader);
        Box::pin(async move {
            let no_leader = raft::ProposeError::NotLeader { leader: None };
            let Ok(mut client) = client else {
                return Err(no_leader);
            };
            match client.propose(with_timeout(PROPOSE_TIMEOUT, request)).await {
                Ok(reply) => {
                    let reply = reply.into_inner();
                    Ok(Proposed {
                        answer: reply.answer.into(),
                        applied: reply.applied,
                    })
                }
                Err(status) if status.code() == Code::FailedPrecondition => Err(no_leader),
                // The outcome is unknown: even over a broken connection, the entry may have arrived.
                Err(status) => {
                    if status.code() == Code::InvalidArgument {
                        tracing::error!(%leader, why = status.message(), "the leader rejected a proposed entry as invalid");
                    }
                    Err(raft::ProposeError::Unknown)
                }
            }
        })
    }

    fn read_index(&self, leader: NodeId, group: GroupId) -> BoxFuture<Result<ReadMark, ReadError>> {
        let request = ReadIndexRequest {
            caller: self.caller(leader),
            group: group.0,
        };
        let client = self.client(leader);
        Box::pin(async move {
            let no_leader = ReadError::NotLeader { leader: None };
            let Ok(mut client) = client else {
                return Err(no_leader);
            };
            match client.read_index(with_timeout(READ_TIMEOUT, request)).await {
                Ok(reply) => {
                    let reply = reply.into_inner();
                    Ok(ReadMark {
                        index: reply.index,
                        looked_ms: reply.looked_ms,
                    })
                }
                Err(status) if status.code() == Code::FailedPrecondition => Err(no_leader),
                Err(_) => Err(ReadError::Timeout),
            }
        })
    }
}

/// A gRPC deadline does not cover connecting, and an operator may be waiting for the cluster's status.
async fn within_a_second<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    let answer = tokio::time::timeout(DESCRIBE_TIMEOUT, call).await;
    Ok(answer
        .map_err(|_| Status::deadline_exceeded("it does not answer"))??
        .into_inner())
}

fn with_timeout<T>(time: Duration, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(time);
    request
}
