//! What a person does to a rollout: pause, resume, halt, roll back. Answered when nothing contrary can be sent any more.

use fleet::rollout::{Forgiven, Observed, State};
use partition::ledger::Fatal;
use proto::store::{self, Entry};

use super::steps::set_state;
use super::{aside, observe};
use crate::Context;
use crate::approvals::still_missing;
use partition::control::{Documents, forgive, rollout_state};
use partition::ledger::{ProposeError, act, entry, once, put, table};

/// Overrides that a rollout keeps: the earliest and the latest. The audit log has all of them.
const OVERRIDES_MAX: usize = 32;

/// A person's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Stand still.
    Pause,
    /// Go on, in spite of the failures that a gate has stopped it for.
    Resume,
    /// Stop.
    Halt,
    /// Give every touched member back what it had.
    RollBack,
}

/// Why an order was refused.
#[derive(Debug, thiserror::Error)]
pub enum VerbError {
    /// No such rollout.
    #[error("there is no rollout `{0}`: list them with `muster rollout list`")]
    Unknown(String),
    /// Not in this state.
    #[error("rollout {id} is {state}: it cannot be {verb}; {way_out}")]
    State {
        /// Which.
        id: String,
        /// Where it is.
        state: &'static str,
        /// What was asked.
        verb: &'static str,
        /// What does it instead, after a semicolon; empty: nothing.
        way_out: String,
    },
    /// The database failed.
    #[error(transparent)]
    Read(#[from] Fatal),
    /// Not stored.
    #[error("rollout {id}: the order was not stored")]
    Store {
        /// Which.
        id: String,
        /// Why.
        #[source]
        source: ProposeError,
    },
}

impl Verb {
    /// Where it leads from here.
    fn next(self, documents: &Documents, stored: &store::Rollout) -> State {
        match self {
            Verb::Pause => State::Paused,
            Verb::Resume if is_halted_in_rollback(stored) => State::RollingBack,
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

    fn action(self) -> &'static str {
        match self {
            Verb::Pause => "rollout.pause",
            Verb::Resume => "rollout.resume",
            Verb::Halt => "rollout.halt",
            Verb::RollBack => "rollout.rollback",
        }
    }
}

/// Performs the order. `id` is a rollout's, or a family's name for its newest.
pub async fn order(
    cx: &Context,
    id: &str,
    verb: Verb,
    actor: &str,
    reason: &str,
    key: &str,
) -> Result<String, VerbError> {
    let mut tries = 0;
    loop {
        tries += 1;
        if let Some(id) = done_to(cx, id, verb.action(), key)? {
            break fence(cx, id).await; // its answer was lost, perhaps before it had fenced
        }
        let (version, mut stored, next) = {
            let documents = cx.control.read();
            let found = documents
                .find_rollout(id)
                .ok_or_else(|| VerbError::Unknown(id.to_owned()))?;
            let next = verb.next(&documents, &found.value);
            (found.version, store::Rollout::clone(&found.value), next)
        };
        let key = once(verb.action(), &stored.id, key);
        let state = rollout_state(stored.state());
        let nothing_offered = !stored.prepared && !state.is_final();
        if nothing_offered && matches!(verb, Verb::Halt | Verb::RollBack) {
            let id = stored.id.clone();
            let aborted = abort(cx, version, stored, actor, reason, &key).await;
            return match aborted {
                Ok(()) => Ok(id),
                // It has begun meanwhile.
                Err(ProposeError::Conflict(_)) if tries < 10 => continue,
                Err(source) => Err(VerbError::Store { id, source }),
            };
        }
        // What is about to begin goes on by itself, as soon as it may.
        let goes_on = nothing_offered && verb == Verb::Resume && state != State::Halted;
        // It stands still already: from now on by a person's word, and no gate judges what happens meanwhile.
        let takes_over = matches!(verb, Verb::Halt | Verb::Pause) && !stored.held_by_person;
        if state == next && !takes_over || goes_on {
            // Said twice, meant once. Its key is kept all the same: repeated later it might undo what came between.
            let nothing = Entry {
                idempotency_key: key,
                ..entry(vec![], vec![])
            };
            if let Err(source) = cx.control_ledger.propose(nothing).await {
                return Err(VerbError::Store {
                    id: stored.id,
                    source,
                });
            }
            break fence(cx, stored.id).await; // the first may have failed to fence
        }
        if state != next && !state.can_move_to(next) || (verb == Verb::RollBack && !stored.prepared)
        {
            return Err(VerbError::State {
                id: stored.id.clone(),
                state: state.name(),
                verb: verb.past(),
                way_out: way_out(verb, state, &stored),
            });
        }
        let observed = match verb {
            Verb::Resume if next != State::RollingBack => {
                let domain = cx.control.read().domain(&stored);
                match domain.accepts(&look(cx, &stored).await) {
                    true => {
                        // What has failed until now, by this program, is accepted: who would have to be offered it once more
                        // refuses it. Before the look, so that nobody is forgiven who does not count any more.
                        stored.failures_since = cx.control.read().epoch().next().0;
                        Some(look(cx, &stored).await)
                    }
                    false => None,
                }
            }
            _ => None,
        };
        let seen = observed.as_ref();
        change(cx, &mut stored, (verb, next), seen, actor, reason);
        let detail = if reason.is_empty() {
            stored.cause.clone()
        } else {
            reason.to_owned()
        };
        let act = act(
            actor,
            verb.action(),
            format!("rollout/{}", stored.id),
            detail,
        );
        let change = Entry {
            idempotency_key: key,
            ..entry(
                vec![put(table::ROLLOUT, stored.id.as_str(), version, &stored)],
                vec![act],
            )
        };
        match cx.control_ledger.propose(change).await {
            Ok(_) => {
                cx.waiting.clear(&stored.id);
                break fence(cx, stored.id).await;
            }
            // The controller moved it meanwhile.
            Err(ProposeError::Conflict(_)) if tries < 10 => {}
            Err(source) => {
                return Err(VerbError::Store {
                    id: stored.id,
                    source,
                });
            }
        }
    }
}

/// The rollout that this was done to under the caller's key; none: it was not. `id` may be a family's name, which means
/// another rollout by the time that a call is repeated.
pub fn done_to(cx: &Context, id: &str, action: &str, key: &str) -> Result<Option<String>, Fatal> {
    let meant: Vec<String> = {
        let documents = cx.control.read();
        let meant = documents.of_family(id).chain(documents.rollouts.get(id));
        meant.map(|rollout| rollout.value.id.clone()).collect()
    };
    for id in meant {
        if cx.control_ledger.has_done(&once(action, &id, key))? {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

async fn fence(cx: &Context, id: String) -> Result<String, VerbError> {
    match cx.fence().await {
        Ok(()) => Ok(id),
        Err(source) => Err(VerbError::Store { id, source }),
    }
}

/// Nothing has been offered: there is nothing to stop or to give back.
pub(super) async fn abort(
    cx: &Context,
    version: u64,
    mut stored: store::Rollout,
    actor: &str,
    reason: &str,
    key: &str,
) -> Result<(), ProposeError> {
    let cause = match reason {
        "" => format!("given up by {actor}"),
        reason => format!("given up by {actor}: {reason}"),
    };
    set_state(&mut stored, State::Aborted, &cause);
    stored.ended_ms = partition::ledger::now_ms();
    let act = act(
        actor,
        "rollout.abort",
        format!("rollout/{}", stored.id),
        cause,
    );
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
        ..entry(writes, vec![act])
    };
    cx.control_ledger.propose(change).await.map(|_| ())
}

/// What a person may do instead.
fn way_out(verb: Verb, state: State, stored: &store::Rollout) -> String {
    let (id, family) = (&stored.id, &stored.family);
    match (verb, state) {
        (Verb::RollBack, State::Completed) => {
            format!("go back to an earlier revision with `muster rollout back {family} REVISION`")
        }
        _ if state.is_final() => {
            format!("it is over, and another one starts with `muster rollout start {family}`")
        }
        (_, State::RollingBack) => format!("`muster rollout halt {id}` stops the way back"),
        (Verb::Pause, _) => {
            format!("it stands still already, and goes on with `muster rollout resume {id}`")
        }
        _ => format!("see what it waits for with `muster rollout get {id}`"),
    }
}

/// Has a person or a restore stopped it while it gave members back what they had?
pub(super) fn is_halted_in_rollback(stored: &store::Rollout) -> bool {
    stored.roll_back.as_ref().is_some_and(|back| back.halted)
}

/// What is seen of its members now; nothing where the node stops: then nothing will be stored, either.
async fn look(cx: &Context, stored: &store::Rollout) -> Observed {
    let (cx, stored) = (cx.clone(), stored.clone());
    let seen = aside(move || observe(&cx, &stored)).await;
    seen.unwrap_or_default()
}

/// Whether resuming accepts failures or departures.
fn has_failures(seen: &Observed) -> bool {
    let mut forgiven = seen.roles.keys().flat_map(|role| seen.to_forgive(role));
    forgiven.any(|wave| wave != Forgiven::default())
        || seen.turnover.values().any(|turnover| turnover.departed > 0)
}

/// Keeps for the certificate what stopped the rollout, and who resumed it all the same.
fn record_override(stored: &mut store::Rollout, actor: &str, reason: &str) {
    stored.overrides.truncate(OVERRIDES_MAX - 1);
    stored.overrides.push(store::GateOverride {
        cause: stored.cause.clone(),
        by: actor.to_owned(),
        reason: reason.to_owned(),
    });
}

/// What the order makes of the rollout. A resumption forgives the failures that were seen.
fn change(
    cx: &Context,
    stored: &mut store::Rollout,
    (verb, next): (Verb, State),
    seen: Option<&Observed>,
    actor: &str,
    reason: &str,
) {
    let mut cause = format!("{} by {actor}", verb.past());
    if !reason.is_empty() {
        cause = format!("{cause}: {reason}");
    }
    cx.evidence.record(stored);
    match verb {
        Verb::Pause | Verb::Halt => stored.held_by_person = true,
        // It goes on with giving back: nothing is accepted.
        Verb::Resume if next == State::RollingBack => stored.held_by_person = false,
        Verb::Resume => {
            cx.asker.forget(&stored.id);
            if seen.is_some() {
                stored.departures_since_ms = partition::ledger::now_ms();
            }
            if seen.is_some_and(has_failures) {
                record_override(stored, actor, reason);
            }
            // A wave that was rolled back is tried again, so its checks are too.
            if seen.is_some() && stored.roll_back.is_none() {
                super::evidence::accept_failures(stored);
            }
            cx.evidence.forget(&stored.id);
            stored.held_by_person = false;
            for role in &mut stored.roles {
                if let Some(seen) = seen {
                    forgive(role, &seen.to_forgive(&role.role));
                }
                role.soaked_ms = 0;
                (role.open_ms, role.quiet_ms, role.outcomes) = (0, 0, 0);
            }
            // A no that was resumed in spite of is asked again; one that was said meanwhile counts now.
            if !rollout_state(stored.state()).keeps_a_no() {
                stored.answers.retain(|said| said.pass);
            }
            stored.inconclusive_ms = 0;
            stored.stopped_by.clear();
            stored.roll_back = None;
        }
        Verb::RollBack => {
            stored.roll_back = Some(store::RollBack {
                all: true,
                ..store::RollBack::default()
            })
        }
    }
    match rollout_state(stored.state()) == next {
        // A gate had stopped it, and now a person has.
        true => stored.cause = cause,
        false => set_state(stored, next, &cause),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use partition::control::{Control, plan_to_store, revision_key};
    use partition::ledger::Mirror;

    #[test]
    fn what_has_not_begun_is_resumed_to_where_it_waits_for_what_it_still_needs() {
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
    fn a_refused_order_names_what_a_person_may_do_instead() {
        let stored = store::Rollout {
            id: "ro-1".into(),
            family: "web".into(),
            ..store::Rollout::default()
        };
        let says = |verb, state| way_out(verb, state, &stored);
        for (verb, state, command) in [
            (Verb::RollBack, State::Completed, "back web REVISION"),
            (Verb::Resume, State::Completed, "start web"),
            (Verb::Halt, State::RolledBack, "start web"),
            (Verb::Resume, State::RollingBack, "halt ro-1"),
            (Verb::Pause, State::Halted, "resume ro-1"),
            (Verb::Resume, State::Running, "get ro-1"),
        ] {
            let command = format!("`muster rollout {command}`");
            assert!(says(verb, state).contains(&command), "{verb:?} {state:?}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn what_a_gate_has_stopped_is_a_persons_once_he_says_so() {
        let cx = Context::in_memory().await;
        for (verb, state) in [(Verb::Halt, State::Halted), (Verb::Pause, State::Paused)] {
            let mut stored = store::Rollout {
                state: partition::control::stored_rollout_state(state).into(),
                ..store::Rollout::default()
            };
            change(&cx, &mut stored, (verb, state), None, "ana", "");
            assert!(stored.held_by_person);
            assert_eq!(rollout_state(stored.state()), state);
            assert_eq!(stored.cause, format!("{} by ana", verb.past()));
        }
    }
}
