//! Writes a filled recipe into a manifest. Doing so twice changes nothing, so a job can be retried.

use manifest::{checks, follows_fields};
use otelconfig::add::addon::Follows;
use otelconfig::add::addon::follow::EVERY_PIPELINE;
use otelconfig::judge::validate::Rule;
use otelconfig::read::model::{Config, Kind};
use otelconfig::value::{Path, Value};
use primitives::advice::{Advice, Remedy};
use proto::api::Manifest;

use super::family_file::{FamilyFile, family_in, list, put};
use super::route::Route;
use super::{Piece, insert, may_drop, route};
use crate::pod_logs::with_first_lines;
use crate::yaml_file::write;

/// What a recipe decides of an add-on, apart from its name and config.
const ADDON_FIELDS: [&str; 3] = ["selector", "follows", "exporter"];

/// Where a piece goes.
#[derive(Clone, Copy)]
pub struct Placement<'a> {
    pub family: &'a str,
    pub role: &'a str,
    /// Of an add-on.
    pub selector: &'a str,
    /// The ID of one of the role's exporters or pipelines. Empty: the only choice.
    pub backend: &'a str,
    /// It may overwrite a different piece of the same name.
    pub replace: bool,
}

pub fn add(manifest: &Manifest, piece: &Piece, to: Placement<'_>) -> Result<Manifest, Advice> {
    checked_edit(
        manifest,
        to.family,
        &format!("with {}", piece.name),
        |file| {
            let role = file.roles().remove(to.role);
            let role = role.ok_or_else(|| format!("{} has no role {}", manifest.path, to.role))?;
            match piece.edits_role() {
                true => edit_role(file, &role, piece, to),
                false => write_addon(file, &role, piece, to),
            }
        },
    )
}

/// Whether the role has the piece, except that it skips the first pod logs of a new node, as release 0.6.0 wrote it.
pub fn skips_first_lines(manifest: &Manifest, piece: &Piece, to: Placement<'_>) -> bool {
    let Ok(family) = family_in(manifest, to.family) else {
        return false;
    };
    let Some(role) = family.roles.iter().find(|it| it.name == to.role) else {
        return false;
    };
    let Some(addon) = role.addons.iter().find(|it| it.name == piece.name) else {
        return false;
    };

    let has_piece = |config: &Value| {
        let mut keys = piece.components().map(|(kind, id)| [kind.section(), id]);
        keys.all(|it| config.at(&it) == piece.config.at(&it))
    };
    let config = manifest::written_config(role, Some(&addon.name));
    addon.selector.to_string() == to.selector
        && !has_piece(&config)
        && has_piece(&with_first_lines(&config))
}

