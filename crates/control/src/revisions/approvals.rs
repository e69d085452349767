//! Whether a revision has the approvals that its rollout needs.

use fleet::governance::approval::{self, Approval};
use fleet::rollout::PlanSpec;
use partition::control::{self, Documents};
use proto::store;

/// A takeover needs as many approvals as the strictest of the families that lose agents.
pub fn takeover_approvals(documents: &Documents, takeovers: &[(String, u64)]) -> u32 {
    let required = takeovers.iter().map(|(from, _)| documents.asked_for(from));
    required.max().unwrap_or(0)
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
