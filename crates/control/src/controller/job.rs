//! What the controller does for one family after a pass has observed its open rollouts.

use std::collections::BTreeMap;

use fleet::reasons::{Located, Waiting};
use partition::chain;
use partition::control::Documents;
use partition::ledger::{LogError, ProposeError};
use proto::store::{self, RolloutState};

use super::memory::Memory;
use super::pass::Open;
use super::{advance, beside, overlay, prepare, verbs};
use crate::context::Context;
use crate::revisions::beside::{awaited_masking, overruling_rollback};
use crate::revisions::overlay_progress;
use crate::revisions::pending_approvals::still_missing;

/// A family has one job at a time, because opening a rollout ends the previous one and drops its lists.
pub(super) struct Job {
    pub family: String,
    rollouts: Vec<Open>,
}

impl Job {
    pub fn by_family(open: Vec<Open>) -> Vec<Job> {
        let mut families: BTreeMap<String, Vec<Open>> = BTreeMap::new();
        for it in open {
            families
                .entry(it.doc.value.family.clone())
                .or_default()
                .push(it);
        }
        families
            .into_iter()
            .map(|(family, rollouts)| Job { family, rollouts })
            .collect()
    }

    pub async fn run(mut self) -> Self {
        for open in &mut self.rollouts {
            let Err(error) = step(open).await else {
                continue;
            };
            let id = &open.doc.value.id;
            open.cx.tally.record_error();
            if let ProposeError::Group {
                source: LogError::TooLarge { .. },
                ..
            } = error
            {
                open.cx.waiting.write(id, vec![Waiting::TooLarge.into()]);
            }
            tracing::warn!(rollout = id, error = %chain(&error), "could not advance the rollout; retrying");
        }
        self
    }

    /// By rollout ID.
    pub fn into_memory(self) -> impl Iterator<Item = (String, Memory)> {
        self.rollouts
            .into_iter()
            .filter_map(|it| Some((it.doc.value.id.clone(), it.memory?)))
    }
}

/// What another rollout demands of a family's rollout, whatever its members do.
pub(super) enum Interruption {
    /// Its parent no longer wants it.
    Unwanted,
    /// It must give way to this rollback.
    Overruled(Box<store::Rollout>),
    Masking(Waiting),
}

pub(super) fn interruption(documents: &Documents, stored: &store::Rollout) -> Option<Interruption> {
    if stored.roll_back.as_ref().is_none_or(|it| !it.all)
        && overlay_progress::is_unwanted(documents, stored)
    {
        return Some(Interruption::Unwanted);
    }
    if !stored.prepared {
        return None;
    }

    let overruling = overruling_rollback(documents, stored)
        .filter(|_| stored.state() != RolloutState::RollingBack);
    match overruling {
        Some(rollback) => Some(Interruption::Overruled(rollback.clone().into())),
        None => awaited_masking(documents, stored).map(Interruption::Masking),
    }
}

async fn step(open: &mut Open) -> Result<(), ProposeError> {
    let (cx, version, stored) = (
        &open.cx,
        open.doc.version,
        store::Rollout::clone(&open.doc.value),
    );
    // An operator or another job has changed it since it was observed.
    if !cx.still_decides(&stored.id, version) {
        return Ok(());
    }
    if stored.overlay.is_some() {
        return Box::pin(overlay::step(cx, version, stored)).await;
    }
    let interruption = interruption(&cx.control.read(), &stored);
    match interruption {
        None => {}
        Some(Interruption::Unwanted) => return verbs::undo_child(cx, version, stored).await,
        Some(Interruption::Overruled(rollback)) => {
            return beside::give_way(cx, &open.doc, &rollback).await;
        }
        Some(Interruption::Masking(masking)) => {
            // Its members are changing for another reason, so this time proves nothing and must not count as soak.
            open.memory = None;
            cx.waiting.write(&stored.id, vec![masking.into()]);
            return Ok(());
        }
    }

    let waiting = match (open.seen.take(), stored.state(), &open.awaited) {
        (Some((rollout, seen)), ..) => return advance::advance(open, stored, &rollout, seen).await,
        (_, RolloutState::Planned, Some(awaited)) => awaited.clone(),
        (_, RolloutState::Planned, None) => {
            return Box::pin(prepare::prepare(cx, version, stored)).await;
        }
        (_, RolloutState::AwaitingApproval, _) => {
            return Box::pin(await_approval(cx, version, stored)).await;
        }
        // The masking that it waited for has ended since the pass began.
        _ if stored.prepared => return Ok(()),
        // It was halted before it had member lists.
        _ => Waiting::NotStarted.into(),
    };
    cx.waiting.write(&stored.id, vec![waiting]);
    Ok(())
}

/// Starts the rollout once it has its approvals.
async fn await_approval(
    cx: &Context,
    version: u64,
    stored: store::Rollout,
) -> Result<(), ProposeError> {
    let (rejected, missing) = {
        let documents = cx.control.read();
        let revision = documents.revision(&stored.family, stored.to);
        let rejected =
            revision.is_some_and(|it| !documents.original(&it.value).rejected.is_empty());
        (rejected, still_missing(&documents, &stored))
    };
    match missing {
        // A rejected revision goes on to `prepare`, which aborts its rollout.
        Some(missing) if !rejected => {
            let waiting = missing.waiting().map(Located::from);
            cx.waiting.write(&stored.id, waiting.into_iter().collect());
            Ok(())
        }
        _ => prepare::prepare(cx, version, stored).await,
    }
}
