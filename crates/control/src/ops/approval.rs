//! Approves and rejects revisions, and reviews rollouts that started without their approvals.

use fleet::governance::approval::{self, Approval};
use fleet::governance::urgent::Debt;
use fleet::rollout::PlanSpec;
use partition::control::{Documents, plan_spec};
use partition::ledger::{now_ms, once};
use proto::api::{ApproveRequest, Finding, FindingKind, RejectRequest, ReviewRolloutRequest};
use proto::store::{self, RevisionState, RolloutState};
use state::control::operators::{Relation, relation};

use super::error::Result;
use super::transaction::{Transaction, commit, with_reason};
use super::validation;
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, Refused};
use crate::preview::plan_of;
use crate::revisions::approvals::{approval_request, given};
use crate::revisions::checks;
use crate::revisions::compose::deliverable;
use crate::revisions::pending_approvals::{demanded_now, still_missing};

pub struct Approved {
    pub revision: store::Revision,
    /// May exceed the revision's own number, because of the stable revision or a takeover.
    pub needed: u32,
    /// Set if a rollout keeps waiting because it uses another plan.
    pub warning: Option<Finding>,
}

/// Approves a revision for one plan. Approving twice changes nothing.
pub async fn approve(cx: &Context, request: &ApproveRequest, actor: &str) -> Result<Approved> {
    let (family, key) = (&request.family, &request.idempotency_key);
    let key = once("revision.approve", family, key);
    commit(cx, actor, &key, |tx| stage_approval(tx, request)).await
}

fn stage_approval(tx: &mut Transaction<'_>, request: &ApproveRequest) -> Result<Approved> {
    let (documents, actor, family) = (tx.documents, tx.actor, &request.family);
    let number = revision_meant(documents, request);
    let named = lookup::revision(documents, family, number)?;
    let mut revision = documents.original(named).clone();
    let open = own_rollouts(documents, documents.original(named)).next();
    let (plan_name, plan, warning) = plan_meant(documents, request, open)?;
    let (at_least, back) = open.map_or((0, false), |it| (demanded_now(documents, it), it.back));
    let wanted = approval_request(documents, &revision, &plan, at_least, back);
    let (number, hash, plan, needed) =
        (revision.number, wanted.revision, wanted.plan, wanted.needed);
    validation::check_usable(&revision)?;
    if !has_content(documents, named, &request.revision_hash) {
        let reviewed = request.revision_hash.clone();
        return Err(Refused::HashMismatch((&revision).into(), hash, reviewed).into());
    }
    if let Some(caveat) = admit(documents, &wanted, &revision, actor)? {
        let detail = format!("revision {number} ({hash}) with plan {plan_name} ({plan})");
        let detail = with_caveat(with_reason(detail, &request.reason), &caveat);
        revision.given.push(store::Approval {
            by: actor.to_owned(),
            revision: hash.as_bytes().to_vec(),
            plan: plan.as_bytes().to_vec(),
            plan_name,
            at_ms: now_ms(),
            reason: request.reason.clone(),
            caveat,
        });
        if wanted.check(&given(&revision)).is_ok() && revision.state() == RevisionState::Validated {
            revision.set_state(RevisionState::Approved);
        }
        tx.save(&revision, "revision.approve", detail);
    }
    Ok(Approved {
        revision,
        needed,
        warning,
    })
}

/// Checks that the actor may approve, and returns the caveat of [`check_independent`]. `None`: they already have.
fn admit(
    documents: &Documents,
    wanted: &approval::Request,
    revision: &store::Revision,
    actor: &str,
) -> Result<Option<String>, Refused> {
    let own = Approval {
        by: actor.to_owned(),
        revision: wanted.revision,
        plan: wanted.plan,
    };
    let given = given(revision);
    match wanted.add(&given, &own) {
        Err(approval::Refused::Twice { .. }) => return Ok(None),
        result => result?,
    }
    let valid = given.iter().filter(|it| wanted.covers(it));
    let others = std::iter::once(&*revision.author).chain(valid.map(|it| &*it.by));
    let action = format!("approve {}", wanted.what);
    check_independent(documents, actor, others, &action).map(Some)
}

/// A request without a number means the revision that a rollout is waiting on, even if a newer one was applied since.
fn revision_meant(documents: &Documents, request: &ApproveRequest) -> u64 {
    if request.revision != 0 {
        return request.revision;
    }
    let mut open = lookup::open_rollouts(documents, &request.family);
    let waiting = open.find(|rollout| is_waiting(documents, rollout));
    let revision = waiting.and_then(|rollout| documents.revision(&request.family, rollout.to));
    let meant = revision.filter(|doc| has_content(documents, &doc.value, &request.revision_hash));
    meant.map_or(0, |doc| doc.value.number)
}

/// A reviewer may have seen the revision as it was applied, or as it would be delivered with newer overlays.
fn has_content(documents: &Documents, revision: &store::Revision, prefix: &str) -> bool {
    let has_hash = |it: &store::Revision| hex::encode(&it.hash).starts_with(prefix);
    has_hash(revision)
        || has_hash(documents.original(revision))
        || deliverable(documents, revision).is_ok_and(|it| has_hash(&it))
}

/// The open rollouts that a team has started of a revision that it applied.
fn own_rollouts<'d>(
    documents: &'d Documents,
    original: &'d store::Revision,
) -> impl Iterator<Item = &'d store::Rollout> {
    let (family, number) = (&original.family, original.number);
    let open = lookup::open_rollouts(documents, family);
    open.filter(move |it| {
        lookup::is_own_change(it) && documents.original_number(family, it.to) == number
    })
}

