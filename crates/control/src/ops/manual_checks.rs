//! Records an operator's pass or fail for a manual check in a rollout's gate.

use fleet::governance::grants::is_same_person;
use fleet::rollout::{Check, Rollout};
use itertools::Itertools;
use partition::ledger::{now_ms, once};
use proto::{api, store};

use super::approval::{check_independent, with_caveat};
use super::error::Result;
use super::transaction::{Transaction, commit, with_reason};
use crate::context::Context;
use crate::controller::verbs::already_applied_to;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, NotFound, Refused};
use crate::revisions::overlay_progress::open_children;

const ACTION: &str = "check.answer";

/// A manual check that one wave is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PendingCheck {
    role: String,
    wave: u32,
    who: String,
}

/// Stores the answer, replacing any earlier one, and returns the rollout's ID.
pub async fn answer(
    cx: &Context,
    request: &api::AnswerCheckRequest,
    actor: &str,
) -> Result<String> {
    Invalid::check_length("reason", &request.reason)?;
    let id = lookup::rollout(&cx.control.read(), &request.id)?.id.clone();
    if let Some(id) = already_applied_to(cx, &request.id, ACTION, &request.idempotency_key)? {
        return Ok(id);
    }
    let key = once(ACTION, &id, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        let named = lookup::rollout(tx.documents, &id)?;
        // An answer to an overlay's rollout goes to each of its families that waits for it.
        let children = open_children(tx.documents, named).map(|doc| &*doc.value);
        let waits = |it: &&store::Rollout| {
            find_checks(&it.id, &tx.documents.domain(it), &request.check).is_ok()
        };
        let mut answered: Vec<_> = children.filter(waits).collect();
        if answered.is_empty() {
            answered.push(named);
        }
        answered
            .into_iter()
            .try_for_each(|it| stage(tx, it.clone(), request))
    })
    .await?;
    cx.waiting.clear(&id);
    Ok(id)
}

fn stage(
    tx: &mut Transaction<'_>,
    mut stored: store::Rollout,
    request: &api::AnswerCheckRequest,
) -> Result<()> {
    let (id, actor) = (&stored.id, tx.actor);
    let waiting = find_checks(id, &tx.documents.domain(&stored), &request.check)?;
    let mut detail = audit_detail(&waiting[0], request);
    if !request.fail {
        if is_same_person(&stored.actor, actor) {
            return Err(Refused::OwnCheck(actor.to_owned(), stored.id).into());
        }
        let what = format!("pass this manual check of rollout {id}");
        let caveat = check_independent(tx.documents, actor, [stored.actor.as_str()], &what)?;
        detail = with_caveat(detail, &caveat);
    }
    record_answer(&mut stored, &waiting, actor, request);
    tx.save(&stored, ACTION, detail);
    Ok(())
}

/// Finds the pending checks that `check` names. They may span waves, but must share one role and one approver.
fn find_checks(id: &str, rollout: &Rollout, check: &str) -> Result<Vec<PendingCheck>> {
    let id = id.to_owned();
    if !rollout.state.accepts_manual_checks() {
        return Err(Refused::ChecksClosed(id, rollout.state.name()).into());
    }
    let all = pending_checks(rollout);
    if all.is_empty() {
        let mut steps = super::promote::steps(rollout);
        return Err(
            match steps.any(|(role, wave)| role.judged().contains(&wave)) {
                true => Refused::OnlyPromotion(id).into(),
                false => Refused::NoPendingCheck(id).into(),
            },
        );
    }
    let is_named = |waiting: &&PendingCheck| {
        check.is_empty()
            || check == waiting.who
            || check == format!("{}/{}", waiting.role, waiting.who)
    };
    let found: Vec<PendingCheck> = all.iter().filter(is_named).cloned().collect();
    let Some(first) = found.first() else {
        return Err(NotFound::Check(id, check.to_owned(), names(&all)).into());
    };
    let same = |waiting: &PendingCheck| waiting.role == first.role && waiting.who == first.who;
    match found.iter().all(same) {
        true => Ok(found),
        false => Err(Refused::SeveralChecks(id, names(&found)).into()),
    }
}

/// All manual checks that the rollout's gates are waiting for.
fn pending_checks(rollout: &Rollout) -> Vec<PendingCheck> {
    let waves = rollout
        .roles
        .iter()
        .flat_map(|role| role.judged().map(move |wave| (role, wave)));
    let of_wave = waves.flat_map(|(role, wave)| {
        let checks = rollout.wave(role, wave).gate.checks.into_iter();
        checks.filter_map(move |spec| match spec.check {
            Check::Manual(who) => Some(PendingCheck {
                role: role.name.clone(),
                wave,
                who,
            }),
            _ => None,
        })
    });
    of_wave.collect()
}

/// Formats checks as `role/approver`, for example `agent/platform, gateway/platform`.
fn names(waiting: &[PendingCheck]) -> String {
    let names = waiting.iter().map(|it| format!("{}/{}", it.role, it.who));
    names.dedup().join(", ")
}

fn audit_detail(waiting: &PendingCheck, request: &api::AnswerCheckRequest) -> String {
    let PendingCheck { role, wave, who } = waiting;
    let verdict = if request.fail { "fail" } else { "pass" };
    let detail = format!("{role} wave {}, for {who}: {verdict}", wave + 1);
    with_reason(detail, &request.reason)
}

