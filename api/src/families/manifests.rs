//! Manifests for editors: exported, imported from an agent, and checked against what the caller saw.

use std::collections::BTreeMap;

use formats::import;
use manifest::{Manifest, Mistake, inline, parse};
use partition::control::{Documents, built_in_plan, plan_spec};
use proto::api;
use proto::api::get_manifest_request::Object;
use tonic::Status;

use super::apply::{is_fresh, spec_of};
use crate::{details, secrets, selector};

/// Problems in one response.
const PROBLEMS_MAX: usize = 1000;

pub(super) fn export(
    documents: &Documents,
    request: &api::GetManifestRequest,
    hides_secrets: bool,
) -> Result<api::GetManifestResponse, Status> {
    let mut response = api::GetManifestResponse::default();
    let mut manifest = match &request.object {
        Some(Object::Family(name)) => {
            let family = documents.families.get(name).ok_or_else(|| {
                Status::not_found(format!(
                    "there is no family `{name}`: list them with `muster families list`"
                ))
            })?;
            let family = &family.value;
            let revision = documents.revision(name, request.revision).ok_or_else(|| {
                Status::not_found(format!(
                    "family {name} has no revision {}: its latest is {}",
                    request.revision, family.latest
                ))
            })?;
            response.latest_revision = family.latest;
            response.source.clone_from(&family.source);
            Manifest::Family(Box::new(spec_of(family, &revision.value)))
        }
        Some(Object::Plan(name)) => {
            let stored = documents.plans.get(name).map(|plan| &plan.value);
            response.source = stored.map(|plan| plan.source.clone()).unwrap_or_default();
            let spec = built_in_plan(name)
                .or(stored.map(|plan| plan_spec(plan)))
                .ok_or_else(|| {
                    Status::not_found(format!(
                        "there is no plan `{name}`: list them with `muster plans list`"
                    ))
                })?;
            Manifest::Plan {
                name: name.clone(),
                spec,
            }
        }
        None => {
            return Err(Status::invalid_argument(
                "no object specified: set `family` or `plan`",
            ));
        }
    };
    response.redacted = hides_secrets && secrets::hide_in_manifest(&mut manifest);
    response.yaml = inline(&manifest);
    Ok(response)
}

pub(super) fn import(
    documents: &Documents,
    request: &api::ImportFamilyRequest,
    agent: &api::AgentDetail,
) -> Result<api::ImportFamilyResponse, Status> {
    let name = match request.name.as_str() {
        "" => import::DEFAULT_NAME.to_owned(),
        name => import::family_name(name)
            .map_err(|error| Status::invalid_argument(error.to_string()))?,
    };
    let refused =
        |why| Status::failed_precondition(format!("cannot import agent {}: {why}", request.agent));
    let imported = import::imported(agent).map_err(refused)?;
    let selector = selector(&request.selector)?.map(|selector| selector.to_string());
    let selector = selector
        .or_else(|| import::own_selector(agent))
        .ok_or_else(|| {
            refused("it reports no host.name or service.instance.id; give a selector")
        })?;
    let precedence = import::next_precedence(
        documents
            .families
            .values()
            .map(|family| family.value.precedence),
    );
    let notes = import::notes(&imported, |text| text.escape_debug().to_string());
    Ok(api::ImportFamilyResponse {
        yaml: import::manifest(&name, precedence, &selector, &imported, &notes),
    })
}

/// Refuses to overwrite a revision that the caller has not seen.
///
/// A manifest that equals the latest revision overwrites nothing, so the retry of a successful call passes.
pub(super) fn check_expected(
    documents: &Documents,
    manifests: &[Manifest],
    expected: &BTreeMap<String, u64>,
) -> Result<(), Status> {
    let families = manifests.iter().filter_map(|manifest| match manifest {
        Manifest::Family(family) => Some((&family.name, &**family)),
        _ => None,
    });
    let families: BTreeMap<_, _> = families.collect();
    for (name, expected) in expected {
        let family = families.get(name).ok_or_else(|| {
            Status::invalid_argument(format!(
                "expected_revisions names family `{name}`, which is in none of the manifests: use the manifest's name"
            ))
        })?;
        let latest = documents
            .families
            .get(name)
            .map_or(0, |family| family.value.latest);
        if latest != *expected && is_fresh(documents, family) {
            let conflict = Status::aborted(match (expected, latest) {
                (0, _) => format!(
                    "family {name} already exists: choose another name, or edit its revision {latest}"
                ),
                (_, 0) => format!(
                    "family {name} was deleted after revision {expected}: create it as a new family"
                ),
                _ => format!(
                    "family {name} is at revision {latest}, not {expected}: load it again and repeat the edit"
                ),
            });
            let metadata = [
                ("family", name.clone()),
                ("latest_revision", latest.to_string()),
            ];
            return Err(details::with_reason(
                conflict,
                "REVISION_CONFLICT",
                &metadata,
            ));
        }
    }
    Ok(())
}

/// The mistakes in the structure of these manifests.
pub(super) fn problems(sent: &[api::Manifest]) -> Vec<api::ManifestProblem> {
    let mistakes = sent
        .iter()
        .filter_map(|sent| parse(&sent.path, &sent.yaml, &sent.files).err());
    let problem = |mistake: Mistake| api::ManifestProblem {
        field: mistake.field().to_owned(),
        document: u32::try_from(mistake.document).unwrap_or(u32::MAX),
        path: mistake.path,
        message: mistake.message,
    };
    mistakes.flatten().take(PROBLEMS_MAX).map(problem).collect()
}
