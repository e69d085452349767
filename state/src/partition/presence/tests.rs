//! Who is there, who is lost, and who is asked.

use super::budget::{WRITE_EVERY_MS, WRITES};
use super::grace::INTRODUCED_MS;
use super::*;

const TIMING: Timing = Timing {
    interval_ms: 30_000,
    lost_after_ms: 90_000,
};

fn uid(n: u8) -> Uid {
    Uid::from_wire(&[n; 16]).unwrap()
}

/// What a gateway tells of a message of agent 1 that came so long ago.
fn said(number: u64, age_ms: u32) -> Presence {
    Presence {
        instance_uid: vec![1; 16].into(),
        number,
        digest: vec![1; 16].into(),
        age_ms,
        connection: 1,
        ..Presence::default()
    }
}

#[test]
fn a_follower_knows_who_is_still_to_be_asked_when_it_comes_to_lead() {
    let mut core = Core::new(TIMING, 0);
    let lost = |number, age_ms| Presence {
        lost: true,
        ..said(number, age_ms)
    };
    core.heard("gateway-1", &[lost(3, 0)], false, 1_000);
    core.begin(2_000);
    assert!(core.has_lost(uid(1)));
    // Asked, and told in full, as its gateway says; what comes late changes nothing.
    core.heard("gateway-1", &[said(5, 0)], true, 3_000);
    core.heard("gateway-1", &[lost(4, 1_500)], true, 3_100);
    assert!(!core.has_lost(uid(1)));
}

/// The number of agent 1's last message.
fn last(core: &Core) -> Option<u64> {
    core.last(uid(1)).map(|(number, _)| number)
}

#[test]
fn an_agent_that_never_rests_writes_no_more_than_its_budget_and_owes_the_rest() {
    let mut core = Core::new(TIMING, 0);
    let mut writes = |now_ms| {
        let may = core.may_write(uid(1), now_ms);
        if may {
            core.wrote(uid(1));
        }
        may
    };
    let written = (0..600).filter(|i| writes(i * 100)).count();
    assert_eq!(written as u64, u64::from(WRITES) + 59_900 / WRITE_EVERY_MS);
    assert!(core.may_write(uid(2), 60_000), "others are not disturbed");
    assert_eq!(core.owed(uid(1), 60_000), None, "it has not rested");
    let rested = 60_000 + u64::from(WRITES) * WRITE_EVERY_MS;
    assert_eq!(core.owed(uid(1), rested), Some(600 - written as u64));
    assert_eq!(core.owed(uid(1), rested), None, "it is told once");
    core.rest(rested);
    assert!(core.budgets.is_empty(), "nothing is kept of those who rest");
}

#[test]
fn what_is_tried_again_and_again_and_not_stored_uses_up_no_budget() {
    let mut core = Core::new(TIMING, 0);
    assert!((0..100).all(|i| core.may_write(uid(1), i)));
    core.wrote(uid(1));
    assert!(!core.is_owed(uid(1)));
}

#[test]
fn no_more_agents_are_asked_for_full_state_in_a_second_than_can_be_stored() {
    let mut core = Core::new(TIMING, 0);
    let asked = |core: &mut Core, now_ms| (0..2_000).filter(|_| core.may_ask_full(now_ms)).count();
    assert_eq!(asked(&mut core, 10_000), FULL_ASKS_PER_S as usize);
    assert_eq!(asked(&mut core, 10_000), 0);
    assert_eq!(asked(&mut core, 10_100), FULL_ASKS_PER_S as usize / 10);
    core.postpone_full(uid(1), true);
    assert!(core.is_owed(uid(1)) && core.has_lost(uid(1)));
    core.postpone_full(uid(1), false);
    assert!(!core.is_owed(uid(1)));
}

#[test]
fn nobody_is_lost_before_the_grace_period_ends() {
    let core = Core::new(TIMING, 1_000);
    assert!(!core.is_lost(uid(1), 90_999));
    assert!(core.is_lost(uid(1), 91_000));
}

