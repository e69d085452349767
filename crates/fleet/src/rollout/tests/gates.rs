//! Gates and their checks.

use super::*;

fn with_checks(checks: Vec<CheckSpec>) -> WaveSpec {
    let gate = Gate {
        checks,
        ..Gate::default()
    };
    WaveSpec {
        gate,
        ..WaveSpec::default()
    }
}

fn good(findings: &[Finding]) -> WaveView<'_> {
    WaveView {
        counts: counts(&[(Bucket::Converged, 10)]),
        health: Some(HealthCounts::default()),
        findings,
        first: true,
        proven: false,
        follows_converged: false,
        unseen: 0,
        skipped: 0,
        load: Load::Normal,
        churn: None,
        catching_up: 0,
        accepted: AcceptedFailures::default(),
        evidence_age_ms: Some(0),
        quiet: false,
        open_ms: 0,
    }
}

#[test]
fn a_wave_goes_on_soaking_while_a_minority_of_successors_catch_up() {
    for (pending, catching_up, passes) in [(4, 4, true), (4, 3, false), (5, 5, false)] {
        let wave = WaveView {
            counts: counts(&[
                (Bucket::Converged, 10 - pending),
                (Bucket::PendingPickup, pending),
            ]),
            health: Some(HealthCounts {
                unhealthy: pending,
                ..HealthCounts::default()
            }),
            catching_up,
            ..good(&[])
        };
        assert_eq!(WaveSpec::default().judge(&wave) == Verdict::Pass, passes);
    }
}

#[test]
fn a_wave_without_members_says_what_it_waits_for() {
    use crate::churn::{Findings, Refill};
    for (refill, expected) in [
        (Refill::Pending, Some(Waiting::Refill { agents: 1 })),
        (Refill::Untested, Some(Waiting::LeftUntested { agents: 1 })),
        (Refill::Stalled, Some(Waiting::Refill { agents: 1 })),
        (Refill::Exhausted, None),
    ] {
        let churn = Findings {
            refill,
            ..Findings::default()
        };
        let wave = WaveView {
            counts: counts(&[(Bucket::Left, 1)]),
            churn: Some(&churn),
            ..good(&[])
        };
        let expected = expected.map_or(Verdict::Pass, Verdict::Inconclusive);
        assert_eq!(WaveSpec::default().judge(&wave), expected);
    }
}

fn failed_once() -> AcceptedFailures {
    AcceptedFailures {
        failures: 1,
        ..AcceptedFailures::default()
    }
}

fn found(check: Check, result: CheckResult) -> Finding {
    Finding::new(check, result, 0)
}

#[test]
fn a_check_or_selector_of_a_newer_release_is_inconclusive() {
    let mut by_check = WaveSpec::default();
    assert_eq!(by_check.judge(&good(&[])), Verdict::Pass);
    let (kind, text) = ("slo".to_owned(), "checkout".to_owned());
    by_check
        .gate
        .checks
        .push(CheckSpec::gate(Check::Unknown { kind, text }));
    let by_selector = WaveSpec {
        selector: Some(primitives::selector::Selector::from_stored(
            "ip within 10/8",
        )),
        ..WaveSpec::default()
    };
    for wave in [by_check, by_selector] {
        let verdict = wave.judge(&good(&[]));
        assert!(
            matches!(verdict, Verdict::Inconclusive(Waiting::Unsupported { .. })),
            "{verdict}"
        );
    }
}

#[test]
fn a_failed_check_stops_and_one_that_observes_is_only_shown() {
    let query = Check::PromQl("up".into());
    let findings = [found(query.clone(), CheckResult::Fail("3 % lost".into()))];
    let converged = CheckSpec::gate(Check::Converged);
    let gates = with_checks(vec![converged.clone(), CheckSpec::gate(query.clone())]);
    let Verdict::Fail(cause) = gates.judge(&good(&findings)) else {
        panic!("it has to fail");
    };
    assert_eq!(cause.to_string(), "Check promql `up` failed (3 % lost)");
    let observes = with_checks(vec![converged, CheckSpec::observe(query)]);
    assert_eq!(observes.judge(&good(&findings)), Verdict::Pass);
    let check_verdicts = observes.gate.check_verdicts(&good(&findings));
    assert_eq!(check_verdicts[1].1, Verdict::Fail(cause));
}

