//! How an add-on's pipelines get the processors and exporters of its role's.
//!
//! An add-on names the pipelines, and each revision looks their lists up again. A later scrubber or change of backend
//! therefore covers its records too. Delivery hashes cover the result of [`Follows::connect`].

use std::collections::{BTreeMap, BTreeSet};

use crate::read::model::write::Additions;
use crate::read::model::{Config, Kind, Pipeline, Trait, is_same_type, type_of};
use crate::value::{Map, Value};

/// The key of [`Follows::pipelines`] that stands for each of the add-on's pipelines.
pub const EVERY_PIPELINE: &str = "";

/// Empty for an add-on that lists its own processors and exporters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Follows {
    /// By the ID of the add-on's pipeline, that of the role's.
    pub pipelines: BTreeMap<String, String>,
    /// The only followed exporter that it uses.
    pub exporter: Option<String>,
}

/// Each completes a sentence that begins with the add-on's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("has no pipeline `{0}`: name one of its own pipelines in `follows`")]
    NotItsPipeline(String),
    #[error("has no pipeline that could follow: remove `follows`")]
    NoPipelines,
    #[error(
        "follows the pipeline `{0}`, which its role does not have: name another in `follows`, or remove the add-on"
    )]
    Missing(String),
    #[error("cannot follow, because a list of the pipeline `{0}` is a reference: write it out")]
    Hidden(String),
    #[error(
        "sends only to `{exporter}`, which the pipeline `{pipeline}` does not use: change its `exporter`, or remove the add-on"
    )]
    NoSuchExporter { pipeline: String, exporter: String },
    #[error(
        "sends {signal}, but the pipeline `{pipeline}` has no OTLP exporter that takes them: give the role a {signal} pipeline"
    )]
    NoExporter { pipeline: String, signal: String },
    #[error("sends {0}, for which its role has several pipelines: name one in `follows`")]
    Unclear(String),
}

impl Follows {
    pub fn is_empty(&self) -> bool {
        self.pipelines.is_empty()
    }

    /// The role's pipeline that this one of the add-on names.
    pub fn of(&self, pipeline: &str) -> Option<&str> {
        let named = self.pipelines.get(pipeline);
        let named = named.or_else(|| self.pipelines.get(EVERY_PIPELINE));
        named.map(String::as_str)
    }

    /// The IDs of the role's pipelines.
    pub fn followed(&self) -> BTreeSet<&str> {
        self.pipelines.values().map(String::as_str).collect()
    }

    /// The lists to merge over the add-on's config, `own`. Its own processors run first, and its own exporters stay.
    pub fn connect(&self, role: &Value, own: &Value, is_durable: bool) -> Result<Map, Error> {
        let (role, config) = (Config::of(role), Config::of(own));
        if !self.is_empty() && !config.has_pipelines() {
            return Err(Error::NoPipelines);
        }
        let mut named = self.pipelines.keys().filter(|it| *it != EVERY_PIPELINE);
        if let Some(unknown) = named.find(|it| config.pipeline(it).is_none()) {
            return Err(Error::NotItsPipeline(unknown.clone()));
        }

        let mut lists = Additions::new(own);
        for pipeline in config.pipelines() {
            let Some(id) = self.of(pipeline.id) else {
                continue;
            };
            let followed = followed_pipeline(role, id, pipeline.signal())?;

            let mut processors = processors(role, pipeline, followed)?;
            // A buffer would acknowledge a file's lines before the queue on disk has them.
            processors.retain(|it| !is_durable || !Kind::Processor.has(it, Trait::Buffers));
            if !processors.is_empty() {
                lists.set_stage(pipeline.id, Kind::Processor, &processors);
            }

            let inherited = self.exporters(role, followed, pipeline.signal())?;
            let exporters = without_repeats([inherited, list(pipeline, Kind::Exporter)?].concat());
            lists.set_stage(pipeline.id, Kind::Exporter, &exporters);
        }
        Ok(lists.added)
    }

