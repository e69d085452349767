//! Pauses, resumes, halts and rolls back a rollout on an operator's order.

mod overlay;

use fleet::reasons::{Cause, Located};
use fleet::rollout::{Observed, State};
use futures::FutureExt;
use partition::control::{Doc, Documents, forgive, rollout_state};
use partition::ledger::{Fatal, ProposeError, act, entry, once, put, table};
use proto::store::{self, Entry};

pub(super) use self::overlay::undo_child;
use self::overlay::{for_child, retry_families, target_of};
use super::run_blocking;
use super::steps::set_state;
use crate::context::Context;
use crate::documents::lookup;
use crate::revisions::overlay_progress;
use crate::revisions::pending_approvals::still_missing;
use crate::rollout::members::observe;
use crate::rollout::{evidence, failures};

/// More than for other actions, because the controller writes an open rollout every few seconds, and an order to
/// an overlay's rollout conflicts with a write of any of its children.
const ATTEMPTS: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Pause,
    /// Also accepts the failures for which a gate stopped the rollout.
    Resume,
    Halt,
    RollBack,
}

#[derive(Debug, thiserror::Error)]
pub enum VerbError {
    #[error("there is no rollout `{0}`: list them with `muster rollout list`")]
    Unknown(String),
    #[error("rollout {id} is {state}: it cannot be {verb}; {advice}")]
    State {
        id: String,
        state: &'static str,
        verb: &'static str,
        advice: String,
    },
    #[error(transparent)]
    Read(#[from] Fatal),
    #[error(transparent)]
    Store(#[from] ProposeError),
}

impl Verb {
    fn next(self, documents: &Documents, stored: &store::Rollout) -> State {
        match self {
            Verb::Pause => State::Paused,
            Verb::Resume if lookup::is_halted_in_rollback(stored) => State::RollingBack,
            Verb::Resume => {
                let needs_approval = || still_missing(documents, stored).is_some();
                State::resumed(stored.prepared, !stored.prepared && needs_approval())
            }
            Verb::Halt => State::Halted,
            Verb::RollBack => State::RollingBack,
        }
    }

    fn past(self) -> &'static str {
        match self {
            Verb::Pause => "paused",
            Verb::Resume => "resumed",
            Verb::Halt => "halted",
            Verb::RollBack => "rolled back",
        }
    }

    fn cause(self, actor: String, detail: String) -> Cause {
        match self {
            Verb::Pause => Cause::Paused { actor, detail },
            Verb::Resume => Cause::Resumed { actor, detail },
            Verb::Halt => Cause::Halted { actor, detail },
            Verb::RollBack => Cause::RolledBack { actor, detail },
        }
    }

    pub(crate) fn action(self) -> &'static str {
        match self {
            Verb::Pause => "rollout.pause",
            Verb::Resume => "rollout.resume",
            Verb::Halt => "rollout.halt",
            Verb::RollBack => "rollout.rollback",
        }
    }
}

/// Returns the rollout's ID once no offer that contradicts the order can be sent. `id` may also name a family.
pub async fn order(
    cx: &Context,
    id: &str,
    verb: Verb,
    actor: &str,
    reason: &str,
    key: &str,
) -> Result<String, VerbError> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        if let Some(id) = already_applied_to(cx, id, verb.action(), key)? {
            // The call that stored the order may have failed before its fence.
            cx.fence().await?;
            return Ok(id);
        }
        match attempt(cx, id, verb, actor, reason, key).await {
            Err(VerbError::Store(ProposeError::Conflict(_))) if attempts < ATTEMPTS => {}
            result => return result,
        }
    }
}

async fn attempt(
    cx: &Context,
    id: &str,
    verb: Verb,
    actor: &str,
    reason: &str,
    key: &str,
) -> Result<String, VerbError> {
    let is_overlays = cx
        .control
        .read()
        .find_rollout(id)
        .is_some_and(|it| it.value.overlay.is_some() || !it.value.parent.is_empty());
    // The children that a resume writes are stopped, so they seldom change.
    let alone = if is_overlays && verb != Verb::Resume {
        Some(cx.turns.writes.write().await)
    } else {
        None
    };
    let documents = cx.control.shared();
    let found = documents.find_rollout(id);
    let found = found.ok_or_else(|| VerbError::Unknown(id.to_owned()))?;
    let (id, key) = (
        found.value.id.clone(),
        once(verb.action(), &found.value.id, key),
    );
    let target = target_of(&documents, found, verb)?;
    if has_not_begun(&target.value) && matches!(verb, Verb::Halt | Verb::RollBack) {
        let stored = store::Rollout::clone(&target.value);
        abort(cx, target.version, stored, actor, reason, &key).await?;
        return Ok(id);
    }
    // An order without effect still stores its key, so that a late retry cannot undo a newer order.
    let update = Entry {
        idempotency_key: key,
        ..stage(cx, &documents, target, verb, (actor, reason)).await?
    };
    let children = stage_children(cx, &documents, &target.value, verb, (actor, reason)).await?;
    let changed = Vec::from_iter(
        children
            .iter()
            .chain([&update])
            .flat_map(|it| &it.writes)
            .map(|it| it.key.clone()),
    );
    cx.propose_with_children(update, children).await?;
    drop(alone);
    for id in changed {
        cx.waiting.clear(&String::from_utf8_lossy(&id));
    }
    cx.fence().await?;
    Ok(id)
}

