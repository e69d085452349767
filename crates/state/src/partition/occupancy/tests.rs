//! Compares the cached count with a full scan.

use std::sync::Arc;

use fleet::desired_state::Epoch;
use prost::Message;
use proto::store;

use super::cache::Counter;
use super::*;
use crate::inventory::{Index, IndexMirror, chunk};
use crate::ledger::{Mirror, table};
use crate::partition::arbitrary::{Draw, ID, OTHER_ID, agent, member, snapshot};

/// No limit on evaluations per count.
const ALL: usize = usize::MAX;

fn uid(n: u16) -> Uid {
    let mut bytes = [3; 16];
    bytes[..2].copy_from_slice(&n.to_be_bytes());
    Uid::from_wire(&bytes).expect("a uid")
}

/// Writes a random agent. Half of them can take an offer, so that many wait.
fn write(mirror: &mut IndexMirror, draw: &mut Draw, uid: Uid) {
    let mut agent = agent(draw);
    agent.heard_in = draw.of(&[0, 1]);
    if draw.one_in(2) {
        agent.delivery = agent.delivery.filter(|d| d.state > 2);
        agent.refused = vec![];
        agent.link = Link::Connected.into();
    }
    mirror.put(table::AGENT, uid.as_bytes(), 1, &agent.encode_to_vec());
}

/// Writes a member list with about two thirds of these agents.
fn list(mirror: &mut IndexMirror, draw: &mut Draw, id: &str, uids: &[Uid]) {
    let members = uids.iter().filter_map(|uid| {
        let member = member(draw);
        let owner = |from: Box<(Arc<str>, Arc<str>)>| store::Owner {
            family: from.0.to_string(),
            role: from.1.to_string(),
        };
        (!draw.one_in(3)).then(|| store::Member {
            uid: uid.as_bytes().to_vec(),
            role: member.role,
            wave: member.wave,
            unchanged: member.unchanged,
            taken_from: member.taken_from.map(owner),
            ..store::Member::default()
        })
    });
    let list = store::MemberChunk {
        members: members.collect(),
    };
    mirror.put(table::MEMBERS, &chunk(id, 0), 1, &list.encode_to_vec());
}

