//! Member status, and the cache against a full recomputation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::bucket::Counts;
use fleet::desired_state::{
    Epoch, OwnerChange, RevisionNumber, SnapshotFamily, SnapshotRole, SnapshotRollout, desired,
};
use prost::Message;
use proto::uid::Uid;

use super::*;
use crate::inventory::{Columns, Index, IndexMirror, Interner, chunk};
use crate::ledger::{Mirror, table};
use crate::partition::arbitrary::{
    Draw, ID, NOW_MS, OTHER_ID, ROLES, agent, hash, member, selector, snapshot,
};
use crate::partition::listing::DesiredScan;
use crate::partition::status::cache::{MemberCache, Pace};
use crate::partition::{assignment_of, is_quiet};

#[test]
fn a_member_that_matches_another_role_is_excluded() {
    let role = |name: &str| SnapshotRole {
        name: name.into(),
        selector: selector(&format!("role = {name}")),
        delivery: hash("web", name, 2).into(),
        baseline: hash("web", name, 0),
        needs: Arc::default(),
        collector: None,
    };
    let to = RevisionNumber(2);
    let mut snapshot = snapshot(&mut Draw(1));
    snapshot.pins.clear();
    snapshot.families = vec![SnapshotFamily {
        beside: vec![],
        name: "web".into(),
        precedence: 1,
        approvals: Default::default(),
        stable: None,
        revisions: [(to, ROLES.map(role).into())].into(),
        owner_change: OwnerChange::Ask,
        rollout: Some(SnapshotRollout {
            restarts: false,
            id: ID.into(),
            from: None,
            rollback_target: None,
            to,
            running: true,
            open_waves: [("agent".to_owned(), 1)].into(),
            rollback: None,
            passed: false,
            done: [].into(),
            in_use: [].into(),
            kept: [].into(),
            opened: Epoch(10),
            since: Epoch(10),
            back: false,
            replaced: vec![],
            rolls_back: false,
            ended: false,
            masks: false,
        }),
        returns: Default::default(),
        tokens: Default::default(),
        rolled_back: vec![],
        unfinished: vec![],
    }]
    .into();
    let rollout = store::Rollout {
        id: ID.into(),
        family: "web".into(),
        state: store::RolloutState::Running.into(),
        ..store::Rollout::default()
    };
    let listed = Member {
        role: 0,
        wave: 0,
        unchanged: false,
        taken_from: None,
        succession: None,
    };
    let stands = |role: &str| {
        let agent = labelled(role, None);
        stands(&snapshot, &rollout, &listed, &agent, true)
    };
    assert_eq!(stands("agent"), Bucket::PendingPickup);
    assert_eq!(stands("gateway"), Bucket::Excluded);
}

/// Where an agent with this record stands, as the only one there is.
fn stands(
    snapshot: &Snapshot,
    rollout: &store::Rollout,
    listed: &Member,
    agent: &store::Agent,
    fresh: bool,
) -> Bucket {
    let uid = Uid::from_wire(&[1; 16]).expect("a uid");
    let row = Row::new(uid, 1, agent, &mut Interner::default());
    StatusScan::of(rollout, snapshot, NOW_MS, 0).bucket(&row, listed, fresh)
}

/// One that is there, takes remote configuration, and has this label and this delivery.
fn labelled(role: &str, delivery: Option<store::Delivery>) -> store::Agent {
    store::Agent {
        operator_labels: [("role".to_owned(), role.to_owned())].into(),
        capabilities: AgentCapabilities::AcceptsRemoteConfig as u64,
        link: Link::Connected.into(),
        delivery,
        ..store::Agent::default()
    }
}

/// It has applied what this family has for agents.
fn applied(family: &str, revision: u64) -> store::Delivery {
    store::Delivery {
        hash: hash(family, "agent", revision).as_bytes().to_vec(),
        family: family.into(),
        role: "agent".into(),
        revision,
        state: store::DeliveryState::Applied.into(),
        ..store::Delivery::default()
    }
}

/// Families whose stable revision 2 selects agents labelled "agent". The first has the highest precedence.
fn families(names: &[&str], owner_change: OwnerChange) -> Snapshot {
    let family = |(precedence, name): (i64, &&str)| SnapshotFamily {
        beside: vec![],
        name: (*name).into(),
        precedence,
        approvals: Default::default(),
        stable: Some(RevisionNumber(2)),
        revisions: [(
            RevisionNumber(2),
            vec![SnapshotRole {
                name: "agent".into(),
                selector: selector("role = agent"),
                delivery: hash(name, "agent", 2).into(),
                baseline: hash(name, "agent", 0),
                needs: Arc::default(),
                collector: None,
            }],
        )]
        .into(),
        owner_change,
        rollout: None,
        returns: Default::default(),
        tokens: Default::default(),
        rolled_back: vec![],
        unfinished: vec![],
    };
    Snapshot {
        pins: vec![],
        families: (0..)
            .map(|n: i64| -n)
            .zip(names)
            .map(family)
            .collect::<Vec<_>>()
            .into(),
        ..snapshot(&mut Draw(1))
    }
}

