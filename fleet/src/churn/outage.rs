//! Tells an outage from a config that kills: in an outage, members without the revision go silent too.

use std::collections::BTreeSet;
use std::fmt;

use super::departures::{DEPARTURES_MIN, binomial_tail};
use super::{Agent, Times};
use crate::wording::plural;

/// How long members with the revision may stay silent after their peers have returned. A Supervisor backs off for up to 90 s,
/// and then waits for its next poll.
const RETURN_WAIT_MS: u64 = 120_000;

/// If the peers' rate explains the silence of the members with the revision with less than this probability, it is no outage.
const CHANCE_MIN: f64 = 0.01;

/// Silence that members with the revision share with their peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// Members with the revision that are silent.
    pub silent: u64,
    /// Peers that went silent at the same time.
    pub silent_peers: u64,
    /// Members without the revision or, if there are none, members of waves that have passed.
    pub peers: u64,
}

impl Outage {
    /// Whether it affects so many that no wave may pass or be refilled until it is over.
    pub fn is_major(&self) -> bool {
        self.silent_peers * 2 >= self.peers
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} stopped checking in, and so did {} of {} outside this wave. This looks like an outage: the rollout \
             continues when they return. If they are gone for good, accept that with `muster rollout halt` and `resume`",
            plural(self.silent, "updated agent"),
            self.silent_peers,
            plural(self.peers, "agent"),
        )
    }
}

/// The outage that explains the latest silence among a role's members, if there is one. `judged` is the first wave whose
/// gate has not passed. The `replaced` agents are ordinary churn, and are left out.
pub(super) fn detect(
    agents: &[Agent],
    replaced: &BTreeSet<usize>,
    judged: u32,
    times: Times,
) -> Option<Outage> {
    let members = || {
        let kept = (0..agents.len()).filter(|at| !replaced.contains(at));
        kept.map(|at| &agents[at])
            .filter(|agent| agent.entry.as_ref().is_some_and(|entry| !entry.vacated))
    };
    let updated_and_lost =
        || members().filter(|agent| agent.offered_ms.is_some() && agent.lost && agent.is_vacancy());
    let latest_ms = updated_and_lost().filter_map(|agent| agent.gone_ms).max();
    let latest_ms = latest_ms.filter(|at| *at > times.accepted_ms)?;
    // Agents check in at different moments, so one outage makes them lost at different times.
    let from_ms = latest_ms.saturating_sub(times.lost_after_ms);
    let is_recent = |agent: &&Agent| agent.gone_ms.is_none_or(|at| at >= from_ms);
    let regions: BTreeSet<u32> = updated_and_lost()
        .filter(is_recent)
        .map(|agent| agent.region)
        .collect();
    let nearby: Vec<&Agent> = members()
        .filter(is_recent)
        .filter(|agent| regions.contains(&agent.region))
        .collect();

    let has_untouched = nearby.iter().any(|agent| agent.offered_ms.is_none());
    let is_peer = |agent: &&Agent| match has_untouched {
        true => agent.offered_ms.is_none(),
        false => agent.wave() < Some(judged),
    };
    let (peers, updated): (Vec<&Agent>, Vec<&Agent>) = nearby.into_iter().partition(is_peer);
    let silent = |group: &[&Agent]| {
        let silent = group
            .iter()
            .filter(|agent| is_silent(agent, from_ms, times));
        silent.count()
    };
    let (with, without) = (silent(&updated), silent(&peers));
    let is_widespread = without * 5 >= peers.len() && (without > 1 || peers.len() <= 2);
    let is_half_the_rate =
        without >= DEPARTURES_MIN && 2 * without * updated.len() >= with * peers.len();
    let share = updated.len() as f64 / (updated.len() + peers.len()) as f64;
    let is_shared = is_half_the_rate
        || is_widespread && binomial_tail(with, with + without, share) >= CHANCE_MIN;
    (with > 0 && without > 0 && is_shared).then_some(Outage {
        silent: with as u64,
        silent_peers: without as u64,
        peers: peers.len() as u64,
    })
}

/// Whether an agent is lost, is on its way to being lost, or has only just returned from a silence that lasted past `from_ms`.
fn is_silent(agent: &Agent, from_ms: u64, times: Times) -> bool {
    if !agent.is_present() {
        return agent.lost;
    }
    let age_ms = |at: u64| times.now_ms.saturating_sub(at);
    age_ms(agent.seen_ms) * 2 > times.lost_after_ms
        || agent.returned_ms > from_ms
            && age_ms(agent.returned_ms) < RETURN_WAIT_MS.max(times.lost_after_ms)
}
