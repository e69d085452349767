//! Puts a piece's processors and exporters into the exporting pipelines of a role and of its add-ons.

use std::collections::BTreeSet;

use otelconfig::model::{Config, Kind, Pipeline, Trait};
use otelconfig::value::{Path, Value};

use super::family_file::{FamilyFile, list};
use super::{Piece, route};

/// Each one rewrites the file.
const PIPELINES_MAX: usize = 128;

/// `backend` is empty, or the ID of a pipeline or an exporter to which the change is limited. With `replace`, the piece
/// leaves the other pipelines.
pub(super) fn into_pipelines(
    file: &mut FamilyFile<'_>,
    role: &Path,
    piece: &Piece,
    backend: &str,
    replace: bool,
) -> Result<(), String> {
    let base = file.config(role)?;
    let is_exporter = |id: &str| Config::of(&base).kind_in(Kind::Exporter, id) == Kind::Exporter;
    let (mut count, mut unchosen) = (0, Vec::<(Path, String)>::new());
    for owner in [role.clone()]
        .into_iter()
        .chain(file.addons(role).into_values())
    {
        let config = file.config(&owner)?;
        let (pipelines, others): (Vec<_>, Vec<_>) =
            Config::of(&config).pipelines().partition(|it| {
                piece.signals.iter().any(|signal| *signal == it.signal())
                    && (!it.is_known() || it.exits().any(is_exporter))
                    && (backend.is_empty()
                        || it.id == backend
                        || it.stage(Kind::Exporter).contains(backend))
            });
        let stale = Vec::from_iter(others.into_iter().filter(|it| {
            piece
                .components()
                .any(|(kind, id)| it.stage(kind).contains(id))
        }));
        count += pipelines.len();
        if count + unchosen.len() + stale.len() > PIPELINES_MAX {
            return Err(format!(
                "more than {PIPELINES_MAX} pipelines would change: choose some with `--backend`"
            ));
        }
        if piece.components().any(|(kind, _)| kind == Kind::Exporter) {
            refuse_copies(&pipelines)?;
        }
        for pipeline in pipelines {
            into_pipeline(file, &owner, pipeline, piece)?;
        }
        unchosen.extend(stale.iter().map(|it| (owner.clone(), it.id.to_owned())));
    }
    let signals = piece.signals.join(" or ");
    match (count, backend) {
        (0, "") => Err(format!(
            "the role's config has no pipeline that exports {signals}"
        )),
        (0, _) => Err(format!(
            "the role exports no {signals} through `{backend}`: pass one of its exporters or pipelines to `--backend`"
        )),
        _ => unchosen.iter().try_for_each(|(owner, id)| match replace {
            true => out_of_pipeline(file, owner, id, piece),
            false => Err(format!(
                "{} is also in the pipeline {id}, which is not chosen now: pass another `--name`, or `--replace` to overwrite it",
                piece.name
            )),
        }),
    }
}

fn out_of_pipeline(
    file: &mut FamilyFile<'_>,
    owner: &Path,
    id: &str,
    piece: &Piece,
) -> Result<(), String> {
    let (config, keys) = (file.config(owner)?, ["service", "pipelines", id]);
    let pipeline = Config::of(&config).pipeline(id).filter(|it| it.is_known());
    let pipeline = pipeline.ok_or_else(|| hidden(id))?;
    let mut lists = config
        .at(&keys)
        .and_then(Value::as_map)
        .cloned()
        .unwrap_or_default();
    for stage in [Kind::Processor, Kind::Exporter] {
        let (own, kept): (Vec<&str>, Vec<&str>) = pipeline
            .stage(stage)
            .visible()
            .partition(|it| piece.components().any(|own| own == (stage, *it)));
        if own.is_empty() {
            continue;
        }
        if !kept.is_empty() {
            lists.insert(stage.section().to_owned(), list(&kept));
        } else if stage == Kind::Processor {
            lists.remove(stage.section());
        } else {
            return Err(format!(
                "the pipeline {id} would have no exporter left: give it another one, or remove it"
            ));
        }
    }
    file.set_in_config(owner, &keys, &Value::Map(lists))
}

fn hidden(pipeline: &str) -> String {
    format!("a list of the pipeline {pipeline} comes from a reference: write it out")
}

/// An exporter in two pipelines with the same receiver would send its records twice.
fn refuse_copies(pipelines: &[Pipeline<'_>]) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for pipeline in pipelines {
        let signal = pipeline.signal();
        if !pipeline
            .stage(Kind::Receiver)
            .visible()
            .all(|id| seen.insert((signal, id)))
        {
            let rivals = pipelines.iter().copied().filter(|it| it.signal() == signal);
            return Err(route::unclear(signal, &Vec::from_iter(rivals)));
        }
    }
    Ok(())
}

fn into_pipeline(
    file: &mut FamilyFile<'_>,
    owner: &Path,
    pipeline: Pipeline<'_>,
    piece: &Piece,
) -> Result<(), String> {
    if !pipeline.is_known() {
        return Err(hidden(pipeline.id));
    }
    for stage in [Kind::Processor, Kind::Exporter] {
        let old = pipeline.stage(stage);
        let new = Vec::from_iter(
            Config::of(&piece.config)
                .defined(stage)
                .filter(|id| !old.contains(id)),
        );
        if new.is_empty() {
            continue;
        }
        let ids = Vec::from_iter(old.visible());
        // Late, so that a filter sees the severity that other processors set.
        let stays_last =
            |id: &str| stage.has(id, Trait::Buffers) || stage.has(id, Trait::EndsPipeline);
        let at = ids
            .iter()
            .rposition(|id| !stays_last(id))
            .map_or(0, |it| it + 1);
        let keys = ["service", "pipelines", pipeline.id, stage.section()];
        file.set_in_config(
            owner,
            &keys,
            &list(&[&ids[..at], &new[..], &ids[at..]].concat()),
        )?;
    }
    Ok(())
}
