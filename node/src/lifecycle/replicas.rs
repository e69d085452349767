//! Starts and removes this node's partition replicas.
//!
//! A replica starts if the store has its data, if this node is one of its initial voters, or when a peer sends it a Raft
//! message. It is erased once its leader no longer lists this node, or its region is abandoned. One task does
//! both, so they never overlap.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use membership::observe::{self, Observed};
use partition::{Partition, chain};
use raft::{Bootstrap, Holding, NodeId, Store};
use state::inventory::Index;
use state::layout::{Layout, partition_name, stored_region};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::watchdog;
use crate::ledger::Replica;
use crate::local::Node;
use crate::peers::group::AnyGroup;
use crate::replicas::Running;
use crate::store::{StartError, group_of, start_group};

/// How often a node asks the others whether its replicas are still needed.
const COLLECT_EVERY: Duration = Duration::from_secs(10);

impl Node {
    /// Reloads the partition layout, starts the replicas that should run here, and erases those of abandoned regions.
    pub(super) async fn start_replicas(&self, store: &Store) -> Result<(), StartError> {
        let replicas = &self.replicas;
        let layout = Arc::new(Layout::of(&self.control.read(), replicas.standalone));
        let before = replicas.layout.swap(layout.clone());
        let requested = std::mem::take(&mut *replicas.requested.lock());
        // Consider each partition once, when it first appears. After that, start it only if a peer addresses it.
        let is_due = |at: &usize| !before.partitions().contains(at) || requested.contains(at);
        let missing = layout.live_partitions().filter(is_due);
        let missing = missing.filter(|partition| self.replica(*partition).is_none());
        let starting = missing.map(|at| self.start_replica(store, at, requested.contains(&at)));
        let started = futures::future::join_all(starting).await;
        let abandoned = |at: &usize| layout.is_abandoned(*at) && !before.is_abandoned(*at);
        for partition in layout.partitions().filter(abandoned) {
            if let Err(error) = self.discard_replica(store, partition).await {
                tracing::warn!(partition = partition_name(partition), error = %chain(&error), "cannot erase a replica of an abandoned region");
            }
        }
        started.into_iter().collect()
    }

    async fn discard_replica(&self, store: &Store, partition: usize) -> Result<(), raft::Fatal> {
        if let Some(replica) = self.replica(partition) {
            self.stop_replica(&replica).await;
        }
        if store.holding(group_of(partition))? == Holding::Replica {
            store.erase(group_of(partition)).await?;
            tracing::info!(
                partition = partition_name(partition),
                "erased a replica of an abandoned region"
            );
        }
        Ok(())
    }

    async fn start_replica(
        &self,
        store: &Store,
        partition: usize,
        requested: bool,
    ) -> Result<(), StartError> {
        let (name, id) = (partition_name(partition), group_of(partition));
        let holding = store.holding(id).map_err(|source| StartError::Read {
            name: name.clone(),
            source,
        })?;
        let initial = self.initial_voters(partition);
        let mut settings = self.replicas.settings.clone();
        settings.group.bootstrap = match holding {
            _ if self.cluster.is_none() => Bootstrap::Alone,
            Holding::Nothing if initial.contains(&self.id()) => Bootstrap::Voters(initial),
            Holding::Nothing | Holding::Trace if !requested => return Ok(()),
            _ => Bootstrap::Join,
        };
        let index = Index::default();
        let ledger = start_group(store, id.0, &name, index.mirror(), &settings).await?;
        let replica = Arc::new(Partition::new(
            partition,
            Arc::new(ledger),
            index,
            self.control.clone(),
            self.replicas.config.clone(),
            self.notices.clone(),
            self.cluster.is_some(),
        ));
        replica.share_learned(self.replicas.learned.clone());
        let leadership = replica.ledger.leadership();
        if leadership.leads {
            partition::tasks::take_lead(&replica, leadership.term).await;
        }
        let stop = self.stop.child_token();
        let recorder = control::leaks::record(
            replica.clone(),
            self.replicas.leak_rules.clone(),
            stop.clone(),
        );
        let mut tasks: JoinSet<()> = partition::tasks::of(&replica, &stop)
            .into_iter()
            .chain([
                recorder,
                control::volume::record(replica.clone(), stop.clone()),
            ])
            .map(|task| supervise::until("partition", stop.clone(), task))
            .collect();
        let core = watchdog::raft_core(replica.storage().group().leadership(), stop.clone());
        tasks.spawn(supervise::until("raft-core", stop.clone(), core));
        self.replicas.tasks.lock().insert(partition, (stop, tasks));
        self.replicas.running.rcu(|running| {
            let mut running = Running::clone(running);
            running.insert(partition, replica.clone());
            running
        });
        self.gateways
            .each_name(|gateway| replica.set_gateway_reachable(gateway, true));
        Ok(())
    }

