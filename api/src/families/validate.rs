//! A draft that is checked once more, at somebody's word.

use control::checks;
use manifest::{FamilySpec, Manifest};
use partition::control::{Doc, Documents, is_draft};
use partition::ledger::{entry, once};
use proto::{api, store};
use tonic::Status;

use super::super::{Api, not_stored};
use super::apply::{check_again, spec_of};
use super::show::summary;

impl Api {
    /// Checks a draft. It is validated if nothing is wrong with it any more, and refused with what is if not; either
    /// way, what was found stands with it.
    pub(super) async fn check_draft(
        &self,
        request: &api::ValidateRevisionRequest,
        actor: &str,
    ) -> Result<api::RevisionSummary, Status> {
        let (found, family) = draft(&self.node.control.read(), request)?;
        if !is_draft(&found.value) {
            return Ok(summary(&found.value));
        }
        let name = &request.family;
        let mut seen = self.look(vec![family.clone()]).await?;
        let all = [Manifest::Family(Box::new(family.clone()))];
        let precedences = checks::Precedences::new(&self.node.control.read(), &all, &[]);
        let mut findings = super::heavy::run(|| checks::by_itself(&precedences, &family));
        findings.extend(seen.remove(name).unwrap_or_default());
        let (write, act) = check_again(&found, &findings, actor);
        let checked = checks::checked(&found.value, &findings);
        let entry = store::Entry {
            idempotency_key: once("revision.validate", name, &request.idempotency_key),
            ..entry(vec![write], vec![act])
        };
        let proposed = self.node.control_ledger.propose(entry).await;
        proposed.map_err(|error| not_stored(&error))?;
        checks::draft_refusal(&checked).map_or_else(
            || Ok(summary(&checked)),
            |why| Err(Status::failed_precondition(why)),
        )
    }
}

/// The revision that is meant, as somebody has written it.
fn draft(
    documents: &Documents,
    request: &api::ValidateRevisionRequest,
) -> Result<(Doc<store::Revision>, FamilySpec), Status> {
    let name = &request.family;
    let family = documents.families.get(name).ok_or_else(|| {
        Status::not_found(format!(
            "there is no family `{name}`: list them with `muster families list`"
        ))
    })?;
    let found = documents.revision(name, request.revision).ok_or_else(|| {
        Status::not_found(format!(
            "family {name} has no revision {}: see `muster families get {name}`",
            request.revision
        ))
    })?;
    if !found.value.rejected.is_empty() {
        return Err(Status::failed_precondition(format!(
            "{name} revision {} was rejected {}: apply a new revision",
            found.value.number, found.value.rejected
        )));
    }
    let spec = spec_of(&family.value, &found.value);
    if spec.roles.len() < found.value.roles.len()
        || spec.policies.len() < found.value.policies.len()
    {
        return Err(Status::failed_precondition(format!(
            "{name} revision {} was written for a newer server: apply it again",
            found.value.number
        )));
    }
    Ok((found.clone(), spec))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn doc<T>(value: T) -> Doc<T> {
        Doc {
            version: 1,
            value: Arc::new(value),
        }
    }

    #[test]
    fn a_revision_with_what_only_a_newer_server_understands_is_not_validated_in_part() {
        let role = store::Role {
            name: "agent".into(),
            selector: "role ~ agent".into(),
            ..store::Role::default()
        };
        let revision = store::Revision {
            family: "web".into(),
            number: 1,
            roles: vec![role],
            ..store::Revision::default()
        };
        let family = store::Family {
            name: "web".into(),
            latest: 1,
            ..store::Family::default()
        };
        let mut documents = Documents::default();
        documents.families.insert("web".into(), doc(family));
        documents.revisions.insert(("web".into(), 1), doc(revision));
        let request = api::ValidateRevisionRequest {
            family: "web".into(),
            revision: 1,
            ..api::ValidateRevisionRequest::default()
        };
        let refused = draft(&documents, &request).err().unwrap();
        assert_eq!(
            refused.message(),
            "web revision 1 was written for a newer server: apply it again"
        );
    }
}
