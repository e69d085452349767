//! Moves an overlay's rollout: starts a child for each family that lacks the version, stage by stage.
//!
//! The overlay's rollout, the parent, is a `Rollout` without roles, so approvals, previews, restore and retention need no
//! second form. A child is an ordinary rollout. It has no preview of its own, and takes no agents from other families.
//! A family with an open rollout gets [two children](crate::revisions::beside) if the overlay masks, or is a secret.
//!
//! Each pass derives a family's status from its stable revision and its rollouts, then starts children until the open
//! stage is full. A rollback changes only the version that each family must end with. The entry that stops one child
//! also halts the parent and the other children, so one fence covers them.

mod children;
mod secrets;

use fleet::reasons::{Cause, Waiting};
use fleet::rollout::State;
use otelconfig::add::overlay::stages::{self, Status};
use partition::control::{Doc, Documents, revision_key, rollout_state};
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use prost::Message;
use proto::store::{self, Entry, OverlayFamily, RolloutState};
use state::ledger::unchanged;

use super::succession::supersede_with;
use super::{promote, set_state, verbs};
use crate::context::Context;
use crate::revisions::overlay_progress::{ParentProgress, is_urgent, listed, open_children};
use crate::revisions::pending_approvals::still_missing;
use crate::survey::withheld::{self, CountWithheld};

/// Further children start in the next pass once an entry is this large. The log accepts four times as much.
const BATCH_BYTES: usize = 1 << 20;

/// One pass over a parent that has not ended.
pub(crate) async fn step(
    cx: &Context,
    version: u64,
    parent: store::Rollout,
) -> Result<(), ProposeError> {
    let documents = cx.control.shared();
    let waiting = match rollout_state(parent.state()) {
        State::Planned | State::AwaitingApproval => {
            return open(cx, &documents, version, parent).await;
        }
        State::Running | State::RollingBack => {
            return advance(cx, &documents, version, &parent).await;
        }
        _ if !parent.prepared => Waiting::NotStarted,
        _ if parent.roll_back.is_some() => Waiting::RollbackHalted,
        _ => Waiting::Decision,
    };
    cx.waiting.write(&parent.id, vec![waiting.into()]);
    Ok(())
}

async fn open(
    cx: &Context,
    documents: &Documents,
    version: u64,
    mut parent: store::Rollout,
) -> Result<(), ProposeError> {
    let target = documents.revision(&parent.family, parent.to);
    let rejected = target
        .map(|doc| doc.value.rejected.as_str())
        .unwrap_or_default();
    if !rejected.is_empty() {
        let why = format!("version {} was rejected {rejected}", parent.to);
        return verbs::abort(cx, version, parent, "controller", &why, "").await;
    }

    if let Some(missing) = still_missing(documents, &parent) {
        let waiting = missing.waiting().into_iter().map(Into::into);
        cx.waiting.write(&parent.id, waiting.collect());
        return Ok(());
    }

    let replaced = documents.rollouts.get(&parent.supersedes);
    let replaced = replaced.filter(|it| !rollout_state(it.value.state()).is_final());
    if replaced.is_some_and(|it| it.value.state() == RolloutState::RollingBack) {
        return Ok(());
    }

    let total = listed(&parent).len() as u64;
    parent.prepared = true;
    parent.started_ms = now_ms();
    parent.from = documents.stable_number(&parent.family);
    set_state(&mut parent, State::Running, Cause::OverlayStarted { total });

    let mut change = entry(vec![], vec![]);
    // Its open children are then rolled back, and their families start again with this rollout.
    if let Some(replaced) = replaced {
        let (write, event) = supersede_with(replaced, State::Superseded, &parent, &parent.actor);
        change.writes.push(write);
        change.acts.push(event);
    }

    let key = revision_key(&parent.family, parent.to);
    change
        .writes
        .extend(target.map(|doc| unchanged(table::REVISION, key, doc.version)));
    save(&mut change, version, &parent, "rollout.open");
    cx.control_ledger.propose(change).await.map(drop)
}

