//! What a config says about the components that a collector counts: where each one's records go, and what comes before it.
//!
//! Two configs are compared by fingerprints, so that a baseline need not store one. A fingerprint ignores a component's
//! name, and covers the settings that Muster has delivered and the extensions that those name.

mod paths;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::telemetry::hides_delivery;
use otelconfig::add::tenant;
use otelconfig::read::host::own_receivers;
use otelconfig::read::model::{self, Config, Trait};
use otelconfig::value::Value;

use self::paths::{Network, Paths};
use self::settings::{Documents, Settings};
pub(super) use self::settings::{combine, fingerprint};
use super::components::{PROTOCOLS, Signal};

/// A config with more pipelines is not compared.
const PIPELINES_MAX: usize = 256;

/// One signal's components, by ID.
#[derive(Debug, Default)]
pub struct SignalWiring {
    pub receivers: BTreeMap<String, Receiver>,
    /// Without those that only delay records.
    pub processors: BTreeMap<String, Processor>,
    /// Without `debug` and `nop`.
    pub exporters: BTreeMap<String, Exporter>,
    /// How long its processors and connectors can hold a record, added up.
    pub hold_seconds: f32,
    /// A connector chooses between pipelines, and counts nothing.
    pub has_router: bool,
    /// By the name of a tenant's pipeline, a fingerprint of its steps.
    pub tenants: BTreeMap<String, u32>,
}

#[derive(Debug, Default)]
pub struct Wiring {
    /// False if a reference hides a part of the pipelines, or there are too many.
    pub is_known: bool,
    /// In the order of [`Signal::ALL`].
    signals: [SignalWiring; 3],
}

#[derive(Debug, Default)]
pub struct Receiver {
    pub settings: u32,
    /// Receivers with the same one read the same data.
    pub origin: u32,
    /// Of its scrape intervals.
    pub schedule: u32,
    /// The longest of those. 0 unless it scrapes.
    pub period_seconds: f32,
    pub reads_files: bool,
    pub starts_at_beginning: bool,
    /// Of the place where it stores how far it has read. 0 if it has none.
    pub position: u32,
    /// Only a local file puts it into a pipeline.
    pub is_local: bool,
    pub listens: bool,
    /// Of the written settings of each of the [`PROTOCOLS`], or 0 if those lack it.
    pub protocols: [u32; PROTOCOLS.len()],
    /// The role's collectors divide its records among them, and a restart can move them to another.
    pub is_shared: bool,
    /// By exporter, the most copies of one record that it can get.
    pub exporters: BTreeMap<String, u32>,
    /// The fewest copies that all exporters together get of a record that reaches any.
    pub copies: u32,
}

#[derive(Debug, Default)]
pub struct Processor {
    /// Includes its place, since a filter that gets other records is another filter.
    pub settings: u32,
    pub upstream: u32,
    pub receivers: BTreeSet<String>,
    pub exporters: BTreeSet<String>,
    /// As in [`Receiver::copies`], for the records that it passes on.
    pub copies: u32,
}

#[derive(Debug, Default)]
pub struct Exporter {
    /// Exporters with the same one write to the same place.
    pub target: u32,
    /// Of the receivers' IDs and the connectors' settings before it.
    pub route: u32,
    /// Of all settings on the way to the backend, including its own.
    pub upstream: u32,
    /// A connector makes some of its records out of others, as `span_metrics` does.
    pub is_derived: bool,
    /// How long its queue waits for a batch to fill.
    pub hold_seconds: f32,
    /// It sends to a receiver of its own collector that feeds it, so its records never leave.
    pub loops: bool,
    /// It counts a record as sent once that is in a queue without counters.
    pub hides_delivery: bool,
    /// What it fails to send goes back to a `failover` connector, which tries another exporter.
    pub has_fallback: bool,
}

impl Wiring {
    pub fn of(config: &Value) -> Wiring {
        Wiring::on_host(config, config)
    }

    /// `running` is an agent's effective config, with its local files. `written` is what Muster has delivered.
    pub fn on_host(running: &Value, written: &Value) -> Wiring {
        let (running, written) = (&*tenant::folded(running), &*tenant::folded(written));
        let config = Config::of(running);
        let is_known = !config.hides_pipelines()
            && config.pipelines().count() <= PIPELINES_MAX
            && config.pipelines().all(|it| it.is_known());
        if !is_known {
            return Wiring::default();
        }

        let mut wiring = Wiring {
            is_known,
            ..Wiring::default()
        };
        let configs = Documents {
            running: config,
            written: Config::of(written),
        };
        let network = Network::of(configs);
        for (at, pipeline) in network.pipelines().iter().enumerate() {
            if let Some(signal) = Signal::named(pipeline.signal()) {
                wiring.signals[signal as usize].add_pipeline(configs, &network, at);
            }
        }

        for signal in Signal::ALL {
            // A shared config hides a pod's address, but the written one has the same reference on both ends.
            wiring.signals[signal as usize].mark_loops(signal, [running, written]);
            wiring.signals[signal as usize].add_tenants(configs.written);
        }
        wiring
    }

