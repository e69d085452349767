//! The latency histograms of a node.

use latency::{Latency, LatencyFamily};
use prometheus_client::registry::Registry;
use raft::GroupId;

use crate::local::Node;

#[derive(Clone)]
pub(super) struct Latencies {
    log_syncs: Latency,
    commits: LatencyFamily,
    control_commits: Latency,
    inventory_commits: Latency,
    reconcile_passes: Latency,
}

impl Default for Latencies {
    fn default() -> Self {
        // By kind, since a cluster can have hundreds of groups.
        let commits = LatencyFamily::new(
            "muster_raft_commit_duration_seconds",
            "Time from proposing an entry on its leader until it is committed and applied",
            "kind",
        );
        Latencies {
            log_syncs: Latency::new(
                "muster_log_sync_duration_seconds",
                "Duration of an fsync of the Raft log",
            ),
            control_commits: commits.series("control"),
            inventory_commits: commits.series("inventory"),
            commits,
            reconcile_passes: Latency::new(
                "muster_controller_reconcile_duration_seconds",
                "Duration of a reconcile pass over all open rollouts",
            ),
        }
    }
}

impl Latencies {
    pub(super) fn register(&self, registry: &mut Registry) {
        self.log_syncs.register(registry);
        self.commits.register(registry);
        self.reconcile_passes.register(registry);
    }

    /// Records what this node times from now on. Repeating the call changes nothing.
    pub(super) fn attach(&self, node: &Node) {
        let own = self.clone();
        node.tally
            .on_pass(move |took| own.reconcile_passes.record(took));
        if let Some(store) = node.open_store() {
            store.on_log_sync(move |took| own.log_syncs.record(took));
            store.on_commit(move |group, took| match group {
                GroupId(0) => own.control_commits.record(took),
                _ => own.inventory_commits.record(took),
            });
        }
    }
}
