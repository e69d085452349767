//! Computes the file that adds overlays to one config.
//!
//! A Supervisor's merge replaces lists, so the file repeats each list that it extends.

use super::{Hidden, Insertion, Overlay};
use crate::add::sensitive::branch;
use crate::read::merge;
use crate::read::model::write::Additions;
use crate::read::model::{Config, EXTENSIONS, Kind, PIPELINES, Pipeline, type_of};
use crate::value::{Map, Value};

/// Why an overlay cannot be composed into a config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "its config is for an opamp-bridge, whose resources cannot be merged with another file"
    )]
    Bridge,
    #[error("its config is not a YAML map")]
    Unreadable,
    #[error("`{0}` is given by a reference: write it out")]
    Reference(String),
    #[error(
        "pipeline {0} is completed by a local file, whose processors would be replaced: list the pipeline's {1} in the config"
    )]
    LocalPipeline(String, &'static str),
    #[error(
        "pipeline {0} has a `routing` processor, which exports by itself, so nothing after it runs: use the routing connector"
    )]
    Routing(String),
    #[error("{0} `{1}` is already defined with other settings: remove or rename it")]
    SameId(Kind, String),
    #[error("a file that is merged after `{file}` changes `{0}`: give that file a name that sorts earlier", file = super::FILE)]
    Overridden(String),
    #[error(
        "the stock engine does not support {0}: give the family's collectors Muster's processor, and remove spec.sensitive.native from the overlay"
    )]
    NeedsNative(String),
}

/// Returns `generated` with the overlay added. `config` is the team's merged config, `generated` holds the earlier
/// overlays, and `components` is the overlay's parsed config. Components that no pipeline needs are left out.
pub fn compose(
    config: &Map,
    generated: Map,
    overlay: &Overlay,
    components: &Value,
) -> Result<Map, Error> {
    let config = Value::Map(merge::over(config.clone(), &generated));
    if let Some(routing) = &overlay.routing {
        let routed = routing.generate(&config, &generated);
        return Ok(merge::over(generated, &routed));
    }

    let mut additions = Additions::new(&config);
    let mut inserted = false;
    section(&config, &PIPELINES)?;
    for pipeline in Config::of(&config).pipelines() {
        for kind in Kind::STAGES {
            let hidden = |Hidden| {
                Error::Reference(format!(
                    "service.pipelines.{}.{}",
                    pipeline.id,
                    kind.section()
                ))
            };
            let mut wanted = Vec::new();
            for insertion in overlay.insert.iter().filter(|it| it.kind == kind) {
                if insertion.targets(pipeline).map_err(hidden)? {
                    wanted.push(insertion);
                }
            }
            if wanted.is_empty() {
                continue;
            }
            check_complete(pipeline, kind)?;
            check_reached(pipeline, &wanted)?;
            let listed = pipeline.stage(kind).known().ok_or_else(|| hidden(Hidden))?;
            additions.set_stage(pipeline.id, kind, &insert(listed, &wanted));
            for insertion in wanted {
                define(&mut additions, components, kind, &insertion.id)?;
            }
            inserted = true;
        }
    }
    if let Some(sensitive) = &overlay.sensitive {
        add_branches(&mut additions, components, sensitive.counter)?;
    }
    if inserted {
        add_extensions(&mut additions, components)?;
    }
    Ok(merge::over(generated, &additions.added))
}

fn add_extensions(additions: &mut Additions<'_>, components: &Value) -> Result<(), Error> {
    let Some(extensions) = components.at(&["extensions"]).and_then(Value::as_map) else {
        return Ok(());
    };
    let listed = additions.config.at(&EXTENSIONS);
    if listed.is_some_and(|it| it.as_str().is_some()) {
        return Err(Error::Reference("service.extensions".to_owned()));
    }
    for id in extensions.keys() {
        define(additions, components, Kind::Extension, id)?;
    }
    // This one list is merged as a union.
    let ids = Value::List(extensions.keys().map(|id| Value::from(&**id)).collect());
    additions.set(&EXTENSIONS, ids);
    Ok(())
}

