//! Counts over the whole fleet, from one scan that all callers share.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use fleet::selector::Version;
use proto::api::{self, fleet_summary};
use proto::store::Link;
use tokio::sync::Mutex;
use tonic::Status;

use super::counts::update;
use super::filter::{DRIFT, Filter, is_in};
use crate::api::{Api, heavy};
use crate::typed;

/// A summary is reused for this many times as long as its scan took, so summaries take at most a tenth of a core.
const REUSE: u32 = 10;
const VERSIONS_MAX: usize = 100;

/// States of `ListAgentsRequest.state` that need attention and are not delivery states.
const FLAGS: [&str; 5] = [
    "conflict",
    "duplicate uid",
    "unverifiable",
    "many collectors",
    "restart loop",
];

/// The last summary, when it was made, and for how long it is reused.
#[derive(Default)]
pub struct SummaryCache(Mutex<Option<(api::FleetSummary, Instant, Duration)>>);

impl Api {
    pub(super) async fn fleet_summary(&self) -> Result<api::FleetSummary, Status> {
        let mut cached = self.summary.0.lock().await;
        if let Some((summary, made, reuse)) = &*cached
            && made.elapsed() < *reuse
        {
            return Ok(api::FleetSummary {
                age_ms: u64::try_from(made.elapsed().as_millis()).unwrap_or(u64::MAX),
                ..summary.clone()
            });
        }
        let (summary, began) = heavy::scan(|| {
            let began = Instant::now();
            self.summarize().map(|summary| (summary, began))
        })
        .await?;
        *cached = Some((summary.clone(), began, began.elapsed() * REUSE));
        Ok(summary)
    }

    fn summarize(&self) -> Result<api::FleetSummary, Status> {
        let norms = crate::drift::norms(&self.node);
        let mut summary = api::FleetSummary::default();
        let [mut states, mut drift, mut conditions]: [BTreeMap<&str, u64>; 3] = Default::default();
        let mut versions: BTreeMap<String, u64> = BTreeMap::new();
        self.each(&Filter::new("", "", "")?, |seen| {
            let row = seen.row;
            summary.agents += 1;
            summary.connected += u64::from(row.link == Link::Connected);
            summary.lost += u64::from(row.link == Link::Lost);
            summary.left += u64::from(row.link == Link::Left);
            summary.healthy += u64::from(row.counts_as_healthy());
            summary.unhealthy += u64::from(is_in(seen, "unhealthy"));
            *states.entry(seen.state()).or_default() += 1;
            for kind in seen.drift(&norms) {
                *drift.entry(kind).or_default() += 1;
            }
            // An agent that two families shadow has that condition twice.
            let mut names: Vec<_> = seen.conditions().collect();
            names.sort_unstable();
            names.dedup();
            for name in names
                .into_iter()
                .chain(FLAGS.into_iter().filter(|flag| is_in(seen, flag)))
            {
                *conditions.entry(name).or_default() += 1;
            }
            update(&mut versions, state::drift::version(row), |agents| {
                *agents += 1
            });
        });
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
        Ok(api::FleetSummary {
            states: states.into_iter().map(state).collect(),
            drift: drift.into_iter().map(drifted).collect(),
            conditions: conditions.into_iter().map(condition).collect(),
            versions: commonest(versions),
            unreadable_partitions: self.node.unreadable(),
            ..summary
        })
    }
}

/// Newest first. Versions stay as they are reported, so that a selector finds their agents.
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
