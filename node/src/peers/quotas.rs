//! Converts rollout quotas, and the agent counts that they are computed from, to and from their protobuf form.

use std::collections::BTreeMap;

use fleet::budget::Domain;
use partition::quota::QuotaKey;
use partition::{Counted, Occupancy};
use proto::cluster::{self, Held, LaneNumber};

pub fn to_wire(counted: &Counted) -> Held {
    let domain = |(name, domain): (&String, &Domain)| cluster::Domain {
        name: name.clone(),
        agents: domain.agents,
        unhealthy: domain.unhealthy,
    };
    let waiting = counted.occupancy.waiting.iter();
    Held {
        domains: counted.occupancy.domains.iter().map(domain).collect(),
        waiting: waiting.map(|(lane, (n, _))| number(lane, *n)).collect(),
        bounds: numbers(&counted.bounds),
        count: counted.number.unwrap_or(0),
    }
}

/// Only counts are sent between nodes, so the lists of waiting agents are empty.
pub fn from_wire(held: Held) -> Counted {
    let domain = |domain: cluster::Domain| {
        let counted = Domain {
            agents: domain.agents,
            unhealthy: domain.unhealthy,
            in_flight: 0,
        };
        (domain.name, counted)
    };
    let waiting = lanes(held.waiting).into_iter();
    Counted {
        occupancy: Occupancy {
            domains: held.domains.into_iter().map(domain).collect(),
            waiting: waiting.map(|(lane, n)| (lane, (n, vec![]))).collect(),
        },
        bounds: lanes(held.bounds),
        number: Some(held.count),
    }
}

pub fn numbers(lanes: &BTreeMap<QuotaKey, u64>) -> Vec<LaneNumber> {
    lanes.iter().map(|(lane, n)| number(lane, *n)).collect()
}

pub fn lanes(numbers: Vec<LaneNumber>) -> BTreeMap<QuotaKey, u64> {
    let lane = |number: LaneNumber| {
        let lane = number.lane.unwrap_or_default();
        let lane = QuotaKey {
            rollout: lane.rollout,
            role: lane.role,
            domain: lane.domain,
        };
        (lane, number.number)
    };
    numbers.into_iter().map(lane).collect()
}

fn number(lane: &QuotaKey, number: u64) -> LaneNumber {
    let lane = cluster::Lane {
        rollout: lane.rollout.clone(),
        role: lane.role.clone(),
        domain: lane.domain.clone(),
    };
    LaneNumber {
        lane: Some(lane),
        number,
    }
}
