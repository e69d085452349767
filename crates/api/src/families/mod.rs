//! Handlers for manifests, revisions, plans, sources and previews.

mod collectors;
mod diff;
mod lint;
mod list;
mod manifests;
mod show;

#[cfg(test)]
mod tests;

use control::documents::lookup;
use control::ops::{self, Caller, Kind, Outcome, deletion, rehearsal, sources, validation};
use control::preview;
use fleet::governance::actor::Act;
use partition::control::BUDGET_KEY;
use proto::api;
use proto::api::agent_service_server::AgentService;
use proto::api::family_service_server::FamilyService;
use tonic::{Code, Request, Response, Status};

use crate::operations::{Operator, status};
use crate::{Api, Reply, heavy, long_errors, redaction};
pub(super) use diff::{DIFF_TIME, revision_diff};
pub(super) use manifests::problems;
pub(super) use show::{approval, summaries, summary, with_caveats};

pub(super) fn reply(results: ops::Result<Vec<Outcome>>) -> Reply<api::ApplyResponse> {
    let results = results.map_err(status)?;
    Ok(Response::new(api::ApplyResponse { results }))
}

/// Clients repeat such a call, which then stores nothing new and starts the remaining rollouts.
fn interrupted(cause: ops::Error) -> Status {
    tracing::debug!(
        error = partition::chain(&cause),
        "an activation was interrupted"
    );
    Status::unavailable(
        "everything was stored, but the cluster's leader changed before every rollout had started: apply again",
    )
}

impl Api {
    fn applier(&self, request: &Request<api::ApplyRequest>) -> Result<Operator, Status> {
        let operator = self.operator(request, Act::Edit)?;
        if request.get_ref().activate {
            self.require(request, Act::MoveRollout)?;
        }
        Ok(operator)
    }

    /// Starts no rollout.
    pub(crate) async fn store_manifests(
        &self,
        request: &api::ApplyRequest,
        operator: &Operator,
    ) -> ops::Result<Vec<Outcome>> {
        let permit = heavy::APPLIES.acquire(&operator.0).await;
        let lint = |families| self.check(families, operator.role(), &permit);
        ops::apply(&self.node, request, operator, lint).await
    }
}

#[tonic::async_trait]
impl FamilyService for Api {
    async fn apply(&self, request: Request<api::ApplyRequest>) -> Reply<api::ApplyResponse> {
        let operator = self.applier(&request)?;
        let request = request.get_ref();
        if request.dry_run && request.activate {
            let permit = heavy::APPLIES.acquire(&operator.0).await;
            let lint = |families| self.check(families, operator.role(), &permit);
            return reply(rehearsal::dry_run(&self.node, request, &operator, lint).await);
        }
        let mut results = self
            .store_manifests(request, &operator)
            .await
            .map_err(status)?;
        if request.activate {
            let started = ops::activate(&self.node, request, &operator, &mut results);
            started.await.map_err(interrupted)?;
        }
        reply(Ok(results))
    }

    async fn explain_apply(
        &self,
        request: Request<api::ApplyRequest>,
    ) -> Reply<api::ExplainApplyResponse> {
        let operator = self.applier(&request)?;
        let request = api::ApplyRequest {
            dry_run: true,
            idempotency_key: String::new(),
            ..request.into_inner()
        };
        let Err(error) = self.store_manifests(&request, &operator).await else {
            return Ok(Response::new(api::ExplainApplyResponse::default()));
        };
        let (findings, error) = (long_errors::findings(&error), status(error));
        if !matches!(
            error.code(),
            Code::InvalidArgument | Code::FailedPrecondition
        ) {
            return Err(error);
        }
        Ok(Response::new(heavy::run(|| api::ExplainApplyResponse {
            findings,
            problems: problems(&request.manifests),
            ..long_errors::in_full(error.message())
        })))
    }

