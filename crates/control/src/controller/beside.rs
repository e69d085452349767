//! What a child that runs [beside](crate::revisions::beside) a family's open rollout writes when it opens and ends.

use fleet::rollout::State;
use partition::control::{Doc, Documents};
use partition::ledger::{ProposeError, entry, put, table};
use proto::store::{self, ReplacedRollout};

use super::promote;
use super::succession::{REPLACED_MAX, supersede_with};
use crate::context::Context;
use crate::documents::lookup;
use crate::rollout::evidence::checks_leaks;

/// Lets the open rollout's rollback return the agents that this child gives either form of the target.
pub(super) fn open(documents: &Documents, child: &store::Rollout) -> Option<store::Write> {
    let doc = documents
        .rollouts
        .get(&child.beside)
        .filter(|_| child.updates_target)?;
    let mut open = store::Rollout::clone(&doc.value);

    let offers = [
        (&child.id, child.to),
        (&child.id, child.from),
        (&child.beside, child.from),
    ];
    let offers = offers.map(|(id, to)| ReplacedRollout { id: id.clone(), to });
    open.replaced.splice(..0, offers);
    open.replaced.truncate(REPLACED_MAX);

    Some(put(table::ROLLOUT, open.id.as_str(), doc.version, &open))
}

/// Puts a completed child's revision in the place of the one that it was composed from.
pub(super) fn complete(
    documents: &Documents,
    family: &mut store::Family,
    child: &store::Rollout,
) -> Vec<store::Write> {
    let mut writes = match child.updates_target {
        true => vec![],
        false => promote(documents, family, child),
    };
    let Some(doc) = documents
        .rollouts
        .get(&child.beside)
        .filter(|it| lookup::is_open(&it.value))
    else {
        return writes;
    };

    let mut open = store::Rollout::clone(&doc.value);
    if !child.updates_target {
        open.from = child.to;
        family.rollout.clone_from(&open.id);
    } else if let Some(target) = documents.numbered(&child.family, child.to) {
        if family.target == open.to {
            family.target = child.to;
        }
        retarget(documents, &mut open, target);
    }

    writes.push(put(table::ROLLOUT, open.id.as_str(), doc.version, &open));
    writes
}

/// Gives a rollout its target with other overlays.
pub(super) fn retarget(
    documents: &Documents,
    rollout: &mut store::Rollout,
    target: &store::Revision,
) {
    let parent = documents.rollouts.get(&rollout.parent);
    let overlay = parent.map_or("", |it| &it.value.family);
    rollout.to = target.number;
    rollout.checks_leaks = checks_leaks(documents, target, overlay);
}

/// Ends the child for the target, because the open rollout is taking that target away.
pub(super) async fn give_way(
    cx: &Context,
    child: &Doc<store::Rollout>,
    open: &store::Rollout,
) -> Result<(), ProposeError> {
    let (write, event) = supersede_with(child, State::Superseded, open, &open.actor);
    cx.propose_in_turn(entry(vec![write], vec![event])).await?;
    cx.fence().await
}
