//! Rewrites a config into one that is safe to run: its processors between loopback receivers and exporters.

mod allowed;
mod filters;
mod keys;
pub(crate) mod render;
mod review;
mod sample;

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::tenant::{NO_TEAM, team_of};
use otelconfig::family::ConfigMap;
use otelconfig::judge::leak_test::Signal;
use otelconfig::read::merge;
use otelconfig::read::model::{self, Config, Graph, Kind, Output, Trait, type_of};
use otelconfig::value::{Map, Value};

use crate::references;

/// Each pipeline adds an export to every request of a test.
const PIPELINES_MAX: usize = 100;

/// What a test runs of a config. Configs with equal rigs have equal results.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rig {
    pub(crate) pipelines: Vec<Pipeline>,
    /// The settings of the processors that run.
    processors: Map,
    /// The settings of the `routing` connectors that run. The others take every route.
    routers: Map,
    /// Components that do not run, such as `processor k8sattributes`.
    pub(crate) bypassed: BTreeSet<String>,
    /// Processors that run with stand-ins for their references.
    pub(crate) unresolved: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pipeline {
    pub id: String,
    pub signal: Signal,
    receivers: Ends,
    processors: Vec<String>,
    /// A processor that could run but for a setting that is not known here. It may be the one that masks.
    unknown: Option<String>,
    exporters: Ends,
}

/// The receivers or the exporters of a pipeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Ends {
    /// Components that are not connectors.
    outside: BTreeSet<String>,
    /// Connectors that pass records on. They run as `forward`, so that every route is taken.
    forwards: BTreeSet<String>,
    /// Connectors that make new records, and do not run.
    converters: BTreeSet<String>,
}

/// Where a test sends records: in place of all receivers, or in place of the output of a connector that does not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Entry<'a> {
    Receivers,
    Converter(&'a str),
}

/// If there are too many, it leaves out the tenants that only drop records. They export nothing that the route for
/// records of no team would not.
fn tested_pipelines(config: Config<'_>) -> Vec<model::Pipeline<'_>> {
    let mut all = Vec::from_iter(config.pipelines());
    if all.len() <= PIPELINES_MAX {
        return all;
    }

    let only_drops = |id: &str| matches!(type_of(id), "filter" | "probabilistic_sampler" | "batch");
    let adds = |it: &&model::Pipeline<'_>| {
        it.ends(Kind::Receiver).next().is_some()
            || !it.stage(Kind::Processor).visible().all(only_drops)
    };
    let adding = BTreeSet::from_iter(
        all.iter()
            .filter(adds)
            .map(|it| (team_of(it.id), it.signal())),
    );
    all.retain(|it| {
        let team = team_of(it.id);
        team.is_none_or(|it| it == NO_TEAM) || adding.contains(&(team, it.signal()))
    });
    all
}

impl Rig {
    /// # Errors
    ///
    /// A sentence that says why the config cannot be tested.
    pub fn of(config: &ConfigMap) -> Result<Rig, String> {
        let config =
            merged(config).map_err(|error| format!("The config cannot be read: {error}"))?;
        let own = otelconfig::add::sensitive::branch::without(&config);
        let config = Config::of(&own);
        if !config.shows_pipelines() {
            return Err("The config has no pipelines of its own".to_owned());
        }
        let pipelines = tested_pipelines(config);
        if pipelines.len() > PIPELINES_MAX {
            return Err(format!(
                "The config has more than {PIPELINES_MAX} pipelines"
            ));
        }
        if config.hides(Kind::Connector) {
            return Err("The config's connectors are given by a reference".to_owned());
        }
        let mut rig = Rig::default();
        for pipeline in pipelines {
            rig.add_pipeline(config, pipeline)?;
        }
        if !(0..rig.pipelines.len()).any(|at| rig.exporters(at).next().is_some()) {
            let has_profiles = config.pipelines().any(|it| it.signal() == "profiles");
            return Err(match has_profiles {
                true => "The config exports only profiles, which are not tested".to_owned(),
                false => "No pipeline has an exporter, so no control record can arrive".to_owned(),
            });
        }
        Ok(rig)
    }

