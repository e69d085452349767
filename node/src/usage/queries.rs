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
    pub(super) fn includes(&self, row: &Row) -> bool {
        let is_owned = || otelconfig::family::names_owner(&self.family, row.owner());
        !row.alias
            && (self.family.is_empty() || is_owned())
            && self.selector.as_ref().is_none_or(|s| s.matches(row))
    }
}

/// The series and current usage of an agent that is running and exporting.
pub(super) fn live_series<'a>(
    usages: &'a Usages,
    row: &Row,
    now_ms: u64,
) -> Option<(&'a Series, Usage)> {
    let is_running = row.link == Link::Connected && !row.stopped && !row.alias;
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
        for row in columns.rows.values().filter(|row| self.scope.includes(row)) {
            let Some((_, usage)) = live_series(&usages, row, now_ms) else {
                ranked.without_usage += 1;
                continue;
            };
            ranked.with_usage += 1;
            let value = match UsageMetric::try_from(self.by).unwrap_or_default() {
                UsageMetric::Unspecified | UsageMetric::Cpu => usage.cpu_cores,
                UsageMetric::Memory => usage.rss_bytes as f64,
                UsageMetric::Throughput => usage.accepted,
                UsageMetric::Failed => usage.failed,
                UsageMetric::Queue => usage.queue_fill,
            };
            let rank = (rank_of(value, self.ascending), row.uid);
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