async fn advance(
    cx: &Context,
    documents: &Documents,
    version: u64,
    parent: &store::Rollout,
) -> Result<(), ProposeError> {
    let progress = ParentProgress::new(documents, parent);
    let mut families = progress.families();
    let statuses = progress.for_stages(&families);
    if let Some(at) = statuses.iter().position(|it| it.status == Status::Failed) {
        let detail = failure_detail(&progress, &families[at]);
        let stopped = StoppedFamily {
            family: &families[at].family,
            detail: &detail,
        };
        halt(cx, entry(vec![], vec![]), parent, version, stopped).await?;
        return cx.fence().await;
    }

    let count =
        |wanted: fn(Status) -> bool| statuses.iter().filter(|it| wanted(it.status)).count() as u64;
    let done = count(|it| it == Status::Done);
    let open = count(|it| !it.is_settled());
    let mut next = parent.clone();
    if open == 0 && open_children(documents, parent).next().is_none() {
        next.overlay = Some(store::OverlayProgress { families });
        if awaits_counts(cx, documents, &next).await
            || secrets::awaits_holders(cx, documents, &next).await?
        {
            return Ok(());
        }
        let total = count(|it| it != Status::Gone);
        let completion = Cause::OverlayCompleted { done, total };
        return finish(cx, documents, version, next, completion).await;
    }

    let needed = done + open;
    let mut waiting = vec![Waiting::Families { done, needed }.into()];
    let approvals = still_missing(documents, parent).and_then(|it| it.waiting());
    waiting.extend(approvals.map(Into::into));
    cx.waiting.write(&parent.id, waiting);

    let due = stages::next(&statuses, is_urgent(parent));
    let mut change = start_children(cx, &progress, &mut families, due).await;
    if families == listed(parent) {
        return Ok(());
    }
    next.overlay = Some(store::OverlayProgress { families });
    change
        .writes
        .push(put(table::ROLLOUT, parent.id.as_str(), version, &next));
    cx.propose_in_turn(change).await.map(drop)
}

/// The entry that starts as many of the due children as one pass allows.
async fn start_children(
    cx: &Context,
    progress: &ParentProgress<'_>,
    families: &mut [OverlayFamily],
    stages::Next { stage, start }: stages::Next,
) -> Entry {
    let mut change = entry(vec![], vec![]);
    for at in start {
        let before = families[at].clone();
        let mut own = entry(vec![], vec![]);
        let family = &mut families[at];
        let has_tested = children::start(cx, progress, family, stage, &mut own).await;
        // A large child waits for an entry of its own.
        if !change.writes.is_empty() && own.encoded_len() > BATCH_BYTES {
            *family = before;
            break;
        }
        change.writes.append(&mut own.writes);
        change.acts.append(&mut own.acts);
        // Tests take seconds, for which the children so far should not wait.
        if has_tested || !family.error.is_empty() || change.encoded_len() > BATCH_BYTES {
            break;
        }
    }
    change
}

/// The certificate of an overlay that counts should have counts to state.
async fn awaits_counts(cx: &Context, documents: &Documents, parent: &store::Rollout) -> bool {
    let spec = documents.overlay_spec(&parent.family, parent.to);
    if parent.roll_back.is_some() || spec.is_none_or(|it| it.sensitive.is_none()) {
        return false;
    }

    let read = partition::runtime::unblock({
        let cx = cx.clone();
        let documents = documents.clone();
        let parent = parent.clone();
        move || crate::leaks::awaited(&cx, &documents, &parent)
    });
    let agents = read.await.unwrap_or(0);
    if agents > 0 {
        cx.waiting
            .write(&parent.id, vec![Waiting::Metrics { agents }.into()]);
    } else {
        // Once the overlay is stable, a lost agent is unknown unless it has been replaced.
        crate::controller::replaced::mark_replaced(cx).await;
    }
    agents > 0
}

/// Why a family failed: the error that kept its child from starting, or else the reason why the child ended.
fn failure_detail(progress: &ParentProgress<'_>, family: &OverlayFamily) -> String {
    match progress.child(family) {
        Some(child) if family.error.is_empty() => child.cause.clone(),
        _ => family.error.clone(),
    }
}

/// `None` if a partition did not respond. The next pass tries again.
async fn count_withheld(cx: &Context, parent: &store::Rollout) -> Option<u64> {
    let Some(query) = CountWithheld::new(cx, parent) else {
        return Some(0);
    };
    let cx = cx.clone();
    let read = partition::runtime::unblock(move || cx.current(|| query.read(&cx)).ok());
    read.await.ok().flatten()
}

