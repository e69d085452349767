//! A soak runs while the collectors' own metrics arrive.

use super::*;

const METRICS: Waiting = Waiting::Metrics { agents: 1 };

pub(super) fn flow(has_metrics: bool) -> Vec<Finding> {
    let verdict = match has_metrics {
        true => Verdict::Pass,
        false => Verdict::Inconclusive(METRICS),
    };
    vec![Finding {
        check: Check::Flow,
        verdict,
        age_ms: 0,
    }]
}

/// A canary with a soak of one minute, and these checks after `flow`.
fn canary(checks: &[CheckSpec]) -> Rollout {
    let mut r = rollout(vec![role("agent", &[], &[1, 2, 3], 1)]);
    r.plan = r.plan.with_flow(false);
    r.plan.waves[0].gate.checks.extend_from_slice(checks);
    r
}

fn one(bucket: Bucket, has_metrics: bool) -> Observed {
    let mut observed = seen("agent", vec![counts(&[(bucket, 1)])]);
    observed
        .findings
        .insert(("agent".into(), 0), flow(has_metrics));
    observed
}

/// Its only member runs the config, and has not reported APPLIED.
fn running() -> Observed {
    let mut observed = one(Bucket::Applying, true);
    let health = HealthCounts {
        unhealthy: 1,
        running: 1,
        restart_loops: 0,
    };
    observed.health.insert("agent".into(), vec![health]);
    observed
}

#[test]
fn a_soak_starts_when_the_wave_runs_the_config_and_again_if_that_ends() {
    let mut r = canary(&[]);
    r.apply(&plan(&r, &running(), 20_000));
    assert_eq!(r.roles[0].soaked_ms, 20_000);

    let stopped = plan(&r, &one(Bucket::Applying, true), 500);
    assert_eq!(stopped.soaked_ms["agent"], 0);

    r.apply(&plan(&r, &one(Bucket::Converged, true), 40_000));
    assert_eq!(r.roles[0].open_waves, 2);
}

#[test]
fn a_wave_without_a_soak_passes_with_applied_or_after_ten_seconds() {
    let mut r = canary(&[]);
    r.plan.waves[0].soak_ms = 0;
    r.apply(&plan(&r, &running(), 9_000));
    assert_eq!(r.roles[0].open_waves, 1);

    for (observed, elapsed_ms) in [(running(), 1_000), (one(Bucket::Converged, true), 0)] {
        let mut r = r.clone();
        r.apply(&plan(&r, &observed, elapsed_ms));
        assert_eq!(r.roles[0].open_waves, 2);
    }
}

#[test]
fn a_rollout_completes_only_with_applied() {
    let mut r = rollout(vec![role("agent", &[], &[1], 1)]);
    r.apply(&plan(&r, &running(), 60_000));
    assert_eq!((r.roles[0].done, r.state), (true, State::Running));

    r.apply(&plan(&r, &one(Bucket::Converged, true), 500));
    assert_eq!(r.state, State::Completed);
}

#[test]
fn a_soak_runs_without_metrics_but_ends_only_with_them() {
    let mut r = canary(&[]);
    for soaked_ms in [40_000, 59_999, 59_999] {
        let next = plan(&r, &one(Bucket::Converged, false), 40_000);
        assert_eq!(next.waiting, [Located::wave("agent", 0, METRICS)]);
        r.apply(&next);
        assert_eq!(
            (r.roles[0].soaked_ms, r.roles[0].open_waves),
            (soaked_ms, 1)
        );
    }
    r.apply(&plan(&r, &one(Bucket::Converged, true), 500));
    assert_eq!((r.roles[0].open_waves, r.inconclusive_ms), (2, 0));
}

#[test]
fn another_undecided_check_stops_the_soak() {
    for (check, soaked_ms) in [
        (CheckSpec::gate(Check::PromQl("up".into())), 0),
        (CheckSpec::gate(Check::Manual("sre".into())), 0),
        (CheckSpec::observe(Check::PromQl("up".into())), 500),
        (CheckSpec::gate(Check::Promote), 500),
    ] {
        let r = canary(std::slice::from_ref(&check));
        let next = plan(&r, &one(Bucket::Converged, false), 500);
        assert_eq!(next.soaked_ms["agent"], soaked_ms, "{check:?}");
    }
}

#[test]
fn a_wave_must_converge_first_even_if_its_gate_only_observes_that() {
    let mut r = canary(&[]);
    r.plan.waves[0].gate.checks = vec![
        CheckSpec::observe(Check::Converged),
        CheckSpec::gate(Check::Flow),
    ];
    assert_eq!(
        plan(&r, &one(Bucket::Applying, false), 500).soaked_ms["agent"],
        0
    );
}

#[test]
fn waves_that_opened_together_must_all_stay_converged() {
    let mut r = canary(&[]);
    let role = &mut r.roles[0];
    (role.open_waves, role.continue_at, role.soaked_ms) = (3, 3, 9_000);
    let waves = [Bucket::Converged, Bucket::Converged, Bucket::Applying];
    let mut observed = seen("agent", waves.map(|it| counts(&[(it, 1)])).into());
    observed.findings.insert(("agent".into(), 1), flow(false));
    assert_eq!(plan(&r, &observed, 500).soaked_ms["agent"], 0);
}

#[test]
fn a_chosen_canary_without_metrics_holds_the_other_roles() {
    let mut r = canary(&[]);
    r.plan.waves[0].zone = Some("a".into());
    r.roles.push(Role {
        wave_specs: vec![4],
        ..role("cluster", &[], &[1], 0)
    });
    for has_metrics in [false, false, true] {
        r.apply(&plan(&r, &one(Bucket::Converged, has_metrics), 60_000));
        assert_eq!(r.roles[1].open_waves, 0);
    }
    r.apply(&plan(&r, &one(Bucket::Converged, true), 500));
    assert_eq!(r.roles[1].open_waves, 1);
}

#[test]
fn metrics_that_never_arrive_pause_the_rollout() {
    let next = plan(
        &canary(&[]),
        &one(Bucket::Converged, false),
        INCONCLUSIVE_MS_MAX,
    );
    assert_eq!(next.steps, [no_progress(METRICS)]);
}
