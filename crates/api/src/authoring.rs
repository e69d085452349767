//! Handlers that help to write and review a change. None of them stores anything.

mod upstream;

use std::collections::BTreeMap;
use std::time::Instant;

use control::ops::Caller;
use control::ops::rehearsal::{self, Rehearsal, Rehearsed};
use control::survey::vocabulary::{self, Component};
use fleet::governance::actor::Act;
use manifest::text_diff;
use otelconfig::read::redact::redact_text;
use primitives::selector::Selector;
use proto::api;
use proto::api::authoring_service_server::AuthoringService;
use tonic::{Code, Request, Response, Status};

use crate::families::{DIFF_TIME, problems, revision_diff};
use crate::operations::status;
use crate::{Api, Reply, heavy, long_errors, recipes, redaction, selector};

/// Of one type of component.
const SETTINGS_MAX: usize = 200;

#[tonic::async_trait]
impl AuthoringService for Api {
    /// The response is redacted for every role, because it is meant for a pull request.
    async fn diff_manifests(
        &self,
        request: Request<api::DiffManifestsRequest>,
    ) -> Reply<api::DiffManifestsResponse> {
        let operator = self.operator(&request, Act::Read)?;
        let request = request.into_inner();
        let sent = request.manifests.clone();
        let permit = heavy::REVIEWS.acquire(&operator.0).await;
        let lint = |families| self.check(families, operator.role(), &permit);
        let rehearsed = rehearsal::diff(&self.node, request, &operator, lint).await;
        let response = match rehearsed.map_err(status) {
            Ok(rehearsal) => heavy::run(|| diffs(rehearsal))?,
            Err(error) if is_about_manifests(&error) => heavy::run(|| refused(&error, &sent)),
            Err(error) => return Err(error),
        };
        Ok(Response::new(response))
    }

    async fn list_completions(
        &self,
        request: Request<api::ListCompletionsRequest>,
    ) -> Reply<api::ListCompletionsResponse> {
        let teams = self.operator(&request, Act::Read)?.0.teams;
        let parse = |text: &str| Ok::<_, Status>(selector(text)?.unwrap_or_else(vocabulary::all));
        let matching = parse(&request.get_ref().selector)?;
        let term = teams.map(|it| fleet::governance::grants::team_term(it.iter().map(|it| &**it)));
        let readable = parse(&term.unwrap_or_default())?;
        let response = heavy::scan(|| self.completions(&matching, &readable));
        Ok(Response::new(response.await))
    }

    async fn parse_values(
        &self,
        request: Request<api::ParseValuesRequest>,
    ) -> Reply<api::ParseValuesResponse> {
        let operator = self.operator(&request, Act::Edit)?;
        let _permit = heavy::APPLIES.acquire(&operator.0).await;
        let read = heavy::run(|| manifest::variables::read_upload(request.into_inner()));
        read.map(Response::new).map_err(Status::invalid_argument)
    }

    async fn list_recipes(
        &self,
        request: Request<api::ListRecipesRequest>,
    ) -> Reply<api::ListRecipesResponse> {
        self.require(&request, Act::Read)?;
        Ok(Response::new(recipes::list()))
    }

    async fn render_recipe(
        &self,
        request: Request<api::RenderRecipeRequest>,
    ) -> Reply<api::RenderRecipeResponse> {
        let operator = self.operator(&request, Act::Edit)?;
        let _permit = heavy::APPLIES.acquire(&operator.0).await;
        heavy::run(|| self.write_recipe(request.get_ref(), &operator.0)).map(Response::new)
    }

    async fn list_pieces(
        &self,
        request: Request<api::ListPiecesRequest>,
    ) -> Reply<api::ListPiecesResponse> {
        self.scan_fleet(&request, Api::pieces).await
    }

    async fn render_removal(
        &self,
        request: Request<api::RenderRemovalRequest>,
    ) -> Reply<api::RenderRecipeResponse> {
        let operator = self.operator(&request, Act::Edit)?;
        let _permit = heavy::APPLIES.acquire(&operator.0).await;
        heavy::run(|| self.write_removal(request.get_ref(), &operator.0)).map(Response::new)
    }

    async fn get_rollout_result(
        &self,
        request: Request<api::GetRolloutResultRequest>,
    ) -> Reply<api::GetRolloutResultResponse> {
        self.scan_fleet(&request, Api::rollout_result).await
    }

    async fn review_content(
        &self,
        request: Request<api::ReviewContentRequest>,
    ) -> Reply<api::ReviewContentResponse> {
        let operator = self.operator(&request, Act::Read)?;
        self.review(request.into_inner(), &operator)
            .await
            .map(Response::new)
    }

    async fn run_sample(
        &self,
        request: Request<api::RunSampleRequest>,
    ) -> Reply<api::RunSampleResponse> {
        let operator = self.operator(&request, Act::Edit)?;
        let request = request.into_inner();
        if let Some(sent) = &request.manifest {
            // `sample` reports a manifest that does not parse.
            let parsed = heavy::run(|| manifest::parse(&sent.path, &sent.yaml, &sent.files));
            let checked =
                operator.check_apply(&self.node.control.read(), "", &parsed.unwrap_or_default());
            checked.map_err(status)?;
        }
        self.sample(request).await.map(Response::new)
    }
}

