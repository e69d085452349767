//! The list of recipes, their questions, a family's pieces, and the result of what a rollout added.

use primitives::wording::rate;
use proto::api;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, or_dash};

pub fn list(response: &api::ListRecipesResponse, _: &Style) -> String {
    let rows = response
        .recipes
        .iter()
        .map(|it| vec![clean(&it.id), clean(&it.description)]);
    table(&["RECIPE", "DESCRIPTION"], rows)
}

pub fn questions(recipe: &api::Recipe, _: &Style) -> String {
    if recipe.questions.is_empty() {
        return clean(&recipe.description);
    }
    let row = |it: &api::RecipeQuestion| {
        let default = if it.required {
            "(required)"
        } else {
            it.default_answer.as_str()
        };
        let mut meaning = vec![it.label.clone(), it.help.clone(), it.choices.join(" | ")];
        meaning.retain(|part| !part.is_empty());
        vec![clean(&it.key), clean(default), clean(&meaning.join(". "))]
    };
    let questions = table(
        &["KEY", "DEFAULT", "MEANING"],
        recipe.questions.iter().map(row),
    );
    format!("{}\n\n{questions}", clean(&recipe.description))
}

pub fn pieces(response: &api::ListPiecesResponse, _: &Style) -> String {
    let row = |it: &api::Piece| {
        let kind = match it.kind() {
            api::PieceKind::Source => "source",
            api::PieceKind::Filter => "filter",
            api::PieceKind::Backend => "backend",
            api::PieceKind::Unspecified => "add-on",
        };
        let rate = it.records_per_second.map(rate).unwrap_or_default();
        [
            &it.name,
            kind,
            &it.role,
            &it.selector,
            &it.follows.join(", "),
            &rate,
        ]
        .map(or_dash)
        .to_vec()
    };
    table(
        &["NAME", "KIND", "ROLE", "SELECTOR", "FOLLOWS", "RECORDS/S"],
        response.pieces.iter().map(row),
    )
}

pub fn result(response: &api::GetRolloutResultResponse, _: &Style) -> String {
    response
        .additions
        .iter()
        .map(|it| clean(&it.summary) + "\n")
        .collect()
}
