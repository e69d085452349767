//! Turns the steps of a plan into one entry of the control group.

use fleet::bucket::{Bucket, Counts};
use fleet::desired_state::Scope;
use fleet::offer::Failure;
use fleet::reasons::{Cause, Located};
use fleet::rollout::{Observed, RollbackCounts, State, Step};
use otelconfig::collector::INSTALL_ERROR;
use primitives::wording::plural;
use proto::api::Reason;
use proto::store::{self, RevisionState};

use crate::context::Context;
use crate::documents::lookup::{halts_after_rollback, open_waves};
use crate::rollout::{evidence, failures, window};
use crate::survey::withheld::{self, CountWithheld};
use partition::client::rollouts::Failed;
use partition::control::{
    Documents, revision_settings, rollout_state, settings_to_store, stored_rollout_state,
};
use partition::ledger::{act, entry, now_ms, put, table};

/// The entry that performs these steps. A step that stops or ends the rollout reads every member once more.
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
        stored.stopped_errors = crate::rollout::folding::error_groups(&members);
    }
    for step in steps {
        let (action, detail) = perform(cx, &mut stored, step, observed);
        acts.push(act("controller", action, object.clone(), detail));
    }
    evidence::record(cx, &mut stored);
    evidence::resample(cx, &mut stored);
    let state = rollout_state(stored.state());
    if state.is_final() {
        stored.window = Some(window::of(cx, &stored));
        stored.late = cx.late(&stored.id);
        crate::rollout::account::record_sent(cx, &mut stored);
    }
    let documents = cx.control.read();
    if let Some(family) = documents.families.get(&stored.family)
        && state.is_final()
    {
        let mut next = store::Family::clone(&family.value);
        if state == State::Completed && stored.beside.is_empty() {
            writes.extend(promote(&documents, &mut next, &stored));
        } else if state == State::Completed {
            writes.extend(super::beside::complete(&documents, &mut next, &stored));
        }
        if !stored.updates_target {
            next.target = documents.target(&next, &stored.id);
        }
        stored.ended_ms = now_ms();
        stored.ended_counts = ended_counts(observed);
        let name = stored.family.as_str();
        writes.push(put(table::FAMILY, name, family.version, &next));
    }
    writes.push(put(table::ROLLOUT, stored.id.as_str(), version, &stored));
    entry(writes, acts)
}

/// Makes a completed rollout's revision the stable one, and returns the writes of the revisions that this changes.
pub(crate) fn promote(
    documents: &Documents,
    family: &mut store::Family,
    rollout: &store::Rollout,
) -> Vec<store::Write> {
    // The content of the revision that the target was composed from has now run too. The last state of a number counts.
    let original = documents.original_number(&rollout.family, rollout.to);
    let states = std::collections::BTreeMap::from([
        (original, RevisionState::Superseded),
        (family.stable, RevisionState::Superseded),
        (rollout.to, RevisionState::Active),
    ]);
    if documents.original_number(&rollout.family, family.latest) == original {
        family.latest = rollout.to;
    }
    let mut writes = vec![];
    for (number, state) in states {
        if let Some(revision) = documents.revisions.get(&(rollout.family.clone(), number)) {
            let mut next = store::Revision::clone(&revision.value);
            next.set_state(state);
            documents.put_revision(next, &mut writes);
        }
    }
    family.stable = rollout.to;
    // Precedence and settings take effect with their revision, because that is what was approved.
    if let Some(revision) = documents.revision(&rollout.family, rollout.to) {
        family.precedence = revision.value.precedence;
        family.settings = settings_to_store(&revision_settings(family, &revision.value));
    }
    family.rollout.clear();
    writes
}

/// The counts that an ended rollout keeps, since its member lists are dropped.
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

/// Returns the action and the detail of the step's audit event.
fn perform(
    cx: &Context,
    stored: &mut store::Rollout,
    step: &Step,
    observed: &Observed,
) -> (&'static str, String) {
    match step {
        Step::OpenWave { role, wave } => {
            let progress = stored.roles.iter_mut().find(|r| r.role == *role);
            let agents = plural(progress.map_or(0, |it| open_wave(it, *wave)), "agent");
            ("wave.open", Located::wave(role, *wave, agents).to_string())
        }
        Step::FinishRole { role } => {
            if let Some(progress) = stored.roles.iter_mut().find(|r| r.role == *role) {
                progress.done = true;
            }
            ("role.finish", role.clone())
        }
        Step::Complete => ("rollout.complete", complete(cx, stored, observed)),
        Step::Stop {
            role,
            wave,
            cause,
            rollback,
        } => {
            stored.stopped_by = cause.failure().map_or("", Failure::name).to_owned();
            let next = rollback
                .as_ref()
                .map_or(State::Halted, |_| State::RollingBack);
            let cause = with_failed_installs(cause, &stored.stopped_errors);
            set_state(stored, next, Located::wave(role, *wave, cause));
            failures::record(stored, role, stored.cause.clone());
            if let Some(scope) = rollback {
                // Undoing the only open wave ends the rollout, which must also undo those that it has superseded.
                let undoes_all = open_waves(stored) <= 1 && !stored.replaced.is_empty();
                let scope = if undoes_all { &Scope::All } else { scope };
                stored.roll_back = Some(stored_scope(scope));
            }
            ("rollout.stop", stored.cause.clone())
        }
        Step::Pause { cause, blocker } => {
            set_state(stored, State::Paused, cause.clone());
            let blocker = blocker.clone().map(Reason::from);
            stored.set_reasons(blocker.into_iter().chain(stored.reasons()));
            if matches!(cause.reason, Cause::Unexplained { .. }) {
                failures::record(stored, &cause.role, stored.cause.clone());
            }
            ("rollout.pause", stored.cause.clone())
        }
        Step::OpenRollback { role } => {
            open_rollback(stored, role);
            ("rollback.open", role.clone())
        }
        Step::FinishRollback(result) => {
            let next = finish_rollback(stored, result);
            let detail = format!("{}: {}", next.name(), stored.cause);
            ("rollback.finish", detail)
        }
    }
}

