//! The list of recipes, their questions, and the result of what a rollout added.

use proto::api;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::clean;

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

pub fn result(response: &api::GetRolloutResultResponse, _: &Style) -> String {
    response
        .additions
        .iter()
        .map(|it| clean(&it.summary) + "\n")
        .collect()
}
