//! Follows records through a config's connectors: from each pipeline to the exporters, and back to the receivers.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::sensitive::branch;
use otelconfig::read::model::{Kind, Output, Pipeline, Trait};
use otelconfig::value::Value;

use super::settings::{Documents, Settings, combine};

/// Where the records go that leave one pipeline's processors.
#[derive(Clone, Debug, Default)]
pub(super) struct Paths<'a> {
    /// By exporter, the most copies of one record that it can get.
    pub exporters: BTreeMap<&'a str, u32>,
    /// The fewest copies that all exporters together get of a record that reaches any.
    pub fewest: u32,
}

/// What the records have passed when they leave one pipeline's processors. The numbers are fingerprints.
#[derive(Clone, Debug, Default)]
pub(super) struct Feed<'a> {
    /// Those whose records arrive as they are, and not as input to a connector that makes others.
    pub receivers: BTreeSet<&'a str>,
    /// The pipeline's own processors that can remove records.
    pub steps: Vec<Step<'a>>,
    pub all: u32,
    pub connectors: u32,
    pub hold_seconds: f32,
    pub is_routed: bool,
    pub is_derived: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Step<'a> {
    pub id: &'a str,
    pub settings: u32,
    pub upstream: u32,
}

/// The pipelines that a config runs, apart from those that count sensitive data.
pub(super) struct Network<'a> {
    configs: Documents<'a>,
    pipelines: Vec<Pipeline<'a>>,
    paths: Vec<Paths<'a>>,
    feeds: Vec<Feed<'a>>,
}

/// The exporters through which a pipeline's records leave the collector for good.
pub(super) fn backends(pipeline: Pipeline<'_>) -> BTreeSet<&str> {
    let exporters = pipeline.ends(Kind::Exporter);
    exporters
        .filter(|id| Output::of(id) > Output::Printed)
        .collect()
}

impl<'a> Paths<'a> {
    /// For records that take both ways.
    fn add(&mut self, other: &Paths<'a>) {
        self.fewest = self.fewest.saturating_add(other.fewest);
        for (id, copies) in &other.exporters {
            let sum = self.exporters.entry(id).or_default();
            *sum = sum.saturating_add(*copies);
        }
    }

    /// For records that take one way or the other.
    fn or(&mut self, other: &Paths<'a>) {
        if self.fewest == 0 || (1..self.fewest).contains(&other.fewest) {
            self.fewest = other.fewest;
        }
        for (id, copies) in &other.exporters {
            let most = self.exporters.entry(id).or_default();
            *most = (*most).max(*copies);
        }
    }
}

impl<'a> Network<'a> {
    pub fn of(configs: Documents<'a>) -> Self {
        let pipelines = configs.running.pipelines();
        let pipelines = Vec::from_iter(pipelines.filter(|it| !branch::is_pipeline(*it)));
        let mut network = Network {
            configs,
            paths: vec![Paths::default(); pipelines.len()],
            feeds: vec![Feed::default(); pipelines.len()],
            pipelines,
        };

        let order = network.in_order_of_flow();
        for at in &order {
            network.feeds[*at] = network.follow_back(*at);
        }
        for at in order.iter().rev() {
            network.paths[*at] = network.follow(*at);
        }
        network
    }

    pub fn pipelines(&self) -> &[Pipeline<'a>] {
        &self.pipelines
    }