/// Gates count a failed package like a rejected config. Only the agents' errors tell the two apart.
fn with_failed_installs(cause: &Cause, errors: &[store::ErrorGroup]) -> Cause {
    let is_install = |it: &store::ErrorGroup| it.error.starts_with(INSTALL_ERROR);
    match cause {
        Cause::Failures { failed, .. } if !errors.is_empty() && errors.iter().all(is_install) => {
            let is_download = errors.iter().all(|it| it.error.contains("download"));
            Cause::InstallFailed {
                agents: *failed,
                detail: if is_download { "download" } else { "install" }.to_owned(),
            }
        }
        other => other.clone(),
    }
}

/// Returns the detail of the audit event.
fn complete(cx: &Context, stored: &mut store::Rollout, observed: &Observed) -> String {
    let (counts, revision) = (observed.total(), stored.to);
    let left_out = CountWithheld::new(cx, stored).map_or(0, |it| it.read(cx));
    let cause = Cause::Completed {
        agents: counts.of(Bucket::Converged) + counts.of(Bucket::Unchanged),
        total: counts.members() + left_out,
        revision,
    };
    set_state(stored, State::Completed, cause);
    withheld::add_cause(stored, left_out);
    match counts.of(Bucket::Converged) {
        _ if stored.updates_target => format!(
            "revision {revision} is the target of rollout {}",
            stored.beside
        ),
        0 => format!("revision {revision} is stable; no agent was updated"),
        _ => format!("revision {revision} is stable"),
    }
}

/// Returns the number of agents in the opened waves. After `--supersede continue`, earlier waves may open too.
fn open_wave(progress: &mut store::RoleProgress, wave: u32) -> u64 {
    let first = std::mem::replace(&mut progress.open_waves, wave + 1).min(wave);
    (progress.soaked_ms, progress.open_ms, progress.quiet_ms) = (0, 0, 0);
    let end = |wave: u32| progress.wave_ends.get(wave as usize).copied().unwrap_or(0);
    end(wave) - first.checked_sub(1).map_or(0, end)
}

fn open_rollback(stored: &mut store::Rollout, role: &str) {
    let Some(back) = &mut stored.roll_back else {
        return;
    };
    back.open_roles.push(role.to_owned());
    // The roles that depended on a superseded revision of this one have been rolled back, so it follows them.
    let is_replaced = |revision| back.all && stored.replaced.iter().any(|it| it.to == revision);
    for progress in stored.roles.iter_mut().filter(|it| it.role == role) {
        if is_replaced(progress.way_back) {
            progress.way_back = 0;
        }
    }
}

fn finish_rollback(stored: &mut store::Rollout, result: &RollbackCounts) -> State {
    let next = if halts_after_rollback(stored) {
        State::Halted
    } else {
        State::RolledBack
    };
    let earlier = stored.reasons();
    set_state(stored, next, result.cause());
    stored.set_reasons(earlier.into_iter().chain(stored.reasons()));
    if let Some(back) = &mut stored.roll_back {
        back.halted = false;
    }
    next
}

/// The caller has checked the transition with [`State::can_move_to`].
pub fn set_state(stored: &mut store::Rollout, next: State, cause: impl Into<Reason>) {
    let from = rollout_state(stored.state());
    debug_assert!(from.can_move_to(next));
    if let Some(back) = &mut stored.roll_back {
        back.halted = (from, next) == (State::RollingBack, State::Halted);
    }
    stored.state = stored_rollout_state(next).into();
    stored.set_reasons([cause.into()]);
}

/// The rollout as a restore leaves it, if that changes it: halted, because the fleet has moved on since the backup.
pub fn restored(stored: &store::Rollout) -> Option<store::Rollout> {
    let next = rollout_state(stored.state()).restored()?;
    let mut halted = stored.clone();
    set_state(&mut halted, next, Cause::Restored);
    halted.held_by_person = true;
    Some(halted)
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
