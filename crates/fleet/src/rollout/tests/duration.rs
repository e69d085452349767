//! The expected duration, compared with what [`plan`] does.

use super::*;

/// Runs a rollout whose agents run the config 4 s after their wave opens, converge after 30 s, and export one interval after
/// their start.
fn run_ms(mut r: Rollout, interval_ms: u64) -> u64 {
    let mut opened = BTreeMap::new();
    for now_ms in (0..3_600_000).step_by(500) {
        let mut observed = Observed::default();
        for role in &r.roles {
            let (mut waves, mut health) = (vec![], vec![]);
            for wave in 0..role.open_waves {
                let key = (role.name.clone(), wave);
                let age_ms = now_ms - *opened.entry(key.clone()).or_insert(now_ms);
                let bucket = match age_ms {
                    ..30_000 => Bucket::Applying,
                    _ => Bucket::Converged,
                };
                let size = role.wave_size(wave);
                waves.push(counts(&[(bucket, size)]));
                health.push(HealthCounts {
                    unhealthy: size * u64::from(age_ms < 30_000),
                    running: size * u64::from((4_000..30_000).contains(&age_ms)),
                    restart_loops: 0,
                });
                observed
                    .findings
                    .insert(key, soak::flow(age_ms >= 4_000 + interval_ms));
            }
            observed = observed.with(&role.name, waves);
            observed.health.insert(role.name.clone(), health);
        }
        r.apply(&plan(&r, &observed, 500));
        if r.state == State::Completed {
            return now_ms;
        }
    }
    panic!("it did not complete: {r:?}");
}

fn planned(plan: PlanSpec, roles: Vec<Role>) -> Rollout {
    Rollout {
        plan: plan.with_flow(false),
        ..rollout(roles)
    }
}

#[track_caller]
fn assert_takes(r: &Rollout, interval_ms: u64, expected_ms: u64) {
    assert_eq!(expected_duration_ms(r, Some(interval_ms)), expected_ms);
    let took_ms = run_ms(r.clone(), interval_ms);
    assert!(took_ms.abs_diff(expected_ms) <= 3_000, "{took_ms}");
}

#[test]
fn the_default_plan_adds_only_the_restarts_to_its_soaks() {
    let four = Role {
        wave_specs: vec![0, 3, 4],
        ..role("agent", &[], &[1, 2, 4], 0)
    };
    assert_takes(
        &planned(default_plan(), vec![four]),
        60_000,
        420_000 + 12_000,
    );
}

#[test]
fn a_wave_takes_the_longer_of_its_soak_and_its_wait_for_metrics() {
    let mut r = planned(urgent_plan(), vec![role("agent", &[], &[1, 2], 0)]);
    assert_takes(&r, 10_000, 14_000 + 30_000);
    assert_takes(&r, 60_000, 128_000);
    assert_takes(&r, 100_000, 208_000);
    r.plan = rollback_plan().with_flow(true);
    assert_takes(&r, 100_000, 68_000);
}

#[test]
fn roles_add_up_only_where_they_wait_for_each_other() {
    let roles = ["gateway", "agent"].map(|name| role(name, &[], &[1, 2], 0));
    let mut r = planned(quick_plan(), roles.into());
    assert_takes(&r, 60_000, 128_000);
    r.roles[1].after = vec!["gateway".into()];
    assert_takes(&r, 60_000, 256_000);
    r.plan.interleave = true;
    assert_takes(&r, 60_000, 192_000);
    r.plan.waves[0].zone = Some("a".into());
    assert_takes(&r, 60_000, 256_000);
}

#[test]
fn waves_that_open_together_count_once() {
    let continued = Role {
        continue_at: 3,
        ..role("agent", &[], &[1, 2, 4], 0)
    };
    assert_takes(&planned(quick_plan(), vec![continued]), 60_000, 128_000);
}

#[test]
fn max_in_flight_adds_an_apply_timeout_for_each_batch() {
    let mut r = planned(quick_plan(), vec![role("agent", &[], &[1, 6], 0)]);
    r.plan.waves[1].max_in_flight = 2;
    assert_eq!(expected_duration_ms(&r, None), 128_000);
    r.roles[0].wave_ends.clear();
    assert_eq!(expected_duration_ms(&r, None), 0);
}
