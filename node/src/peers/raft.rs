//! Carries Raft messages and snapshots between nodes over gRPC.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use proto::cluster::peer_client::PeerClient;
use proto::cluster::{ArrivedRequest, RaftMessage, SnapshotName, SnapshotPart};
use raft::{GroupId, NodeId, PeerError, Peers, SnapshotFile};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{Cluster, MESSAGE_BYTES_MAX};

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

const PART_BYTES: usize = 256 << 10;

/// The most snapshot parts that may be queued for sending.
const WINDOW: usize = 4;

/// A snapshot transfer that makes no progress for this long is abandoned.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for the receiver to say how much of a snapshot it already has.
const RESUME_QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// A snapshot file ends with a checksum of this length.
const DIGEST_BYTES: usize = 32;

/// Limits all snapshot transfers from this node together, leaving bandwidth for replication and agents.
const BYTES_PER_SECOND: u64 = 64 << 20;

/// Spaces out snapshot parts across all of this node's transfers. Idle time does not allow a later burst.
pub(crate) struct RateLimiter(Mutex<Instant>);

impl Default for RateLimiter {
    fn default() -> Self {
        RateLimiter(Mutex::new(Instant::now()))
    }
}

impl RateLimiter {
    /// Reserves the next slot, and returns the time at which that part may be sent.
    fn reserve(&self, now: Instant) -> Instant {
        let mut free = self.0.lock();
        let slot = now.max(*free);
        *free = slot + Duration::from_micros(PART_BYTES as u64 * 1_000_000 / BYTES_PER_SECOND);
        slot
    }
}

pub struct RaftTransport(pub Arc<Cluster>);

