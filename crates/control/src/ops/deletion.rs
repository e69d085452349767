//! Deletes, deactivates and prunes objects. A family's agents keep running its last config.

use fleet::source::{self, Kind, Object};
use otelconfig::add::overlay::qualified;
use partition::control::{Documents, built_in_plan};
use partition::ledger::{now_ms, once};
use proto::api::{self, ApplyRequest};
use proto::store::{self, RevisionState};
use state::control::deletion as approvals;
use state::control::operators::is_one_operator;

use super::error::Result;
use super::exemptions::removal_warning;
use super::outcome::{self, Outcome, outcome};
use super::transaction::{Transaction, commit, with_reason};
use super::usage::{self, Usage};
use super::{objects, pins, sources};
use crate::context::Context;
use crate::controller::replaced::retire;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, NotFound, Refused};
use crate::leaks::workloads::PodsOf;

/// Deletes an object that no source owns and nothing uses. For a family, it returns once no agent can be offered its
/// configs any more.
pub async fn delete(
    cx: &Context,
    object: &Object,
    reason: &str,
    key: &str,
    actor: &str,
) -> Result<Vec<Outcome>> {
    let key = once(&format!("{}.delete", object.kind), &object.name, key);
    let stage = |tx: &mut Transaction<'_>, usage: &Usage| stage_deletion(tx, object, reason, usage);
    remove(cx, object, "deleted", &key, actor, stage).await
}

/// As deleting a family, but it keeps its revisions, and its next rollout activates it again.
pub async fn deactivate(
    cx: &Context,
    name: &str,
    reason: &str,
    key: &str,
    actor: &str,
) -> Result<Vec<Outcome>> {
    let (object, key) = (
        Kind::Family.named(name),
        once("family.deactivate", name, key),
    );
    let stage =
        |tx: &mut Transaction<'_>, usage: &Usage| stage_deactivation(tx, name, reason, usage);
    remove(cx, &object, "deactivated", &key, actor, stage).await
}

async fn remove(
    cx: &Context,
    object: &Object,
    change: &str,
    key: &str,
    actor: &str,
    stage: impl Fn(&mut Transaction<'_>, &Usage) -> Result<()>,
) -> Result<Vec<Outcome>> {
    let family = (object.kind == Kind::Family).then_some(object.name.as_str());
    let mut outcome = outcome::outcome(object, change);
    if !cx.control_ledger.has_done(key)? {
        let removed = commit(cx, actor, key, |tx| {
            let mut usage = usage::count(cx, tx.documents, family.as_slice())?;
            let usage = usage.remove(&object.name).unwrap_or_default();
            let warning = family.and_then(|it| removal_warning(cx, tx.documents, it));
            stage(tx, &usage).map(|()| (usage.owned, Vec::from_iter(warning)))
        });
        (outcome.keep, outcome.findings) = removed.await?;
    }

    if let Some(family) = family {
        retire(cx, PodsOf::Family(family.to_owned())).await;
        cx.fence().await?;
    }
    Ok(vec![outcome])
}

pub(super) fn stage_deletion(
    tx: &mut Transaction<'_>,
    object: &Object,
    reason: &str,
    usage: &Usage,
) -> Result<()> {
    let (documents, name) = (tx.documents, &object.name);
    let owner = objects::source_of(documents, object).ok_or_else(|| match object.kind {
        Kind::Budget => NotFound::Budget,
        Kind::Family => NotFound::Family(name.clone()),
        Kind::Overlay => NotFound::Overlay(name.clone()),
        Kind::Policy => NotFound::Policy(name.clone()),
        Kind::Tenant => NotFound::Tenant(name.clone()),
        Kind::Plan if built_in_plan(name).is_some() => NotFound::BuiltInPlan(name.clone()),
        Kind::Plan => NotFound::Plan(name.clone()),
    })?;
    let detail = match object.kind {
        Kind::Family => {
            check_unused(documents, name, "deleted", usage)?;
            check_approved(tx, name)?;
            super::tokens::stage_deletion(tx, name);
            family_detail(usage, reason)
        }
        Kind::Budget | Kind::Overlay | Kind::Plan | Kind::Policy | Kind::Tenant => {
            source::check_edit(object, Some(owner).filter(|it| !it.is_empty()))
                .map_err(Refused::from)?;
            let user = objects::source_with_plan(documents, name);
            if let Some(source) = user.filter(|_| object.kind == Kind::Plan) {
                return Err(Refused::PlanInUse(source.to_owned(), name.clone()).into());
            }
            reason.to_owned()
        }
    };
    objects::audit(tx, object, "delete", detail);
    objects::remove(tx, object);
    Ok(())
}

pub(super) fn stage_deactivation(
    tx: &mut Transaction<'_>,
    name: &str,
    reason: &str,
    usage: &Usage,
) -> Result<()> {
    let mut family = check_unused(tx.documents, name, "deactivated", usage)?.clone();
    if family.stable == 0 {
        return Err(Refused::NotActive(family.name).into());
    }
    check_approved(tx, name)?;
    if let Ok(mut stable) = lookup::revision(tx.documents, name, family.stable).cloned() {
        stable.set_state(RevisionState::Superseded);
        tx.put(&stable);
    }
    (family.stable, family.target) = (0, 0);
    family.deletion_approvals.clear();
    // A rolled-back rollout would otherwise still send configs to members that reconnect.
    family.rollout.clear();
    tx.save(&family, "family.deactivate", family_detail(usage, reason));
    pins::end_all(tx, name, &format!("family {name} is deactivated"));
    Ok(())
}

/// Returns the family if no rollout and no source depends on it.
fn check_unused<'d>(
    documents: &'d Documents,
    name: &str,
    action: &'static str,
    usage: &Usage,
) -> Result<&'d store::Family> {
    let (stored, family) = (lookup::family(documents, name)?, name.to_owned());
    let refusal = if let Some(rollout) = objects::open_rollout(documents, name) {
        Refused::RolloutOpen(family, action, rollout)
    } else if let Some(takeover) = usage.taken_over.describe() {
        Refused::AgentsTakenOver(family, action, takeover)
    } else if !stored.source.is_empty() {
        Refused::OwnedBySource(family, stored.source.clone())
    } else {
        return Ok(stored);
    };
    Err(refusal.into())
}

