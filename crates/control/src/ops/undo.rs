//! Undoes the last change of a family or an overlay, with a rollback or with a rollout to what it replaced.

mod choice;

use fleet::governance::actor::Act;
use fleet::source::Kind;
use otelconfig::add::overlay::PREFIX;
use partition::control::Documents;
use partition::ledger::once;
use proto::api::{
    PreviewRequest, PreviewResponse, RolloutVerb, StartRolloutRequest, UndoAction,
    UndoRolloutRequest,
};
use proto::store;

use self::choice::{Choice, KEY_PREFIX, choose, is_undo};
use super::error::Result;
use super::preview::preview;
use super::start::start;
use super::steer::steer;
use super::{Caller, deletion};
use crate::context::Context;
use crate::controller::verbs::{Verb, already_applied_to};
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, Refused};

/// The fields are those of [`proto::api::UndoRolloutResponse`].
pub struct Undone {
    pub action: UndoAction,
    pub change: store::Rollout,
    pub rollout: Option<store::Rollout>,
    pub preview: Option<PreviewResponse>,
}

pub async fn undo(
    cx: &Context,
    request: &UndoRolloutRequest,
    caller: &dyn Caller,
) -> Result<Undone> {
    Invalid::check_length("reason", &request.reason)?;
    let Choice {
        action,
        change,
        undone_by,
    } = last_change(cx, request)?;
    if action == UndoAction::RemoveOverlay && !caller.role().may(Act::Edit) {
        return Err(Refused::OverlayBaseline(change.family).into());
    }
    let mut shown = None;
    let rollout = match action {
        UndoAction::AlreadyUndone | UndoAction::Unspecified => {
            Some(undone_by.unwrap_or_else(|| change.clone()))
        }
        UndoAction::GoBack => {
            let target = target(&cx.control.read(), &change, request);
            caller.check_start(&cx.control.read(), &target.family, target.revision)?;
            if request.dry_run {
                shown = Some(Box::pin(preview(cx, target)).await?);
                None
            } else {
                Some(Box::pin(start(cx, start_request(target, request), caller)).await?)
            }
        }
        _ if request.dry_run => None,
        UndoAction::RollBack => Some(Box::pin(roll_back(cx, &change, request, caller)).await?),
        UndoAction::RemoveOverlay => {
            Some(Box::pin(remove_overlay(cx, &change.family, request, caller)).await?)
        }
    };
    Ok(Undone {
        action,
        change,
        rollout,
        preview: shown,
    })
}

/// The rollout of a family's own last change, which may have been undone since.
pub fn last_own_change(documents: &Documents, family: &str) -> Option<store::Rollout> {
    newest(documents, family).map(|it| it.change)
}

fn newest(documents: &Documents, family: &str) -> Option<Choice> {
    let open = lookup::open_rollouts(documents, family).filter(|it| it.parent.is_empty());
    choose(
        open.chain(lookup::own_rollouts(documents, family)),
        |number| documents.rank(family, number),
    )
}

fn last_change(cx: &Context, request: &UndoRolloutRequest) -> Result<Choice> {
    let documents = cx.control.shared();
    let named = documents.rollouts.get(&request.id).map(|it| &*it.value);
    if let Some(open) = named.filter(|it| lookup::is_open(it))
        && (is_undo(open) || !open.parent.is_empty())
    {
        return Err(Refused::NotAChange(open.id.clone()).into());
    }
    let head = lookup::head(&documents, named.map_or(&request.id, |it| &it.family))?;
    let family = head.name.as_str();
    let all = || lookup::own_rollouts(&documents, family);
    let rank = |number| documents.rank(family, number);
    let choice = match first_attempt(cx, &documents, family, &request.idempotency_key)? {
        // A late retry must not undo a change that was made since.
        Some(id) => choose(all().skip_while(|it| it.id != id), rank),
        None => newest(&documents, family),
    };
    // Going back would activate a deactivated family.
    let choice = choice.filter(|it| it.action != UndoAction::GoBack || head.stable != 0);
    let choice = choice.ok_or_else(|| Refused::NothingToUndo(family.to_owned()))?;
    match named.filter(|it| it.id != choice.change.id) {
        Some(other) => Err(Refused::NotLastChange(other.id.clone(), family.to_owned()).into()),
        None => Ok(choice),
    }
}

