//! Random agents, members and snapshots, for tests that compare a cache with a full recomputation.

use std::collections::BTreeMap;

use fleet::desired_state::{
    Epoch, ExpiredPin, OwnerChange, PinTarget, RevisionNumber, Rollback, Scope, Snapshot,
    SnapshotFamily, SnapshotPin, SnapshotRole, SnapshotRollout,
};
use primitives::digest::Digest;
use primitives::selector::Selector;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};

use crate::inventory::Member;

pub(crate) const ID: &str = "ro-1";
pub(crate) const OTHER_ID: &str = "ro-2";
pub(crate) const NOW_MS: u64 = 1_000_000;
pub(crate) const ROLES: [&str; 2] = ["agent", "gateway"];

/// A deterministic random number generator.
pub(crate) struct Draw(pub(crate) u64);

impl Draw {
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005);
        self.0 = self.0.wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }

    pub(crate) fn one_in(&mut self, many: u64) -> bool {
        self.below(many) == 0
    }

    pub(crate) fn of<T: Copy>(&mut self, some: &[T]) -> T {
        some[self.below(some.len() as u64) as usize]
    }
}

pub(crate) fn hash(family: &str, role: &str, revision: u64) -> Digest {
    let revision = revision.to_le_bytes();
    Digest::of("test", &[family.as_bytes(), role.as_bytes(), &revision])
}

pub(crate) fn selector(text: &str) -> Selector {
    Selector::parse(text).expect("a selector")
}

pub(crate) fn family(draw: &mut Draw, name: &str, precedence: i64) -> SnapshotFamily {
    let selectors = [
        "role = agent",
        "role = gateway",
        "role, env in (prod, lab)",
        "!env",
        "*",
    ];
    let mut roles = |revision| {
        let role = |role: &&str| SnapshotRole {
            name: (*role).into(),
            selector: selector(draw.of(&selectors)),
            delivery: hash(name, role, revision).into(),
            baseline: hash(name, role, 0),
            needs: std::sync::Arc::default(),
            collector: None,
        };
        (RevisionNumber(revision), ROLES.iter().map(role).collect())
    };
    SnapshotFamily {
        beside: vec![],
        name: name.into(),
        precedence,
        approvals: Default::default(),
        revisions: [roles(1), roles(2)].into(),
        stable: (!draw.one_in(4)).then_some(RevisionNumber(1)),
        owner_change: draw.of(&[OwnerChange::Ask, OwnerChange::Auto]),
        rollout: None,
        returns: Default::default(),
        tokens: Default::default(),
        rolled_back: vec![],
        unfinished: vec![],
    }
}

fn some_role(draw: &mut Draw) -> impl Iterator<Item = String> {
    let role = draw.one_in(4).then(|| draw.of(&ROLES).to_owned());
    role.into_iter()
}

pub(crate) fn rollout_of(draw: &mut Draw, id: &str) -> SnapshotRollout {
    let going_back = draw.one_in(3);
    let rolls_back = going_back && !draw.one_in(3);
    SnapshotRollout {
        restarts: false,
        id: id.into(),
        from: (!draw.one_in(4)).then_some(RevisionNumber(1)),
        rollback_target: draw.one_in(4).then_some(RevisionNumber(1)),
        to: RevisionNumber(2),
        running: !going_back && !draw.one_in(3),
        open_waves: ROLES.map(|r| (r.to_owned(), draw.below(4) as u32)).into(),
        rollback: going_back.then(|| Rollback {
            scope: match draw.one_in(2) {
                true => Scope::All,
                false => Scope::Wave {
                    role: draw.of(&ROLES).into(),
                    wave: draw.below(3) as u32,
                },
            },
            open_roles: vec![draw.of(&ROLES).into()],
            halted: false,
        }),
        passed: draw.one_in(4),
        done: some_role(draw).collect(),
        in_use: some_role(draw).collect(),
        kept: some_role(draw)
            .map(|role| (role, RevisionNumber(1)))
            .collect(),
        opened: Epoch(10),
        since: Epoch(10),
        back: false,
        replaced: Vec::from_iter(draw.one_in(4).then_some(RevisionNumber(3))),
        rolls_back,
        ended: rolls_back && draw.one_in(2),
        masks: false,
    }
}