    /// For each of the add-on's pipelines that gets the role's processors, the IDs of the pipelines that they come from.
    pub fn paths<'a>(&self, role: &'a Value, own: &'a Value) -> BTreeMap<&'a str, Vec<&'a str>> {
        let role = Config::of(role);
        let path = |pipeline: Pipeline<'a>| {
            let followed =
                followed_pipeline(role, self.of(pipeline.id)?, pipeline.signal()).ok()?;
            let ids = path_to(role, followed).into_iter().map(|it| it.id);
            (followed.signal() == pipeline.signal()).then(|| (pipeline.id, ids.collect()))
        };
        Config::of(own).pipelines().filter_map(path).collect()
    }

    fn exporters<'a>(
        &self,
        role: Config<'a>,
        followed: Pipeline<'a>,
        signal: &str,
    ) -> Result<Vec<&'a str>, Error> {
        let all = list(followed, Kind::Exporter)?;
        let pipeline = followed.id.to_owned();

        if let Some(exporter) = self.exporter.clone() {
            let only = all.into_iter().find(|it| *it == exporter);
            let only = only.ok_or(Error::NoSuchExporter { pipeline, exporter })?;
            return Ok(vec![only]);
        }
        if followed.signal() == signal {
            return Ok(all);
        }

        // Only the first, because a second backend may have been added for the pipeline's own signal alone.
        let first = all.into_iter().find(|it| takes_any_signal(role, it));
        let signal = signal.to_owned();
        let first = first.ok_or(Error::NoExporter { pipeline, signal })?;
        Ok(vec![first])
    }
}

/// Only an OTLP exporter with a general endpoint is known to take a signal that it does not carry yet.
pub fn takes_any_signal(role: Config<'_>, exporter: &str) -> bool {
    let is_otlp = ["otlp_grpc", "otlp_http"]
        .iter()
        .any(|it| is_same_type(Kind::Exporter, it, type_of(exporter)));
    let settings = role.settings(Kind::Exporter, exporter);
    is_otlp && settings.is_some_and(|it| it.at(&["endpoint"]).is_some())
}

/// The role's pipelines for a signal, without those that discard their records.
pub fn pipelines_for<'a>(role: Config<'a>, signal: &str) -> Vec<Pipeline<'a>> {
    role.pipelines()
        .filter(|it| it.signal() == signal && !it.is_inert(Kind::Exporter))
        .collect()
}

/// The pipelines that all records of this one have passed, first to last, and then itself.
///
/// A source joins the last of them. It must not get around a scrubber that stands before a connector.
pub fn path_to<'a>(role: Config<'a>, pipeline: Pipeline<'a>) -> Vec<Pipeline<'a>> {
    let mut path = vec![pipeline];
    while let [only] = feeders(role, path[0])[..]
        && path.iter().all(|it| it.id != only.id)
    {
        path.insert(0, only);
    }
    path
}

/// The pipelines that pass their records on to this one, unless it has a receiver of its own.
pub fn feeders<'a>(role: Config<'a>, pipeline: Pipeline<'a>) -> Vec<Pipeline<'a>> {
    if pipeline.ends(Kind::Receiver).next().is_some() {
        return vec![];
    }

    let feeds = |it: &Pipeline<'_>| {
        let mut connectors = it.connectors(Kind::Exporter);
        it.signal() == pipeline.signal()
            && connectors.any(|id| {
                Kind::Connector.has(id, Trait::Forwards)
                    && pipeline.stage(Kind::Receiver).contains(id)
            })
    };
    role.pipelines().filter(feeds).collect()
}

/// A pipeline of another signal stands in only while the role has none for this one.
fn followed_pipeline<'a>(role: Config<'a>, id: &str, signal: &str) -> Result<Pipeline<'a>, Error> {
    let named = role.pipeline(id);
    let named = named.ok_or_else(|| Error::Missing(id.to_owned()))?;
    if named.signal() == signal {
        return Ok(named);
    }

    match pipelines_for(role, signal)[..] {
        [] => Ok(named),
        [only] => Ok(only),
        _ => Err(Error::Unclear(signal.to_owned())),
    }
}

/// A processor that was written for one signal may refuse to start with another.
fn processors<'a>(
    role: Config<'a>,
    pipeline: Pipeline<'a>,
    followed: Pipeline<'a>,
) -> Result<Vec<&'a str>, Error> {
    let own = list(pipeline, Kind::Processor)?;
    if followed.signal() != pipeline.signal() {
        return Ok(own);
    }

    let mut inherited = Vec::new();
    for passed in path_to(role, followed) {
        inherited.extend(list(passed, Kind::Processor)?);
    }
    let limiters = inherited
        .iter()
        .take_while(|it| type_of(it) == "memory_limiter");
    let (first, rest) = inherited.split_at(limiters.count());
    Ok(without_repeats([first, &own, rest].concat()))
}

fn list(pipeline: Pipeline<'_>, stage: Kind) -> Result<Vec<&str>, Error> {
    let known = pipeline.stage(stage).known();
    known.ok_or_else(|| Error::Hidden(pipeline.id.to_owned()))
}

fn without_repeats(mut ids: Vec<&str>) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    ids.retain(|it| seen.insert(*it));
    ids
}

#[cfg(test)]
mod tests;
