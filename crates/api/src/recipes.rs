//! Writes a recipe into the manifest of the role that a selector finds. Storing it is an ordinary apply.

mod held;
mod result;
mod targets;

use control::ops::lookup;
use formats::recipe::{self, Piece, Placement, Recipe};
use partition::control::Documents;
use primitives::wording::plural;
use proto::api;
use proto::api::get_manifest_request::Object;
use state::control::role_metrics_interval_ms;
use tonic::Status;

use crate::operations::status;
use crate::{Actor, Api, families, teams, usage};

pub(crate) fn list() -> api::ListRecipesResponse {
    let question = |it: &recipe::Question| api::RecipeQuestion {
        key: it.key.clone(),
        label: it.label.clone(),
        help: it.help.clone(),
        default_answer: it.default.clone().unwrap_or_default(),
        required: it.default.is_none(),
        choices: it.choices.clone(),
    };
    let recipes = recipe::built_in().iter().map(|it| api::Recipe {
        id: it.id.clone(),
        title: it.title.clone(),
        description: it.description.clone(),
        name: it.name.clone(),
        questions: it.questions.iter().map(question).collect(),
        edits_role: it.insert.is_some(),
    });
    api::ListRecipesResponse {
        recipes: recipes.collect(),
    }
}

impl Api {
    pub(crate) fn write_recipe(
        &self,
        request: &api::RenderRecipeRequest,
        caller: &Actor,
    ) -> Result<api::RenderRecipeResponse, Status> {
        let mut piece = piece(request).map_err(Status::invalid_argument)?;
        let scope = usage::scope(&request.selector, &request.family)?;
        let (target, unreadable) = self
            .node
            .partial(|| targets::find(&self.node, &scope, &mut piece));
        let target = match target {
            // The missing agents may be the cause.
            Err(why) if !unreadable.is_empty() => {
                Err(format!("{why} (some partitions are unavailable)"))
            }
            other => other,
        };
        let target = target.map_err(Status::failed_precondition)?;
        let mut response = api::RenderRecipeResponse {
            family: target.family,
            role: target.role,
            name: piece.name.clone(),
            agents: target.agents,
            warnings: Vec::from_iter(target.held.warning().filter(|_| !piece.edits_role())),
            ..Default::default()
        };
        if target.unassigned > 0 {
            let agents = plural(target.unassigned, "matching agent");
            response
                .warnings
                .push(format!("{agents} without a family will not get it"));
        }
        let documents = self.node.control.read().clone();
        let before = match &request.manifest {
            Some(sent) => sent.clone(),
            None => running(&documents, caller, &mut response)?,
        };
        let selector = scope
            .selector
            .map_or_else(|| "*".to_owned(), |it| it.to_string());
        let placement = Placement {
            family: &response.family,
            role: &response.role,
            selector: &selector,
            backend: &request.backend,
            replace: request.replace,
            measured_by_overlay: &measured_by_overlay(&documents, &response.family),
        };
        let after = recipe::add(&before, &piece, placement).map_err(Status::failed_precondition)?;
        response.changed = after != before;
        response.manifest = Some(after);
        refuse_open_rollout(response)
    }
}

fn piece(request: &api::RenderRecipeRequest) -> Result<Piece, String> {
    let recipe = match (request.recipe.as_str(), request.recipe_yaml.as_str()) {
        (id, "") => Recipe::named(id)?,
        ("", yaml) => Recipe::parse(yaml)?,
        _ => return Err("the request has both `recipe` and `recipe_yaml`: use one".to_owned()),
    };
    if request.selector.trim().is_empty() && request.family.is_empty() {
        return Err("no agents are selected: pass a selector or a family".to_owned());
    }
    recipe.fill(&request.name, &request.answers)
}

/// The roles that send their own metrics in the stable revision, although it has no `telemetry`.
fn measured_by_overlay(documents: &Documents, family: &str) -> Vec<String> {
    let Some(stable) = documents.stable_revision(family) else {
        return vec![];
    };
    if stable
        .settings
        .as_ref()
        .is_some_and(|it| it.telemetry.is_some())
    {
        return vec![];
    }

    let roles = stable.roles.iter().map(|it| it.name.clone());
    roles
        .filter(|it| role_metrics_interval_ms(stable, it).is_some())
        .collect()
}

/// The manifest that the agents run or are getting. The latest one may be undone, or someone's unfinished work.
fn running(
    documents: &Documents,
    caller: &Actor,
    response: &mut api::RenderRecipeResponse,
) -> Result<api::Manifest, Status> {
    let name = response.family.clone();
    let family = lookup::family(documents, &name).map_err(status)?;
    let open = lookup::open_rollouts(documents, &name).next();
    let revision = open.map_or(family.stable, |it| it.to);
    // The manifest is not redacted, because it is meant to be applied.
    if !teams::reads_secrets_of(documents, caller, &name, revision) {
        return Err(Status::permission_denied(format!(
            "these agents run the family {name}, which your role may not edit: ask its owner"
        )));
    }
    if !family.source.is_empty() {
        return Err(Status::failed_precondition(format!(
            "the source {} owns the family {name}: run `muster add -f FILE` in its repository",
            family.source
        )));
    }
    if revision == 0 {
        return Err(Status::failed_precondition(format!(
            "the family {name} has no stable revision: roll one out first"
        )));
    }
    if revision != family.latest {
        response.warnings.push(format!(
            "this builds on r{revision}, which the agents run, and not on r{}",
            family.latest
        ));
    }
    response.latest_revision = family.latest;
    response.rollout = open.map(|it| it.id.clone()).unwrap_or_default();
    stored(documents, &name, revision)
}

/// A retried job finds its own rollout open, and changes nothing.
fn refuse_open_rollout(
    response: api::RenderRecipeResponse,
) -> Result<api::RenderRecipeResponse, Status> {
    match response.changed && !response.rollout.is_empty() {
        true => Err(Status::failed_precondition(format!(
            "the family {} has the open rollout {}: wait for it, or undo it",
            response.family, response.rollout
        ))),
        false => Ok(response),
    }
}

fn stored(documents: &Documents, family: &str, revision: u64) -> Result<api::Manifest, Status> {
    let request = api::GetManifestRequest {
        object: Some(Object::Family(family.to_owned())),
        revision,
    };
    Ok(api::Manifest {
        path: format!("{family}.yaml"),
        yaml: families::export(documents, &request, false)?.yaml,
        ..Default::default()
    })
}
