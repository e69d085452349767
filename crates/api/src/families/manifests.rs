//! Manifests for editors: exported from a stored object, or imported from an agent.

use control::documents::lookup;
use control::documents::refusals::NotFound;
use control::ops::edits;
use formats::import;
use manifest::{Manifest, inline, spec_of};
use partition::control::{BUDGET_KEY, Documents};
use proto::api::get_manifest_request::Object;
use proto::{api, store};
use tonic::Status;

use crate::operations::status;
use crate::{redaction, selector};

/// In one response.
const PROBLEMS_MAX: usize = 1000;

pub(super) fn export(
    documents: &Documents,
    request: &api::GetManifestRequest,
    editor: &str,
    hides_secrets: bool,
) -> Result<api::GetManifestResponse, Status> {
    let mut response = api::GetManifestResponse::default();
    let mut manifest = match request.object.clone() {
        Some(Object::Family(name)) => {
            let family = lookup::family(documents, &name).map_err(status)?;
            let revision =
                choose_revision(documents, family, request.revision, editor, &mut response)?;
            Manifest::Family(Box::new(spec_of(family, revision)))
        }
        Some(Object::Plan(name)) => {
            response.version = documents.plans.get(&name).map_or(0, |plan| plan.version);
            let stored = documents.plans.get(&name).map(|plan| &plan.value);
            response.source = stored.map(|plan| plan.source.clone()).unwrap_or_default();
            let spec = documents.plan(&name);
            let spec = spec.ok_or_else(|| status(NotFound::Plan(name.clone())))?;
            Manifest::Plan { name, spec }
        }
        Some(Object::Overlay(name)) => {
            let name = otelconfig::add::overlay::qualified(&name);
            let head = lookup::head(documents, &name).map_err(status)?;
            let version =
                choose_revision(documents, head, request.revision, editor, &mut response)?;
            let manifest = manifest::overlay_manifest(documents, &name, version.number);
            manifest.ok_or_else(|| status(NotFound::Overlay(name)))?
        }
        Some(Object::Policy(name)) => {
            let stored = documents.policies.get(name.trim_start_matches("policy/"));
            let stored = stored.ok_or_else(|| status(NotFound::Policy(name.clone())))?;
            response.version = stored.version;
            response.source.clone_from(&stored.value.source);
            Manifest::Policy(partition::control::overlays::fleet_policy(&stored.value))
        }
        Some(Object::Tenant(name)) => {
            let tenant = documents
                .tenant(&name)
                .ok_or_else(|| status(NotFound::Tenant(name)))?;
            response.version = partition::control::tenants::latest(tenant);
            response.source.clone_from(&tenant.source);
            let unstarted = tenant
                .versions
                .last()
                .filter(|it| it.number > tenant.started);
            manifest::tenant_manifest(tenant, unstarted.or(documents.wanted_version(tenant)))
        }
        Some(Object::Budget(true)) => {
            let stored = documents.budgets.get(BUDGET_KEY).zip(documents.budget());
            let (stored, budget) = stored.ok_or_else(|| status(NotFound::Budget))?;
            response.version = stored.version;
            response.source.clone_from(&stored.value.source);
            Manifest::Budget(budget)
        }
        Some(Object::Budget(false)) | None => {
            let message = "no object specified: set `family`, `plan`, `overlay`, `policy`, `tenant` or `budget`";
            return Err(Status::invalid_argument(message));
        }
    };
    response.redacted = hides_secrets && redaction::hide_in_manifest(&mut manifest);
    response.yaml = inline(&manifest);
    Ok(response)
}

/// The revision of a family or overlay that a request means. Describes it in `response`.
fn choose_revision<'d>(
    documents: &'d Documents,
    head: &store::Family,
    named: u64,
    editor: &str,
    response: &mut api::GetManifestResponse,
) -> Result<&'d store::Revision, Status> {
    let number = match named {
        0 => edits::base(documents, head),
        named => named,
    };
    let revision = lookup::revision(documents, &head.name, number).map_err(status)?;

    response.revision = revision.number;
    response.latest_revision = head.latest;
    response.source.clone_from(&head.source);
    response.note = edits::note(documents, head, revision, editor).unwrap_or_default();
    Ok(revision)
}

pub(super) fn import(
    documents: &Documents,
    request: &api::ImportFamilyRequest,
    agents: &[api::AgentDetail],
    selected: u64,
) -> Result<api::ImportFamilyResponse, Status> {
    let name = match request.name.as_str() {
        "" => import::DEFAULT_NAME.to_owned(),
        name => import::family_name(name)
            .map_err(|error| Status::invalid_argument(error.to_string()))?,
    };
    let refused =
        |why| Status::failed_precondition(format!("cannot import agent {}: {why}", request.agent));
    let imported = match (agents, &request.files[..]) {
        ([agent, peers @ ..], []) => import::imported(agent, peers).map_err(refused)?,
        ([], _) if request.selector.trim().is_empty() => {
            return Err(Status::invalid_argument(
                "an import of files needs a selector or an agent",
            ));
        }
        (_, files) => import::from_files(files, &request.select, agents, selected)
            .map_err(|why| Status::invalid_argument(format!("cannot import the file: {why}")))?,
    };
    let selector = selector(&request.selector)?.map(|selector| selector.to_string());
    let selector = selector
        .or_else(|| import::own_selector(agents.first()?))
        .ok_or_else(|| {
            refused("it reports no host.name or service.instance.id; give a selector")
        })?;
    let in_use = documents.families.values().map(|doc| doc.value.precedence);
    let precedence = import::is_contested(&name, agents).then(|| import::next_precedence(in_use));
    let notes = import::notes(&imported, |text| {
        text.escape_debug()
            .to_string()
            .replace("\\'", "'")
            .replace("\\\"", "\"")
    });
    Ok(api::ImportFamilyResponse {
        yaml: import::manifest(&name, precedence, &selector, &imported, &notes),
    })
}

/// The mistakes in the structure of these manifests.
pub(crate) fn problems(sent: &[api::Manifest]) -> Vec<api::ManifestProblem> {
    let all = sent.iter().flat_map(manifest::locate::problems);
    all.take(PROBLEMS_MAX).collect()
}
