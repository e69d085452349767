//! Finds events, logs them and delivers them to webhooks, on the control leader.
//!
//! Each source of events commits its deliveries and log entries in the same entry as its progress, so a failover neither loses nor
//! repeats an event. Delivery itself is at least once: a receiver recognises a repeat by its `webhook-id`.

mod cluster;
mod conditions;
mod delivery;
pub mod event;
mod incidents;
pub mod known;
mod leaks;
pub mod log;
pub mod outbox;
mod rollouts;
pub mod send;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use conditions::Watcher;
use outbox::Subscribers;
use partition::chain;
use partition::ledger::{Fatal, ProposeError};
use partition::runtime::is_time_confirmed;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use crate::local::Node;

const TICK: Duration = Duration::from_secs(1);
/// The shortest pause between scans of the fleet.
const SCAN_PAUSE: Duration = Duration::from_secs(5);
/// A scan is followed by a pause this many times as long, which bounds its share of a core.
const SCAN_REST: u32 = 50;

/// Why a pass ended early. The next one starts from what is stored.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Read(#[from] Fatal),
    #[error(transparent)]
    Store(#[from] ProposeError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// Runs until the node stops.
pub async fn run(node: Arc<Node>, stop: CancellationToken) {
    let all = async {
        tokio::join!(
            follow_rollouts(&node),
            follow_fleet(&node),
            follow_leaks(&node),
            follow_cluster(&node)
        )
    };
    stop.run_until_cancelled(Box::pin(all)).await;
}

/// Queues rollout events, and gives each webhook a task of its own so that a slow receiver delays no other.
async fn follow_rollouts(node: &Arc<Node>) {
    let mut approvals = Watcher::approvals();
    let mut tasks = JoinSet::new();
    let mut senders: HashMap<String, AbortHandle> = HashMap::new();
    loop {
        tokio::time::sleep(TICK).await;
        let subscribers = active_subscribers(node).await;
        warn(rollouts::follow_audit(node, &subscribers).await);
        warn(approvals.announce(node, &subscribers).await);
        while tasks.try_join_next().is_some() {}
        senders.retain(|_, sender| !sender.is_finished());
        for webhook in subscribers.webhooks {
            let node = node.clone();
            senders
                .entry(webhook.value.name.clone())
                .or_insert_with(|| {
                    tasks.spawn(async move { warn(send::due(&node, &webhook).await) })
                });
        }
    }
}

async fn follow_fleet(node: &Arc<Node>) {
    let mut watchers = [
        Watcher::gaps(),
        Watcher::outliers(),
        Watcher::violations(),
        Watcher::lost_data(),
        Watcher::backlogs(),
        Watcher::stopped_sources(),
        Watcher::waiting_tokens(),
    ];
    let mut pause = SCAN_PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        let subscribers = active_subscribers(node).await;
        let began = Instant::now();
        // Other nodes' partitions are checked by the scan itself.
        if node.partial(|| ()).1.is_empty() {
            for watcher in &mut watchers {
                warn(watcher.announce(node, &subscribers).await);
            }
        }
        pause = (began.elapsed() * SCAN_REST).clamp(SCAN_PAUSE, 12 * SCAN_PAUSE);
    }
}

/// Apart from the fleet's scans, which wait for partitions that cannot be read.
async fn follow_cluster(node: &Arc<Node>) {
    let mut watcher = Watcher::cluster();
    loop {
        tokio::time::sleep(SCAN_PAUSE).await;
        warn(
            watcher
                .announce(node, &active_subscribers(node).await)
                .await,
        );
    }
}

async fn follow_leaks(node: &Arc<Node>) {
    let (mut watcher, mut pause) = (Watcher::leaks(), SCAN_PAUSE);
    loop {
        tokio::time::sleep(pause).await;
        let has_overlays = !node.control.read().overlays.is_empty();
        // An incident that ends at a wrong date would hide every later one.
        if !has_overlays
            || !is_time_confirmed()
            || !node.leads()
            || node.control_ledger.sync().await.is_err()
        {
            *node.leak_scan.lock() = None;
            continue;
        }
        // Without its subscribers, a leak would be recorded as announced.
        let subscribers = stored_subscribers(node);
        let began = Instant::now();
        match subscribers {
            Ok(subscribers) => {
                warn(watcher.announce(node, &subscribers).await);
                warn(incidents::announce(node, &subscribers).await);
            }
            Err(error) => warn(Err(error.into())),
        }
        pause = (began.elapsed() * SCAN_REST).clamp(SCAN_PAUSE, 12 * SCAN_PAUSE);
    }
}

/// None unless this node is the confirmed control leader.
async fn active_subscribers(node: &Node) -> Subscribers {
    let read = || {
        stored_subscribers(node).unwrap_or_else(|error| {
            warn(Err(error.into()));
            Subscribers::default()
        })
    };
    if !node.leads() || read().audit_seq().is_none() || node.control_ledger.sync().await.is_err() {
        return Subscribers::default();
    }
    read()
}

fn stored_subscribers(node: &Node) -> Result<Subscribers, Fatal> {
    Subscribers::read(&node.control_ledger.view()?)
}

fn warn(outcome: Result<(), Error>) {
    match outcome {
        // A conflict means that a webhook was removed, that another source logged first, or that another leader took over.
        Ok(()) | Err(Error::Store(ProposeError::Conflict(_))) => {}
        Err(error) => {
            tracing::warn!(error = %chain(&error), "cannot process notifications; retrying on the next pass")
        }
    }
}
