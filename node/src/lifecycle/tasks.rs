//! A node's background tasks: lease renewal, cleanup, cluster membership and the rollout controller.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use membership::contacts::PROBE_INTERVAL;
use membership::{handover, reconcile, regions};
use partition::runtime::{Instant, every, unblock};
use partition::tasks::RENEW;
use partition::{chain, millis};
use tokio_util::sync::CancellationToken;

use super::{replicas, watchdog};
use crate::cluster::{compare, follow_addresses};
use crate::local::Node;
use crate::{denials, idempotency, last_run};

const TICK: Duration = Duration::from_secs(1);
const PRUNE_EVERY: Duration = Duration::from_secs(600);

/// A replica counts as stale after 5 s. While the controller keeps its pace, none gets older than this.
const REFRESH_AFTER_MS: u64 = 2_500;

impl Node {
    pub(super) fn spawn_tasks(self: Arc<Self>, store: raft::Store, switch: crate::storage::Switch) {
        let (node, stop) = (|| self.clone(), || self.stop.clone());
        let renew = |node: Arc<Node>| async move { node.renew_leases().await };
        self.spawn("leases", every(RENEW, stop(), node(), renew));
        self.spawn("probes", every(PROBE_INTERVAL, stop(), node(), probe));
        self.spawn(
            "last-run",
            every(last_run::WRITE_INTERVAL, stop(), node(), note_run),
        );
        if self.cluster.is_some() {
            self.spawn("replicas", replicas::supervise(node(), store, stop()));
            self.spawn("addresses", follow_addresses(node(), stop()));
            self.spawn("membership", run_membership(node(), stop()));
            self.spawn("refresh", every(TICK / 2, stop(), node(), refresh_replicas));
        }
        self.spawn("catalogs", every(TICK, stop(), node(), update_catalogs));
        self.spawn("pending", resend_pending(node(), stop()));
        self.spawn(
            "prune",
            every(PRUNE_EVERY, stop(), node(), prune_partitions),
        );
        let summarising = every(denials::WINDOW, stop(), node(), Node::summarise_denials);
        self.spawn("denials", summarising);
        self.spawn(
            "idempotency",
            every(PRUNE_EVERY, stop(), node(), idempotency::prune),
        );
        let soonest = self
            .archive_after
            .min(self.keep_absent.unwrap_or(Duration::MAX));
        let period = (soonest / 10).clamp(TICK, Duration::from_secs(60));
        self.spawn("expiry", every(period, stop(), node(), remove_absent));
        self.spawn("desired-state", follow_desired_state(node(), stop()));
        let compare = self.cluster.as_ref().map(|c| c.config.compare_every);
        if let Some(period) = compare.filter(|period| !period.is_zero()) {
            self.spawn("compare", every(period, stop(), node(), compare::compare));
        }
        self.spawn("notifications", crate::notifications::run(node(), stop()));
        self.spawn("storage", crate::storage::run(node(), switch, stop()));
        self.spawn(
            "retention",
            crate::retention::run(node(), self.retention, stop()),
        );
        for task in control::tasks(&self.context, &self.stop) {
            self.spawn("controller", task);
        }
        self.spawn("watchdog", watchdog::controller(node(), stop()));
        let leadership = self.control_ledger.group().leadership();
        self.spawn("raft-core", watchdog::raft_core(leadership, stop()));
    }

    /// The task must run until the node stops.
    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks
            .lock()
            .spawn(supervise::until(name, self.stop.clone(), task));
    }

    /// Renews the leases under which this node's partition leaders may offer configs.
    ///
    /// Linearizable reads confirm that the desired state is current, and that this node still leads each partition. A
    /// lease counts from before the first read was sent.
    pub(super) async fn renew_leases(&self) {
        let sent = Instant::now();
        if let Err(error) = self.control_ledger.sync().await {
            let now_ms = millis(sent.duration_since(self.started)).max(1);
            let first_failure = self.sync_failing_since_ms.compare_exchange(
                0,
                now_ms,
                Ordering::Relaxed,
                Ordering::Relaxed,
            );
            if first_failure.is_ok() {
                tracing::warn!(error = %chain(&error), "cannot reach the control leader; this node offers no configs until it can");
            }
            return;
        }
        if self.sync_failing_since_ms.swap(0, Ordering::Relaxed) != 0 {
            tracing::info!("reached the control leader again; config offers resume");
        }
        let partitions = self.hosted();
        let confirm = partitions
            .iter()
            .map(|partition| partition.renew_lease(sent));
        futures::future::join_all(confirm).await;
    }
}