    pub fn paths(&self, at: usize) -> &Paths<'a> {
        &self.paths[at]
    }

    pub fn feed(&self, at: usize) -> &Feed<'a> {
        &self.feeds[at]
    }

    /// The pipelines that have this connector in one of their lists.
    fn joined(&self, stage: Kind, connector: &str) -> Vec<usize> {
        let all = 0..self.pipelines.len();
        all.filter(|at| self.pipelines[*at].stage(stage).contains(connector))
            .collect()
    }

    /// Each pipeline comes after those that feed it. A collector refuses a cycle, so pipelines in one are left out.
    fn in_order_of_flow(&self) -> Vec<usize> {
        let feeders = |pipeline: &Pipeline<'_>| -> BTreeSet<usize> {
            let connectors = pipeline.connectors(Kind::Receiver);
            connectors
                .flat_map(|id| self.joined(Kind::Exporter, id))
                .collect()
        };
        let mut waiting: BTreeMap<usize, _> =
            self.pipelines.iter().map(feeders).enumerate().collect();

        let mut order = Vec::new();
        while let Some((&ready, _)) = waiting.iter().find(|(_, feeders)| feeders.is_empty()) {
            waiting.remove(&ready);
            for feeders in waiting.values_mut() {
                feeders.remove(&ready);
            }
            order.push(ready);
        }
        order
    }

    /// Whether a connector passes on the records of `from`, as opposed to making others out of them.
    fn forwards(&self, from: usize, to: usize) -> bool {
        self.pipelines[from].signal() == self.pipelines[to].signal()
    }

    fn follow(&self, at: usize) -> Paths<'a> {
        let pipeline = self.pipelines[at];
        let own = backends(pipeline);
        let mut paths = Paths {
            fewest: u32::try_from(own.len()).unwrap_or(u32::MAX),
            exporters: own.into_iter().map(|id| (id, 1)).collect(),
        };

        for connector in BTreeSet::from_iter(pipeline.connectors(Kind::Exporter)) {
            let mut next = self.joined(Kind::Receiver, connector);
            next.retain(|to| self.forwards(at, *to));

            let mut either = Paths::default();
            for route in self.routes(connector, next) {
                let mut all = Paths::default();
                for to in route {
                    all.add(&self.paths[to]);
                }
                either.or(&all);
            }
            paths.add(&either);
        }
        paths
    }

    /// The groups of pipelines between which a connector chooses.
    fn routes(&self, connector: &'a str, next: Vec<usize>) -> Vec<Vec<usize>> {
        let settings = Settings::of(self.configs, Kind::Connector, connector);
        if settings.type_name() == "forward" {
            return vec![next];
        }

        let position = |name: &Value| {
            let mut known = next.iter().copied();
            known.find(|at| Some(self.pipelines[*at].id) == name.as_str())
        };
        let table = settings.value.at(&["table"]).and_then(Value::as_list);
        let lists = table
            .unwrap_or_default()
            .iter()
            .map(|it| it.at(&["pipelines"]));
        let lists = lists.chain([settings.value.at(&["default_pipelines"])]);
        let listed = lists
            .filter_map(|list| Some(Vec::from_iter(list?.as_list()?.iter().filter_map(position))));

        // Only `routing` has such a table. Any other connector is taken to choose one pipeline.
        match Vec::from_iter(listed.filter(|it| !it.is_empty())) {
            routes if routes.is_empty() => next.iter().map(|at| vec![*at]).collect(),
            routes => routes,
        }
    }

    fn follow_back(&self, at: usize) -> Feed<'a> {
        let pipeline = self.pipelines[at];
        let mut feed = Feed::default();
        for id in BTreeSet::from_iter(pipeline.ends(Kind::Receiver)) {
            let settings = Settings::of(self.configs, Kind::Receiver, id);
            feed.receivers.insert(id);
            feed.all = combine(feed.all, [settings.fingerprint()]);
        }

        for id in BTreeSet::from_iter(pipeline.connectors(Kind::Receiver)) {
            let settings = Settings::of(self.configs, Kind::Connector, id);
            let own = settings.fingerprint();
            for from in self.joined(Kind::Exporter, id) {
                let earlier = &self.feeds[from];
                feed.all = combine(feed.all, [earlier.all, own]);
                feed.connectors = combine(feed.connectors, [earlier.connectors, own]);
                feed.hold_seconds = feed
                    .hold_seconds
                    .max(earlier.hold_seconds + settings.hold_seconds());
                if self.forwards(from, at) {
                    feed.receivers.extend(&earlier.receivers);
                    feed.is_routed |= earlier.is_routed || settings.type_name() != "forward";
                }
                feed.is_derived |= earlier.is_derived || !self.forwards(from, at);
            }
        }

        for id in pipeline.stage(Kind::Processor).visible() {
            let settings = Settings::of(self.configs, Kind::Processor, id);
            feed.hold_seconds += settings.hold_seconds();
            if Kind::Processor.has(id, Trait::OnlyDelays) {
                continue;
            }

            let step = Step {
                id,
                settings: settings.fingerprint(),
                upstream: feed.all,
            };
            feed.all = combine(0, [step.upstream, step.settings]);
            // Muster's own masking removes no record, and its counters mean something else.
            if !branch::is_component(id) {
                feed.steps.push(step);
            }
        }
        feed
    }
}