fn record_answer(
    stored: &mut store::Rollout,
    waiting: &[PendingCheck],
    actor: &str,
    request: &api::AnswerCheckRequest,
) {
    for PendingCheck { role, wave, who } in waiting {
        stored
            .answers
            .retain(|old| (&old.role, old.wave, &old.who) != (role, *wave, who));
        stored.answers.push(store::PersonAnswer {
            role: role.clone(),
            wave: *wave,
            who: who.clone(),
            by: actor.to_owned(),
            pass: !request.fail,
            at_ms: now_ms(),
            reason: request.reason.clone(),
        });
    }
}

#[cfg(test)]
mod tests {
    use fleet::rollout::{
        CheckSpec, Direction, Gate, PlanSpec, Role, State, WaveSpec, default_plan,
    };

    use super::*;

    /// A rollout of two waves, each with a manual check per person. `roles` gives each role's number of open waves.
    fn rollout(state: State, roles: &[(&str, u32)], persons: &[&str]) -> Rollout {
        let person = |who: &&str| CheckSpec::gate(Check::Manual((*who).to_owned()));
        let gate = Gate {
            checks: persons.iter().map(person).collect(),
            ..Gate::default()
        };
        let wave = WaveSpec {
            gate,
            ..WaveSpec::default()
        };
        let role = |(name, open_waves): &(&str, u32)| Role {
            name: (*name).to_owned(),
            wave_ends: vec![1, 9],
            open_waves: *open_waves,
            ..Role::default()
        };
        Rollout {
            state,
            direction: Direction::Forward,
            plan: PlanSpec {
                waves: vec![wave.clone(), wave],
                ..default_plan()
            },
            roles: roles.iter().map(role).collect(),
            rollback: None,
            inconclusive_ms: 0,
            held: false,
        }
    }

    fn refusal(rollout: &Rollout, check: &str) -> String {
        find_checks("ro-1", rollout, check).unwrap_err().to_string()
    }

    #[test]
    fn a_single_pending_check_needs_no_name() {
        let rollout = rollout(State::Running, &[("agent", 2)], &["platform"]);
        let only = PendingCheck {
            role: "agent".into(),
            wave: 1,
            who: "platform".into(),
        };
        for check in ["", "platform", "agent/platform"] {
            assert_eq!(
                find_checks("ro-1", &rollout, check).unwrap(),
                std::slice::from_ref(&only)
            );
        }
    }

    #[test]
    fn an_unknown_check_is_refused_with_the_pending_ones() {
        let running = rollout(State::Running, &[("agent", 1)], &["platform"]);
        assert_eq!(
            refusal(&running, "sec"),
            "rollout ro-1 has no pending manual check `sec`: it is waiting for agent/platform"
        );
        let unopened = rollout(State::Running, &[("agent", 0)], &["platform"]);
        assert!(refusal(&unopened, "").contains("ro-1 has no pending manual check"));
        let halted = rollout(State::Halted, &[("agent", 1)], &["platform"]);
        assert!(refusal(&halted, "").contains("is halted and has no pending manual check"));
    }

    #[test]
    fn a_check_can_be_answered_while_the_rollout_is_paused() {
        let paused = rollout(State::Paused, &[("agent", 1)], &["platform"]);
        for check in ["", "platform"] {
            let found = find_checks("ro-1", &paused, check).unwrap();
            assert_eq!(found[0].who, "platform");
        }
    }

    #[test]
    fn an_ambiguous_check_is_refused_with_the_candidates() {
        let two = rollout(State::Running, &[("agent", 1)], &["platform", "security"]);
        assert_eq!(
            refusal(&two, ""),
            "rollout ro-1 has several pending manual checks: use --check with one of agent/platform, agent/security"
        );
        let roles = [("gateway", 1), ("agent", 1)];
        let twice = rollout(State::Running, &roles, &["platform"]);
        assert!(refusal(&twice, "platform").contains("gateway/platform, agent/platform"));
        let found = find_checks("ro-1", &twice, "agent/platform").unwrap();
        assert_eq!(found[0].role, "agent");
    }

    #[test]
    fn waves_that_continue_another_rollout_are_answered_together() {
        let mut continued = rollout(State::Running, &[("agent", 3)], &["platform"]);
        continued.roles[0].continue_at = 3;
        let found = find_checks("ro-1", &continued, "").unwrap();
        let waves: Vec<u32> = found.iter().map(|waiting| waiting.wave).collect();
        assert_eq!(waves, [1, 2]);
    }

    #[test]
    fn the_last_answer_wins_and_is_described_in_the_audit_log() {
        let waiting = [PendingCheck {
            role: "agent".into(),
            wave: 1,
            who: "platform".into(),
        }];
        let no = api::AnswerCheckRequest {
            fail: true,
            reason: "latency doubled".into(),
            ..api::AnswerCheckRequest::default()
        };
        let mut stored = store::Rollout::default();
        record_answer(&mut stored, &waiting, "ana", &no);
        assert_eq!(
            audit_detail(&waiting[0], &no),
            "agent wave 2, for platform: fail: latency doubled"
        );
        record_answer(
            &mut stored,
            &waiting,
            "ben",
            &api::AnswerCheckRequest::default(),
        );
        assert_eq!(stored.answers.len(), 1);
        assert!(stored.answers[0].pass && stored.answers[0].by == "ben");
    }
}
