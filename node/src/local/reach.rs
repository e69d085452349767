//! Partitions, wherever they are led: raising floors, quotas of budgets, and reading their replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use proto::cluster::OpenRoomsRequest;
use raft::NodeId;
use tonic::Code;

use super::{AGAIN, Node};
use crate::client::PartitionClient;
use crate::cluster::{Cluster, rooms};
use crate::partition::room::Lane;
use crate::partition::{self, Count, Counted, Partition, chain};

/// Why a partition has not counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Uncounted {
    /// It does not answer, or has no leader.
    Silent,
    /// It has begun a newer count: somebody else divides.
    Older,
}

/// Where a partition is led.
enum Leader {
    Here(Arc<Partition>),
    Elsewhere(Arc<Cluster>, NodeId),
    Unknown,
}

impl Node {
    /// Publishes the control group's newest program to every partition and answers when nothing older can be sent.
    pub async fn fence(&self) -> Result<(), crate::ledger::ProposeError> {
        let epoch = self.control.read().epoch().0;
        let since = Instant::now();
        let mut raised = Vec::new();
        for client in self.clients() {
            raised.push(self.raise_floor(client, epoch, since));
        }
        futures::future::try_join_all(raised).await.map(|_| ())
    }

    /// In bounded time, also when the partition cannot be reached: no leader of it has a lease of an older program for
    /// longer than [`partition::LEASE_OVER`], nor a grant for longer than its life after that. A process alone has nobody
    /// whose leases run out: it raises the floor or says why not.
    async fn raise_floor(
        &self,
        client: PartitionClient<'_>,
        epoch: u64,
        since: Instant,
    ) -> Result<(), crate::ledger::ProposeError> {
        if self.cluster.is_none()
            && let Some(partition) = client.local()
        {
            return partition.raise_floor(epoch).await;
        }
        let over = partition::LEASE_OVER + partition::GRANT_LIFE;
        loop {
            let left = over.saturating_sub(since.elapsed());
            let raised =
                tokio::time::timeout(left, Box::pin(self.ask_for_floor(client, epoch))).await;
            let failed = match raised {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(failed)) => failed,
                Err(_) => "it does not answer".to_owned(),
            };
            if since.elapsed() >= over {
                tracing::warn!(
                    partition = client.name(),
                    failed,
                    "no floor was raised: what it may have granted has run out"
                );
                return Ok(());
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Asks whoever leads the partition now; in words, why it was not raised.
    async fn ask_for_floor(&self, client: PartitionClient<'_>, epoch: u64) -> Result<(), String> {
        match self.leader_of(client).await {
            // What an earlier leader has granted it waits for once it leads.
            Leader::Here(partition) if !partition.leads() => {
                Err("its leader has just been elected".to_owned())
            }
            Leader::Here(partition) => partition
                .raise_floor(epoch)
                .await
                .map_err(|error| chain(&error)),
            Leader::Unknown => Err("it has no leader".to_owned()),
            Leader::Elsewhere(cluster, leader) => {
                let raised = cluster.raise_floor(leader, client.group_id(), epoch).await;
                raised.map_err(|status| {
                    self.routes.moved(leader, client.index);
                    status.message().to_owned()
                })
            }
        }
    }

    async fn leader_of(&self, client: PartitionClient<'_>) -> Leader {
        let replica = client.local();
        let Some(cluster) = &self.cluster else {
            return replica.map_or(Leader::Unknown, Leader::Here);
        };
        let leader = match replica {
            Some(replica) if replica.ledger.leads() => return Leader::Here(replica),
            Some(replica) => {
                let leadership = *replica.ledger.group().leadership().borrow();
                leadership.leader.filter(|id| *id != cluster.config.node)
            }
            None => {
                let target = self.routes.find(cluster, client.index).await;
                target
                    .filter(|target| target.leads)
                    .map(|target| target.node)
            }
        };
        leader.map_or(Leader::Unknown, |leader| {
            Leader::Elsewhere(cluster.clone(), leader)
        })
    }

    /// Has the partition's leader count and hold its rooms.
    pub(crate) async fn hold_rooms(&self, at: usize, count: Count) -> Result<Counted, Uncounted> {
        let client = self.client(at);
        match self.leader_of(client).await {
            Leader::Unknown => Err(Uncounted::Silent),
            Leader::Here(partition) => {
                let counted = tokio::task::spawn_blocking(move || partition.hold_rooms(count));
                let counted = counted.await.map_err(|_| Uncounted::Silent)?;
                counted.map_err(|_| Uncounted::Older)
            }
            Leader::Elsewhere(cluster, leader) => {
                let held = cluster.hold_rooms(leader, client.group_id(), count);
                match held.await {
                    Ok(held) => Ok(rooms::from_wire(held)),
                    Err(status) if status.code() == Code::Aborted => Err(Uncounted::Older),
                    Err(_) => Err(Uncounted::Silent),
                }
            }
        }
    }

    /// Gives the partition's leader its quotas, by the number of the count that they answer. If they do not arrive, it
    /// grants nothing.
    pub(crate) async fn open_rooms(&self, at: usize, count: u64, quotas: &BTreeMap<Lane, u64>) {
        let client = self.client(at);
        match self.leader_of(client).await {
            Leader::Here(partition) => partition.open_rooms(count, quotas),
            Leader::Unknown => {}
            Leader::Elsewhere(cluster, leader) => {
                let request = OpenRoomsRequest {
                    group: client.group_id().0,
                    quotas: rooms::numbers(quotas),
                    count,
                    ..OpenRoomsRequest::default()
                };
                if let Err(status) = cluster.open_rooms(leader, request).await {
                    tracing::debug!(partition = client.name(), %status, "quotas were not taken");
                }
            }
        }
    }

    /// As [`Node::look`], after every partition has taken the newest desired state.
    pub(crate) async fn catch_up(&self) -> Vec<String> {
        for partition in self.clients().iter().filter_map(PartitionClient::local) {
            partition.take_program();
        }
        self.look().await
    }

    /// Syncs this node's replicas and checks the other partitions' leaders, so that what is counted next is evidence.
    /// Returns the names of the partitions for which that failed.
    pub(crate) async fn look(&self) -> Vec<String> {
        let clients = self.clients();
        let mut syncing = Vec::new();
        for client in &clients {
            syncing.push(self.is_readable(*client));
        }
        let readable = futures::future::join_all(syncing).await;
        let unreadable = clients
            .iter()
            .zip(readable)
            .filter(|(_, readable)| !readable);
        unreadable.map(|(client, _)| client.name()).collect()
    }

    async fn is_readable(&self, client: PartitionClient<'_>) -> bool {
        let Some(partition) = client.local() else {
            return client.is_led_elsewhere().await;
        };
        if partition.leads() {
            return self.cluster.is_none() || partition.has_lease();
        }
        let sent = Instant::now();
        match partition.ledger.sync().await {
            Ok(mark) => {
                partition.has_looked(sent, mark.looked_ms);
                true
            }
            Err(error) => {
                tracing::debug!(partition = client.name(), %error, "it cannot be read");
                client.check_membership();
                false
            }
        }
    }
}
