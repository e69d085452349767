//! Handlers for overlays, fleet-wide policies and compliance.

use control::documents::lookup;
use control::ops::{self, Kind, deletion};
use control::revisions::overlay_manifest::redacted_manifest;
use fleet::governance::actor::Act;
use fleet::governance::grants::Teams;
use formats::render;
use manifest::policy_text;
use otelconfig::add::overlay::{PREFIX, qualified};
use partition::control::Documents;
use partition::control::overlays::fleet_policy;
use proto::api::overlay_service_server::OverlayService;
use proto::{api, store};
use tonic::{Request, Response, Status};

use crate::families::reply;
use crate::families::{summaries, with_caveats};
use crate::operations::status;
use crate::{Api, Reply, heavy, redaction, teams};

/// The families that the latest version selects, or that have any version. A team's role sees only its own.
fn adoptions(
    documents: &Documents,
    head: &store::Family,
    own: Option<&Teams>,
) -> Vec<api::Adoption> {
    let latest = documents
        .overlay(&head.name, head.latest)
        .unwrap_or_default();
    let families = documents.families.values().map(|doc| &doc.value);
    let visible =
        families.filter(|it| it.stable != 0 && teams::owns_family(documents, own, &it.name));
    let all = visible.map(|family| api::Adoption {
        family: family.name.clone(),
        owner: family.owner.clone(),
        version: match documents.adopted(&family.name, &head.name) {
            adopted if documents.is_equivalent(&head.name, adopted, head.stable) => head.stable,
            adopted => adopted,
        },
    });
    all.filter(|it| it.version != 0 || latest.selects(&it.family, &it.owner))
        .collect()
}

fn overlay_view(
    documents: &Documents,
    head: &store::Family,
    families: &[api::Adoption],
) -> api::Overlay {
    let latest = documents
        .overlay(&head.name, head.latest)
        .unwrap_or_default();
    let open = lookup::rollout(documents, &head.name)
        .ok()
        .filter(|it| lookup::is_open(it));
    api::Overlay {
        name: head.name.trim_start_matches(PREFIX).to_owned(),
        owner: head.owner.clone(),
        stable: head.stable,
        latest: head.latest,
        rollout: open.map(|it| it.id.clone()).unwrap_or_default(),
        source: head.source.clone(),
        selected: families
            .iter()
            .filter(|it| latest.selects(&it.family, &it.owner))
            .count() as u32,
        adopted: families.iter().filter(|it| it.version != 0).count() as u32,
        deleting: latest.is_removal() && head.stable != head.latest,
    }
}

/// A deleted overlay keeps its versions, to which old revisions and certificates refer, but is no longer listed.
fn is_deleted(documents: &Documents, view: &api::Overlay) -> bool {
    let is_absent = |version| {
        documents
            .overlay(&view.name, version)
            .is_none_or(|it| it.is_removal())
    };
    is_absent(view.latest) && is_absent(view.stable) && view.adopted == 0 && view.rollout.is_empty()
}

fn to_render(documents: &Documents, hides_secrets: bool) -> render::Overlays {
    let stable = Vec::from_iter(documents.stable_overlays());
    let secret = stable
        .iter()
        .filter(|(_, it)| {
            hides_secrets && it.sensitive.is_none() && redaction::has_secrets(&it.config)
        })
        .map(|(_, it)| it.name.clone())
        .collect();
    let heads = documents.overlays.values().map(|doc| &doc.value);
    let unreleased = heads
        .filter(|it| it.latest != it.stable)
        .filter_map(|head| {
            let latest = documents.overlay(&head.name, head.latest)?;
            (!latest.is_removal()).then_some((latest.name, head.latest))
        });
    render::Overlays {
        stable,
        unreleased: unreleased.collect(),
        secret,
    }
}

impl Api {
    /// A host's config with every masking overlay, because its family is not known yet. An overlay that is in its first
    /// rollout counts too, or the hosts that are set up meanwhile would never get it.
    pub(crate) async fn masked(
        &self,
        request: &api::MaskConfigRequest,
    ) -> Result<api::MaskConfigResponse, Status> {
        let documents = self.node.control.shared();
        let heads = documents.overlays.values().map(|doc| &doc.value);
        let current = heads.filter_map(|head| {
            let version = [head.stable, head.target].into_iter().find(|it| *it != 0)?;
            Some((version, documents.overlay(&head.name, version)?))
        });
        let overlays = render::Overlays {
            stable: current.filter(|(_, it)| it.masking().is_some()).collect(),
            ..Default::default()
        };
        let Some((_, first)) = overlays.stable.first() else {
            return Ok(api::MaskConfigResponse {
                config: request.config.clone(),
                overlays: vec![],
            });
        };
        if request.config.is_empty() {
            return Err(Status::failed_precondition(format!(
                "overlay {} masks data, and cannot be added to a config that is unknown",
                first.name
            )));
        }

        let request = api::RenderOverlaysRequest {
            file: request.config.clone(),
            overlays: Vec::from_iter(overlays.stable.iter().map(|(_, it)| it.name.clone())),
            counts: Some(false),
            native: request.native,
            ..Default::default()
        };
        let rendered = heavy::scan(|| {
            render::render(&request, &overlays)
                .map_err(|error| Status::failed_precondition(error.to_string()))
        });
        let rendered = rendered.await?;
        Ok(api::MaskConfigResponse {
            config: rendered.file,
            overlays: rendered.overlays,
        })
    }
}

fn policy_view(stored: &store::FleetPolicy) -> api::Policy {
    let policy = fleet_policy(stored);
    api::Policy {
        rules: policy.rules.iter().map(policy_text).collect(),
        tests: policy
            .tests
            .into_iter()
            .filter(|it| !it.keeps)
            .map(|it| it.value)
            .collect(),
        name: policy.name,
        owner: policy.owner,
        enforced: policy.enforced,
        destinations: policy.destinations,
        refuses_unknown: policy.refuses_unknown,
        source: stored.source.clone(),
    }
}

