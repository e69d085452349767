//! The agents that a rollout would take from other families. A move between roles of one family is not a takeover.

use std::collections::{BTreeMap, BTreeSet};

use fleet::churn::Identity;
use partition::client::Query;
use partition::{Candidate, Partition};
use primitives::wording::plural;
use proto::api::{self, FindingKind};
use proto::uid::Uid;

use super::Inputs;
use crate::revisions::checks::warning;

impl Inputs<'_> {
    /// The number of agents, absent ones included, by their current family.
    pub(super) fn takeovers(&self) -> Vec<(String, u64)> {
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        let is_taken = |c: &&Candidate| !c.owned && c.role.or(c.absent_from).is_some();
        let taken = self.all_candidates().filter(is_taken);
        for (family, _) in taken.filter_map(|c| c.taken_from.as_ref()) {
            *counts.entry(family.clone()).or_default() += 1;
        }
        counts.into_iter().collect()
    }

    pub(super) fn describe_takeovers(
        &self,
        takeovers: &[(String, u64)],
        shown: &mut api::PreviewResponse,
    ) {
        for (family, count) in takeovers {
            let agents = plural(*count, "agent");
            shown.takeover_counts.push(api::Takeover {
                family: family.clone(),
                agents: *count,
            });
            if !self.documents.families.contains_key(family) {
                let message = format!(
                    "family {family} is deleted, and with it what {agents} ran there: a rollback gives them the baseline of their role"
                );
                shown
                    .findings
                    .push(warning(FindingKind::Agents, "", message));
            }
        }
    }

    /// How many present workloads are taken from a family. A pod and its replacement count once.
    pub(super) fn workloads_taken(&self, family: &str) -> usize {
        let is_taken = |c: &&Candidate| {
            c.role.is_some() && !c.owned && c.taken_from.as_ref().is_some_and(|it| it.0 == family)
        };
        let query = |partition: &Vec<Candidate>| {
            let uids = partition.iter().filter(is_taken).map(|c| c.uid).collect();
            Workloads(uids, self.new_settings.identity.clone())
        };
        let queries: Vec<_> = self.candidates.iter().map(query).enumerate().collect();
        let replies = self.cx.scatter(&queries).into_iter().flatten();
        replies.flatten().collect::<BTreeSet<_>>().len().max(1)
    }
}

/// Returns each agent's workload identity under these attribute keys, or its uid if it has none.
#[derive(serde::Serialize, serde::Deserialize)]
struct Workloads(Vec<Uid>, Vec<String>);

partition::client::register!(Workloads, "workloads");

impl Query for Workloads {
    type Reply = Vec<Result<Identity, Uid>>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let workload = |uid: &Uid| {
            let row = columns.row(uid);
            row.and_then(|row| Identity::of(&self.1, &row.token, row))
                .ok_or(*uid)
        };
        self.0.iter().map(workload).collect()
    }
}
