//! Backlogs, and data that is lost after its wave has passed.

use super::*;

/// The last of two waves has soaked, and the first one's flow check has this verdict.
fn after_the_canary(verdict: Verdict) -> (Rollout, Observed) {
    let mut r = rollout(vec![role("agent", &[], &[1, 2], 2)]);
    (r.plan, r.roles[0].soaked_ms) = (default_plan().with_flow(false), 600_000);
    let mut observed = seen("agent", vec![counts(&[(Bucket::Converged, 1)]); 2]);
    for (wave, verdict) in [(0, verdict), (1, Verdict::Pass)] {
        let finding = Finding {
            check: Check::Flow,
            verdict,
            age_ms: 0,
        };
        observed
            .findings
            .insert(("agent".into(), wave), vec![finding]);
    }
    (r, observed)
}

#[test]
fn a_passed_wave_that_fails_its_flow_check_rolls_back_also_during_a_pause() {
    let cause = Cause::FlowRegression {
        agents: 1,
        total: 1,
        detail: String::new(),
    };
    let (mut r, observed) = after_the_canary(Verdict::Fail(cause.clone()));
    let stop = [Step::Stop {
        role: "agent".into(),
        wave: 0,
        cause,
        rollback: Some(Scope::All),
    }];
    assert_eq!(plan(&r, &observed, 500).steps, stop);
    r.state = State::Paused;
    assert_eq!(plan(&r, &observed, 500).steps, stop);
    assert!(!r.accepts(&observed));
    (r.state, r.plan) = (State::Running, default_plan().with_flow(true));
    assert!(
        plan(&r, &observed, 500).steps.contains(&Step::Complete),
        "only observed"
    );
}

#[test]
fn a_passed_wave_with_undelivered_data_holds_the_rollout() {
    let reason = Waiting::Undelivered { agents: 1 };
    let (r, observed) = after_the_canary(Verdict::Inconclusive(reason.clone()));
    assert_eq!(plan(&r, &observed, 500).steps, []);
    assert_eq!(
        plan(&r, &observed, INCONCLUSIVE_MS_MAX).steps,
        [no_progress(reason)]
    );
    let (r, observed) = after_the_canary(Verdict::Inconclusive(Waiting::Metrics { agents: 1 }));
    assert!(plan(&r, &observed, 500).steps.contains(&Step::Complete));
}

#[test]
fn a_long_wait_for_a_backlog_is_named_and_pauses_nothing() {
    let r = rollout(vec![role("agent", &[], &[2, 10], 1)]);
    let mut observed = seen("agent", vec![counts(&[(Bucket::PendingPickup, 2)])]);
    for left_ms in [9_000, 4_000] {
        let draining = observed.draining.entry("agent".into()).or_default();
        draining.merge(Draining { agents: 1, left_ms });
    }
    let next = plan(&r, &observed, 2 * INCONCLUSIVE_MS_MAX);
    assert_eq!(next.steps, []);
    assert_eq!(
        next.waiting[0].reason,
        Waiting::Backlog {
            agents: 2,
            duration_ms: 9_000
        }
    );
}

#[test]
fn the_drain_timeout_is_part_of_an_approved_plan() {
    let patient = PlanSpec {
        drain_timeout_ms: Some(600_000),
        ..default_plan()
    };
    assert_ne!(patient.hash(), default_plan().hash());
    assert_eq!(
        [default_plan(), patient, urgent_plan()].map(|it| it.drain_ms()),
        [300_000, 600_000, 0]
    );
}
