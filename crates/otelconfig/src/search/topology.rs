//! A config reduced to its pipelines, and the connectors that join them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use super::destinations::{self, Destination, Purpose};
use super::routes::{Peer, Routes, Use};
use super::{Allowlist, Component, Stray};
use crate::model::{self, Config, Graph, Kind, Output, Trait, type_of};
use crate::sensitive::masks;
use crate::value::Value;
use primitives::selector::Pattern;

/// Holds only the components that are in use.
#[derive(Debug)]
pub struct Topology {
    pipelines: Vec<Pipeline>,
    graph: Graph,
    extensions: Vec<Component>,
    /// For each exporter, with its ID.
    destinations: Vec<(String, Vec<Destination>)>,
    routes: OnceLock<Arc<Routes>>,
}

#[derive(Debug)]
struct Pipeline {
    id: String,
    signal: String,
    components: Vec<Component>,
    /// The IDs of those that are not connectors.
    receivers: Vec<String>,
    /// Indexes into [`Topology::destinations`]. Connectors and `nop` are not exporters.
    exporters: Vec<usize>,
}

/// A pipeline's components, and a stand-in for each pattern that it masks. `whole` still has its counting branches.
fn components(whole: &Value, pipeline: model::Pipeline<'_>) -> Vec<Component> {
    let masked = pipeline
        .reached(Kind::Processor)
        .flat_map(|id| masks::patterns(Config::of(whole), id, pipeline.signal()));
    let listed = pipeline
        .components()
        .map(|(kind, id)| Component::new(kind, id));
    masked.map(Component::mask).chain(listed).collect()
}

/// Where an exporter sends one signal. The `prometheus` exporter waits to be scraped.
fn peer(exporter: &str, destinations: &[Destination], signal: &str) -> Peer {
    let name = type_of(exporter).to_owned();
    let backends = destinations
        .iter()
        .filter(|it| it.purpose == Purpose::Backend && it.takes(signal));
    match backends
        .map(Destination::host)
        .collect::<Option<BTreeSet<_>>>()
    {
        _ if Output::of(exporter) != Output::Sent => Peer::Local(name),
        Some(hosts) if !hosts.is_empty() => Peer::Hosts(hosts.into_iter().collect()),
        _ => Peer::Unknown(name),
    }
}

impl Topology {
    /// `None` if this is not a collector's config, or if a reference hides a part of its pipelines.
    pub fn of(whole: &Value) -> Option<Self> {
        let own = &*crate::sensitive::branch::without(whole);
        let config = Config::of(own);
        if !config.shows_pipelines()
            || config.hides(Kind::Connector)
            || !config.pipelines().all(|it| it.is_known())
        {
            return None;
        }
        let extensions = config.extensions().known()?.into_iter();
        let exporters = BTreeSet::from_iter(config.pipelines().flat_map(|it| it.exits()));
        let positions = BTreeMap::from_iter(exporters.iter().copied().zip(0..));
        let pipelines = config.pipelines().map(|it| Pipeline {
            id: it.id.to_owned(),
            signal: it.signal().to_owned(),
            components: components(whole, it),
            receivers: it.ends(Kind::Receiver).map(str::to_owned).collect(),
            exporters: it.exits().map(|id| positions[id]).collect(),
        });
        Some(Topology {
            pipelines: pipelines.collect(),
            graph: config.graph(),
            extensions: extensions
                .map(|id| Component::new(Kind::Extension, id))
                .collect(),
            destinations: exporters
                .into_iter()
                .map(|id| (id.to_owned(), destinations::of(own, id)))
                .collect(),
            routes: OnceLock::new(),
        })
    }

    pub(super) fn uses(&self, signal: &str, term: &Component) -> bool {
        let carrying = self.carrying(signal, None);
        let in_pipelines = carrying.iter().flat_map(|pipeline| &pipeline.components);
        in_pipelines
            .chain(&self.extensions)
            .any(|it| it.is_named_by(term))
    }

    /// Whether the signal can get from a receiver to an exporter, without passing the `avoided` processor.
    pub(super) fn exports(&self, signal: &str, avoided: Option<&Component>) -> bool {
        self.carrying(signal, avoided)
            .iter()
            .any(|pipeline| !pipeline.exporters.is_empty())
    }

    /// The pipelines that export data in which this pattern was not masked.
    pub(crate) fn unmasked(&self, pattern: &str) -> BTreeSet<&str> {
        let carrying = self
            .carrying("", Some(&Component::mask(pattern)))
            .into_iter();
        carrying
            .filter(|it| !it.exporters.is_empty())
            .map(|it| it.id.as_str())
            .collect()
    }

    /// Where it receives from and sends to.
    pub fn routes(&self) -> &Arc<Routes> {
        self.routes.get_or_init(|| {
            let (unmasked, mut uses) = (self.unmasked(masks::ANY), Vec::new());
            for pipeline in self.carrying("", None) {
                let signal = pipeline.signal.as_str();
                for id in pipeline
                    .receivers
                    .iter()
                    .filter(|id| !Kind::Receiver.has(id, Trait::Inert))
                {
                    let peer = Peer::Source(type_of(id).to_owned());
                    uses.push(Use {
                        peer,
                        id,
                        signal,
                        is_unmasked: false,
                    });
                }
                let is_unmasked = unmasked.contains(&*pipeline.id);
                for (id, destinations) in
                    pipeline.exporters.iter().map(|at| &self.destinations[*at])
                {
                    uses.push(Use {
                        peer: peer(id, destinations, signal),
                        id,
                        signal,
                        is_unmasked,
                    });
                }
            }
            Arc::new(Routes::of(uses))
        })
    }

