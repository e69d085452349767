//! Serves queries, commands and exports on this node's partition replicas to other nodes.

mod bundle;

use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use partition::client::{run_command, wire};
use partition::{Partition, chain};
use proto::cluster::partition_service_server::PartitionService;
use proto::cluster::{BundleReply, BundleRequest, Caller, PartitionReply, PartitionRequest};
use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::PeerService;
use crate::ledger::Replica;
use crate::local::Node;

const CHUNK_BYTES: usize = 256 << 10;

/// How long a request waits for this node to catch up with the caller's desired state and to confirm its leadership.
/// After that the reply is marked stale.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// A shorter wait for a leader that has had no quorum recently, so that it does not delay every read.
const CONFIRM_TIMEOUT_WITHOUT_LEASE: Duration = Duration::from_millis(400);

type ReplyStream = BoxStream<'static, Result<PartitionReply, Status>>;

/// Finds the replica for a request, and builds the reply header that says whether its data is current.
async fn prepare(
    node: &Node,
    request: &PartitionRequest,
) -> Result<(Arc<Partition>, PartitionReply), Status> {
    let client = node.client(request.partition as usize);
    let replica = client
        .local()
        .filter(|replica| request.allow_stale || replica.storage().leads());
    let replica = replica.ok_or_else(|| {
        Status::failed_precondition(format!("this node is not the leader of {}", client.name()))
    })?;
    let group = replica.storage().group().clone();
    let confirmed = async {
        let mut changes = node.control.changes();
        while node.control.read().epoch().0 < request.epoch {
            changes.changed().await.ok()?;
        }
        group.linearize().await.ok()
    };
    let timeout = if replica.has_lease() {
        CONFIRM_TIMEOUT
    } else {
        CONFIRM_TIMEOUT_WITHOUT_LEASE
    };
    let applied = match replica.storage().leads() && !replica.lacks_quorum() {
        true => tokio::time::timeout(timeout, confirmed)
            .await
            .ok()
            .flatten(),
        false => None,
    };
    let status = group.status();
    let header = PartitionReply {
        stale: applied.is_none(),
        applied: applied.unwrap_or(0),
        members: status
            .voters
            .iter()
            .chain(&status.learners)
            .map(|node| node.0)
            .collect(),
        data: Bytes::new(),
    };
    Ok((replica, header))
}

fn handler(node: &Node, request: &PartitionRequest) -> Result<&'static wire::Handler, Status> {
    wire::handler(&request.query).ok_or_else(|| {
        Status::invalid_argument(format!(
            "{} does not know the query `{}`: upgrade it",
            node.id(),
            request.query
        ))
    })
}

/// Notes whether the control leader reads from this node.
fn note_query(node: &Node, caller: Option<&Caller>) {
    let control_leader = node.control_ledger.group().leadership().borrow().leader;
    if control_leader.map(|leader| leader.0) == caller.map(|caller| caller.from) {
        node.routes.set_queried();
    }
}

fn run_query(
    parsed: &wire::Parsed,
    replica: &Partition,
    request: &PartitionRequest,
) -> Result<Vec<u8>, Status> {
    if replica.snapshot().epoch.0 < request.epoch {
        replica.sync_desired_state();
    }
    parsed(replica)
}

fn pieces(body: Vec<u8>) -> Vec<PartitionReply> {
    let body = Bytes::from(body);
    body.chunks(CHUNK_BYTES)
        .map(|chunk| data(body.slice_ref(chunk)))
        .collect()
}

fn data(data: Bytes) -> PartitionReply {
    PartitionReply {
        data,
        ..PartitionReply::default()
    }
}

/// Streams the header immediately, then the task's result in chunks.
fn respond(
    header: PartitionReply,
    task: tokio::task::JoinHandle<Result<Vec<u8>, Status>>,
) -> Response<ReplyStream> {
    let chunks = async move {
        let chunks: Vec<_> = match task
            .await
            .unwrap_or_else(|error| Err(Status::internal(error.to_string())))
        {
            Ok(body) => pieces(body).into_iter().map(Ok).collect(),
            Err(status) => vec![Err(status)],
        };
        futures::stream::iter(chunks)
    };
    Response::new(
        futures::stream::iter([Ok(header)])
            .chain(futures::stream::once(chunks).flatten())
            .boxed(),
    )
}

#[tonic::async_trait]
impl PartitionService for PeerService {
    type QueryStream = ReplyStream;
    type ChangeStream = ReplyStream;
    type ExportStream = ReplyStream;
    type BundleStream = BoxStream<'static, Result<BundleReply, Status>>;

    async fn bundle(
        &self,
        request: Request<BundleRequest>,
    ) -> Result<Response<Self::BundleStream>, Status> {
        let node = self.admit(&request, |it| it.caller.as_ref())?;
        let request = request.into_inner();
        note_query(&node, request.caller.as_ref());
        Ok(Response::new(
            bundle::serve(&node, request.calls).map(Ok).boxed(),
        ))
    }

    async fn query(
        &self,
        request: Request<PartitionRequest>,
    ) -> Result<Response<ReplyStream>, Status> {
        let node = self.admit(&request, |it| it.caller.as_ref())?;
        let request = request.into_inner();
        let handler = handler(&node, &request)?;
        let (replica, header) = prepare(&node, &request).await?;
        note_query(&node, request.caller.as_ref());
        let run = move || run_query(&(handler.parse)(&request.body)?, &replica, &request);
        Ok(respond(header, tokio::task::spawn_blocking(run)))
    }

    async fn change(
        &self,
        request: Request<PartitionRequest>,
    ) -> Result<Response<ReplyStream>, Status> {
        let node = self.admit(&request, |it| it.caller.as_ref())?;
        let request = request.into_inner();
        let (replica, header) = prepare(&node, &request).await?;
        // Run in a separate task, so that a broken connection does not cancel the command halfway.
        let run = async move { run_command(&replica, &request.body).await };
        Ok(respond(header, tokio::spawn(run)))
    }

    async fn export(
        &self,
        request: Request<PartitionRequest>,
    ) -> Result<Response<ReplyStream>, Status> {
        let node = self.admit(&request, |it| it.caller.as_ref())?;
        let request = request.into_inner();
        let (replica, header) = prepare(&node, &request).await?;
        if header.stale {
            return Err(Status::failed_precondition(
                "the partition's leader cannot reach a quorum",
            ));
        }
        let (send, receive) = mpsc::channel(4);
        tokio::task::spawn_blocking(move || {
            let mut sink = BufWriter::with_capacity(CHUNK_BYTES, ChunkWriter(send.clone()));
            let exported = replica
                .storage()
                .group()
                .export(&mut sink)
                .map_err(std::io::Error::from);
            if let Err(error) = exported.and_then(|()| sink.flush()) {
                let _gone = send.blocking_send(Err(Status::internal(chain(&error))));
            }
        });
        Ok(Response::new(
            futures::stream::iter([Ok(header)])
                .chain(ReceiverStream::new(receive))
                .boxed(),
        ))
    }
}

struct ChunkWriter(Sender<Result<PartitionReply, Status>>);

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(CHUNK_BYTES)];
        let sent = self
            .0
            .blocking_send(Ok(data(Bytes::copy_from_slice(chunk))));
        sent.map(|()| chunk.len())
            .map_err(|_| std::io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
