//! Takes an add-on or a component out of a manifest, whatever was added after it.

use std::collections::BTreeSet;

use manifest::{FamilySpec, delivered_config, written_config};
use otelconfig::family::Role;
use otelconfig::model::{Config, Kind, Pipeline};
use otelconfig::value::Path;
use proto::api::Manifest;

use super::edit::checked_edit;
use super::family_file::{FamilyFile, family_in};
use super::{Recipe, insert, inventory, may_drop};

/// How many names an error lists.
const LISTED_MAX: usize = 16;

pub struct Removal {
    pub manifest: Manifest,
    pub role: String,
    /// What was taken out, by its full name.
    pub name: String,
    /// What else went with it.
    pub warnings: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum RemovalError {
    #[error("{0}")]
    NotFound(String),
    #[error("{0}")]
    Refused(String),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Addon(String),
    /// What one name stands for: one component, or the processors and exporters of one recipe.
    Components(Vec<(Kind, String)>),
}

/// `owner` is `FAMILY` or `FAMILY/ROLE`.
pub fn remove(manifest: &Manifest, owner: &str, name: &str) -> Result<Removal, RemovalError> {
    let (family, role) = owner.split_once('/').unwrap_or((owner, ""));
    let spec = family_in(manifest, family).map_err(RemovalError::Refused)?;
    let roles = roles_of(&spec, role).map_err(RemovalError::Refused)?;

    let mut found = Vec::new();
    for role in &roles {
        found.extend(find(role, name).into_iter().map(|it| (*role, it)));
    }
    let (role, target) = match &found[..] {
        [] => return Err(RemovalError::NotFound(absent(&roles, owner, name))),
        [(role, target)] => (*role, target),
        several => return Err(RemovalError::Refused(ambiguous(family, name, several))),
    };

    let mut warnings = Vec::new();
    let manifest = checked_edit(
        manifest,
        family,
        &format!("without {}", target.name()),
        |file| {
            let path = file.roles().remove(&role.name).unwrap_or_else(Path::root);
            match target {
                Target::Addon(name) => remove_addon(file, &path, role, name, &mut warnings),
                Target::Components(all) => remove_components(file, &path, role, all, &mut warnings),
            }
        },
    );
    Ok(Removal {
        manifest: manifest.map_err(RemovalError::Refused)?,
        role: role.name.clone(),
        name: target.name(),
        warnings,
    })
}

/// Whether [`remove`] would find the name in this role.
pub fn has_piece(role: &Role, name: &str) -> bool {
    !find(role, name).is_empty()
}

/// All roles if `name` is empty.
pub fn roles_of<'a>(family: &'a FamilySpec, name: &str) -> Result<Vec<&'a Role>, String> {
    let roles = Vec::from_iter(
        family
            .roles
            .iter()
            .filter(|it| name.is_empty() || it.name == name),
    );
    if roles.is_empty() {
        let names = Vec::from_iter(family.roles.iter().map(|it| it.name.as_str()));
        return Err(format!(
            "the family {} has no role {name}: use {}",
            family.name,
            names.join(" or ")
        ));
    }
    Ok(roles)
}

impl Target {
    fn name(&self) -> String {
        match self {
            Target::Addon(name) => name.clone(),
            Target::Components(all) => {
                Vec::from_iter(all.iter().map(|(_, id)| id.as_str())).join(", ")
            }
        }
    }

    fn keys(&self) -> Vec<String> {
        match self {
            Target::Addon(name) => vec![format!("addon:{name}")],
            Target::Components(all) => all
                .iter()
                .map(|(kind, id)| format!("{kind}:{id}"))
                .collect(),
        }
    }
}

/// What a name can mean in a role. A full name hides the short ones.
fn find(role: &Role, name: &str) -> Vec<Target> {
    let config = delivered_config(role);
    let config = Config::of(&config);
    let defined = Kind::STAGES
        .into_iter()
        .flat_map(|kind| config.defined(kind).map(move |id| (kind, id)));
    let used = config.pipelines().flat_map(|it| it.components());
    let mut components = BTreeSet::from_iter(defined.chain(used));
    components.retain(|(kind, _)| Kind::STAGES.contains(kind));

    let one = |(kind, id): &(Kind, &str)| Target::Components(vec![(*kind, (*id).to_owned())]);
    let mut exact = Vec::from_iter(role.addons.iter().map(|it| Target::Addon(it.name.clone())));
    exact.extend(components.iter().map(one));
    exact.retain(|it| it.name() == name || it.keys() == [name]);
    if !exact.is_empty() {
        return exact;
    }

    // A recipe names each of its components `TYPE/NAME`.
    components.retain(|(_, id)| id.split_once('/').is_some_and(|(_, own)| own == name));
    if components.iter().any(|(kind, _)| *kind == Kind::Receiver) {
        return components.iter().map(one).collect();
    }
    if !components.is_empty() {
        let all = components
            .into_iter()
            .map(|(kind, id)| (kind, id.to_owned()));
        return vec![Target::Components(all.collect())];
    }

    match Recipe::named(name) {
        Ok(recipe) if recipe.name != name => find(role, &recipe.name),
        _ => vec![],
    }
}

