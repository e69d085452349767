//! Tells a config that kills its pods from ordinary churn.
//!
//! Fixed limits cannot: among a thousand places, some see three departures within minutes by chance. So the members that
//! have not been offered the revision serve as a control group.
//!
//! Departures are too frequent for chance at a probability below 1 in 10,000, or 1 in 50 if no member without the
//! revision has departed.

use super::{Agent, Times};
use crate::reasons::Cause;

/// Fewer departures than this never fail a gate.
pub(super) const DEPARTURES_MIN: usize = 3;

/// Departures that a place remembers.
const HISTORY_MAX: usize = 16;

/// Departures fail a gate when churn would explain them with less than this probability. It is small because the test is
/// repeated throughout a rollout.
const CHANCE: f64 = 1e-4;

/// The same while the control group has had no departure at all, which rarely lasts in a fleet with churn.
const CHANCE_WITHOUT_CHURN: f64 = 0.02;

/// Departures, and the agent time in which they happened.
#[derive(Default)]
struct Sample {
    departures: usize,
    agent_ms: f64,
}

/// The wave whose gate the departures fail, and why.
pub(super) fn judge(agents: &[Agent], open_waves: u32, times: Times) -> Option<(u32, Cause)> {
    let newest = open_waves.checked_sub(1)?;
    let (offered, control) = samples(agents, times.started_ms, times.now_ms);
    repeats(agents, &control, offered.departures, times).or_else(|| {
        let has_control = agents
            .iter()
            .any(|agent| agent.is_present() && agent.wave() > Some(newest));
        let why = match has_control {
            true => excess(agents, newest, control.departures > 0, times),
            false => net_loss(agents, times),
        };
        Some((newest, why?))
    })
}

/// Departures after an offer in this member's place, its own included, since the last resume.
pub(super) fn of_place(agent: &Agent, times: Times) -> Vec<u64> {
    let earlier = agent
        .entry
        .iter()
        .flat_map(|entry| &entry.departures_ms)
        .copied();
    let all = earlier.chain(agent.offered_ms.and(agent.gone_ms));
    let mut all: Vec<u64> = all.filter(|at| *at > times.accepted_ms).collect();
    all.split_off(all.len().saturating_sub(HISTORY_MAX))
}

/// Has any member departed without having been offered the revision?
pub(super) fn has_churn(agents: &[Agent], times: Times) -> bool {
    let (_, control) = samples(agents, times.started_ms, times.now_ms);
    control.departures > 0
}

/// Members after their offer, and members before it.
fn samples(agents: &[Agent], from_ms: u64, now_ms: u64) -> (Sample, Sample) {
    let (mut offered, mut control) = (Sample::default(), Sample::default());
    for agent in agents.iter().filter(|agent| agent.entry.is_some()) {
        let (start, end) = (
            agent.arrived_ms.max(from_ms),
            agent.gone_ms.unwrap_or(now_ms),
        );
        if end <= start {
            continue;
        }
        let offer = agent.offered_ms.map_or(end, |at| at.clamp(start, end));
        control.agent_ms += (offer - start) as f64;
        offered.agent_ms += (end - offer) as f64;
        let sample = if agent.offered_ms.is_some() {
            &mut offered
        } else {
            &mut control
        };
        sample.departures += usize::from(!agent.is_present());
    }
    (offered, control)
}

/// A place that lost holders faster than churn explains. Each of the `trials` departures could have begun such a run.
fn repeats(
    agents: &[Agent],
    control: &Sample,
    trials: usize,
    times: Times,
) -> Option<(u32, Cause)> {
    let seen = control.departures as f64;
    // Two standard deviations above the measured rate, since the sample can be small.
    let per_ms = (seen + 2.0 * seen.sqrt()) / control.agent_ms.max(1.0);
    agents
        .iter()
        .filter(|agent| agent.is_vacancy())
        .find_map(|agent| {
            let history = of_place(agent, times);
            let last = *history.last()?;
            let run = (DEPARTURES_MIN..=history.len()).find(|run| {
                let expected = per_ms * last.saturating_sub(history[history.len() - run]) as f64;
                // An upper bound of the Poisson tail: expected^k / k!
                let chance: f64 = (1..*run).map(|k| expected / k as f64).product();
                chance * (trials as f64) < CHANCE
            })?;
            let agents = run as u64;
            Some((agent.wave()?, Cause::RepeatedDepartures { agents }))
        })
}

/// Compares both groups since the newest wave opened, so that a node drain or a redeployment hits both alike.
fn excess(agents: &[Agent], newest: u32, has_churn: bool, times: Times) -> Option<Cause> {
    let members = agents.iter().filter(|agent| agent.wave() == Some(newest));
    let opened_ms = members.filter_map(|agent| agent.offered_ms).min()?;
    let (offered, control) = samples(agents, opened_ms.max(times.accepted_ms), times.now_ms);
    let (with, without) = (offered.departures, control.departures);
    let is_double = with as f64 * control.agent_ms > 2.0 * without as f64 * offered.agent_ms;
    if with < DEPARTURES_MIN || !is_double {
        return None;
    }
    // By heads where that is larger: a burst soon after the offers finds little agent time on the revision.
    let exposed = agents.iter().filter(|agent| {
        agent.entry.as_ref().is_some_and(|entry| !entry.vacated)
            && agent.gone_ms.is_none_or(|at| at > opened_ms)
    });
    let by_heads = exposed
        .clone()
        .filter(|agent| agent.offered_ms.is_some())
        .count() as f64
        / exposed.count() as f64;
    let share = (offered.agent_ms / (offered.agent_ms + control.agent_ms)).max(by_heads);
    let limit = if has_churn {
        CHANCE
    } else {
        CHANCE_WITHOUT_CHURN
    };
    let agents = with as u64;
    (binomial_tail(with, with + without, share) < limit)
        .then_some(Cause::ExcessDepartures { agents })
}

/// The last wave has no control group. There, a fifth of the members going silent with no new agents in their stead fails.
fn net_loss(agents: &[Agent], times: Times) -> Option<Cause> {
    let count = |which: &dyn Fn(&Agent) -> bool| agents.iter().filter(|agent| which(agent)).count();
    let silent = count(&|agent| {
        agent.is_vacancy()
            && agent.lost
            && agent.converged
            && agent.gone_ms > Some(times.accepted_ms)
    });
    let lost = silent.saturating_sub(count(&|agent| agent.entry.is_none()));
    (lost >= DEPARTURES_MIN && lost * 4 >= count(&Agent::is_present)).then_some(
        Cause::NotReplaced {
            agents: lost as u64,
        },
    )
}

/// The probability of at least `hits` in `trials`, each with probability `p`. In logarithms, for large fleets.
pub(super) fn binomial_tail(hits: usize, trials: usize, p: f64) -> f64 {
    let p = p.clamp(1e-12, 1.0 - 1e-12);
    let mut term = trials as f64 * p.ln();
    let mut sum = 0.0;
    for k in (hits..=trials).rev() {
        sum += term.exp();
        term += (k as f64 / (trials - k + 1) as f64 * (1.0 - p) / p).ln();
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::binomial_tail;

    #[test]
    fn the_binomial_tail_matches_known_values() {
        assert!((binomial_tail(8, 10, 0.5) - 56.0 / 1024.0).abs() < 1e-9);
        assert!((binomial_tail(2, 3, 0.1) - 0.028).abs() < 1e-9);
        assert!((binomial_tail(50_001, 100_001, 0.5) - 0.5).abs() < 1e-4);
    }
}
