//! Calls to the partitions of other nodes, over the simulated network and in the server's encoding.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use partition::client::{
    Failure, Pending, Reply, Request, Transport, Uncounted, run_command, wire,
};
use partition::control::Documents;
use partition::ledger::table;
use partition::quota::QuotaKey;
use partition::{Count, Counted, Partition};
use prost::Message;
use proto::store;
use state::layout::{DEFAULT_REGION, Layout, region_key};

use crate::cluster::{ANSWER_MS, Cluster, PARTITIONS, Process};
use crate::fault::Fault;
use crate::invariants::Fact;
use crate::network::Place;
use crate::server::{Hosted, Server};
use crate::time::{now_ms, sleep_ms, within_ms};
use crate::types::GroupId;

/// A node's time limits for these calls.
const CONFIRM_MS: u64 = 1_000;
const QUOTA_MS: u64 = 1_000;
const ELECTION_MS: u64 = 5_000;
const FENCE_MS: u64 = 8_000;

pub struct SimTransport {
    cluster: Arc<Cluster>,
    process: Arc<Process>,
    hosted: Hosted,
    layout: Arc<Layout>,
}

/// One region with two partitions.
pub fn layout() -> Arc<Layout> {
    let region = store::Region {
        name: DEFAULT_REGION.to_owned(),
        partitions: PARTITIONS,
        replication_factor: 3,
        ..store::Region::default()
    };
    let mut documents = Documents::default();
    let stored = Some((1, region.encode_to_vec()));
    documents.take(table::REGION, region_key(0).as_bytes(), stored);
    Arc::new(Layout::of(&documents, false))
}

impl SimTransport {
    pub fn new(cluster: &Arc<Cluster>, process: &Arc<Process>, hosted: Hosted) -> Self {
        SimTransport {
            cluster: Arc::clone(cluster),
            process: Arc::clone(process),
            hosted,
            layout: layout(),
        }
    }

    fn place(&self) -> Place {
        Place::Node(self.process.node)
    }

    fn epoch(&self) -> u64 {
        self.process.documents.read().epoch().0
    }

    /// Among the members that respond, the leader of the newest term, or else the one that has applied most.
    fn route(&self, group: GroupId) -> Option<Arc<Server>> {
        let responds = |server: &Arc<Server>| {
            let node = server.process.node;
            node != self.process.node
                && server.process.group(group).has_member(node)
                && self
                    .cluster
                    .network
                    .connects(self.place(), Place::Node(node))
        };
        self.cluster
            .servers()
            .filter(responds)
            .max_by_key(|server| {
                let replica = server.process.group(group);
                (replica.leads_in(), replica.view().0)
            })
    }

    /// The other node that leads a partition, as far as this one can tell.
    fn leader(&self, partition: usize) -> Option<u64> {
        let group = GroupId::of_partition(partition);
        if self.local(partition).is_some() {
            return self
                .process
                .group(group)
                .leader()
                .filter(|node| *node != self.process.node);
        }
        let process = Arc::clone(&self.route(group)?.process);
        process.group(group).leads_in().map(|_| process.node)
    }

    /// Runs `work` at a partition's leader, if that is ready to lead.
    async fn at_leader<T: Send + 'static, W: Future<Output = Option<T>> + Send>(
        &self,
        ms: u64,
        partition: usize,
        work: impl FnOnce(Arc<Server>, Arc<Partition>) -> W + Send + 'static,
    ) -> Option<T> {
        let link = (self.place(), self.leader(partition)?);
        let led = self.cluster.call(ms, link, move |server| async move {
            let replica = server.partition(GroupId::of_partition(partition));
            work(server, replica.filter(|replica| replica.leads())?).await
        });
        led.await
    }

    /// Whether a linearizable read at this server would succeed now, without waiting for anything.
    fn is_confirmed(&self, server: &Server, group: GroupId) -> bool {
        let (node, replica) = (server.process.node, server.process.group(group));
        let follows = |voter: &&u64| {
            let process = self.cluster.process(**voter);
            process.is_some_and(|process| Some(process.group(group).term()) == replica.leads_in())
                && self
                    .cluster
                    .network
                    .connects(Place::Node(node), Place::Node(**voter))
        };
        let voters = replica.voters();
        2 * voters.iter().filter(follows).count() > voters.len()
            && replica.view().0 >= self.process.watch.known(group).entries
            && server.context.control.read().epoch().0 >= self.epoch()
    }
}

fn answer(replica: &Partition, request: &Request, epoch: u64, stale: bool) -> Option<Reply> {
    if replica.snapshot().epoch.0 < epoch {
        replica.sync_desired_state();
    }
    let data = (wire::handler(request.name)?.parse)(&request.body).ok()?(replica).ok()?;
    Some(Reply { stale, data })
}