#[test]
fn other_checks_cannot_pass_a_wave_that_has_not_converged() {
    let query = Check::PromQl("up".into());
    let findings = [found(query.clone(), CheckResult::Pass)];
    let waits = WaveView {
        counts: counts(&[(Bucket::PendingPickup, 10)]),
        ..good(&findings)
    };
    let spec = with_checks(vec![CheckSpec::gate(query.clone())]);
    let reason = Waiting::Converging {
        agents: 10,
        done: 0,
        needed: 10,
    };
    assert_eq!(spec.judge(&waits), Verdict::Inconclusive(reason));
    assert_eq!(spec.judge(&good(&findings)), Verdict::Pass);
    let result = spec.gate.check_verdicts(&waits);
    assert_eq!(result[0].0, CheckSpec::gate(Check::Converged));
    // A plan can opt out explicitly.
    let only = with_checks(vec![
        CheckSpec::observe(Check::Converged),
        CheckSpec::gate(query),
    ]);
    assert_eq!(only.judge(&waits), Verdict::Pass);
}

#[test]
fn a_check_without_evidence_never_passes_and_says_why() {
    let spec = with_checks(vec![
        CheckSpec::gate(Check::Converged),
        CheckSpec::gate(Check::Flow),
    ]);
    let name = "flow".to_owned();
    assert_eq!(
        spec.judge(&good(&[])),
        Verdict::Inconclusive(Waiting::TelemetryOff { name })
    );
}

#[test]
fn a_manual_approval_comes_last_and_pauses_after_fifteen_minutes() {
    let manual = Check::Manual("platform".into());
    let spec = with_checks(vec![
        CheckSpec::gate(Check::Converged),
        CheckSpec::gate(manual.clone()),
    ]);
    let mut r = rollout(vec![role("agent", &[], &[1, 10], 1)]);
    r.plan.waves[0] = spec.clone();
    r.roles[0].soaked_ms = 500;
    let mut observed = seen("agent", vec![counts(&[(Bucket::Converged, 1)])]);
    let next = plan(&r, &observed, 60_000);
    assert_eq!((next.steps.len(), next.inconclusive_ms), (0, 60_000));
    assert_eq!(next.soaked_ms["agent"], 500, "the soak stands still");
    let approval = Waiting::ManualApproval {
        name: "platform".into(),
    };
    assert_eq!(next.waiting, [Located::wave("agent", 0, approval.clone())]);
    r.inconclusive_ms = INCONCLUSIVE_MS_MAX - 60_000;
    let next = plan(&r, &observed, 60_000);
    assert_eq!(next.steps, [no_progress(approval)]);
    // The approval arrives while the rollout is paused.
    r.apply(&next);
    let key = ("agent".to_owned(), 0);
    let result = found(manual, CheckResult::Pass);
    observed.findings.insert(key, vec![result]);
    assert_eq!(plan(&r, &observed, 60_000).steps, []);
    assert!(r.resume(Some(&observed), "answered").is_some());
    assert!(matches!(
        plan(&r, &observed, 1_000).steps[..],
        [Step::OpenWave { .. }]
    ));
}

#[test]
fn an_external_check_without_a_result_pauses_after_fifteen_minutes() {
    for check in [
        Check::PromQl("up".into()),
        Check::Webhook("https://x".into()),
    ] {
        let mut r = rollout(vec![role("agent", &[], &[1, 10], 1)]);
        r.plan.waves[0] = with_checks(vec![
            CheckSpec::gate(Check::Converged),
            CheckSpec::gate(check.clone()),
        ]);
        let observed = seen("agent", vec![counts(&[(Bucket::Converged, 1)])]);
        let minutes = minutes_until_stopped(&mut r, &observed);
        assert_eq!((r.state, minutes), (State::Paused, 15), "{check}");
    }
}

/// Minutes until the rollout leaves `Running`, capped at a day.
pub(super) fn minutes_until_stopped(r: &mut Rollout, observed: &Observed) -> u64 {
    let mut minutes = 0;
    while r.state == State::Running && minutes < 1_440 {
        let next = plan(r, observed, 60_000);
        r.apply(&next);
        minutes += 1;
    }
    minutes
}

