//! Queries about agents that several callers share.

use fleet::offer::AgentState;
use otelconfig::value::Value;
use primitives::selector::Selector;
use proto::store;
use proto::uid::Uid;

use state::catalog::Status;

use super::{Query, StoreError};
use crate::ledger::table;
use crate::{Partition, body};
use state::inventory::Row;

/// An agent's row.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct GetRow(pub Uid);

crate::client::register!(GetRow, "get_row");

impl Query for GetRow {
    type Reply = Option<Row>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.index().read().row(&self.0).cloned()
    }
}

/// An agent's stored record, with its version.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct GetRecord(pub Uid);

crate::client::register!(GetRecord, "get_record");

impl Query for GetRecord {
    type Reply = Result<Option<(u64, store::Agent)>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        Ok(partition
            .ledger
            .view()?
            .get(table::AGENT, self.0.as_bytes())?)
    }
}

/// The content of a stored body, by its address.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct GetBody(pub Vec<u8>);

crate::client::register!(GetBody, "get_body");

impl Query for GetBody {
    type Reply = Result<Option<Vec<u8>>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        if self.0.is_empty() {
            return Ok(None);
        }
        let kept: Option<(u64, store::Body)> =
            partition.ledger.view()?.get(table::BODY, &self.0)?;
        Ok(kept.and_then(|(_, kept)| body::open(&kept)))
    }
}

/// An effective config with its files merged. `None` if a file cannot be read.
pub fn merged_effective(partition: &Partition, config: &store::EffectiveConfig) -> Option<Value> {
    body::merged(config, |address| {
        GetBody(address.to_vec()).run(partition).ok()?
    })
}

/// The effective config as searches and policies see it: the same for all agents that share it, and without secrets. A
/// record from before 0.3.0 may still have the values of secret variables.
pub(crate) fn searchable_config(partition: &Partition, agent: &store::Agent) -> Option<Value> {
    let mut config = agent.effective.clone()?;
    for file in &mut config.files {
        file.substitutions
            .fill(otelconfig::read::search::AGENT_SPECIFIC.to_owned());
    }
    let mut config = merged_effective(partition, &config)?;
    let text = state::control::masks::Text::Config;
    (partition.secrets(&partition.snapshot(), agent, text)).hide_in_config(&mut config);
    Some(config)
}

/// Whether the agent is registered or only remembered, and when it was last seen. None: the partition does not know it.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct LastSeen(pub Uid);

crate::client::register!(LastSeen, "last_seen");

impl Query for LastSeen {
    type Reply = Option<(bool, u64)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        match GetRow(self.0).run(partition) {
            Some(row) if row.link == store::Link::Connected => {
                Some((true, partition.seen_ms(&[self.0])[0]))
            }
            Some(row) => Some((true, row.last_seen_ms)),
            None => {
                let view = partition.ledger.view().ok()?;
                let (_, tombstone) = view
                    .get::<store::Agent>(table::TOMBSTONE, self.0.as_bytes())
                    .ok()??;
                Some((false, tombstone.last_seen_ms))
            }
        }
    }
}

/// Whether a change with this idempotency key was stored.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct HasDone(pub String);

crate::client::register!(HasDone, "has_done");

impl Query for HasDone {
    type Reply = Result<bool, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        Ok(partition.ledger.has_done(&self.0)?)
    }
}

/// The numbers of connected, lost and left agents.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct CountLinks;

crate::client::register!(CountLinks, "count_links");

impl Query for CountLinks {
    type Reply = [u64; 3];

    fn run(&self, partition: &Partition) -> Self::Reply {
        let watched = &partition.index().read().watched;
        [watched.connected.len() as u64, watched.lost, watched.left]
    }
}

/// An agent's transitions with their keys, oldest first.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct GetHistory(pub Uid);

crate::client::register!(GetHistory, "get_history");

impl Query for GetHistory {
    type Reply = Result<Vec<(Vec<u8>, u64, store::Transition)>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let view = partition.ledger.view()?;
        Ok(view
            .scan(table::HISTORY, self.0.as_bytes())
            .collect::<Result<_, _>>()?)
    }
}

/// How many agents a selector matches.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct CountMatching(pub Selector);

crate::client::register!(CountMatching, "count_matching");

impl Query for CountMatching {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition
            .catalog()
            .select(|_| true)
            .matching(&self.0)
            .count()
    }
}

/// Agents with the same status and delivery state.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Tally {
    pub status: Status,
    #[serde(with = "state::wire")]
    pub state: AgentState,
    pub agents: u64,
}

/// Counts agents by status. The cost depends on the number of distinct statuses.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Tallies {
    /// None: every agent.
    pub family: Option<String>,
}

crate::client::register!(Tallies, "tallies");

impl Query for Tallies {
    type Reply = Vec<Tally>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let cohorts = catalog.classes().flatten();
        let wanted = cohorts.filter(|cohort| {
            self.family
                .as_ref()
                .is_none_or(|family| cohort.status.family() == family)
        });
        let tallies = wanted.map(|cohort| Tally {
            status: Status::clone(cohort.status),
            state: cohort.state,
            agents: cohort.agents,
        });
        tallies.collect()
    }
}