/// Waits until a server has the caller's desired state.
async fn reach_epoch(server: &Server, epoch: u64) {
    while server.context.control.read().epoch().0 < epoch {
        sleep_ms(10).await;
    }
}

impl Transport for SimTransport {
    fn layout(&self) -> Arc<Layout> {
        Arc::clone(&self.layout)
    }

    fn is_standalone(&self) -> bool {
        false
    }

    fn local(&self, partition: usize) -> Option<Arc<Partition>> {
        let group = GroupId::of_partition(partition);
        let is_member = self.process.group(group).has_member(self.process.node);
        self.hosted.get(&group).filter(|_| is_member).cloned()
    }

    fn query(&self, request: Request) -> BoxFuture<'_, Option<Reply>> {
        Box::pin(async move {
            let (group, epoch) = (GroupId::of_partition(request.partition), self.epoch());
            let link = (self.place(), self.route(group)?.process.node);
            let asked = self
                .cluster
                .call(ANSWER_MS, link, move |server| async move {
                    let replica = server.partition(group)?;
                    let confirm = async {
                        reach_epoch(&server, epoch).await;
                        replica.ledger.linearize().await.is_ok()
                    };
                    let confirmed = !replica.lacks_quorum()
                        && within_ms(CONFIRM_MS, confirm).await == Some(true);
                    answer(&replica, &request, epoch, !confirmed)
                });
            let end = self.process.round_trips.begin();
            let reply = asked.await;
            end();
            reply
        })
    }

    /// The only thread cannot block, so these queries take no virtual time.
    fn start(&self, request: Request) -> Pending {
        let (group, watch) = (
            GroupId::of_partition(request.partition),
            &self.process.watch,
        );
        let reply = self.route(group).and_then(|server| {
            let replica = server.partition(group)?;
            let confirmed = !replica.lacks_quorum() && self.is_confirmed(&server, group);
            if confirmed {
                let node = self.process.node;
                watch.note(Fact::Queried { node, group });
            }
            answer(&replica, &request, self.epoch(), !confirmed)
        });
        let end = self.process.round_trips.begin();
        Box::new(move || {
            end();
            reply
        })
    }

    /// Routes here follow from the cluster's state, so there is nothing to learn.
    fn send(&self, _: Request) {}

    fn push_summaries(&self, _: Vec<proto::cluster::PartitionSummary>) {}

    fn change(&self, partition: usize, body: Bytes) -> BoxFuture<'_, Result<Reply, Failure>> {
        Box::pin(async move {
            let until_ms = now_ms() + ELECTION_MS;
            while self.leader(partition).is_none() {
                if now_ms() >= until_ms {
                    return Err(Failure::NotLeader);
                }
                sleep_ms(100).await;
            }
            let changed = self.at_leader(2 * ANSWER_MS, partition, |_, replica| async move {
                run_command(&replica, &body).await.ok()
            });
            let data = changed.await.ok_or(Failure::Unknown)?;
            Ok(Reply { stale: false, data })
        })
    }

    fn raise_fencing_epoch(
        &self,
        partition: usize,
        epoch: u64,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let raised = self.at_leader(FENCE_MS, partition, move |server, replica| async move {
                within_ms(CONFIRM_MS, reach_epoch(&server, epoch)).await?;
                replica.raise_fencing_epoch(epoch).await.ok()
            });
            raised.await.ok_or_else(|| "no leader answered".to_owned())
        })
    }

    fn suspend_quotas(
        &self,
        partition: usize,
        count: Count,
    ) -> BoxFuture<'_, Result<Counted, Uncounted>> {
        Box::pin(async move {
            let held = self.at_leader(QUOTA_MS, partition, move |_, replica| async move {
                Some(replica.suspend_quotas(count))
            });
            let held = match self.process.watch.loses_count() {
                true => None,
                false => held.await,
            };
            match held {
                Some(counted) => counted.map_err(|_| Uncounted::Older),
                None if self.process.watch.fault() == Some(Fault::GivenForgotten) => {
                    let group = GroupId::of_partition(partition);
                    // Counting on the leader would suspend its quota, which hides the bug.
                    let mut replicas = self.cluster.servers().filter_map(|it| it.partition(group));
                    Ok(replicas
                        .find(|it| !it.leads())
                        .ok_or(Uncounted::Unreachable)?
                        .count_on_replica(&BTreeMap::new()))
                }
                None => Err(Uncounted::Unreachable),
            }
        })
    }

    fn grant_quotas<'a>(
        &'a self,
        partition: usize,
        count: u64,
        quotas: &'a BTreeMap<QuotaKey, u64>,
    ) -> BoxFuture<'a, ()> {
        let quotas = quotas.clone();
        Box::pin(async move {
            let opened = self.at_leader(QUOTA_MS, partition, move |_, replica| async move {
                replica.grant_quotas(count, &quotas);
                Some(())
            });
            opened.await;
        })
    }
}
