//! Whether a revision has the approvals that its rollout needs.

use fleet::governance::approval::{self, Approval};
use fleet::rollout::PlanSpec;
use partition::control::{self, Documents};
use proto::store;

/// What a rollout of this revision with this plan needs, and at least so many approvals. As many as the stable revision
/// asks for, too: who asks for fewer does not decide that alone. The way `back` had its own when it was active: it needs
/// those of others only, whose agents it takes.
pub fn approval_request(
    documents: &Documents,
    revision: &store::Revision,
    plan: &PlanSpec,
    (at_least, back): (u32, bool),
) -> approval::Request {
    let own = match back {
        true => 0,
        false => revision
            .approvals
            .max(documents.asked_for(&revision.family)),
    };
    approval::Request {
        what: format!("{} revision {}", revision.family, revision.number),
        author: revision.author.clone(),
        revision: control::digest(&revision.hash),
        plan: plan.hash(),
        needed: own.max(at_least),
    }
}

/// Are there enough approvals that count? As in [`approval_request`].
pub fn check_approvals(
    documents: &Documents,
    revision: &store::Revision,
    plan: &PlanSpec,
    needs: (u32, bool),
) -> Result<(), approval::Refused> {
    let given: Vec<Approval> = revision.given.iter().map(control::approval).collect();
    approval_request(documents, revision, plan, needs).check(&given)
}

/// What a rollout that has not begun still waits for; none: nothing, e.g. since somebody broke the glass.
pub fn still_missing(documents: &Documents, rollout: &store::Rollout) -> Option<approval::Refused> {
    if rollout.debt.is_some() {
        return None;
    }
    let revision = &documents.revision(&rollout.family, rollout.to)?.value;
    let plan = control::plan_spec(rollout.plan.as_ref()?);
    let needs = (rollout.approvals, rollout.back);
    check_approvals(documents, revision, &plan, needs).err()
}
