//! Partitions, wherever they are led: raising floors, quotas of budgets, and reading their replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use proto::cluster::OpenRoomsRequest;
use raft::NodeId;
use tonic::Code;

use super::{AGAIN, Node};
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

impl Node {
    /// Publishes the control group's newest program to every partition and answers when nothing older can be sent.
    pub async fn fence(&self) -> Result<(), crate::ledger::ProposeError> {
        let epoch = self.control.read().epoch().0;
        let since = Instant::now();
        let raised = self
            .partitions
            .iter()
            .map(|partition| self.raise_floor(partition, epoch, since));
        futures::future::try_join_all(raised).await.map(|_| ())
    }

    /// In bounded time, also when the partition cannot be reached: no leader of it has a lease of an older program for
    /// longer than [`partition::LEASE_OVER`], nor a grant for longer than its life after that. A process alone has nobody
    /// whose leases run out: it raises the floor or says why not.
    async fn raise_floor(
        &self,
        partition: &Partition,
        epoch: u64,
        since: Instant,
    ) -> Result<(), crate::ledger::ProposeError> {
        if self.cluster.is_none() {
            return partition.raise_floor(epoch).await;
        }
        let over = partition::LEASE_OVER + partition::GRANT_LIFE;
        loop {
            let left = over.saturating_sub(since.elapsed());
            let raised = tokio::time::timeout(left, self.ask_for_floor(partition, epoch)).await;
            let failed = match raised {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(failed)) => failed,
                Err(_) => "it does not answer".to_owned(),
            };
            if since.elapsed() >= over {
                tracing::warn!(
                    partition = partition.ledger.name(),
                    failed,
                    "no floor was raised: what it may have granted has run out"
                );
                return Ok(());
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Asks whoever leads the partition now; in words, why it was not raised.
    async fn ask_for_floor(&self, partition: &Partition, epoch: u64) -> Result<(), String> {
        match self.elsewhere(partition) {
            // What an earlier leader has granted it waits for once it leads.
            None if !partition.leads() => Err("its leader has just been elected".to_owned()),
            None => {
                let raised = partition.raise_floor(epoch).await;
                raised.map_err(|error| chain(&error))
            }
            Some((_, None)) => Err("it has no leader".to_owned()),
            Some((cluster, Some(leader))) => {
                let group = partition.ledger.group().id();
                let raised = cluster.raise_floor(leader, group, epoch).await;
                raised.map_err(|status| status.message().to_owned())
            }
        }
    }

    /// Where the partition is led, if that is not here, as far as is known.
    fn elsewhere(&self, partition: &Partition) -> Option<(&Arc<Cluster>, Option<NodeId>)> {
        let cluster = self.cluster.as_ref()?;
        let leadership = *partition.ledger.group().leadership().borrow();
        let here = leadership.role == raft::Role::Leader;
        let leader = leadership.leader.filter(|id| *id != cluster.config.node);
        (!here).then_some((cluster, leader))
    }

    /// Has the partition's leader count and hold its rooms.
    pub(crate) async fn hold_rooms(&self, at: usize, count: Count) -> Result<Counted, Uncounted> {
        let partition = &self.partitions[at];
        match self.elsewhere(partition) {
            None => {
                let partition = partition.clone();
                let counted = tokio::task::spawn_blocking(move || partition.hold_rooms(count));
                let counted = counted.await.map_err(|_| Uncounted::Silent)?;
                counted.map_err(|_| Uncounted::Older)
            }
            Some((cluster, leader)) => {
                let leader = leader.ok_or(Uncounted::Silent)?;
                let held = cluster.hold_rooms(leader, partition.ledger.group().id(), count);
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
        let partition = &self.partitions[at];
        match self.elsewhere(partition) {
            None => partition.open_rooms(count, quotas),
            Some((_, None)) => {}
            Some((cluster, Some(leader))) => {
                let request = OpenRoomsRequest {
                    group: partition.ledger.group().id().0,
                    quotas: rooms::numbers(quotas),
                    count,
                    ..OpenRoomsRequest::default()
                };
                if let Err(status) = cluster.open_rooms(leader, request).await {
                    tracing::debug!(partition = partition.ledger.name(), %status, "quotas were not taken");
                }
            }
        }
    }

    /// As [`Node::look`], after every partition has taken the newest desired state.
    pub(crate) async fn catch_up(&self) -> Vec<String> {
        for partition in self.partitions.iter() {
            partition.take_program();
        }
        self.look().await
    }

    /// Brings the replicas of partitions that are led elsewhere up to date, so that what is counted here is evidence.
    /// Answers which cannot be, and of which this node only believes that it leads them: what is known of them grows old.
    pub(crate) async fn look(&self) -> Vec<String> {
        // Asked once: one that changes hands meanwhile is in either list, and not in none.
        let (here, elsewhere): (Vec<_>, Vec<_>) = self.partitions.iter().partition(|p| p.leads());
        let look = elsewhere.into_iter().map(|partition| async move {
            let sent = Instant::now();
            match partition.ledger.sync().await {
                Ok(mark) => {
                    partition.has_looked(sent, mark.looked_ms);
                    None
                }
                Err(error) => {
                    tracing::debug!(partition = partition.ledger.name(), %error, "it cannot be read");
                    Some(partition.ledger.name().to_owned())
                }
            }
        });
        let unreadable = futures::future::join_all(look).await;
        let here = here.into_iter();
        let unsure = here.filter(|partition| self.cluster.is_some() && !partition.has_lease());
        let unsure = unsure.map(|partition| partition.ledger.name().to_owned());
        unreadable.into_iter().flatten().chain(unsure).collect()
    }
}