/// The ID of the rollout that a call with this key has started or rolled back.
fn first_attempt(
    cx: &Context,
    documents: &Documents,
    family: &str,
    key: &str,
) -> Result<Option<String>> {
    if key.is_empty() {
        return Ok(None);
    }
    let start_key = once("rollout.start", family, &format!("{KEY_PREFIX}{key}"));
    match documents
        .of_family(family)
        .find(|it| it.value.start_key == start_key)
    {
        Some(started) => Ok(Some(started.value.id.clone())),
        None => Ok(already_applied_to(cx, family, "rollout.rollback", key)?),
    }
}

/// What a completed change has replaced.
fn target(
    documents: &Documents,
    change: &store::Rollout,
    request: &UndoRolloutRequest,
) -> PreviewRequest {
    let revision = documents.rank(&change.family, change.from);
    PreviewRequest {
        family: change.family.clone(),
        revision,
        plan: request.plan.clone(),
        back: true,
        baseline: revision == 0,
        ..PreviewRequest::default()
    }
}

fn start_request(target: PreviewRequest, request: &UndoRolloutRequest) -> StartRolloutRequest {
    let key = match request.idempotency_key.as_str() {
        "" => crate::preview::short_id(),
        key => key.to_owned(),
    };
    StartRolloutRequest {
        family: target.family,
        revision: target.revision,
        plan: target.plan,
        back: target.back,
        baseline: target.baseline,
        preview: request.preview.clone(),
        reach: request.reach,
        without_regions: request.without_regions.clone(),
        reason: request.reason.clone(),
        idempotency_key: format!("{KEY_PREFIX}{key}"),
        ..StartRolloutRequest::default()
    }
}

/// A change that has not begun can be waiting to replace an open one. Both are undone, as they would be once it had begun.
async fn roll_back(
    cx: &Context,
    change: &store::Rollout,
    request: &UndoRolloutRequest,
    caller: &dyn Caller,
) -> Result<store::Rollout> {
    let order = |id: &str| RolloutVerb {
        id: id.to_owned(),
        reason: request.reason.clone(),
        idempotency_key: request.idempotency_key.clone(),
        without_regions: request.without_regions.clone(),
    };
    let undone = steer(cx, Verb::RollBack, &order(&change.id), caller).await?;
    let replaced = cx.control.read().rollouts.get(&change.supersedes).cloned();
    match replaced.filter(|it| lookup::is_open(&it.value) && !is_undo(&it.value)) {
        Some(open) => steer(cx, Verb::RollBack, &order(&open.value.id), caller).await,
        None => Ok(undone),
    }
}

/// Stores the version that removes the overlay, unless an earlier attempt has, and rolls it out.
async fn remove_overlay(
    cx: &Context,
    name: &str,
    request: &UndoRolloutRequest,
    caller: &dyn Caller,
) -> Result<store::Rollout> {
    let plan = if request.plan.is_empty() {
        "rollback"
    } else {
        request.plan.as_str()
    };
    caller.check_start(&cx.control.read(), name, 0)?;
    crate::preview::plan_of(&cx.control.read(), plan)?;
    let removal = || {
        let documents = cx.control.read();
        let latest = documents.head(name)?.value.latest;
        documents
            .overlay(name, latest)?
            .is_removal()
            .then_some(latest)
    };
    if removal().is_none() {
        let overlay = Kind::Overlay.named(name.trim_start_matches(PREFIX));
        deletion::delete(cx, &overlay, &request.reason, "", caller.name()).await?;
    }
    let target = PreviewRequest {
        family: name.to_owned(),
        revision: removal().ok_or_else(|| Refused::OverlayBaseline(name.to_owned()))?,
        plan: plan.to_owned(),
        ..PreviewRequest::default()
    };
    start(cx, start_request(target, request), caller).await
}