/// That has brought web's revision 2 to everybody.
fn completed() -> store::Rollout {
    store::Rollout {
        id: ID.into(),
        family: "web".into(),
        to: 2,
        state: store::RolloutState::Completed.into(),
        ..store::Rollout::default()
    }
}

#[test]
fn a_member_that_missed_a_takeover_is_not_reached() {
    let snapshot = families(&["web"], OwnerChange::Ask);
    let listed = Member {
        role: 0,
        wave: 0,
        unchanged: false,
        taken_from: Some(Box::new(("db".into(), "agent".into()))),
        succession: None,
    };
    let stands = |link: Link| {
        let agent = store::Agent {
            link: link.into(),
            ..labelled("agent", Some(applied("db", 1)))
        };
        stands(&snapshot, &completed(), &listed, &agent, false)
    };
    assert_eq!(stands(Link::Lost), Bucket::NotReached);
    assert_eq!(
        stands(Link::Connected),
        Bucket::Excluded,
        "it is back, and db's"
    );
}

#[test]
fn a_relabelled_member_that_refuses_its_next_family_stays_converged() {
    let snapshot = families(&["db", "web"], OwnerChange::Auto);
    let listed = Member {
        role: 0,
        wave: 0,
        unchanged: false,
        taken_from: None,
        succession: None,
    };
    let stands = |refuses: &str| {
        let has = store::Delivery {
            rollout: ID.into(),
            ..applied("web", 2)
        };
        let agent = store::Agent {
            refused: vec![store::Refusal {
                hash: hash(refuses, "agent", 2).as_bytes().to_vec(),
                ..store::Refusal::default()
            }],
            status: Some(store::ConfigStatus {
                hash: has.hash.clone(),
                state: store::ConfigState::Applied.into(),
                ..store::ConfigStatus::default()
            }),
            ..labelled("agent", Some(has))
        };
        stands(&snapshot, &completed(), &listed, &agent, true)
    };
    assert_eq!(stands("db"), Bucket::Converged);
    assert_eq!(stands("cache"), Bucket::PendingPickup, "it goes there");
}

#[test]
fn a_walk_beside_the_lists_finds_what_a_search_for_each_agent_does() {
    let mut draw = Draw(11);
    let mut interner = Interner::default();
    let mut columns = Columns::default();
    for i in 1..=500u16 {
        let mut bytes = [3; 16];
        bytes[..2].copy_from_slice(&i.to_be_bytes());
        let uid = Uid::from_wire(&bytes).expect("a uid");
        let row = Row::new(uid, 1, &agent(&mut draw), &mut interner);
        columns.rows.insert(uid, row);
        // One that no program names, and two in either order.
        let lists = draw.of(&[&[][..], &[ID], &[OTHER_ID, ID], &[ID, OTHER_ID], &["ro-0"]]);
        for id in lists {
            let list = columns.lists.entry((*id).to_owned()).or_default();
            list.insert(uid, member(&mut draw), 1);
            columns.listed.entry(uid).or_default().push((*id).into());
        }
    }
    for _ in 0..40 {
        let snapshot = snapshot(&mut draw);
        let mut everybody = DesiredScan::of(&columns, &snapshot);
        // Not everybody is asked for.
        for row in columns.rows.values().filter(|_| !draw.one_in(3)) {
            let assignment = assignment_of(&columns, &snapshot, row.uid, row.ownership());
            let expected = desired(&subject_of(row, assignment), &snapshot);
            assert_eq!(
                everybody.desired(row).named(),
                expected,
                "{row:?} {snapshot:?}"
            );
        }
    }
}

/// Counts members by role and wave, without the cache.
fn counted_plainly(
    columns: &Columns,
    rollout: &store::Rollout,
    snapshot: &Snapshot,
    (wall_ms, fresh): (u64, impl Fn(&Row) -> bool),
) -> BTreeMap<(u32, u32), Counts> {
    let mut stand = StatusScan::of(rollout, snapshot, wall_ms, 0);
    let mut counted: BTreeMap<(u32, u32), Counts> = BTreeMap::new();
    for (uid, member) in columns.lists[ID].iter() {
        let row = columns.rows.get(uid);
        let bucket = row.map_or(Bucket::Deleted, |row| stand.bucket(row, member, fresh(row)));
        let wave = counted.entry((member.role, member.wave)).or_default();
        wave.add(bucket);
    }
    counted
}

