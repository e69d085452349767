//! The roles, waves and checks of a rollout as the API shows them.

use std::collections::BTreeMap;

use control::controller::evidence::total_cost;
use control::preview::gate_text;
use control::typed;
use fleet::bucket::{Bucket, Counts};
use fleet::offer::Failure;
use fleet::rollout::{Answer, CheckSpec, Inconclusive, Observed, State, Verdict};
use proto::api::{self, RoleState, WaveState};
use proto::store;

pub(super) fn counts_view(counts: &Counts) -> api::Counts {
    let failed = |failure| counts.of(Bucket::Failed(failure));
    api::Counts {
        members: counts.members(),
        waiting: counts.of(Bucket::Waiting),
        pending_pickup: counts.of(Bucket::PendingPickup),
        applying: counts.of(Bucket::Applying),
        soaking: counts.of(Bucket::Soaking),
        converged: counts.of(Bucket::Converged),
        unchanged: counts.of(Bucket::Unchanged),
        rejected: failed(Failure::Rejected),
        crashed: failed(Failure::Crashed),
        rolled_back_by_agent: failed(Failure::RolledBackByAgent),
        unhealthy: failed(Failure::Unhealthy),
        was_unhealthy: counts.of(Bucket::WasUnhealthy),
        no_answer: failed(Failure::NoAnswer),
        vanished: failed(Failure::Vanished),
        not_reached: counts.of(Bucket::NotReached),
        unverifiable: counts.of(Bucket::Unverifiable),
        left: counts.of(Bucket::Left),
        deleted: counts.of(Bucket::Deleted),
        refused: counts.of(Bucket::Refused),
        excluded: counts.of(Bucket::Excluded),
        returned: counts.of(Bucket::Returned),
        pinned: counts.of(Bucket::Pinned),
        flow_lost: failed(Failure::FlowLost),
        drifted: counts.of(Bucket::Drifted),
    }
}

pub(super) fn role_view(
    rollout: &fleet::rollout::Rollout,
    role: &fleet::rollout::Role,
    progress: &store::RoleProgress,
    observed: &Observed,
    measured: &BTreeMap<(String, u32), api::WaveEvidence>,
) -> api::RoleRollout {
    let none = Counts::default();
    let seen = observed.waves(&role.name);
    let mut waves = Vec::new();
    for wave in 0..u32::try_from(role.wave_ends.len()).unwrap_or(0) {
        let spec = rollout.wave(role, wave);
        let counts = seen.get(wave as usize).unwrap_or(&none);
        let verdict = rollout.judge(role, wave, observed);
        let newest = wave + 1 == role.open_waves;
        let back = rollout
            .roll_back
            .as_ref()
            .is_some_and(|back| back.scope.has(&role.name, wave as usize));
        let (state, wave_state) = if wave >= role.open_waves {
            ("waiting", WaveState::Waiting)
        } else if back && rollout.state == State::RollingBack {
            ("going back", WaveState::RollingBack)
        } else if back && rollout.is_halted_on_its_way_back() {
            ("halted on its way back", WaveState::RollbackHalted)
        } else if back {
            ("returned", WaveState::Returned)
        } else if !newest || role.done {
            ("passed", WaveState::Passed)
        } else if rollout.state != State::Running {
            ("stopped", WaveState::Stopped)
        } else if verdict == Verdict::Pass {
            ("soaking", WaveState::Soaking)
        } else {
            ("in flight", WaveState::InFlight)
        };
        let answer = (wave < role.open_waves).then(|| as_answer(&verdict));
        waves.push(api::WaveRollout {
            number: u64::from(wave) + 1,
            agents: match observed.evidence_age_ms {
                Some(_) => counts.members(),
                None => role.wave_size(wave),
            },
            state: state.to_owned(),
            counts: Some(counts_view(counts)),
            gate: gate_text(&spec, wave == 0),
            wave_state: wave_state.into(),
            spec: Some(typed::wave(&spec, wave == 0)),
            verdict: answer.as_ref().map(ToString::to_string).unwrap_or_default(),
            result: answer.map(typed::verdict),
            soaked_ms: if newest && !role.done {
                role.soaked_ms
            } else {
                0
            },
            soak_ms: spec.soak_ms,
            evidence: measured.get(&(role.name.clone(), wave)).cloned(),
            checks: if role.judged().contains(&wave) && !rollout.state.is_final() {
                checks(rollout, role, wave, observed)
            } else {
                vec![]
            },
        });
    }
    let (state, role_state) = match (role.done, role.open_waves) {
        _ if rollout.state == State::RolledBack && role.open_waves > 0 => {
            ("returned", RoleState::Returned)
        }
        (true, _) => ("done", RoleState::Done),
        (false, 0) if rollout.state.is_final() => ("not begun", RoleState::NotBegun),
        (false, 0) => ("waiting", RoleState::Waiting),
        (false, _) if rollout.state == State::RollingBack => {
            ("rolling back", RoleState::RollingBack)
        }
        (false, _) if rollout.state == State::Running => ("running", RoleState::Running),
        (false, _) => ("stopped", RoleState::Stopped),
    };
    api::RoleRollout {
        role: role.name.clone(),
        state: state.to_owned(),
        role_state: role_state.into(),
        members: match observed.evidence_age_ms {
            Some(_) => seen.iter().map(Counts::members).sum(),
            None => progress.members,
        },
        cost: total_cost(&waves),
        waves,
    }
}

/// The checks of a wave whose gate decides now; a wave that has passed needs them no more.
fn checks(
    rollout: &fleet::rollout::Rollout,
    role: &fleet::rollout::Role,
    wave: u32,
    observed: &Observed,
) -> Vec<api::CheckAnswer> {
    let view = |(spec, answer): (CheckSpec, Answer)| api::CheckAnswer {
        check: spec.check.to_string(),
        observe: spec.observe,
        answer: answer.to_string(),
        spec: Some(typed::check(&spec)),
        result: Some(typed::verdict(answer)),
    };
    let answers = rollout.answers(role, wave, observed);
    answers.into_iter().map(view).collect()
}

fn as_answer(verdict: &Verdict) -> Answer {
    let why = match verdict {
        Verdict::Pass => return Answer::Pass,
        Verdict::Fail { cause } => return Answer::Fail(cause.to_string()),
        Verdict::Inconclusive { why } => why,
    };
    Answer::Inconclusive(match why {
        Inconclusive::OnTheirWay { needed } => format!("{needed} have to converge"),
        Inconclusive::TooFew { needed } => {
            format!("{needed} have to converge, and no member is on its way")
        }
        Inconclusive::Unreachable { members, left_ms } => {
            format!(
                "{members} silent, waited for another {} s",
                left_ms.div_ceil(1_000)
            )
        }
        Inconclusive::Person(who) => format!("{who} has to say yes"),
        Inconclusive::NoEvidence(why) => why.clone(),
    })
}