fn limits(draw: &mut Draw) -> Limits {
    let mut some = || {
        let ids = [ID, OTHER_ID].into_iter();
        ids.filter(|_| draw.one_in(3))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let (limited, back) = (some(), some());
    Limits {
        label: draw
            .of(&[None, Some("env"), Some("role")])
            .map(str::to_owned),
        limited: limited.into_iter().map(|id| (id, [].into())).collect(),
        back: back.into_iter().collect(),
    }
}

/// The reference for [`Counter::count`], which evaluates every agent.
fn count(
    columns: &Columns,
    snapshot: &Snapshot,
    re_offering: &BTreeSet<String>,
    limits: &Limits,
) -> (Occupancy, BTreeMap<QuotaKey, u64>) {
    let mut classifier = Classifier::of(columns, snapshot, re_offering, limits);
    // By borrowed names: rollout, role, domain.
    let mut in_flight: BTreeMap<(&str, &str, &str), u64> = BTreeMap::new();
    let mut waiting: BTreeMap<(&str, &str, &str), (u64, Vec<Uid>)> = BTreeMap::new();
    let mut domains: BTreeMap<&str, Domain> = BTreeMap::new();
    for row in columns.rows.values() {
        let Some(found) = classifier.classify(row) else {
            continue;
        };
        let domain = domains.entry(found.domain).or_default();
        domain.agents += 1;
        domain.unhealthy += u64::from(found.is_unhealthy());
        match found.usage {
            BudgetUse::InFlight(Some(key)) => *in_flight.entry(key).or_default() += 1,
            BudgetUse::Waiting { key, .. } => {
                let (wanted, some) = waiting.entry(key).or_default();
                *wanted += 1;
                if some.len() < NOTIFIED_MAX {
                    some.push(row.uid);
                }
            }
            _ => {}
        }
    }
    let domains = domains.into_iter();
    let waiting = waiting.into_iter();
    let seen = Occupancy {
        domains: domains
            .map(|(name, seen)| (name.to_owned(), seen))
            .collect(),
        waiting: waiting
            .map(|(key, agents)| (QuotaKey::of(key), agents))
            .collect(),
    };
    let in_flight = in_flight.into_iter();
    let in_flight = in_flight
        .map(|(key, agents)| (QuotaKey::of(key), agents))
        .collect();
    (seen, in_flight)
}

#[test]
fn a_cached_count_equals_a_full_scan() {
    let mut draw = Draw(17);
    let index = Index::default();
    let mut mirror = index.mirror();
    let uids: Vec<Uid> = (1..=300).map(uid).collect();
    uids.iter()
        .for_each(|uid| write(&mut mirror, &mut draw, *uid));
    list(&mut mirror, &mut draw, ID, &uids);
    mirror.publish();
    let mut current = Arc::new(snapshot(&mut draw));
    let mut re_offering = Arc::new(BTreeSet::new());
    let mut limited = limits(&mut draw);
    let mut counter = Counter::default();
    let (mut keys, mut most) = (BTreeSet::new(), Domain::default());
    for round in 0..2_000 {
        match draw.below(10) {
            0 => current = Arc::new(snapshot(&mut draw)),
            1 => {
                // A restore, or just a new epoch.
                let mut other = Snapshot::clone(&current);
                other.epoch = Epoch::new(draw.of(&[0, 1]), round);
                current = Arc::new(other);
            }
            2 => limited = limits(&mut draw),
            3 => {
                let all = ["web", "db"].into_iter();
                let some = all.filter(|_| draw.one_in(2)).map(str::to_owned);
                re_offering = Arc::new(some.collect());
            }
            4 => mirror.delete(table::AGENT, draw.of(&uids).as_bytes()),
            5 => {
                let id = draw.of(&[ID, OTHER_ID]);
                list(&mut mirror, &mut draw, id, &uids);
            }
            6 => mirror.delete(table::MEMBERS, &chunk(draw.of(&[ID, OTHER_ID]), 0)),
            7 if draw.one_in(4) => {
                mirror.reset();
                uids.iter()
                    .for_each(|uid| write(&mut mirror, &mut draw, *uid));
                list(&mut mirror, &mut draw, ID, &uids);
            }
            8 if draw.one_in(4) => counter = Counter::default(),
            _ => {
                for _ in 0..draw.below(20) {
                    let uid = draw.of(&uids);
                    write(&mut mirror, &mut draw, uid);
                }
            }
        }
        mirror.publish();
        let columns = index.read();
        let plain = count(&columns, &current, &re_offering, &limited);
        let cached = counter.count(&columns, &current, &re_offering, &limited, ALL);
        assert_eq!(cached, plain, "round {round}");
        let (seen, in_flight) = plain;
        keys.extend(seen.waiting.into_keys().map(|key| (false, key)));
        keys.extend(in_flight.into_keys().map(|key| (true, key)));
        for domain in seen.domains.values() {
            most.unhealthy = most.unhealthy.max(domain.unhealthy);
        }
    }
    let is_of = |rollout: &str, updating| {
        let mut keys = keys.iter();
        keys.any(|(in_flight, key)| *in_flight == updating && *key.rollout == *rollout)
    };
    assert!(most.unhealthy > 30, "{most:?}");
    assert!(["", ID, OTHER_ID].iter().all(|id| is_of(id, true)));
    assert!(["", ID, OTHER_ID].iter().all(|id| is_of(id, false)));
}

/// Agents in two domains that are all due to join a family. A third of them are unhealthy.
fn joining(agents: u16) -> (Index, IndexMirror, Arc<Snapshot>) {
    let index = Index::default();
    let mut mirror = index.mirror();
    (1..=agents).for_each(|n| join(&mut mirror, n, ["a", "b"][usize::from(n % 2)]));
    mirror.publish();
    let mut snapshot = snapshot(&mut Draw(1));
    for family in snapshot.families.iter_mut() {
        family.rollout = None;
        family.stable = Some(fleet::desired_state::RevisionNumber(1));
        for roles in family.revisions.values_mut() {
            roles.truncate(1);
            roles[0].selector = primitives::selector::Selector::parse("*").expect("a selector");
        }
    }
    snapshot.pins.clear();
    (index, mirror, Arc::new(snapshot))
}

fn join(mirror: &mut IndexMirror, n: u16, env: &str) {
    let agent = store::Agent {
        operator_labels: [("env".to_owned(), env.to_owned())].into(),
        capabilities: proto::opamp::AgentCapabilities::AcceptsRemoteConfig as u64,
        link: Link::Connected.into(),
        health: Some(store::HealthState {
            healthy: is_healthy(n),
            ..store::HealthState::default()
        }),
        ..store::Agent::default()
    };
    mirror.put(table::AGENT, uid(n).as_bytes(), 1, &agent.encode_to_vec());
}

/// Every third agent is unhealthy, and so needs no quota.
fn is_healthy(n: u16) -> bool {
    !n.is_multiple_of(3)
}

fn by_env() -> Limits {
    Limits {
        label: Some("env".into()),
        ..Limits::default()
    }
}

#[test]
fn the_first_waiting_agents_are_listed_and_unhealthy_ones_do_not_wait() {
    let (index, _mirror, snapshot) = joining(4_500);
    let (columns, no_families) = (index.read(), Arc::default());
    let mut counter = Counter::default();
    for limits in [
        Limits {
            label: None,
            ..by_env()
        },
        by_env(),
    ] {
        let plain = count(&columns, &snapshot, &no_families, &limits);
        for _ in 0..2 {
            let cached = counter.count(&columns, &snapshot, &no_families, &limits, ALL);
            assert_eq!(cached, plain);
        }
    }
    let (seen, in_flight) = count(&columns, &snapshot, &no_families, &by_env());
    let domain = Domain {
        agents: 2_250,
        unhealthy: 750,
        in_flight: 0,
    };
    let domains = ["a", "b"].map(|name| (name.to_owned(), domain));
    assert_eq!((seen.domains, in_flight), (domains.into(), [].into()));
    let uids = |odd: u16| {
        let all = (1..=4_500).filter(|n| n % 2 == odd && is_healthy(*n));
        all.map(uid).take(1_000).collect::<Vec<_>>()
    };
    let waiting: Vec<_> = seen.waiting.into_values().collect();
    assert_eq!(waiting, [(1_500, uids(0)), (1_500, uids(1))]);
}

#[test]
fn only_changed_agents_are_evaluated_again() {
    let (index, mut mirror, snapshot) = joining(300);
    let no_families = Arc::default();
    let mut counter = Counter::default();
    let mut evaluated = |snapshot: &Arc<Snapshot>| {
        let before = counter.evaluated;
        counter.count(&index.read(), snapshot, &no_families, &by_env(), ALL);
        counter.evaluated - before
    };
    assert_eq!((evaluated(&snapshot), evaluated(&snapshot)), (300, 0));
    let mut stamped = Snapshot::clone(&snapshot);
    stamped.epoch = Epoch(stamped.epoch.0 + 1);
    let stamped = Arc::new(stamped);
    assert_eq!(evaluated(&stamped), 0);
    (1..=3).for_each(|n| join(&mut mirror, n, "c"));
    mirror.publish();
    assert_eq!((evaluated(&stamped), evaluated(&stamped)), (3, 0));
    list(&mut mirror, &mut Draw(1), ID, &[uid(1)]);
    mirror.publish();
    assert_eq!((evaluated(&stamped), evaluated(&stamped)), (300, 0));
}

#[test]
fn labels_that_agents_had_once_are_forgotten() {
    let (index, mut mirror, snapshot) = joining(10);
    let no_families = Arc::default();
    let mut counter = Counter::default();
    for round in 0..500 {
        (1..=10).for_each(|n| join(&mut mirror, n, &format!("{round}-{n}")));
        mirror.publish();
        let columns = index.read();
        let cached = counter.count(&columns, &snapshot, &no_families, &by_env(), ALL);
        assert_eq!(cached, count(&columns, &snapshot, &no_families, &by_env()));
        assert!(counter.findings() < 2_000, "round {round}");
    }
}

#[test]
fn an_offer_in_flight_counts_even_if_it_needed_no_quota() {
    let (index, mut mirror, snapshot) = joining(4);
    let back = Limits {
        back: [ID.to_owned()].into(),
        ..by_env()
    };
    let agent = store::Agent {
        operator_labels: [("env".to_owned(), "a".to_owned())].into(),
        link: Link::Connected.into(),
        delivery: Some(store::Delivery {
            rollout: ID.to_owned(),
            role: "agent".to_owned(),
            hash: vec![7; 32],
            state: store::DeliveryState::Applying.into(),
            ..store::Delivery::default()
        }),
        ..store::Agent::default()
    };
    mirror.put(table::AGENT, uid(9).as_bytes(), 1, &agent.encode_to_vec());
    mirror.publish();
    let no_families = Arc::default();
    let (_, in_flight) =
        Counter::default().count(&index.read(), &snapshot, &no_families, &back, ALL);
    let key = QuotaKey::of((ID, "agent", "a"));
    assert_eq!(in_flight, BTreeMap::from([(key, 1)]));
}

#[test]
fn a_partial_count_omits_only_waiting_agents() {
    let (index, mut mirror, snapshot) = joining(300);
    let no_families = Arc::default();
    let (whole, in_flight) = count(&index.read(), &snapshot, &no_families, &by_env());
    let mut counter = Counter::default();
    let mut in_parts = |snapshot: &Arc<Snapshot>| {
        let (seen, updating) = counter.count(&index.read(), snapshot, &no_families, &by_env(), 100);
        assert_eq!((&seen.domains, &updating), (&whole.domains, &in_flight));
        let waiting = seen.waiting.into_values();
        waiting.flat_map(|(_, uids)| uids).collect::<BTreeSet<_>>()
    };
    let up_to = |n| {
        (1..=n)
            .filter(|n| is_healthy(*n))
            .map(uid)
            .collect::<BTreeSet<_>>()
    };
    let all = up_to(300);
    for found in [up_to(100), up_to(200), all.clone(), all.clone()] {
        assert_eq!(in_parts(&snapshot), found);
    }
    // Once all agents have been evaluated, changed ones are evaluated at once.
    (1..=3).for_each(|n| join(&mut mirror, n, ["a", "b"][usize::from(n % 2)]));
    mirror.publish();
    assert_eq!(in_parts(&snapshot), all);
}

#[test]
fn every_agent_is_reached_even_if_each_count_invalidates_the_cache() {
    let (index, _mirror, snapshot) = joining(300);
    let no_families = Arc::default();
    let mut counter = Counter::default();
    let mut uids: BTreeSet<Uid> = BTreeSet::new();
    for round in 0..4 {
        let limits = Limits {
            back: [format!("ro-{round}")].into(),
            ..by_env()
        };
        let (seen, _) = counter.count(&index.read(), &snapshot, &no_families, &limits, 100);
        uids.extend(seen.waiting.into_values().flat_map(|(_, uids)| uids));
    }
    assert_eq!(uids.len(), 200, "all that are well");
}
