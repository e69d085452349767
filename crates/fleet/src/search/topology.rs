//! A config reduced to its pipelines, and the connectors that join them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use super::destinations::{self, Destination, Purpose};
use super::{Allowlist, Component, Stray};
use crate::components::{Kind, type_of};
use crate::flows::{Peer, Routes, Use};
use crate::selector::Pattern;
use crate::sensitive::masks;
use crate::spelling::has_reference;
use crate::value::Value;

/// Holds only the components that are in use.
#[derive(Debug)]
pub struct Topology {
    pipelines: Vec<Pipeline>,
    /// For each connector, the pipelines that receive from it.
    connectors: Vec<Vec<usize>>,
    extensions: Vec<Component>,
    /// For each exporter, with its ID.
    destinations: Vec<(String, Vec<Destination>)>,
    routes: OnceLock<Arc<Routes>>,
}

#[derive(Debug, Default)]
struct Pipeline {
    id: String,
    signal: String,
    components: Vec<Component>,
    /// The IDs of those that are not connectors.
    receivers: Vec<String>,
    /// Indexes into [`Topology::destinations`]. Connectors and `nop` are not exporters.
    exporters: Vec<usize>,
    /// Indexes into [`Topology::connectors`].
    connectors: Vec<usize>,
}

/// Numbers a config's connectors by ID. `None` if the section is not a map.
fn connector_indexes(config: &Value) -> Option<BTreeMap<&str, usize>> {
    let Some(section) = config.at(&["connectors"]).filter(|it| !it.is_null()) else {
        return Some(BTreeMap::new());
    };
    let names = section.as_map()?.keys().map(String::as_str);
    Some(names.zip(0..).collect())
}

/// A stand-in for each pattern that these processors mask. `routing` exports by itself, so later ones see no data.
fn masked(config: &Value, processors: &[&str]) -> Vec<Component> {
    let reached = processors.iter().take_while(|id| type_of(id) != "routing");
    reached
        .flat_map(|id| masks::patterns(config, id))
        .map(Component::mask)
        .collect()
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
        _ if destinations.is_empty() || name == "prometheus" => Peer::Local(name),
        Some(hosts) if !hosts.is_empty() => Peer::Hosts(hosts.into_iter().collect()),
        _ => Peer::Unknown(name),
    }
}

impl Topology {
    /// `None` if this is not a collector's config, or if a reference hides a part of its pipelines.
    pub fn of(whole: &Value) -> Option<Self> {
        let config = &*crate::sensitive::branch::without(whole);
        let connectors = connector_indexes(config)?;
        let extensions = ids(config.at(&["service", "extensions"]))?;
        let mut topology = Topology {
            pipelines: vec![],
            connectors: vec![vec![]; connectors.len()],
            extensions: extensions
                .into_iter()
                .map(|id| Component::new(Kind::Extension, id))
                .collect(),
            destinations: vec![],
            routes: OnceLock::new(),
        };
        let mut exporters = BTreeMap::new();
        for (index, (id, stages)) in config
            .at(&["service", "pipelines"])?
            .as_map()?
            .iter()
            .enumerate()
        {
            let stages = stages.as_map().filter(|_| !has_reference(id))?;
            let mut pipeline = Pipeline {
                id: id.clone(),
                signal: type_of(id).to_owned(),
                components: masked(whole, &ids(stages.get("processors"))?),
                ..Pipeline::default()
            };
            for kind in [Kind::Receiver, Kind::Processor, Kind::Exporter] {
                for id in ids(stages.get(kind.section()))? {
                    let connector = connectors.get(id).filter(|_| kind != Kind::Processor);
                    pipeline.components.push(Component::new(
                        connector.map_or(kind, |_| Kind::Connector),
                        id,
                    ));
                    match (kind, connector) {
                        (Kind::Receiver, Some(connector)) => {
                            topology.connectors[*connector].push(index)
                        }
                        (Kind::Receiver, None) => pipeline.receivers.push(id.to_owned()),
                        (Kind::Exporter, Some(connector)) => pipeline.connectors.push(*connector),
                        (Kind::Exporter, None) if type_of(id) != "nop" => {
                            pipeline
                                .exporters
                                .push(*exporters.entry(id).or_insert_with(|| {
                                    let found = destinations::of(config, id);
                                    topology.destinations.push((id.to_owned(), found));
                                    topology.destinations.len() - 1
                                }));
                        }
                        _ => {}
                    }
                }
            }
            topology.pipelines.push(pipeline);
        }
        Some(topology)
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
                for id in pipeline.receivers.iter().filter(|id| type_of(id) != "nop") {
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
        // A pipeline is visited at most twice: before the data has been of the signal, and after.
        let mut seen = vec![[false; 2]; self.pipelines.len()];
        let mut crossed = vec![[false; 2]; self.connectors.len()];
        let sources = self
            .pipelines
            .iter()
            .enumerate()
            .filter(|(_, pipeline)| !pipeline.receivers.is_empty());
        let mut pending: Vec<_> = sources
            .map(|(index, _)| (index, signal.is_empty()))
            .collect();
        let mut carrying = vec![];
        while let Some((index, was_signal)) = pending.pop() {
            let pipeline = &self.pipelines[index];
            let is_signal = was_signal || pipeline.signal == signal;
            let is_avoided = || {
                avoided
                    .is_some_and(|term| pipeline.components.iter().any(|it| it.is_named_by(term)))
            };
            if std::mem::replace(&mut seen[index][usize::from(is_signal)], true) || is_avoided() {
                continue;
            }
            carrying.extend(is_signal.then_some(pipeline));
            for connector in &pipeline.connectors {
                if !std::mem::replace(&mut crossed[*connector][usize::from(is_signal)], true) {
                    pending.extend(
                        self.connectors[*connector]
                            .iter()
                            .map(|next| (*next, is_signal)),
                    );
                }
            }
        }
        carrying
    }
}

/// A list of component IDs. `None` if it is a reference, or contains one.
pub(crate) fn ids(list: Option<&Value>) -> Option<Vec<&str>> {
    match list {
        None | Some(Value::Null) => Some(vec![]),
        Some(list) => list
            .as_list()?
            .iter()
            .map(|id| id.as_str().filter(|id| !has_reference(id)))
            .collect(),
    }
}
