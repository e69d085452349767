//! Steps of a plan as what is written of them.

use fleet::bucket::Counts;
use fleet::offer::Failure;
use fleet::program::Scope;
use fleet::rollout::{Observed, State, Step, went_back};
use proto::store::{self, RevisionState};

use super::{evidence, window};
use crate::Context;
use partition::client::rollouts::Failed;
use partition::control::{
    revision_key, revision_settings, rollout_state, settings_to_store, stored_rollout_state,
};
use partition::ledger::{act, entry, now_ms, put, table};

/// The entry that performs these steps. A step that ends something looks at every member once more.
pub fn apply(
    cx: &Context,
    mut stored: store::Rollout,
    version: u64,
    steps: &[Step],
    observed: &Observed,
) -> store::Entry {
    let mut writes = Vec::new();
    let mut acts = Vec::new();
    let object = format!("rollout/{}", stored.id);
    if steps.iter().any(|step| matches!(step, Step::Stop { .. })) {
        let members: Vec<_> = cx.gather(&Failed(stored.clone())).flatten().collect();
        stored.stopped_errors = crate::folding::error_groups(&members);
    }
    for step in steps {
        let (action, detail) = perform(&mut stored, step);
        acts.push(act("controller", action, object.clone(), detail));
    }
    cx.evidence.record(&mut stored);
    evidence::resample(cx, &mut stored);
    let state = rollout_state(stored.state());
    if state.is_final() {
        stored.window = Some(window::of(cx, &stored));
        stored.late = cx.late(&stored.id);
    }
    let documents = cx.control.read();
    if let Some(family) = documents.families.get(&stored.family)
        && state.is_final()
    {
        let mut next = store::Family::clone(&family.value);
        if state == State::Completed {
            for (number, state) in [
                (next.stable, RevisionState::Superseded),
                (stored.to, RevisionState::Active),
            ] {
                if let Some(revision) = documents
                    .revision(&stored.family, number)
                    .filter(|_| number != 0)
                {
                    let revision_next = store::Revision {
                        state: state.into(),
                        ..store::Revision::clone(&revision.value)
                    };
                    writes.push(put(
                        table::REVISION,
                        revision_key(&stored.family, number),
                        revision.version,
                        &revision_next,
                    ));
                }
            }
            next.stable = stored.to;
            // Precedence and settings take effect with the revision that carries them: it is what was approved.
            if let Some(revision) = documents.revision(&stored.family, stored.to) {
                next.precedence = documents.precedence(&revision.value);
                next.settings = settings_to_store(&revision_settings(&next, &revision.value));
            }
            next.rollout.clear();
        }
        next.target = documents.target(&next, &stored.id);
        stored.ended_ms = now_ms();
        stored.ended_counts = ended_counts(observed);
        writes.push(put(
            table::FAMILY,
            stored.family.as_str(),
            family.version,
            &next,
        ));
    }
    writes.push(put(table::ROLLOUT, stored.id.as_str(), version, &stored));
    entry(writes, acts)
}

/// How the members stand, as an ended rollout keeps it.
pub fn ended_counts(observed: &Observed) -> Vec<store::WaveCounts> {
    let waves = |(role, waves): (&String, &Vec<Counts>)| {
        let role = role.clone();
        let wave = move |(wave, counts): (usize, &Counts)| store::WaveCounts {
            role: role.clone(),
            wave: u32::try_from(wave).unwrap_or(u32::MAX),
            members: counts.by_bucket().to_vec(),
        };
        waves.iter().enumerate().map(wave).collect::<Vec<_>>()
    };
    observed.roles.iter().flat_map(waves).collect()
}

fn perform(stored: &mut store::Rollout, step: &Step) -> (&'static str, String) {
    match step {
        Step::OpenWave { role, wave } => {
            let mut agents = 0;
            if let Some(progress) = stored.roles.iter_mut().find(|r| r.role == *role) {
                progress.open_waves = wave + 1;
                progress.soaked_ms = 0;
                (progress.open_ms, progress.quiet_ms) = (0, 0);
                let end = |i: usize| progress.wave_ends.get(i).copied().unwrap_or(0);
                agents = end(*wave as usize)
                    - if *wave == 0 {
                        0
                    } else {
                        end(*wave as usize - 1)
                    };
            }
            (
                "wave.open",
                format!("{role} wave {}: {}", wave + 1, number(agents, "agent")),
            )
        }
        Step::FinishRole { role } => {
            if let Some(progress) = stored.roles.iter_mut().find(|r| r.role == *role) {
                progress.done = true;
            }
            ("role.finish", role.clone())
        }
        Step::Complete => {
            set_state(
                stored,
                State::Completed,
                "every member has converged or is a named exception",
            );
            (
                "rollout.complete",
                format!("revision {} is stable", stored.to),
            )
        }
        Step::Stop {
            role,
            wave,
            cause,
            roll_back,
        } => {
            stored.stopped_by = cause.failure().map_or("", Failure::name).to_owned();
            let cause = format!("{role} wave {}: {cause}", wave + 1);
            match roll_back {
                Some(scope) => {
                    set_state(stored, State::RollingBack, &cause);
                    stored.roll_back = Some(stored_scope(scope));
                }
                None => set_state(stored, State::Halted, &cause),
            }
            ("rollout.stop", cause)
        }
        Step::Pause { why } => {
            set_state(stored, State::Paused, why);
            ("rollout.pause", stored.cause.clone())
        }
        Step::OpenRollBack { role } => {
            if let Some(back) = &mut stored.roll_back {
                back.open_roles.push(role.clone());
            }
            ("rollback.open", role.clone())
        }
        Step::FinishRollBack { failed } => {
            let open: u32 = stored.roles.iter().map(|r| r.open_waves).sum();
            let everything = stored
                .roll_back
                .as_ref()
                .is_none_or(|back| back.all || open <= 1);
            let next = if everything {
                State::RolledBack
            } else {
                State::Halted
            };
            let cause = format!("{}; {}", stored.cause, went_back(*failed));
            set_state(stored, next, &cause);
            if let Some(back) = &mut stored.roll_back {
                back.halted = false;
            }
            let detail = format!("{}: {cause}", next.name());
            ("rollback.finish", detail)
        }
    }
}

/// `1 agent`, `7 agents`.
pub fn number(count: u64, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

/// Moves a stored rollout; the table of moves is the domain's.
pub fn set_state(stored: &mut store::Rollout, next: State, cause: &str) {
    let from = rollout_state(stored.state());
    debug_assert!(from.can_move_to(next));
    if let Some(back) = &mut stored.roll_back {
        back.halted = (from, next) == (State::RollingBack, State::Halted);
    }
    stored.state = stored_rollout_state(next).into();
    stored.cause = cause.to_owned();
}

fn stored_scope(scope: &Scope) -> store::RollBack {
    match scope {
        Scope::All => store::RollBack {
            all: true,
            ..store::RollBack::default()
        },
        Scope::Wave { role, wave } => store::RollBack {
            role: role.clone(),
            wave: *wave,
            ..store::RollBack::default()
        },
    }
}
