//! Joins cohorts into a graph of sources, roles and destinations, and folds what does not fit.

use std::collections::{BTreeMap, BTreeSet};

use super::{Cohort, Peer, Route, Tally};

/// By host and port, the roles that are known to receive there.
pub type Gateways = BTreeMap<String, BTreeSet<String>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place<'a> {
    Peer(&'a Peer),
    /// See [`Cohort::role`].
    Role(&'a str),
}

/// Rates are records per second. The other numbers count agents, each once.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Traffic {
    /// Whether each of [`otelconfig::read::model::SIGNALS`] is configured.
    pub signals: [bool; 4],
    /// `None` if no agent reports it.
    pub rates: [Option<f64>; 4],
    /// As in a cohort's tally.
    bytes: f64,
    weighed: f64,
    pub failed: f64,
    pub agents: u64,
    pub measured: u64,
    pub losing: u64,
    pub backlog: u64,
    pub source_stopped: u64,
    pub unmasked: u64,
}

#[derive(Debug)]
pub struct Node<'a> {
    /// Several if it is folded.
    pub places: Vec<Place<'a>>,
    /// What a source or a role sends, or what a destination gets.
    pub traffic: Traffic,
}

#[derive(Debug, Default)]
pub struct Edge<'a> {
    pub traffic: Traffic,
    /// Those of the routes that it stands for.
    pub peers: BTreeSet<&'a Peer>,
}

#[derive(Debug, Default)]
pub struct Map<'a> {
    /// Sources, then roles, then destinations. Within each, those that lose data come first, then those with
    /// another trouble, and then the busiest.
    pub nodes: Vec<Node<'a>>,
    /// By the indexes of their nodes, in the direction of the data.
    pub edges: BTreeMap<(usize, usize), Edge<'a>>,
}

/// A cohort in the graph. Nodes are indexes.
struct Member<'a> {
    cohort: &'a Cohort,
    role: usize,
    /// Each route, with the node at its other end.
    links: Vec<(&'a Route, usize, Traffic)>,
}

/// Has at most `limit` each of sources, roles and destinations. The last one stands for all that do not fit.
pub fn draw<'a>(cohorts: &'a [Cohort], gateways: &'a Gateways, limit: usize) -> Map<'a> {
    let (mut indexes, mut places) = (BTreeMap::new(), Vec::new());
    let mut index = |place| {
        *indexes.entry(place).or_insert_with(|| {
            places.push(place);
            places.len() - 1
        })
    };
    let receiving = cohorts
        .iter()
        .filter(|it| it.routes.all.iter().any(Route::receives_otlp));
    let receiving: BTreeSet<&str> = receiving.map(|it| &*it.role).collect();
    let member = |cohort: &'a Cohort| {
        let role = index(Place::Role(&cohort.role));
        let link = |(route, tally): (&'a Route, _)| {
            let gateway = gateway(&route.peer, gateways)
                .filter(|it| *it != cohort.role && route.sends_otlp() && receiving.contains(it));
            let end = index(gateway.map_or(Place::Peer(&route.peer), Place::Role));
            (route, end, Traffic::of(route, tally, cohort.agents))
        };
        Member {
            cohort,
            role,
            links: cohort
                .routes
                .all
                .iter()
                .zip(&cohort.tallies)
                .map(link)
                .collect(),
        }
    };
    let mut members: Vec<_> = cohorts.iter().map(member).collect();
    subtract_forwarded(&mut members, places.len());

    let (nodes, node_of) = fold(&places, &members, limit);
    let mut map = Map {
        nodes,
        edges: BTreeMap::new(),
    };
    for member in &members {
        map.add(member, &node_of);
    }
    map
}

/// The one role that receives at all of a peer's hosts.
fn gateway<'g>(peer: &Peer, gateways: &'g Gateways) -> Option<&'g str> {
    let Peer::Hosts(hosts) = peer else {
        return None;
    };
    let roles = gateways.get(hosts.first()?).filter(|it| it.len() == 1)?;
    let is_shared = hosts.iter().all(|it| gateways.get(it) == Some(roles));
    roles.first().filter(|_| is_shared).map(String::as_str)
}

