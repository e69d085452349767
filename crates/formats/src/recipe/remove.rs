//! Takes an add-on or a component out of a manifest, whatever was added after it.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use manifest::{FamilySpec, delivered_config, written_config};
use otelconfig::add::addon::Addon;
use otelconfig::family::{Role, split_owner};
use otelconfig::read::model::{Config, Kind, Pipeline};
use otelconfig::value::Path;
use primitives::advice::{Advice, Remedy};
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
    Refused(Advice),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Addon(String),
    /// What one name stands for: one component, or the processors and exporters of one recipe.
    Components(Vec<(Kind, String)>),
}

/// `owner` is `FAMILY` or `FAMILY/ROLE`.
pub fn remove(manifest: &Manifest, owner: &str, name: &str) -> Result<Removal, RemovalError> {
    let (family, role) = split_owner(owner);
    let spec = family_in(manifest, family).map_err(|it| RemovalError::Refused(it.into()))?;
    let roles = roles_of(&spec, role).map_err(|it| RemovalError::Refused(it.into()))?;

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
            let removed = match target {
                Target::Addon(name) => remove_addon(file, &path, role, name, &mut warnings),
                Target::Components(all) => remove_components(file, &path, role, all, &mut warnings),
            };
            removed.map_err(Advice::from)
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
        let names = family.roles.iter().map(|it| &it.name).join(" or ");
        return Err(format!(
            "the family {} has no role {name}: use {names}",
            family.name
        ));
    }
    Ok(roles)
}

impl Target {
    fn name(&self) -> String {
        match self {
            Target::Addon(name) => name.clone(),
            Target::Components(all) => all.iter().map(|(_, id)| id).join(", "),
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

/// What a name can mean in a role.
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
    let mut found = Vec::from_iter(exact.into_iter().map(|it| or_its_addon(role, it)));

    // A recipe names each of its components `TYPE/NAME`.
    let of_addon = written_config(role, Some(name));
    components.retain(|(kind, id)| {
        id.split_once('/').is_some_and(|(_, own)| own == name)
            && Config::of(&of_addon).settings(*kind, id).is_none()
    });
    if components.iter().any(|(kind, _)| *kind == Kind::Receiver) {
        found.extend(components.iter().map(one));
    } else if !components.is_empty() {
        let all = components
            .into_iter()
            .map(|(kind, id)| (kind, id.to_owned()));
        found.push(Target::Components(all.collect()));
    }
    if !found.is_empty() {
        return found;
    }

    match Recipe::named(name) {
        Ok(recipe) if recipe.name != name => find(role, &recipe.name),
        _ => vec![],
    }
}

/// An add-on's only receiver stands for the add-on.
fn or_its_addon(role: &Role, target: Target) -> Target {
    let has_only_that = |addon: &&Addon| {
        let config = written_config(role, Some(&addon.name));
        let receivers = Config::of(&config).defined(Kind::Receiver);
        target
            == Target::Components(
                receivers
                    .map(|it| (Kind::Receiver, it.to_owned()))
                    .collect(),
            )
    };
    match role.addons.iter().find(has_only_that) {
        Some(addon) => Target::Addon(addon.name.clone()),
        None => target,
    }
}

fn absent(roles: &[&Role], owner: &str, name: &str) -> String {
    let all = roles.iter().flat_map(|it| inventory(it));
    let names = BTreeSet::from_iter(all.map(|it| it.name));
    let listed = names.iter().take(LISTED_MAX).join(", ");
    format!("{owner} has no `{name}`: it has {listed}")
}

fn ambiguous(family: &str, name: &str, found: &[(&Role, Target)]) -> Advice {
    let problem = Advice::new(format!("`{name}` is ambiguous: "));
    let roles = BTreeSet::from_iter(found.iter().map(|(role, _)| role.name.as_str()));
    if roles.len() == 1 {
        let keys = found.iter().flat_map(|(_, it)| it.keys()).take(LISTED_MAX);
        let keys = keys.map(|key| format!("`{key}`")).join(" or ");
        return problem.text(format!("pass {keys}"));
    }

    let choice = |role| (Remedy::Family(format!("{family}/{role}")), String::new());
    problem.choices(roles.into_iter().take(LISTED_MAX).map(choice))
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
    let going = Going::with(Config::of(&delivered), components, &followers(role));
    for (pipeline, end) in &going.pipelines {
        refuse_followed(role, pipeline, *end)?;
        warnings.push(format!(
            "the pipeline {pipeline} is removed too, because it has no other {end}"
        ));
    }

    for owner in file.owners(path) {
        let config = file.config(&owner)?;
        for pipeline in Config::of(&config).pipelines() {
            match going.pipelines.contains_key(pipeline.id) {
                true => file.unset_in_config(&owner, &["service", "pipelines", pipeline.id])?,
                false => insert::out_of_lists(file, &owner, pipeline, &going.listed())?,
            }
        }

        for (kind, id) in &going.components {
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

/// Some components, and what a collector would refuse to run without them.
struct Going<'a> {
    components: Vec<(Kind, String)>,
    /// Each with the end at which it has nothing left.
    pipelines: BTreeMap<&'a str, Kind>,
}

impl<'a> Going<'a> {
    /// The `followers` get other exporters, or the manifest's check says why they cannot.
    fn with(config: Config<'a>, components: &[(Kind, String)], followers: &[String]) -> Self {
        const ENDS: [Kind; 2] = [Kind::Receiver, Kind::Exporter];
        let mut going = Going {
            components: components.to_vec(),
            pipelines: BTreeMap::new(),
        };

        loop {
            let listed = going.listed();
            let is_emptied = |pipeline: Pipeline<'_>, end: Kind| {
                let follows = end == Kind::Exporter && followers.iter().any(|it| it == pipeline.id);
                !follows
                    && pipeline
                        .stage(end)
                        .has_only(|id| listed.iter().any(|it| it.0 == end && it.1 == id))
            };
            let mut staying = config
                .pipelines()
                .filter(|it| !going.pipelines.contains_key(it.id));
            let next = staying
                .find_map(|it| Some((it, ENDS.into_iter().find(|end| is_emptied(it, *end))?)));
            let Some((pipeline, end)) = next else {
                return going;
            };
            going.pipelines.insert(pipeline.id, end);

            // A connector needs a pipeline on both of its sides.
            for side in ENDS {
                for id in pipeline.connectors(side) {
                    let mut staying = config
                        .pipelines()
                        .filter(|it| !going.pipelines.contains_key(it.id));
                    if !staying.any(|it| it.stage(side).contains(id)) {
                        going.components.push((Kind::Connector, id.to_owned()));
                    }
                }
            }
        }
    }

    /// The components by the lists in which they stand.
    fn listed(&self) -> Vec<(Kind, String)> {
        let mut listed = Vec::new();
        for (kind, id) in self.components.iter().cloned() {
            match kind {
                Kind::Connector => {
                    listed.extend([(Kind::Receiver, id.clone()), (Kind::Exporter, id)])
                }
                stage => listed.push((stage, id)),
            }
        }
        listed
    }
}

/// The IDs of the add-ons' pipelines that follow one of the role's.
fn followers(role: &Role) -> Vec<String> {
    let mut all = Vec::new();
    for addon in &role.addons {
        let config = written_config(role, Some(&addon.name));
        let ids = Config::of(&config).pipelines().map(|it| it.id);
        all.extend(
            ids.filter(|it| addon.follows.of(it).is_some())
                .map(str::to_owned),
        );
    }
    all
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
