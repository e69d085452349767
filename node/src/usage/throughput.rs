//! The records that pass some components, added up over many agents.

use std::collections::BTreeSet;

use fleet::usage::Usage;
use fleet::usage::components::{Kind as Stage, Rates};
use fleet::usage::status::Trouble;
use otelconfig::read::model::Kind;
use partition::Partition;
use partition::client::Query;
use partition::ledger::now_ms;
use proto::store::Link;

use super::queries::{Scope, live_series};
use crate::local::Node;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Measure {
    pub scope: Scope,
    /// Agents on another revision are counted, but not measured.
    pub revision: u64,
    pub kind: Kind,
    pub ids: BTreeSet<String>,
    /// Those that the records go to.
    pub exporters: BTreeSet<String>,
}

/// Rates are per second.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Throughput {
    pub agents: u64,
    pub measured: u64,
    /// Agents with any `records`.
    pub active: u64,
    /// Agents on which one of the exporters is still [failing](Trouble::is_failing).
    pub blocked: u64,
    pub incoming: f64,
    /// What receivers accept, processors drop or exporters send.
    pub records: f64,
    /// `records` times the size of an exported record.
    pub bytes: f64,
    /// Active agents that `bytes` covers.
    pub sized: u64,
}

partition::client::register!(Measure, "measure_components");

impl Query for Measure {
    type Reply = Throughput;

    fn run(&self, partition: &Partition) -> Throughput {
        let (mut total, now_ms) = (Throughput::default(), now_ms());
        self.scope.visit(partition, |row| {
            if row.link != Link::Connected {
                return;
            }
            total.agents += 1;
            let usages = partition.usages();
            if row
                .delivery
                .as_ref()
                .is_some_and(|it| it.revision == self.revision)
                && let Some((series, usage)) = live_series(&usages, row, now_ms)
            {
                let troubles = usages.troubles(row.uid, now_ms);
                // The latest interval may lie between two scrapes. But an exporter's mean includes what it has only queued.
                let (rates, omitted) = match self.kind == Kind::Exporter && !troubles.is_empty() {
                    true => series.components(),
                    false => series.mean_rates(),
                };
                // A component without records has no metrics, and looks like one beyond the limit.
                if omitted == 0 || rates.iter().any(|it| self.counts(it)) {
                    total = total.plus(self.of_agent(&rates, usage, troubles));
                }
            }
        });
        total
    }
}

impl Measure {
    fn counts(&self, rates: &Rates) -> bool {
        let kind = match rates.key.kind {
            Stage::Receiver => Kind::Receiver,
            Stage::Processor => Kind::Processor,
            Stage::Exporter => Kind::Exporter,
        };
        kind == self.kind && self.ids.contains(&rates.key.id)
    }

    fn of_agent(&self, rates: &[Rates], usage: Usage, troubles: &[Trouble]) -> Throughput {
        let own = Vec::from_iter(rates.iter().filter(|it| self.counts(it)));
        let incoming: f64 = own.iter().map(|it| it.incoming).sum();
        let outgoing: f64 = own.iter().map(|it| it.outgoing).sum();
        let records = match self.kind {
            Kind::Processor => (incoming - outgoing).max(0.0),
            _ => outgoing,
        };
        let exporters = Vec::from_iter(rates.iter().filter(|it| {
            it.key.kind == Stage::Exporter
                && self.exporters.contains(&it.key.id)
                && own.iter().any(|own| own.key.signal == it.key.signal)
        }));
        let per_record =
            |bytes: Option<f64>, sent: f64| bytes.filter(|_| sent > 0.0).map(|it| it / sent);
        let size = exporters
            .iter()
            .find_map(|it| per_record(it.bytes, it.outgoing));
        let size = size.or(per_record(usage.bytes, usage.sent));
        let is_blocked = troubles.iter().any(|trouble| {
            let is_theirs = exporters
                .iter()
                .any(|it| trouble.key.as_ref() == Some(&it.key));
            is_theirs && trouble.is_failing() && trouble.ended_ms_ago == 0
        });
        Throughput {
            agents: 0,
            measured: 1,
            active: u64::from(records > 0.0),
            blocked: u64::from(is_blocked),
            incoming,
            records,
            bytes: records * size.unwrap_or_default(),
            sized: u64::from(records > 0.0 && size.is_some()),
        }
    }
}

impl Throughput {
    fn plus(self, other: Throughput) -> Throughput {
        Throughput {
            agents: self.agents + other.agents,
            measured: self.measured + other.measured,
            active: self.active + other.active,
            blocked: self.blocked + other.blocked,
            incoming: self.incoming + other.incoming,
            records: self.records + other.records,
            bytes: self.bytes + other.bytes,
            sized: self.sized + other.sized,
        }
    }
}

impl Node {
    pub fn throughput(&self, query: &Measure) -> Throughput {
        self.gather(query)
            .fold(Throughput::default(), Throughput::plus)
    }
}
