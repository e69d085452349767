//! What an order means for an overlay's rollout (the parent) and for its families' rollouts (the children).

use fleet::rollout::State;
use partition::control::{Doc, Documents, rollout_state};
use partition::ledger::{ProposeError, act, entry, put, table};
use proto::store;

use super::{Verb, VerbError, abort, change};
use crate::context::Context;
use crate::documents::lookup::is_halted_in_rollback;
use crate::revisions::overlay_progress;
use crate::rollout::failures;

/// The rollout that an order changes. Halting the child of an overlay's rollout halts the parent, and other orders must
/// name the parent, which a team's role cannot.
pub(super) fn target_of<'d>(
    documents: &'d Documents,
    named: &'d Doc<store::Rollout>,
    verb: Verb,
) -> Result<&'d Doc<store::Rollout>, VerbError> {
    let state = rollout_state(named.value.state());
    let parent = documents.rollouts.get(&named.value.parent);
    match parent.filter(|it| !state.is_final() && !rollout_state(it.value.state()).is_final()) {
        None => Ok(named),
        Some(parent) if verb == Verb::Halt => Ok(parent),
        Some(parent) => Err(VerbError::State {
            id: named.value.id.clone(),
            state: state.name(),
            verb: verb.past(),
            advice: format!(
                "it is part of the rollout of {0}, which only a fleet-wide role can steer; `muster rollout halt {1}` stops it in all families",
                parent.value.family, named.value.id
            ),
        }),
    }
}

/// What an order to a parent means for one of its open children.
pub(super) fn for_child(
    documents: &Documents,
    parent: &store::Rollout,
    child: &store::Rollout,
    verb: Verb,
) -> Option<Verb> {
    let is_returning = parent.roll_back.is_some();
    match (verb, rollout_state(child.state())) {
        (Verb::Resume, State::Halted) if is_halted_in_rollback(child) => Some(verb),
        (Verb::Resume, State::Halted | State::Paused) => {
            (!overlay_progress::is_unwanted(documents, child)).then_some(verb)
        }
        (Verb::Resume, _) => None,
        // A child that is undoing a failed canary continues.
        (Verb::Halt, State::RollingBack) => is_returning.then_some(verb),
        (_, State::RollingBack) => None,
        // It already delivers the earlier version.
        (Verb::RollBack, _) if is_returning && !overlay_progress::is_unwanted(documents, child) => {
            (child.state() != store::RolloutState::Running
                && child.state() != store::RolloutState::Planned)
                .then_some(Verb::Resume)
        }
        _ if !child.prepared => Some(Verb::Halt),
        (Verb::Pause, State::Halted) => None,
        _ => Some(verb),
    }
}

/// Lets a parent retry the families that have failed.
pub(super) fn retry_families(
    documents: &Documents,
    parent: &mut store::Rollout,
    (verb, actor, reason): (Verb, &str, &str),
) {
    let has_failed = |id: &str| {
        let state = documents
            .rollouts
            .get(id)
            .map(|it| rollout_state(it.value.state()));
        matches!(
            state,
            Some(State::RollingBack | State::RolledBack | State::Aborted)
        )
    };
    let mut accepts_failure = false;
    for family in parent.overlay.iter_mut().flat_map(|it| &mut it.families) {
        family.error.clear();
        let retry = family.children().any(has_failed);
        family.retry = retry;
        accepts_failure |= family.retry && family.skipped_by.is_empty();
    }
    if accepts_failure && verb == Verb::Resume && parent.roll_back.is_none() {
        failures::record(parent, "", parent.cause.clone());
        failures::accept(parent, actor, reason);
    }
}

/// Rolls back a child that its parent no longer wants.
pub(crate) async fn undo_child(
    cx: &Context,
    version: u64,
    mut child: store::Rollout,
) -> Result<(), ProposeError> {
    const ACTOR: &str = "controller";
    let reason = format!(
        "rollout {} was rolled back or replaced, or has skipped this family",
        child.parent
    );
    if !child.prepared {
        return abort(cx, version, child, ACTOR, &reason, "").await;
    }
    let order = (Verb::RollBack, State::RollingBack);
    change(cx, &mut child, order, None, ACTOR, &reason);
    let write = put(table::ROLLOUT, child.id.as_str(), version, &child);
    let object = format!("rollout/{}", child.id);
    let event = act(ACTOR, Verb::RollBack.action(), object, reason);
    cx.propose_in_turn(entry(vec![write], vec![event])).await?;
    cx.fence().await
}
