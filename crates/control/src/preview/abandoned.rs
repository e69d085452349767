//! Warns when a masked revision would open a disk queue that an earlier one left behind. Masking comes before the queue.

use std::collections::BTreeSet;

use otelconfig::read::model::{Config, Kind};
use partition::client::Query;
use partition::control::{Documents, config_map};
use partition::{Candidate, Partition, merged_config};
use primitives::wording::plural;
use proto::api::{Finding, FindingKind};
use proto::store;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::revisions::checks::warning;

/// `candidates` are by partition.
pub(super) fn reopened_queues(
    cx: &Context,
    documents: &Documents,
    revision: &store::Revision,
    candidates: &[Vec<Candidate>],
) -> Option<Finding> {
    let stable = documents.stable_revision(&revision.family)?;
    // Reading each member's record is slow, and few revisions add an exporter.
    let added = &exporters(revision) - &exporters(stable);
    if added.is_empty() || documents.masking(revision).is_empty() {
        return None;
    }

    let query = |all: &Vec<Candidate>| Abandoned {
        agents: all
            .iter()
            .filter(|it| it.role.is_some())
            .map(|it| it.uid)
            .collect(),
        exporters: added.clone(),
    };
    let queries = Vec::from_iter(candidates.iter().map(query).enumerate());
    // A node of the previous release does not know this query, and must not fail the preview.
    let (replies, _) = cx.partial(|| cx.scatter(&queries));
    let found = Vec::from_iter(replies.into_iter().flatten().flatten());

    let message = format!(
        "this opens a disk queue of exporter {} again, on {}. Records that were queued before masking will leave unmasked",
        found.first()?,
        plural(found.len() as u64, "agent")
    );
    Some(warning(FindingKind::Agents, "", message))
}

fn exporters(revision: &store::Revision) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for role in &revision.roles {
        let merged = merged_config(&config_map(&role.config)).unwrap_or_default();
        all.extend(
            Config::of(&merged)
                .defined(Kind::Exporter)
                .map(str::to_owned),
        );
    }
    all
}

/// For each of these agents that has left a queue of one of these exporters behind, that exporter.
#[derive(Serialize, Deserialize)]
struct Abandoned {
    agents: Vec<Uid>,
    exporters: BTreeSet<String>,
}

partition::client::register!(Abandoned, "abandoned_queues");

impl Query for Abandoned {
    type Reply = Vec<String>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let exporter = |uid: &Uid| {
            let (_, agent) = partition.agent(*uid).ok()??;
            let mut abandoned = agent.account.iter().flat_map(|it| &it.abandoned);
            abandoned.find_map(|it| self.exporters.get(&it.exporter).cloned())
        };
        self.agents.iter().filter_map(exporter).collect()
    }
}
