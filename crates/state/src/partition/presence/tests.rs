//! Sessions, timeouts and full-state requests.

use super::budget::{WRITE_EVERY_MS, WRITES};
use super::grace::RESYNC_MS;
use super::*;

const TIMING: Timing = Timing {
    interval_ms: 30_000,
    lost_after_ms: 90_000,
};

fn uid(n: u8) -> Uid {
    Uid::from_wire(&[n; 16]).unwrap()
}

/// Presence for a message of agent 1.
fn presence(number: u64, age_ms: u32) -> Presence {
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
fn a_follower_remembers_gaps_for_when_it_leads() {
    let mut core = Core::new(TIMING, 0);
    let lost = |number, age_ms| Presence {
        lost: true,
        ..presence(number, age_ms)
    };
    core.record_presence("gateway-1", &[lost(3, 0)], false, 1_000);
    core.begin(2_000);
    assert!(core.has_gap(uid(1)));
    // The gateway reports the gap as closed. A delayed entry does not reopen it.
    core.record_presence("gateway-1", &[presence(5, 0)], true, 3_000);
    core.record_presence("gateway-1", &[lost(4, 1_500)], true, 3_100);
    assert!(!core.has_gap(uid(1)));
}

/// The number of agent 1's last message.
fn last(core: &Core) -> Option<u64> {
    core.last(uid(1)).map(|(number, _)| number)
}

#[test]
fn a_busy_agent_stays_within_its_write_budget_and_recovers_the_rest() {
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
    assert_eq!(core.take_skipped(uid(1), 60_000), None, "it has not rested");
    let recovered = 60_000 + u64::from(WRITES) * WRITE_EVERY_MS;
    assert_eq!(
        core.take_skipped(uid(1), recovered),
        Some(600 - written as u64)
    );
    assert_eq!(
        core.take_skipped(uid(1), recovered),
        None,
        "it is told once"
    );
    core.prune_budgets(recovered);
    assert!(core.budgets.is_empty(), "nothing is kept of those who rest");
}

#[test]
fn failed_writes_use_no_budget() {
    let mut core = Core::new(TIMING, 0);
    assert!((0..100).all(|i| core.may_write(uid(1), i)));
    core.wrote(uid(1));
    assert!(!core.needs_full_state(uid(1)));
}

#[test]
fn full_state_requests_are_rate_limited() {
    let mut core = Core::new(TIMING, 0);
    let asked = |core: &mut Core, now_ms| (0..2_000).filter(|_| core.may_ask_full(now_ms)).count();
    assert_eq!(asked(&mut core, 10_000), FULL_ASKS_PER_S as usize);
    assert_eq!(asked(&mut core, 10_000), 0);
    assert_eq!(asked(&mut core, 10_100), FULL_ASKS_PER_S as usize / 10);
    core.postpone_full(uid(1), true);
    assert!(core.needs_full_state(uid(1)) && core.has_gap(uid(1)));
    core.postpone_full(uid(1), false);
    assert!(!core.needs_full_state(uid(1)));
}

#[test]
fn no_agent_is_lost_before_the_grace_period_ends() {
    let core = Core::new(TIMING, 1_000);
    assert!(!core.is_lost(uid(1), 90_999));
    assert!(core.is_lost(uid(1), 91_000));
}

#[test]
fn silence_does_not_count_while_an_agent_cannot_be_seen() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [0; 16], ("a", 1), 1_000);
    core.handled(uid(2), 1, [0; 16], ("b", 1), 1_000);
    assert!(core.is_lost(uid(1), 91_000));
    // One gateway's stream ends and reconnects repeatedly.
    for at in [5_000, 60_000, 120_000] {
        core.set_gateway_connected("a", false, at);
        assert!(!core.is_lost(uid(1), at + 5_000));
        core.set_gateway_connected("a", true, at + 5_000);
        assert!(!core.is_lost(uid(1), at + 5_000 + RESYNC_MS - 1));
    }
    assert!(core.is_lost(uid(1), 125_000 + RESYNC_MS));
    assert!(core.is_lost(uid(2), 91_000), "it was heard all the time");
    core.set_gateway_connected("a", false, 140_000);
    core.gateway_gone("a", 150_000);
    assert!(!core.is_lost(uid(1), 239_999), "it may come elsewhere");
    assert!(core.is_lost(uid(1), 240_000));
    // This node scans every second, and then stalls.
    core.note_scan(89_000, 90_000);
    assert!(core.is_lost(uid(2), 91_000));
    core.note_scan(90_000, 200_000);
    assert!(!core.is_lost(uid(2), 289_999));
    assert!(core.is_lost(uid(2), 290_000));
    // It leads again after another node has.
    core.begin(300_000);
    assert!(!core.is_lost(uid(2), 389_999));
    assert!(core.is_lost(uid(2), 390_000));
    assert_eq!(core.age_ms(uid(2), 390_000), 389_000, "that is as it was");
    // It has led without quorum.
    core.extend_grace(400_000);
    assert!(!core.is_lost(uid(2), 489_999));
    assert!(core.is_lost(uid(2), 490_000));
}