pub(crate) fn snapshot(draw: &mut Draw) -> Snapshot {
    let (mut web, mut db) = (family(draw, "web", 2), family(draw, "db", 1));
    web.rollout = (!draw.one_in(8)).then(|| rollout_of(draw, ID));
    db.rollout = draw.one_in(2).then(|| rollout_of(draw, OTHER_ID));
    let pin = |target| SnapshotPin {
        earlier_forms: vec![],
        family: "web".into(),
        target,
        revision: RevisionNumber(1),
    };
    let pins = match draw.below(4) {
        0 => vec![pin(PinTarget::Agent([3; 16]))],
        1 => vec![pin(PinTarget::Selected(selector("env = lab")))],
        _ => vec![],
    };
    let lapsed = draw.one_in(4).then(|| ExpiredPin {
        pin: pin(PinTarget::Selected(selector("env = lab"))),
        ended: Epoch(draw.of(&[5, 15])),
    });
    let lapsed = lapsed.into_iter().collect();
    Snapshot {
        epoch: Epoch(11),
        families: vec![web, db].into(),
        pins,
        lapsed,
        resources: Default::default(),
    }
}

fn labels(draw: &mut Draw) -> BTreeMap<String, String> {
    let mut labels = BTreeMap::new();
    for (key, values) in [
        ("role", ["agent", "gateway", ""]),
        ("env", ["prod", "lab", ""]),
    ] {
        let value = draw.of(&values);
        if !value.is_empty() {
            labels.insert(key.to_owned(), value.to_owned());
        }
    }
    labels
}

fn delivery(draw: &mut Draw, hash: Vec<u8>) -> store::Delivery {
    let error = draw.of(&["", "exit code 1", "no"]);
    store::Delivery {
        hash,
        state: draw.of(&[1, 2, 3, 3, 3, 4, 5, 6, 7]),
        family: draw.of(&["web", "web", "web", "db"]).into(),
        role: draw.of(&ROLES).into(),
        rollout: draw.of(&[ID, ID, "", OTHER_ID]).into(),
        was_healthy: !draw.one_in(3),
        effective: draw.below(4) as i32,
        owned_since: draw.of(&[1, 12]),
        epoch: draw.of(&[1, 12]),
        error: error.into(),
        ..store::Delivery::default()
    }
}

fn capabilities(draw: &mut Draw) -> u64 {
    let accepts = AgentCapabilities::AcceptsRemoteConfig as u64;
    let reports = AgentCapabilities::ReportsRemoteConfig as u64;
    match draw.below(8) {
        0 => accepts,
        1 => reports,
        _ => accepts | reports,
    }
}

pub(crate) fn agent(draw: &mut Draw) -> store::Agent {
    use Link::{Connected, Left, Lost};
    let labels = labels(draw);
    let mut some_hash = || {
        let (family, role) = (draw.of(&["web", "web", "db"]), draw.of(&ROLES));
        hash(family, role, draw.below(3)).as_bytes().to_vec()
    };
    let (delivered, reported, refused) = (some_hash(), some_hash(), some_hash());
    let reported = if draw.one_in(3) {
        reported
    } else {
        delivered.clone()
    };
    let delivery = delivery(draw, delivered);
    store::Agent {
        operator_labels: labels.into_iter().collect(),
        delivery: (!draw.one_in(6)).then_some(delivery),
        status: Some(store::ConfigStatus {
            hash: reported,
            state: draw.of(&[0, 1, 1, 1, 2, 3]),
            ..store::ConfigStatus::default()
        }),
        refused: match draw.one_in(5) {
            true => vec![store::Refusal {
                hash: refused,
                epoch: draw.of(&[0, 12]),
                ..store::Refusal::default()
            }],
            false => vec![],
        },
        capabilities: capabilities(draw),
        health: Some(store::HealthState {
            healthy: !draw.one_in(3),
            since_ms: draw.of(&[1, NOW_MS - 1]),
            ..store::HealthState::default()
        }),
        link: draw
            .of(&[Connected, Connected, Connected, Lost, Left])
            .into(),
        granted: draw.one_in(6).then(|| store::Owner {
            family: draw.of(&["web", "db"]).into(),
            role: draw.of(&ROLES).into(),
        }),
        resolved_epoch: draw.of(&[0, 0, 1, 12]),
        kept_from: match draw.one_in(2) {
            true => vec!["db".into()],
            false => vec![],
        },
        duplicate: draw.one_in(20),
        stopped: draw.one_in(20),
        alias_of: if draw.one_in(20) { vec![9; 16] } else { vec![] },
        ..store::Agent::default()
    }
}

pub(crate) fn member(draw: &mut Draw) -> Member {
    Member {
        // One role that the target does not have.
        role: draw.of(&[0, 0, 1, 1, 2]),
        wave: draw.below(3) as u32,
        unchanged: draw.one_in(10),
        taken_from: draw
            .one_in(6)
            .then(|| Box::new(("db".into(), draw.of(&ROLES).into()))),
        succession: None,
    }
}