#[tonic::async_trait]
impl OverlayService for Api {
    async fn list_overlays(
        &self,
        request: Request<api::ListOverlaysRequest>,
    ) -> Reply<api::ListOverlaysResponse> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let documents = &self.node.control.shared();
        let heads = documents.overlays.values().map(|doc| &doc.value);
        let views =
            heads.map(|it| overlay_view(documents, it, &adoptions(documents, it, own.as_ref())));
        let overlays = heavy::run(|| views.filter(|it| !is_deleted(documents, it)).collect());
        Ok(Response::new(api::ListOverlaysResponse { overlays }))
    }

    async fn get_overlay(
        &self,
        request: Request<api::GetOverlayRequest>,
    ) -> Reply<api::OverlayDetail> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let (name, number) = (
            qualified(&request.get_ref().name),
            request.get_ref().version,
        );
        let documents = &self.node.control.shared();
        let head = lookup::head(documents, &name).map_err(status)?;
        let version = lookup::revision(documents, &name, number).map_err(status)?;
        let families = heavy::run(|| adoptions(documents, head, own.as_ref()));
        let shown = documents.overlay(&name, version.number);
        let outdated = shown.as_ref().and_then(manifest::why_outdated);
        Ok(Response::new(api::OverlayDetail {
            overlay: Some(overlay_view(documents, head, &families)),
            manifest: redacted_manifest(documents, &name, version.number),
            generated: shown
                .as_ref()
                .map(|it| manifest::generated_manifest(&head.owner, it))
                .unwrap_or_default(),
            outdated: outdated.is_some(),
            outdated_reason: outdated.unwrap_or_default().to_owned(),
            versions: summaries(documents, &name, with_caveats),
            families,
        }))
    }

    async fn render_overlays(
        &self,
        request: Request<api::RenderOverlaysRequest>,
    ) -> Reply<api::RenderOverlaysResponse> {
        let is_team = self.operator(&request, Act::Read)?.0.teams.is_some();
        let hides_secrets = is_team || Api::hides_secrets(&request);
        let (request, documents) = (request.get_ref(), self.node.control.shared());
        let rendered = heavy::scan(|| {
            render::render(request, &to_render(&documents, hides_secrets)).map_err(|error| {
                let message = error.to_string();
                match error {
                    render::Error::File(_) => Status::invalid_argument(message),
                    render::Error::Overlay(_) => Status::failed_precondition(message),
                    render::Error::Secret(_) => Status::permission_denied(message),
                }
            })
        });
        rendered.await.map(Response::new)
    }

    async fn mask_config(
        &self,
        request: Request<api::MaskConfigRequest>,
    ) -> Reply<api::MaskConfigResponse> {
        self.operator(&request, Act::Read)?;
        self.masked(request.get_ref()).await.map(Response::new)
    }

    async fn delete_overlay(
        &self,
        request: Request<api::DeleteOverlayRequest>,
    ) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.get_ref();
        let (overlay, key) = (
            Kind::Overlay.named(request.name.trim_start_matches(PREFIX)),
            &request.idempotency_key,
        );
        let mut results = deletion::delete(&self.node, &overlay, &request.reason, key, &actor)
            .await
            .map_err(status)?;
        let removal = lookup::head(&self.node.control.read(), &qualified(&request.name))
            .map_or(0, |it| it.latest);
        results.iter_mut().for_each(|it| it.revision = removal);
        Ok(Response::new(api::ApplyResponse { results }))
    }

    async fn skip_families(
        &self,
        request: Request<api::SkipFamiliesRequest>,
    ) -> Reply<api::Rollout> {
        let actor = self.require(&request, Act::MoveRollout)?;
        let parent = ops::overlays::skip(&self.node, request.get_ref(), &actor).await;
        Ok(Response::new(self.rollout_view(&parent.map_err(status)?)))
    }

    async fn list_policies(
        &self,
        request: Request<api::ListPoliciesRequest>,
    ) -> Reply<api::ListPoliciesResponse> {
        self.require(&request, Act::Read)?;
        let documents = self.node.control.read();
        let policies = documents
            .policies
            .values()
            .map(|doc| policy_view(&doc.value))
            .collect();
        Ok(Response::new(api::ListPoliciesResponse { policies }))
    }

    async fn delete_policy(
        &self,
        request: Request<api::DeletePolicyRequest>,
    ) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.get_ref();
        let (policy, key) = (
            Kind::Policy.named(request.name.trim_start_matches("policy/")),
            &request.idempotency_key,
        );
        reply(deletion::delete(&self.node, &policy, &request.reason, key, &actor).await)
    }

    async fn get_compliance(
        &self,
        request: Request<api::GetComplianceRequest>,
    ) -> Reply<api::Compliance> {
        self.require(&request, Act::Read)?;
        let read = heavy::sum(|| self.compliance(request.get_ref()));
        self.reads
            .get(request.get_ref(), read)
            .await
            .map(Response::new)
    }

    async fn explain_incident(
        &self,
        request: Request<api::ExplainIncidentRequest>,
    ) -> Reply<api::Incident> {
        let actor = self.require(&request, Act::MoveRollout)?;
        self.explain(request.get_ref(), &actor)
            .await
            .map(Response::new)
    }

    async fn get_leaks(&self, request: Request<api::GetLeaksRequest>) -> Reply<api::Leaks> {
        self.require(&request, Act::Read)?;
        let leaks = heavy::scan(|| self.leaks(request.get_ref()));
        leaks.await.map(Response::new)
    }
}
