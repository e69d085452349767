//! Sends agents' reports, presence and samples to their partitions.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use prost::Message;
use proto::batch;
use proto::edge::{self, Closed, Presences, answered, refused, upward};
use proto::uid::Uid;

use super::Cluster;
use super::node_stream::NodeStream;
use super::table::Table;
use crate::link::{Link, LinkError};

/// How long a report waits for a leader. An election takes up to 4 s, and may have to be repeated.
const HOLD: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(25);

/// The `Retry-After` for an agent whose partition has no leader.
const RETRY: Duration = Duration::from_secs(2);

/// A larger report, with its envelope, would make the node close the stream.
const REPORT_BYTES_MAX: usize = batch::BYTES_MAX - 1024;

/// Agents in one message: 300 KiB.
const PRESENCES: usize = 4096;

/// Samples of logs in one message: at most 1.5 MiB.
const LOG_SAMPLES: usize = 64;

/// Samples in one message: typically 150 KiB.
const SAMPLES: usize = 512;

impl Cluster {
    /// Gives up once the group has another leader, because the former one may never respond.
    async fn ask_leader(
        &self,
        stream: &NodeStream,
        group: u32,
        report: edge::Report,
    ) -> Option<answered::Result> {
        let mut changed = self.changed.subscribe();
        let leads = || self.table.load().leader(group) == stream.node();
        tokio::select! {
            response = stream.ask(report) => response,
            () = async { while leads() && changed.changed().await.is_ok() {} } => None,
        }
    }

    /// Offers each batch to the replicas of its agents. Returns the number of samples that reached none.
    fn offer_to_replicas<'s, S: Clone + 's>(
        &self,
        batches: impl Iterator<Item = &'s [S]>,
        uid: fn(&S) -> &[u8],
        message: fn(Vec<S>) -> edge::Samples,
    ) -> usize {
        let (table, streams) = (self.table.load(), self.by_node());
        let mut undelivered = 0;
        for batch in batches {
            let group = |sample| Uid::from_wire(uid(sample)).map_or(0, |uid| table.group(&uid));
            let groups: Vec<u32> = batch.iter().map(group).collect();
            let mut delivered = vec![false; batch.len()];
            for (node, stream) in &streams {
                let kept = || (0..batch.len()).filter(|at| table.has(*node, groups[*at]));
                let samples: Vec<_> = kept().map(|at| batch[at].clone()).collect();
                if !samples.is_empty() && stream.offer(message(samples)) {
                    kept().for_each(|at| delivered[at] = true);
                }
            }
            undelivered += delivered.iter().filter(|delivered| !**delivered).count();
        }
        undelivered
    }
}

impl Link for Cluster {
    async fn report(&self, report: &edge::Report) -> Result<edge::Answer, LinkError> {
        let uid = Uid::from_wire(&report.instance_uid)
            .map_err(|error| LinkError::Rejected(error.to_string()))?;
        let bytes = report.encoded_len();
        if bytes > REPORT_BYTES_MAX {
            let why = format!(
                "{bytes} bytes exceed the cluster's report size limit of {REPORT_BYTES_MAX}"
            );
            return Err(LinkError::Rejected(why));
        }
        let begun = Instant::now();
        let mut changed = self.changed.subscribe();
        let (mut asked, mut held) = (false, false);
        loop {
            changed.mark_unchanged();
            let group = self.table.load().group(&uid);
            if let Some(stream) = self.leader_stream(group) {
                if std::mem::replace(&mut asked, true) {
                    self.resent.fetch_add(1, Ordering::Relaxed);
                }
                let attempt = Instant::now();
                match self.ask_leader(&stream, group, report.clone()).await {
                    Some(answered::Result::Answer(mut answer)) => {
                        // The caller counts the offer's grant from its own call, so add the time spent waiting for a
                        // leader.
                        if answer.grant_ms > 0 {
                            let held = (attempt - begun).as_millis();
                            answer.grant_ms += u32::try_from(held).unwrap_or(0);
                        }
                        return Ok(answer);
                    }
                    Some(answered::Result::Refused(refused)) => match refused.kind() {
                        refused::Kind::Overloaded => return Err(LinkError::Overloaded),
                        refused::Kind::Rejected => return Err(LinkError::Rejected(refused.why)),
                        // Retrying is safe, because a repeated report gets the same response.
                        refused::Kind::NotLeader
                        | refused::Kind::Unknown
                        | refused::Kind::Unspecified => {}
                    },
                    None => {}
                }
            } else if !std::mem::replace(&mut held, true) {
                self.held.fetch_add(1, Ordering::Relaxed);
            }
            if begun.elapsed() >= HOLD {
                return Err(LinkError::Unavailable { retry_after: RETRY });
            }
            let _changed = tokio::time::timeout(PAUSE, changed.changed()).await;
        }
    }

