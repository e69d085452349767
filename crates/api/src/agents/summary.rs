//! Counts the whole fleet by connection, health, state, drift, condition and version.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use control::typed;
use partition::client::agents::{Tallies, Tally};
use primitives::selector::Version;
use proto::api::{self, fleet_summary};
use proto::store::Link;

use super::filter::{DRIFT, LOSING_DATA};
use crate::Api;

const VERSIONS_MAX: usize = 100;

impl Api {
    pub(super) fn fleet_summary(&self) -> api::FleetSummary {
        let norms = control::drift::norms(&self.node);
        let mut summary = api::FleetSummary::default();
        let [mut states, mut drift, mut conditions]: [BTreeMap<&str, u64>; 3] = Default::default();
        let mut versions: BTreeMap<String, u64> = BTreeMap::new();
        for Tally {
            status,
            state,
            agents,
        } in self.node.gather(&Tallies { family: None }).flatten()
        {
            let when = |holds: bool| if holds { agents } else { 0 };
            summary.agents += agents;
            summary.connected += when(status.link == Link::Connected);
            summary.lost += when(status.link == Link::Lost);
            summary.left += when(status.link == Link::Left);
            summary.healthy += when(status.counts_as_healthy());
            summary.unhealthy += when(status.counts_as_unhealthy());
            *states.entry(state).or_default() += agents;
            for kind in status.drift(&norms) {
                *drift.entry(kind).or_default() += agents;
            }
            for name in &status.conditions {
                *conditions.entry(name).or_default() += agents;
            }
            *versions.entry(status.version.to_string()).or_default() += agents;
        }
        for role in self.node.losing_data().values() {
            *conditions.entry(LOSING_DATA).or_default() += role.agents;
        }
        let state = |(name, agents): (&str, u64)| fleet_summary::StateCount {
            state: typed::agent_state(name).into(),
            filter: name.to_owned(),
            agents,
        };
        let drifted = |(kind, agents): (&str, u64)| fleet_summary::DriftKindCount {
            kind: typed::drift_kind(kind).into(),
            filter: format!("{kind}{DRIFT}"),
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
    let mut counts: Vec<_> = counts.collect();
    counts.sort_by_key(|count| Reverse(count.agents));
    counts.truncate(VERSIONS_MAX);
    counts.sort_by_cached_key(|count| Reverse(Version::parse(&count.version)));
    counts
}