impl Api {
    /// Types of the `matching` agents, with upstream's settings and those that all `readable` agents use.
    fn completions(
        &self,
        matching: &Selector,
        readable: &Selector,
    ) -> api::ListCompletionsResponse {
        let builds = vocabulary::builds(&self.node, matching, None);
        let settings = vocabulary::settings(&self.node, readable);
        // Where no build is known, the types that are in use are the best guess.
        let types: BTreeMap<Component, u64> = match builds.reporting {
            0 => settings.components().map(|it| (it.clone(), 0)).collect(),
            _ => builds.types,
        };
        let completion = |((kind, name), agents): (Component, u64)| {
            let mut known = settings.paths(kind, &name);
            known.extend(upstream::settings(kind, &name));

            let mut paths = Vec::from_iter(known);
            paths.sort_by_key(|path| path.matches('.').count());
            paths.truncate(SETTINGS_MAX);
            paths.sort_unstable();
            api::ComponentCompletion {
                kind: kind.to_string(),
                r#type: name,
                agents,
                settings: paths.into_iter().map(str::to_owned).collect(),
            }
        };
        api::ListCompletionsResponse {
            components: types.into_iter().map(completion).collect(),
            agents: builds.reporting,
        }
    }
}

fn is_about_manifests(error: &Status) -> bool {
    use Code::{FailedPrecondition, InvalidArgument, ResourceExhausted};
    matches!(
        error.code(),
        InvalidArgument | FailedPrecondition | ResourceExhausted
    )
}

/// Without the patch of a refused edit, which quotes the stored object.
fn refused(error: &Status, sent: &[api::Manifest]) -> api::DiffManifestsResponse {
    let mut errors = long_errors::in_full(error.message()).errors;
    let mut problems = problems(sent);
    let messages = problems.iter_mut().map(|it| &mut it.message);
    errors.iter_mut().chain(messages).for_each(hide);
    api::DiffManifestsResponse {
        objects: vec![],
        errors,
        problems,
    }
}

fn diffs(mut rehearsal: Rehearsal) -> Result<api::DiffManifestsResponse, Status> {
    let objects = std::mem::take(&mut rehearsal.objects).into_iter();
    let objects = objects.map(|object| object_diff(&rehearsal, object));
    Ok(api::DiffManifestsResponse {
        objects: objects.collect::<Result<_, _>>()?,
        ..api::DiffManifestsResponse::default()
    })
}

fn object_diff(rehearsal: &Rehearsal, object: Rehearsed) -> Result<api::ObjectDiff, Status> {
    let Rehearsed {
        outcome: mut result,
        mut preview,
        mut refusals,
        start_errors,
    } = object;
    let mut start_errors = Vec::from_iter(start_errors.into_iter().map(start_error));
    let (is_family, change) = (result.kind == "Family", result.change.as_str());
    let has_revision = preview.is_some() || matches!(change, "created" | "new revision");
    let revisions = (is_family && has_revision).then(|| {
        let request = api::DiffRevisionsRequest {
            family: result.name.clone(),
            from: 0,
            to: result.revision,
        };
        revision_diff(
            &rehearsal.documents,
            &request,
            crate::redaction::Hidden::All,
        )
    });
    // A family that changes without a new revision has a new owner.
    let text = match change == "changed" || !is_family && change != "unchanged" {
        true => manifest_diff(rehearsal.manifests(&result)),
        false => String::new(),
    };
    // A message can quote a config.
    let findings = preview.iter_mut().flat_map(|it| &mut it.findings);
    let messages = findings.chain(&mut result.findings);
    let messages = messages.map(|it| &mut it.message);
    let messages = messages.chain(&mut refusals);
    let messages = messages.chain(start_errors.iter_mut().map(|it| &mut it.message));
    let mask =
        partition::control::masks::of_family(&rehearsal.documents, &result.name, result.revision);
    for message in messages.chain([&mut result.not_started]) {
        hide(message);
        mask.hide_in_text(message);
    }
    Ok(api::ObjectDiff {
        result: Some(result),
        text,
        revisions: revisions.transpose().map_err(status)?,
        preview,
        refusals,
        start_errors,
    })
}

fn manifest_diff(manifests: [Option<manifest::Manifest>; 2]) -> String {
    let text = |mut manifest| {
        redaction::hide_in_manifest(&mut manifest);
        manifest::inline(&manifest)
    };
    let [old, new] = manifests.map(|it| it.map(text).unwrap_or_default());
    text_diff::unified(&old, &new, Instant::now() + DIFF_TIME)
}

fn hide(text: &mut String) {
    *text = redact_text(text);
}

fn start_error(error: control::ops::Error) -> api::StartError {
    let advice = error.advice().as_ref().map(api::Advice::from);
    let status = status(error);
    api::StartError {
        code: status.code().into(),
        message: status.message().to_owned(),
        advice,
    }
}
