//! Lost messages and responses: full-state requests and repeated offers.

use super::*;

#[test]
fn a_rate_limited_full_state_request_is_made_at_a_later_message() {
    let mut world = World::offered(false);
    world.send(applied());
    (world.has_gap, world.may_ask_full) = (true, false);
    let answer = world.send(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, true));
    let answer = world.send(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, true));
    world.may_ask_full = true;
    let answer = world.send(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (true, false));
    let answer = world.send(full());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, false));
    let answer = world.send(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, false));
}

#[test]
fn a_description_alone_does_not_close_a_gap() {
    let mut world = World::offered(false);
    world.send(applied());
    world.has_gap = true;
    let answer = world.send(full());
    assert_eq!((answer.asks_full, answer.got_full_state), (true, false));
    // After a request, the same message counts as full state.
    let answer = world.send(full());
    assert_eq!((answer.asks_full, answer.got_full_state), (false, true));
}

#[test]
fn a_message_without_health_or_the_effective_config_does_not_close_a_gap() {
    let unasked = |message: AgentToServer| {
        let mut world = World::offered(false);
        world.send(applied());
        world.has_gap = true;
        let answer = world.send(message);
        (answer.asks_full, answer.got_full_state)
    };
    let all = || full_running(Digest::of("test", &[b"any"]));
    assert_eq!(unasked(all()), (false, true));
    let without_health = AgentToServer {
        health: None,
        ..all()
    };
    assert_eq!(unasked(without_health), (true, false));
    let without_effective = AgentToServer {
        effective_config: None,
        ..all()
    };
    assert_eq!(unasked(without_effective), (true, false));
}

#[test]
fn a_new_leader_repeats_a_full_state_request_whose_response_was_lost() {
    let mut world = World::offered(false);
    world.send(applied());
    world.has_gap = true;
    assert!(world.send(AgentToServer::default()).asks_full);
    // A new leader, which has made no request, gets the same message.
    (world.full_asked, world.number) = (false, world.number - 1);
    assert!(world.send(AgentToServer::default()).asks_full);
}

/// The response was lost before the gateway advanced its session. The record already has `full_asked`, so the message was
/// not stored either.
#[test]
fn a_message_that_changed_nothing_and_comes_again_is_answered_the_same() {
    let mut world = World::offered(false);
    world.send(applied());
    world.has_gap = true;
    assert!(world.send(AgentToServer::default()).asks_full);
    (world.full_asked, world.has_gap) = (false, true);
    let asked = world.send(AgentToServer::default());
    assert!(asked.asks_full && asked.entry.is_none());
    let (number, digest) = message_id(world.number);
    let report = Report {
        message: Some(Box::new(AgentToServer {
            sequence_num: number,
            ..AgentToServer::default()
        })),
        digest: digest.to_vec().into(),
        session: Some(proto::edge::Session {
            number: number - 2,
            digest: message_id(number - 2).1.to_vec().into(),
            ..Default::default()
        }),
        ..Report::default()
    };
    world.number += 1;
    let again = world.handle(&report);
    assert!(
        again.asks_full,
        "the agent does not know yet that it is asked"
    );
    assert!(again.pending, "what else waits was not looked at");
}

/// The first attempt was committed, but its leader did not learn that.
#[test]
fn a_retried_full_state_message_still_counts_as_full_state() {
    let all = || full_running(Digest::of("test", &[b"any"]));
    let mut world = World::offered(false);
    assert!(world.send(all()).got_full_state);
    world.number -= 1;
    (world.full_asked, world.has_gap) = (true, true);
    let again = world.send(all());
    assert!(again.entry.is_none() && again.got_full_state);
    assert_eq!((again.asks_full, again.asks_full_later), (false, false));
}

#[test]
fn a_retried_description_does_not_answer_the_request_that_it_caused() {
    let mut world = World::offered(false);
    world.send(applied());
    world.has_gap = true;
    assert!(world.send(full()).asks_full);
    world.number -= 1;
    let again = world.send(full());
    assert!(again.asks_full && !again.got_full_state);
}

#[test]
fn a_second_gap_soon_after_a_request_waits_for_the_pause() {
    let mut world = World::offered(false);
    world.send(applied());
    world.has_gap = true;
    assert!(world.send(AgentToServer::default()).asks_full);
    (world.has_gap, world.asked_ms_ago) = (true, 5_000);
    let answer = world.send(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, true));
    (world.full_asked, world.asked_ms_ago) = (true, 40_000);
    let answer = world.send(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (true, false));
}

/// The leader was cut off, its successor has no lease for a long time, and the gateway retries its poll there.
#[test]
fn an_offer_whose_answer_was_lost_with_its_leader_is_made_again_when_the_next_one_has_a_lease() {
    let mut world = World::new();
    world.lease = false;
    world.register();
    world.lease = true;
    assert!(world.poll(5).offers);
    (world.lease, world.led_ms) = (false, millis(FIRST_LEASE_WAIT));
    let answer = world.poll(5);
    assert!(answer.pending && !answer.must_retry && !answer.offers);
    assert_eq!(world.delivery().state(), DeliveryState::Withdrawn);
    assert!(!world.send(AgentToServer::default()).offers);
    world.lease = true;
    assert!(world.send(AgentToServer::default()).offers);
    assert_eq!(world.delivery().offers, 1, "the first one did not reach it");
}

/// Full state of an agent whose collector has run this config since before any offer.
fn runs_since_long(config: &[u8]) -> AgentToServer {
    let mut message = AgentToServer {
        remote_config_status: reports(config, RemoteConfigStatuses::Applied).remote_config_status,
        ..full_running(Digest::of("test", &[]))
    };
    if let Some(health) = &mut message.health {
        health.start_time_unix_nano = 1_000_000;
    }
    message
}

#[test]
fn a_poll_requests_full_state_once_the_offer_has_timed_out() {
    let mut world = World::new();
    assert!(world.send(runs_since_long(&[9; 32])).offers);
    assert!(!world.poll(5).asks_full);
    world.now_ms += OFFER_TIMEOUT_MS;
    assert!(world.poll(6).asks_full);
    assert!(world.send(runs_since_long(&[9; 32])).offers);
}

#[test]
fn an_offer_that_was_not_received_is_made_once_more_before_it_is_called_no_answer() {
    // An agent that never had a config reports an empty hash.
    for config in [&[9; 32][..], &[]] {
        is_made_once_more(|| runs_since_long(config));
    }
}

fn is_made_once_more(runs_another: impl Fn() -> AgentToServer) {
    let mut world = World::new();
    assert!(world.send(runs_another()).offers);
    assert!(!world.send(runs_another()).offers, "it may be applying it");
    assert!(!world.send(AgentToServer::default()).asks_full);
    world.now_ms += OFFER_TIMEOUT_MS;
    assert!(world.send(AgentToServer::default()).asks_full);
    assert_eq!(world.delivery().state(), DeliveryState::Offered);
    assert!(world.send(runs_another()).offers);
    let again = world.delivery();
    assert_eq!((again.state(), again.offers), (DeliveryState::Offered, 2));
    world.now_ms += OFFER_TIMEOUT_MS;
    assert!(!world.send(runs_another()).offers);
    assert_eq!(world.delivery().state(), DeliveryState::NoAnswer);
}