async fn probe(node: Arc<Node>) {
    membership::probe(&*node).await;
}

async fn note_run(node: Arc<Node>) {
    let dir = node.data_dir.clone();
    let _stopping = unblock(move || last_run::write(&dir)).await;
}

async fn remove_absent(node: Arc<Node>) {
    for partition in node.hosted().iter().filter(|it| it.leads()) {
        if let Some(keep) = node.keep_absent {
            partition.expire(keep).await;
        }
        partition.archive(node.archive_after).await;
    }
}

async fn run_membership(node: Arc<Node>, stop: CancellationToken) {
    let resign = |()| handover::resign_if_unfit(&*node);
    futures::join!(
        regions::bootstrap(&*node, stop.clone()),
        reconcile::run(&*node, stop.clone()),
        every(handover::FITNESS_INTERVAL, stop, (), resign),
    );
}

/// Syncs the control leader's replicas while the controller cannot. It waits more than 5 s to fence a lost region, and the
/// leader's own region must not be reported as unavailable meanwhile.
async fn refresh_replicas(node: Arc<Node>) {
    if !node.leads() {
        return;
    }
    let is_due = |index: usize| {
        let replica = node.client(index).local();
        replica.is_some_and(|replica| replica.evidence_age_ms() > REFRESH_AFTER_MS)
    };
    let others = node.layout().partitions().filter(|index| !is_due(*index));
    let due = node.without(others.collect());
    // A partition without a leader must not delay the next refresh of the others.
    let _unreadable = tokio::time::timeout(TICK, due.sync_all()).await;
}

async fn update_catalogs(node: Arc<Node>) {
    let (partitions, leads) = (node.hosted(), node.leads());
    let is_queried = node.routes.is_queried();
    let update = move || {
        for partition in partitions {
            partition.maintain_catalog(leads || is_queried && partition.leads());
        }
    };
    let _stopping = unblock(update).await;
}

async fn prune_partitions(node: Arc<Node>) {
    for partition in node.hosted() {
        partition.forget_gone();
        let prune = async {
            partition.prune().await?;
            match node.keep_absent {
                Some(keep) => partition.expire_archive(keep).await,
                None => Ok(()),
            }
        };
        if partition.leads()
            && let Err(error) = prune.await
        {
            tracing::warn!(partition = partition.ledger.name(), error = %chain(&error), "cannot remove expired data; will retry");
        }
    }
}

/// A change can cost a scan of every agent, so this runs on a blocking thread. The rest after it lets a burst of changes,
/// such as the steps of an overlay's families, share one scan.
async fn follow_desired_state(node: Arc<Node>, stop: CancellationToken) {
    let mut changes = node.control.changes();
    while let Some(Ok(())) = stop.run_until_cancelled(changes.changed()).await {
        let (began, partitions) = (Instant::now(), node.hosted());
        let follow = move || partitions.iter().for_each(|it| it.sync_desired_state());
        let _stopping = unblock(follow).await;
        let rest = tokio::time::sleep((3 * began.elapsed()).min(RENEW));
        let _cancelled = stop.run_until_cancelled(rest).await;
    }
}

/// On request, tells the gateways again which agents have pending work. This scans every agent, so it runs on a
/// blocking thread and at most once a second.
async fn resend_pending(node: Arc<Node>, stop: CancellationToken) {
    while stop
        .run_until_cancelled(node.resend_requested.notified())
        .await
        .is_some()
    {
        for partition in node.hosted().iter().filter(|p| p.leads()) {
            let partition = partition.clone();
            let notified = unblock(move || partition.notify_pending(&partition.snapshot()));
            let _stopping = notified.await;
        }
        let _cancelled = stop.run_until_cancelled(tokio::time::sleep(TICK)).await;
    }
}
