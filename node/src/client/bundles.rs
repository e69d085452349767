//! Sends the calls that are due for one node in one RPC.
//!
//! An RPC costs far more than most queries. A fleet-wide read makes a call for each partition, and many rollouts read at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use proto::cluster::partition_service_client::PartitionServiceClient;
use proto::cluster::{BundleRequest, PartitionReply, PartitionRequest};
use raft::NodeId;
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Status};

use crate::peers::Cluster;

/// A bundle ends once it is this large. A larger call goes alone, so that its upload delays no other.
pub(super) const BYTES_MAX: usize = 256 << 10;
const CALLS_MAX: usize = 1_024;
/// How long a call waits for the other calls of its read.
const LINGER: Duration = Duration::from_millis(1);
/// The least time between two bundles for one node.
const SPACING: Duration = Duration::from_millis(8);

/// The messages of one call's response.
pub(super) type Parts = futures::stream::BoxStream<'static, Result<PartitionReply, Status>>;
/// `None` ends the response.
type Part = Result<Option<PartitionReply>, Status>;
type Waiting = (PartitionRequest, UnboundedSender<Part>);

#[derive(Default)]
pub(crate) struct Bundles(Mutex<BTreeMap<NodeId, Outbox>>);

#[derive(Default)]
struct Outbox {
    calls: Vec<Waiting>,
    sent: Option<Instant>,
}

impl Bundles {
    /// The response as the call would have it alone.
    pub(super) fn call(
        self: &Arc<Self>,
        cluster: &Arc<Cluster>,
        node: NodeId,
        call: PartitionRequest,
    ) -> Parts {
        let (send, receive) = mpsc::unbounded_channel();
        let mut outboxes = self.0.lock();
        let outbox = outboxes.entry(node).or_default();
        if outbox.calls.is_empty() {
            let pause = outbox.sent.map_or(LINGER, |at| {
                SPACING.saturating_sub(at.elapsed()).max(LINGER)
            });
            tokio::spawn(self.clone().flush(cluster.clone(), node, pause));
        }
        outbox.calls.push((call, send));
        let broken =
            futures::stream::once(async { Err(Status::unavailable("the response is incomplete")) });
        let parts = UnboundedReceiverStream::new(receive).chain(broken);
        tokio_stream::StreamExt::map_while(parts, Result::transpose).boxed()
    }

    async fn flush(self: Arc<Self>, cluster: Arc<Cluster>, node: NodeId, pause: Duration) {
        tokio::time::sleep(pause).await;
        let next = Outbox {
            calls: vec![],
            sent: Some(Instant::now()),
        };
        let mut waiting = self
            .0
            .lock()
            .insert(node, next)
            .unwrap_or_default()
            .calls
            .into_iter();
        while waiting.len() > 0 {
            let (calls, callers) = pack(&mut waiting);
            tokio::spawn(send(cluster.clone(), node, calls, callers));
        }
    }
}

/// Takes the calls of one bundle, and leaves out repeated bodies.
fn pack<T>(
    waiting: &mut impl Iterator<Item = (PartitionRequest, T)>,
) -> (Vec<PartitionRequest>, Vec<T>) {
    let (mut calls, mut callers, mut bytes, mut previous) = (vec![], vec![], 0, Bytes::new());
    while bytes < BYTES_MAX
        && calls.len() < CALLS_MAX
        && let Some((mut call, caller)) = waiting.next()
    {
        if std::mem::replace(&mut previous, call.body.clone()) == call.body {
            call.body = Bytes::new();
        }
        bytes += call.body.len();
        calls.push(call);
        callers.push(caller);
    }
    (calls, callers)
}

/// The callers have the timeouts, so the RPC ends when the last of them has given up.
async fn send(
    cluster: Arc<Cluster>,
    node: NodeId,
    calls: Vec<PartitionRequest>,
    callers: Vec<UnboundedSender<Part>>,
) {
    let abandoned = async {
        for caller in &callers {
            caller.closed().await;
        }
        // The end of the stream is normally on its way, and too many resets would close the connection.
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    let outcome = tokio::select! {
        outcome = Box::pin(exchange(&cluster, node, calls, &callers)) => outcome,
        () = abandoned => Ok(()),
    };
    if let Err(status) = outcome {
        for caller in &callers {
            let _gone = caller.send(Err(status.clone()));
        }
    }
}

async fn exchange(
    cluster: &Cluster,
    node: NodeId,
    calls: Vec<PartitionRequest>,
    callers: &[UnboundedSender<Part>],
) -> Result<(), Status> {
    let channel = cluster
        .channels
        .queries(node)
        .ok_or_else(|| Status::unavailable(format!("{node} is not known")))?;
    let request = BundleRequest {
        caller: cluster.caller(node),
        calls,
    };
    let mut replies = PartitionServiceClient::new(channel)
        .bundle(request)
        .await?
        .into_inner();
    while let Some(next) = replies.message().await? {
        let part = match Code::from(next.code) {
            Code::Ok => Ok(next.reply),
            code => Err(Status::new(code, next.message)),
        };
        if let Some(caller) = callers.get(next.call as usize) {
            let _gone = caller.send(part);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_repeats_no_body_and_the_next_one_starts_with_its_own() {
        let call = |bytes| {
            (
                PartitionRequest {
                    body: vec![7; bytes].into(),
                    ..Default::default()
                },
                (),
            )
        };
        let mut waiting = [5, 5, BYTES_MAX, BYTES_MAX, 5].map(call).into_iter();
        for sizes in [&[5, 0, BYTES_MAX][..], &[BYTES_MAX], &[5]] {
            assert_eq!(
                Vec::from_iter(pack(&mut waiting).0.iter().map(|it| it.body.len())),
                sizes
            );
        }
    }
}