    fn add_pipeline(
        &mut self,
        config: Config<'_>,
        written: model::Pipeline<'_>,
    ) -> Result<(), String> {
        let id = written.id;
        for stage in Kind::STAGES {
            // Older collectors also resolve `$NAME`.
            let is_literal = |ids: Vec<&str>| ids.iter().chain([&id]).all(|it| !it.contains('$'));
            if written.body.is_null() || !written.stage(stage).known().is_some_and(is_literal) {
                return Err(format!(
                    "The {stage}s of pipeline {id} are not a list of IDs; references are not resolved"
                ));
            }
        }
        let Some(signal) = Signal::ALL.into_iter().find(|it| it.name() == type_of(id)) else {
            self.bypassed.insert(format!("pipeline {id}"));
            return Ok(());
        };
        let (mut kept, mut unknown) = (vec![], None);
        for processor in written.stage(Kind::Processor).visible() {
            if self.add_processor(config, processor)? {
                kept.push(processor.to_owned());
            } else if allowed::settings(type_of(processor)).is_some() {
                unknown = Some(processor.to_owned());
            }
        }
        let pipeline = Pipeline {
            id: id.to_owned(),
            signal,
            receivers: self.ends(written, Kind::Receiver),
            processors: kept,
            unknown,
            exporters: self.ends(written, Kind::Exporter),
        };
        self.pipelines.push(pipeline);
        Ok(())
    }

    /// Returns whether the processor runs.
    fn add_processor(&mut self, config: Config<'_>, id: &str) -> Result<bool, String> {
        // Leaving such a processor out cannot change a result.
        if Kind::Processor.has(id, Trait::OnlyDelays) {
            return Ok(false);
        }
        let Some(known) = allowed::settings(type_of(id)) else {
            self.bypassed.insert(format!("processor {id}"));
            return Ok(false);
        };
        let settings = config.settings(Kind::Processor, id);
        let settings = settings.filter(|it| it.is_null() || it.as_map().is_some());
        let settings = settings.ok_or_else(|| {
            format!("Processor {id} is not defined in the config, or is given by a reference")
        })?;
        let mut keys = settings.as_map().into_iter().flat_map(Map::keys);
        if let Some(key) = keys.find(|key| !known.split(' ').any(|it| it == *key)) {
            self.bypassed
                .insert(format!("processor {id} (unknown setting {key})"));
            return Ok(false);
        }
        let mut found = false;
        let mut settings = references::remove(settings, &mut found);
        if let Value::Map(settings) = &mut settings {
            settings.retain(|key, _| !allowed::only_regroups(key));
        }
        self.processors.insert(id.to_owned(), settings);
        if found {
            self.unresolved.insert(id.to_owned());
        }
        Ok(true)
    }

    fn ends(&mut self, pipeline: model::Pipeline<'_>, stage: Kind) -> Ends {
        let replaced = pipeline
            .connectors(stage)
            .filter(|id| type_of(id) != "forward");
        self.bypassed
            .extend(replaced.map(|id| format!("connector {id}")));
        let (forwards, converters) = pipeline
            .connectors(stage)
            .map(str::to_owned)
            .partition(|id| Kind::Connector.has(id, Trait::Forwards));
        Ends {
            outside: pipeline.ends(stage).map(str::to_owned).collect(),
            forwards,
            converters,
        }
    }

    /// The exporters of a pipeline that send data somewhere.
    pub(crate) fn exporters(&self, pipeline: usize) -> impl Iterator<Item = &str> {
        let all = self.pipelines[pipeline].exporters.outside.iter();
        all.map(String::as_str)
            .filter(|id| Output::of(id) != Output::Discarded)
    }

