//! What a rollout inherits from its family's previous one, and how it ends the one that it supersedes.

use std::collections::BTreeMap;

use fleet::desired_state::{Epoch, RevisionNumber};
use fleet::governance::supersede;
use fleet::reasons::Cause;
use fleet::roles::renamed;
use fleet::rollout::State;
use partition::control::{
    Doc, Documents, failures_since, first_epoch, outlines, rollout_state, stored_rollout_state,
};
use partition::ledger::{act, now_ms, put, table};
use proto::store;

use crate::documents::lookup::is_halted_in_rollback;

/// A rollback returns the agents of at most this many superseded rollouts. Those of older ones are left behind.
pub(super) const REPLACED_MAX: usize = 32;

/// Sets the epochs and rollback targets of a rollout that opens now. `open` is the rollout that it supersedes.
pub(super) fn inherit(
    documents: &Documents,
    stored: &mut store::Rollout,
    (family, revision): (&store::Family, &store::Revision),
    open: Option<&store::Rollout>,
) {
    stored.first_epoch = open.map_or(Epoch(stored.opening_epoch), first_epoch).0;
    // A failure in the current epoch precedes the rollout.
    let opened = documents.epoch().next();
    stored.failures_since = supersede::failures_since(opened, open.map(failures_since)).0;
    stored.replaced = open.map_or_else(Vec::new, |open| replaced(open, stored.from));
    let last = documents.rollouts.get(&family.rollout).map(|it| &*it.value);
    let last = last.filter(|it| it.id != stored.beside);
    let target = last.and_then(|last| rollback_target(last, stored.to));
    stored.way_back = target.map_or(0, |it| it.0);
    let by_role = last.map(|last| role_rollback_targets(documents, last, revision));
    for role in &mut stored.roles {
        let target = by_role.as_ref().and_then(|it| it.get(&role.role));
        role.way_back = target.map_or(0, |it| it.0);
    }
}

/// The superseded rollouts whose revisions are unproven. A `rollout back` is left out, since its target was once stable.
fn replaced(open: &store::Rollout, stable: u64) -> Vec<store::ReplacedRollout> {
    let own = (!open.back).then(|| store::ReplacedRollout {
        id: open.id.clone(),
        to: open.to,
    });
    let all = own.into_iter().chain(open.replaced.iter().cloned());
    let unproven = all.filter(|it| it.to != stable);
    unproven.take(REPLACED_MAX).collect()
}

/// Ends an open rollout in favour of another one.
pub fn supersede_with(
    open: &Doc<store::Rollout>,
    next: State,
    by: &store::Rollout,
    actor: &str,
) -> (store::Write, store::Act) {
    let mut old = store::Rollout {
        state: stored_rollout_state(next).into(),
        ended_ms: now_ms(),
        ..store::Rollout::clone(&open.value)
    };
    let cause = Cause::Superseded {
        name: by.id.clone(),
        revision: by.to,
        actor: actor.to_owned(),
    };
    old.set_reasons([cause.into()]);
    // The members' baselines stay, for the next rollout to compare them with.
    old.samples.iter_mut().for_each(|it| it.control.clear());
    let object = format!("rollout/{}", old.id);
    let event = act(actor, "rollout.supersede", object, old.cause.clone());
    let write = put(table::ROLLOUT, old.id.as_str(), open.version, &old);
    (write, event)
}

/// See [`supersede::rollback_target`].
pub fn rollback_target(last: &store::Rollout, to: u64) -> Option<RevisionNumber> {
    let state = match is_halted_in_rollback(last) {
        true => State::RolledBack,
        false => rollout_state(last.state()),
    };
    let last = supersede::PreviousRollout {
        state,
        back: last.back,
        to: RevisionNumber(last.to),
        rollback_target: RevisionNumber::stored(last.way_back),
    };
    supersede::rollback_target(&last, RevisionNumber(to))
}

/// See [`supersede::role_rollback_targets`].
fn role_rollback_targets(
    documents: &Documents,
    last: &store::Rollout,
    next: &store::Revision,
) -> BTreeMap<String, RevisionNumber> {
    let Some(target) = documents.revisions.get(&(last.family.clone(), last.to)) else {
        return BTreeMap::new(); // it belongs to a deleted family of the same name
    };
    let before = last.roles.iter();
    let before = before.filter_map(|r| Some((r.role.clone(), RevisionNumber::stored(r.way_back)?)));
    let rollout = documents.domain(last);
    let ends = (RevisionNumber::stored(last.from), RevisionNumber(last.to));
    let names = renamed(&outlines(&target.value), &outlines(next));
    supersede::role_rollback_targets(&rollout, ends, &before.collect(), &names)
}