    async fn validate_revision(
        &self,
        request: Request<api::ValidateRevisionRequest>,
    ) -> Reply<api::RevisionSummary> {
        let actor = self.require(&request, Act::Edit)?;
        let permit = heavy::APPLIES.acquire(&self.caller(&request)?).await;
        let lint = |families| self.lint(families, &permit);
        let checked = validation::revalidate(&self.node, request.get_ref(), &actor, lint).await;
        Ok(Response::new(summary(&checked.map_err(status)?)))
    }

    async fn list_families(
        &self,
        request: Request<api::ListFamiliesRequest>,
    ) -> Reply<api::ListFamiliesResponse> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let page = heavy::scan(|| self.family_page(request.get_ref(), own.as_ref()));
        page.await.map(Response::new)
    }

    async fn get_manifest(
        &self,
        request: Request<api::GetManifestRequest>,
    ) -> Reply<api::GetManifestResponse> {
        let operator = self.operator(&request, Act::Read)?;
        let documents = self.node.control.shared();
        let hides_secrets = Api::hides_secrets(&request);
        heavy::run(|| {
            manifests::export(
                &documents,
                request.get_ref(),
                &operator.0.name,
                hides_secrets,
            )
        })
        .map(Response::new)
    }

    async fn import_family(
        &self,
        request: Request<api::ImportFamilyRequest>,
    ) -> Reply<api::ImportFamilyResponse> {
        let (metadata, extensions, request) = request.into_parts();
        let (uid, why) = (request.agent.clone(), String::new());
        // As the caller, so that the manifest has nothing that GetAgent would hide from them.
        let get = |it| Request::from_parts(metadata.clone(), extensions.clone(), it);
        let (mut agents, mut listed) = (Vec::new(), api::ListAgentsResponse::default());
        if !uid.is_empty() || request.files.is_empty() {
            agents.push(
                self.get_agent(get(api::GetAgentRequest {
                    uid,
                    why,
                    only_agent: false,
                }))
                .await?
                .into_inner(),
            );
        }
        if !request.selector.trim().is_empty() {
            let list = formats::import::candidates(&request.selector);
            let list = Request::from_parts(metadata.clone(), extensions.clone(), list);
            listed = self.list_agents(list).await?.into_inner();
        }
        for other in formats::import::others(agents.first(), &request.files, &listed.agents) {
            agents.push(self.get_agent(get(other)).await?.into_inner());
        }
        let documents = self.node.control.shared();
        heavy::scan(|| manifests::import(&documents, &request, &agents, listed.total))
            .await
            .map(Response::new)
    }

    async fn get_family(
        &self,
        request: Request<api::GetFamilyRequest>,
    ) -> Reply<api::FamilyDetail> {
        self.require(&request, Act::Read)?;
        let (name, number) = (&request.get_ref().name, request.get_ref().revision);
        let documents = self.node.control.shared();
        lookup::family(&documents, name).map_err(status)?;
        let revision = lookup::revision(&documents, name, number).map_err(status)?;
        let mut detail = heavy::scan(|| self.family_detail(&documents, revision)).await;
        if Api::hides_secrets(&request) {
            let (name, number) = (name.clone(), revision.number);
            let hide = move |detail: &mut _| {
                redaction::hide_in_family(
                    detail,
                    &partition::control::masks::of_family(&documents, &name, number),
                );
            };
            detail = redaction::redacted(detail, hide).await?;
        } else if Api::hidden(&request) == redaction::Hidden::Overlays {
            detail = redaction::redacted(detail, redaction::hide_overlays_in_family).await?;
        }
        Ok(Response::new(detail))
    }

    async fn diff_revisions(
        &self,
        request: Request<api::DiffRevisionsRequest>,
    ) -> Reply<api::DiffRevisionsResponse> {
        self.require(&request, Act::Read)?;
        let _permit = heavy::DIFFS.acquire(&self.caller(&request)?).await;
        // A snapshot, so that the control group is not locked while the diff runs.
        let documents = self.node.control.shared();
        let hidden = Api::hidden(&request);
        let diff = heavy::run(|| revision_diff(&documents, request.get_ref(), hidden));
        diff.map(Response::new).map_err(status)
    }

    async fn preview(&self, request: Request<api::PreviewRequest>) -> Reply<api::PreviewResponse> {
        self.require(&request, Act::Read)?;
        let preview = ops::preview(&self.node, request.into_inner()).await;
        preview.map(Response::new).map_err(status)
    }

    async fn get_preview(
        &self,
        request: Request<api::GetPreviewRequest>,
    ) -> Reply<api::PreviewResponse> {
        self.require(&request, Act::Read)?;
        let id = &request.get_ref().id;
        let shown = preview::shown(&self.node.control.read(), id);
        shown.map(Response::new).ok_or_else(|| {
            Status::not_found(format!(
                "there is no preview `{id}`: previews are kept for 24 hours, or until their rollout ends; make a new one with `muster preview`"
            ))
        })
    }

    async fn list_plans(
        &self,
        request: Request<api::ListPlansRequest>,
    ) -> Reply<api::ListPlansResponse> {
        self.require(&request, Act::Read)?;
        let plans = show::plans(&self.node.control.read());
        Ok(Response::new(api::ListPlansResponse { plans }))
    }

    async fn delete_plan(
        &self,
        request: Request<api::DeletePlanRequest>,
    ) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.get_ref();
        let (plan, key) = (Kind::Plan.named(&request.name), &request.idempotency_key);
        reply(deletion::delete(&self.node, &plan, &request.reason, key, &actor).await)
    }

    async fn get_budget(&self, request: Request<api::GetBudgetRequest>) -> Reply<api::Budget> {
        self.require(&request, Act::Read)?;
        let loads = self.node.waiting.quotas().loads.clone();
        let budget = show::budget(&self.node.control.read(), loads);
        Ok(Response::new(budget))
    }

    async fn delete_budget(
        &self,
        request: Request<api::DeleteBudgetRequest>,
    ) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.get_ref();
        let (budget, key) = (Kind::Budget.named(BUDGET_KEY), &request.idempotency_key);
        reply(deletion::delete(&self.node, &budget, &request.reason, key, &actor).await)
    }

    async fn list_sources(
        &self,
        request: Request<api::ListSourcesRequest>,
    ) -> Reply<api::ListSourcesResponse> {
        self.require(&request, Act::Read)?;
        let documents = self.node.control.shared();
        let sources = documents.sources.values();
        let sources = heavy::run(|| {
            sources
                .map(|it| show::source(&documents, &it.value))
                .collect()
        });
        Ok(Response::new(api::ListSourcesResponse { sources }))
    }

    async fn set_source(&self, request: Request<api::SetSourceRequest>) -> Reply<api::Source> {
        let actor = self.require(&request, Act::ManageTokens)?;
        let source = sources::set(&self.node, request.get_ref(), &actor).await;
        let view = show::source(&self.node.control.read(), &source.map_err(status)?);
        Ok(Response::new(view))
    }

    async fn delete_source(
        &self,
        request: Request<api::DeleteSourceRequest>,
    ) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::ManageTokens)?;
        reply(sources::delete(&self.node, request.get_ref(), &actor).await)
    }

    async fn adopt(&self, request: Request<api::AdoptRequest>) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::Edit)?;
        reply(sources::adopt(&self.node, request.get_ref(), &actor).await)
    }

    async fn delete_family(
        &self,
        request: Request<api::DeleteFamilyRequest>,
    ) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.get_ref();
        let (family, key) = (Kind::Family.named(&request.name), &request.idempotency_key);
        reply(deletion::delete(&self.node, &family, &request.reason, key, &actor).await)
    }

    async fn deactivate_family(
        &self,
        request: Request<api::DeactivateFamilyRequest>,
    ) -> Reply<api::ApplyResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.get_ref();
        let (name, key) = (&request.name, &request.idempotency_key);
        reply(deletion::deactivate(&self.node, name, &request.reason, key, &actor).await)
    }
}