#[test]
fn nobody_is_lost_for_a_silence_in_which_nobody_could_be_heard() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [0; 16], ("a", 1), 1_000);
    core.handled(uid(2), 1, [0; 16], ("b", 1), 1_000);
    assert!(core.is_lost(uid(1), 91_000));
    // The stream of one gateway ends again and again, and is made again.
    for at in [5_000, 60_000, 120_000] {
        core.gateway_is_here("a", false, at);
        assert!(!core.is_lost(uid(1), at + 5_000));
        core.gateway_is_here("a", true, at + 5_000);
        assert!(!core.is_lost(uid(1), at + 5_000 + INTRODUCED_MS - 1));
    }
    assert!(core.is_lost(uid(1), 125_000 + INTRODUCED_MS));
    assert!(core.is_lost(uid(2), 91_000), "it was heard all the time");
    core.gateway_is_here("a", false, 140_000);
    core.gateway_gone("a", 150_000);
    assert!(!core.is_lost(uid(1), 239_999), "it may come elsewhere");
    assert!(core.is_lost(uid(1), 240_000));
    // This node looked every second, and then stood still.
    core.looks(89_000, 90_000);
    assert!(core.is_lost(uid(2), 91_000));
    core.looks(90_000, 200_000);
    assert!(!core.is_lost(uid(2), 289_999));
    assert!(core.is_lost(uid(2), 290_000));
    // It leads again, after others have led who heard more.
    core.begin(300_000);
    assert!(!core.is_lost(uid(2), 389_999));
    assert!(core.is_lost(uid(2), 390_000));
    assert_eq!(core.age_ms(uid(2), 390_000), 389_000, "that is as it was");
    // It has led without a majority, and answered nobody.
    core.may_miss(400_000);
    assert!(!core.is_lost(uid(2), 489_999));
    assert!(core.is_lost(uid(2), 490_000));
}

#[test]
fn silence_counts_from_when_the_leader_before_answers_nobody_whatever_happens_until_then() {
    let mut core = Core::new(TIMING, 0);
    core.begin(1_000);
    core.may_miss(21_000);
    core.may_miss(12_000);
    assert!(!core.is_lost(uid(1), 110_999));
    assert!(core.is_lost(uid(1), 111_000));
}

#[test]
fn who_is_silent_while_a_gateway_turns_agents_away_is_missed_later_and_not_never() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [0; 16], ("a", 1), 1_000);
    let is_lost = |core: &Core, at| core.is_lost(uid(1), at);
    core.turned_away(90_000);
    assert!(!is_lost(&core, 179_999));
    assert!(is_lost(&core, 180_000));
    // It is always a little too full.
    let lost = (91_000..).step_by(1_000).find(|at| {
        core.turned_away(*at);
        is_lost(&core, *at)
    });
    assert_eq!(
        lost,
        Some(1_000 + overload::TIMEOUTS_WITH_ONE_SIGN * 90_000)
    );
}

#[test]
fn gateways_that_come_and_go_leave_nothing_behind() {
    let mut core = Core::new(TIMING, 0);
    for start in 0..100 {
        let name = format!("gateway-{start}");
        core.gateway_is_here(&name, true, start);
        core.handled(uid(1), start + 1, [0; 16], (&name, 1), start);
        core.gateway_gone(&name, start);
    }
    assert_eq!(core.holder(uid(1), "").as_deref(), Some("gateway-99"));
    // The one that an agent names, and the one that it names next.
    assert_eq!(core.grace.places(), 2);
}

#[test]
fn a_connection_that_has_ended_is_not_open_for_being_told_of() {
    let mut core = Core::new(TIMING, 0);
    let told = |agent: u8, closed| Presence {
        instance_uid: vec![agent; 16].into(),
        number: 3,
        digest: vec![3; 16].into(),
        age_ms: 0,
        connection: 1,
        closed,
        ..Presence::default()
    };
    core.heard("a", &[told(1, false), told(2, true)], true, 1_000);
    assert!(core.is_open(uid(1)));
    assert!(!core.is_open(uid(2)));
    assert_eq!(core.last(uid(2)), Some((3, [3; 16])));
}

#[test]
fn what_a_gateway_says_late_of_an_agent_that_has_moved_on_is_no_news() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 5, [5; 16], ("b", 2), 1_000);
    let said = |number: u8, age_ms| Presence {
        instance_uid: vec![1; 16].into(),
        number: number.into(),
        digest: vec![number; 16].into(),
        age_ms,
        connection: 1,
        ..Presence::default()
    };
    // Said before, and so long under way that it looks later.
    core.heard("a", &[said(4, 0)], true, 1_200);
    assert_eq!(core.last(uid(1)), Some((5, [5; 16])));
    assert_eq!(core.holder(uid(1), "b"), None);
    core.heard("a", &[said(6, 0)], true, 1_300);
    assert_eq!(core.last(uid(1)), Some((6, [6; 16])), "it has come back");
    assert_eq!(core.holder(uid(1), "b").as_deref(), Some("a"));
}

