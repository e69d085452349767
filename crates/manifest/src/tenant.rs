//! `kind: Tenant`.

use otelconfig::family::check_name;
use otelconfig::value::{Map, Value};
use proto::store;

use super::Manifest;
use super::fields::{given, map, text};
use super::reader::{Reader, join};

/// Every record of the team passes each of them.
pub const STEPS_MAX: usize = 16;

/// A tenant as written.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TenantSpec {
    pub name: String,
    /// `metadata.owner`, which the family's grant names.
    pub team: String,
    pub family: String,
    /// A manifest has only their names, recipes and answers. Running the recipes fills in the rest.
    pub steps: Vec<store::TenantStep>,
}

/// The manifest of one version of a stored tenant. Without a version it has no steps.
pub fn tenant_manifest(tenant: &store::Tenant, version: Option<&store::TenantVersion>) -> Manifest {
    Manifest::Tenant(TenantSpec {
        name: tenant.name.clone(),
        team: tenant.team.clone(),
        family: tenant.family.clone(),
        steps: version.map(|it| it.steps.clone()).unwrap_or_default(),
    })
}

pub(super) fn read(document: &Map, reader: &mut Reader) -> Option<TenantSpec> {
    let (metadata, spec) = reader.sections(document, &["name", "owner"], &["family", "steps"])?;
    let name = reader.text(metadata, "metadata", "name")?;
    let team = reader
        .optional(metadata, "metadata", "owner")
        .unwrap_or_else(|| name.clone());
    if let Err(error) = check_name("tenant", &name) {
        reader.mistake_in("metadata.name", error.to_string());
    } else if name != team && !name.starts_with(&format!("{team}-")) {
        reader.mistake(
            "metadata.name",
            format!("must be `{team}`, like its owner, or begin with `{team}-`"),
        );
    }

    let written = reader.list(spec, "spec", "steps");
    if written.len() > STEPS_MAX {
        reader.mistake("spec.steps", format!("has more than {STEPS_MAX} steps"));
    }
    let steps = written.iter().enumerate().take(STEPS_MAX);
    let steps = steps
        .filter_map(|(i, it)| step(it, &format!("spec.steps[{i}]"), reader))
        .collect();

    Some(TenantSpec {
        family: reader.text(spec, "spec", "family")?,
        name,
        team,
        steps,
    })
}

fn step(value: &Value, at: &str, reader: &mut Reader) -> Option<store::TenantStep> {
    let fields = reader.map(value, at)?;
    reader.known(fields, at, &["recipe", "name", "set"]);

    let at_set = join(at, "set");
    let set = fields.get("set").and_then(|it| reader.map(it, &at_set));
    let answer = |key: &String| Some((key.clone(), reader.optional(set?, &at_set, key)?));
    Some(store::TenantStep {
        answers: set
            .into_iter()
            .flat_map(Map::keys)
            .filter_map(answer)
            .collect(),
        name: reader.optional(fields, at, "name").unwrap_or_default(),
        recipe: reader.text(fields, at, "recipe")?,
        ..store::TenantStep::default()
    })
}

/// The fields of `spec`.
pub(super) fn write(spec: &TenantSpec) -> Map {
    let step = |it: &store::TenantStep| {
        let answers = it
            .answers
            .iter()
            .map(|(key, answer)| (key.clone(), text(answer)));
        Value::Map(given([
            ("recipe", Some(text(&it.recipe))),
            ("name", (!it.name.is_empty()).then(|| text(&it.name))),
            (
                "set",
                (!it.answers.is_empty()).then(|| Value::Map(answers.collect())),
            ),
        ]))
    };
    map([
        ("family", text(&spec.family)),
        ("steps", Value::List(spec.steps.iter().map(step).collect())),
    ])
}