fn family_detail(usage: &Usage, reason: &str) -> String {
    match usage.owned {
        1 => with_reason("1 agent keeps what it runs".to_owned(), reason),
        agents => with_reason(format!("{agents} agents keep what they run"), reason),
    }
}

fn check_approved(tx: &Transaction<'_>, family: &str) -> Result<(), Refused> {
    approvals::check(tx.documents, family, tx.actor, now_ms()).map_err(Refused::DeletionNotApproved)
}

/// Removes an object that its source no longer has. The sync has checked that nothing uses it.
pub(super) fn prune(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    object: &Object,
) -> Result<Outcome> {
    if object.kind == Kind::Family {
        check_approved(tx, &object.name)?;
    }
    objects::remove(tx, object);
    let detail = sources::with_commit(format!("gone from source {}", request.source), request);
    objects::audit(tx, object, "prune", detail);
    // Families keep an overlay until the version that removes it is rolled out.
    let overlay = tx.documents.overlays.get(&qualified(&object.name));
    let overlay = overlay.filter(|_| object.kind == Kind::Overlay);
    let in_use = overlay.filter(|it| it.value.stable != 0 || it.value.target != 0);
    Ok(Outcome {
        revision: in_use.map_or(0, |it| it.value.latest + 1),
        ..outcome(object, "pruned")
    })
}

/// Adds or renews the actor's approval to delete, deactivate or prune a family, and drops those that no longer count.
pub async fn approve(
    cx: &Context,
    request: &api::ApproveDeletionRequest,
    actor: &str,
) -> Result<api::ApproveDeletionResponse> {
    const ACTION: &str = "family.approve-deletion";
    Invalid::check_length("reason", &request.reason)?;
    let key = once(ACTION, &request.family, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        let (documents, now) = (tx.documents, now_ms());
        let family = lookup::family(documents, &request.family)?;
        let needed = approvals::needed(documents, family);
        if needed == 0 {
            return Err(Refused::DeletionNeedsNoApproval(family.name.clone()).into());
        }
        let own = store::DeletionApproval {
            by: actor.to_owned(),
            revision: family.latest,
            expires_ms: now + approvals::VALID_MS,
        };
        let others = approvals::valid(family, now)
            .filter(|it| !is_one_operator(documents, &it.by, actor, now));
        let family = store::Family {
            deletion_approvals: others.cloned().chain([own]).collect(),
            ..family.clone()
        };
        tx.save(&family, ACTION, &request.reason);
        let approvers = family
            .deletion_approvals
            .into_iter()
            .map(|it| it.by)
            .collect();
        Ok(api::ApproveDeletionResponse { approvers, needed })
    })
    .await
}