/// The plan's name and content, and [`Approved::warning`]. It defaults to the plan of the revision's `open` rollout.
fn plan_meant(
    documents: &Documents,
    request: &ApproveRequest,
    open: Option<&store::Rollout>,
) -> Result<(String, PlanSpec, Option<Finding>)> {
    let started = open.and_then(|rollout| rollout.plan.as_ref());
    let name = match request.plan.as_str() {
        "" => started.map_or("default", |plan| &plan.name).to_owned(),
        name => name.to_owned(),
    };
    let plan = plan_of(documents, &name)?;
    let other = started.filter(|started| plan_spec(started).hash() != plan.hash());
    let Some((rollout, started)) = open.zip(other) else {
        return Ok((name, plan, None));
    };
    let (id, family) = (rollout.id.clone(), rollout.family.clone());
    if started.name == name {
        let plan = name;
        return Err(Refused::PlanChanged { plan, id, family }.into());
    }
    let message = format!(
        "rollout {id} uses plan {0}, not {name}, and keeps waiting: approve it with `muster approve {family} --revision {1} \
         --plan {0}`",
        started.name, rollout.to
    );
    let warning = Finding {
        path: "plan".to_owned(),
        ..checks::warning(FindingKind::Approval, "", message)
    };
    Ok((
        name,
        plan,
        is_waiting(documents, rollout).then_some(warning),
    ))
}

/// A rollout that has begun waits again if another family has come to require more approvals.
fn is_waiting(documents: &Documents, rollout: &store::Rollout) -> bool {
    rollout.state() == RolloutState::AwaitingApproval || still_missing(documents, rollout).is_some()
}

/// Rejects a revision that no agent was offered. The controller then aborts a rollout that is waiting on it.
pub async fn reject(cx: &Context, request: &RejectRequest, actor: &str) -> Result<store::Revision> {
    Invalid::check_reason("a rejection", &request.reason)?;
    let key = once("revision.reject", &request.family, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        let documents = tx.documents;
        let revision = lookup::revision(documents, &request.family, request.revision)?;
        let revision = documents.original(revision);
        if lookup::was_active(revision) {
            return Err(Refused::RejectActive(revision.into()).into());
        }
        if !revision.rejected.is_empty() {
            return Ok(revision.clone());
        }
        if let Some(begun) = own_rollouts(documents, revision).find(|it| it.prepared) {
            return Err(Refused::RejectRolling(revision.into(), begun.id.clone()).into());
        }
        let rejected = store::Revision {
            state: RevisionState::Rejected.into(),
            rejected: format!("by {actor}: {}", request.reason),
            ..revision.clone()
        };
        let detail = format!("revision {}: {}", revision.number, request.reason);
        tx.save(&rejected, "revision.reject", detail);
        Ok(rejected)
    })
    .await
}

/// Records the review that a start with `--break-glass` requires.
pub async fn review(
    cx: &Context,
    request: &ReviewRolloutRequest,
    actor: &str,
) -> Result<store::Rollout> {
    Invalid::check_length("note", &request.note)?;
    if request.note.trim().is_empty() {
        return Err(Invalid::NoNote.into());
    }
    let key = once("rollout.review", &request.id, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        let mut rollout = lookup::rollout(tx.documents, &request.id)?.clone();
        let Some(review) = rollout.debt.as_mut().filter(|it| it.reviewed_ms == 0) else {
            return Err(Refused::NoPendingReview(rollout.id).into());
        };
        let revision = tx.documents.revision(&rollout.family, rollout.to);
        let author = revision.map_or("", |doc| &doc.value.author);
        let pending = Debt {
            actor: review.actor.clone(),
            reason: review.reason.clone(),
            missing: review.missing.clone(),
        };
        let object = format!("rollout {}", rollout.id);
        pending
            .review(actor, author, &object)
            .map_err(Refused::from)?;
        let action = format!("review {object}");
        let caveat = check_independent(tx.documents, actor, [author, &pending.actor], &action)?;
        review.reviewed_by = actor.to_owned();
        review.reviewed_ms = now_ms();
        review.note.clone_from(&request.note);
        let detail = with_caveat(request.note.clone(), &caveat);
        tx.save(&rollout, "rollout.review", detail);
        Ok(rollout)
    })
    .await
}

/// Refuses an `actor` who counts as one of the `others`; `action` completes "cannot". Returns a caveat, which is empty
/// unless one person could still hold both credentials.
pub fn check_independent<'a>(
    documents: &Documents,
    actor: &str,
    others: impl IntoIterator<Item = &'a str>,
    action: &str,
) -> Result<String, Refused> {
    let mut caveat = None;
    for other in others {
        match relation(documents, actor, other, now_ms()) {
            Relation::Distinct => {}
            Relation::Unproven(why) => {
                caveat.get_or_insert(format!("{actor} and {other} may be one person: {why}"));
            }
            Relation::Same(why) => {
                let (actor, action) = (actor.to_owned(), action.to_owned());
                return Err(Refused::SameOperator { actor, action, why });
            }
        }
    }
    Ok(caveat.unwrap_or_default())
}

/// The detail of an audit event. The caveat goes first, so that a long reason cannot hide it.
pub fn with_caveat(detail: String, caveat: &str) -> String {
    match caveat {
        "" => detail,
        caveat => format!("[{caveat}] {detail}"),
    }
}
