//! Whether a revision has the approvals that its rollout needs.

use fleet::governance::approval::{self, Approval};
use fleet::rollout::PlanSpec;
use partition::control::{self, Documents};
use proto::store;

use crate::ops::lookup;
use crate::overlays::progress::Progress;
use crate::preview::Preview;

/// A takeover needs as many approvals as the strictest of the families that lose agents.
pub fn takeover_approvals(documents: &Documents, takeovers: &[(String, u64)]) -> u32 {
    let required = takeovers.iter().map(|(from, _)| documents.asked_for(from));
    required.max().unwrap_or(0)
}

/// The least number of approvals that the agents' current families demand of a previewed rollout. An overlay needs as many
/// as the strictest of its families. If it returns to an earlier version, each family that never had that waits by itself.
pub fn demanded(documents: &Documents, preview: &Preview, back: bool) -> u32 {
    let families = preview
        .overlay
        .iter()
        .filter(|_| !back)
        .flat_map(|it| &it.families);
    let of_families = families.map(|it| documents.asked_for(&it.family));
    of_families.fold(takeover_approvals(documents, &preview.takeovers), u32::max)
}

/// As [`demanded`], for a stored rollout. Other families may have raised their numbers since it started.
pub fn demanded_now(documents: &Documents, rollout: &store::Rollout) -> u32 {
    if !lookup::is_open(rollout) {
        return rollout.approvals;
    }
    let is_running_parent = rollout.overlay.is_some() && rollout.prepared;
    let awaited = is_running_parent.then(|| Progress::new(documents, rollout).awaited_approvals());
    let losing = rollout.takes_from.iter().map(|it| documents.asked_for(it));
    losing.chain(awaited).fold(rollout.approvals, u32::max)
}

/// What a rollout of the revision with this plan needs. `at_least` comes from [`takeover_approvals`].
///
/// The stable revision's number counts too, so that lowering it needs approval. A rollout `back` needs none of its own,
/// because its revision was approved when it first ran.
pub fn approval_request(
    documents: &Documents,
    revision: &store::Revision,
    plan: &PlanSpec,
    at_least: u32,
    back: bool,
) -> approval::Request {
    let revision = documents.original(revision);
    let own = revision
        .approvals
        .max(documents.asked_for(&revision.family));
    approval::Request {
        what: format!("{} revision {}", revision.family, revision.number),
        author: revision.author.clone(),
        revision: control::digest(&revision.hash),
        plan: plan.hash(),
        needed: if back { at_least } else { own.max(at_least) },
    }
}

/// Checks the revision's approvals against its [`approval_request`].
pub fn check_approvals(
    documents: &Documents,
    revision: &store::Revision,
    plan: &PlanSpec,
    at_least: u32,
    back: bool,
) -> Result<(), approval::Refused> {
    approval_request(documents, revision, plan, at_least, back)
        .check(&given(documents.original(revision)))
}

pub fn given(revision: &store::Revision) -> Vec<Approval> {
    revision.given.iter().map(control::approval).collect()
}

/// The approvals that a rollout still waits for. One that was started with `--break-glass` waits for none, and
/// the approvals of an overlay cover its children.
pub fn still_missing(documents: &Documents, rollout: &store::Rollout) -> Option<approval::Refused> {
    if rollout.debt.is_some() || !rollout.parent.is_empty() {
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
