//! Tells an outage from a config that kills: in an outage, members without the revision go silent too.
//!
//! Silence during a rollout is an outage if peers went silent at the same time, and either:
//!
//! - at least three of them did, at half the rate of the updated members or more; or
//! - a fifth of them did, and that rate explains the updated members' silence with a probability of 1% or more.

use std::collections::BTreeSet;

use super::departures::{DEPARTURES_MIN, binomial_tail};
use super::{Agent, Times};
use crate::bucket::Bucket;
use crate::offer::Failure;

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
    let suspects = || members().filter_map(|agent| Some((agent, silent_at(agent, times)?)));
    let latest_ms = suspects().map(|(_, at)| at).max();
    let latest_ms = latest_ms.filter(|at| *at > times.accepted_ms)?;
    // Agents check in at different moments, so one outage makes them lost at different times.
    let from_ms = latest_ms.saturating_sub(times.lost_after_ms);
    let is_recent = |agent: &&Agent| agent.gone_ms.is_none_or(|at| at >= from_ms);
    let regions: BTreeSet<u32> = suspects()
        .map(|(agent, _)| agent)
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

/// When a member with the revision fell silent, if that counts against it: it is lost, or its offer timed out while it was away.
fn silent_at(agent: &Agent, times: Times) -> Option<u64> {
    let offered_ms = agent.offered_ms?;
    if agent.lost && agent.is_vacancy() {
        return agent.gone_ms;
    }
    let has_timed_out = agent.bucket == Bucket::Failed(Failure::NoAnswer);
    (has_timed_out && has_just_returned(agent, offered_ms, times)).then_some(offered_ms)
}

/// Whether an agent is lost, is on its way to being lost, or has only just returned.
fn is_silent(agent: &Agent, from_ms: u64, times: Times) -> bool {
    if !agent.is_present() {
        return agent.lost;
    }
    let gap_ms = times.now_ms.saturating_sub(agent.seen_ms);
    is_long_gap(gap_ms, times.lost_after_ms) || has_just_returned(agent, from_ms, times)
}

/// Whether an agent is back only recently from a silence that lasted past `from_ms`.
fn has_just_returned(agent: &Agent, from_ms: u64, times: Times) -> bool {
    let back_for_ms = times.now_ms.saturating_sub(agent.returned_ms);
    agent.returned_ms > from_ms && back_for_ms < RETURN_WAIT_MS.max(times.lost_after_ms)
}

/// Whether a gap between two check-ins is silence. It exceeds one interval even where two missed ones make an agent lost.
pub fn is_long_gap(gap_ms: u64, lost_after_ms: u64) -> bool {
    gap_ms.saturating_mul(5) > lost_after_ms.saturating_mul(3)
}
