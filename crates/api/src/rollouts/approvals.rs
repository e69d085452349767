//! What a rollout shows about its review: the preview, the author and the approvals.

use control::preview;
use control::revisions::approvals::approval_request;
use control::revisions::pending_approvals::demanded_now;
use partition::control::{Documents, plan_spec};
use proto::{api, store};

use crate::families::approval;

pub(super) fn add(documents: &Documents, stored: &store::Rollout, shown: &mut api::Rollout) {
    if preview::is_shown(documents, &stored.preview) {
        shown.preview.clone_from(&stored.preview);
    }
    let revision = documents.revision(&stored.family, stored.to);
    let (Some(revision), Some(plan)) = (revision, &stored.plan) else {
        return;
    };
    let revision = documents.original(&revision.value);
    shown.author.clone_from(&revision.author);
    // The approvals of an overlay cover its children.
    if !stored.parent.is_empty() {
        return;
    }
    let plan = plan_spec(plan);
    let at_least = demanded_now(documents, stored);
    let wanted = approval_request(documents, revision, &plan, at_least, stored.back);
    let given = revision.given.iter();
    let valid = given.filter(|it| wanted.covers(&partition::control::approval(it)));
    shown.approvals = valid.map(approval).collect();
    shown.approvals_needed = wanted.needed;
    // A rollout that began had what it needed then, whatever later revisions demand.
    if stored.prepared && stored.debt.is_none() {
        let given = u32::try_from(shown.approvals.len()).unwrap_or(u32::MAX);
        shown.approvals_needed = wanted.needed.min(given).max(at_least);
    }
}
