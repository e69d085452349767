//! The embedded way from the gateway to the partition leaders: calls in one process, the messages those of the wire.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::Stream;
use gateway::{Link, LinkError};
use node::gateways::PresenceQueues;
use node::{Node, RegionReplicas};
use partition::{Error, chain};
use proto::edge;
use proto::uid::Uid;
use tokio::sync::broadcast::error::RecvError;

/// The name of the gateway that is embedded in `muster serve`.
pub const GATEWAY_NAME: &str = "serve";

/// A report without a leader is held for so long.
const HOLD: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

/// Soon enough for a leader to be there again.
const RETRY: Duration = Duration::from_secs(2);

/// Over the partitions of this process.
pub struct Embedded {
    node: Arc<Node>,
    /// Those of the first region. One process runs all of them for as long as it lives.
    replicas: RegionReplicas,
    signs: PresenceQueues,
}

impl Embedded {
    /// Over this node.
    pub fn new(node: Arc<Node>) -> Self {
        let replicas = node.region_replicas("");
        Embedded {
            node,
            replicas,
            signs: PresenceQueues::default(),
        }
    }
}

impl Link for Embedded {
    async fn report(&self, report: &edge::Report) -> Result<edge::Answer, LinkError> {
        let uid = Uid::from_wire(&report.instance_uid)
            .map_err(|error| LinkError::Rejected(error.to_string()))?;
        self.node
            .admit_report(report)
            .map_err(LinkError::Rejected)?;
        let unavailable = LinkError::Unavailable { retry_after: RETRY };
        let partition = self.replicas.of(uid).ok_or(unavailable)?;
        let (report, begun) = (Arc::new(report.clone()), Instant::now());
        loop {
            let attempt = Instant::now();
            match partition.report(report.clone()).await {
                Ok(mut answer) => {
                    // The gateway counts a grant from its call; what was held back here is added.
                    if answer.grant_ms > 0 {
                        answer.grant_ms +=
                            u32::try_from((attempt - begun).as_millis()).unwrap_or(0);
                    }
                    return Ok(answer);
                }
                Err(error) if error.is_leaderless() && begun.elapsed() < HOLD => {
                    tokio::time::sleep(PAUSE).await
                }
                Err(error) => return Err(refuse(uid, &error)),
            }
        }
    }

    async fn presence(&self, batch: Vec<edge::Presence>) {
        let agents = batch
            .into_iter()
            .filter_map(|presence| Some((Uid::from_wire(&presence.instance_uid).ok()?, presence)));
        for (partition, batch) in self.replicas.split(agents) {
            let back = partition.record_presence(GATEWAY_NAME, &batch);
            self.signs.queue(&self.node, partition, back);
        }
    }

    fn samples(&self, batch: edge::Samples) -> usize {
        self.node.record_samples("", batch);
        0
    }

    async fn turned_away(&self) {
        for partition in self.replicas.iter() {
            partition.record_gateway_overload();
        }
    }

    async fn closed(&self, uid: Uid, connection: u64, clean: bool) {
        if let Some(partition) = self.replicas.of(uid) {
            let sign = partition.closed(uid, connection, clean);
            self.signs.queue(&self.node, partition, sign);
        }
    }

    fn notices(&self) -> impl Stream<Item = Vec<edge::Notice>> + Send {
        let node = self.node.clone();
        futures::stream::unfold(node.notices(), move |mut receiver| {
            let node = node.clone();
            async move {
                loop {
                    match receiver.recv().await {
                        Ok(batch) => return Some((batch.to_vec(), receiver)),
                        // Too slow: what was missed is named anew.
                        Err(RecvError::Lagged(missed)) => node.has_missed(missed),
                        Err(RecvError::Closed) => return None,
                    }
                }
            }
        })
    }
}

fn refuse(uid: Uid, error: &Error) -> LinkError {
    match error {
        Error::Uid(_) | Error::Token { .. } | Error::OtherUser { .. } => {
            LinkError::Rejected(error.to_string())
        }
        Error::Overloaded { .. } => LinkError::Overloaded,
        Error::NotLeader { .. } | Error::Store { .. } | Error::Read { .. } => {
            tracing::warn!(%uid, error = %chain(error), "a report was not handled");
            LinkError::Unavailable { retry_after: RETRY }
        }
    }
}
