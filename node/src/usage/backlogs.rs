//! Finds the agents whose exporters hold a backlog in memory.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use proto::api::{Backlog, ListBacklogsResponse};
use proto::store::Link;
use proto::uid::Uid;
use proto::wire::Encoded;
use state::inventory::Row;

use super::queries::Scope;
use crate::local::Node;

const LISTED_MAX: usize = 100;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct ListBacklogs {
    pub scope: Scope,
    /// Empty: any.
    pub uids: BTreeSet<Uid>,
    /// The IDs of rollouts, of which one made the agent's last offer. Empty: any.
    pub rollouts: BTreeSet<String>,
}

partition::client::register!(ListBacklogs, "list_backlogs");

impl Query for ListBacklogs {
    type Reply = Encoded<ListBacklogsResponse>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let candidates = partition.usages().with_queues(now_ms());
        let describe = |uid: Uid| {
            let name = {
                let columns = partition.index().read();
                let row = columns.agent(&uid)?;
                self.includes(row).then(|| row.name())?
            };
            let backlog = partition.backlog(uid)?;
            Some(Backlog {
                uid: uid.to_string(),
                name,
                exporters: backlog.exporters,
                records: backlog.records,
            })
        };
        let backlogs = candidates.into_iter().filter_map(describe);
        Encoded(merge(backlogs.map(of_agent)))
    }
}

impl ListBacklogs {
    fn includes(&self, row: &Row) -> bool {
        let rollout = row.delivery.as_ref().map_or("", |it| &*it.rollout);
        row.link == Link::Connected
            && !row.stopped
            && (self.uids.is_empty() || self.uids.contains(&row.uid))
            && (self.rollouts.is_empty() || self.rollouts.contains(rollout))
            && self.scope.includes(row)
    }
}

impl Node {
    pub fn list_backlogs(&self, query: &ListBacklogs) -> ListBacklogsResponse {
        merge(self.gather(query).map(|Encoded(part)| part))
    }
}

fn of_agent(backlog: Backlog) -> ListBacklogsResponse {
    ListBacklogsResponse {
        agents: 1,
        records: backlog.records,
        backlogs: vec![backlog],
        unreadable: vec![],
    }
}

/// Counts all backlogs, and keeps the largest.
fn merge(parts: impl Iterator<Item = ListBacklogsResponse>) -> ListBacklogsResponse {
    let mut all = ListBacklogsResponse::default();
    for part in parts {
        all.agents += part.agents;
        all.records = all.records.saturating_add(part.records);
        all.backlogs.extend(part.backlogs);
    }
    all.backlogs.sort_by_key(|it| Reverse(it.records));
    all.backlogs.truncate(LISTED_MAX);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_totals_include_backlogs_that_are_not_listed() {
        let agent = |records| {
            of_agent(Backlog {
                records,
                ..Backlog::default()
            })
        };
        let partitions = [1..=150, 151..=200].map(|sizes| merge(sizes.map(agent)));
        let all = merge(partitions.into_iter());
        assert_eq!((all.agents, all.records), (200, 20_100));
        assert!(
            all.backlogs
                .iter()
                .map(|it| it.records)
                .eq((101..=200).rev())
        );
    }
}
