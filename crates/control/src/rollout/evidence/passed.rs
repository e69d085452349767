//! Keeps judging waves whose gates do not decide now, because they have passed or their rollout is stopped.

use fleet::rollout::Rollout;
use proto::api::{CheckEvidence, Outcome, WaveEvidence};
use proto::store;

use super::view::holds_for_loss;

/// How often such a wave is read.
pub(super) const PASS_MS: u64 = 3_000;

/// Agents that its control group keeps. All samples of a rollout must fit in one document.
const CONTROL_MAX: usize = 8;

/// Those of its members, and of its control group, that keep their balance.
const BALANCES_MAX: usize = 4;

/// Keeps of each sample only what is still needed. Its evidence always stays.
pub(super) fn reduce_samples(stored: &mut store::Rollout, rollout: &Rollout) {
    for sample in &mut stored.samples {
        let role = rollout.roles.iter().find(|it| it.name == sample.role);
        if rollout.state.is_final() {
            (sample.members, sample.control) = (vec![], vec![]);
        } else if role.is_none_or(|it| !it.judged().contains(&sample.wave)) {
            sample.passed = true;
            sample.control.truncate(CONTROL_MAX);
            for group in [&mut sample.members, &mut sample.control] {
                for agent in group.iter_mut().skip(BALANCES_MAX) {
                    agent.balance = None;
                }
            }
            for agent in sample.members.iter_mut().chain(&mut sample.control) {
                agent.norms.clear();
                // Enough to recognise the old process.
                agent.baseline = agent.baseline.map(|it| store::Baseline {
                    started_ms: it.started_ms,
                    ..store::Baseline::default()
                });
            }
        }
    }
}

/// A wave keeps the evidence on which it passed or stopped, unless a loss, a leak or a question has begun or ended since.
pub(super) fn revise(old: WaveEvidence, new: WaveEvidence, is_running: bool) -> WaveEvidence {
    let choose = |old: Option<CheckEvidence>, new: Option<CheckEvidence>| match (&old, &new) {
        (Some(before), Some(now)) if !supersedes(now, before, is_running) => {
            // Records go on missing while the rollout is stopped.
            Some(CheckEvidence {
                missing_records: before.missing_records.max(now.missing_records),
                missing_agents: before.missing_agents.max(now.missing_agents),
                ..before.clone()
            })
        }
        _ => new.or(old),
    };

    // Which process a member ran before its update is remembered for an hour, or until a restart.
    let known = old.leaks.as_ref().map_or(0, |it| it.no_baseline);
    let is_known = |it: &CheckEvidence| it.failed > 0 && it.failed + it.no_baseline <= known;
    let flows = old.flow.as_ref().zip(new.flow.as_ref());
    let is_revised = flows.is_some_and(|(old, new)| supersedes(new, old, is_running));
    let (comparison, volumes) = match new.comparison {
        Some(_) if is_revised || old.comparison.is_none() => (new.comparison, new.volumes),
        _ => (old.comparison, old.volumes),
    };

    WaveEvidence {
        comparison,
        volumes,
        flow: choose(old.flow, new.flow),
        leaks: choose(
            old.leaks,
            new.leaks.filter(|it| it.accepted || !is_known(it)),
        ),
        ..old
    }
}

fn supersedes(new: &CheckEvidence, old: &CheckEvidence, is_running: bool) -> bool {
    let is_bad = new.outcome() == Outcome::Fail || new.asks || holds_for_loss(new);
    match old.outcome() {
        // A failure stays until an operator has resumed.
        Outcome::Fail => is_running,
        Outcome::Pass => is_bad,
        // So does a question, unless a failure follows.
        _ if old.asks => is_running || new.outcome() == Outcome::Fail,
        _ => is_bad || new.outcome() == Outcome::Pass,
    }
}
