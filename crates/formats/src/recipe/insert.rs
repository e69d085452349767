//! Puts a piece's processors and exporters into the exporting pipelines of a role and of its add-ons.

use std::collections::BTreeSet;

use otelconfig::read::model::{Config, Kind, Pipeline, Trait};
use otelconfig::value::{Path, Value};
use primitives::advice::{Advice, Remedy};

use super::family_file::FamilyFile;
use super::{Piece, Placement, route};

/// Each one rewrites the file.
const PIPELINES_MAX: usize = 128;

/// With `to.replace`, the piece leaves the pipelines that `to.backend` does not choose.
pub(super) fn into_pipelines(
    file: &mut FamilyFile<'_>,
    role: &Path,
    piece: &Piece,
    to: Placement<'_>,
) -> Result<(), Advice> {
    let mut as_delivered = delivered(file, to.role)?;
    let chosen = choose(Config::of(&as_delivered), piece, to.backend)?;
    let components = Vec::from_iter(piece.components().map(|(kind, id)| (kind, id.to_owned())));
    let mut unchosen = Vec::new();

    // The role comes first, so that the add-ons that follow it need no edit.
    for (at, owner) in file.owners(role).into_iter().enumerate() {
        if at == 1 {
            as_delivered = delivered(file, to.role)?;
        }
        let written = file.config(&owner)?;
        let own = Vec::from_iter(Config::of(&written).pipelines());
        let (wanted, others): (Vec<_>, Vec<_>) =
            own.into_iter().partition(|it| chosen.contains(it.id));

        let wanted_as_delivered = Vec::from_iter(
            wanted
                .iter()
                .filter_map(|it| Config::of(&as_delivered).pipeline(it.id)),
        );
        if piece.components().any(|(kind, _)| kind == Kind::Exporter) {
            refuse_copies(&wanted_as_delivered)?;
        }
        for (pipeline, delivered) in wanted.into_iter().zip(wanted_as_delivered) {
            into_pipeline(file, &owner, pipeline, delivered, piece)?;
        }

        let has_piece = |it: &Pipeline<'_>| {
            piece
                .components()
                .any(|(kind, id)| it.stage(kind).contains(id))
        };
        for pipeline in others.into_iter().filter(has_piece) {
            match to.replace {
                true => out_of_lists(file, &owner, pipeline, &components)?,
                false => unchosen.push(pipeline.id.to_owned()),
            }
        }
    }

    match unchosen.first() {
        None => Ok(()),
        Some(id) => Err(super::edit::name_in_use(format!(
            "{} is also in the pipeline {id}, which is not chosen now",
            piece.name
        ))),
    }
}

/// The role's config with all add-ons, and with the lists that they get by following.
fn delivered(file: &FamilyFile<'_>, role: &str) -> Result<Value, String> {
    let roles = file.spec()?.roles;
    let found = roles.iter().find(|it| it.name == role);
    Ok(found.map(manifest::delivered_config).unwrap_or_default())
}

/// The IDs of the pipelines that should have the piece.
fn choose(config: Config<'_>, piece: &Piece, backend: &str) -> Result<BTreeSet<String>, Advice> {
    let is_chosen = |it: &Pipeline<'_>| {
        piece.signals.iter().any(|signal| *signal == it.signal())
            && (!it.is_known() || it.exits().next().is_some())
            && (backend.is_empty()
                || it.id == backend
                || it.stage(Kind::Exporter).contains(backend))
    };
    let chosen = BTreeSet::from_iter(
        config
            .pipelines()
            .filter(is_chosen)
            .map(|it| it.id.to_owned()),
    );

    let signals = piece.signals.join(" or ");
    match (chosen.len(), backend) {
        (0, "") => Err(format!("the role's config has no pipeline that exports {signals}").into()),
        (0, _) => Err(Advice::new(format!(
            "the role exports no {signals} through `{backend}`: "
        ))
        .remedy(Remedy::AnyBackend)),
        (1..=PIPELINES_MAX, _) => Ok(chosen),
        _ => Err(Advice::new(format!(
            "more than {PIPELINES_MAX} pipelines of the role would change: "
        ))
        .remedy(Remedy::AnyBackend)),
    }
}

pub(super) fn out_of_lists(
    file: &mut FamilyFile<'_>,
    owner: &Path,
    pipeline: Pipeline<'_>,
    components: &[(Kind, String)],
) -> Result<(), String> {
    for stage in Kind::STAGES {
        let is_removed = |id: &str| components.iter().any(|it| it.0 == stage && it.1 == id);
        if !pipeline.stage(stage).visible().any(is_removed) {
            continue;
        }

        let mut kept = pipeline
            .stage(stage)
            .known()
            .ok_or_else(|| hidden(pipeline.id))?;
        kept.retain(|id| !is_removed(id));
        file.set_stage(
            owner,
            &["service", "pipelines", pipeline.id, stage.section()],
            &kept,
        )?;
    }
    Ok(())
}

fn hidden(pipeline: &str) -> String {
    format!("a list of the pipeline {pipeline} comes from a reference: write it out")
}

/// An exporter in two pipelines with the same receiver would send its records twice.
fn refuse_copies(pipelines: &[Pipeline<'_>]) -> Result<(), Advice> {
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

/// Adds to the lists as they are `written` what the pipeline lacks as it is `delivered`.
fn into_pipeline(
    file: &mut FamilyFile<'_>,
    owner: &Path,
    written: Pipeline<'_>,
    delivered: Pipeline<'_>,
    piece: &Piece,
) -> Result<(), String> {
    if !written.is_known() {
        return Err(hidden(written.id));
    }

    for stage in [Kind::Processor, Kind::Exporter] {
        let new = Config::of(&piece.config).defined(stage);
        let new = Vec::from_iter(new.filter(|id| !delivered.stage(stage).contains(id)));
        if new.is_empty() {
            continue;
        }

        // Late, so that a filter sees the severity that other processors set.
        let ids = Vec::from_iter(written.stage(stage).visible());
        let stays_last =
            |id: &str| stage.has(id, Trait::Buffers) || stage.has(id, Trait::EndsPipeline);
        let at = ids
            .iter()
            .rposition(|id| !stays_last(id))
            .map_or(0, |it| it + 1);

        let keys = ["service", "pipelines", written.id, stage.section()];
        file.set_stage(owner, &keys, &[&ids[..at], &new[..], &ids[at..]].concat())?;
    }
    Ok(())
}
