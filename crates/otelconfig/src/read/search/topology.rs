//! A config reduced to its pipelines, and the connectors that join them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use super::destinations::{self, Destination, Purpose};
use super::routes::{Peer, Routes, Use};
use super::{Allowlist, Component, Stray};
use crate::add::sensitive::masks;
use crate::add::tenant;
use crate::read::model::{self, Config, Graph, Kind, Output, Trait, type_of};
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
        let own = &*crate::add::sensitive::branch::without(whole);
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

    /// About how much memory it takes. Its debug text has every string, and a few words for each field.
    pub fn bytes(&self) -> usize {
        format!("{self:?}").len()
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
                // A tenant's backend is in its own balance, and not in the role's.
                let exporters = pipeline.exporters.iter().map(|at| &self.destinations[*at]);
                for (id, destinations) in exporters.filter(|it| tenant::team_of(&it.0).is_none()) {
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

    /// Whether any data can get from a receiver to an exporter.
    pub fn exports_anything(&self) -> bool {
        self.exports("", None)
    }

    /// `None` if no destination matches, but one is not fully known.
    pub(super) fn sends_to(&self, signal: &str, glob: &Pattern) -> Option<bool> {
        let mut answer = Some(false);
        let reached = self.reached(signal).map(|(_, it)| it);
        for destination in reached.filter(|it| it.purpose != Purpose::Fallback) {
            if destination.matches(glob) {
                return Some(true);
            }
            answer = answer.filter(|_| destination.is_known());
        }
        answer
    }

    /// The destinations that the list does not allow, and the exporters whose destination is not known.
    pub fn strays(&self, allowed: &Allowlist) -> BTreeSet<Stray> {
        let stray = |(exporter, destination): (&str, &Destination)| {
            let is_allowed = allowed.allows(destination);
            (is_allowed != Some(true)).then(|| Stray {
                exporter: exporter.to_owned(),
                address: is_allowed.map(|_| match (destination.purpose, destination.address()) {
                    (Purpose::Proxy, address) => format!("the proxy {address}"),
                    (Purpose::Fallback, address) => format!("{address} by default"),
                    (_, address) => address.to_owned(),
                }),
            })
        };
        self.reached("").filter_map(stray).collect()
    }

    /// The destinations that the signal can reach, each with the ID of its exporter.
    fn reached(&self, signal: &str) -> impl Iterator<Item = (&str, &Destination)> {
        let mut uses = BTreeSet::new();
        for pipeline in self.carrying(signal, None) {
            uses.extend(pipeline.exporters.iter().map(|at| (*at, &pipeline.signal)));
        }
        uses.into_iter().flat_map(|(exporter, signal)| {
            let (id, destinations) = &self.destinations[exporter];
            let taking = destinations
                .iter()
                .filter(|it| it.takes(signal) && it.purpose != Purpose::Unclear);
            taking.map(|destination| (id.as_str(), destination))
        })
    }

    /// The pipelines that received data can reach as this signal, or after a connector has converted it to another. An
    /// empty signal stands for all.
    fn carrying(&self, signal: &str, avoided: Option<&Component>) -> Vec<&Pipeline> {
        let all = &self.pipelines;
        let is_open = |at: usize| {
            avoided.is_none_or(|term| !all[at].components.iter().any(|it| it.is_named_by(term)))
        };
        let sources = (0..all.len()).filter(|at| !all[*at].receivers.is_empty());
        let mut reached = self.graph.reach(sources, is_open);
        if !signal.is_empty() {
            reached.retain(|at| all[*at].signal == signal);
            reached = self.graph.reach(reached, is_open);
        }
        reached.into_iter().map(|at| &all[at]).collect()
    }
}