#[test]
fn a_grace_period_is_never_shortened() {
    let mut core = Core::new(TIMING, 0);
    core.begin(1_000);
    core.extend_grace(21_000);
    core.extend_grace(12_000);
    assert!(!core.is_lost(uid(1), 110_999));
    assert!(core.is_lost(uid(1), 111_000));
}

#[test]
fn an_overloaded_gateway_delays_a_timeout_but_not_forever() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [0; 16], ("a", 1), 1_000);
    let is_lost = |core: &Core, at| core.is_lost(uid(1), at);
    core.note_overload(90_000);
    assert!(!is_lost(&core, 179_999));
    assert!(is_lost(&core, 180_000));
    // The gateway stays overloaded.
    let lost = (91_000..).step_by(1_000).find(|at| {
        core.note_overload(*at);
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
        core.set_gateway_connected(&name, true, start);
        core.handled(uid(1), start + 1, [0; 16], (&name, 1), start);
        core.gateway_gone(&name, start);
    }
    assert_eq!(core.holder(uid(1), "").as_deref(), Some("gateway-99"));
    // One for the gateway that the session refers to, and one for the next.
    assert_eq!(core.grace.slots(), 2);
}

#[test]
fn presence_for_a_closed_connection_does_not_open_it() {
    let mut core = Core::new(TIMING, 0);
    let entry = |agent: u8, closed| Presence {
        instance_uid: vec![agent; 16].into(),
        number: 3,
        digest: vec![3; 16].into(),
        age_ms: 0,
        connection: 1,
        closed,
        ..Presence::default()
    };
    core.record_presence("a", &[entry(1, false), entry(2, true)], true, 1_000);
    assert!(core.is_open(uid(1)));
    assert!(!core.is_open(uid(2)));
    assert_eq!(core.last(uid(2)), Some((3, [3; 16])));
}

#[test]
fn delayed_presence_from_the_previous_gateway_is_ignored() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 5, [5; 16], ("b", 2), 1_000);
    let presence = |number: u8, age_ms| Presence {
        instance_uid: vec![1; 16].into(),
        number: number.into(),
        digest: vec![number; 16].into(),
        age_ms,
        connection: 1,
        ..Presence::default()
    };
    // An earlier message, delayed so long that it looks newer.
    core.record_presence("a", &[presence(4, 0)], true, 1_200);
    assert_eq!(core.last(uid(1)), Some((5, [5; 16])));
    assert_eq!(core.holder(uid(1), "b"), None);
    core.record_presence("a", &[presence(6, 0)], true, 1_300);
    assert_eq!(core.last(uid(1)), Some((6, [6; 16])), "it has come back");
    assert_eq!(core.holder(uid(1), "b").as_deref(), Some("a"));
}

#[test]
fn a_retry_through_another_gateway_counts_as_seen() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 5, [5; 16], ("b", 2), 1_000);
    // The response was lost, and gateway `a` still had the session.
    let again = Presence {
        instance_uid: vec![1; 16].into(),
        number: 5,
        digest: vec![5; 16].into(),
        age_ms: 0,
        connection: 1,
        ..Presence::default()
    };
    // At first this may be delayed presence for the first attempt. Later it means that the agent has moved.
    for (at_ms, holder) in [(4_000, "b"), (4_000 + DELAY_MAX_MS, "a")] {
        core.record_presence("a", std::slice::from_ref(&again), true, at_ms);
        assert_eq!(core.age_ms(uid(1), at_ms), 0);
        assert_eq!(core.holder(uid(1), "").as_deref(), Some(holder));
    }
}

