//! The catalog against a plain scan of the rows, over seeded sequences of changes.

use std::collections::BTreeMap;

use fleet::desired_state::{Epoch, OwnerChange, RevisionNumber, SnapshotFamily, SnapshotRole};
use primitives::digest::Digest;
use primitives::selector::Selector;
use prost::Message;
use proto::store;

use proto::opamp::AgentCapabilities::{AcceptsRemoteConfig, ReportsHealth};

use super::*;
use crate::inventory::IndexMirror;
use crate::ledger::{Mirror, table::AGENT};
use crate::partition::{StateContext, desired_of, is_quiet, state_of};

const SELECTORS: [&str; 7] = [
    "*",
    "env = prod",
    "env != prod",
    "label:env",
    "!zone, env",
    "host.name = web-1*",
    "zone notin (a)",
];
const TEXTS: [&str; 9] = [
    "WEB-1", "prod", "ZONE", "straße", "refused", "0a", "1web", "dprod", "-",
];

struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }

    fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len() as u64) as usize]
    }
}

fn uid(number: u64) -> Uid {
    Uid::from_wire(&Digest::of("uid", &[&number.to_le_bytes()]).as_bytes()[..16]).unwrap()
}

fn config(name: &str) -> Digest {
    Digest::of("test", &[name.as_bytes()])
}

fn snapshot(selector: &str, delivery: &str) -> Arc<Snapshot> {
    let role = SnapshotRole {
        name: "agent".into(),
        selector: Selector::parse(selector).unwrap(),
        delivery: config(delivery).into(),
        baseline: config("baseline"),
        needs: Arc::default(),
        collector: None,
    };
    let family = SnapshotFamily {
        beside: vec![],
        name: "web".into(),
        precedence: 1,
        approvals: Default::default(),
        stable: Some(RevisionNumber(1)),
        revisions: BTreeMap::from([(RevisionNumber(1), vec![role])]),
        owner_change: OwnerChange::Ask,
        rollout: None,
        returns: Default::default(),
        tokens: Default::default(),
        rolled_back: vec![],
        unfinished: vec![],
    };
    Arc::new(Snapshot {
        epoch: Epoch(1),
        families: vec![family].into(),
        ..Snapshot::default()
    })
}

fn agent(dice: &mut Dice, now_ms: u64) -> store::Agent {
    let name = format!(
        "{}-{}",
        dice.pick(&["web", "WEB", "Straße"]),
        dice.below(30)
    );
    let facts = [
        ("env", dice.pick(&["prod", "dev", ""])),
        ("host.name", name.as_str()),
        ("zone", dice.pick(&["a", "b"])),
    ];
    let attributes = facts
        .iter()
        .filter(|_| dice.below(4) > 0)
        .map(|(key, value)| store::Attribute {
            key: (*key).into(),
            value: (*value).into(),
            identifying: false,
        });
    store::Agent {
        attributes: attributes.collect(),
        operator_labels: (dice.below(5) == 0)
            .then(|| ("env".into(), "prod".into()))
            .into_iter()
            .collect(),
        link: dice
            .pick(&[
                store::Link::Connected,
                store::Link::Connected,
                store::Link::Lost,
            ])
            .into(),
        transport: dice.pick(&["http", "websocket"]).into(),
        capabilities: ReportsHealth as u64 | dice.pick(&[0, AcceptsRemoteConfig as u64]),
        health: Some(store::HealthState {
            healthy: dice.below(3) > 0,
            since_ms: now_ms,
            last_error: dice.pick(&["", "connection Refused"]).into(),
            ..store::HealthState::default()
        }),
        delivery: (dice.below(4) > 0).then(|| store::Delivery {
            hash: config("a").as_bytes().to_vec(),
            state: store::DeliveryState::Applied.into(),
            family: "web".into(),
            role: "agent".into(),
            revision: 1,
            was_healthy: true,
            ..store::Delivery::default()
        }),
        alias_of: if dice.below(20) == 0 {
            vec![1; 16]
        } else {
            vec![]
        },
        ..store::Agent::default()
    }
}

fn change(mirror: &mut IndexMirror, dice: &mut Dice, now_ms: u64) {
    for _ in 0..dice.pick(&[0, 1, 1, 5, 5, 40, 200]) {
        let key = *uid(dice.below(60)).as_bytes();
        match dice.below(8) {
            0 => mirror.delete(AGENT, &key),
            _ => mirror.put(AGENT, &key, 1, &agent(dice, now_ms).encode_to_vec()),
        }
    }
    mirror.publish();
}

fn sorted(selection: &Selection<'_>) -> Vec<Uid> {
    selection
        .uids()
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect()
}