    async fn presence(&self, batch: Vec<edge::Presence>) {
        if batch.is_empty() {
            return;
        }
        let table = self.table.load_full();
        let batch = grouped(&table, batch);
        for (node, stream) in self.by_node() {
            let agents = of_groups(&batch, |group| table.has(node, group));
            self.tell_presences(&stream, agents, false).await;
        }
    }

    fn samples(&self, batch: edge::Samples) -> usize {
        let metrics = |samples| edge::Samples {
            samples,
            logs: vec![],
        };
        let logs = |logs| edge::Samples {
            samples: vec![],
            logs,
        };
        self.offer_to_replicas(
            batch.samples.chunks(SAMPLES),
            |it| &it.instance_uid,
            metrics,
        ) + self.offer_to_replicas(batch.logs.chunks(LOG_SAMPLES), |it| &it.instance_uid, logs)
    }

    async fn turned_away(&self) {
        for stream in self.established() {
            let presences = Presences {
                gateway: self.config.name.clone(),
                turned_away: true,
                ..Presences::default()
            };
            stream.tell(upward::What::Presences(presences)).await;
        }
    }

    async fn compare_load(&self, websockets: u64) -> Option<edge::RegionLoad> {
        let load = edge::Load {
            websockets,
            uptime_ms: self.now_ms(),
        };
        let mut region = None;
        for stream in self.in_region() {
            region = stream.take_region_load().or(region);
            stream.tell(upward::What::Load(load)).await;
        }
        region
    }

    async fn introduce(&self, all: impl Fn() -> Vec<edge::Presence> + Send) {
        let table = self.table.load_full();
        let mut sessions = None;
        for (node, stream) in self.by_node() {
            let new = stream.introduce(table.groups_of(node));
            if new.is_empty() {
                continue;
            }
            let batch = sessions.get_or_insert_with(|| grouped(&table, all()));
            let agents = of_groups(batch, |group| new.contains(&group));
            self.tell_presences(&stream, agents, true).await;
        }
    }

    async fn closed(&self, uid: Uid, connection: u64, clean: bool) {
        // Send concurrently, so that one full queue does not delay the other nodes.
        let (table, mut streams) = (self.table.load_full(), self.by_node());
        let group = table.group(&uid);
        streams.retain(|(node, _)| table.has(*node, group));
        let telling = streams.iter().map(|(_, stream)| {
            stream.close(Closed {
                instance_uid: uid.as_bytes().to_vec().into(),
                connection,
                clean,
            })
        });
        futures::future::join_all(telling).await;
    }

    fn notices(&self) -> impl Stream<Item = Vec<edge::Notice>> + Send {
        let receiver = self.notice_receiver.lock().take();
        let stream: BoxStream<'static, _> = match receiver {
            Some(receiver) => tokio_stream::wrappers::ReceiverStream::new(receiver).boxed(),
            None => futures::stream::pending().boxed(),
        };
        stream
    }

    fn in_contact(&self, uid: Uid) -> bool {
        let table = self.table.load();
        let group = table.group(&uid);
        let stream = self
            .leader_stream(group)
            .filter(|_| !table.lacks_quorum(group));
        stream.is_some_and(|stream| {
            Duration::from_millis(self.now_ms().saturating_sub(stream.last_seen_ms()))
                < self.config.timing.contact
        })
    }
}

/// An agent's presence, with its partition's group.
type Grouped = (u32, edge::Presence);

fn grouped(table: &Table, batch: Vec<edge::Presence>) -> Vec<Grouped> {
    let group = |presence: &edge::Presence| {
        Uid::from_wire(&presence.instance_uid).map_or(0, |uid| table.group(&uid))
    };
    let grouped = batch.into_iter();
    grouped.map(|agent| (group(&agent), agent)).collect()
}

fn of_groups(batch: &[Grouped], kept: impl Fn(u32) -> bool) -> Vec<edge::Presence> {
    let of_groups = batch.iter().filter(|(group, _)| kept(*group));
    of_groups.map(|(_, agent)| agent.clone()).collect()
}

impl Cluster {
    async fn tell_presences(
        &self,
        stream: &NodeStream,
        agents: Vec<edge::Presence>,
        introduction: bool,
    ) {
        let mut agents = agents.into_iter();
        loop {
            let presences = Presences {
                gateway: self.config.name.clone(),
                agents: agents.by_ref().take(PRESENCES).collect(),
                introduction,
                turned_away: false,
            };
            if presences.agents.is_empty() {
                return;
            }
            stream.tell(upward::What::Presences(presences)).await;
        }
    }

    /// The established streams, with the IDs of their nodes.
    fn by_node(&self) -> Vec<(u64, Arc<NodeStream>)> {
        let with_id = |stream: &Arc<NodeStream>| Some((stream.node()?, stream.clone()));
        self.streams.lock().values().filter_map(with_id).collect()
    }

    pub(super) fn established(&self) -> Vec<Arc<NodeStream>> {
        self.by_node().into_iter().map(|(_, it)| it).collect()
    }
}