#[test]
fn a_leader_ignores_delayed_presence_from_before_a_restart() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [1; 16], ("b", 2), 1_000);
    // Gateway `a` was frozen with this update in its queue.
    core.record_presence("a", &[presence(25, 0)], true, 4_000);
    core.record_presence("b", &[presence(2, 0)], true, 4_500);
    assert_eq!(last(&core), Some(2));
    assert_eq!(core.holder(uid(1), "b"), None);

    core.record_presence("a", &[presence(26, 0)], true, 4_500 + DELAY_MAX_MS);
    assert_eq!(last(&core), Some(26), "too late to be a delayed update");
}

#[test]
fn a_follower_accepts_a_restart_at_another_gateway() {
    let mut core = Core::new(TIMING, 0);
    core.record_presence("a", &[presence(400, 0)], false, 1_000);
    // Only the leader has handled its first message.
    core.record_presence("b", &[presence(2, 0)], false, 1_000 + DELAY_MAX_MS);
    assert_eq!(last(&core), Some(2));
    assert_eq!(core.age_ms(uid(1), 7_000), 1_000);
}

/// A follower that kept number 2 would, as the next leader, accept message 3 although the new message 2 was lost.
#[test]
fn a_follower_accepts_a_restart_soon_after_the_previous_start() {
    for (leads, age_ms, expected) in [(false, 0, 1), (false, 4_000, 2), (true, 0, 2)] {
        let mut core = Core::new(TIMING, 0);
        core.record_presence("a", &[presence(2, 0)], leads, 12_000);
        core.record_presence("b", &[presence(1, age_ms)], leads, 15_000);
        assert_eq!(last(&core), Some(expected), "{leads} {age_ms}");
    }
}

#[test]
fn a_new_leader_accepts_a_restart_that_its_predecessor_handled() {
    let mut core = Core::new(TIMING, 0);
    core.record_presence("a", &[presence(400, 0)], false, 1_000);
    // The previous leader has handled its first message.
    core.begin(3_000);
    core.record_presence("b", &[presence(2, 0)], true, 1_000 + DELAY_MAX_MS);
    assert_eq!(last(&core), Some(2));
    // A message that this leader handled outranks delayed presence.
    core.handled(uid(1), 3, [3; 16], ("a", 2), 10_000);
    core.record_presence("b", &[presence(2, 0)], true, 9_999 + DELAY_MAX_MS);
    assert_eq!(core.holder(uid(1), "b").as_deref(), Some("a"));
}

#[test]
fn a_restart_is_accepted_at_once_if_its_number_is_too_low_for_a_delay() {
    let mut core = Core::new(TIMING, 0);
    core.record_presence("a", &[presence(16, 0)], false, 23_000);
    core.record_presence(
        "b",
        &[presence(16 - DELAYED_MESSAGES_MAX, 0)],
        false,
        24_000,
    );
    assert_eq!(last(&core), Some(16), "it was said before");
    core.record_presence("b", &[presence(1, 2_000)], false, 24_000);
    assert_eq!(last(&core), Some(16), "and so was this");
    // Another node leads, and has handled its first message.
    core.record_presence("b", &[presence(1, 0)], false, 24_000);
    core.begin(25_000);
    core.record_presence("b", &[presence(3, 0)], true, 26_000);
    assert_eq!(last(&core), Some(3));
    assert_eq!(core.holder(uid(1), "b"), None, "its session counts");
    // A leader trusts the messages that it handled itself.
    core.handled(uid(1), 16, [1; 16], ("a", 2), 27_000);
    core.record_presence("b", &[presence(4, 0)], true, 27_500);
    assert_eq!(last(&core), Some(16));
}

#[test]
fn a_leader_recovers_from_accepting_presence_from_before_a_restart() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 1, [1; 16], ("b", 2), 2_000);
    core.record_presence("a", &[presence(500, 0)], true, 2_000 + DELAY_MAX_MS);
    assert_eq!(last(&core), Some(500));
    core.record_presence("b", &[presence(2, 0)], true, 32_000);
    assert_eq!(last(&core), Some(2));
    assert!(!core.is_lost(uid(1), 121_999));
}

