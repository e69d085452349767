//! The map of flows: merges the partitions' cohorts, and converts the map for the API.

mod queries;

use std::collections::BTreeMap;

use fleet::flows::{
    self, Cohort, Edge, Gateways, Node, Place, Subject, Totals, Traffic, peer_name,
};
use foldhash::HashMap;
use itertools::Itertools;
use otelconfig::read::model::SIGNALS;
use otelconfig::read::search::Peer;
use primitives::wording::thousands;
use proto::api::{self, FlowNodeKind};
use tonic::Status;

use super::filter::Filter;
use crate::Api;

/// Of sources, of roles and of destinations.
const NODES_DEFAULT: usize = 10;
const NODES_MAX: usize = 1000;
/// A map with more is folded further, which keeps the response below gRPC's usual 4 MiB.
const EDGES_MAX: usize = 10_000;
const VIA_MAX: usize = 8;

/// The connected agents of all partitions, and the roles that receive from them.
pub(crate) struct Survey {
    cohorts: Vec<Cohort>,
    gateways: Gateways,
}

impl Api {
    pub(crate) fn flows(&self, request: &api::GetFlowsRequest) -> Result<api::FlowMap, Status> {
        let filter = Filter::new(&request.selector, "", "connected")?.with_family(&request.family);
        Ok(self.survey_flows(filter).map(request.limit))
    }

    /// Blocks while it reads the partitions.
    pub(crate) fn survey_connected(&self, selector: &str) -> Result<Survey, Status> {
        Ok(self.survey_flows(Filter::new(selector, "", "connected")?))
    }

    fn survey_flows(&self, filter: Filter) -> Survey {
        let parts = self.node.gather(&queries::Cohorts(filter.clone()));
        let cohorts = merged(parts.flatten());
        let gateways = self.gateways(filter, &cohorts);
        Survey { cohorts, gateways }
    }

    fn gateways(&self, filter: Filter, cohorts: &[Cohort]) -> Gateways {
        let routes = cohorts.iter().flat_map(|it| &it.routes.all);
        let hosts = routes.flat_map(|it| match &it.peer {
            Peer::Hosts(hosts) => &hosts[..],
            _ => &[],
        });
        let sorted = hosts.sorted_by_cached_key(|it| flows::address::split(it));
        let addresses = sorted.dedup().cloned().collect();
        let mut gateways = Gateways::new();
        for (address, roles) in self
            .node
            .gather(&queries::Receivers { filter, addresses })
            .flatten()
        {
            gateways.entry(address).or_default().extend(roles);
        }
        gateways
    }
}

impl Survey {
    pub fn totals(&self) -> BTreeMap<Subject, Totals> {
        flows::totals(&self.cohorts, &self.gateways)
    }

    /// `limit` is as in the request.
    pub fn map(&self, limit: u32) -> api::FlowMap {
        let Survey { cohorts, gateways } = self;
        let mut limit = match limit as usize {
            0 => NODES_DEFAULT,
            limit => limit.min(NODES_MAX),
        };
        let mut map = flows::draw(cohorts, gateways, limit);
        while map.edges.len() > EDGES_MAX {
            limit /= 2;
            map = flows::draw(cohorts, gateways, limit);
        }
        let unknown = cohorts.iter().filter(|it| !it.routes.is_known());

        api::FlowMap {
            nodes: map.nodes.iter().map(node).collect(),
            edges: map
                .edges
                .iter()
                .map(|(ends, it)| edge(&map.nodes, *ends, it))
                .collect(),
            agents: cohorts.iter().map(|it| it.agents).sum(),
            measured: cohorts.iter().map(|it| it.measured).sum(),
            unknown_config: unknown.map(|it| it.agents).sum(),
            unreadable: vec![],
        }
    }
}

fn merged(parts: impl Iterator<Item = Cohort>) -> Vec<Cohort> {
    let mut merged: HashMap<(String, u64), Cohort> = HashMap::default();
    for part in parts {
        merged
            .entry((part.role.clone(), part.routes.fingerprint))
            .and_modify(|it| it.merge(&part))
            .or_insert(part);
    }
    merged.into_values().collect()
}

fn node(node: &Node<'_>) -> api::FlowNode {
    let (kind, plural, name) = match node.places[0] {
        Place::Role("") => (FlowNodeKind::Role, "roles", "no family".to_owned()),
        Place::Role(role) => (FlowNodeKind::Role, "roles", role.to_owned()),
        Place::Peer(peer @ Peer::Source(_)) => (FlowNodeKind::Source, "sources", peer_name(peer)),
        Place::Peer(peer) => (FlowNodeKind::Destination, "destinations", peer_name(peer)),
    };
    let mut shown = api::FlowNode {
        kind: kind.into(),
        name,
        traffic: Some(traffic(&node.traffic)),
        ..api::FlowNode::default()
    };
    match node.places[..] {
        [Place::Role(role)] => shown.role = role.to_owned(),
        [Place::Peer(peer)] => shown.search = Some(search(peer)),
        ref folded => {
            shown.folded = folded.len() as u32;
            shown.name = format!("{} other {plural}", thousands(folded.len() as u64));
        }
    }
    shown
}

fn edge(nodes: &[Node<'_>], (source, target): (usize, usize), edge: &Edge<'_>) -> api::FlowEdge {
    let joins_roles = [source, target]
        .iter()
        .all(|at| matches!(nodes[*at].places[0], Place::Role(_)));
    api::FlowEdge {
        via: edge
            .peers
            .iter()
            .filter(|_| joins_roles)
            .take(VIA_MAX)
            .map(|it| peer_name(it))
            .collect(),
        source: source as u32,
        target: target as u32,
        traffic: Some(traffic(&edge.traffic)),
        search: edge
            .peers
            .first()
            .filter(|_| edge.peers.len() == 1)
            .map(|it| search(it)),
    }
}

fn search(peer: &Peer) -> api::ConfigSearch {
    let mut search = api::ConfigSearch::default();
    match peer {
        Peer::Source(name) => search.has.push(format!("receiver:{name}")),
        Peer::Local(name) | Peer::Unknown(name) => search.has.push(format!("exporter:{name}")),
        Peer::Hosts(hosts) => search.sends_to.clone_from(hosts),
    }
    search
}

fn traffic(traffic: &Traffic) -> api::FlowTraffic {
    let rate = |at: usize| api::SignalRate {
        signal: SIGNALS[at].to_owned(),
        per_second: traffic.rates[at],
    };
    api::FlowTraffic {
        rates: (0..SIGNALS.len())
            .filter(|at| traffic.signals[*at])
            .map(rate)
            .collect(),
        bytes_per_second: traffic.bytes(),
        failed: traffic.failed,
        agents: traffic.agents,
        measured: traffic.measured,
        losing: traffic.losing,
        backlog: traffic.backlog,
        source_stopped: traffic.source_stopped,
        unmasked: traffic.unmasked,
    }
}
