//! Limits the number of stored idempotency keys. The API binds each key to the first request that uses it.

use std::sync::Arc;

use partition::chain;
use partition::ledger::Fatal;
use partition::ledger::{View, delete, entry, table};
use proto::store::{RequestBinding, Write};

use crate::local::Node;

/// Exceeds the number of idempotency keys that all Raft groups together remember.
const KEPT: usize = 100_000;
/// The most deletions in one Raft entry.
const PRUNED_AT_ONCE: usize = 10_000;

/// Removes the oldest bindings beyond the limit.
pub(crate) async fn prune(node: Arc<Node>) {
    if !node.leads() {
        return;
    }
    let ledger = node.control_ledger.clone();
    let found = partition::runtime::unblock(move || surplus(&ledger.view()?, KEPT)).await;
    match found.unwrap_or_else(|error| Err(Fatal::because("scan idempotency keys", error))) {
        Ok(writes) => {
            for writes in writes.chunks(PRUNED_AT_ONCE) {
                remove(&node, writes.to_vec()).await;
            }
        }
        Err(error) => tracing::warn!(error = %chain(&error), "cannot read idempotency keys"),
    }
}

/// The deletions that leave only the newest `kept` bindings.
pub fn surplus(view: &View, kept: usize) -> Result<Vec<Write>, Fatal> {
    let mut all: Vec<_> = view
        .scan::<RequestBinding>(table::REQUEST, &[])
        .collect::<Result<_, _>>()?;
    all.sort_unstable_by_key(|(_, version, _)| std::cmp::Reverse(*version));
    Ok(all
        .into_iter()
        .skip(kept)
        .map(|(id, version, _)| delete(table::REQUEST, id, version))
        .collect())
}

pub async fn remove(node: &Node, writes: Vec<Write>) {
    if let Err(error) = node.control_ledger.propose(entry(writes, vec![])).await {
        tracing::warn!(error = %chain(&error), "cannot free idempotency keys");
    }
}