#[test]
fn a_reconnected_gateway_updates_connection_state_even_if_the_message_seems_older() {
    let mut core = Core::new(TIMING, 0);
    core.record_presence("a", &[presence(7, 0)], true, 1_000);
    core.gateway_gone("a", 20_000);
    let again = presence(7, 29_005);
    assert_eq!(
        core.record_presence("a", std::slice::from_ref(&again), true, 30_000),
        [(uid(1), Update::StillConnected)]
    );
    assert!(core.is_open(uid(1)));
    core.record_presence(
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
fn a_close_that_overtakes_presence_stays_in_effect() {
    let mut core = Core::new(TIMING, 0);
    core.record_presence("a", &[presence(7, 0)], true, 1_000);
    core.closed(uid(1), 1);
    assert_eq!(
        core.record_presence("a", &[presence(7, 0)], true, 61_000),
        []
    );
    core.record_presence("a", &[presence(8, 0)], true, 61_100);
    assert!(!core.is_open(uid(1)));
    core.handled(uid(1), 9, [9; 16], ("a", 2), 62_000);
    assert!(core.is_open(uid(1)));
}

#[test]
fn the_higher_number_wins_between_simultaneous_messages() {
    let mut core = Core::new(TIMING, 0);
    core.begin(0);
    core.handled(uid(1), 71, [1; 16], ("a", 1), 1_000);
    core.record_presence("b", &[presence(73, 1)], true, 1_000);
    assert_eq!(last(&core), Some(73));
    // After a restart the number is low, and a higher one from before it is stale.
    core.handled(uid(1), 1, [1; 16], ("a", 2), 2_000);
    core.record_presence("b", &[presence(75, 5)], true, 2_000);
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
fn stale_presence_does_not_undo_newer_presence() {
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
        core.record_presence("g", &[old], true, 6_000),
        [],
        "an agent that has left since is not back"
    );
    let disconnect = Presence {
        instance_uid: vec![1; 16].into(),
        number: 8,
        digest: vec![8; 16].into(),
        age_ms: 0,
        connection: 1,
        ..Presence::default()
    };
    assert_eq!(
        core.record_presence("g", &[disconnect], true, 6_000),
        [(uid(1), Update::StillConnected)],
        "nor has it spoken again by its goodbye"
    );
    assert_eq!(core.last(uid(1)), Some((8, [8; 16])));
}

#[test]
fn a_duplicate_uid_is_detected_at_the_second_backward_jump() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 50, [0; 16], ("g", 1), 0);
    assert!(!core.detect_duplicate(uid(1), 3, 2, false, 1_000));
    core.handled(uid(1), 3, [1; 16], ("g", 2), 1_000);
    assert!(!core.detect_duplicate(uid(1), 51, 1, false, 2_000));
    core.handled(uid(1), 51, [2; 16], ("g", 1), 2_000);
    assert!(core.detect_duplicate(uid(1), 4, 2, false, 3_000));
}

#[test]
fn an_agent_that_restarts_is_not_a_duplicate() {
    let mut core = Core::new(TIMING, 0);
    core.handled(uid(1), 50, [0; 16], ("g", 1), 0);
    for at in 1..5 {
        assert!(!core.detect_duplicate(uid(1), 0, 2 + at, true, at * 1_000));
        core.handled(uid(1), 0, [1; 16], ("g", 2 + at), at * 1_000);
        core.handled(uid(1), 40, [1; 16], ("g", 2 + at), at * 1_000);
    }
}

#[test]
fn sessions_without_a_record_expire() {
    let mut core = Core::new(TIMING, 0);
    for n in 1..=3 {
        core.handled(uid(n), 1, [1; 16], ("a", 1), u64::from(n));
    }
    let has_record = |one: Uid| one == uid(1);
    core.forget_gone(has_record, ORPHAN_TTL_MS + 2);
    let known = [1, 2, 3].map(|n| core.last(uid(n)).is_some());
    assert_eq!(known, [true, false, true], "agent 3 may just have come");
}
