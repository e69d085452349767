//! Upkeep of the control group's storage: the switch to format 2, its migration, and freeing memory and disk.

use std::sync::Arc;
use std::time::{Duration, Instant};

use partition::chain;
use partition::ledger::{ProposeError, now_ms};
use partition::runtime::unblock;
use state::control::storage;
use tokio_util::sync::CancellationToken;

use crate::local::Node;

/// Between two entries, which paces a migration.
const PAUSE: Duration = Duration::from_millis(200);
/// A revision or rollout leaves memory after one to two such periods without a reader. Unused parts are removed as often.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Whether and why this node would switch the cluster to the newest format.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    Never,
    /// It started with an empty data directory.
    NewNode,
    Upgrade,
}

pub async fn run(node: Arc<Node>, switch: Switch, stop: CancellationToken) {
    let passes = async {
        let (mut swept, mut is_migrated, mut cleaned) = (Instant::now(), false, None);
        loop {
            if !is_migrated && node.leads() {
                is_migrated = migrate(&node, switch)
                    .await
                    .inspect_err(warn)
                    .unwrap_or(false);
            }
            if swept.elapsed() >= SWEEP_INTERVAL {
                swept = Instant::now();
                node.control.evict();
                let deleted = node.control.read().gone.values().map(|it| it.version).max();
                if node.leads()
                    && deleted != cleaned
                    && remove_parts(&node).await.inspect_err(warn).unwrap_or(false)
                {
                    cleaned = deleted;
                }
            }
            tokio::time::sleep(if is_migrated { SWEEP_INTERVAL } else { PAUSE }).await;
        }
    };
    stop.run_until_cancelled(passes).await;
}

/// Proposes the next step, if one is possible. True when none is left.
async fn migrate(node: &Node, switch: Switch) -> Result<bool, ProposeError> {
    let documents = node.control.shared();
    if documents.format() < storage::FORMAT {
        if switch == Switch::Never {
            return Ok(true);
        }
        // The switch is refused if one of these records changes before it commits.
        if node.cluster.is_some() && !membership::settings::keeping_format(&documents).is_empty() {
            return Ok(false);
        }
        let status = node.control_ledger.group().status();
        let members = status.voters.iter().chain(&status.learners);
        let others = Vec::from_iter(members.filter(|id| **id != node.id()).map(|id| id.0));
        if let Some(mut entry) = storage::switch(&documents, &others, now_ms()) {
            // A new installation has nothing to upgrade.
            if switch == Switch::NewNode && documents.families.is_empty() {
                entry.acts.clear();
            }
            node.control_ledger.propose_here(entry).await?;
        }
        return Ok(false);
    }
    let left = storage::unmigrated(&documents).count();
    let Ok(Some(batch)) = unblock(move || storage::migration(&documents)).await else {
        if left > 0 {
            tracing::error!(
                left,
                "cannot convert revisions to storage format 2; they stay as they are until the next start"
            );
        }
        return Ok(true);
    };
    node.control_ledger.propose_here(batch).await?;
    let left = storage::unmigrated(&node.control.read()).count();
    tracing::info!(left, "converted revisions to storage format 2");
    Ok(left == 0)
}

/// True when no unused part is left.
async fn remove_parts(node: &Node) -> Result<bool, ProposeError> {
    let documents = node.control.shared();
    let Ok(Some(removal)) = unblock(move || storage::removal(&documents)).await else {
        return Ok(true);
    };
    node.control_ledger.propose_here(removal).await?;
    Ok(false)
}

fn warn(error: &ProposeError) {
    if !matches!(error, ProposeError::Conflict(_)) && !error.is_leaderless() {
        tracing::warn!(error = %chain(error), "storage upkeep failed; retrying");
    }
}
