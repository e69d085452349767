//! Recipes: templates with a few questions, which write ordinary collector YAML into a family's manifest.
//!
//! Answers are put into the parsed template, never into its text, so they cannot change its structure.

mod edit;
pub(crate) mod family_file;
mod insert;
mod inventory;
mod may_drop;
mod question;
mod remove;
mod route;
mod template;
pub mod tenant;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use itertools::Itertools;
use otelconfig::judge::drops::SIGNALS;
use otelconfig::read::model::{Config, Kind, is_same_type, type_of};
use otelconfig::value::{Path, Value};
use primitives::advice::{Advice, Remedy};

pub use edit::{Placement, add, skips_first_lines};
pub use family_file::family_in;
pub use inventory::{Listed, additions, inventory};
pub use question::Question;
pub use remove::{Removal, RemovalError, has_piece, remove, roles_of};
use template::{Answer, Answers};

use crate::yaml_file::write::to_json;

const BUILT_IN: &[&str] = include!(concat!(env!("OUT_DIR"), "/recipes.rs"));

const TEXT_BYTES_MAX: usize = 64 << 10;
const QUESTIONS_MAX: usize = 16;
const COMPONENTS_MAX: usize = 32;

/// The placeholder for the name of what is added.
const NAME: &str = "name";

#[derive(Clone, Debug, serde::Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Recipe {
    pub id: String,
    pub title: String,
    #[serde(default)]
    pub description: String,
    /// The default name of what it adds.
    pub name: String,
    #[serde(default)]
    pub questions: Vec<Question>,
    /// Keys of questions of which exactly one needs an answer.
    #[serde(default)]
    one_of: Vec<String>,
    /// Groups the recipes in lists.
    #[serde(default)]
    pub category: String,
    /// It can be a step of a tenant. Only a built-in recipe is believed.
    #[serde(default)]
    pub for_tenants: bool,
    /// Types of processors that are left out where a collector lacks them.
    #[serde(default)]
    optional: Vec<String>,
    /// The signal whose existing pipelines get its processors and exporters, or `all`. Without it, it is an add-on.
    pub insert: Option<String>,
    may_drop: Option<String>,
    config: String,
}

/// A recipe with its answers.
#[derive(Debug)]
pub struct Piece {
    pub name: String,
    config: Value,
    /// Those whose pipelines it changes. Empty for an add-on.
    signals: Vec<&'static str>,
    may_drop: Option<String>,
    optional: Vec<String>,
}

/// Ordered by ID.
pub fn built_in() -> &'static [Recipe] {
    static ALL: LazyLock<Vec<Recipe>> = LazyLock::new(|| {
        let parse = |text: &&str| Recipe::parse(text).expect("a test reads each built-in recipe");
        let mut all = Vec::from_iter(BUILT_IN.iter().map(parse));
        all.sort_by(|a, b| a.id.cmp(&b.id));
        all
    });
    &ALL
}

impl Recipe {
    pub fn named(id: &str) -> Result<Recipe, String> {
        let found = built_in().iter().find(|it| it.id == id);
        found.cloned().ok_or_else(|| {
            let ids = built_in().iter().map(|it| &it.id).join(", ");
            format!("there is no recipe `{id}`: use one of {ids}")
        })
    }

    pub fn parse(text: &str) -> Result<Recipe, String> {
        Self::read(text).map_err(|why| format!("the recipe is not valid: {why}"))
    }

