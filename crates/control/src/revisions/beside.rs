//! Masking and secrets do not wait for a family's open rollout. They run beside it, and the open rollout waits.
//!
//! The open rollout has divided the family between two revisions, so the overlay's rollout starts two children. One masks
//! the stable revision. The other masks the open rollout's target, on the agents that run it. Each is an ordinary rollout
//! with its own canary, and on completion replaces its revision in the open rollout, which keeps its lists and its progress.

use std::collections::BTreeSet;

use fleet::reasons::Waiting;
use otelconfig::add::overlay::PREFIX;
use otelconfig::add::secret;
use partition::Candidate;
use partition::control::Documents;
use partition::control::overlays::{is_behind, version_in};
use proto::store::{Rollout, RolloutState};

use crate::documents::lookup;

/// The nodes of an earlier release know one rollout for each family.
const FIRST_RELEASE: &str = "0.7.0";

/// Whether an overlay's rollout, or its rollback, runs beside open rollouts.
pub(crate) fn is_allowed(documents: &Documents, parent: &Rollout) -> bool {
    let spec = documents.overlay_spec(&parent.family, parent.to);
    let masks = spec
        .and_then(|it| it.sensitive.as_ref())
        .is_some_and(|it| it.masks);
    (masks || secret::is_qualified(&parent.family))
        && documents.node_before(FIRST_RELEASE).is_none()
}

/// Whether the children of `parent` can run beside this open rollout.
pub(crate) fn can_wait(documents: &Documents, open: &Rollout, parent: &Rollout) -> bool {
    use RolloutState::{Halted, Paused, Running};

    // A rollback is short, and goes first.
    let has_begun = open.prepared && matches!(open.state(), Running | Paused | Halted);
    // Its agents would be on a third revision, which they must not leave for the stable one.
    let avoids_stable = open.way_back != 0 || open.roles.iter().any(|it| it.way_back != 0);
    let is_same_overlay = overlay_of(documents, open) == Some(&parent.family);

    has_begun && open.beside.is_empty() && !avoids_stable && !is_same_overlay
}

/// Why a rollout takes no step now. One that has not begun waits for any child in its family.
pub(crate) fn awaited_masking(documents: &Documents, rollout: &Rollout) -> Option<Waiting> {
    let child = match rollout.state() {
        RolloutState::RollingBack => None,
        _ if rollout.prepared => documents.rollouts.beside(rollout).next(),
        _ if !rollout.parent.is_empty() => None,
        _ => lookup::open_rollouts(documents, &rollout.family).find(|it| !it.parent.is_empty()),
    };
    let name = overlay_of(documents, child?)?.trim_start_matches(PREFIX);
    Some(Waiting::Masking {
        name: name.to_owned(),
    })
}

/// Whether the child for the stable revision must not complete yet. The open rollout would otherwise be able to go on
/// with a target that lacks what the stable revision has.
pub(crate) fn awaits_target(documents: &Documents, child: &Rollout) -> bool {
    let Some((open, overlay)) = waiting_rollout(documents, child).zip(overlay_of(documents, child))
    else {
        return false;
    };
    let revision = |number| documents.numbered(&child.family, number);
    let both = revision(open.to).zip(revision(child.to));
    !child.updates_target
        && both.is_some_and(|(target, own)| is_behind(target, overlay, version_in(own, overlay)))
}

/// Whether the revision that a child was composed from is no longer the one to mask.
pub(crate) fn is_outdated(documents: &Documents, child: &Rollout) -> bool {
    let present = match child.updates_target {
        true => waiting_rollout(documents, child).map_or(0, |it| it.to),
        false => documents.stable_number(&child.family),
    };
    !child.beside.is_empty() && present != child.from
}

/// The open rollout, if its rollback is to decide for the members of this child.
pub(crate) fn overruling_rollback<'d>(
    documents: &'d Documents,
    child: &Rollout,
) -> Option<&'d Rollout> {
    let open = &*documents.rollouts.get(&child.beside)?.value;
    let rolls_back = matches!(
        open.state(),
        RolloutState::RollingBack | RolloutState::RolledBack
    );
    (child.updates_target && rolls_back).then_some(open)
}

/// Leaves the candidates that are this child's to mask. An agent that the open rollout's target has not left healthy goes
/// to the stable revision, so that a team's failed canary does not stop the masking of every family.
pub(crate) fn keep_members(
    documents: &Documents,
    child: &Rollout,
    candidates: &mut Vec<Candidate>,
) {
    let Some(open) = documents.rollouts.get(&child.beside).map(|it| &*it.value) else {
        return;
    };
    let has_stable = documents.stable_number(&child.family) != 0;
    // The other child may have masked the target already, wholly or in part.
    let both = documents
        .rollouts
        .matching(&open.family, |it| it.updates_target);
    let both = both
        .filter(|it| it.value.beside == open.id)
        .flat_map(|it| [it.value.from, it.value.to]);
    let targets = BTreeSet::from_iter(both.chain([open.to]));

    let runs_target = |it: &Candidate| {
        let last = it
            .delivery
            .as_ref()
            .filter(|last| last.family == open.family);
        let is_offered = last.is_some_and(|last| targets.contains(&last.revision));
        is_offered && lookup::is_open(open) && (it.applied && it.healthy || !has_stable)
    };
    candidates.retain(|it| runs_target(it) == child.updates_target);

    // A takeover by the open rollout is not the child's to undo.
    for candidate in candidates
        .iter_mut()
        .filter(|it| it.owned && child.updates_target)
    {
        candidate.taken_from = None;
    }
}

fn waiting_rollout<'d>(documents: &'d Documents, child: &Rollout) -> Option<&'d Rollout> {
    let open = documents.rollouts.get(&child.beside).map(|it| &*it.value);
    open.filter(|it| lookup::is_open(it))
}

/// `overlay/NAME`, or `None` for a rollout that is no child.
fn overlay_of<'d>(documents: &'d Documents, child: &Rollout) -> Option<&'d String> {
    Some(&documents.rollouts.get(&child.parent)?.value.family)
}