#[test]
fn too_many_unreachable_members_pause_fifteen_minutes_after_their_timeout() {
    let waits = |unreachable_ms| {
        let mut r = rollout(vec![role("agent", &[], &[10, 20], 1)]);
        r.plan.waves[0].max_unreachable = Some(Size::Count(1));
        r.plan.waves[0].unreachable_ms = unreachable_ms;
        let some = counts(&[(Bucket::Converged, 8), (Bucket::NotReached, 2)]);
        let minutes = minutes_until_stopped(&mut r, &seen("agent", vec![some]));
        (r.state, minutes)
    };
    assert_eq!(waits(0), (State::Paused, 15));
    // The wait counts only from the pass in which `unreachable_ms` ends.
    assert_eq!(waits(3_600_000), (State::Paused, 59 + 15));
}

#[test]
fn an_untestable_wave_pauses_unless_it_is_the_last_of_several() {
    let offline = counts(&[(Bucket::NotReached, 1)]);
    let proven = counts(&[(Bucket::Converged, 1)]);
    let outcome = |open: u32, ends: &[u64], waves: Vec<Counts>| {
        let mut r = rollout(vec![role("agent", &[], ends, open)]);
        let minutes = minutes_until_stopped(&mut r, &seen("agent", waves));
        (r.state, minutes)
    };
    assert_eq!(outcome(1, &[1, 2], vec![offline]), (State::Paused, 15));
    assert_eq!(outcome(1, &[1], vec![offline]), (State::Paused, 15));
    let middle = vec![proven, offline, counts(&[(Bucket::Waiting, 1)])];
    assert_eq!(outcome(2, &[1, 2, 3], middle), (State::Paused, 15));
    // The rollout completes despite an unreachable member, which is a named exception and converges when it returns.
    let last = vec![proven, offline];
    assert_eq!(outcome(2, &[1, 2], last), (State::Completed, 1));
}

#[test]
fn an_unreachable_last_wave_passes_only_if_an_earlier_member_converged() {
    // The canary failed and an operator resumed anyway, so no agent has proven the config.
    let mut r = rollout(vec![role("agent", &[], &[1, 2], 2)]);
    r.roles[0].accepted = vec![failed_once()];
    let waves = vec![
        counts(&[(Bucket::Failed(Failure::Rejected), 1)]),
        counts(&[(Bucket::NotReached, 1)]),
    ];
    let minutes = minutes_until_stopped(&mut r, &seen("agent", waves));
    assert_eq!((r.state, minutes), (State::Paused, 15));
}

#[test]
fn a_new_failure_stops_the_rollout_after_an_accepted_one_has_recovered() {
    let mut r = rollout(vec![role("agent", &[], &[2, 10], 1)]);
    r.plan.waves = vec![WaveSpec::of(Size::Count(2), 3_600_000), WaveSpec::default()];
    r.roles[0].accepted = vec![failed_once()];
    let one = |bucket| {
        seen(
            "agent",
            vec![counts(&[(Bucket::Converged, 1), (bucket, 1)])],
        )
    };
    let failed = one(Bucket::Failed(Failure::Rejected));
    let next = plan(&r, &failed, 1_000);
    r.apply(&next);
    assert_eq!(next.steps, []);
    assert_eq!(r.roles[0].accepted, [failed_once()]);
    // Missing evidence does not count as recovery.
    let blind = Observed {
        evidence_age_ms: None,
        ..seen("agent", vec![])
    };
    r.apply(&plan(&r, &blind, 1_000));
    assert_eq!(r.roles[0].accepted, [failed_once()]);
    r.apply(&plan(&r, &one(Bucket::Soaking), 1_000));
    assert_eq!(r.roles[0].accepted, [AcceptedFailures::default()]);
    assert!(matches!(
        plan(&r, &failed, 1_000).steps[..],
        [Step::Stop { .. }]
    ));
}

#[test]
fn resuming_accepts_only_the_restart_loops_observed_so_far() {
    let mut r = rollout(vec![role("agent", &[], &[4, 10], 1)]);
    r.state = State::Halted;
    let looping = |loops| {
        let mut observed = seen("agent", vec![counts(&[(Bucket::Converged, 4)])]);
        observed.health.get_mut("agent").unwrap()[0].restart_loops = loops;
        observed
    };
    assert!(r.resume(Some(&looping(1)), "a person has looked").is_some());
    let stops = |r: &Rollout, loops| {
        let steps = plan(r, &looping(loops), 500).steps;
        matches!(steps[..], [Step::Stop { .. }])
    };
    assert!(!stops(&r, 1));
    assert!(stops(&r, 2), "one more");
    // The loop ends and then starts again.
    r.apply(&plan(&r, &looping(0), 500));
    assert!(stops(&r, 1));
}