/// Has each pipeline that exports feed the counter. One that cannot stays uncounted, so that it can still be masked.
fn add_branches(
    additions: &mut Additions<'_>,
    components: &Value,
    counter: u32,
) -> Result<(), Error> {
    let entry = branch::entry(counter);
    for (pipeline, exporters) in branch::exporting(additions.config) {
        let Some(exporters) = exporters else { continue };
        let all = exporters
            .into_iter()
            .filter(|it| *it != entry)
            .chain([&*entry]);
        additions.set_stage(pipeline.id, Kind::Exporter, &Vec::from_iter(all));
        for counting in branch::for_signal(components, pipeline.signal()) {
            additions.set_pipeline(counting.id, counting.body.clone());
            for (kind, id) in counting.components() {
                define(additions, components, kind, id)?;
            }
        }
    }
    Ok(())
}

/// Checks that the Supervisor's merge of all files, `merged`, is the team's `config` with `generated` on top.
pub fn verify(config: &Map, generated: &Map, merged: &Value) -> Result<(), Error> {
    let expected = Value::Map(merge::over(config.clone(), generated));
    if *merged == expected {
        return Ok(());
    }
    let generated = Value::Map(generated.clone());
    let is_extensions = |path: &str| path.starts_with("service.extensions");
    let mut paths = generated.leaves().into_iter().map(|(path, _)| path);
    let lost = paths
        .find(|path| !is_extensions(&path.to_string()) && merged.get(path) != expected.get(path));
    match lost {
        Some(path) => Err(Error::Overridden(path.to_string())),
        // A later file could also append to a list, which no leaf of the generated file shows.
        None if merged.at(&PIPELINES) != expected.at(&PIPELINES) => {
            Err(Error::Overridden("service.pipelines".to_owned()))
        }
        None => Ok(()),
    }
}

/// The map at a path, if there is one.
fn section<'v>(config: &'v Value, path: &[&str]) -> Result<Option<&'v Map>, Error> {
    for depth in 1..=path.len() {
        match config.at(&path[..depth]) {
            None | Some(Value::Null) => return Ok(None),
            Some(Value::Map(_)) => {}
            Some(_) => return Err(Error::Reference(path[..depth].join("."))),
        }
    }
    Ok(config.at(path).and_then(Value::as_map))
}

/// A list that only a local file has cannot be repeated.
fn check_complete(pipeline: Pipeline<'_>, kind: Kind) -> Result<(), Error> {
    let has = |kind| pipeline.stage(kind).is_set();
    match has(kind) || has(Kind::Receiver) && has(Kind::Exporter) {
        true => Ok(()),
        false => Err(Error::LocalPipeline(pipeline.id.to_owned(), kind.section())),
    }
}

fn check_reached(pipeline: Pipeline<'_>, wanted: &[&Insertion]) -> Result<(), Error> {
    let is_late =
        |it: &&Insertion| it.kind == Kind::Exporter || it.kind == Kind::Processor && !it.first;
    match pipeline.ends_early() && wanted.iter().any(is_late) {
        true => Err(Error::Routing(pipeline.id.to_owned())),
        false => Ok(()),
    }
}

/// A component that the team has listed itself moves to the overlay's position.
fn insert<'a>(mut list: Vec<&'a str>, wanted: &[&'a Insertion]) -> Vec<&'a str> {
    list.retain(|id| wanted.iter().all(|it| it.id != *id));
    let at = |first| {
        wanted
            .iter()
            .filter(move |it| it.first == first)
            .map(|it| &*it.id)
    };
    let start = list
        .iter()
        .take_while(|id| type_of(id) == "memory_limiter")
        .count();
    let batches = list[start..]
        .iter()
        .rev()
        .take_while(|id| type_of(id) == "batch")
        .count();
    let end = list.len() - batches;
    list.splice(end..end, at(false));
    list.splice(start..start, at(true));
    list
}

/// Maps are merged key by key, so another definition of the same ID could add settings that weaken the overlay's.
fn define(
    additions: &mut Additions<'_>,
    components: &Value,
    kind: Kind,
    id: &str,
) -> Result<(), Error> {
    let definition = components
        .at(&[kind.section(), id])
        .cloned()
        .unwrap_or_default();
    let existing = section(additions.config, &[kind.section()])?.and_then(|it| it.get(id));
    if existing.is_some_and(|existing| *existing != definition) {
        return Err(Error::SameId(kind, id.to_owned()));
    }
    if additions
        .added
        .get(kind.section())
        .is_none_or(|it| it.at(&[id]).is_none())
    {
        additions.set(&[kind.section(), id], definition);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
