//! Which records of absent agents expire, and which move to the archive.

use fleet::desired_state::{PinTarget, Snapshot};
use primitives::selector::Facts;
use proto::store::{self, Link};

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

/// Whether the agent is a pod that has been gone since `cutoff_ms`, and that nothing needs in memory.
pub fn is_departed(row: &Row, columns: &Columns, snapshot: &Snapshot, cutoff_ms: u64) -> bool {
    is_expired(row, columns, snapshot, cutoff_ms)
        && row.get("k8s.pod.name").is_some()
        // Its collector is part of the evidence for as long as it may run.
        && !row.may_run_unseen()
        // A successor may still come for its labels and refusals.
        && !row.inheritable
}

/// What the archive keeps of a record. It refers to no body, so that those can be collected.
pub fn archived(agent: &store::Agent, now_ms: u64) -> store::Agent {
    store::Agent {
        archived_ms: now_ms,
        attributes: agent.attributes.clone(),
        token_labels: agent.token_labels.clone(),
        link: agent.link,
        link_since_ms: agent.link_since_ms,
        last_seen_ms: agent.last_seen_ms,
        transport: agent.transport.clone(),
        delivery: agent.delivery.as_ref().map(|it| store::Delivery {
            family: it.family.clone(),
            role: it.role.clone(),
            revision: it.revision,
            hash: it.hash.clone(),
            state: it.state,
            ..store::Delivery::default()
        }),
        ..decided(agent)
    }
}

/// The part of a record that an agent cannot report, and gets back if it returns from the archive.
pub fn decided(agent: &store::Agent) -> store::Agent {
    store::Agent {
        uid: agent.uid.clone(),
        first_seen_ms: agent.first_seen_ms,
        token: agent.token.clone(),
        needs_trust: agent.needs_trust,
        operator_labels: agent.operator_labels.clone(),
        refused: agent.refused.clone(),
        granted: agent.granted.clone(),
        resolved_epoch: agent.resolved_epoch,
        kept_from: agent.kept_from.clone(),
        predecessor: agent.predecessor.clone(),
        successor: agent.successor.clone(),
        ..store::Agent::default()
    }
}
