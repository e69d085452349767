//! Counts agents by connection, health, state, drift, condition, delivery status and version.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use control::typed;
use fleet::drift::DriftKind;
use fleet::offer::AgentState;
use fleet::reasons::DeliveryFilter;
use node::usage::delivery::api_state;
use partition::Partition;
use partition::client::Query;
use partition::client::agents::{Tallies, Tally};
use primitives::selector::{Selector, Version};
use proto::api::{self, fleet_summary};
use proto::store::Link;
use tonic::Status;

use super::filter::DRIFT;
use crate::{Api, selector};

const VERSIONS_MAX: usize = 100;

/// As [`Tallies`], for the agents that match.
#[derive(serde::Serialize, serde::Deserialize)]
struct MatchingTallies(Selector);

partition::client::register!(MatchingTallies, "matching_tallies");

impl Query for MatchingTallies {
    type Reply = Vec<Tally>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let cohorts = catalog.by_class(Some);
        let mut counts = vec![0; cohorts.len()];
        for (table, slots) in catalog.select(|_| true).matching(&self.0).tables() {
            for slot in slots {
                counts[table.class(*slot).index()] += 1;
            }
        }

        let tallies = cohorts
            .into_iter()
            .zip(counts)
            .filter_map(|(cohort, agents)| {
                cohort.filter(|_| agents > 0).map(|it| Tally {
                    status: state::catalog::Status::clone(it.status),
                    state: it.state,
                    agents,
                })
            });
        tallies.collect()
    }
}

impl Api {
    pub(crate) fn fleet_summary(
        &self,
        request: &api::GetFleetSummaryRequest,
    ) -> Result<api::FleetSummary, Status> {
        let selector = selector(&request.selector)?;
        let deliveries = self.node.deliveries(selector.clone());
        let tallies: Vec<Tally> = match selector {
            None => Vec::from_iter(self.node.gather(&Tallies { family: None }).flatten()),
            Some(selector) => {
                Vec::from_iter(self.node.gather(&MatchingTallies(selector)).flatten())
            }
        };

        let troubled = Vec::from_iter(deliveries.filters());
        let count = |(state, agents)| fleet_summary::DeliveryCount {
            state: api_state(state).into(),
            agents,
        };
        Ok(api::FleetSummary {
            delivery: deliveries
                .states()
                .filter(|it| it.1 > 0)
                .map(count)
                .collect(),
            ..self.add_up(tallies, &troubled)
        })
    }

    fn add_up(&self, tallies: Vec<Tally>, troubled: &[(DeliveryFilter, u64)]) -> api::FleetSummary {
        let norms = control::survey::drift::norms(&self.node);
        let mut summary = api::FleetSummary::default();
        // Each is listed in the order of its names.
        let mut states: BTreeMap<&str, (AgentState, u64)> = BTreeMap::new();
        let mut drift: BTreeMap<&str, (DriftKind, u64)> = BTreeMap::new();
        let mut conditions: BTreeMap<&str, u64> = BTreeMap::new();
        let mut versions: BTreeMap<String, u64> = BTreeMap::new();
        for Tally {
            status,
            state,
            agents,
        } in tallies
        {
            let when = |holds: bool| if holds { agents } else { 0 };
            summary.agents += agents;
            summary.connected += when(status.link == Link::Connected);
            summary.lost += when(status.link == Link::Lost);
            summary.left += when(status.link == Link::Left);
            summary.healthy += when(status.counts_as_healthy());
            summary.unhealthy += when(status.counts_as_unhealthy());
            states.entry(state.name()).or_insert((state, 0)).1 += agents;
            for kind in status.drift(&norms) {
                drift.entry(kind.name()).or_insert((kind, 0)).1 += agents;
            }
            for name in &status.conditions {
                *conditions.entry(name).or_default() += agents;
            }
            *versions.entry(status.version.to_string()).or_default() += agents;
        }
        let troubled = troubled.iter().filter(|(_, agents)| *agents > 0);
        conditions.extend(troubled.map(|(filter, agents)| (filter.name(), *agents)));

        let state = |(name, (state, agents)): (&str, _)| fleet_summary::StateCount {
            state: typed::agent_state(state).into(),
            filter: name.to_owned(),
            agents,
        };
        let drifted = |(name, (kind, agents))| fleet_summary::DriftKindCount {
            kind: typed::drift_kind(kind).into(),
            filter: format!("{name}{DRIFT}"),
            agents,
        };
        let condition = |(name, agents): (&str, u64)| fleet_summary::ConditionCount {
            filter: name.to_owned(),
            agents,
        };
        api::FleetSummary {
            states: states.into_iter().map(state).collect(),
            drift: drift.into_iter().map(drifted).collect(),
            conditions: conditions.into_iter().map(condition).collect(),
            versions: commonest(versions),
            ..summary
        }
    }
}

/// The most common versions, newest first. They keep their reported spelling, so that a selector matches them.
fn commonest(versions: BTreeMap<String, u64>) -> Vec<api::VersionCount> {
    let counts = versions
        .into_iter()
        .map(|(version, agents)| api::VersionCount { version, agents });
    let mut counts = super::counts::largest(counts, VERSIONS_MAX, |count| count.agents);
    counts.sort_by_cached_key(|count| Reverse(Version::parse(&count.version)));
    counts
}
