//! What enters and leaves the fleet, each family and each destination.

use std::collections::BTreeMap;

use otelconfig::family::split_owner;

use super::{Cohort, Gateways, Place, Traffic, draw, peer_name};

/// What a total is about. With neither field, it is the fleet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    pub family: Option<String>,
    pub destination: Option<String>,
}

/// Rates are records per second. The other numbers count connected agents.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Totals {
    pub received: f64,
    pub sent: f64,
    /// Records that exporters could not send or queue.
    pub failed: f64,
    pub agents: u64,
    pub measured: u64,
    /// In the order of [`crate::reasons::DeliveryFilter::ALL`].
    pub troubled: [u64; 3],
}

impl Subject {
    pub fn new(family: Option<&str>, destination: Option<&str>) -> Self {
        Subject {
            family: family.map(str::to_owned),
            destination: destination.map(str::to_owned),
        }
    }
}

impl Totals {
    fn count_agents(&mut self, traffic: &Traffic) {
        self.agents += traffic.agents;
        self.measured += traffic.measured;

        let troubled = [traffic.losing, traffic.backlog, traffic.source_stopped];
        for (total, more) in self.troubled.iter_mut().zip(troubled) {
            *total += more;
        }
    }
}

/// The mean of several readings of [`totals`]. The numbers of agents are those of the last.
#[derive(Default)]
pub struct Mean {
    /// Each with the number of readings in which it was measured.
    sums: BTreeMap<Subject, (Totals, u32)>,
}

impl Mean {
    pub fn add(&mut self, reading: BTreeMap<Subject, Totals>) {
        let mut earlier = std::mem::take(&mut self.sums);
        for (subject, mut totals) in reading {
            let (sum, count) = earlier.remove(&subject).unwrap_or_default();
            totals.received += sum.received;
            totals.sent += sum.sent;
            totals.failed += sum.failed;
            self.sums
                .insert(subject, (totals, count + u32::from(totals.measured > 0)));
        }
    }

    pub fn finish(self) -> BTreeMap<Subject, Totals> {
        let divide = |(subject, (sum, count)): (Subject, (Totals, u32))| {
            let count = f64::from(count.max(1));
            let mean = Totals {
                received: sum.received / count,
                sent: sum.sent / count,
                failed: sum.failed / count,
                ..sum
            };
            (subject, mean)
        };
        self.sums.into_iter().map(divide).collect()
    }
}

/// Agents without a family count only for the fleet.
const NO_FAMILY: &str = "";

/// A record that passes a gateway is received once and sent once, unless the gateway is another family's.
pub fn totals(cohorts: &[Cohort], gateways: &Gateways) -> BTreeMap<Subject, Totals> {
    let map = draw(cohorts, gateways, usize::MAX);
    let mut all: BTreeMap<Subject, Totals> = BTreeMap::new();
    let mut update =
        |family: Option<&str>, destination: Option<&str>, change: &dyn Fn(&mut Totals)| {
            if family != Some(NO_FAMILY) {
                change(all.entry(Subject::new(family, destination)).or_default());
            }
        };

    for node in &map.nodes {
        if let Place::Role(role) = node.places[0] {
            for family in [None, Some(split_owner(role).0)] {
                update(family, None, &|it| it.count_agents(&node.traffic));
            }
        }
    }

    for ((from, to), edge) in &map.edges {
        let traffic = &edge.traffic;
        let receive = |it: &mut Totals| it.received += traffic.total();
        let fail = |it: &mut Totals| it.failed += traffic.failed;
        let send = |it: &mut Totals| {
            it.sent += traffic.total();
            fail(it);
        };
        let deliver = |it: &mut Totals| {
            send(it);
            it.count_agents(traffic);
        };

        match (map.nodes[*from].places[0], map.nodes[*to].places[0]) {
            (Place::Peer(_), Place::Role(role)) => {
                update(None, None, &receive);
                update(Some(split_owner(role).0), None, &receive);
            }
            (Place::Role(role), Place::Peer(peer)) => {
                let destination = peer_name(peer);
                for family in [None, Some(split_owner(role).0)] {
                    update(family, None, &send);
                    update(family, Some(&destination), &deliver);
                }
            }
            (Place::Role(role), Place::Role(gateway)) => {
                let (sender, receiver) = (split_owner(role).0, split_owner(gateway).0);
                update(None, None, &fail);
                if sender == receiver {
                    update(Some(sender), None, &fail);
                    continue;
                }

                update(Some(sender), None, &send);
                update(Some(receiver), None, &receive);
                // On the sender's own map, another family's gateway is a destination.
                if let [peer] = Vec::from_iter(&edge.peers)[..] {
                    update(Some(sender), Some(&peer_name(peer)), &deliver);
                }
            }
            (Place::Peer(_), Place::Peer(_)) => {}
        }
    }
    all
}
