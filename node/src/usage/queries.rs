//! What the usage API asks of each partition.

use std::collections::BinaryHeap;

use fleet::usage::Usage;
use fleet::usage::series::Series;
use partition::client::Query;
use partition::ledger::now_ms;
use partition::{Partition, Usages};
use primitives::selector::Selector;
use proto::api::UsageMetric;
use proto::store::Link;
use proto::uid::Uid;
use state::inventory::Row;

/// The agents that a request is about.
#[derive(Default, Clone, serde::Serialize, serde::Deserialize)]
pub struct Scope {
    pub selector: Option<Selector>,
    /// Empty: any.
    pub family: String,
}

impl Scope {
    /// Calls `each` under the index's lock, which it releases often enough for check-ins not to wait.
    pub fn visit(&self, partition: &Partition, mut each: impl FnMut(&Row)) {
        let selector = self.selector.clone().unwrap_or_else(Selector::all);
        let uids: Vec<Uid> = {
            let catalog = partition.catalog();
            let selection = catalog.select(|_| true).matching(&selector);
            selection.uids().collect()
        };
        for batch in uids.chunks(1024) {
            let columns = partition.index().read();
            for row in batch.iter().filter_map(|uid| columns.agent(uid)) {
                if self.includes(row) {
                    each(row);
                }
            }
        }
    }

    pub(super) fn includes(&self, row: &Row) -> bool {
        let is_owned = || otelconfig::family::names_owner(&self.family, row.owner());
        (self.family.is_empty() || is_owned())
            && self.selector.as_ref().is_none_or(|s| s.matches(row))
    }
}

/// The series and current usage of an agent that is running and exporting.
pub(super) fn live_series<'a>(
    usages: &'a Usages,
    row: &Row,
    now_ms: u64,
) -> Option<(&'a Series, Usage)> {
    let is_running = row.link == Link::Connected && !row.stopped;
    let series = usages.series(row.uid).filter(|_| is_running)?;
    Some((series, series.current(now_ms)?))
}

/// A position in a list: lower ranks come first.
pub type Rank = (u64, Uid);

/// Orders numbers that are not negative, whose bits order as they do.
pub fn rank_of(value: f64, ascending: bool) -> u64 {
    let bits = value.abs().to_bits();
    if ascending { bits } else { !bits }
}

/// As [`rank_of`], with an unknown value last in both orders.
fn unknown_last(value: Option<f64>, ascending: bool) -> u64 {
    value.map_or(u64::MAX, |it| rank_of(it, ascending).min(u64::MAX - 1))
}

/// The first `limit` agents by one metric, after a position.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Top {
    pub scope: Scope,
    /// A [`UsageMetric`].
    pub by: i32,
    pub ascending: bool,
    pub after: Option<Rank>,
    pub limit: usize,
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct Ranked {
    /// In no order.
    pub ranks: Vec<Rank>,
    pub with_usage: u64,
    pub without_usage: u64,
}

partition::client::register!(Top, "top_usage");

impl Query for Top {
    type Reply = Ranked;

    fn run(&self, partition: &Partition) -> Ranked {
        let (columns, now_ms) = (partition.index().read(), now_ms());
        let usages = partition.usages();
        let (mut ranked, mut first) = (Ranked::default(), BinaryHeap::new());
        for row in columns.agents().filter(|row| self.scope.includes(row)) {
            let Some((_, usage)) = live_series(&usages, row, now_ms) else {
                ranked.without_usage += 1;
                continue;
            };
            ranked.with_usage += 1;
            let of = |value| rank_of(value, self.ascending);
            let rank = match UsageMetric::try_from(self.by).unwrap_or_default() {
                UsageMetric::Unspecified | UsageMetric::Cpu => of(usage.cpu_cores),
                UsageMetric::Memory => of(usage.rss_bytes as f64),
                UsageMetric::Throughput => of(usage.accepted),
                UsageMetric::Failed => of(usage.failed),
                UsageMetric::Queue => of(usage.queue_fill),
                UsageMetric::Bytes => unknown_last(usage.bytes, self.ascending),
            };
            let rank = (rank, row.uid);
            if self.after.is_none_or(|after| rank > after) {
                first.push(rank);
                if first.len() > self.limit {
                    first.pop();
                }
            }
        }
        ranked.ranks = first.into_vec();
        ranked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_value_does_not_rank_as_zero() {
        let sorted = |ascending| {
            let mut values = [None, Some(0.0), Some(5.0)];
            values.sort_by_key(|it| unknown_last(*it, ascending));
            values
        };
        assert_eq!(sorted(true), [Some(0.0), Some(5.0), None]);
        assert_eq!(sorted(false), [Some(5.0), Some(0.0), None]);
    }
}
