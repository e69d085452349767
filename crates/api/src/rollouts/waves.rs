//! The roles, waves and checks of a rollout as the API shows them.

use std::collections::BTreeMap;

use control::rollout::evidence::total_cost;
use control::typed;
use fleet::bucket::{Bucket, Counts};
use fleet::offer::Failure;
use fleet::rollout::{CheckSpec, Observed, Role, Rollout, State, Verdict};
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
    rollout: &Rollout,
    role: &Role,
    progress: &store::RoleProgress,
    observed: &Observed,
    measured: &BTreeMap<(String, u32), api::WaveEvidence>,
) -> api::RoleRollout {
    let seen = observed.waves(&role.name);
    let waves =
        (0..u32::try_from(role.wave_ends.len()).unwrap_or(0)).map(|wave| api::WaveRollout {
            evidence: measured.get(&(role.name.clone(), wave)).cloned(),
            ..wave_view(rollout, role, wave, observed)
        });
    let waves: Vec<_> = waves.collect();
    let role_state = match (role.done, role.open_waves) {
        _ if rollout.state == State::RolledBack && role.open_waves > 0 => RoleState::Returned,
        (true, _) => RoleState::Done,
        (false, 0) if rollout.state.is_final() => RoleState::NotBegun,
        (false, 0) => RoleState::Waiting,
        (false, _) if rollout.state == State::RollingBack => RoleState::RollingBack,
        (false, _) if rollout.state == State::Running => RoleState::Running,
        (false, _) => RoleState::Stopped,
    };
    api::RoleRollout {
        role: role.name.clone(),
        role_state: role_state.into(),
        members: match observed.evidence_age_ms {
            Some(_) => seen.iter().map(Counts::members).sum(),
            None => progress.members,
        },
        cost: total_cost(&waves),
        waves,
    }
}

fn wave_view(rollout: &Rollout, role: &Role, wave: u32, observed: &Observed) -> api::WaveRollout {
    let spec = rollout.wave(role, wave);
    let counts = observed.waves(&role.name).get(wave as usize);
    let counts = counts.copied().unwrap_or_default();
    let verdict = (wave < role.open_waves).then(|| rollout.judge(role, wave, observed));
    let is_current = wave + 1 == role.open_waves && !role.done;
    let is_covered = rollout
        .rollback
        .as_ref()
        .is_some_and(|back| back.scope.has(&role.name, wave as usize));
    let wave_state = match (&verdict, rollout.state) {
        (None, _) => WaveState::Waiting,
        (_, State::RollingBack) if is_covered => WaveState::RollingBack,
        _ if is_covered && rollout.is_rollback_halted() => WaveState::RollbackHalted,
        _ if is_covered => WaveState::Returned,
        _ if !is_current => WaveState::Passed,
        (Some(Verdict::Pass), State::Running) => WaveState::Soaking,
        (_, State::Running) if rollout.awaits_only_metrics(role, observed) => WaveState::Soaking,
        (_, State::Running) => WaveState::InFlight,
        _ => WaveState::Stopped,
    };
    let checks = match role.judged().contains(&wave) && !rollout.state.is_final() {
        true => rollout.check_verdicts(role, wave, observed),
        false => vec![],
    };
    api::WaveRollout {
        number: u64::from(wave) + 1,
        agents: match observed.evidence_age_ms {
            Some(_) => counts.members(),
            None => role.wave_size(wave),
        },
        counts: Some(counts_view(&counts)),
        wave_state: wave_state.into(),
        spec: Some(typed::wave(&spec, wave == 0)),
        result: verdict.as_ref().map(typed::verdict),
        soaked_ms: if is_current { role.soaked_ms } else { 0 },
        soak_ms: spec.soak_ms,
        evidence: None,
        checks: checks.into_iter().map(check_view).collect(),
    }
}

fn check_view((spec, verdict): (CheckSpec, Verdict)) -> api::CheckAnswer {
    api::CheckAnswer {
        observe: spec.observe,
        spec: Some(typed::check(&spec)),
        result: Some(typed::verdict(&verdict)),
    }
}
