//! Writes a recipe into the manifest of the role that a selector finds, or takes a piece out again. Storing it is an ordinary apply.

mod base;
mod held;
mod pieces;
mod result;
mod targets;

use control::revisions::compose::compose_spec;
use fleet::governance::actor::Act;
use formats::recipe::{self, Piece, Placement, Recipe, RemovalError};
use otelconfig::family::split_owner;
use partition::control::Documents;
use primitives::advice::{Advice, Remedy};
use primitives::wording::plural;
use proto::api;
use tonic::{Code, Status};

use crate::{Actor, Api, details, redaction, usage};
use base::Base;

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
        category: it.category.clone(),
        for_tenants: it.for_tenants,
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
        let mut piece =
            piece(request).map_err(|it| details::advised(Code::InvalidArgument, &it))?;
        let scope = usage::scope(&request.selector, &request.family)?;
        let (target, unreadable) = self
            .node
            .partial(|| targets::find(&self.node, &scope, &mut piece));
        let target = match target {
            // The missing agents may be the cause.
            Err(why) if !unreadable.is_empty() => {
                Err(why.text(" (some partitions are unavailable)"))
            }
            other => other,
        };
        let target = target.map_err(|it| refused(&it))?;
        let mut response = api::RenderRecipeResponse {
            family: target.family,
            role: target.role,
            name: piece.name.clone(),
            agents: target.agents,
            ..Default::default()
        };
        add_warnings(
            &mut response,
            target.held.warning().filter(|_| !piece.edits_role()),
        );
        if target.unassigned > 0 {
            let agents = plural(target.unassigned, "matching agent");
            add_warnings(
                &mut response,
                [format!("{agents} without a family will not get it")],
            );
        }
        add_warnings(&mut response, target.left_out);

        let documents = self.node.control.shared();
        let (before, base) = match &request.manifest {
            Some(sent) => (sent.clone(), None),
            None => {
                let base = Base::of(&documents, caller, &response.family, request.revision)?;
                (base.manifest.clone(), Some(base))
            }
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
        };
        let added = recipe::add(&before, &piece, placement);
        let is_current = added.as_ref().is_ok_and(|it| *it == before);
        let after = if !is_current
            && !request.replace
            && recipe::skips_first_lines(&before, &piece, placement)
        {
            let warning = Advice::new(format!("an earlier release wrote {}: ", piece.name))
                .remedy(Remedy::Replace)
                .text(" to bring it up to date");
            add_warnings(&mut response, [warning]);
            before.clone()
        } else {
            added.map_err(|it| refused(&it))?
        };

        if request.for_sample {
            response.config = composed(&documents, caller, &after, &response)?;
        }
        response.changed = after != before;
        response.manifest = Some(after);
        match base.filter(|_| !request.for_sample) {
            Some(base) => base.complete(response),
            None => Ok(response),
        }
    }

    pub(crate) fn write_removal(
        &self,
        request: &api::RenderRemovalRequest,
        caller: &Actor,
    ) -> Result<api::RenderRecipeResponse, Status> {
        let documents = self.node.control.shared();
        let (family, _) = split_owner(&request.family);
        let base = Base::of(&documents, caller, family, request.revision)?;

        let mut response = api::RenderRecipeResponse {
            family: family.to_owned(),
            name: request.name.clone(),
            manifest: Some(base.manifest.clone()),
            ..Default::default()
        };
        match recipe::remove(&base.manifest, &request.family, &request.name) {
            Ok(removal) => {
                response.changed = true;
                response.manifest = Some(removal.manifest);
                (response.role, response.name) = (removal.role, removal.name);
                add_warnings(&mut response, removal.warnings);
            }
            Err(RemovalError::NotFound(_)) if base.had_piece(&request.family, &request.name) => {}
            Err(RemovalError::NotFound(why)) => return Err(Status::not_found(why)),
            Err(RemovalError::Refused(why)) => return Err(refused(&why)),
        }
        base.complete(response)
    }
}

fn refused(advice: &Advice) -> Status {
    details::advised(Code::FailedPrecondition, advice)
}

/// The response has each warning twice: as the released text, and with its remedies.
fn add_warnings(
    response: &mut api::RenderRecipeResponse,
    warnings: impl IntoIterator<Item = impl Into<Advice>>,
) {
    for warning in warnings {
        let warning: Advice = warning.into();
        response.warnings.push(warning.to_string());
        response.advice.push((&warning).into());
    }
}

/// The files of the response's role with the family's overlays, for the first row of its variables.
fn composed(
    documents: &Documents,
    caller: &Actor,
    manifest: &api::Manifest,
    response: &api::RenderRecipeResponse,
) -> Result<Vec<api::ConfigFile>, Status> {
    let invalid = |error: &dyn std::fmt::Display| Status::failed_precondition(error.to_string());
    let spec = recipe::family_in(manifest, &response.family).map_err(|it| invalid(&it))?;
    let (spec, _) = compose_spec(documents, &spec).map_err(|it| invalid(&it))?;
    let role = recipe::roles_of(&spec, &response.role).map_err(|it| invalid(&it))?[0];
    let config = state::control::variables::render(&role.config, spec.variables.as_ref(), "");

    let reads_overlays = caller.grants.fleet_role(Act::ReadSecrets).is_some();
    let mut files = Vec::new();
    for (name, file) in config.map_err(|it| invalid(&it))? {
        let mut file = api::ConfigFile {
            name,
            body: file.body,
            content_type: file.content_type,
            ..Default::default()
        };
        if !reads_overlays && otelconfig::add::overlay::is_file(&file.name) {
            redaction::hide_in_file(&mut file);
        }
        files.push(file);
    }
    Ok(files)
}

fn piece(request: &api::RenderRecipeRequest) -> Result<Piece, Advice> {
    if request.selector.trim().is_empty() && request.family.is_empty() {
        return Err(Advice::new("no agents are selected: ")
            .remedy(Remedy::Selector)
            .text(" or a family"));
    }

    match (request.recipe.as_str(), request.recipe_yaml.as_str()) {
        (id, "") => Recipe::named(id)?.fill(&request.name, &request.answers),
        ("", yaml) => Recipe::parse(yaml)?.fill(&request.name, &request.answers),
        _ => Err(Advice::new(
            "the request has both `recipe` and `recipe_yaml`: use one",
        )),
    }
}