#[test]
fn an_agent_that_repeats_a_message_elsewhere_was_there() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 5, [5; 16], ("b", 2), 1_000);
    // The answer was lost, and gateway `a` still knew the conversation.
    let again = Presence {
        instance_uid: vec![1; 16].into(),
        number: 5,
        digest: vec![5; 16].into(),
        age_ms: 0,
        connection: 1,
        ..Presence::default()
    };
    // Soon after, this may be a late word of the first try; later the agent has moved.
    for (at_ms, holder) in [(4_000, "b"), (4_000 + UNDER_WAY_MS, "a")] {
        core.heard("a", std::slice::from_ref(&again), true, at_ms);
        assert_eq!(core.age_ms(uid(1), at_ms), 0);
        assert_eq!(core.holder(uid(1), "").as_deref(), Some(holder));
    }
}

#[test]
fn a_leader_ignores_delayed_presence_from_before_a_restart() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [1; 16], ("b", 2), 1_000);
    // Gateway `a` was frozen with this update in its queue.
    core.heard("a", &[said(25, 0)], true, 4_000);
    core.heard("b", &[said(2, 0)], true, 4_500);
    assert_eq!(last(&core), Some(2));
    assert_eq!(core.holder(uid(1), "b"), None);

    core.heard("a", &[said(26, 0)], true, 4_500 + UNDER_WAY_MS);
    assert_eq!(last(&core), Some(26), "too late to be a delayed update");
}

#[test]
fn a_client_that_began_anew_at_another_gateway_is_heard_by_replicas_that_do_not_lead() {
    let mut core = Core::new(TIMING, 0);
    core.heard("a", &[said(400, 0)], false, 1_000);
    // Only the leader has handled its first message.
    core.heard("b", &[said(2, 0)], false, 1_000 + UNDER_WAY_MS);
    assert_eq!(last(&core), Some(2));
    assert_eq!(core.age_ms(uid(1), 7_000), 1_000);
}

#[test]
fn and_by_who_leads_only_since_then() {
    let mut core = Core::new(TIMING, 0);
    core.heard("a", &[said(400, 0)], false, 1_000);
    // The leader before has handled its first message.
    core.begin(3_000);
    core.heard("b", &[said(2, 0)], true, 1_000 + UNDER_WAY_MS);
    assert_eq!(last(&core), Some(2));
    // What is handled here is known here.
    core.handled(uid(1), 3, [3; 16], ("a", 2), 10_000);
    core.heard("b", &[said(2, 0)], true, 9_999 + UNDER_WAY_MS);
    assert_eq!(core.holder(uid(1), "b").as_deref(), Some("a"));
}

#[test]
fn and_at_once_where_its_number_is_too_low_to_be_late() {
    let mut core = Core::new(TIMING, 0);
    core.heard("a", &[said(16, 0)], false, 23_000);
    core.heard("b", &[said(16 - UNDER_WAY_MAX, 0)], false, 24_000);
    assert_eq!(last(&core), Some(16), "it was said before");
    core.heard("b", &[said(1, 2_000)], false, 24_000);
    assert_eq!(last(&core), Some(16), "and so was this");
    // Another node leads, and has handled its first message.
    core.heard("b", &[said(1, 0)], false, 24_000);
    core.begin(25_000);
    core.heard("b", &[said(3, 0)], true, 26_000);
    assert_eq!(last(&core), Some(3));
    assert_eq!(core.holder(uid(1), "b"), None, "its session counts");
    // Whoever handles messages itself knows better.
    core.handled(uid(1), 16, [1; 16], ("a", 2), 27_000);
    core.heard("b", &[said(4, 0)], true, 27_500);
    assert_eq!(last(&core), Some(16));
}

#[test]
fn a_leader_that_has_believed_a_late_word_of_a_clients_earlier_life_hears_the_client_again() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [1; 16], ("b", 2), 2_000);
    core.heard("a", &[said(500, 0)], true, 2_000 + UNDER_WAY_MS);
    assert_eq!(last(&core), Some(500));
    core.heard("b", &[said(2, 0)], true, 32_000);
    assert_eq!(last(&core), Some(2));
    assert!(!core.is_lost(uid(1), 121_999));
}

#[test]
fn a_gateway_that_is_back_says_which_connections_stand_however_old_their_last_message_seems() {
    let mut core = Core::new(TIMING, 0);
    core.heard("a", &[said(7, 0)], true, 1_000);
    core.gateway_gone("a", 20_000);
    let again = said(7, 29_005);
    assert_eq!(
        core.heard("a", std::slice::from_ref(&again), true, 30_000),
        [(uid(1), News::Stands)]
    );
    assert!(core.is_open(uid(1)));
    core.heard(
        "a",
        &[Presence {
            closed: true,
            ..again
        }],
        true,
        30_000,
    );
    assert!(!core.is_open(uid(1)));
}