#[test]
#[expect(clippy::too_many_lines, reason = "one sequence of changes")]
fn cached_statuses_equal_recomputed_ones() {
    const LIMIT_MS: u64 = 60_000;
    let mut draw = Draw(5);
    let index = Index::default();
    let mut mirror = index.mirror();
    let uids: Vec<Uid> = (1..=300u16)
        .map(|i| {
            let mut bytes = [3; 16];
            bytes[..2].copy_from_slice(&i.to_be_bytes());
            Uid::from_wire(&bytes).expect("a uid")
        })
        .collect();
    let write = |mirror: &mut IndexMirror, draw: &mut Draw, uid: Uid| {
        let mut agent = agent(draw);
        agent.transport = draw.of(&["http", "websocket"]).into();
        if let Some(delivery) = &mut agent.delivery {
            let restarts = draw.of(&[0, 0, 0, 3]);
            delivery.restarted_ms = vec![NOW_MS - draw.of(&[1_000, 599_000, 900_000]); restarts];
            delivery.offered_ms = draw.of(&[1, NOW_MS - 1_000]);
        }
        mirror.put(table::AGENT, uid.as_bytes(), 1, &agent.encode_to_vec());
    };
    uids.iter()
        .for_each(|uid| write(&mut mirror, &mut draw, *uid));
    let members = uids.iter().map(|uid| {
        let member = member(&mut draw);
        store::Member {
            uid: uid.as_bytes().to_vec(),
            role: member.role,
            wave: member.wave,
            unchanged: member.unchanged,
            ..store::Member::default()
        }
    });
    let list = store::MemberChunk {
        members: members.collect(),
    };
    mirror.put(table::MEMBERS, &chunk(ID, 0), 1, &list.encode_to_vec());
    mirror.publish();
    let mut heard: BTreeMap<Uid, (u64, bool)> = BTreeMap::new();
    let mut rollout = store::Rollout {
        id: ID.into(),
        family: "web".into(),
        ..store::Rollout::default()
    };
    let mut decides = Arc::new(snapshot(&mut draw));
    let mut verdicts = MemberCache::default();
    let (mut now_ms, mut seen) = (100_000, BTreeSet::new());
    let mut partial = 0;
    for round in 0..600 {
        match draw.below(8) {
            0 => decides = Arc::new(snapshot(&mut draw)),
            1 => {
                let mut same = Snapshot::clone(&decides);
                same.epoch = Epoch(same.epoch.0 + 1);
                decides = Arc::new(same);
            }
            2 => {
                use store::RolloutState::{Completed, Running};
                rollout.state = draw.of(&[Running, Completed]).into();
                rollout.failures_since = draw.of(&[1, 11, 20]);
            }
            3 => now_ms += draw.below(2 * LIMIT_MS),
            4 => {
                let gone = draw.of(&uids);
                mirror.delete(table::AGENT, gone.as_bytes());
            }
            _ => {
                for _ in 0..draw.below(20) {
                    let uid = draw.of(&uids);
                    write(&mut mirror, &mut draw, uid);
                }
            }
        }
        mirror.publish();
        for _ in 0..draw.below(30) {
            heard.insert(draw.of(&uids), (now_ms, !draw.one_in(3)));
        }
        now_ms += 500;
        let wall_ms = NOW_MS + now_ms;
        let columns = index.read();
        // Now and then for a person, who wants to know all.
        let share = draw.of(&[usize::MAX, 20, 50]);
        let mut pace = Pace::of(share);
        let times = (now_ms, wall_ms);
        let due = verdicts.refresh(&columns, &rollout, &decides, times, 0, &mut pace);
        let at = |uid: &Uid| heard.get(uid).copied().unwrap_or((0, false));
        verdicts.set_last_seen(&due.iter().map(at).collect::<Vec<_>>(), LIMIT_MS);
        let fresh = |row: &Row| {
            let (at, open) = at(&row.uid);
            now_ms - at < LIMIT_MS || (open && is_quiet(row))
        };
        let plain = counted_plainly(&columns, &rollout, &decides, (wall_ms, fresh));
        let kept = verdicts.count();
        let kept: BTreeMap<_, _> = kept
            .into_iter()
            .map(|(k, (counts, _))| (k, counts))
            .collect();
        let members: u64 = kept.values().map(Counts::members).sum();
        assert_eq!(members, uids.len() as u64, "round {round}: each is in one");
        if verdicts.is_current() {
            assert_eq!(kept, plain, "round {round}");
        } else {
            assert_ne!(share, usize::MAX, "round {round}");
            partial += 1;
        }
        let all = kept.values().flat_map(|counts| {
            fleet::bucket::ALL
                .iter()
                .filter(|bucket| counts.of(**bucket) > 0)
        });
        seen.extend(all.map(|bucket| bucket.name()));
    }
    assert!(seen.len() > 12, "{seen:?}");
    assert!(
        (100..500).contains(&partial),
        "{partial} looks were partial"
    );
}

