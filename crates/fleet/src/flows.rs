//! Where a fleet's data comes from and goes, and how much there is.
//!
//! A config reduces to its [`Routes`]. The agents of a role that have the same routes are a [`Cohort`], whose rates are added
//! up. [`draw`] joins the cohorts into a map. [`totals`] sums the map by family and destination, and
//! [`history`] keeps those sums for a day.

pub mod address;
pub mod history;
mod map;
#[cfg(test)]
mod tests;
mod totals;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::reasons::DeliveryFilter;
use crate::usage::components::{Key, Kind, Sum};
use otelconfig::read::model::SIGNALS;
use otelconfig::read::search::{Peer, Route, Routes};

pub use map::{Edge, Gateways, Map, Node, Place, Traffic, draw};
pub use totals::{Mean, Subject, Totals, totals};

/// A source or a destination, as users see it.
pub fn peer_name(peer: &Peer) -> String {
    match peer {
        Peer::Source(name) => name.clone(),
        Peer::Hosts(hosts) => hosts.join(", "),
        Peer::Local(name) => format!("{name} (on the host)"),
        Peer::Unknown(name) => format!("{name} (address unknown)"),
    }
}

/// What a cohort's agents did on one route. Rates are records per second.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Tally {
    /// In the order of [`SIGNALS`]. Collectors do not count profiles.
    passed: [f64; 3],
    /// The bytes of those records that were counted, and how many records that is.
    bytes: f64,
    weighed: f64,
    failed: f64,
    /// The agents that the rates are from.
    measured: u64,
    losing: u64,
    backlog: u64,
    source_stopped: u64,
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
    backlog: u64,
    source_stopped: u64,
    /// One for each route.
    tallies: Vec<Tally>,
}

/// The index of the key's signal, if its component is one of the route's.
fn signal_of(route: &Route, key: &Key) -> Option<usize> {
    let kind = if route.is_source() {
        Kind::Receiver
    } else {
        Kind::Exporter
    };
    let is_it = |(id, signal): &&(String, usize)| {
        key.kind == kind && SIGNALS[*signal] == key.signal.name() && *id == key.id
    };
    route
        .components
        .iter()
        .find(is_it)
        .map(|(_, signal)| *signal)
}

impl Tally {
    fn add(&mut self, other: &Tally) {
        for at in 0..self.passed.len() {
            self.passed[at] += other.passed[at];
        }
        self.bytes += other.bytes;
        self.weighed += other.weighed;
        self.failed += other.failed;
        self.measured += other.measured;
        self.losing += other.losing;
        self.backlog += other.backlog;
        self.source_stopped += other.source_stopped;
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
            backlog: 0,
            source_stopped: 0,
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
            for (key, [passed, failed, bytes]) in sum.rates() {
                if let Some(signal) = signal_of(route, key) {
                    tally.passed[signal] += passed;
                    if !bytes.is_nan() {
                        tally.bytes += bytes;
                        tally.weighed += passed;
                    }
                    tally.failed += failed;
                    found += 1;
                }
            }
            if sum.is_complete() || found == route.components.len() {
                total.add(&tally);
            }
        }
    }

    /// Counts one agent that has these kinds of trouble, each at a component if that is known.
    pub fn add_troubled(&mut self, troubles: &[(DeliveryFilter, Option<&Key>)]) {
        // In the order of `DeliveryFilter::ALL`.
        let count = |counts: [&mut u64; 3], is_here: &dyn Fn(Option<&Key>) -> bool| {
            for (count, kind) in counts.into_iter().zip(DeliveryFilter::ALL) {
                *count += u64::from(troubles.iter().any(|it| it.0 == kind && is_here(it.1)));
            }
        };

        count(
            [
                &mut self.losing,
                &mut self.backlog,
                &mut self.source_stopped,
            ],
            &|_| true,
        );
        for (route, it) in self.routes.all.iter().zip(&mut self.tallies) {
            let is_on_route =
                |key: Option<&Key>| key.and_then(|key| signal_of(route, key)).is_some();
            count(
                [&mut it.losing, &mut it.backlog, &mut it.source_stopped],
                &is_on_route,
            );
        }
    }

    /// Adds the same cohort of another partition.
    pub fn merge(&mut self, other: &Cohort) {
        self.agents += other.agents;
        self.measured += other.measured;
        self.losing += other.losing;
        self.backlog += other.backlog;
        self.source_stopped += other.source_stopped;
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
