//! Which records of absent agents expire.

use fleet::desired_state::{PinTarget, Snapshot};
use proto::store::Link;

use crate::inventory::{Columns, Row};

/// Whether the agent has been absent since `cutoff_ms` and nothing depends on its record.
pub fn is_expired(row: &Row, columns: &Columns, snapshot: &Snapshot, cutoff_ms: u64) -> bool {
    // Removing a member that vanished would remove its failure from the gate.
    let in_open_rollout = || {
        let mut rollouts = columns.listed.get(&row.uid).into_iter().flatten();
        rollouts.any(|id| {
            snapshot
                .rollout(id)
                .is_some_and(|(_, rollout)| !rollout.ended)
        })
    };
    let is_pinned = || {
        snapshot
            .pins
            .iter()
            .any(|pin| pin.target == PinTarget::Agent(*row.uid.as_bytes()))
    };
    matches!(row.link, Link::Lost | Link::Left)
        && row.link_since_ms <= cutoff_ms
        && !row.alias
        // Without its record, a stopped collector would be started when it returns.
        && !row.stopped
        // A vanished workload is unknown until it returns or an operator retires it.
        && !row.has_vanished()
        && !in_open_rollout()
        && !is_pinned()
}