/// The manifest after an edit that gives its family no new error. `what` begins the sentence of such an error.
pub(super) fn checked_edit(
    manifest: &Manifest,
    family: &str,
    what: &str,
    edit: impl FnOnce(&mut FamilyFile<'_>) -> Result<(), Advice>,
) -> Result<Manifest, Advice> {
    // This applies the limits of a manifest before any of its configs is read.
    let known = errors(manifest, family)?;

    let mut file = FamilyFile::open(manifest, family)?;
    edit(&mut file)?;
    let edited = file.manifest();

    let found = errors(&edited, family).unwrap_or_else(|mistake| vec![mistake]);
    match found.iter().find(|it| !known.contains(it)) {
        Some(error) => Err(format!("{what}, the manifest would not be valid: {error}").into()),
        None => Ok(edited),
    }
}

/// The family's errors that no overlay or local file can resolve. Fails if the manifest cannot be read.
fn errors(file: &Manifest, family: &str) -> Result<Vec<String>, String> {
    let mut spec = family_in(file, family)?;
    // An overlay may add a required processor.
    spec.policies
        .retain(|it| !matches!(it.rule, Rule::RequireProcessor { .. }));

    let errors = checks::by_itself(&spec)
        .into_iter()
        .filter(checks::is_error);
    Ok(errors.map(|it| it.message).collect())
}

fn edit_role(
    file: &mut FamilyFile<'_>,
    role: &Path,
    piece: &Piece,
    to: Placement<'_>,
) -> Result<(), Advice> {
    let base = file.config(role)?;
    for (kind, id) in piece.components() {
        if ![Kind::Processor, Kind::Exporter].contains(&kind) {
            return Err(
                "a recipe with `insert` can have only processors and exporters"
                    .to_owned()
                    .into(),
            );
        }
        if Config::of(&base).hides(kind) {
            return Err(format!(
                "the role's `{}` come from a reference: write them out",
                kind.section()
            )
            .into());
        }
        let keys = [kind.section(), id];
        let settings = piece.config.at(&keys).cloned().unwrap_or_default();
        if !to.replace && base.at(&keys).is_some_and(|it| *it != settings) {
            return Err(taken(&format!("{kind} {id}")));
        }
        file.set_in_config(role, &keys, &settings)?;
    }
    insert::into_pipelines(file, role, piece, to)?;
    match &piece.may_drop {
        Some(share) => Ok(may_drop::declare(file, piece, to.role, share)?),
        None => Ok(()),
    }
}

fn write_addon(
    file: &mut FamilyFile<'_>,
    role: &Path,
    piece: &Piece,
    to: Placement<'_>,
) -> Result<(), Advice> {
    // Later edits of the role may have made its choice of pipeline unclear.
    if let Some(existing) = file.addons(role).get(&piece.name)
        && to.backend.is_empty()
        && file.get(&existing.key("follows")).is_some()
        && file.text(&existing.key("selector")) == to.selector
        && is_same_source(&file.config(existing)?, &piece.config)
    {
        return Ok(());
    }

    let (config, follows) = connected(piece, Config::of(&file.config(role)?), to.backend)?;
    let mut fields = follows_fields(&follows);
    fields.insert("selector".to_owned(), to.selector.into());

    let Some(existing) = file.addons(role).remove(&piece.name) else {
        fields.insert("name".to_owned(), piece.name.as_str().into());
        fields.insert("config".to_owned(), write::document(&config).into());
        return Ok(file.push_addon(role, Value::Map(fields))?);
    };

    let has_field = |key: &&str| file.get(&existing.key(key)) == fields.get(*key);
    let is_same =
        ADDON_FIELDS.iter().all(has_field) && is_same_source(&file.config(&existing)?, &config);
    if is_same {
        return Ok(());
    }
    if !to.replace {
        return Err(taken(&format!("add-on {}", piece.name)));
    }

    for key in ADDON_FIELDS {
        match fields.remove(key) {
            Some(value) => file.set(&existing, &[key], value)?,
            None => file.unset(&existing, &[key])?,
        }
    }
    Ok(file.set_in_config(&existing, &[], &config)?)
}

/// A filter or backend that was added later may stand in the add-on's lists.
fn is_same_source(existing: &Value, new: &Value) -> bool {
    let mut earlier = existing.clone();
    for pipeline in Config::of(new).pipelines() {
        for stage in [Kind::Processor, Kind::Exporter] {
            let Some(Value::Map(lists)) = earlier.get_mut(&pipeline.path()) else {
                return false;
            };
            if let Some(Value::List(ids)) = lists.get_mut(stage.section()) {
                ids.retain(|it| {
                    it.as_str()
                        .is_some_and(|id| pipeline.stage(stage).contains(id))
                });
            }
            lists.retain(|_, it| it.as_list().is_none_or(|ids| !ids.is_empty()));
        }
    }
    earlier == *new
}

/// The piece's config, and the pipelines that those of its own without exporters follow.
fn connected(piece: &Piece, role: Config<'_>, backend: &str) -> Result<(Value, Follows), Advice> {
    let clash = |id: &str| {
        Advice::new(format!("the role's config already has `{id}`: ")).remedy(Remedy::OtherName)
    };
    if let Some((_, id)) = piece
        .components()
        .find(|(kind, id)| role.settings(*kind, id).is_some())
    {
        return Err(clash(id));
    }

    let (mut config, mut follows) = (piece.config.clone(), Follows::default());
    let own = Config::of(&piece.config).pipelines();
    for pipeline in own.clone() {
        if role.pipeline(pipeline.id).is_some() {
            return Err(clash(pipeline.id));
        }
        if pipeline.stage(Kind::Exporter).is_set() {
            continue;
        }

        match route::find(role, pipeline.signal(), backend)? {
            Route::Follow {
                pipeline: followed,
                exporter,
            } => {
                follows
                    .pipelines
                    .insert(pipeline.id.to_owned(), followed.to_owned());
                follows.exporter = follows.exporter.or(exporter.map(str::to_owned));
            }
            Route::Exporter(id) => put(
                &mut config,
                &["service", "pipelines", pipeline.id, "exporters"],
                list(&[id]),
            ),
        }
    }

    let followed = Vec::from_iter(follows.followed().into_iter().map(str::to_owned));
    if let ([only], true) = (&followed[..], follows.pipelines.len() == own.count()) {
        follows.pipelines = [(EVERY_PIPELINE.to_owned(), only.clone())].into();
    }
    Ok((config, follows))
}

fn taken(what: &str) -> Advice {
    name_in_use(format!("the role already has a different {what}"))
}

pub(super) fn name_in_use(problem: String) -> Advice {
    Advice::new(problem + ": ")
        .remedy(Remedy::OtherName)
        .text(", or ")
        .remedy(Remedy::Replace)
        .text(" to overwrite it")
}
