//! Records approvals for deleting or deactivating a family.

use partition::control::Documents;
use partition::ledger::{act, entry, now_ms, put, table};
use proto::api::{ApproveDeletionRequest, ApproveDeletionResponse};
use proto::store;
use state::control::deletion;
use state::control::operators::is_one_operator;
use tonic::Status;

/// Adds or renews the actor's approval, and drops those that no longer count.
pub(super) fn approve(
    documents: &Documents,
    request: &ApproveDeletionRequest,
    actor: &str,
) -> Result<(Option<store::Entry>, ApproveDeletionResponse), Status> {
    super::short("reason", &request.reason)?;
    let name = request.family.as_str();
    let found = documents.families.get(name).ok_or_else(|| {
        Status::not_found(format!(
            "there is no family `{name}`: list them with `muster families list`"
        ))
    })?;
    let needed = deletion::needed(documents, &found.value);
    if needed == 0 {
        return Err(Status::failed_precondition(format!(
            "family {name} can be deleted without approval: run `muster families delete {name}`"
        )));
    }
    let own = store::DeletionApproval {
        by: actor.to_owned(),
        revision: found.value.latest,
        expires_ms: now_ms() + deletion::VALID_MS,
    };
    let others = deletion::valid(&found.value, now_ms())
        .filter(|approval| !is_one_operator(documents, &approval.by, actor, now_ms()));
    let family = store::Family {
        deletion_approvals: others.cloned().chain([own]).collect(),
        ..store::Family::clone(&found.value)
    };
    let write = put(table::FAMILY, name, found.version, &family);
    let event = act(
        actor,
        "family.approve-deletion",
        format!("family/{name}"),
        request.reason.clone(),
    );
    let approvers = family
        .deletion_approvals
        .into_iter()
        .map(|approval| approval.by)
        .collect();
    Ok((
        Some(entry(vec![write], vec![event])),
        ApproveDeletionResponse { approvers, needed },
    ))
}
