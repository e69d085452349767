//! Takeovers, and the overrides that prevent them.

use fleet::desired_state::overrides::OverrideError;
use fleet::desired_state::{Epoch, Snapshot};
use partition::control::build_snapshot;
use partition::ledger::{Mirror, entry, put, table};
use partition::runtime::block_in_place;
use primitives::digest::Digest;
use prost::Message;
use state::inventory::{Index, chunk};
use tokio::runtime::Handle;

use super::*;
use crate::ops::ownership::resolve;
use crate::ops::usage::{rollouts_with_members, taken_over};

/// Family `db` is stable, and rollout `ro-1` of `web` takes its agents.
fn takeover(state: RolloutState) -> Fleet {
    let mut fleet = Fleet::default();
    fleet.apply(&[family_at("db", 1, "a"), family_at("web", 2, "b")]);
    fleet.make_stable("db", 1);
    fleet.rollout("ro-1", "web", 1, state);
    fleet.edit_rollout("ro-1", |it| (it.prepared, it.opening_epoch) = (true, 5));
    fleet
}

fn owner(family: &str) -> Option<store::Owner> {
    let (family, role) = (family.into(), "agent".into());
    Some(store::Owner { family, role })
}

fn owned_by(family: &str) -> store::Agent {
    let delivery = store::Delivery {
        hash: Digest::of("test", &[family.as_bytes()]).as_bytes().to_vec(),
        family: family.into(),
        role: "agent".into(),
        state: store::DeliveryState::Applied.into(),
        rollout: "ro-1".into(),
        ..Default::default()
    };
    store::Agent {
        delivery: Some(delivery),
        ..Default::default()
    }
}

/// A partition in which `ro-1` lists these agents, numbered from 1, as taken from `db`.
fn partition(agents: &[store::Agent]) -> Index {
    let index = Index::default();
    let (mut mirror, mut members) = (index.mirror(), vec![]);
    for (number, agent) in (1..).zip(agents) {
        let uid = vec![number; 16];
        mirror.put(table::AGENT, &uid, 1, &agent.encode_to_vec());
        members.push(store::Member {
            uid,
            taken_from: owner("db"),
            ..Default::default()
        });
    }
    let list = store::MemberChunk { members }.encode_to_vec();
    mirror.put(table::MEMBERS, &chunk("ro-1", 0), 1, &list);
    mirror.publish();
    index
}

/// Agent 1 is back with `db`, agent 2 is with `web`, and agent 3 has a new uid. `resolved_epoch` dates their overrides.
fn count_taken_over(fleet: &Fleet, resolved_epoch: u64) -> u64 {
    let alias = store::Agent {
        alias_of: vec![2; 16],
        ..owned_by("web")
    };
    let agents = [owned_by("db"), owned_by("web"), alias].map(|it| store::Agent {
        resolved_epoch,
        ..it
    });
    let found = taken_over(
        &partition(&agents).read(),
        &rollouts_with_members(&fleet.documents),
        "db",
    );
    assert_eq!(found.examples.len() as u64, found.agents);
    found.agents
}

#[test]
fn an_open_rollout_may_have_to_return_every_agent_that_it_lists() {
    use RolloutState::{Completed, Planned, Running};
    for (state, current, expected) in [(Running, "ro-1", 2), (Planned, "", 2), (Completed, "", 0)] {
        let mut fleet = takeover(state);
        fleet.edit_family("web", |it| it.rollout = current.into());
        assert_eq!(count_taken_over(&fleet, 0), expected, "{state:?}");
    }
}

#[test]
fn an_agent_that_missed_a_rollback_counts_as_taken_over_until_it_returns() {
    let mut fleet = takeover(RolloutState::RolledBack);
    assert_eq!(count_taken_over(&fleet, 0), 1);
    assert_eq!(count_taken_over(&fleet, 9), 0, "an override keeps it");
    fleet.edit_family("web", |it| it.rollout.clear());
    assert_eq!(count_taken_over(&fleet, 0), 0, "a newer list decides");
}

#[test]
fn only_the_first_three_agents_are_named() {
    let rollouts = rollouts_with_members(&takeover(RolloutState::Running).documents);
    let found = taken_over(
        &partition(&vec![owned_by("web"); 4]).read(),
        &rollouts,
        "db",
    );
    assert_eq!(
        (found.agents, found.examples),
        (4, vec![uid(1), uid(2), uid(3)])
    );
}

fn running_takeover() -> (Snapshot, Index) {
    let mut snapshot = build_snapshot(&takeover(RolloutState::Running).documents);
    snapshot.epoch = Epoch(9);
    (snapshot, partition(&[owned_by("db")]))
}

#[test]
fn an_override_is_decided_on_the_record_that_will_store_it() {
    let (snapshot, index) = running_takeover();
    let keep = |agent| resolve(uid(1), &agent, true, &snapshot, &index.read());
    let (decided, text) = keep(owned_by("db")).unwrap();
    assert_eq!(decided.granted, owner("db"));
    assert_eq!(decided.kept_from, ["web"]);
    assert_eq!(
        text,
        "stays with db/agent; rollout ro-1 does not take it over to web/agent"
    );
    // It was taken over after the partition's index was read.
    let (decided, text) = keep(owned_by("web")).unwrap();
    assert_eq!(decided.granted, owner("web"));
    assert_contains(text, &["stays with web/agent; a rollback of ro-1"]);
    assert_eq!(keep(store::Agent::default()), Err(OverrideError::Unowned));
}

#[test]
fn an_override_is_newer_than_the_lists_it_saw_and_leaves_no_trace_when_removed() {
    let (snapshot, index) = running_takeover();
    let mut agent = owned_by("db");
    let mut set = |keep| {
        let (decided, _) = resolve(uid(1), &agent, keep, &snapshot, &index.read()).unwrap();
        let changed = decided.write(&mut agent);
        (changed, agent.granted.clone(), agent.resolved_epoch)
    };
    assert_eq!(set(true), (true, owner("db"), 9));
    assert_eq!(set(true), (false, owner("db"), 9));
    assert_eq!(set(false), (true, None, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_changes_during_a_decision_is_decided_again() {
    let partition = partition::testing::leader().await;
    let write = put(table::AGENT, *uid(1).as_bytes(), 0, &owned_by("db"));
    partition
        .ledger
        .propose(entry(vec![write], vec![]))
        .await
        .unwrap();
    let transition = || partition::merge::transition(1, "owner resolved", "", "", "");
    let seen = std::sync::Mutex::new(Vec::new());
    let decide = |agent: &mut store::Agent| {
        let output = agent.delivery.as_ref().unwrap().family.clone();
        seen.lock().unwrap().push(output.clone());
        if output == "db" {
            let takeover = partition.change_with(uid(1), String::new(), vec![], |agent| {
                agent.delivery = owned_by("web").delivery;
                Some(transition())
            });
            assert!(block_in_place(|| Handle::current().block_on(takeover)).unwrap());
        }
        agent.granted = owner(&output);
        let (transition, acts) = (transition(), vec![]);
        Ok::<_, partition::Error>(Some(partition::Decided {
            transition,
            acts,
            output,
        }))
    };
    let decided = partition.decide(uid(1), String::new(), decide).await;
    assert_eq!(decided.unwrap().as_deref(), Some("web"));
    assert_eq!(*seen.lock().unwrap(), ["db", "web"]);
    let (_, stored) = partition.agent(uid(1)).unwrap().unwrap();
    assert_eq!(stored.granted, owner("web"));
}
