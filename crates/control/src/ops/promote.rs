//! Passes the `promote` check of a rollout's open waves, or accepts the difference for which it has paused. Unlike a manual
//! approval, neither needs a second operator.

use fleet::rollout::{Check, Role, Rollout, State};
use partition::control::Documents;
use partition::ledger::{now_ms, once};
use proto::{api, store};

use super::error::Result;
use super::transaction::{Transaction, commit, with_reason};
use crate::context::Context;
use crate::controller::verbs::{Verb, already_applied_to, order};
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, Refused};
use crate::revisions::overlay_progress::newest_children;

const ACTION: &str = "rollout.promote";

/// A promoted wave must still soak and pass its other checks. For an overlay, this promotes every family that is open.
pub async fn promote(
    cx: &Context,
    request: &api::PromoteRolloutRequest,
    actor: &str,
) -> Result<store::Rollout> {
    Invalid::check_length("reason", &request.reason)?;
    for action in [ACTION, Verb::Resume.action()] {
        if let Some(id) = already_applied_to(cx, &request.id, action, &request.idempotency_key)? {
            return Ok(lookup::rollout(&cx.control.read(), &id)?.clone());
        }
    }

    let id = lookup::rollout(&cx.control.read(), &request.id)?.id.clone();
    if has_question(&cx.control.read(), &id) {
        order(
            cx,
            &id,
            Verb::Resume,
            actor,
            &request.reason,
            &request.idempotency_key,
        )
        .await?;
        return Ok(lookup::rollout(&cx.control.read(), &id)?.clone());
    }

    let key = once(ACTION, &id, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        let documents = tx.documents;
        let named = lookup::rollout(documents, &id)?;
        let state = documents.domain(named).state;
        if !state.accepts_manual_checks() && state != State::Completed {
            return Err(Refused::ChecksClosed(id.clone(), state.name()).into());
        }
        let children = newest_children(documents, named);
        let all: Vec<_> = children.map(|it| &*it.value).chain([named]).collect();
        all.iter().for_each(|it| stage(tx, it, &request.reason));
        match tx.writes.is_empty() && !is_repeated(documents, &all) {
            true => Err(Refused::NothingToPromote(id.clone()).into()),
            false => Ok(()),
        }
    })
    .await?;
    cx.waiting.clear(&id);
    Ok(lookup::rollout(&cx.control.read(), &id)?.clone())
}

/// Whether the rollout has paused for a difference. An overlay's goes on running while one of its families has.
fn has_question(documents: &Documents, id: &str) -> bool {
    let asks = |it: &store::Rollout| it.question().is_some();

    let Some(named) = documents.rollouts.get(id).map(|it| &*it.value) else {
        return false;
    };
    let mut children = newest_children(documents, named);
    asks(named)
        || named.state() == store::RolloutState::Running && children.any(|it| asks(&it.value))
}

fn stage(tx: &mut Transaction<'_>, stored: &store::Rollout, reason: &str) {
    let rollout = tx.documents.domain(stored);
    let (mut next, mut promoted) = (stored.clone(), Vec::new());
    for (role, wave) in steps(&rollout) {
        if role.judged().contains(&wave) && !is_promoted(stored, role, wave) {
            promoted.push(format!("{} wave {}", role.name, wave + 1));
            next.answers.push(store::PersonAnswer {
                role: role.name.clone(),
                wave,
                who: String::new(),
                by: tx.actor.to_owned(),
                pass: true,
                at_ms: now_ms(),
                reason: reason.to_owned(),
            });
        }
    }
    if rollout.state.accepts_manual_checks() && !promoted.is_empty() {
        tx.save(&next, ACTION, with_reason(promoted.join(", "), reason));
    }
}

/// A job that is run again succeeds if every step has been promoted, and every question answered.
fn is_repeated(documents: &Documents, rollouts: &[&store::Rollout]) -> bool {
    let mut promoted = Vec::new();
    for stored in rollouts {
        let rollout = documents.domain(stored);
        let has_accepted = stored
            .samples
            .iter()
            .any(|it| !it.accepted_differences.is_empty());
        promoted.extend(has_accepted.then_some(true));
        promoted.extend(steps(&rollout).map(|(role, wave)| is_promoted(stored, role, wave)));
    }
    !promoted.is_empty() && !promoted.contains(&false)
}

/// The waves that have the check.
pub(super) fn steps(rollout: &Rollout) -> impl Iterator<Item = (&Role, u32)> {
    let roles = rollout.roles.iter();
    let waves = roles.flat_map(|role| (0..).take(role.wave_ends.len()).map(move |at| (role, at)));
    waves.filter(|(role, wave)| {
        let checks = rollout.wave(role, *wave).gate.checks;
        checks.iter().any(|it| it.check == Check::Promote)
    })
}

fn is_promoted(stored: &store::Rollout, role: &Role, wave: u32) -> bool {
    let mut answers = stored.answers.iter();
    answers.any(|it| it.who.is_empty() && it.role == role.name && it.wave == wave)
}