#[test]
fn a_connection_whose_end_has_overtaken_a_word_of_it_stays_closed() {
    let mut core = Core::new(TIMING, 0);
    core.heard("a", &[said(7, 0)], true, 1_000);
    core.closed(uid(1), 1);
    assert_eq!(core.heard("a", &[said(7, 0)], true, 61_000), []);
    core.heard("a", &[said(8, 0)], true, 61_100);
    assert!(!core.is_open(uid(1)));
    core.handled(uid(1), 9, [9; 16], ("a", 2), 62_000);
    assert!(core.is_open(uid(1)));
}

#[test]
fn of_two_messages_in_one_moment_the_one_with_the_higher_number_is_the_later() {
    let mut core = Core::new(TIMING, 0);
    core.begin(0);
    core.handled(uid(1), 71, [1; 16], ("a", 1), 1_000);
    core.heard("b", &[said(73, 1)], true, 1_000);
    assert_eq!(last(&core), Some(73));
    // Who has begun anew since has a low number, and what came before it is late.
    core.handled(uid(1), 1, [1; 16], ("a", 2), 2_000);
    core.heard("b", &[said(75, 5)], true, 2_000);
    assert_eq!(last(&core), Some(1));
}

#[test]
fn connections_of_a_gateway_that_is_gone_are_closed_and_those_of_others_are_not() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [0; 16], ("a", 1), 0);
    core.handled(uid(2), 1, [0; 16], ("b", 1), 0);
    assert_eq!(core.holder(uid(1), "b").as_deref(), Some("a"));
    assert_eq!(core.holder(uid(1), "a"), None);
    core.gateway_gone("a", 0);
    assert!(!core.is_open(uid(1)));
    assert!(core.is_open(uid(2)));
    core.handled(uid(1), 2, [0; 16], ("b", 2), 1_000);
    assert!(core.is_open(uid(1)), "it has come elsewhere");
    assert_eq!(core.holder(uid(1), "b"), None);
}

#[test]
fn late_news_do_not_undo_newer_ones() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 8, [8; 16], ("g", 1), 5_000);
    let old = Presence {
        instance_uid: vec![1; 16].into(),
        number: 7,
        digest: vec![7; 16].into(),
        age_ms: 3_000,
        connection: 1,
        ..Presence::default()
    };
    assert_eq!(
        core.heard("g", &[old], true, 6_000),
        [],
        "an agent that has left since is not back"
    );
    let goodbye = Presence {
        instance_uid: vec![1; 16].into(),
        number: 8,
        digest: vec![8; 16].into(),
        age_ms: 0,
        connection: 1,
        ..Presence::default()
    };
    assert_eq!(
        core.heard("g", &[goodbye], true, 6_000),
        [(uid(1), News::Stands)],
        "nor has it spoken again by its goodbye"
    );
    assert_eq!(core.last(uid(1)), Some((8, [8; 16])));
}

#[test]
fn two_streams_with_one_uid_are_seen_at_their_second_step_back() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 50, [0; 16], ("g", 1), 0);
    assert!(!core.sees_double(uid(1), 3, 2, false, 1_000));
    core.handled(uid(1), 3, [1; 16], ("g", 2), 1_000);
    assert!(!core.sees_double(uid(1), 51, 1, false, 2_000));
    core.handled(uid(1), 51, [2; 16], ("g", 1), 2_000);
    assert!(core.sees_double(uid(1), 4, 2, false, 3_000));
}

#[test]
fn one_agent_that_starts_anew_is_not_double() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 50, [0; 16], ("g", 1), 0);
    for at in 1..5 {
        assert!(!core.sees_double(uid(1), 0, 2 + at, true, at * 1_000));
        core.handled(uid(1), 0, [1; 16], ("g", 2 + at), at * 1_000);
        core.handled(uid(1), 40, [1; 16], ("g", 2 + at), at * 1_000);
    }
}

#[test]
fn conversations_with_agents_that_another_node_has_forgotten_are_not_kept_for_ever() {
    let mut core = Core::new(TIMING, 0);
    for n in 1..=3 {
        core.handled(uid(n), 1, [1; 16], ("a", 1), u64::from(n));
    }
    let has_record = |one: Uid| one == uid(1);
    core.forget_gone(has_record, SILENT_MS + 2);
    let known = [1, 2, 3].map(|n| core.last(uid(n)).is_some());
    assert_eq!(known, [true, false, true], "agent 3 may just have come");
}
