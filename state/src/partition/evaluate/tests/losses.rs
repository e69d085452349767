//! A message that got lost: who is asked for full state, and what is an answer to that; and which offer is made again.

use super::*;

#[test]
fn an_agent_whose_turn_has_not_come_is_asked_for_full_state_at_a_later_message() {
    let mut world = World::offered(false);
    world.says(applied());
    (world.has_lost, world.may_ask_full) = (true, false);
    let answer = world.says(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, true));
    let answer = world.says(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, true));
    world.may_ask_full = true;
    let answer = world.says(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (true, false));
    let answer = world.says(full());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, false));
    let answer = world.says(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, false));
}

#[test]
fn a_description_alone_is_no_answer_to_a_loss() {
    let mut world = World::offered(false);
    world.says(applied());
    world.has_lost = true;
    let answer = world.says(full());
    assert_eq!((answer.asks_full, answer.told_all), (true, false));
    // It was asked, and has nothing else to say.
    let answer = world.says(full());
    assert_eq!((answer.asks_full, answer.told_all), (false, true));
}

#[test]
fn nor_is_a_description_with_a_status_where_health_or_the_effective_config_may_be_what_was_lost() {
    let unasked = |message: AgentToServer| {
        let mut world = World::offered(false);
        world.says(applied());
        world.has_lost = true;
        let answer = world.says(message);
        (answer.asks_full, answer.told_all)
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
fn what_the_leader_before_has_asked_for_is_asked_for_again_where_its_answer_was_lost() {
    let mut world = World::offered(false);
    world.says(applied());
    world.has_lost = true;
    assert!(world.says(AgentToServer::default()).asks_full);
    // Another leader, who has asked nobody, is sent the same message.
    (world.full_asked, world.number) = (false, world.number - 1);
    assert!(world.says(AgentToServer::default()).asks_full);
}

/// Its answer was lost on its way to the gateway, whose session stands where it stood. That the agent had been asked
/// before, and had not told, leaves nothing to be written down for this message.
#[test]
fn a_message_that_changed_nothing_and_comes_again_is_answered_the_same() {
    let mut world = World::offered(false);
    world.says(applied());
    world.has_lost = true;
    assert!(world.says(AgentToServer::default()).asks_full);
    (world.full_asked, world.has_lost) = (false, true);
    let asked = world.says(AgentToServer::default());
    assert!(asked.asks_full && asked.entry.is_none());
    let (number, digest) = said(world.number);
    let report = Report {
        message: Some(Box::new(AgentToServer {
            sequence_num: number,
            ..AgentToServer::default()
        })),
        digest: digest.to_vec().into(),
        session: Some(proto::edge::Session {
            number: number - 2,
            digest: said(number - 2).1.to_vec().into(),
            ..Default::default()
        }),
        ..Report::default()
    };
    world.number += 1;
    let again = world.hears(&report);
    assert!(
        again.asks_full,
        "the agent does not know yet that it is asked"
    );
    assert!(again.pending, "what else waits was not looked at");
}

/// It was stored, and its leader did not know.
#[test]
fn who_has_told_all_has_told_all_also_where_the_message_comes_again() {
    let all = || full_running(Digest::of("test", &[b"any"]));
    let mut world = World::offered(false);
    assert!(world.says(all()).told_all);
    world.number -= 1;
    (world.full_asked, world.has_lost) = (true, true);
    let again = world.says(all());
    assert!(again.entry.is_none() && again.told_all);
    assert_eq!((again.asks_full, again.asks_full_later), (false, false));
}

#[test]
fn a_description_in_whose_answer_full_state_is_asked_for_is_no_answer_to_that() {
    let mut world = World::offered(false);
    world.says(applied());
    world.has_lost = true;
    assert!(world.says(full()).asks_full);
    world.number -= 1;
    let again = world.says(full());
    assert!(again.asks_full && !again.told_all);
}

#[test]
fn who_loses_another_message_soon_after_it_was_asked_is_asked_when_it_has_rested() {
    let mut world = World::offered(false);
    world.says(applied());
    world.has_lost = true;
    assert!(world.says(AgentToServer::default()).asks_full);
    (world.has_lost, world.asked_ms_ago) = (true, 5_000);
    let answer = world.says(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (false, true));
    (world.full_asked, world.asked_ms_ago) = (true, 40_000);
    let answer = world.says(AgentToServer::default());
    assert_eq!((answer.asks_full, answer.asks_full_later), (true, false));
}

/// A leader was cut off with its lease, the next one has none for long, and the agent's gateway asks this one the same.
#[test]
fn an_offer_whose_answer_was_lost_with_its_leader_is_made_again_when_the_next_one_has_a_lease() {
    let mut world = World::new();
    world.lease = false;
    world.registers();
    world.lease = true;
    assert!(world.is_asked(5).offers);
    (world.lease, world.led_ms) = (false, millis(HOLD));
    let answer = world.is_asked(5);
    assert!(answer.pending && !answer.unsure && !answer.offers);
    assert_eq!(world.delivery().state(), DeliveryState::Withdrawn);
    assert!(!world.says(AgentToServer::default()).offers);
    world.lease = true;
    assert!(world.says(AgentToServer::default()).offers);
    assert_eq!(world.delivery().offers, 1, "the first one did not reach it");
}

/// All that an agent has to say which runs this since before it was offered anything.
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
fn who_says_nothing_is_asked_by_way_of_its_gateway_whether_it_has_received_its_offer() {
    let mut world = World::new();
    assert!(world.says(runs_since_long(&[9; 32])).offers);
    assert!(!world.is_asked(5).asks_full);
    world.now_ms += OFFER_TIMEOUT_MS;
    assert!(world.is_asked(6).asks_full);
    assert!(world.says(runs_since_long(&[9; 32])).offers);
}

#[test]
fn an_offer_that_was_not_received_is_made_once_more_before_it_is_called_no_answer() {
    // Who has never had a config names none.
    for config in [&[9; 32][..], &[]] {
        is_made_once_more(|| runs_since_long(config));
    }
}

fn is_made_once_more(runs_another: impl Fn() -> AgentToServer) {
    let mut world = World::new();
    assert!(world.says(runs_another()).offers);
    assert!(!world.says(runs_another()).offers, "it may be applying it");
    assert!(!world.says(AgentToServer::default()).asks_full);
    world.now_ms += OFFER_TIMEOUT_MS;
    assert!(world.says(AgentToServer::default()).asks_full);
    assert_eq!(world.delivery().state(), DeliveryState::Offered);
    assert!(world.says(runs_another()).offers);
    let again = world.delivery();
    assert_eq!((again.state(), again.offers), (DeliveryState::Offered, 2));
    world.now_ms += OFFER_TIMEOUT_MS;
    assert!(!world.says(runs_another()).offers);
    assert_eq!(world.delivery().state(), DeliveryState::NoAnswer);
}