/// The children whose members a resume counts at once.
const COUNTED_MAX: usize = 96;

async fn stage_children(
    cx: &Context,
    documents: &Documents,
    parent: &store::Rollout,
    verb: Verb,
    by: (&str, &str),
) -> Result<Vec<Entry>, VerbError> {
    let mut staging = Vec::new();
    for child in overlay_progress::open_children(documents, parent) {
        if let Some(verb) = for_child(documents, parent, &child.value, verb) {
            staging.push(stage(cx, documents, child, verb, by).boxed());
        }
    }
    let mut children = Vec::new();
    while !staging.is_empty() {
        let next = Vec::from_iter(staging.drain(..staging.len().min(COUNTED_MAX)));
        children.extend(futures::future::try_join_all(next).await?);
    }
    Ok(children)
}

/// The order's effect on one rollout, which can be empty.
async fn stage(
    cx: &Context,
    documents: &Documents,
    doc: &Doc<store::Rollout>,
    verb: Verb,
    (actor, reason): (&str, &str),
) -> Result<Entry, VerbError> {
    let mut stored = store::Rollout::clone(&doc.value);
    let next = verb.next(documents, &stored);
    if !has_effect(verb, &stored, next)? {
        return Ok(entry(vec![], vec![]));
    }
    let accepted =
        match verb == Verb::Resume && next != State::RollingBack && stored.overlay.is_none() {
            true => failures_to_accept(cx, &mut stored).await,
            false => None,
        };
    if matches!(verb, Verb::Resume | Verb::RollBack) {
        retry_families(documents, &mut stored, (verb, actor, reason));
    }
    let accepted = accepted.as_ref();
    change(cx, &mut stored, (verb, next), accepted, actor, reason);
    let detail = if reason.is_empty() {
        &stored.cause
    } else {
        reason
    };
    let object = format!("rollout/{}", stored.id);
    let event = act(actor, verb.action(), object, detail.to_owned());

    let write = put(table::ROLLOUT, stored.id.as_str(), doc.version, &stored);
    Ok(entry(vec![write], vec![event]))
}

fn has_not_begun(stored: &store::Rollout) -> bool {
    !stored.prepared && !rollout_state(stored.state()).is_final()
}

/// False if the rollout is already where the verb would put it, and an error if it cannot get there.
fn has_effect(verb: Verb, stored: &store::Rollout, next: State) -> Result<bool, VerbError> {
    let state = rollout_state(stored.state());
    let begins_anyway = verb == Verb::Resume && has_not_begun(stored) && state != State::Halted;
    // If a gate stopped the rollout, the operator now holds it, and no gate is evaluated until it is resumed.
    let takes_over = matches!(verb, Verb::Halt | Verb::Pause) && !stored.held_by_person;
    if begins_anyway || state == next && !takes_over {
        return Ok(false);
    }
    let is_allowed = state == next || state.can_move_to(next);
    if is_allowed && (verb != Verb::RollBack || stored.prepared) {
        return Ok(true);
    }
    Err(VerbError::State {
        id: stored.id.clone(),
        state: state.name(),
        verb: verb.past(),
        advice: advice(verb, state, stored),
    })
}

/// The members' states that a resume accepts, if it accepts any.
async fn failures_to_accept(cx: &Context, stored: &mut store::Rollout) -> Option<Observed> {
    let rollout = cx.control.read().domain(stored);
    let mut seen = count_members(cx, stored).await;
    evidence::add_findings(&evidence::shown(cx, stored), &mut seen.findings);
    if !rollout.accepts(&seen) {
        return None;
    }
    accept_untested(stored, &seen);
    failures::record_observed(stored, &seen);
    // Earlier failures now count as refusals. Counting again keeps them from also being forgiven as failures.
    stored.failures_since = cx.control.read().epoch().next().0;
    Some(count_members(cx, stored).await)
}