#[test]
fn the_minimum_sample_is_waived_when_outcomes_stop_arriving() {
    // Fifteen of a thousand have crashed and exhausted a budget, so no other member gets an offer.
    let mut wave = good(&[]);
    wave.first = false;
    wave.counts = counts(&[
        (Bucket::Failed(Failure::Crashed), 15),
        (Bucket::PendingPickup, 985),
    ]);
    let gate = Gate::default();
    assert_eq!(gate.stop(&wave), None, "others may do well");
    wave.quiet = true;
    let cause = gate.stop(&wave).unwrap();
    assert_eq!(cause.to_string(), "15 agents crashed with the new config");
    wave.counts = counts(&[
        (Bucket::Failed(Failure::Rejected), 1),
        (Bucket::Converged, 200),
        (Bucket::PendingPickup, 799),
    ]);
    assert_eq!(gate.stop(&wave), None, "less than one in a hundred");
    // A brief gateway outage also silenced the polling agents.
    wave.counts = counts(&[
        (Bucket::Failed(Failure::Crashed), 1),
        (Bucket::Soaking, 899),
    ]);
    assert_eq!(gate.stop(&wave), None, "one of nine hundred that have it");
}

#[test]
fn crashes_determine_the_cause_even_if_rejections_outnumber_them() {
    let mut wave = good(&[]);
    wave.counts = counts(&[
        (Bucket::Failed(Failure::Rejected), 3),
        (Bucket::Failed(Failure::Crashed), 2),
    ]);
    let stop = |wave: &WaveView<'_>| Gate::default().stop(wave).unwrap();
    assert_eq!(stop(&wave).failure(), Some(Failure::Crashed));
    assert_eq!(
        stop(&wave).to_string(),
        "5 agents failed, of which 2 crashed with the new config"
    );
    // An operator has accepted the two crashes.
    (wave.accepted.failures, wave.accepted.harmful) = (2, 2);
    assert_eq!(stop(&wave).failure(), Some(Failure::Rejected));
    // An operator has accepted the rejections, and the crashes are new.
    (wave.accepted.failures, wave.accepted.harmful) = (3, 0);
    assert_eq!(
        stop(&wave).to_string(),
        "2 agents crashed with the new config"
    );
}

#[test]
fn one_crash_among_hundreds_of_vanished_members_is_not_the_cause() {
    let mut wave = good(&[]);
    wave.first = false;
    let stopped = |wave: &mut WaveView<'_>, vanished, crashed| {
        wave.counts = counts(&[
            (Bucket::Failed(Failure::Vanished), vanished),
            (Bucket::Failed(Failure::Crashed), crashed),
            (Bucket::Converged, 1_000 - vanished - crashed),
        ]);
        Gate::default().stop(wave).unwrap().failure().unwrap()
    };
    assert_eq!(stopped(&mut wave, 899, 1), Failure::Vanished);
    assert_eq!(stopped(&mut wave, 20, 10), Failure::Crashed);
    assert_eq!(
        stopped(&mut wave, 6, 5),
        Failure::Crashed,
        "they make it too many"
    );
}

#[test]
fn the_soak_restarts_when_a_converged_member_vanishes() {
    let mut r = rollout(vec![role("agent", &[], &[2, 10], 1)]);
    let mut spec = WaveSpec::of(Size::Count(2), 300_000);
    spec.gate.max_failures = Some(Size::Count(5));
    r.plan.waves = vec![spec, WaveSpec::default()];
    r.roles[0].soaked_ms = 240_000;
    let fallen = [
        (Bucket::Converged, 1),
        (Bucket::Failed(Failure::Vanished), 1),
    ];
    let next = plan(&r, &seen("agent", vec![counts(&fallen)]), 1_000);
    assert_eq!(next.soaked_ms["agent"], 0);
    assert_eq!(
        next.waiting[0].reason,
        Waiting::TooFewConverged { done: 1, needed: 2 }
    );
}

