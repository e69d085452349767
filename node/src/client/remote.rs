//! Calls to a partition on another node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use partition::client::{Reply, Request, wire};
use proto::cluster::partition_service_client::PartitionServiceClient;
use proto::cluster::{PartitionReply, PartitionRequest};
use tonic::{Code, Status};

use super::bundles::{self, Bundles, Parts};
use super::routes::{Routes, Target};
use crate::peers::Cluster;

/// A node that sends no header within this is unreachable. It covers the server's own waits and a slow link.
const HEADER: Duration = Duration::from_secs(3);

/// The slowest upload that is waited for, in addition.
const BYTES_PER_MS: usize = 1_000;

/// The longest that a reachable node may work on a call. A dead connection is noticed within seconds by its pings.
const WORK: Duration = Duration::from_secs(120);

/// A change waits so long for a leader, as a local proposal does.
const ELECTION: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);

/// Nodes that one query tries.
const TRIES: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Query(&'static str),
    Change,
    Export,
}

pub(super) struct Call {
    pub partition: usize,
    pub method: Method,
    pub body: Bytes,
}

impl From<Request> for Call {
    fn from(request: Request) -> Self {
        Call {
            partition: request.partition,
            method: Method::Query(request.name),
            body: request.body,
        }
    }
}

fn refused(query: &str, status: &Status) {
    tracing::warn!(
        query,
        error = status.message(),
        "a query of a partition on another node failed"
    );
}

/// A response whose header has arrived.
pub(super) struct Opened {
    pub header: PartitionReply,
    parts: Parts,
}

impl Opened {
    async fn of(mut parts: Parts) -> Result<Self, Status> {
        let header = parts
            .next()
            .await
            .ok_or_else(|| Status::unavailable("the response is empty"))??;
        Ok(Opened { header, parts })
    }

    /// The next piece of data. None: that was all.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let part = tokio::time::timeout(WORK, self.parts.next()).await;
        let part = part
            .map_err(|_| Status::out_of_range(format!("no reply within {} s", WORK.as_secs())))?;
        Ok(part.transpose()?.map(|part| part.data))
    }

    pub async fn finish(mut self) -> Result<Reply, Status> {
        let mut data = Vec::new();
        while let Some(part) = self.next().await? {
            wire::check_size(data.len() + part.len())?;
            data.extend_from_slice(&part);
        }
        Ok(Reply {
            stale: self.header.stale,
            data,
        })
    }
}

#[derive(Clone)]
pub(super) struct Remote {
    pub cluster: Arc<Cluster>,
    pub routes: Arc<Routes>,
    pub bundles: Arc<Bundles>,
    pub epoch: u64,
}

impl Remote {
    /// Asks the leader, or else any replica. None: none responded.
    pub async fn query(self, call: Call) -> Option<Reply> {
        let mut silent = 0;
        for _ in 0..TRIES {
            let target = self.routes.find(&self.cluster, call.partition).await?;
            let reply = async { self.open(target, &call).await?.finish().await };
            match (Box::pin(reply).await, call.method) {
                (Ok(reply), _) => return Some(reply),
                // Another replica would say the same.
                (Err(status), Method::Query(name)) if is_about_the_call(&status) => {
                    refused(name, &status);
                    return None;
                }
                (Err(status), _) => silent += usize::from(status.code() == Code::DeadlineExceeded),
            }
            if silent > 1 {
                break;
            }
        }
        None
    }

    /// Sends a call to the leader, at most once. `FailedPrecondition`: there is none, and nothing was done.
    pub async fn to_leader(&self, call: &Call) -> Result<Opened, Status> {
        let began = Instant::now();
        while let Some(target) = self.routes.find(&self.cluster, call.partition).await {
            if target.leads {
                match Box::pin(self.open(target, call)).await {
                    Err(status) if status.code() == Code::FailedPrecondition => {}
                    opened => return opened,
                }
            }
            if began.elapsed() > ELECTION {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(Status::failed_precondition("it has no reachable leader"))
    }

    /// Calls one node, and updates the routes with the outcome.
    async fn open(&self, target: Target, call: &Call) -> Result<Opened, Status> {
        let upload = Duration::from_millis((call.body.len() / BYTES_PER_MS) as u64);
        let opened = tokio::time::timeout(HEADER + upload, self.send(target, call)).await;
        let opened = opened.unwrap_or_else(|_| {
            Err(Status::deadline_exceeded(format!(
                "{} does not respond",
                target.node
            )))
        });
        match &opened {
            Ok(Opened { header, .. }) if !header.stale => {
                let is_member = header.members.contains(&self.cluster.config.node.0);
                self.routes.set_excluded(call.partition, !is_member);
            }
            // It may have been deposed without knowing.
            Ok(_) if target.leads => self.routes.moved(target.node, call.partition),
            Ok(_) => {}
            Err(status) if status.code() == Code::FailedPrecondition => {
                self.routes.moved(target.node, call.partition)
            }
            Err(status) if is_about_the_call(status) => {}
            Err(status) => {
                tracing::debug!(node = %target.node, %status, "a partition's node did not respond");
                self.routes.failed(target.node);
            }
        }
        opened
    }

    async fn send(&self, target: Target, call: &Call) -> Result<Opened, Status> {
        let request = || PartitionRequest {
            caller: None,
            partition: u32::try_from(call.partition).unwrap_or(u32::MAX),
            query: match call.method {
                Method::Query(name) => name.to_owned(),
                _ => String::new(),
            },
            body: call.body.clone(),
            epoch: self.epoch,
            allow_stale: !target.leads,
        };
        if call.method != Method::Export && call.body.len() <= bundles::BYTES_MAX {
            return Opened::of(self.bundles.call(&self.cluster, target.node, request())).await;
        }
        Box::pin(self.send_alone(target, call.method, request())).await
    }

    async fn send_alone(
        &self,
        target: Target,
        method: Method,
        mut request: PartitionRequest,
    ) -> Result<Opened, Status> {
        let channel = self.cluster.channels.queries(target.node);
        let channel =
            channel.ok_or_else(|| Status::unavailable(format!("{} is not known", target.node)))?;
        let mut client = PartitionServiceClient::new(channel);
        request.caller = self.cluster.caller(target.node);
        let response = match method {
            Method::Query(_) => client.query(request).await,
            Method::Change => client.change(request).await,
            Method::Export => client.export(request).await,
        };
        Opened::of(response?.into_inner().boxed()).await
    }
}

/// The node works, but not for this call: a query from a newer release, or one beyond a limit.
fn is_about_the_call(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::InvalidArgument | Code::OutOfRange | Code::ResourceExhausted
    )
}