    fn initial_voters(&self, partition: usize) -> BTreeSet<NodeId> {
        let documents = self.control.read();
        let initial = stored_region(&documents, partition).and_then(|region| {
            let at = partition - region.first_partition as usize;
            region.initial_voters.get(at)
        });
        let nodes = initial.into_iter().flat_map(|initial| &initial.nodes);
        nodes.copied().map(NodeId).collect()
    }

    /// Erases the replicas that have moved to other nodes.
    async fn collect_replicas(&self, store: &Store) -> Result<(), StartError> {
        let mut moved = self.hosted();
        moved.retain(|replica| !replica.storage().leads());
        // A removed node gets no Raft messages, so only a call of its own lets it log that it is refused.
        if moved.is_empty() && !self.has_lost_control_leader() {
            return Ok(());
        }
        let found = observe::nodes(self).await;
        moved.retain(|replica| self.has_moved(replica, &found));
        for replica in moved {
            self.stop_replica(&replica).await;
            // Check again now that the replica cannot acknowledge writes, in case it was added back. See
            // `Store::erase`.
            if !self.has_moved(&replica, &observe::nodes(self).await) {
                self.start_replica(store, replica.number(), true).await?;
                continue;
            }
            let name = replica.ledger.name();
            match store.erase(replica.storage().group().id()).await {
                Ok(()) => tracing::info!(partition = name, "erased a replica that has moved"),
                Err(error) => {
                    tracing::warn!(partition = name, error = %chain(&error), "cannot erase a replica that has moved");
                }
            }
        }
        Ok(())
    }

    fn has_moved(&self, replica: &Partition, nodes: &[Observed]) -> bool {
        observe::has_moved(nodes, &replica.storage().group().describe(), self.id())
    }

    async fn stop_replica(&self, replica: &Partition) {
        let partition = replica.number();
        self.replicas.running.rcu(|running| {
            let mut running = Running::clone(running);
            running.remove(&partition);
            running
        });
        let tasks = self.replicas.tasks.lock().remove(&partition);
        if let Some((stop, mut tasks)) = tasks {
            stop.cancel();
            tasks.shutdown().await;
        }
        replica.storage().group().release().await;
    }
}

/// Starts and erases replicas as the layout and group memberships change, until `stop` is cancelled.
pub(super) async fn supervise(node: Arc<Node>, store: Store, stop: CancellationToken) {
    let mut changes = node.control.changes();
    let mut collect = tokio::time::interval(COLLECT_EVERY);
    collect.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    collect.reset();
    changes.mark_changed();
    loop {
        let done = tokio::select! {
            () = stop.cancelled() => return,
            Ok(()) = changes.changed() => node.start_replicas(&store).await,
            () = node.replicas.wake.notified() => node.start_replicas(&store).await,
            _ = collect.tick() => node.collect_replicas(&store).await,
        };
        if let Err(error) = done {
            tracing::error!(error = %chain(&error), "cannot start a replica");
        }
    }
}
