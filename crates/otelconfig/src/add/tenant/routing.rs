//! Generates the router and the tenants' pipelines.

use std::collections::BTreeMap;

use itertools::Itertools;

use super::intake::Intake;
use super::{Grant, Intakes, NO_TEAM, RESERVED, Step, Steps, name_of, owned_id, router, senders};
use crate::add::addon::follow::path_to;
use crate::add::overlay::once::adds_no_text;
use crate::read::merge;
use crate::read::model::{Config, Kind, Pipeline, Trait, write};
use crate::value::build::map;
use crate::value::{Map, Value};

/// For each signal of a tenant's own backend. It drops what does not fit.
const QUEUE_BYTES: i64 = 8 << 20;

/// With the size of the queue, this leaves room for several requests of long records.
const BATCH_RECORDS: i64 = 512;

/// Everything that the generated pipelines depend on, apart from the config.
#[derive(Clone, Debug, PartialEq)]
pub struct Routing {
    pub intakes: Intakes,
    pub grants: BTreeMap<String, Grant>,
    /// Those of a team without a grant have no effect.
    pub steps: Steps,
}

/// Adds the pipelines of one signal.
struct Builder<'a> {
    config: Config<'a>,
    signal: &'static str,
    /// Those that the role's pipelines had.
    exporters: &'a [String],
    /// The processors of the role's pipeline, which a tenant's source passes too.
    processors: Vec<&'a str>,
    /// The overlays among those. They run again after a step that can add text.
    overlays: Vec<&'a str>,
    /// The exporters that overlays have added, which get every record before any step of a tenant.
    copies: Vec<&'a str>,
    components: &'a mut BTreeMap<Kind, Map>,
    pipelines: &'a mut Map,
}

impl Routing {
    /// What to merge over `config`, which already has the overlays in `earlier`.
    pub(crate) fn generate(&self, config: &Value, earlier: &Map) -> Map {
        let (config, earlier) = (Config::of(config), Value::Map(earlier.clone()));
        let is_overlay = |kind, id: &str| Config::of(&earlier).settings(kind, id).is_some();
        let (mut components, mut pipelines) = (BTreeMap::new(), Map::new());

        for (
            signal,
            Intake {
                pipelines: ids,
                exporters,
            },
        ) in &self.intakes.0
        {
            let intakes = Vec::from_iter(ids.iter().filter_map(|id| config.pipeline(id)));
            let Some(main) = intakes.first().copied() else {
                continue;
            };

            let path = path_to(config, main).into_iter();
            let processors =
                Vec::from_iter(path.flat_map(|it| it.stage(Kind::Processor).visible()));
            let own = main.stage(Kind::Processor).visible();
            let mut builder = Builder {
                config,
                signal,
                exporters,
                processors: processors.into_iter().unique().collect(),
                overlays: own.filter(|id| is_overlay(Kind::Processor, id)).collect(),
                copies: main
                    .exits()
                    .filter(|id| is_overlay(Kind::Exporter, id))
                    .collect(),
                components: &mut components,
                pipelines: &mut pipelines,
            };
            intakes.into_iter().for_each(|it| builder.add_intake(it));
            builder.add_routes(self);
        }

        let sections = components
            .into_iter()
            .map(|(kind, all): (Kind, _)| (kind.section().to_owned(), Value::Map(all)));
        let service =
            (!pipelines.is_empty()).then(|| ("service".to_owned(), write::service(pipelines)));
        sections.chain(service).collect()
    }
}