#[test]
fn the_cache_catches_up_with_a_snapshot_that_changes_in_every_pass() {
    let mut draw = Draw(7);
    let index = Index::default();
    let mut mirror = index.mirror();
    let members = (1..=200u16).map(|i| store::Member {
        uid: [&i.to_be_bytes()[..], &[3; 14]].concat(),
        ..store::Member::default()
    });
    let list = store::MemberChunk {
        members: members.collect(),
    };
    mirror.put(table::MEMBERS, &chunk(ID, 0), 1, &list.encode_to_vec());
    mirror.publish();
    let mut rollout = store::Rollout {
        id: ID.into(),
        family: "web".into(),
        ..store::Rollout::default()
    };
    let decides = Arc::new(snapshot(&mut draw));
    // Of several partitions none is left behind by those that are asked before it.
    let mut partitions: [MemberCache; 3] = Default::default();
    let mut looks = |most: usize| {
        let whole = (1..=most).find(|_| {
            rollout.failures_since += 1;
            let mut pace = Pace::of(10);
            for verdicts in &mut partitions {
                verdicts.refresh(&index.read(), &rollout, &decides, (1, NOW_MS), 0, &mut pace);
            }
            partitions.iter().all(MemberCache::is_current)
        });
        whole.expect("all are found anew in the end")
    };
    // 10, 20, 40, 80, 160, 320.
    assert_eq!((looks(20), looks(20)), (6, 6));
}

#[test]
fn a_member_whose_build_lacks_what_its_role_needs_is_excluded_as_soon_as_its_list_is_read() {
    let index = Index::default();
    let mut mirror = index.mirror();
    let uid = [3; 16];
    let agent = store::Agent {
        components: Some(store::ComponentList {
            hash: b"one".to_vec(),
            body: [7; 32].to_vec(),
        }),
        capabilities: AgentCapabilities::AcceptsRemoteConfig as u64,
        link: Link::Connected.into(),
        ..store::Agent::default()
    };
    mirror.put(table::AGENT, &uid, 1, &agent.encode_to_vec());
    let list = store::MemberChunk {
        members: vec![store::Member {
            uid: uid.to_vec(),
            ..store::Member::default()
        }],
    };
    mirror.put(table::MEMBERS, &chunk(ID, 0), 1, &list.encode_to_vec());
    mirror.publish();
    let needs = otelconfig::judge::components::Used {
        processors: ["redaction".to_owned()].into(),
        ..otelconfig::judge::components::Used::default()
    };
    let role = fleet::desired_state::SnapshotRole {
        name: "agent".into(),
        selector: primitives::selector::Selector::parse("*").unwrap(),
        delivery: Digest::of("test", &[b"redacts"]).into(),
        baseline: Digest::of("test", &[b"baseline"]),
        needs: Arc::new(needs),
        collector: None,
    };
    let target = fleet::desired_state::RevisionNumber(1);
    let family = fleet::desired_state::SnapshotFamily {
        beside: vec![],
        name: "web".into(),
        precedence: 1,
        approvals: Default::default(),
        stable: None,
        revisions: BTreeMap::from([(target, vec![role])]),
        owner_change: fleet::desired_state::OwnerChange::Ask,
        rollout: Some(SnapshotRollout {
            restarts: false,
            id: ID.into(),
            from: None,
            rollback_target: None,
            to: target,
            running: true,
            open_waves: BTreeMap::from([("agent".to_owned(), 1)]),
            rollback: None,
            passed: false,
            done: [].into(),
            in_use: [].into(),
            kept: [].into(),
            opened: Epoch(1),
            since: Epoch(1),
            back: false,
            replaced: vec![],
            rolls_back: false,
            ended: false,
            masks: false,
        }),
        returns: Default::default(),
        tokens: Default::default(),
        rolled_back: vec![],
        unfinished: vec![],
    };
    let snapshot = Arc::new(Snapshot {
        epoch: Epoch(2),
        families: vec![family].into(),
        pins: vec![],
        lapsed: vec![],
        resources: Default::default(),
    });
    let rollout = store::Rollout {
        id: ID.into(),
        family: "web".into(),
        state: store::RolloutState::Running.into(),
        ..store::Rollout::default()
    };
    let mut verdicts = MemberCache::default();
    let mut stands = || {
        let mut pace = Pace::unlimited();
        verdicts.refresh(
            &index.read(),
            &rollout,
            &snapshot,
            (1, NOW_MS),
            0,
            &mut pace,
        );
        verdicts.count()[&(0, 0)].0
    };
    assert_eq!(stands().of(Bucket::PendingPickup), 1, "it is not known");
    let has = otelconfig::judge::components::Available::from_report([("processors", "batch")]);
    index.tell(b"one", has);
    assert_eq!(stands().of(Bucket::Excluded), 1);
}