/// A gateway's OTLP receivers also count what other roles send it. That has edges of its own, so the source keeps only the rest.
fn subtract_forwarded(members: &mut [Member<'_>], places: usize) {
    let mut totals = vec![[Traffic::default(); 2]; places];
    for member in &*members {
        for (route, end, traffic) in &member.links {
            if route.receives_otlp() {
                totals[member.role][0].add_rates(traffic);
            } else {
                totals[*end][1].add_rates(traffic);
            }
        }
    }
    for member in members {
        let [accepted, forwarded] = &totals[member.role];
        for (_, _, traffic) in member.links.iter_mut().filter(|it| it.0.receives_otlp()) {
            for (signal, rate) in traffic.rates.iter_mut().enumerate() {
                if let (Some(rate), Some(accepted), Some(forwarded)) =
                    (rate, accepted.rates[signal], forwarded.rates[signal])
                {
                    *rate *= if forwarded < accepted {
                        1.0 - forwarded / accepted
                    } else {
                        0.0
                    };
                }
            }
        }
    }
}

/// The nodes without their traffic, and the index of each place's node.
fn fold<'a>(
    places: &[Place<'a>],
    members: &[Member<'_>],
    limit: usize,
) -> (Vec<Node<'a>>, Vec<usize>) {
    let mut totals = vec![Traffic::default(); places.len()];
    for member in members {
        for (_, end, traffic) in &member.links {
            totals[*end].add(traffic);
            totals[member.role].add(traffic);
        }
    }
    let mut order = Vec::from_iter(0..places.len());
    order.sort_by_cached_key(|at| {
        let traffic = &totals[*at];
        // Numbers that are not negative have the order of their bits.
        let weight = (
            traffic.losing > 0,
            traffic.backlog + traffic.source_stopped > 0,
            traffic.total().abs().to_bits(),
            traffic.agents,
        );
        (places[*at].column(), std::cmp::Reverse(weight), places[*at])
    });
    let (mut nodes, mut node_of) = (Vec::new(), vec![0; places.len()]);
    for column in order.chunk_by(|a, b| places[*a].column() == places[*b].column()) {
        let (single, rest) = column.split_at(limit.clamp(1, column.len()) - 1);
        for folded in single.chunks(1).chain([rest]) {
            folded.iter().for_each(|at| node_of[*at] = nodes.len());
            nodes.push(Node {
                places: folded.iter().map(|at| places[*at]).collect(),
                traffic: Traffic::default(),
            });
        }
    }
    (nodes, node_of)
}

impl Place<'_> {
    fn column(self) -> u8 {
        match self {
            Place::Peer(Peer::Source(_)) => 0,
            Place::Role(_) => 1,
            Place::Peer(_) => 2,
        }
    }
}

impl<'a> Map<'a> {
    fn add(&mut self, member: &Member<'a>, node_of: &[usize]) {
        let (role, cohort) = (node_of[member.role], member.cohort);
        let mut sent = Traffic {
            agents: cohort.agents,
            measured: cohort.measured,
            losing: cohort.losing,
            backlog: cohort.backlog,
            source_stopped: cohort.source_stopped,
            ..Traffic::default()
        };
        let mut links = Vec::from_iter(&member.links);
        links.sort_by_key(|it| node_of[it.1]);
        for links in links.chunk_by(|a, b| node_of[a.1] == node_of[b.1]) {
            let (route, end, mut traffic) = *links[0];
            links[1..].iter().for_each(|it| traffic.add_route(&it.2));
            let end = node_of[end];
            if !route.is_source() {
                sent.add_route(&traffic);
            }
            if matches!(self.nodes[end].places[0], Place::Peer(_)) {
                self.nodes[end].traffic.add(&traffic);
            }
            // A role and its gateway can be folded into one node.
            if end != role {
                let ends = if route.is_source() {
                    (end, role)
                } else {
                    (role, end)
                };
                let edge = self.edges.entry(ends).or_default();
                edge.traffic.add(&traffic);
                edge.peers.extend(links.iter().map(|it| &it.0.peer));
            }
        }
        self.nodes[role].traffic.add(&sent);
    }
}

impl Traffic {
    fn of(route: &Route, tally: &Tally, agents: u64) -> Self {
        let signals = std::array::from_fn(|at| route.components.iter().any(|it| it.1 == at));
        Traffic {
            signals,
            rates: std::array::from_fn(|at| {
                tally
                    .passed
                    .get(at)
                    .copied()
                    .filter(|_| signals[at] && tally.measured > 0)
            }),
            bytes: tally.bytes,
            weighed: tally.weighed,
            failed: tally.failed,
            agents,
            measured: tally.measured,
            losing: tally.losing,
            backlog: tally.backlog,
            source_stopped: tally.source_stopped,
            unmasked: if route.is_unmasked { agents } else { 0 },
        }
    }

    /// Per second. `None` unless the bytes of all its records are counted.
    pub fn bytes(&self) -> Option<f64> {
        (self.bytes > 0.0 && self.weighed >= self.total() * 0.999).then_some(self.bytes)
    }

    /// Of all signals.
    pub fn total(&self) -> f64 {
        self.rates.iter().flatten().sum()
    }

    fn add_rates(&mut self, other: &Traffic) {
        for (at, rate) in self.rates.iter_mut().enumerate() {
            self.signals[at] |= other.signals[at];
            *rate = other.rates[at].map(|it| it + rate.unwrap_or(0.0)).or(*rate);
        }
        self.bytes += other.bytes;
        self.weighed += other.weighed;
        self.failed += other.failed;
    }

    /// Adds other agents.
    fn add(&mut self, other: &Traffic) {
        self.add_rates(other);
        self.agents += other.agents;
        self.measured += other.measured;
        self.losing += other.losing;
        self.backlog += other.backlog;
        self.source_stopped += other.source_stopped;
        self.unmasked += other.unmasked;
    }

    /// Adds another route of the same agents.
    fn add_route(&mut self, other: &Traffic) {
        self.add_rates(other);
        self.measured = self.measured.min(other.measured);
        self.losing = self.losing.max(other.losing);
        self.backlog = self.backlog.max(other.backlog);
        self.source_stopped = self.source_stopped.max(other.source_stopped);
        self.unmasked = self.unmasked.max(other.unmasked);
    }
}
