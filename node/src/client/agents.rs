//! Queries about agents that several callers share.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::selector::Selector;
use fleet::value::Value;
use proto::store;
use proto::uid::Uid;
use raft::Fatal;
use state::catalog::Status;

use super::Query;
use crate::inventory::Row;
use crate::ledger::table;
use crate::partition::{Partition, body};

/// An agent's row.
pub struct GetRow(pub Uid);

impl Query for GetRow {
    type Reply = Option<Row>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.index().read().rows.get(&self.0).cloned()
    }
}

/// An agent's stored record, with its version.
pub struct GetRecord(pub Uid);

impl Query for GetRecord {
    type Reply = Result<Option<(u64, store::Agent)>, Fatal>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition
            .ledger
            .view()?
            .get(table::AGENT, self.0.as_bytes())
    }
}

/// The content of a stored body, by its address.
pub struct GetBody<'a>(pub &'a [u8]);

impl Query for GetBody<'_> {
    type Reply = Result<Option<Vec<u8>>, Fatal>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        if self.0.is_empty() {
            return Ok(None);
        }
        let kept: Option<(u64, store::Body)> = partition.ledger.view()?.get(table::BODY, self.0)?;
        Ok(kept.and_then(|(_, kept)| body::open(&kept)))
    }
}

/// An effective config with its files merged. `None` if a file cannot be read.
pub struct GetMergedConfig<'a>(pub &'a store::EffectiveConfig);

impl Query for GetMergedConfig<'_> {
    type Reply = Option<Value>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut files = BTreeMap::new();
        for file in &self.0.files {
            let bytes = GetBody(&file.body).run(partition).ok()??;
            let text = body::restore(String::from_utf8(bytes).ok()?, &file.substitutions);
            files.insert(file.name.clone(), proto::yaml::parse(&text).ok()?);
        }
        fleet::merge::merge(&files).ok()
    }
}

/// An agent's transitions with their keys, oldest first.
pub struct GetHistory(pub Uid);

impl Query for GetHistory {
    type Reply = Result<Vec<(Vec<u8>, u64, store::Transition)>, Fatal>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let view = partition.ledger.view()?;
        view.scan(table::HISTORY, self.0.as_bytes()).collect()
    }
}

/// How many agents a selector matches.
pub struct CountMatching<'a>(pub &'a Selector);

impl Query for CountMatching<'_> {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition
            .catalog()
            .select(|_| true)
            .matching(self.0)
            .count()
    }
}

/// Agents with the same status and delivery state.
pub struct Tally {
    pub status: Arc<Status>,
    pub state: &'static str,
    pub agents: u64,
}

/// Counts agents by status. The cost depends on the number of distinct statuses.
pub struct Tallies<'a> {
    /// None: every agent.
    pub family: Option<&'a str>,
}

impl Query for Tallies<'_> {
    type Reply = Vec<Tally>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let cohorts = catalog.classes().flatten();
        let wanted = cohorts.filter(|cohort| {
            self.family
                .is_none_or(|family| cohort.status.family() == family)
        });
        let tallies = wanted.map(|cohort| Tally {
            status: cohort.status.clone(),
            state: cohort.state,
            agents: cohort.agents,
        });
        tallies.collect()
    }
}