    fn read(text: &str) -> Result<Recipe, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("it is larger than {} KiB", TEXT_BYTES_MAX >> 10));
        }
        let recipe: Recipe =
            serde_json::from_value(to_json(&parse_map(text)?)).map_err(|it| it.to_string())?;
        if recipe.questions.len() > QUESTIONS_MAX {
            return Err(format!("it has more than {QUESTIONS_MAX} questions"));
        }
        let mut keys = BTreeSet::from([NAME]);
        if let Some(twice) = recipe
            .questions
            .iter()
            .find(|it| !keys.insert(it.key.as_str()))
        {
            return Err(format!("the key `{}` is already in use", twice.key));
        }
        if recipe.may_drop.is_some() && recipe.insert.is_none() {
            return Err("`mayDrop` needs `insert`".to_owned());
        }
        Ok(recipe)
    }

    /// An empty `name` stands for the recipe's own.
    pub fn fill(&self, name: &str, given: &BTreeMap<String, String>) -> Result<Piece, Advice> {
        let name = if name.is_empty() {
            self.name.as_str()
        } else {
            name
        };
        otelconfig::family::check_name("add-on", name).map_err(|it| it.to_string())?;
        let mut answers = self.answers(name, given)?;
        let mut fill =
            |text: &Option<String>| text.as_deref().map(|it| answers.fill_text(it)).transpose();
        let (insert, may_drop) = (fill(&self.insert)?, fill(&self.may_drop)?);
        let is_named = |signal: &&str| {
            insert
                .as_deref()
                .is_some_and(|it| it == "all" || it == *signal)
        };
        let template = parse_map(&self.config)
            .map_err(|why| format!("the recipe's config is not valid: {why}"))?;
        let piece = Piece {
            name: name.to_owned(),
            config: answers.fill(&template)?,
            signals: SIGNALS.into_iter().filter(is_named).collect(),
            may_drop,
            optional: self.optional.clone(),
        };
        if insert.is_some() && !piece.edits_role() {
            return Err("the recipe's `insert` must be logs, metrics, traces or all"
                .to_owned()
                .into());
        }
        if piece.components().count() > COMPONENTS_MAX {
            return Err(format!("the recipe has more than {COMPONENTS_MAX} components").into());
        }
        Ok(piece)
    }

    fn answers(&self, name: &str, given: &BTreeMap<String, String>) -> Result<Answers, Advice> {
        let keys = Vec::from_iter(self.questions.iter().map(|it| it.key.as_str()));
        if let Some(unknown) = given.keys().find(|it| !keys.contains(&it.as_str())) {
            let valid = match keys.is_empty() {
                true => "it takes no answers".to_owned(),
                false => format!("use {}", keys.join(", ")),
            };
            return Err(format!("{} has no question `{unknown}`: {valid}", self.id).into());
        }
        let answered = self
            .one_of
            .iter()
            .filter(|key| given.get(*key).is_some_and(|it| !it.is_empty()));
        if !self.one_of.is_empty() && answered.count() != 1 {
            let choices = self
                .questions
                .iter()
                .filter(|it| self.one_of.contains(&it.key));
            let choices = choices.map(|it| (Remedy::Answer(it.key.clone()), it.help.clone()));
            return Err(Advice::new(format!(
                "exactly one of `{}` needs an answer: ",
                self.one_of.join("` and `")
            ))
            .choices(choices));
        }
        let mut answers = Answers::default();
        answers.insert(
            NAME,
            Answer {
                text: name.to_owned(),
                keeps_references: false,
            },
        );
        for question in &self.questions {
            let text = question.answer(given.get(&question.key))?;
            answers.insert(
                &question.key,
                Answer {
                    text,
                    keeps_references: question.references,
                },
            );
        }
        Ok(answers)
    }
}

impl Piece {
    /// Whether it changes every agent of a role.
    pub fn edits_role(&self) -> bool {
        !self.signals.is_empty()
    }

    /// The component types that it needs.
    pub fn types(&self) -> BTreeSet<(Kind, String)> {
        self.components()
            .map(|(kind, id)| (kind, type_of(id).to_owned()))
            .collect()
    }

    /// The types of processors that it can do without.
    pub fn optional_types(&self) -> &[String] {
        &self.optional
    }

    /// Takes the processors of one type out.
    pub fn leave_out(&mut self, processor: &str) {
        let is_kept = |id: &str| !is_same_type(Kind::Processor, type_of(id), processor);
        let section = Kind::Processor.section();
        let pipelines = Config::of(&self.config).pipelines().map(|it| it.path());

        for path in Vec::from_iter(pipelines.chain([Path::root()])) {
            let Some(Value::Map(parent)) = self.config.get_mut(&path) else {
                continue;
            };
            let is_empty = match parent.get_mut(section) {
                Some(Value::List(ids)) => {
                    ids.retain(|it| it.as_str().is_none_or(is_kept));
                    ids.is_empty()
                }
                Some(Value::Map(defined)) => {
                    defined.retain(|id, _| is_kept(id));
                    defined.is_empty()
                }
                _ => false,
            };
            if is_empty {
                parent.remove(section);
            }
        }
    }

    /// Calls a type by the name that older builds know, which newer builds still accept.
    pub fn use_older_name(&mut self, kind: Kind, older: &str) {
        let rename = |id: &str| match is_same_type(kind, type_of(id), older) {
            true => id.replacen(type_of(id), older, 1),
            false => id.to_owned(),
        };
        let config = Config::of(&self.config);
        let lists = Vec::from_iter(config.pipelines().map(|it| it.path().key(kind.section())));
        let own = BTreeSet::from_iter(config.defined(kind).map(Value::from));
        for path in lists {
            if let Some(Value::List(ids)) = self.config.get_mut(&path) {
                for id in ids.iter_mut().filter(|it| own.contains(&**it)) {
                    *id = rename(id.as_str().unwrap_or_default()).into();
                }
            }
        }
        if let Some(Value::Map(defined)) = self.config.at_mut(&[kind.section()]) {
            let entries = std::mem::take(defined).into_iter();
            *defined = entries.map(|(id, it)| (rename(&id), it)).collect();
        }
    }

    fn components(&self) -> impl Iterator<Item = (Kind, &str)> {
        let config = Config::of(&self.config);
        Kind::ALL
            .into_iter()
            .flat_map(move |kind| config.defined(kind).map(move |id| (kind, id)))
    }
}

fn parse_map(text: &str) -> Result<Value, String> {
    let mut documents = proto::yaml::parse_all(text).map_err(|it| it.to_string())?;
    let only = documents
        .pop()
        .filter(|it| documents.is_empty() && it.as_map().is_some());
    only.ok_or_else(|| "it must be one YAML map".to_owned())
}
