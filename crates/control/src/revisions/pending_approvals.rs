//! The approvals that a stored rollout still waits for.

use fleet::governance::approval::{self};
use partition::control::{self, Documents};
use proto::store;

use super::approvals::check_approvals;
use super::overlay_progress::ParentProgress;
use crate::documents::lookup;

/// The least number of approvals that the agents' families demand of a stored rollout.
/// Other families may have raised their numbers since it started.
pub fn demanded_now(documents: &Documents, rollout: &store::Rollout) -> u32 {
    if !lookup::is_open(rollout) {
        return rollout.approvals;
    }
    let is_running_parent = rollout.overlay.is_some() && rollout.prepared;
    let awaited =
        is_running_parent.then(|| ParentProgress::new(documents, rollout).awaited_approvals());
    let losing = rollout.takes_from.iter().map(|it| documents.asked_for(it));
    losing.chain(awaited).fold(rollout.approvals, u32::max)
}

/// The approvals that a rollout still waits for. A restart and one that was started with `--break-glass` wait for none, and
/// the approvals of an overlay cover its children.
pub fn still_missing(documents: &Documents, rollout: &store::Rollout) -> Option<approval::Refused> {
    if rollout.debt.is_some() || rollout.restart.is_some() || !lookup::is_own_change(rollout) {
        return None;
    }
    let revision = &documents.revision(&rollout.family, rollout.to)?.value;
    let plan = control::plan_spec(rollout.plan.as_ref()?);
    check_approvals(
        documents,
        revision,
        &plan,
        demanded_now(documents, rollout),
        rollout.back,
    )
    .err()
}
