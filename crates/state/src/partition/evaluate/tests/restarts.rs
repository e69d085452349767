//! Supervisor restarts, with and without their storage.

use super::*;

fn converged(re_offers: bool) -> World {
    let mut world = World::offered(re_offers);
    for message in [healthy(true), runs(DELIVERED), applied()] {
        world.send(message);
    }
    world
}

fn restarts(world: &mut World, first: AgentToServer) -> Evaluation {
    world.number = 0;
    world.send(first)
}

#[test]
fn lost_storage_brings_the_config_every_time_whatever_the_budget() {
    let mut world = converged(false);
    world.has_quota = false;
    let unset = AgentToServer {
        remote_config_status: Some(Default::default()),
        ..full()
    };
    for first in [full(), unset, full()] {
        assert!(restarts(&mut world, first).offers);
        assert!(!world.send(healthy(true)).offers);
        assert!(!world.send(applied()).offers);
    }
    assert_eq!(world.delivery().restarted_ms.len(), 3);
    assert!(!restarts(&mut world, full_running(delivery_hash(&config()))).offers);
}

#[test]
fn lost_storage_is_remembered_until_the_leader_has_a_lease() {
    let mut world = converged(false);
    world.lease = false;
    let first = restarts(&mut world, full());
    assert!(first.pending && !first.offers);
    world.lease = true;
    assert!(world.send(AgentToServer::default()).offers);
}

#[test]
fn lost_storage_does_not_bring_a_refused_config() {
    let mut world = converged(false);
    world.send(reports(
        delivery_hash(&config()).as_bytes(),
        RemoteConfigStatuses::Failed,
    ));
    assert!(!restarts(&mut world, full()).offers);
}

#[test]
fn an_empty_or_unreadable_effective_config_is_not_drift() {
    let mut world = converged(true);
    for (body, effective) in [("", store::Match::Yes), ("a: [", store::Match::Unknown)] {
        assert!(!world.send(runs(body)).offers);
        assert_eq!(world.delivery().effective(), effective);
    }
}

#[test]
fn a_re_offer_of_an_applied_hash_asks_for_full_state() {
    let mut world = converged(true);
    let again = world.send(runs(EDITED));
    assert!(again.offers && again.asks_full);
    world.send(full_running(delivery_hash(&config())));
    assert_eq!(world.delivery().state(), DeliveryState::Applied);
}

#[test]
fn identifying_and_well_known_attributes_survive_the_limit() {
    let keys = (0..200).map(|n| format!("k{n}")).chain(["zone".to_owned()]);
    let mut first = full();
    first
        .agent_description
        .as_mut()
        .unwrap()
        .non_identifying_attributes = keys
        .map(|key| opamp::KeyValue { key, value: None })
        .collect();
    let mut world = World::new();
    assert!(world.send(first).offers, "service.name still matches");
    let (_, agent) = world.stored.unwrap();
    assert_eq!(agent.attributes.last().unwrap().key, "zone");
    assert_eq!(agent.attributes_dropped, 74);
}

#[test]
fn an_interrupted_apply_is_repeated_once_the_collector_is_healthy() {
    let mut world = World::offered(false);
    let applying = reports(
        delivery_hash(&config()).as_bytes(),
        RemoteConfigStatuses::Applying,
    );
    world.send(applying.clone());
    assert!(!world.send(healthy(true)).offers);
    let first = AgentToServer {
        remote_config_status: applying.remote_config_status,
        health: healthy(false).health,
        ..full()
    };
    assert!(!restarts(&mut world, first).offers);
    assert!(world.send(healthy(true)).offers);
    assert!(!world.send(healthy(true)).offers);
}

#[test]
fn a_description_in_the_second_message_is_not_lost_storage() {
    let second = Report {
        message: Some(Box::new(AgentToServer {
            sequence_num: 1,
            ..full()
        })),
        session: Some(Default::default()),
        ..Report::default()
    };
    assert!(!converged(false).handle(&second).offers);
}
