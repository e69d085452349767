//! Counts the agents whose collectors do not send their errors.

use std::collections::{BTreeMap, BTreeSet};

use control::survey::drift::Norms;
use partition::Partition;
use partition::client::Query;
use proto::store::Link;
use proto::uid::Uid;

use super::filter::Filter;
use crate::Api;

/// Counts running collectors by family and revision. Those without a family count only if they have sent no error.
#[derive(serde::Serialize, serde::Deserialize)]
struct ErrorSources(Filter);

partition::client::register!(ErrorSources, "error_sources");

impl Query for ErrorSources {
    type Reply = Vec<(Option<(String, u64)>, u64)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let logging: BTreeSet<Uid> = partition.usages().logs().keys().copied().collect();
        let catalog = partition.catalog();
        let statuses = catalog.by_class(|cohort| Some(cohort.status));
        let mut counts = vec![0_u64; statuses.len()];
        for (table, slots) in self.0.select(&catalog, &Norms::default()).tables() {
            for &slot in slots {
                let class = table.class(slot).index();
                let is_counted = match statuses[class].and_then(|it| it.owner.as_ref()) {
                    Some(owner) => !owner.stopped,
                    None => !logging.contains(&table.uid(slot)),
                };
                counts[class] += u64::from(is_counted);
            }
        }
        let mut revisions: BTreeMap<_, u64> = BTreeMap::new();
        for (status, agents) in statuses.iter().zip(counts) {
            if let Some(status) = status
                && agents > 0
                && status.link == Link::Connected
            {
                let owner = status.owner.as_ref();
                let revision = owner.map(|it| (it.family.to_string(), it.revision));
                *revisions.entry(revision).or_default() += agents;
            }
        }
        revisions.into_iter().collect()
    }
}

impl Api {
    pub(super) fn uncollected(&self, filter: Filter) -> u64 {
        let mut total = 0;
        for (revision, agents) in self.node.gather(&ErrorSources(filter)).flatten() {
            if !revision.is_some_and(|(family, number)| self.node.collects_errors(&family, number))
            {
                total += agents;
            }
        }
        total
    }
}