/// Ends a parent whose families have all settled.
async fn finish(
    cx: &Context,
    documents: &Documents,
    version: u64,
    mut parent: store::Rollout,
    completion: Cause,
) -> Result<(), ProposeError> {
    let mut change = entry(vec![], vec![]);
    let action = if parent.roll_back.is_some() {
        mark_rolled_back(&mut parent);
        "rollback.finish"
    } else {
        let Some(left_out) = count_withheld(cx, &parent).await else {
            return Ok(());
        };
        change.writes = crate::certificate::record(cx, &parent, version).await?;

        // An ended rollout counts each family that it lists as done or skipped.
        let is_active = |it: &OverlayFamily| {
            documents.stable_revision(&it.family).is_some() || !it.skipped_by.is_empty()
        };
        if let Some(progress) = &mut parent.overlay {
            progress.families.retain(is_active);
        }

        // A family that was activated meanwhile may still need the version, and the certificate must have it.
        let now = cx.control.shared();
        if !ParentProgress::new(&now, &parent).may_complete() {
            return Ok(());
        }

        let inactive = now.families.iter().filter(|(_, it)| it.value.stable == 0);
        change
            .writes
            .extend(inactive.map(|(name, it)| unchanged(table::FAMILY, name.as_str(), it.version)));
        set_state(&mut parent, State::Completed, completion);
        withheld::add_cause(&mut parent, left_out);
        "rollout.complete"
    };

    if let Some(head) = documents.head(&parent.family) {
        let mut next = store::Family::clone(&head.value);
        if parent.roll_back.is_none() {
            change.writes.extend(promote(documents, &mut next, &parent));
        }
        next.target = documents.target(&next, &parent.id);
        change.writes.push(put(
            table::OVERLAY,
            parent.family.as_str(),
            head.version,
            &next,
        ));
    }

    parent.ended_ms = now_ms();
    save(&mut change, version, &parent, action);
    cx.control_ledger.propose(change).await.map(drop)
}

/// Keeps the earlier reasons, which say why the rollback started.
fn mark_rolled_back(parent: &mut store::Rollout) {
    let earlier = parent.reasons();
    let started = listed(parent)
        .iter()
        .filter(|it| it.children().next().is_some());
    let done = started.count() as u64;
    set_state(parent, State::RolledBack, Cause::OverlayRolledBack { done });
    parent.set_reasons(earlier.into_iter().chain(parent.reasons()));
}

/// The family because of which an overlay's rollout halts.
#[derive(Clone, Copy)]
pub(crate) struct StoppedFamily<'a> {
    pub family: &'a str,
    /// Why its own rollout stopped, or could not start.
    pub detail: &'a str,
}

/// Commits `change`, and with it halts a parent and its other children because of one family. The caller fences after it.
/// `decided` is the parent or the child that the halt was decided on. Returns false if that has changed since.
pub(crate) async fn halt(
    cx: &Context,
    change: Entry,
    decided: &store::Rollout,
    version: u64,
    stopped: StoppedFamily<'_>,
) -> Result<bool, ProposeError> {
    let _alone = cx.turns.writes.write().await;
    if !cx.still_decides(&decided.id, version) {
        return Ok(false);
    }
    let parent = if decided.overlay.is_some() {
        &decided.id
    } else {
        &decided.parent
    };
    let (change, siblings) = with_halts(&cx.control.read(), change, [parent, &decided.id], stopped);
    cx.propose_with_children(change, siblings)
        .await
        .map(|()| true)
}

/// `change` has the writes of the `decided` rollout, unless that is the parent.
fn with_halts(
    documents: &Documents,
    mut change: Entry,
    [parent, decided]: [&str; 2],
    StoppedFamily { family, detail }: StoppedFamily<'_>,
) -> (Entry, Vec<Entry>) {
    let Some(parent) = documents.rollouts.get(parent) else {
        return (change, vec![]);
    };
    let moves = |it: &store::Rollout| {
        matches!(
            rollout_state(it.state()),
            State::Planned | State::Running | State::Paused
        )
    };

    let siblings = open_children(documents, &parent.value)
        .filter(|it| it.value.id != decided && moves(&it.value));
    let is_moving = moves(&parent.value) || parent.value.state() == RolloutState::RollingBack;
    let add_halt = |doc: &Doc<store::Rollout>, mut change| {
        let mut halted = store::Rollout::clone(&doc.value);
        let family = family.to_owned();
        let detail = detail.to_owned();
        set_state(
            &mut halted,
            State::Halted,
            Cause::FamilyStopped { family, detail },
        );
        // No gate may resume or roll back a sibling by itself.
        halted.held_by_person |= !halted.parent.is_empty();
        save(&mut change, doc.version, &halted, "rollout.stop");
        change
    };

    if is_moving {
        change = add_halt(parent, change);
    }
    (
        change,
        siblings
            .map(|it| add_halt(it, entry(vec![], vec![])))
            .collect(),
    )
}

fn save(change: &mut Entry, version: u64, rollout: &store::Rollout, action: &str) {
    change
        .writes
        .push(put(table::ROLLOUT, rollout.id.as_str(), version, rollout));
    change.acts.push(act(
        "controller",
        action,
        format!("rollout/{}", rollout.id),
        rollout.cause.clone(),
    ));
}