#[test]
fn an_explicit_unreachable_limit_applies_to_the_last_wave_too() {
    let mut r = rollout(vec![role("agent", &[], &[1, 2], 2)]);
    r.plan.waves = vec![WaveSpec::default(); 2];
    r.plan.waves[1].max_unreachable = Some(Size::Count(0));
    let waves = vec![
        counts(&[(Bucket::Converged, 1)]),
        counts(&[(Bucket::NotReached, 1)]),
    ];
    let minutes = minutes_until_stopped(&mut r, &seen("agent", waves));
    assert_eq!((r.state, minutes), (State::Paused, 15));
}

#[test]
fn restart_loops_stop_like_crashes_and_need_health_counts() {
    let looping = WaveView {
        health: Some(HealthCounts {
            restart_loops: 1,
            ..HealthCounts::default()
        }),
        ..good(&[])
    };
    let Verdict::Fail(cause) = WaveSpec::default().judge(&looping) else {
        panic!("it has to fail");
    };
    assert_eq!(cause.failure(), Some(Failure::Crashed));
    assert_eq!(cause, Cause::RestartLoop { agents: 1 });
    let blind = WaveView {
        health: None,
        ..good(&[])
    };
    assert!(matches!(
        WaveSpec::default().judge(&blind),
        Verdict::Inconclusive(Waiting::StatusUnavailable)
    ));
}

#[test]
fn a_wave_whose_members_are_not_healthy_waits() {
    // Convergence is only observed.
    let only_observed = CheckSpec {
        check: Check::Converged,
        observe: true,
    };
    let spec = with_checks(vec![CheckSpec::gate(Check::Healthy), only_observed]);
    let judge = |of: [(Bucket, bool); 2]| {
        let mut wave = good(&[]);
        let (mut counted, mut health) = (Counts::default(), HealthCounts::default());
        for (bucket, healthy) in of {
            counted.add(bucket);
            health.add(bucket, healthy, false);
        }
        (wave.counts, wave.health) = (counted, Some(health));
        spec.judge(&wave)
    };
    let good_member = (Bucket::Converged, true);
    // Health under the old config does not count.
    let waiting = [Bucket::PendingPickup, Bucket::Applying].map(|bucket| (bucket, true));
    for unhealthy in waiting.into_iter().chain([(Bucket::Soaking, false)]) {
        assert!(
            matches!(
                judge([good_member, unhealthy]),
                Verdict::Inconclusive(Waiting::Converging { needed: 2, .. })
            ),
            "{unhealthy:?}"
        );
    }
    assert_eq!(judge([good_member, (Bucket::Soaking, true)]), Verdict::Pass);
    assert_eq!(
        judge([good_member, (Bucket::WasUnhealthy, false)]),
        Verdict::Pass
    );
}

#[test]
fn unreachable_members_have_their_own_timeout_and_limit() {
    let spec = WaveSpec {
        max_unreachable: Some(Size::Percent(10_000)),
        unreachable_ms: 60_000,
        ..WaveSpec::default()
    };
    let some = WaveView {
        counts: counts(&[(Bucket::Converged, 9), (Bucket::NotReached, 1)]),
        ..good(&[])
    };
    assert!(matches!(
        spec.judge(&some),
        Verdict::Inconclusive(Waiting::Unreachable {
            agents: 1,
            duration_ms: 60_000
        })
    ));
    let later = WaveView {
        open_ms: 60_000,
        ..some
    };
    assert_eq!(spec.judge(&later), Verdict::Pass);
    let many = WaveView {
        counts: counts(&[(Bucket::Converged, 8), (Bucket::Unverifiable, 2)]),
        ..later
    };
    let reason = Waiting::TooManyUnreachable {
        agents: 2,
        limit: 1,
    };
    assert_eq!(spec.judge(&many), Verdict::Inconclusive(reason));
}