#[test]
#[expect(
    clippy::too_many_lines,
    reason = "one comparison for each kind of question"
)]
fn the_catalog_answers_as_a_scan_of_the_rows_does() {
    let mut states = BTreeSet::new();
    for seed in 0..4 {
        let (mut dice, index, mut catalog) = (Dice(seed), Index::default(), Catalog::default());
        let (mut mirror, mut now_ms, mut desired) = (index.mirror(), 1_000_000, snapshot("*", "a"));
        for step in 0..60 {
            if dice.below(25) == 0 {
                mirror.reset();
            }
            if dice.below(6) == 0 {
                desired = snapshot(dice.pick(&SELECTORS), dice.pick(&["a", "a", "b"]));
            }
            change(&mut mirror, &mut dice, now_ms);
            now_ms += dice.below(25_000);
            catalog.refresh(&index, &desired, now_ms);
            let is_overdue = |uid: &Uid| (u64::from(uid.as_bytes()[0]) + step).is_multiple_of(3);
            let overdue = catalog.uids().iter().filter(|uid| is_overdue(uid));
            catalog.set_presence(overdue.map(|uid| (*uid, true)).collect(), 0);

            let columns = index.read();
            let rows = || columns.agents();
            let scan = |holds: &dyn Fn(&Row) -> bool| -> Vec<Uid> {
                rows().filter(|row| holds(row)).map(|row| row.uid).collect()
            };
            let connected: Vec<Uid> = columns.watched.connected.keys().copied().collect();
            assert_eq!(connected, scan(&|row| row.link == store::Link::Connected));
            assert_eq!(
                columns.watched.lost,
                scan(&|row| row.link == store::Link::Lost).len() as u64
            );
            let all = || catalog.select(|_| true);
            for text in SELECTORS {
                let selector = Selector::parse(text).unwrap();
                assert_eq!(
                    sorted(&all().matching(&selector)),
                    scan(&|row| selector.matches(row)),
                    "{seed} {step} {text}"
                );
                assert_eq!(
                    catalog.owned_or_matching("web", [&selector].into_iter()),
                    scan(&|row| row.owner().is_some() || selector.matches(row)),
                    "{seed} {step} {text}"
                );
            }
            for text in TEXTS {
                let has = |other: &str| other.to_lowercase().contains(&text.to_lowercase());
                let expected = scan(&|row| {
                    has(&row.uid.to_string())
                        || has(&row.health_error)
                        || row.facts().any(|(k, v)| has(k) || has(v))
                });
                assert_eq!(
                    sorted(&all().containing(text)),
                    expected,
                    "{seed} {step} {text}"
                );
            }
            let state = |row: &Row| {
                let beside = StateContext {
                    unchanged: false,
                    silent: is_overdue(&row.uid) && !is_quiet(row),
                    now_ms,
                };
                state_of(row, &desired_of(row, None, &desired), beside)
            };
            states.extend(rows().map(|row| state(row).name()));
            for name in &states {
                let expected = scan(&|row| state(row).name() == *name);
                assert_eq!(
                    sorted(&catalog.select(|cohort| cohort.state.name() == *name)),
                    expected,
                    "{seed} {step} {name}"
                );
                let cohorts = catalog
                    .classes()
                    .flatten()
                    .filter(|cohort| cohort.state.name() == *name);
                assert_eq!(
                    cohorts.map(|cohort| cohort.agents).sum::<u64>(),
                    expected.len() as u64
                );
            }
            let listed: Vec<Uid> = (0..30)
                .map(uid)
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect();
            let (among, unknown) = all().among(&listed);
            assert_eq!(sorted(&among), scan(&|row| listed.contains(&row.uid)));
            assert_eq!(unknown.len() as u64 + among.count(), 30);
        }
    }
    for expected in [
        "converged",
        "soaking",
        "failed",
        "pending pickup",
        "not reached",
        "unassigned",
        "report only",
    ] {
        assert!(
            states.contains(expected),
            "no agent was {expected}: {states:?}"
        );
    }
}

#[test]
fn a_catalog_that_missed_changes_reads_every_row_and_does_not_keep_old_slots() {
    let (mut dice, index, mut catalog) = (Dice(1), Index::default(), Catalog::default());
    let (mut mirror, desired) = (index.mirror(), snapshot("*", "a"));
    let mut put = |number: u64, times: usize| {
        for _ in 0..times {
            let agent = store::Agent {
                alias_of: vec![],
                ..agent(&mut dice, 0)
            };
            mirror.put(AGENT, uid(number).as_bytes(), 1, &agent.encode_to_vec());
        }
        mirror.publish();
    };
    catalog.refresh(&index, &desired, 0);
    put(1, 1);
    put(2, 33_000);
    catalog.refresh(&index, &desired, 0);
    assert!(catalog.uids().contains(&uid(1)));
    for _ in 0..3 * SLACK {
        put(2, 1);
        catalog.refresh(&index, &desired, 0);
    }
    let slots: usize = catalog.tables.iter().map(|table| table.classes.len()).sum();
    assert!(slots <= SLACK + 8, "{slots} slots for two agents");
}