/// Lets each role pass whose open wave has no agent left to test the revision.
fn accept_untested(stored: &mut store::Rollout, seen: &Observed) {
    let mut accepted = Vec::new();
    for role in &mut stored.roles {
        let is_open = role.open_waves > 0 && !role.done && !role.accepted_untested;
        if is_open && seen.is_fresh() && seen.is_deserted(&role.role, role.open_waves) {
            role.accepted_untested = true;
            accepted.push(role.role.clone());
        }
    }
    for role in accepted {
        let cause = Located::role(&role, "All its agents left before its waves had passed");
        failures::record(stored, &role, cause.to_string());
    }
}

/// The rollout on which this action was already performed with the caller's key. `id` may name a family, whose newest
/// rollout can be a different one by the time of a retry.
pub fn already_applied_to(
    cx: &Context,
    id: &str,
    action: &str,
    key: &str,
) -> Result<Option<String>, Fatal> {
    let candidates: Vec<String> = {
        let documents = cx.control.read();
        let candidates = documents.of_family(id).chain(documents.rollouts.get(id));
        candidates.map(|rollout| rollout.value.id.clone()).collect()
    };
    for id in candidates {
        if cx.control_ledger.has_done(&once(action, &id, key))? {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Ends a rollout that has offered nothing, so there is nothing to stop or to roll back.
pub(crate) async fn abort(
    cx: &Context,
    version: u64,
    mut stored: store::Rollout,
    actor: &str,
    reason: &str,
    key: &str,
) -> Result<(), ProposeError> {
    let cause = Cause::Aborted {
        actor: actor.to_owned(),
        detail: reason.to_owned(),
    };
    set_state(&mut stored, State::Aborted, cause);
    stored.ended_ms = partition::ledger::now_ms();
    let object = format!("rollout/{}", stored.id);
    let event = act(actor, "rollout.abort", object, stored.cause.clone());
    let mut writes = vec![put(table::ROLLOUT, stored.id.as_str(), version, &stored)];
    {
        let documents = cx.control.read();
        let family = documents.families.get(&stored.family);
        writes.extend(family.map(|family| {
            let next = store::Family {
                target: documents.target(&family.value, &stored.id),
                ..store::Family::clone(&family.value)
            };
            let name = stored.family.as_str();
            put(table::FAMILY, name, family.version, &next)
        }));
    }
    let change = Entry {
        idempotency_key: key.to_owned(),
        ..entry(writes, vec![event])
    };
    cx.control_ledger.propose(change).await.map(|_| ())
}

fn advice(verb: Verb, state: State, stored: &store::Rollout) -> String {
    let (id, family) = (&stored.id, &stored.family);
    match (verb, state) {
        (Verb::RollBack, State::Completed) if stored.overlay.is_some() && stored.from == 0 => {
            format!("remove the overlay with `muster overlays delete {family}`, then roll that out")
        }
        (Verb::RollBack, State::Completed) if !stored.back && lookup::is_own_change(stored) => {
            format!("undo it with `muster rollout undo {id}`")
        }
        (Verb::RollBack, State::Completed) => {
            format!("go back to an earlier revision with `muster rollout back {family} REVISION`")
        }
        _ if state.is_final() => {
            format!("start a new one with `muster rollout start {family}`")
        }
        (_, State::RollingBack) => format!("`muster rollout halt {id}` stops the rollback"),
        (Verb::Pause, State::Halted) => {
            format!("it is already stopped, and continues with `muster rollout resume {id}`")
        }
        _ => format!("see what it waits for with `muster rollout get {id}`"),
    }
}

/// Empty if the node is stopping, in which case nothing gets stored either.
async fn count_members(cx: &Context, stored: &store::Rollout) -> Observed {
    let (cx, stored) = (cx.clone(), stored.clone());
    let seen = run_blocking(move || observe(&cx, &stored)).await;
    seen.unwrap_or_default()
}

/// `seen` holds the failures that a resume forgives.
fn change(
    cx: &Context,
    stored: &mut store::Rollout,
    (verb, next): (Verb, State),
    seen: Option<&Observed>,
    actor: &str,
    reason: &str,
) {
    let cause = verb.cause(actor.to_owned(), reason.to_owned());
    evidence::record(cx, stored);
    match verb {
        Verb::Pause | Verb::Halt => stored.held_by_person = true,
        // The rollback continues, so there are no failures to accept.
        Verb::Resume if next == State::RollingBack => stored.held_by_person = false,
        Verb::Resume => resume(cx, stored, seen, actor, reason),
        Verb::RollBack => {
            stored.roll_back = Some(store::RollBack {
                all: true,
                ..store::RollBack::default()
            })
        }
    }
    match rollout_state(stored.state()) == next {
        // The operator takes over from the gate that stopped it.
        true => stored.set_reasons([cause.into()]),
        false => set_state(stored, next, cause),
    }
}

fn resume(
    cx: &Context,
    stored: &mut store::Rollout,
    seen: Option<&Observed>,
    actor: &str,
    reason: &str,
) {
    cx.check_runner.forget(&stored.id);
    if seen.is_some() {
        stored.departures_since_ms = partition::ledger::now_ms();
    }
    failures::accept(stored, actor, reason);
    if seen.is_some() {
        crate::rollout::evidence::accept_differences(stored);
    }
    // A wave that was rolled back is tried again, so its other checks are too.
    if seen.is_some() && stored.roll_back.is_none() {
        crate::rollout::evidence::accept_failures(stored);
    }
    cx.evidence.forget(&stored.id);
    stored.held_by_person = false;
    for role in &mut stored.roles {
        if let Some(seen) = seen {
            forgive(role, &seen.failures_to_accept(&role.role));
        }
        role.soaked_ms = 0;
        (role.open_ms, role.quiet_ms, role.outcomes) = (0, 0, 0);
    }
    // A refused manual approval that stopped the rollout is requested again. One refused during a pause still counts.
    if !rollout_state(stored.state()).keeps_rejections() {
        stored.answers.retain(|answer| answer.pass);
    }
    stored.inconclusive_ms = 0;
    stored.stopped_by.clear();
    crate::survey::restart_risks::keep_rollback(stored);
    stored.roll_back = None;
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use partition::control::{Control, plan_to_store, revision_key};
    use partition::ledger::Mirror;

    #[test]
    fn a_rollout_that_has_not_begun_resumes_to_waiting_for_its_missing_approvals() {
        let control = Control::default();
        let mut mirror = control.mirror();
        let revision = |number, approvals| store::Revision {
            family: "web".into(),
            number,
            approvals,
            ..store::Revision::default()
        };
        for revision in [revision(1, 0), revision(2, 1)] {
            let key = revision_key("web", revision.number);
            mirror.put(table::REVISION, &key, 1, &revision.encode_to_vec());
        }
        mirror.publish();
        let halted = |to| store::Rollout {
            family: "web".into(),
            to,
            plan: Some(plan_to_store("default", &fleet::rollout::default_plan())),
            state: store::RolloutState::Halted.into(),
            ..store::Rollout::default()
        };
        let next = |stored: &store::Rollout| Verb::Resume.next(&control.read(), stored);
        assert_eq!(next(&halted(1)), State::Planned);
        assert_eq!(next(&halted(2)), State::AwaitingApproval);
        let glass_broken = store::Rollout {
            debt: Some(store::Debt::default()),
            ..halted(2)
        };
        assert_eq!(next(&glass_broken), State::Planned);
        let back = store::Rollout {
            back: true,
            ..halted(2)
        };
        assert_eq!(next(&back), State::Planned);
        let begun = store::Rollout {
            prepared: true,
            ..halted(2)
        };
        assert_eq!(next(&begun), State::Running);
    }

    #[test]
    fn a_refused_order_names_the_command_to_use_instead() {
        let stored = store::Rollout {
            id: "ro-1".into(),
            family: "web".into(),
            ..store::Rollout::default()
        };
        let advice_for = |verb, state| advice(verb, state, &stored);
        for (verb, state, command) in [
            (Verb::RollBack, State::Completed, "undo ro-1"),
            (Verb::Resume, State::Completed, "start web"),
            (Verb::Halt, State::RolledBack, "start web"),
            (Verb::Resume, State::RollingBack, "halt ro-1"),
            (Verb::Pause, State::Halted, "resume ro-1"),
            (Verb::Resume, State::Running, "get ro-1"),
        ] {
            let command = format!("`muster rollout {command}`");
            assert!(
                advice_for(verb, state).contains(&command),
                "{verb:?} {state:?}"
            );
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_operator_can_take_over_a_rollout_that_a_gate_stopped() {
        let cx = Context::in_memory().await;
        for (verb, state) in [(Verb::Halt, State::Halted), (Verb::Pause, State::Paused)] {
            let mut stored = store::Rollout {
                state: partition::control::stored_rollout_state(state).into(),
                ..store::Rollout::default()
            };
            change(&cx, &mut stored, (verb, state), None, "ana", "");
            assert!(stored.held_by_person);
            assert_eq!(rollout_state(stored.state()), state);
            assert_eq!(
                stored.reasons(),
                [verb.cause("ana".into(), String::new()).into()]
            );
        }
    }
}
