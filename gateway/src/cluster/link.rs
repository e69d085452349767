//! The way to the partition leaders, wherever they are.

use std::sync::PoisonError;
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

/// A report without a leader is held for so long: an election takes up to 4 s, and may have to be held twice.
const HOLD: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(25);

/// Soon enough for a leader to be there again.
const RETRY: Duration = Duration::from_secs(2);

/// One that is larger would end the whole line. There has to be room for what is around it.
const REPORT_BYTES_MAX: usize = batch::BYTES_MAX - 1024;

/// Agents in one message: 300 KiB.
const PRESENCES: usize = 4096;

/// Samples of logs in one message: at most 1.5 MiB.
const LOG_SAMPLES: usize = 64;

/// Samples in one message: typically 150 KiB.
const SAMPLES: usize = 512;

impl Cluster {
    /// Offers each batch to the replicas of its agents. Returns the number of samples that reached none.
    fn offer_to_replicas<'s, S: Clone + 's>(
        &self,
        batches: impl Iterator<Item = &'s [S]>,
        uid: fn(&S) -> &[u8],
        message: fn(Vec<S>) -> edge::Samples,
    ) -> usize {
        let (table, node_streams) = (self.table.load(), self.standing());
        let mut undelivered = 0;
        for batch in batches {
            let group = |sample| Uid::from_wire(uid(sample)).map_or(0, |uid| table.group(&uid));
            let groups: Vec<u32> = batch.iter().map(group).collect();
            let mut delivered = vec![false; batch.len()];
            for node_stream in &node_streams {
                let Some(node) = node_stream.node() else {
                    continue;
                };
                let kept = || (0..batch.len()).filter(|at| table.has(node, groups[*at]));
                let samples: Vec<_> = kept().map(|at| batch[at].clone()).collect();
                if !samples.is_empty() && node_stream.offer(message(samples)) {
                    kept().for_each(|at| delivered[at] = true);
                }
            }
            undelivered += delivered.iter().filter(|delivered| !**delivered).count();
        }
        undelivered
    }
}

impl Link for Cluster {
    async fn report(&self, report: edge::Report) -> Result<edge::Answer, LinkError> {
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
            if let Some(node_stream) = self.line_to_leader(group) {
                if std::mem::replace(&mut asked, true) {
                    self.asked_again.fetch_add(1, Ordering::Relaxed);
                }
                let attempt = Instant::now();
                let leads = || {
                    self.line_to_leader(group)
                        .is_some_and(|now| now.node() == node_stream.node())
                };
                // A leader that has been replaced may never answer: whoever leads now is asked the same.
                let replaced = async {
                    while changed.changed().await.is_ok() {
                        if !leads() {
                            return;
                        }
                    }
                };
                let answer = tokio::select! {
                    answer = node_stream.ask(report.clone()) => answer,
                    () = replaced => None,
                };
                match answer {
                    Some(answered::Result::Answer(mut answer)) => {
                        // The gateway counts a grant from its call; what was held back here is added.
                        if answer.grant_ms > 0 {
                            let held = (attempt - begun).as_millis();
                            answer.grant_ms += u32::try_from(held).unwrap_or(0);
                        }
                        return Ok(answer);
                    }
                    Some(answered::Result::Refused(refused)) => match refused.kind() {
                        refused::Kind::Overloaded => return Err(LinkError::Overloaded),
                        refused::Kind::Rejected => return Err(LinkError::Rejected(refused.why)),
                        // It led when it was asked. Not known: the same report again is answered the same.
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
            // Woken by news of a leader; by time where none comes.
            let _news = tokio::time::timeout(PAUSE, changed.changed()).await;
        }
    }

    async fn presence(&self, batch: Vec<edge::Presence>) {
        if batch.is_empty() {
            return;
        }
        let table = self.table.load_full();
        let batch = grouped(&table, batch);
        for node_stream in self.standing() {
            let Some(node) = node_stream.node() else {
                continue;
            };
            let agents = of_groups(&batch, |group| table.has(node, group));
            self.tell_presences(&node_stream, agents, false).await;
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
        for node_stream in self.standing() {
            let presences = Presences {
                gateway: self.config.name.clone(),
                turned_away: true,
                ..Presences::default()
            };
            node_stream.tell(upward::What::Presences(presences)).await;
        }
    }

    async fn introduce(&self, all: impl Fn() -> Vec<edge::Presence> + Send) {
        let table = self.table.load_full();
        let mut conversations = None;
        for node_stream in self.standing() {
            let Some(node) = node_stream.node() else {
                continue;
            };
            let unheard = node_stream.introduce(table.groups_of(node));
            if unheard.is_empty() {
                continue;
            }
            let batch = conversations.get_or_insert_with(|| grouped(&table, all()));
            let agents = of_groups(batch, |group| unheard.contains(&group));
            self.tell_presences(&node_stream, agents, true).await;
        }
    }

    async fn closed(&self, uid: Uid, connection: u64, clean: bool) {
        // A line that takes nothing at the moment keeps none of the others waiting.
        let (table, mut node_streams) = (self.table.load_full(), self.standing());
        let group = table.group(&uid);
        node_streams.retain(|node_stream| {
            node_stream
                .node()
                .is_some_and(|node| table.has(node, group))
        });
        let telling = node_streams.iter().map(|node_stream| {
            node_stream.close(Closed {
                instance_uid: uid.as_bytes().to_vec().into(),
                connection,
                clean,
            })
        });
        futures::future::join_all(telling).await;
    }

    fn notices(&self) -> impl Stream<Item = Vec<edge::Notice>> + Send {
        let heard = self
            .heard
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let stream: BoxStream<'static, _> = match heard {
            Some(heard) => tokio_stream::wrappers::ReceiverStream::new(heard).boxed(),
            None => futures::stream::pending().boxed(),
        };
        stream
    }

    fn in_contact(&self, uid: Uid) -> bool {
        let table = self.table.load();
        let group = table.group(&uid);
        let node_stream = self
            .line_to_leader(group)
            .filter(|_| !table.is_alone(group));
        node_stream.is_some_and(|node_stream| {
            Duration::from_millis(self.now_ms().saturating_sub(node_stream.heard_ms()))
                < self.config.timing.contact
        })
    }
}

/// An agent, behind the group that keeps it.
type Grouped = (u32, edge::Presence);

fn grouped(table: &Table, batch: Vec<edge::Presence>) -> Vec<Grouped> {
    let group = |presence: &edge::Presence| {
        Uid::from_wire(&presence.instance_uid).map_or(0, |uid| table.group(&uid))
    };
    let grouped = batch.into_iter();
    grouped.map(|agent| (group(&agent), agent)).collect()
}

/// Those that are kept by these groups.
fn of_groups(batch: &[Grouped], kept: impl Fn(u32) -> bool) -> Vec<edge::Presence> {
    let of_groups = batch.iter().filter(|(group, _)| kept(*group));
    of_groups.map(|(_, agent)| agent.clone()).collect()
}

impl Cluster {
    async fn tell_presences(
        &self,
        node_stream: &NodeStream,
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
            node_stream.tell(upward::What::Presences(presences)).await;
        }
    }

    /// Lines that stand, to whichever nodes.
    pub(super) fn standing(&self) -> Vec<std::sync::Arc<super::NodeStream>> {
        self.node_streams()
            .values()
            .filter(|node_stream| node_stream.node().is_some())
            .cloned()
            .collect()
    }
}
