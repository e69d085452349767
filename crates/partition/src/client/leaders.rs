//! Calls that only a partition's leader answers: fencing, quotas, and whether its data is current.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{PartitionClient, Partitions};
use crate::quota::QuotaKey;
use crate::runtime::{Instant, sleep, timeout, unblock};
use crate::{Count, Counted, GRANT_LIFE, LEASE_OVER, Partition, chain};

/// The pause before a leader is asked again.
const RETRY: Duration = Duration::from_millis(100);

/// Why a partition has not counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncounted {
    /// It does not answer, or has no leader.
    Unreachable,
    /// It has begun a newer count: somebody else divides.
    Older,
}

impl PartitionClient<'_> {
    /// This node's replica, if it is the one to ask.
    fn leader_here(&self) -> Option<Arc<Partition>> {
        let standalone = self.partitions.transport.is_standalone();
        self.local()
            .filter(|replica| standalone || replica.ledger.leadership().leads)
    }
}

impl Partitions {
    /// A client for each partition that is not abandoned.
    pub fn live_clients(&self) -> Vec<PartitionClient<'_>> {
        let layout = self.layout();
        layout.live_partitions().map(|at| self.client(at)).collect()
    }

    /// Publishes the newest desired state to every partition, and returns once nothing older can be offered.
    pub async fn fence(&self) -> Result<(), crate::ledger::ProposeError> {
        let epoch = self.control.read().epoch().0;
        let since = Instant::now();
        let mut raised = Vec::new();
        for client in self.live_clients() {
            raised.push(self.raise_fencing_epoch(client, epoch, since));
        }
        futures::future::try_join_all(raised).await.map(|_| ())
    }

    /// Ends in bounded time even if the partition is unreachable: its lease on an older desired state expires after
    /// [`LEASE_OVER`], and its last grant after [`GRANT_LIFE`] more. A single process has no leases to wait for, so it
    /// raises the epoch or fails.
    async fn raise_fencing_epoch(
        &self,
        client: PartitionClient<'_>,
        epoch: u64,
        since: Instant,
    ) -> Result<(), crate::ledger::ProposeError> {
        if self.transport.is_standalone()
            && let Some(partition) = client.local()
        {
            return partition.raise_fencing_epoch(epoch).await;
        }
        let over = LEASE_OVER + GRANT_LIFE;
        loop {
            let left = over.saturating_sub(since.elapsed());
            let raised = timeout(left, Box::pin(self.ask_for_floor(client, epoch))).await;
            let failed = match raised {
                Some(Ok(())) => return Ok(()),
                Some(Err(failed)) => failed,
                None => "it does not answer".to_owned(),
            };
            if since.elapsed() >= over {
                tracing::warn!(
                    partition = client.name(),
                    failed,
                    "no floor was raised: what it may have granted has run out"
                );
                return Ok(());
            }
            sleep(RETRY).await;
        }
    }

    /// Asks whoever leads the partition now; in words, why it was not raised.
    async fn ask_for_floor(&self, client: PartitionClient<'_>, epoch: u64) -> Result<(), String> {
        match client.leader_here() {
            // What an earlier leader has granted it waits for once it leads.
            Some(partition) if !partition.leads() => {
                Err("its leader has just been elected".to_owned())
            }
            Some(partition) => partition
                .raise_fencing_epoch(epoch)
                .await
                .map_err(|error| chain(&error)),
            None => {
                self.transport
                    .raise_fencing_epoch(client.index, epoch)
                    .await
            }
        }
    }

    /// Has the partition's leader count and hold its rooms.
    pub async fn suspend_quotas(&self, at: usize, count: Count) -> Result<Counted, Uncounted> {
        if self.layout().is_abandoned(at) {
            return Ok(Counted::default());
        }
        let Some(partition) = self.client(at).leader_here() else {
            return self.transport.suspend_quotas(at, count).await;
        };
        let counted = unblock(move || partition.suspend_quotas(count));
        let counted = counted.await.map_err(|_| Uncounted::Unreachable)?;
        counted.map_err(|_| Uncounted::Older)
    }

    /// Gives the partition's leader its quotas, by the number of the count that they answer. If they do not arrive, it
    /// grants nothing.
    pub async fn grant_quotas(&self, at: usize, count: u64, quotas: &BTreeMap<QuotaKey, u64>) {
        match self.client(at).leader_here() {
            Some(partition) => partition.grant_quotas(count, quotas),
            None => self.transport.grant_quotas(at, count, quotas).await,
        }
    }

    /// As [`Partitions::sync_all`], after every partition has taken the newest desired state.
    pub async fn catch_up(&self) -> Vec<String> {
        for partition in self.clients().iter().filter_map(PartitionClient::local) {
            partition.sync_desired_state();
        }
        self.sync_all().await
    }

    /// Syncs this node's replicas and checks the other partitions' leaders, so that what is counted next is evidence.
    /// Returns the names of the partitions for which that failed.
    pub async fn sync_all(&self) -> Vec<String> {
        let mut clients = self.live_clients();
        clients.retain(|client| !client.is_left_out());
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
            return self.transport.is_standalone() || partition.has_lease();
        }
        let sent = Instant::now();
        match partition.ledger.sync().await {
            Ok(mark) => {
                partition.record_remote_scan(sent, mark.looked_ms);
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
