//! Member status, case by case.

use super::*;
use crate::desired_state::Epoch;
use crate::membership::Exclusion;
use crate::offer::{Reported, State};
use otelconfig::judge::consistency::Consistency;
use primitives::digest::Digest;

fn hash(name: &str) -> Digest {
    Digest::of("test", &[name.as_bytes()])
}

fn converged() -> Member<'static> {
    Member {
        presence: Presence::Connected,
        seen_recently: true,
        unchanged: false,
        wave_open: true,
        was_offered: true,
        rollback: RollbackPhase::None,
        exclusion: None,
        pinned: false,
        failures_since: Epoch(10),
        refusal: None,
        target: Some(hash("goal")),
        goal: Some(hash("goal")),
        offer: Some(LastOffer {
            hash: hash("goal"),
            state: State::Applied,
            error: "",
            epoch: Epoch(11),
            age_ms: DRIFTED_AFTER_MS,
            was_healthy: true,
            effective: Consistency::Agrees,
            crashed: None,
            leftover: None,
        }),
        report: Report {
            has_statuses: true,
            status: Some((hash("goal"), Reported::Applied)),
            healthy: true,
            health_age_ms: 1000,
            stopping_for_ms: None,
            is_not_upgraded: false,
            has_additions: false,
        },
    }
}

/// The status of a converged member after this change to it and to its offer.
fn status(change: impl FnOnce(&mut Member<'static>, &mut LastOffer<'static>)) -> Bucket {
    let mut member = converged();
    let mut offer = member.offer.unwrap();
    change(&mut member, &mut offer);
    member.offer = member.offer.and(Some(offer));
    bucket(&member)
}

#[test]
fn convergence_needs_health_status_effective_config_and_a_check_in() {
    assert_eq!(bucket(&converged()), Bucket::Converged);
    assert_eq!(status(|m, _| m.report.healthy = false), Bucket::Soaking);
    assert_eq!(status(|m, _| m.report.status = None), Bucket::Soaking);
    assert_eq!(status(|m, _| m.seen_recently = false), Bucket::Soaking);
    let contradicts =
        |age_ms| status(|_, o| (o.effective, o.age_ms) = (Consistency::Contradicts, age_ms));
    assert_eq!(contradicts(DRIFTED_AFTER_MS), Bucket::Drifted);
    assert_eq!(contradicts(DRIFTED_AFTER_MS - 1), Bucket::Soaking);
}

#[test]
fn bad_health_fails_only_a_member_that_was_healthy() {
    let unhealthy = |was_healthy| {
        status(|m, o| {
            (m.report.healthy, m.report.health_age_ms) = (false, UNHEALTHY_AFTER_MS);
            o.was_healthy = was_healthy;
        })
    };
    assert_eq!(unhealthy(true), Bucket::Failed(Failure::Unhealthy));
    assert_eq!(unhealthy(false), Bucket::WasUnhealthy);
}

#[test]
fn a_crash_fails_a_recovered_member_until_an_operator_accepts_it() {
    let crashed = |epoch| status(|_, o| o.crashed = Some(Epoch(epoch)));
    assert_eq!(crashed(10), Bucket::Failed(Failure::Crashed));
    assert_eq!(crashed(9), Bucket::Converged);
}

#[test]
fn silence_is_a_failure_only_after_an_offer_was_sent() {
    let unoffered =
        |presence| status(|m, _| (m.presence, m.was_offered, m.offer) = (presence, false, None));
    assert_eq!(unoffered(Presence::Lost), Bucket::NotReached);
    assert_eq!(unoffered(Presence::Left), Bucket::Left);
    let lost = |state| status(|m, o| (m.presence, o.state) = (Presence::Lost, state));
    assert_eq!(lost(State::Withdrawn), Bucket::NotReached);
    assert_eq!(lost(State::Offered), Bucket::Failed(Failure::Vanished));
    assert_eq!(lost(State::Applied), Bucket::Failed(Failure::Vanished));
}

#[test]
fn an_agent_without_statuses_converges_by_its_effective_config() {
    let without = |effective, seen_recently| {
        status(|m, o| {
            (m.report.has_statuses, m.report.status) = (false, None);
            (o.state, o.effective, m.seen_recently) = (State::NoAnswer, effective, seen_recently);
        })
    };
    assert_eq!(without(Consistency::Agrees, true), Bucket::Converged);
    assert_eq!(without(Consistency::Agrees, false), Bucket::Soaking);
    assert_eq!(without(Consistency::Unknown, true), Bucket::Unverifiable);
}

#[test]
fn a_rollback_returns_offered_members_once_it_reaches_them() {
    use RollbackPhase::{Queued, Reached};
    assert_eq!(status(|m, _| m.rollback = Queued), Bucket::Converged);
    assert_eq!(status(|m, _| m.rollback = Reached), Bucket::Returned);
    let skipped = status(|m, _| (m.rollback, m.was_offered, m.offer) = (Queued, false, None));
    assert_eq!(skipped, Bucket::Waiting);
}

#[test]
fn a_pinned_member_is_a_named_exception() {
    let pinned = status(|m, _| (m.pinned, m.was_offered) = (true, false));
    assert_eq!(pinned, Bucket::Pinned);
    assert!(Bucket::Pinned.is_named_exception());
    assert!(!Bucket::Failed(Failure::Crashed).is_named_exception());
}