impl Peers for RaftTransport {
    fn call(
        &self,
        to: NodeId,
        group: GroupId,
        message: Bytes,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, PeerError>> {
        let message = self.message(to, group, message);
        let channel = self.0.channels.calls(to);
        let cluster = self.0.clone();
        Box::pin(async move {
            let mut client = client(channel.ok_or(PeerError::Unreachable(to))?);
            let mut request = tonic::Request::new(message);
            request.set_timeout(timeout);
            let response = client.raft(request).await;
            let response = response.inspect_err(|status| cluster.log_refusal(to, status));
            Ok(response.map_err(failed(to))?.into_inner().message)
        })
    }

    fn send_snapshot(
        &self,
        to: NodeId,
        group: GroupId,
        message: Bytes,
        snapshot: SnapshotFile,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, PeerError>> {
        let announced = self.message(to, group, message);
        let channel = self.0.channels.snapshots(to);
        let large = snapshot.bytes() > self.0.config.resume_above;
        let cluster = self.0.clone();
        Box::pin(async move {
            let mut client = client(channel.ok_or(PeerError::Unreachable(to))?);
            let mut first = SnapshotPart::default();
            if large {
                let name = name(&snapshot).await.map_err(unreadable(to))?;
                let arrived = arrived(&mut client, &announced, &name).await;
                first.offset = arrived.map_err(failed(to))?;
                first.name = Some(name);
            }
            first.announced = Some(announced);
            let (bytes, from) = (snapshot.bytes(), first.offset);
            tracing::info!(%group, %to, bytes, from, "sending a snapshot");
            let (parts, stream) = mpsc::channel(WINDOW);
            let sending = async {
                if let Err(stalled) = send(&cluster, snapshot, first, parts).await {
                    return stalled;
                }
                // Everything is sent. Give the receiver time to install the snapshot and respond.
                tokio::time::sleep(timeout).await;
                Status::deadline_exceeded(
                    "the node received the whole snapshot but did not confirm installing it",
                )
            };
            let response = tokio::select! {
                response = client.snapshot(ReceiverStream::new(stream)) => response,
                stalled = sending => Err(stalled),
            };
            let response =
                response.inspect_err(|status| cluster.log_rejected_snapshot(group, to, status));
            Ok(response.map_err(failed(to))?.into_inner().message)
        })
    }
}

impl RaftTransport {
    fn message(&self, to: NodeId, group: GroupId, message: Bytes) -> RaftMessage {
        RaftMessage {
            caller: self.0.caller(to),
            group: group.0,
            message,
        }
    }
}

impl Cluster {
    /// Logs a peer's refusal once, because it needs an operator's attention.
    pub(super) fn log_refusal(&self, by: NodeId, status: &Status) {
        let message = status.message();
        if status.code() == Code::PermissionDenied && self.refusals.is_new(by.0, message) {
            tracing::warn!(%by, why = message, "another node refuses this one");
        }
    }

    /// Logs a rejected snapshot once. It is retried forever, so an operator needs the cause, such as a full disk.
    fn log_rejected_snapshot(&self, group: GroupId, by: NodeId, status: &Status) {
        let message = status.message();
        if status.code() != Code::Unavailable && self.refusals.is_new(by.0, message) {
            tracing::warn!(%group, %by, why = message, "another node rejected a snapshot");
        }
    }
}

pub(crate) fn client(channel: Channel) -> PeerClient<Channel> {
    PeerClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

fn failed(to: NodeId) -> impl Fn(Status) -> PeerError {
    move |status| match status.code() {
        Code::Unavailable => PeerError::Unreachable(to),
        Code::DataLoss => PeerError::Damaged {
            node: to,
            reason: status.message().to_owned(),
        },
        _ => PeerError::Network {
            node: to,
            reason: status.message().to_owned(),
        },
    }
}

fn unreadable(to: NodeId) -> impl Fn(std::io::Error) -> PeerError {
    move |error| PeerError::Network {
        node: to,
        reason: format!("the snapshot cannot be read here: {error}"),
    }
}

/// Identifies a snapshot by its length and its trailing checksum.
async fn name(snapshot: &SnapshotFile) -> std::io::Result<SnapshotName> {
    let file = snapshot.clone();
    let reading = tokio::task::spawn_blocking(move || {
        let length = file.bytes();
        let mut digest = vec![0; DIGEST_BYTES];
        let read = file.read_at(&mut digest, length.saturating_sub(DIGEST_BYTES as u64))?;
        digest.truncate(read);
        Ok(SnapshotName {
            length,
            digest: digest.into(),
        })
    });
    reading.await?
}

/// Asks how many bytes of the snapshot the receiver already has.
async fn arrived(
    client: &mut PeerClient<Channel>,
    announced: &RaftMessage,
    name: &SnapshotName,
) -> Result<u64, Status> {
    let mut request = tonic::Request::new(ArrivedRequest {
        caller: announced.caller.clone(),
        group: announced.group,
        snapshot: Some(name.clone()),
    });
    request.set_timeout(RESUME_QUERY_TIMEOUT);
    let reply = client.arrived(request).await?;
    Ok(reply.into_inner().bytes.min(name.length))
}

/// Sends `first`, then the rest of the file from its offset, within the rate limit. Fails if the receiver stops
/// reading, which can happen when its disk hangs while its process lives.
async fn send(
    cluster: &Cluster,
    snapshot: SnapshotFile,
    first: SnapshotPart,
    parts: mpsc::Sender<SnapshotPart>,
) -> Result<(), Status> {
    let mut offset = first.offset;
    let mut part = first;
    loop {
        tokio::time::sleep_until(cluster.limiter.reserve(Instant::now())).await;
        match tokio::time::timeout(STALL_TIMEOUT, parts.send(part)).await {
            Ok(Ok(())) => {}
            // The RPC has ended, and the caller has its result.
            Ok(Err(_)) => return Ok(()),
            Err(_) => {
                return Err(Status::deadline_exceeded(format!(
                    "the node stopped reading the snapshot after {offset} bytes"
                )));
            }
        }
        let file = snapshot.clone();
        let read = tokio::task::spawn_blocking(move || {
            let mut buffer = vec![0; PART_BYTES];
            let read = file.read_at(&mut buffer, offset)?;
            buffer.truncate(read);
            Ok::<_, std::io::Error>(buffer)
        });
        match read.await {
            Ok(Ok(bytes)) if bytes.is_empty() => return Ok(()),
            Ok(Ok(bytes)) => {
                offset += bytes.len() as u64;
                part = SnapshotPart {
                    bytes: bytes.into(),
                    ..SnapshotPart::default()
                };
            }
            // Ending the stream is enough: the receiver rejects a truncated snapshot by its checksum.
            Ok(Err(error)) => {
                tracing::error!(%error, "a snapshot cannot be read");
                return Ok(());
            }
            Err(_) => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfers_share_one_rate_and_do_not_burst_after_a_stall() {
        let (limiter, begin) = (RateLimiter::default(), Instant::now());
        let second = |from: Instant| {
            let mut parts = 0;
            // The limiter is shared, so it does not matter which transfer asks.
            while limiter.reserve(from) < from + Duration::from_secs(1) {
                parts += 1;
            }
            parts * PART_BYTES as u64
        };
        let part = PART_BYTES as u64;
        assert!(second(begin).abs_diff(BYTES_PER_SECOND) <= part);
        let after_a_stall = begin + Duration::from_secs(11);
        assert_eq!(
            limiter.reserve(after_a_stall),
            after_a_stall,
            "the first part after a stall is not delayed"
        );
        assert!(second(after_a_stall).abs_diff(BYTES_PER_SECOND) <= 2 * part);
    }
}