#[test]
fn a_plan_reports_the_verdicts_of_the_judged_gates() {
    let plan_of = |bucket| {
        let mut done = role("gateway", &[], &[1], 1);
        done.done = true;
        let r = rollout(vec![done, role("agent", &["gateway"], &[1, 10], 1)]);
        let gateway = vec![counts(&[(Bucket::Converged, 1)])];
        let observed = seen("agent", vec![counts(&[(bucket, 1)])]).with("gateway", gateway);
        plan(&r, &observed, 1_000)
    };
    let soaking = plan_of(Bucket::Converged);
    assert_eq!(
        (soaking.steps.len(), &soaking.verdicts[..]),
        (0, &[Verdict::Pass][..])
    );
    let applying = plan_of(Bucket::Applying).verdicts;
    assert!(matches!(applying[..], [Verdict::Inconclusive(_)]));
    let failed = plan_of(Bucket::Failed(Failure::Rejected)).verdicts;
    assert!(matches!(failed[..], [Verdict::Fail(_)]), "it stops");
}

#[test]
fn crashes_after_a_halt_roll_everything_back_unless_an_operator_halted_it() {
    let mut r = rollout(vec![role("agent", &[], &[1, 200], 2)]);
    let members = |crashed: u64| {
        let failed = Bucket::Failed(Failure::Rejected);
        let rest = [
            (failed, 22),
            (Bucket::Failed(Failure::Crashed), crashed),
            (Bucket::Converged, 177 - crashed),
        ];
        seen(
            "agent",
            vec![counts(&[(Bucket::Converged, 1)]), counts(&rest)],
        )
    };
    r.apply(&plan(&r, &members(0), 500));
    assert_eq!(r.state, State::Halted);
    assert_eq!(plan(&r, &members(0), 500).steps, [], "that is a person's");
    let held = Rollout {
        held: true,
        ..r.clone()
    };
    assert_eq!(plan(&held, &members(60), 500).steps, []);
    r.apply(&plan(&r, &members(60), 500));
    assert_eq!(r.state, State::RollingBack);
    assert_eq!(r.rollback.unwrap().scope, Scope::All);
}

#[test]
fn an_operator_may_accept_drifted_members() {
    let mut r = rollout(vec![role("agent", &[], &[1, 10], 1)]);
    r.roles[0].soaked_ms = 3_600_000;
    let observed = seen(
        "agent",
        vec![counts(&[(Bucket::Drifted, 1)]), Counts::default()],
    );
    let waits = plan(&r, &observed, 500);
    assert_eq!(waits.steps, []);
    let status = Bucket::Drifted;
    assert_eq!(
        waits.waiting[0].reason,
        Waiting::Untestable { agents: 1, status }
    );
    r.hold(State::Halted, "halted by anna");
    r.resume(Some(&observed), "resumed by anna");
    r.roles[0].soaked_ms = 3_600_000;
    let next = Step::OpenWave {
        role: "agent".into(),
        wave: 1,
    };
    assert_eq!(plan(&r, &observed, 500).steps, [next]);
}

#[test]
fn agents_wait_for_unreachable_or_pinned_gateways() {
    let mut r = rollout(vec![
        role("gateway", &[], &[1, 4], 2),
        role("agent", &["gateway"], &[9], 0),
    ]);
    r.roles[0].soaked_ms = 3_600_000;
    let gateways = [(Bucket::Converged, 2), (Bucket::NotReached, 1)];
    let first = counts(&[(Bucket::Converged, 1)]);
    let observed = seen("gateway", vec![first, counts(&gateways)]);
    let done = Step::FinishRole {
        role: "gateway".into(),
    };
    let next = plan(&r, &observed, 500);
    assert_eq!(next.steps, std::slice::from_ref(&done));
    let behind = |status| Waiting::RoleBehind {
        name: "gateway".into(),
        agents: 1,
        status,
    };
    assert_eq!(next.waiting[0].reason, behind(Bucket::NotReached));
    // Pinned gateways block the agents too, even if the pin was added between two waves.
    let pinned = [(Bucket::Converged, 2), (Bucket::Pinned, 1)];
    let held = seen("gateway", vec![first, counts(&pinned)]);
    assert_eq!(
        plan(&r, &held, 500).waiting[0].reason,
        behind(Bucket::Pinned)
    );
    // The plan can tolerate them.
    let waves = r.plan.waves.iter_mut();
    waves.for_each(|wave| wave.max_unreachable = Some(Size::Count(1)));
    let opens = Step::OpenWave {
        role: "agent".into(),
        wave: 0,
    };
    assert_eq!(plan(&r, &observed, 500).steps, [done, opens]);
}