    pub fn signal(&self, signal: Signal) -> &SignalWiring {
        &self.signals[signal as usize]
    }
}

impl SignalWiring {
    fn add_tenants(&mut self, folded: Config<'_>) {
        let teams = folded
            .settings(model::Kind::Processor, tenant::FOLDED)
            .and_then(Value::as_map);
        let routed = teams.filter(|_| self.processors.contains_key(tenant::FOLDED));
        for (team, steps) in routed.into_iter().flatten() {
            self.tenants.insert(
                tenant::name_of(team),
                fingerprint([&steps.canonical_bytes()[..]]),
            );
        }
    }

    fn mark_loops(&mut self, signal: Signal, configs: [&Value; 2]) {
        for (id, exporter) in &mut self.exporters {
            let reached = configs.map(|config| own_receivers(config, id, signal.name()));
            let mut reached = reached
                .iter()
                .flatten()
                .filter_map(|it| self.receivers.get(it));
            exporter.loops = reached.any(|receiver| receiver.exporters.contains_key(id));
        }
    }

    fn add_pipeline(&mut self, configs: Documents<'_>, network: &Network<'_>, at: usize) {
        let pipeline = network.pipelines()[at];
        let (feed, paths) = (network.feed(at), network.paths(at));
        self.hold_seconds = self.hold_seconds.max(feed.hold_seconds);
        self.has_router |= feed.is_routed;

        let receivers: BTreeSet<&str> = pipeline.ends(model::Kind::Receiver).collect();
        for id in receivers {
            if !model::Kind::Receiver.has(id, Trait::Inert) {
                let settings = Settings::of(configs, model::Kind::Receiver, id);
                let receiver = self.receivers.entry(id.to_owned());
                receiver
                    .or_insert_with(|| Receiver::of(&settings))
                    .add(paths);
            }
        }

        let place = fingerprint(feed.receivers.iter().map(|it| it.as_bytes()));
        for step in &feed.steps {
            let processor = self.processors.entry(step.id.to_owned()).or_default();
            processor.settings = combine(processor.settings, [step.settings, place]);
            processor.upstream = combine(processor.upstream, [step.upstream]);
            processor
                .receivers
                .extend(feed.receivers.iter().map(|it| (*it).to_owned()));
            processor
                .exporters
                .extend(paths.exporters.keys().map(|it| (*it).to_owned()));
            processor.copies = processor.copies.max(paths.fewest);
        }

        for id in paths::backends(pipeline) {
            let settings = Settings::of(configs, model::Kind::Exporter, id);
            let exporter = self.exporters.entry(id.to_owned()).or_default();
            exporter.target = settings.target();
            exporter.route = combine(exporter.route, [place, feed.connectors]);
            exporter.upstream = combine(exporter.upstream, [feed.all, settings.fingerprint()]);
            exporter.is_derived |= feed.is_derived;
            exporter.hold_seconds = settings.hold_seconds();
            exporter.hides_delivery = settings.both().all(|it| hides_delivery(id, Some(it)));
            exporter.has_fallback = returns_errors_to_failover(pipeline)
                && settings
                    .both()
                    .any(|it| it.at(&["sending_queue", "enabled"]) == Some(&Value::Bool(false)));
        }
    }
}

fn returns_errors_to_failover(pipeline: model::Pipeline<'_>) -> bool {
    let mut processors = pipeline.stage(model::Kind::Processor).visible();
    pipeline
        .stage(model::Kind::Receiver)
        .has_only(|id| model::type_of(id) == "failover")
        && !processors.any(|id| model::Kind::Processor.has(id, Trait::Buffers))
}

impl Receiver {
    fn of(settings: &Settings<'_>) -> Receiver {
        Receiver {
            settings: settings.fingerprint(),
            origin: settings.origin(),
            schedule: settings.schedule(),
            period_seconds: settings.period_seconds(),
            reads_files: model::Kind::Receiver.has(settings.id, Trait::KeepsPosition),
            starts_at_beginning: settings.starts_at_beginning(),
            position: settings.position(),
            is_local: settings.is_local(),
            listens: model::Kind::Receiver.has(settings.id, Trait::Listens),
            protocols: PROTOCOLS.map(|it| settings.protocol(it)),
            is_shared: settings.is_shared(),
            ..Receiver::default()
        }
    }

    /// Adds a pipeline that takes its records.
    fn add(&mut self, paths: &Paths<'_>) {
        self.copies = self.copies.saturating_add(paths.fewest);
        for (id, copies) in &paths.exporters {
            let sum = self.exporters.entry((*id).to_owned()).or_default();
            *sum = sum.saturating_add(*copies);
        }
    }
}
