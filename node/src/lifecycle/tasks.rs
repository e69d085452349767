//! What a node does all the time: confirms its leases, takes leads, looks after its agents, moves rollouts.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use control::controller::{Controller, inheritance};
use partition::runtime::{Instant, every};
use partition::tasks::RENEW;
use partition::{Partition, chain, millis};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::replicas;
use crate::cluster::{compare, handover, members, regions};
use crate::local::Node;
use crate::{denials, idempotency};

/// Partition leaders look for silent agents and late answers so often.
const LOOK: Duration = Duration::from_secs(1);

impl Node {
    pub(super) fn run(self: Arc<Self>, store: raft::Store) {
        let mut tasks = self
            .tasks
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let stop = self.stop.clone();
        tasks.spawn(every(
            RENEW,
            stop.clone(),
            self.clone(),
            |node| async move { node.confirm().await },
        ));
        tasks.spawn(every(
            partition::clock::FOLLOW,
            stop.clone(),
            (),
            |()| async { partition::clock::follow() },
        ));
        if self.cluster.is_some() {
            tasks.spawn(replicas::supervise(self.clone(), store, stop.clone()));
            tasks.spawn(regions::bootstrap(self.clone(), stop.clone()));
        }
        tasks.spawn(every(LOOK, stop.clone(), self.clone(), |node| async move {
            let (partitions, leads) = (node.hosted(), node.leads());
            let is_queried = node.routes.is_queried();
            let maintain = move || {
                partitions.iter().for_each(|partition| {
                    partition.maintain_catalog(leads || is_queried && partition.leads())
                })
            };
            if let Err(error) = tokio::task::spawn_blocking(maintain).await {
                tracing::warn!(%error, "the agent catalog was not updated");
            }
        }));
        tasks.spawn(name_anew(self.clone(), stop.clone()));
        tasks.spawn(every(Duration::from_secs(600), stop.clone(), self.clone(), |node| async move {
            for partition in node.hosted().iter() {
                partition.forget_gone();
                if partition.leads() && let Err(error) = partition.prune().await {
                    tracing::warn!(partition = partition.ledger.name(), error = %chain(&error), "what is past its time was not removed; it is tried again");
                }
            }
        }));
        tasks.spawn(every(
            denials::WINDOW,
            stop.clone(),
            self.clone(),
            Node::summarise_denials,
        ));
        tasks.spawn(every(
            idempotency::PRUNE_EVERY,
            stop.clone(),
            self.clone(),
            idempotency::prune,
        ));
        if let Some(keep) = self.keep_absent {
            let pause = (keep / 10).clamp(LOOK, Duration::from_secs(60));
            tasks.spawn(every(
                pause,
                stop.clone(),
                self.clone(),
                move |node| async move {
                    for partition in node.hosted().iter().filter(|partition| partition.leads()) {
                        partition.expire(keep).await;
                    }
                },
            ));
        }
        tasks.spawn(follow_program(self.clone(), stop.clone()));
        tasks.spawn(members::follow_addresses(self.clone(), stop.clone()));
        tasks.spawn(members::keep(self.clone(), stop.clone()));
        tasks.spawn(handover::spare_others(self.clone(), stop.clone()));
        let compare = self.cluster.as_ref().map(|c| c.config.compare_every);
        if let Some(pause) = compare.filter(|pause| !pause.is_zero()) {
            tasks.spawn(every(pause, stop.clone(), self.clone(), compare::compare));
        }
        tasks.spawn(inheritance::run(self.context.clone(), stop.clone()));
        tasks.spawn(crate::notifications::run(self.clone(), stop.clone()));
        let retention = crate::retention::run(self.clone(), self.retention, stop.clone());
        tasks.spawn(retention);
        let controller = Controller::new(self.context.clone());
        tasks.spawn(async move { controller.run(stop).await });
    }

    /// Confirms the program with the control group, and the lead with each group that is led here, by linearizable
    /// reads; the lease counts from when the first was sent.
    pub(super) async fn confirm(&self) {
        let sent = Instant::now();
        if let Err(error) = self.control_ledger.sync().await {
            let now_ms = millis(sent.duration_since(self.started)).max(1);
            let begins = self.unconfirmed_ms.compare_exchange(
                0,
                now_ms,
                Ordering::Relaxed,
                Ordering::Relaxed,
            );
            if begins.is_ok() {
                tracing::warn!(error = %chain(&error), "the program was not confirmed: no offers for now");
            }
            return;
        }
        if self.unconfirmed_ms.swap(0, Ordering::Relaxed) != 0 {
            tracing::info!("the program is confirmed again");
        }
        let partitions = self.hosted();
        let confirm = partitions
            .iter()
            .map(|partition| partition.renew_lease(sent));
        futures::future::join_all(confirm).await;
    }
}

/// Starts the tasks of one replica.
pub(super) fn of_replica(partition: &Arc<Partition>, stop: &CancellationToken) -> JoinSet<()> {
    partition::tasks::of(partition, stop).into_iter().collect()
}

async fn follow_program(node: Arc<Node>, stop: CancellationToken) {
    let mut changes = node.control.changes();
    while let Some(Ok(())) = stop.run_until_cancelled(changes.changed()).await {
        for partition in node.hosted().iter() {
            partition.take_program();
        }
    }
}

/// Names what is pending whenever some gateway does not know it: a look at every agent, so not more often than each
/// second, and away from what may not wait.
async fn name_anew(node: Arc<Node>, stop: CancellationToken) {
    while stop
        .run_until_cancelled(node.unnamed.notified())
        .await
        .is_some()
    {
        for partition in node.hosted().iter().filter(|p| p.leads()) {
            let partition = partition.clone();
            let named =
                tokio::task::spawn_blocking(move || partition.notify_pending(&partition.program()));
            if let Err(error) = named.await {
                tracing::warn!(%error, "what is pending was not named");
            }
        }
        let _stops = stop.run_until_cancelled(tokio::time::sleep(LOOK)).await;
    }
}
