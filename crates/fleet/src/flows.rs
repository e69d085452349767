//! Where a fleet's data comes from and goes, and how much there is.
//!
//! A config reduces to its [`Routes`]. The agents of a role that have the same routes are a [`Cohort`], whose rates are added
//! up. [`draw`] joins the cohorts into a map.

mod map;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::model::{SIGNALS, type_of};
use crate::usage::components::{Key, Kind, Sum};

pub use map::{Edge, Gateways, Map, Node, Place, Traffic, draw};

/// Of a type or a host, which an agent can report at any length.
const NAME_BYTES_MAX: usize = 253;
/// Of one exporter, such as Kafka's brokers.
const HOSTS_MAX: usize = 8;
/// A config with more counts as unknown.
const ROUTES_MAX: usize = 256;

/// The other end of a receiver or an exporter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Peer {
    /// Whatever receivers of this type read or accept.
    Source(String),
    /// Sorted. They share the exporter's data in a way that its metrics do not show.
    Hosts(Vec<String>),
    /// An exporter of this type, whose data stays on the host.
    Local(String),
    /// An exporter of this type, whose address only the agent knows.
    Unknown(String),
}

/// The components of one config that have the same peer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Route {
    pub peer: Peer,
    /// IDs, each with an index into [`SIGNALS`].
    components: Vec<(String, usize)>,
    /// Some data can take it without passing a processor that masks.
    is_unmasked: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Routes {
    pub all: Vec<Route>,
    /// Equal for equal routes. 0 if the config is unknown.
    pub fingerprint: u64,
}

/// What a cohort's agents did on one route. Rates are records per second.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Tally {
    /// In the order of [`SIGNALS`]. Collectors do not count profiles.
    passed: [f64; 3],
    failed: f64,
    /// The agents that the rates are from.
    measured: u64,
    losing: u64,
}

/// The connected agents of one role that have the same routes.
#[derive(Debug, Serialize, Deserialize)]
pub struct Cohort {
    /// `FAMILY/ROLE`, or empty for agents without a family.
    pub role: String,
    #[serde(with = "shared")]
    pub routes: Arc<Routes>,
    pub agents: u64,
    /// Those that have current metrics.
    pub measured: u64,
    losing: u64,
    /// One for each route.
    tallies: Vec<Tally>,
}

/// A receiver or exporter in one pipeline.
pub(crate) struct Use<'a> {
    pub peer: Peer,
    pub id: &'a str,
    pub signal: &'a str,
    pub is_unmasked: bool,
}

impl Peer {
    fn bounded(mut self) -> Self {
        let cut = |name: &mut String| name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));
        match &mut self {
            Peer::Source(name) | Peer::Local(name) | Peer::Unknown(name) => cut(name),
            Peer::Hosts(hosts) => {
                hosts.truncate(HOSTS_MAX);
                hosts.iter_mut().for_each(cut);
            }
        }
        self
    }
}

impl Routes {
    pub(crate) fn of(uses: Vec<Use<'_>>) -> Self {
        let mut by_peer = BTreeMap::new();
        for used in uses {
            let Some(signal) = SIGNALS.iter().position(|it| *it == used.signal) else {
                continue;
            };
            let route = by_peer
                .entry(used.peer.bounded())
                .or_insert_with_key(|peer| Route {
                    peer: peer.clone(),
                    components: vec![],
                    is_unmasked: false,
                });
            route.is_unmasked |= used.is_unmasked;
            route.components.push((used.id.to_owned(), signal));
        }
        if by_peer.len() > ROUTES_MAX {
            return Routes::default();
        }
        let mut all = Vec::from_iter(by_peer.into_values());
        // A component that two pipelines of a signal share has one counter.
        for route in &mut all {
            route.components.sort();
            route.components.dedup();
        }
        let digest = Digest::of("muster.routes", &[format!("{all:?}").as_bytes()]);
        Routes {
            all,
            fingerprint: u64::from_be_bytes(std::array::from_fn(|at| digest.as_bytes()[at])) | 1,
        }
    }

    pub fn is_known(&self) -> bool {
        self.fingerprint != 0
    }
}

impl Route {
    fn is_source(&self) -> bool {
        matches!(self.peer, Peer::Source(_))
    }

    fn receives_otlp(&self) -> bool {
        matches!(&self.peer, Peer::Source(name) if name == "otlp")
    }

    fn sends_otlp(&self) -> bool {
        let mut types = self.components.iter().map(|(id, _)| type_of(id));
        types.all(|it| it.starts_with("otlp") || matches!(it, "loadbalancing" | "load_balancing"))
    }

    /// The index of the key's signal, if its component is one of this route's.
    fn signal_of(&self, key: &Key) -> Option<usize> {
        let kind = if self.is_source() {
            Kind::Receiver
        } else {
            Kind::Exporter
        };
        let is_it = |(id, signal): &&(String, usize)| {
            key.kind == kind && SIGNALS[*signal] == key.signal.name() && *id == key.id
        };
        self.components
            .iter()
            .find(is_it)
            .map(|(_, signal)| *signal)
    }
}

impl Tally {
    fn add(&mut self, other: &Tally) {
        for at in 0..self.passed.len() {
            self.passed[at] += other.passed[at];
        }
        self.failed += other.failed;
        self.measured += other.measured;
        self.losing += other.losing;
    }
}

impl Cohort {
    pub fn new(role: String, routes: Arc<Routes>) -> Self {
        Cohort {
            role,
            tallies: vec![Tally::default(); routes.all.len()],
            routes,
            agents: 0,
            measured: 0,
            losing: 0,
        }
    }

    /// Adds the rates of some of its agents. A collector leaves a counter out while it is zero.
    pub fn measure(&mut self, sum: &Sum<'_>) {
        self.measured += sum.agents;
        for (route, total) in self.routes.all.iter().zip(&mut self.tallies) {
            let (mut tally, mut found) = (
                Tally {
                    measured: sum.agents,
                    ..Tally::default()
                },
                0,
            );
            for (key, [passed, failed]) in sum.rates() {
                if let Some(signal) = route.signal_of(key) {
                    tally.passed[signal] += passed;
                    tally.failed += failed;
                    found += 1;
                }
            }
            if sum.is_complete() || found == route.components.len() {
                total.add(&tally);
            }
        }
    }

    /// Counts one agent that loses data at these components.
    pub fn add_losing(&mut self, components: &[&Key]) {
        self.losing += 1;
        for (route, tally) in self.routes.all.iter().zip(&mut self.tallies) {
            tally.losing += u64::from(components.iter().any(|it| route.signal_of(it).is_some()));
        }
    }

    /// Adds the same cohort of another partition.
    pub fn merge(&mut self, other: &Cohort) {
        self.agents += other.agents;
        self.measured += other.measured;
        self.losing += other.losing;
        for (tally, other) in self.tallies.iter_mut().zip(&other.tallies) {
            tally.add(other);
        }
    }
}

/// Sends an `Arc` as its content.
mod shared {
    use super::{Arc, Deserialize, Routes, Serialize};

    pub fn serialize<S: serde::Serializer>(routes: &Routes, to: S) -> Result<S::Ok, S::Error> {
        routes.serialize(to)
    }

    pub fn deserialize<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Arc<Routes>, D::Error> {
        Routes::deserialize(from).map(Arc::new)
    }
}
