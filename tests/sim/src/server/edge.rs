//! Runs the node's end of a gateway's stream in a simulated process.

use std::sync::Arc;

use partition::edge::{GatewayStream, Host, disconnected};
use partition::{LinkChange, Partition};
use proto::edge::{
    Answer, Ask, Downward, Notice, Presence, Presences, Report, Route, Routes, answered, downward,
    upward,
};
use proto::uid::Uid;
use tokio::sync::{Semaphore, broadcast, mpsc};

use super::Server;
use crate::cluster::Cluster;
use crate::families::number;
use crate::fault::Fault;
use crate::gateway::partition_of;
use crate::line::LineId;
use crate::time::sleep_ms;

/// The length of a stream's queues, and the most reports in progress.
const QUEUED_MAX: usize = 1024;

struct SimHost {
    server: Arc<Server>,
    gateway: String,
}

impl Server {
    /// Takes a gateway's presence, and returns the messages for it. An introduction opens a stream. None: it is broken.
    pub async fn exchange(
        self: Arc<Self>,
        id: LineId,
        presences: Presences,
    ) -> Option<Vec<downward::What>> {
        if presences.introduction {
            self.open_stream(id.clone());
        }
        self.lines.tell(&id, presences)?;
        // Lets the stream run, so that a new one has sent its routes.
        sleep_ms(1).await;
        self.lines.take(&id)
    }

    /// Sends a report over a stream. None: it was refused, or the stream broke.
    pub async fn ask_over(self: Arc<Self>, id: LineId, report: Report) -> Option<Answer> {
        let uid = Uid::from_wire(&report.instance_uid).ok()?;
        let ask = Ask {
            id: self.process.watch.next_change(),
            report: Some(report),
            ..Ask::default()
        };
        let answered::Result::Answer(answer) = self.lines.ask(&id, ask).await? else {
            return None;
        };
        let partition = self.partition(partition_of(number(uid)))?;
        self.note_overdue(&partition, uid);
        Some(answer)
    }

    fn open_stream(self: &Arc<Self>, id: LineId) {
        let incoming = self.lines.open(&id);
        let (down, mut outgoing) = mpsc::channel(QUEUED_MAX);
        let (answers, answered) = mpsc::channel(QUEUED_MAX);
        let host = SimHost {
            server: self.clone(),
            gateway: id.gateway.clone(),
        };
        let permits = Arc::new(Semaphore::new(QUEUED_MAX));
        let stream = GatewayStream {
            host,
            down,
            answers,
            permits,
        };
        let (here, line) = (self.clone(), id.clone());
        self.process.spawn(async move {
            while let Some(Ok(Downward { what: Some(what) })) = outgoing.recv().await {
                here.lines.deliver(&line, what);
            }
        });
        self.process.spawn(async move {
            stream.serve(incoming, answered).await;
            stream.host.server.lines.close(&id);
            disconnected(stream.into_host()).await;
        });
    }
}

impl Host for SimHost {
    fn gateway(&self) -> &str {
        &self.gateway
    }

    fn kept_config_bytes(&self) -> u32 {
        0
    }

    fn is_connected(&self) -> bool {
        self.server.lines.has(&self.gateway)
    }

    fn hosted(&self) -> Vec<Arc<Partition>> {
        self.server.partitions.values().cloned().collect()
    }

    fn replicas(&self) -> Vec<Arc<Partition>> {
        self.hosted()
    }

    fn replica_of(&self, uid: Uid) -> Option<Arc<Partition>> {
        self.server.partition(partition_of(number(uid)))
    }

    fn split(&self, agents: Vec<(Uid, Presence)>) -> Vec<(Arc<Partition>, Vec<Presence>)> {
        let mut batches = Vec::new();
        for (group, partition) in &self.server.partitions {
            let its = agents
                .iter()
                .filter(|it| partition_of(number(it.0)) == *group);
            let batch: Vec<Presence> = its.map(|it| it.1.clone()).collect();
            if !batch.is_empty() {
                batches.push((partition.clone(), batch));
            }
        }
        batches
    }

    fn routes(&self) -> Routes {
        let server = &self.server;
        let route = |group| Route {
            alone: server.partition(group).is_some_and(|it| it.lacks_quorum()),
            ..server.process.group(group).route(group)
        };
        Routes {
            node: server.process.node,
            groups: Cluster::groups().map(route).collect(),
            ..Routes::default()
        }
    }

    fn notices(&self) -> broadcast::Receiver<Arc<Vec<Notice>>> {
        self.server.notices.subscribe()
    }

    fn resend_pending(&self, _: u64) {
        for partition in self.server.partitions.values().filter(|it| it.leads()) {
            partition.notify_pending(&partition.snapshot());
        }
    }

    fn store(&self, partition: &Arc<Partition>, changes: Vec<(Uid, LinkChange)>) {
        let (process, partition) = (&self.server.process, partition.clone());
        if !changes.is_empty() && process.watch.fault() != Some(Fault::BackUnnoted) {
            process.spawn(async move { partition.store_link_changes(changes).await });
        }
    }

    fn spawn(&self, _: &str, work: impl Future<Output = ()> + Send + 'static) {
        self.server.process.spawn(work);
    }

    fn admit(&self, _: &Report) -> Result<(), partition::edge::TokenRefused> {
        Ok(())
    }

    fn count_shed(&self) {}

    fn handle(&self, _: upward::What) -> Option<downward::What> {
        None
    }
}
