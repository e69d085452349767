//! Plans the next steps of an observed rollout, and commits them.

use fleet::reasons::{Located, Waiting};
use fleet::rollout::{EVIDENCE_AGE_MS_MAX, Observed, Plan, Rollout, Step};
use partition::client::track;
use partition::ledger::{ProposeError, entry, put, table};
use partition::runtime::Instant;
use proto::store;
use tokio::sync::SemaphorePermit;

use super::churn::Next;
use super::memory::Memory;
use super::pass::{Open, Seen, is_active};
use super::rest::Rest;
use super::steps::apply;
use super::{missed, overlay, run_blocking};
use crate::context::{Context, tally};
use crate::regions;
use crate::revisions::{authority, beside};
use crate::rollout::evidence;

/// Plans from what the pass has seen, plans again if agents have come or gone, and commits the steps if it may.
pub(super) async fn advance(
    open: &mut Open,
    mut stored: store::Rollout,
    rollout: &Rollout,
    mut seen: Seen,
) -> Result<(), ProposeError> {
    let cx = &open.cx;
    let version = open.doc.version;
    let mut observed = std::mem::take(&mut seen.observed);
    // Put back only if there is a plan: a refill, even one that failed, invalidates the soak time in memory.
    let Some(mut memory) = open.memory.take() else {
        return Ok(());
    };

    let elapsed_ms = memory.elapsed_ms;
    let mut next = memory
        .churn
        .draft(rollout, &mut observed, elapsed_ms, seen.has_churn);
    if let Some(reason) = authority::awaited_without_waves(&stored, rollout, &observed) {
        next.steps.clear();
        next.waiting = vec![reason.into()];
    }
    if next.steps.contains(&Step::Complete) && beside::awaits_target(&cx.control.read(), &stored) {
        next.steps.retain(|it| *it != Step::Complete);
        next.waiting = vec![
            Waiting::OpenRollout {
                name: stored.beside.clone(),
            }
            .into(),
        ];
    }
    memory.has_step = !next.steps.is_empty();
    memory.completes = next.steps.contains(&Step::Complete);

    let is_current = seen.is_sampled && partition::millis(seen.at.elapsed()) <= EVIDENCE_AGE_MS_MAX;
    let permit = acquire_permit(cx, &next, &seen).await;
    let may_have_churn = seen.has_churn != Some(false);
    if permit.is_some() && may_have_churn {
        let complete = regions::without(cx, |region| seen.incomplete.contains(&region.name));
        let revised = Box::pin(memory.churn.revise(
            &complete,
            (version, &stored),
            rollout,
            &mut observed,
            (next, elapsed_ms),
        ));
        match revised.await? {
            Next::Plan(revised) => next = revised,
            Next::Reload => return Ok(()),
        }
    }

    // A stop limits harm. Any other step needs its permit, and evidence that was current when the job began.
    let may_commit = next.steps.iter().any(is_stop) || permit.is_some() && is_current;
    if !may_commit {
        next.steps.clear();
    }

    seen.account.record(&mut stored, &mut next);
    publish(open, rollout, &next, &observed);
    let memory = open.memory.insert(memory);
    memory.record_plan(&next);
    if next.steps.is_empty() {
        // Pods arrive all the time in a large fleet. That decides nothing until a member departs or a step is due.
        let is_settled =
            is_current && !memory.has_step && !seen.has_departures && seen.account.is_settled();
        let since = cx.evidence.measured_since(&stored.id, memory.last_pass);
        memory.rest = since
            .filter(|_| is_settled)
            .and_then(|it| Rest::after(&next, rollout, &observed, it));
        return save_progress(cx, memory, (version, &stored), Instant::now()).await;
    }

    memory.write_to(&mut stored);
    if Box::pin(commit(cx, version, stored, next.steps, observed)).await? {
        open.memory = None;
    }
    Ok(())
}

/// Limits the jobs that wait for other nodes at once. A stop waits for its permit, and other work tries again in the next pass.
async fn acquire_permit<'a>(
    cx: &'a Context,
    next: &Plan,
    seen: &Seen,
) -> Option<SemaphorePermit<'a>> {
    if next.steps.iter().any(is_stop) {
        cx.turns.stops.acquire().await.ok()
    } else if !seen.is_sampled {
        None
    } else if !next.steps.is_empty() {
        cx.turns.steps.try_acquire().ok()
    } else if seen.has_churn == Some(true) {
        cx.turns.churn.try_acquire().ok()
    } else {
        None
    }
}

/// Tells readers what the rollout waits for.
fn publish(open: &Open, rollout: &Rollout, next: &Plan, observed: &Observed) {
    let (cx, stored) = (&open.cx, &open.doc.value);
    let awaited = open.awaited.clone().filter(|_| is_active(rollout));
    cx.waiting.write(
        &stored.id,
        awaited
            .into_iter()
            .chain(next.waiting.iter().cloned())
            .collect(),
    );
    cx.waiting.write_churn(&stored.id, observed.churn.clone());
}

fn is_stop(step: &Step) -> bool {
    matches!(step, Step::Stop { .. })
}

/// Returns whether the steps were taken.
async fn commit(
    cx: &Context,
    version: u64,
    stored: store::Rollout,
    steps: Vec<Step>,
    observed: Observed,
) -> Result<bool, ProposeError> {
    let fences = steps
        .iter()
        .any(|step| matches!(step, Step::Stop { .. } | Step::Pause { .. }));
    let (completes, stop) = (
        steps.contains(&Step::Complete),
        steps.iter().find_map(stop_cause),
    );
    let names = Vec::from_iter(steps.iter().map(tally::step_name));
    let (shared, before) = (cx.clone(), stored.clone());
    let change =
        run_blocking(move || track(|| apply(&shared, before, version, &steps, &observed))).await;
    // Only a stop or a pause may go ahead without some partition.
    let Some((mut change, _)) = change.filter(|(_, missed)| fences || missed.is_empty()) else {
        return Ok(false);
    };
    if completes {
        change
            .writes
            .extend(crate::certificate::record(cx, &stored, version).await?);
    }
    // One halt and one fence stop every family of an overlay.
    if let Some(cause) = stop.filter(|_| !stored.parent.is_empty()) {
        let stopped = overlay::StoppedFamily {
            family: &stored.family,
            detail: &cause,
        };
        if !overlay::halt(cx, change, &stored, version, stopped).await? {
            return Ok(false);
        }
    } else {
        cx.propose_in_turn(change).await?;
    }
    cx.tally.record_steps(&names);
    // The child of an overlay's rollout changes no agent's family or role.
    if completes && stored.parent.is_empty() {
        missed::move_offline_members(cx, &stored).await;
        missed::move_late_joiners(cx, &stored).await;
    }
    if fences {
        cx.fence().await?;
    }
    Ok(true)
}

/// Stores the rollout's unsaved progress, if a write is due.
async fn save_progress(
    cx: &Context,
    memory: &mut Memory,
    (version, stored): (u64, &store::Rollout),
    now: Instant,
) -> Result<(), ProposeError> {
    if let Some(mut updated) = memory.checkpoint(stored, now) {
        evidence::record(cx, &mut updated);
        memory.begin_write(&updated, now);
        let write = put(table::ROLLOUT, stored.id.as_str(), version, &updated);
        let change = entry(vec![write], vec![]);
        let version = cx.propose_in_turn(change).await?;
        memory.end_write(&updated, version);
    }
    Ok(())
}

fn stop_cause(step: &Step) -> Option<String> {
    match step {
        Step::Stop {
            role, wave, cause, ..
        } => Some(Located::wave(role, *wave, cause).to_string()),
        _ => None,
    }
}