fn absent(roles: &[&Role], owner: &str, name: &str) -> String {
    let all = roles.iter().flat_map(|it| inventory(it));
    let names = BTreeSet::from_iter(all.map(|it| it.name));
    let listed = Vec::from_iter(names.into_iter().take(LISTED_MAX));
    format!("{owner} has no `{name}`: it has {}", listed.join(", "))
}

fn ambiguous(family: &str, name: &str, found: &[(&Role, Target)]) -> String {
    let roles = BTreeSet::from_iter(found.iter().map(|(role, _)| role.name.as_str()));
    let choices: Vec<String> = match roles.len() {
        1 => found
            .iter()
            .flat_map(|(_, it)| it.keys())
            .map(|key| format!("`{key}`"))
            .collect(),
        _ => roles
            .iter()
            .map(|role| format!("`--family {family}/{role}`"))
            .collect(),
    };
    let choices = Vec::from_iter(choices.into_iter().take(LISTED_MAX));
    format!("`{name}` is ambiguous: pass {}", choices.join(" or "))
}

fn remove_addon(
    file: &mut FamilyFile<'_>,
    path: &Path,
    role: &Role,
    name: &str,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    if let Some(addon) = file.addons(path).get(name) {
        let config_file = file.text(&addon.key("configFile"));
        if !config_file.is_empty() {
            warnings.push(format!(
                "the add-on's file {config_file} stays: delete it if nothing else uses it"
            ));
        }
    }
    file.remove_addon(path, name)?;

    let config = written_config(role, Some(name));
    for kind in [Kind::Receiver, Kind::Processor] {
        for id in Config::of(&config).defined(kind) {
            may_drop::withdraw(file, &role.name, id)?;
        }
    }
    Ok(())
}

fn remove_components(
    file: &mut FamilyFile<'_>,
    path: &Path,
    role: &Role,
    components: &[(Kind, String)],
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let delivered = delivered_config(role);

    for owner in file.owners(path) {
        let config = file.config(&owner)?;
        for pipeline in Config::of(&config).pipelines() {
            let as_delivered = Config::of(&delivered)
                .pipeline(pipeline.id)
                .unwrap_or(pipeline);
            match emptied_end(as_delivered, components) {
                Some(end) => {
                    refuse_followed(role, pipeline.id, end)?;
                    file.unset_in_config(&owner, &["service", "pipelines", pipeline.id])?;
                    warnings.push(format!(
                        "the pipeline {} is removed too, because it has no other {end}",
                        pipeline.id
                    ));
                }
                None => insert::out_of_lists(file, &owner, pipeline, components)?,
            }
        }

        for (kind, id) in components {
            file.unset_in_config(&owner, &[kind.section(), id])?;
        }
    }

    for (_, id) in components
        .iter()
        .filter(|(kind, _)| *kind != Kind::Exporter)
    {
        may_drop::withdraw(file, &role.name, id)?;
    }
    Ok(())
}

/// The end at which the pipeline has nothing but these components.
fn emptied_end(pipeline: Pipeline<'_>, components: &[(Kind, String)]) -> Option<Kind> {
    let is_removed = |end: Kind, id: &str| components.iter().any(|it| it.0 == end && it.1 == id);
    let mut ends = [Kind::Receiver, Kind::Exporter].into_iter();
    ends.find(|end| pipeline.stage(*end).has_only(|id| is_removed(*end, id)))
}

fn refuse_followed(role: &Role, pipeline: &str, end: Kind) -> Result<(), String> {
    match role
        .addons
        .iter()
        .find(|it| it.follows.followed().contains(pipeline))
    {
        Some(addon) => Err(format!(
            "it is the only {end} of the pipeline {pipeline}, which the add-on {} follows: give the pipeline another {end}, or remove the add-on first",
            addon.name
        )),
        None => Ok(()),
    }
}
