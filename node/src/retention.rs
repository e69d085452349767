//! Removes unreferenced bodies, old audit events and ended rollouts from the groups that this node leads.
//!
//! A pass runs every 10 minutes, or every tenth of the shorter of `--keep-audit` and `--keep-rollouts` if that is
//! sooner. The first pass comes that long after a start. One pass removes up to 1,000 rollouts, and a million audit
//! events per group.
//!
//! A group removes the oldest events of its chain and stores the last one's number and hash as a checkpoint. The same
//! Raft entry appends an `audit.prune` event that names the checkpoint.

use std::sync::Arc;
use std::time::Duration;

use partition::ledger::{act, delete, entry, table};
use partition::runtime::confirmed_ms;
use partition::{chain, millis};
use state::control::rollout_state;
use state::retention::{Retention, expired_rollouts, is_evidence};
use tokio_util::sync::CancellationToken;

use crate::ledger::{PruneError, Replica};
use crate::local::Node;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// Rollouts that one pass removes, in one entry.
const ROLLOUTS_PER_PASS: usize = 1_000;

/// Runs until the node stops.
pub async fn run(node: Arc<Node>, retention: Retention, stop: CancellationToken) {
    let periods = retention.audit.into_iter().chain(retention.rollouts);
    let pause = periods.min().map_or(PAUSE_MAX, |keep| keep / 10);
    let passes = async {
        loop {
            // Pausing first lets webhooks announce the events from before a restart.
            tokio::time::sleep(pause.clamp(PAUSE_MIN, PAUSE_MAX)).await;
            pass(&node, retention).await;
        }
    };
    stop.run_until_cancelled(passes).await;
}

async fn pass(node: &Node, retention: Retention) {
    let cutoff_ms = |keep| confirmed_ms().saturating_sub(millis(keep));
    let partitions = node.hosted();
    for partition in partitions.iter().filter(|partition| partition.leads()) {
        let group = partition.ledger.name();
        log(group, "bodies", partition.collect_bodies().await);
        if let Some(keep) = retention.audit {
            let pruned = partition
                .storage()
                .prune_audit("partition", cutoff_ms(keep));
            log(group, "audit events", pruned.await);
        }
    }
    if !node.leads() {
        return;
    }
    let control = &node.control_ledger;
    if let Some(keep) = retention.rollouts {
        let pruned = prune_rollouts(node, cutoff_ms(keep));
        log(control.name(), "rollouts", pruned.await);
    }
    if let Some(keep) = retention.audit {
        let pruned = control.prune_audit("controller", cutoff_ms(keep));
        log(control.name(), "audit events", pruned.await);
    }
}

async fn prune_rollouts(node: &Node, cutoff_ms: u64) -> Result<u64, PruneError> {
    let (writes, events): (Vec<_>, Vec<_>) = {
        let documents = node.control.read();
        let expired = expired_rollouts(&documents, cutoff_ms).into_iter();
        let expired = expired.filter(|it| !is_evidence(&documents, &it.value));
        let removals = expired.take(ROLLOUTS_PER_PASS).map(|doc| {
            let rollout = &doc.value;
            let state = rollout_state(rollout.state()).name();
            let detail = format!("family {} revision {}, {state}", rollout.family, rollout.to);
            let object = format!("rollout/{}", rollout.id);
            (
                delete(table::ROLLOUT, rollout.id.as_str(), doc.version),
                act("controller", "rollout.prune", object, detail),
            )
        });
        removals.unzip()
    };
    let removed = writes.len() as u64;
    if removed > 0 {
        let removal = entry(writes, events);
        node.control_ledger.propose_here(removal).await?;
    }
    Ok(removed)
}

fn log(group: &str, kind: &str, outcome: Result<u64, impl std::error::Error>) {
    match outcome {
        Ok(0) => {}
        Ok(removed) => tracing::info!(group, kind, removed, "retention removed old data"),
        Err(error) => {
            tracing::warn!(group, kind, error = %chain(&error), "retention failed; retrying on the next pass")
        }
    }
}