    /// The entries that stand for the output of the connectors which a pipeline feeds.
    pub(crate) fn converters(&self, pipeline: usize) -> impl Iterator<Item = Entry<'_>> {
        let all = self.pipelines[pipeline].exporters.converters.iter();
        all.map(|id| Entry::Converter(id))
    }

    pub(crate) fn entries(&self) -> BTreeSet<Entry<'_>> {
        self.pipelines.iter().flat_map(Pipeline::entries).collect()
    }

    /// Whether the test cannot see what goes into an entry, and so must assume that the value does.
    pub(crate) fn is_source(&self, entry: Entry<'_>) -> bool {
        !(0..self.pipelines.len()).any(|at| self.converters(at).any(|it| it == entry))
    }

    /// For each pipeline, the number of paths by which a record sent to the entry gets there.
    pub(crate) fn paths(&self, entry: Entry<'_>, signal: Signal) -> Vec<u64> {
        let starts = |it: &Pipeline| it.signal == signal && it.entries().any(|it| it == entry);
        let mut front: Vec<u64> = self.pipelines.iter().map(|it| starts(it).into()).collect();
        let mut total = vec![0u64; front.len()];
        // Bounded, because the pipelines may form a cycle. The collector refuses to start then.
        for _ in &self.pipelines {
            let mut next = vec![0u64; front.len()];
            for (from, paths) in front.iter().enumerate().filter(|(_, paths)| **paths > 0) {
                total[from] = total[from].saturating_add(*paths);
                for (to, pipeline) in self.pipelines.iter().enumerate() {
                    let links = self.pipelines[from].links_to(pipeline);
                    next[to] = next[to].saturating_add(paths.saturating_mul(links));
                }
            }
            front = next;
        }
        total
    }

    /// The pipelines from which data can get to an exporter.
    pub(crate) fn exporting(&self) -> BTreeSet<usize> {
        let all = 0..self.pipelines.len();
        self.with_sources(
            all.filter(|at| self.exporters(*at).next().is_some())
                .collect(),
        )
    }

    /// A processor on the way to the end of this pipeline that does not run because of an unknown setting.
    pub(crate) fn unknown_before(&self, pipeline: usize) -> Option<&str> {
        let mut all = self.with_sources([pipeline].into()).into_iter();
        all.find_map(|at| self.pipelines[at].unknown.as_deref())
    }

    /// The attribute keys that the processors' settings name.
    pub(crate) fn named_keys(&self) -> Vec<String> {
        // What an overlay allows is in its preview and its certificate, and must not block the teams' rollouts.
        let allowed = otelconfig::add::sensitive::allowed_names(&self.processors);
        let mut named = keys::named(&Value::Map(self.processors.clone()));
        named.retain(|key| !allowed.iter().any(|it| it.is_match(key)));
        named
    }

    /// These pipelines, and all from which data can get to them.
    fn with_sources(&self, found: BTreeSet<usize>) -> BTreeSet<usize> {
        let graph = Graph::new(self.pipelines.iter().map(|it| {
            [&it.receivers, &it.exporters].map(|ends| {
                // A connector that forwards joins only pipelines of one signal.
                let forwards = ends.forwards.iter().map(|id| (id, Some(it.signal)));
                forwards
                    .chain(ends.converters.iter().map(|id| (id, None)))
                    .collect()
            })
        }));
        BTreeSet::from_iter(graph.reversed().reach(found, |_| true))
    }
}

impl Pipeline {
    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let receivers = (!self.receivers.outside.is_empty()).then_some(Entry::Receivers);
        let converters = self.receivers.converters.iter();
        receivers
            .into_iter()
            .chain(converters.map(|id| Entry::Converter(id)))
    }

    fn links_to(&self, next: &Pipeline) -> u64 {
        let shared = self
            .exporters
            .forwards
            .intersection(&next.receivers.forwards);
        shared.filter(|_| self.signal == next.signal).count() as u64
    }
}

pub(crate) fn merged(config: &ConfigMap) -> Result<Value, String> {
    let mut bodies = BTreeMap::new();
    for (name, file) in config {
        let body = proto::yaml::parse(&file.body).map_err(|error| error.to_string())?;
        bodies.insert(name.clone(), body);
    }
    merge::merge(&bodies).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
