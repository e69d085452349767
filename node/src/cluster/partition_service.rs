//! Serves this node's replicas to nodes that have none.

use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use partition::client::{run_command, wire};
use partition::{Partition, chain};
use proto::cluster::partition_service_server::PartitionService;
use proto::cluster::{PartitionReply, PartitionRequest};
use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::Door;
use crate::ledger::Replica;
use crate::local::Node;

/// Bytes of data in one message.
const CHUNK: usize = 256 << 10;

/// The longest wait for the caller's desired state, and for a quorum to confirm the leader. After it a reply is stale.
const CONFIRM: Duration = Duration::from_secs(1);

/// The same for a leader that has had no quorum lately, so that it does not slow every read down.
const CONFIRM_WITHOUT_LEASE: Duration = Duration::from_millis(400);

type Parts = BoxStream<'static, Result<PartitionReply, Status>>;

/// The replica to use, and the header that says how current it is.
async fn prepare(
    node: &Node,
    request: &PartitionRequest,
) -> Result<(Arc<Partition>, PartitionReply), Status> {
    let client = node.client(request.partition as usize);
    let replica = client
        .local()
        .filter(|replica| request.allow_stale || replica.storage().leads());
    let replica = replica
        .ok_or_else(|| Status::failed_precondition(format!("{} is not led here", client.name())))?;
    let group = replica.storage().group().clone();
    let confirmed = async {
        let mut changes = node.control.changes();
        while node.control.read().epoch().0 < request.epoch {
            changes.changed().await.ok()?;
        }
        group.linearize().await.ok()
    };
    let patience = if replica.has_lease() {
        CONFIRM
    } else {
        CONFIRM_WITHOUT_LEASE
    };
    let applied = match replica.storage().leads() && !replica.lacks_quorum() {
        true => tokio::time::timeout(patience, confirmed)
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

fn data(data: Bytes) -> PartitionReply {
    PartitionReply {
        data,
        ..PartitionReply::default()
    }
}

/// The header at once, and the task's result in pieces when it is there.
fn respond(
    header: PartitionReply,
    task: tokio::task::JoinHandle<Result<Vec<u8>, Status>>,
) -> Response<Parts> {
    let pieces = async move {
        let pieces: Vec<_> = match task
            .await
            .unwrap_or_else(|error| Err(Status::internal(error.to_string())))
        {
            Ok(body) => {
                let body = Bytes::from(body);
                body.chunks(CHUNK)
                    .map(|piece| Ok(data(body.slice_ref(piece))))
                    .collect()
            }
            Err(status) => vec![Err(status)],
        };
        futures::stream::iter(pieces)
    };
    Response::new(
        futures::stream::iter([Ok(header)])
            .chain(futures::stream::once(pieces).flatten())
            .boxed(),
    )
}

#[tonic::async_trait]
impl PartitionService for Door {
    type QueryStream = Parts;
    type ChangeStream = Parts;
    type ExportStream = Parts;

    async fn query(&self, request: Request<PartitionRequest>) -> Result<Response<Parts>, Status> {
        let (node, request) = (self.admit(&request)?, request.into_inner());
        let handler = wire::handler(&request.query).ok_or_else(|| {
            Status::invalid_argument(format!(
                "{} does not know the query `{}`: upgrade it",
                node.id(),
                request.query
            ))
        })?;
        let (replica, header) = prepare(&node, &request).await?;
        let control_leader = node.control_ledger.group().leadership().borrow().leader;
        if control_leader.map(|leader| leader.0)
            == request.caller.as_ref().map(|caller| caller.from)
        {
            node.routes.set_queried();
        }
        let run = move || {
            if replica.program().epoch.0 < request.epoch {
                replica.take_program();
            }
            (handler.run)(&replica, &request.body)
        };
        Ok(respond(header, tokio::task::spawn_blocking(run)))
    }

    async fn change(&self, request: Request<PartitionRequest>) -> Result<Response<Parts>, Status> {
        let (node, request) = (self.admit(&request)?, request.into_inner());
        let (replica, header) = prepare(&node, &request).await?;
        // A task, so that a broken connection does not stop a command halfway.
        let run = async move { run_command(&replica, &request.body).await };
        Ok(respond(header, tokio::spawn(run)))
    }

    async fn export(&self, request: Request<PartitionRequest>) -> Result<Response<Parts>, Status> {
        let (node, request) = (self.admit(&request)?, request.into_inner());
        let (replica, header) = prepare(&node, &request).await?;
        if header.stale {
            return Err(Status::failed_precondition("its leader is not confirmed"));
        }
        let (send, receive) = mpsc::channel(4);
        tokio::task::spawn_blocking(move || {
            let mut sink = BufWriter::with_capacity(CHUNK, Pieces(send.clone()));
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

struct Pieces(Sender<Result<PartitionReply, Status>>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let piece = &bytes[..bytes.len().min(CHUNK)];
        let sent = self
            .0
            .blocking_send(Ok(data(Bytes::copy_from_slice(piece))));
        sent.map(|()| piece.len())
            .map_err(|_| std::io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