#[test]
fn a_failure_in_a_superseded_rollout_counts_and_an_earlier_one_is_a_refusal() {
    let inherited = |name, state, (offered, failed), failure| {
        status(|m, o| {
            (m.was_offered, m.refusal) = (false, Some((Epoch(failed), failure)));
            (o.hash, o.state, o.error, o.epoch) =
                (hash(name), state, "unknown key", Epoch(offered));
        })
    };
    for (name, state, failure, expected) in [
        ("goal", State::Failed, Failure::Rejected, Failure::Rejected),
        (
            "goal",
            State::NoAnswer,
            Failure::Rejected,
            Failure::NoAnswer,
        ),
        ("other", State::Applied, Failure::Crashed, Failure::Crashed),
    ] {
        assert_eq!(
            inherited(name, state, (10, 10), failure),
            Bucket::Failed(expected)
        );
        assert_eq!(
            inherited(name, state, (9, 12), failure),
            Bucket::Failed(expected)
        );
        assert_eq!(inherited(name, state, (9, 9), failure), Bucket::Refused);
    }
}

#[test]
fn keeping_the_old_config_in_a_paused_rollout_is_not_convergence() {
    let paused = status(|m, _| (m.was_offered, m.target) = (false, Some(hash("target"))));
    assert_eq!(paused, Bucket::PendingPickup);
}

#[test]
fn every_bucket_has_its_own_name_and_position() {
    let names: std::collections::BTreeSet<_> = ALL.iter().map(|bucket| bucket.name()).collect();
    assert_eq!(names.len(), ALL.len());
    for (at, bucket) in ALL.iter().enumerate() {
        let mut counts = Counts::default();
        counts.add(*bucket);
        let expected: Vec<u64> = (0..ALL.len()).map(|i| u64::from(i == at)).collect();
        assert_eq!(counts.by_bucket(), expected, "{}", bucket.name());
    }
}

#[test]
fn the_pair_of_statuses_equals_two_separate_results() {
    use State::{Applied, Applying, Failed, NoAnswer, Offered, RolledBackByAgent, Withdrawn};
    let presences = [Presence::Connected, Presence::Lost, Presence::Left];
    let states = [
        Offered,
        Applying,
        Applied,
        Failed,
        RolledBackByAgent,
        NoAnswer,
        Withdrawn,
    ];
    let phases = [
        RollbackPhase::None,
        RollbackPhase::Queued,
        RollbackPhase::Reached,
    ];
    let effective = [
        Consistency::Agrees,
        Consistency::Contradicts,
        Consistency::Unknown,
    ];
    for bits in (0..1 << 16u32).step_by(7) {
        let bit = |at: u32| bits >> at & 1 == 1;
        for (presence, state) in presences.iter().flat_map(|p| states.map(|s| (*p, s))) {
            let offer = LastOffer {
                state,
                was_healthy: bit(13),
                effective: effective[(bits >> 14) as usize % 3],
                ..converged().offer.unwrap()
            };
            let member = Member {
                presence,
                unchanged: bit(1),
                wave_open: bit(2),
                was_offered: bit(3),
                rollback: phases[(bits >> 4 & 3) as usize % 3],
                exclusion: bit(6).then_some(Exclusion::Stopped),
                pinned: bit(7),
                refusal: bit(8).then_some((Epoch(1), Failure::NoAnswer)),
                target: Some(hash(if bit(0) { "goal" } else { "other" })),
                offer: bit(10).then_some(offer),
                report: Report {
                    has_statuses: bit(9),
                    healthy: bit(11),
                    health_age_ms: if bit(12) { 0 } else { UNHEALTHY_AFTER_MS },
                    stopping_for_ms: bit(1 + bits % 15).then_some(UNHEALTHY_AFTER_MS),
                    ..converged().report
                },
                ..converged()
            };
            let with = |seen_recently| {
                bucket(&Member {
                    seen_recently,
                    ..member
                })
            };
            assert_eq!(buckets(&member), (with(true), with(false)), "{member:?}");
        }
    }
}

#[test]
fn bad_health_that_may_be_a_clean_stop_fails_only_after_a_later_check_in() {
    let seen = |health_age_ms, seen_recently| {
        status(|m, _| {
            (m.report.healthy, m.report.health_age_ms) = (false, health_age_ms);
            (m.report.stopping_for_ms, m.seen_recently) = (Some(70_000), seen_recently);
        })
    };
    assert_eq!(
        seen(45_000, true),
        Bucket::Soaking,
        "the report itself is recent"
    );
    assert_eq!(
        seen(80_000, false),
        Bucket::Soaking,
        "it is about to be lost"
    );
    assert_eq!(seen(80_000, true), Bucket::Failed(Failure::Unhealthy));
}

#[test]
fn a_leftover_fails_a_member_once_it_has_lasted_and_until_an_operator_accepts_it() {
    let leftover = |epoch, age_ms| status(|_, o| o.leftover = Some((Epoch(epoch), age_ms)));
    assert_eq!(leftover(10, 4_999), Bucket::Soaking);
    assert_eq!(leftover(10, 5_000), Bucket::Failed(Failure::Rejected));
    assert_eq!(leftover(9, 5_000), Bucket::Converged);
}

#[test]
fn a_member_runs_its_config_early_only_if_its_host_adds_nothing() {
    let mut member = converged();
    assert!(member.is_running());

    member.report.has_additions = true;
    assert!(!member.is_running());
}
