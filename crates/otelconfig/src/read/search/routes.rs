//! Where one config receives from and sends to, for the map of flows.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::read::model::{SIGNALS, type_of};
use primitives::digest::Digest;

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
    pub components: Vec<(String, usize)>,
    /// Some data can take it without passing a processor that masks.
    pub is_unmasked: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Routes {
    pub all: Vec<Route>,
    /// Equal for equal routes. 0 if the config is unknown.
    pub fingerprint: u64,
}

/// A receiver or exporter in one pipeline.
pub(super) struct Use<'a> {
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
    pub(super) fn of(uses: Vec<Use<'_>>) -> Self {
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
    pub fn is_source(&self) -> bool {
        matches!(self.peer, Peer::Source(_))
    }

    pub fn receives_otlp(&self) -> bool {
        matches!(&self.peer, Peer::Source(name) if name == "otlp")
    }

    pub fn sends_otlp(&self) -> bool {
        let mut types = self.components.iter().map(|(id, _)| type_of(id));
        types.all(|it| it.starts_with("otlp") || matches!(it, "loadbalancing" | "load_balancing"))
    }
}
