//! Writes a filled recipe into a manifest. Doing so twice changes nothing, so a job can be retried.

use manifest::checks;
use otelconfig::model::{Config, Kind};
use otelconfig::validate::Rule;
use otelconfig::value::{Map, Path, Value};
use proto::api::Manifest;

use super::family_file::{FamilyFile, list, put};
use super::{Piece, insert, may_drop, route};
use crate::yaml_file::write;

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
    /// The roles whose collectors send their own metrics because an overlay has turned them on.
    pub measured_by_overlay: &'a [String],
}

pub fn add(manifest: &Manifest, piece: &Piece, to: Placement<'_>) -> Result<Manifest, String> {
    // This applies the limits of a manifest before any of its configs is read.
    let known = errors(manifest, to.family)?;
    let mut file = FamilyFile::open(manifest, to.family)?;
    let role = file.roles().remove(to.role);
    let role = role.ok_or_else(|| format!("{} has no role {}", manifest.path, to.role))?;
    match piece.edits_role() {
        true => edit_role(&mut file, &role, piece, to)?,
        false => write_addon(&mut file, &role, piece, to)?,
    }
    let edited = file.finish();
    let found = errors(&edited, to.family).unwrap_or_else(|mistake| vec![mistake]);
    match found.iter().find(|it| !known.contains(it)) {
        Some(error) => Err(format!(
            "with {}, the manifest would not be valid: {error}",
            piece.name
        )),
        None => Ok(edited),
    }
}

/// The family's errors that no overlay or local file can resolve. Fails if the manifest cannot be read.
fn errors(file: &Manifest, family: &str) -> Result<Vec<String>, String> {
    let documents = manifest::parse(&file.path, &file.yaml, &file.files)
        .map_err(|all| all.first().map(ToString::to_string).unwrap_or_default())?;
    let mut findings = Vec::new();
    for document in documents {
        if let manifest::Manifest::Family(mut spec) = document
            && spec.name == family
        {
            // An overlay may add a required processor.
            spec.policies
                .retain(|it| !matches!(it.rule, Rule::RequireProcessor { .. }));
            findings.extend(checks::by_itself(&spec));
        }
    }
    Ok(findings
        .into_iter()
        .filter(checks::is_error)
        .map(|it| it.message)
        .collect())
}

fn edit_role(
    file: &mut FamilyFile<'_>,
    role: &Path,
    piece: &Piece,
    to: Placement<'_>,
) -> Result<(), String> {
    let base = file.config(role)?;
    for (kind, id) in piece.components() {
        if ![Kind::Processor, Kind::Exporter].contains(&kind) {
            return Err("a recipe with `insert` can have only processors and exporters".to_owned());
        }
        if Config::of(&base).hides(kind) {
            return Err(format!(
                "the role's `{}` come from a reference: write them out",
                kind.section()
            ));
        }
        let keys = [kind.section(), id];
        let settings = piece.config.at(&keys).cloned().unwrap_or_default();
        if !to.replace && base.at(&keys).is_some_and(|it| *it != settings) {
            return Err(taken(&format!("{kind} {id}")));
        }
        file.set_in_config(role, &keys, &settings)?;
    }
    insert::into_pipelines(file, role, piece, to.backend, to.replace)?;
    match &piece.may_drop {
        Some(share) => may_drop::declare(file, piece, to, share),
        None => Ok(()),
    }
}

fn write_addon(
    file: &mut FamilyFile<'_>,
    role: &Path,
    piece: &Piece,
    to: Placement<'_>,
) -> Result<(), String> {
    let is_durable = file
        .get(&Path::of(["spec", "durability", "directory"]))
        .is_some();
    let config = connected(
        piece,
        Config::of(&file.config(role)?),
        to.backend,
        is_durable,
    )?;
    let Some(existing) = file.addons(role).remove(&piece.name) else {
        let text = write::document(&config);
        let fields = [
            ("name", piece.name.as_str()),
            ("selector", to.selector),
            ("config", text.as_str()),
        ];
        let addon = Map::from(fields.map(|(key, it)| (key.to_owned(), Value::from(it))));
        return file.push_addon(role, Value::Map(addon));
    };
    let is_same =
        file.text(&existing.key("selector")) == to.selector && file.config(&existing)? == config;
    if !is_same && !to.replace {
        return Err(taken(&format!("add-on {}", piece.name)));
    }
    file.set(&existing, &["selector"], to.selector.into())?;
    file.set_in_config(&existing, &[], &config)
}

/// The piece's config, in which each pipeline without exporters leads to the role's backend.
fn connected(
    piece: &Piece,
    role: Config<'_>,
    backend: &str,
    is_durable: bool,
) -> Result<Value, String> {
    let mut config = piece.config.clone();
    let clash = |id: &str| format!("the role's config already has `{id}`: pass another `--name`");
    if let Some((_, id)) = piece
        .components()
        .find(|(kind, id)| role.settings(*kind, id).is_some())
    {
        return Err(clash(id));
    }
    for pipeline in Config::of(&piece.config).pipelines() {
        if role.pipeline(pipeline.id).is_some() {
            return Err(clash(pipeline.id));
        }
        if pipeline.stage(Kind::Exporter).is_set() {
            continue;
        }
        let mut route = route::find(role, pipeline.signal(), backend)?;
        // A buffer would acknowledge a file's lines before the queue on disk has them.
        if is_durable {
            route = route.unbuffered();
        }
        let processors = Vec::from_iter(
            pipeline
                .stage(Kind::Processor)
                .visible()
                .chain(route.processors),
        );
        for (stage, ids) in [("processors", processors), ("exporters", route.exporters)] {
            if !ids.is_empty() {
                put(
                    &mut config,
                    &["service", "pipelines", pipeline.id, stage],
                    list(&ids),
                );
            }
        }
    }
    Ok(config)
}

fn taken(what: &str) -> String {
    format!(
        "the role already has a different {what}: pass another `--name`, or `--replace` to overwrite it"
    )
}
