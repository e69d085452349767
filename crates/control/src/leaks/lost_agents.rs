//! Finds the lost agents that another has replaced. Any other lost agent may still run its last config.
//!
//! A successor usually lands in another partition than its predecessor, so the control leader pairs them.

use std::collections::BTreeSet;

use partition::Partition;
use partition::client::Query;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inheritance::Predecessors;
use state::inventory::Row;

use super::{SILENT_MAX, checkpoint};
use crate::context::Context;
use crate::survey::scope::runs_no_collector;
use crate::survey::successors::{identity_keys, newcomer};

/// The lost agents that may still run. Blocks like any read of the partitions.
pub(crate) fn unreplaced(cx: &Context) -> Vec<Row> {
    let all = read(
        cx,
        &LostAgents {
            only_recorded: false,
        },
    )
    .into_iter();
    all.filter(|it| !it.is_replaced).map(|it| it.row).collect()
}

pub(crate) struct LostAgent {
    pub partition: usize,
    pub row: Row,
    pub is_replaced: bool,
}

/// A partition that does not respond has neither lost agents nor successors.
pub(crate) fn read(cx: &Context, query: &LostAgents) -> Vec<LostAgent> {
    let (found, _) = cx.partial(|| {
        let mut found = Vec::new();
        for (partition, rows) in cx.gather_each(query).into_iter().enumerate() {
            let rows = rows.into_iter().flatten();
            found.extend(rows.map(|row| LostAgent {
                partition,
                row,
                is_replaced: false,
            }));
        }

        for batch in found.chunks_mut(4 * SILENT_MAX) {
            let query = WithSuccessors(batch.iter().map(|it| it.row.clone()).collect());
            let replaced = BTreeSet::from_iter(cx.gather(&query).flatten());
            for lost in batch {
                lost.is_replaced = replaced.contains(&lost.row.uid);
            }
        }
        found
    });
    found
}

#[derive(Serialize, Deserialize)]
pub(crate) struct LostAgents {
    /// Only those whose time the recorder takes to go on.
    #[serde(rename = "only_unmasked")]
    pub only_recorded: bool,
}

partition::client::register!(LostAgents, "lost_agents");

impl Query for LostAgents {
    type Reply = Vec<Row>;

    fn run(&self, partition: &Partition) -> Vec<Row> {
        let may_run = |row: &&Row| row.may_run_unseen() && !runs_no_collector(row);
        if !self.only_recorded {
            let columns = partition.index().read();
            return columns
                .agents()
                .filter(may_run)
                .take(SILENT_MAX)
                .cloned()
                .collect();
        }

        let stored = partition.ledger.view().and_then(|it| checkpoint(&it));
        let recordings = stored.unwrap_or_default().overlays.into_values();
        let silent = recordings.filter(|it| !it.ended).flat_map(|it| it.silent);
        let uids = BTreeSet::from_iter(silent.filter_map(|it| Uid::from_wire(&it).ok()));

        let columns = partition.index().read();
        let rows = uids.iter().filter_map(|it| columns.agent(it));
        rows.filter(may_run).cloned().collect()
    }
}

/// Those of these lost agents that have a successor in the partition.
#[derive(Serialize, Deserialize)]
struct WithSuccessors(Vec<Row>);

partition::client::register!(WithSuccessors, "with_successors");

impl Query for WithSuccessors {
    type Reply = Vec<Uid>;

    fn run(&self, partition: &Partition) -> Vec<Uid> {
        let keys = identity_keys(&partition.control().read());
        let lost_after_ms = partition.lost_after_ms();
        let mut predecessors = Predecessors::default();
        for row in &self.0 {
            let keys = row.owner().and_then(|(family, _)| keys.get(family));
            let seen_ms = row.link_since_ms.saturating_sub(lost_after_ms);
            predecessors.add(keys.map_or(&[], Vec::as_slice), row.clone(), seen_ms);
        }

        let snapshot = partition.snapshot();
        let mut replaced = BTreeSet::new();
        for row in partition.index().read().agents().filter(|it| !it.is_sdk()) {
            // The newest pod on a node has replaced all the earlier ones.
            while let Some(old) = predecessors.of(&newcomer(row), lost_after_ms, &snapshot, |it| {
                !replaced.contains(&it)
            }) {
                replaced.insert(old);
            }
        }
        replaced.into_iter().collect()
    }
}