impl Builder<'_> {
    fn define(&mut self, kind: Kind, id: String, settings: Value) -> String {
        self.components
            .entry(kind)
            .or_default()
            .insert(id.clone(), settings);
        id
    }

    /// Defines a step's components of one kind, and returns their IDs.
    fn define_step(&mut self, team: &str, step: &Step, kind: Kind) -> Vec<String> {
        let section = step.config.at(&[kind.section()]).and_then(Value::as_map);
        let define = |(id, settings): (&String, &Value)| {
            let settings = match kind {
                Kind::Exporter => with_small_queue(settings),
                _ => settings.clone(),
            };
            self.define(kind, owned_id(team, id), settings)
        };
        section.into_iter().flatten().map(define).collect()
    }

    fn pipeline(&mut self, name: &str, stages: [&[impl AsRef<str>]; 3]) -> Value {
        let id = format!("{}/{name}", self.signal);
        self.pipelines.insert(id.clone(), write::pipeline(stages));
        id.into()
    }

    /// Sends a pipeline's records to the router. Its other exporters, such as an overlay's, stay.
    fn add_intake(&mut self, pipeline: Pipeline<'_>) {
        let router = router(self.signal);
        let [receivers, processors, mut exporters] =
            Kind::STAGES.map(|it| Vec::from_iter(pipeline.stage(it).visible()));
        exporters.retain(|id| self.exporters.iter().all(|it| it != id));
        exporters.push(&router);

        let (listeners, others): (Vec<&str>, Vec<_>) = receivers
            .iter()
            .partition(|id| Kind::Receiver.has(id, Trait::Listens));
        let unclaim = senders::unclaim(self.config, &processors).filter(|_| !listeners.is_empty());
        let Some(unclaim) = unclaim else {
            let lists = map([(
                Kind::Exporter.section(),
                Value::List(exporters.into_iter().map(Value::from).collect()),
            )]);
            self.pipelines.insert(pipeline.id.to_owned(), lists);
            return;
        };

        let id = self.define(Kind::Processor, unclaim.id, unclaim.settings);
        let mut guarded = processors.clone();
        guarded.insert(unclaim.position, &id);
        let of_listeners = write::pipeline([&listeners, &guarded, &exporters]);
        if others.is_empty() {
            self.pipelines.insert(pipeline.id.to_owned(), of_listeners);
            return;
        }

        // A file's namespace comes from its path, and must stay.
        let copy = format!(
            "{}/{RESERVED}s.{}",
            self.signal,
            pipeline.id.replace('/', ".")
        );
        self.pipelines.insert(copy, of_listeners);
        self.pipelines.insert(
            pipeline.id.to_owned(),
            write::pipeline([&others, &processors, &exporters]),
        );
    }

    fn add_routes(&mut self, routing: &Routing) {
        let mut table = Vec::new();
        for (team, grant) in &routing.grants {
            let steps = routing.steps.get(team).into_iter().flatten();
            let (sources, steps): (Vec<_>, Vec<_>) = steps.partition(|it| it.is_source());
            let sources = sources
                .into_iter()
                .filter(|it| it.path_outside(grant).is_none());

            let condition = grant.condition();
            let mut inputs = Vec::from_iter(condition.as_ref().map(|_| router(self.signal)));
            inputs.extend(self.add_sources(team, sources));
            if inputs.is_empty() {
                continue;
            }

            let pipeline = self.add_tenant(team, &inputs, &steps);
            table.extend(condition.map(|it| route(&it, pipeline)));
        }

        let rest = self.add_tenant(NO_TEAM, &[router(self.signal)], &[]);
        if table.is_empty() {
            // The connector refuses an empty table.
            table.push(route("true", rest.clone()));
        }
        let settings = map([
            ("error_mode", "ignore".into()),
            ("table", Value::List(table)),
            ("default_pipelines", Value::List(vec![rest])),
        ]);
        self.define(Kind::Connector, router(self.signal), settings);
    }

    /// Returns the connector that they send to, if there are any.
    fn add_sources<'s>(
        &mut self,
        team: &str,
        sources: impl Iterator<Item = &'s Step>,
    ) -> Option<String> {
        let (signal, mut connector) = (self.signal, None);
        for source in sources {
            for pipeline in Config::of(&source.config)
                .pipelines()
                .filter(|it| it.signal() == signal)
            {
                self.define_step(team, source, Kind::Receiver);
                // Only the team's pipeline counts its records, so these are not named as its steps are.
                let own = pipeline.stage(Kind::Processor).visible().map(|id| {
                    let settings = source.config.at(&[Kind::Processor.section(), id]).cloned();
                    let shared = id.replacen('/', &format!("/{RESERVED}s.{team}."), 1);
                    self.define(Kind::Processor, shared, settings.unwrap_or_default())
                });
                let mut processors = Vec::from_iter(own);
                let limiters = self
                    .processors
                    .iter()
                    .take_while(|it| it.starts_with("memory_limiter"))
                    .count();
                processors.splice(
                    ..0,
                    self.processors[..limiters]
                        .iter()
                        .map(|it| (*it).to_owned()),
                );
                processors.extend(
                    self.processors[limiters..]
                        .iter()
                        .map(|it| (*it).to_owned()),
                );

                let input = self.define(
                    Kind::Connector,
                    format!("forward/{}._in", name_of(team)),
                    map([]),
                );
                let receivers = pipeline
                    .stage(Kind::Receiver)
                    .visible()
                    .map(|id| owned_id(team, id));
                let exporters = self
                    .copies
                    .iter()
                    .map(|it| (*it).to_owned())
                    .chain([input.clone()]);
                let body = write::pipeline([
                    &Vec::from_iter(receivers),
                    &processors,
                    &Vec::from_iter(exporters),
                ]);
                self.pipelines.insert(owned_id(team, pipeline.id), body);
                connector = Some(input);
            }
        }
        connector
    }

    /// Returns the ID of the team's pipeline.
    fn add_tenant(&mut self, team: &str, inputs: &[String], steps: &[&Step]) -> Value {
        let (signal, name) = (self.signal, name_of(team));
        let (mut processors, mut backends, mut adds_text) = (vec![], vec![], false);
        for step in steps
            .iter()
            .filter(|it| it.signals.iter().any(|it| it == signal))
        {
            let own = Config::of(&step.config);
            adds_text |= !own.defined(Kind::Processor).all(|id| adds_no_text(own, id));
            processors.extend(self.define_step(team, step, Kind::Processor));
            backends.extend(self.define_step(team, step, Kind::Exporter));
        }

        if processors.is_empty() {
            // A filter without conditions counts the records, and does nothing else.
            processors.push(self.define(Kind::Processor, format!("filter/{name}"), map([])));
        }
        if adds_text {
            processors.extend(self.overlays.iter().map(|it| (*it).to_owned()));
        }

        let mut exporters = self.exporters.to_vec();
        if !backends.is_empty() {
            // `batch` answers at once, so a full queue behind it refuses nothing to the senders that teams share.
            let size = Value::Int(BATCH_RECORDS);
            let batch = map([
                ("send_batch_size", size.clone()),
                ("send_batch_max_size", size),
            ]);
            let batch = self.define(Kind::Processor, format!("batch/{RESERVED}s"), batch);
            let output = self.define(Kind::Connector, format!("forward/{name}._out"), map([]));
            self.pipeline(
                &format!("{name}._out"),
                [std::slice::from_ref(&output), &[batch], &backends],
            );
            exporters.push(output);
        }
        self.pipeline(&name, [inputs, &processors, &exporters])
    }
}

fn route(condition: &str, pipeline: Value) -> Value {
    map([
        ("context", "resource".into()),
        ("condition", condition.into()),
        ("pipelines", Value::List(vec![pipeline])),
    ])
}

/// The timeout also bounds how long a backend that does not answer can delay the collector's shutdown.
fn with_small_queue(exporter: &Value) -> Value {
    let queue = map([
        ("sizer", "bytes".into()),
        ("queue_size", Value::Int(QUEUE_BYTES)),
        ("num_consumers", Value::Int(4)),
    ]);
    let limits = Map::from([
        ("sending_queue".to_owned(), queue),
        ("timeout".to_owned(), "5s".into()),
    ]);
    Value::Map(merge::over(
        exporter.as_map().cloned().unwrap_or_default(),
        &limits,
    ))
}
