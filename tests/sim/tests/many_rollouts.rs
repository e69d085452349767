//! The controller with many open rollouts, on a node that stores no partition.

use std::collections::BTreeMap;

use crate::seeds::{number, seeds};
use sim::soak::{Arrival, observations, round_trips_by_pass};
use sim::world::{Plan, run};

const TEAMS: u32 = 20;
const PEAKS: [&str; 2] = ["rollouts at a cut", "rollouts at a failover"];

#[test]
fn the_round_trips_of_a_pass_do_not_grow_with_the_open_rollouts() {
    for rollouts in [2, 48] {
        let trips = round_trips_by_pass(rollouts);
        assert!(
            trips.len() >= 20,
            "{rollouts} rollouts slow the passes: {trips:?}"
        );
        // One finds the readable partitions, and one observes unless all rollouts rest.
        let least = if rollouts == 2 { 2 } else { 1 };
        let range = trips.iter().min().zip(trips.iter().max());
        assert_eq!(
            range,
            Some((&least, &2)),
            "with {rollouts} rollouts: {trips:?}"
        );
    }
}

#[test]
fn a_soaking_rollout_rests_until_its_agents_show_activity() {
    let seen = observations(TEAMS, Arrival::LongBefore);

    assert!((9_000..=11_000).contains(&seen.quiet_ms), "{seen:?}");
    assert!(seen.soaked_ms.abs_diff(seen.quiet_ms) <= 500, "{seen:?}");
    assert!(
        seen.after_export_ms.max(seen.after_label_ms) <= 700,
        "{seen:?}"
    );
}

#[test]
fn new_agents_in_the_fleet_do_not_keep_a_rollout_from_resting() {
    let seen = observations(TEAMS, Arrival::Recent);

    assert!((9_000..=11_000).contains(&seen.quiet_ms), "{seen:?}");
    assert!(seen.after_export_ms <= 1_000, "{seen:?}");
}

#[test]
fn invariants_hold_with_many_rollouts_through_failovers_and_a_cut_region() {
    if let Some(seed) = number("MUSTER_SIM_SEED") {
        println!("{:?}", sound(seed));
        return;
    }
    let worlds = Vec::from_iter(seeds(3).map(sound));
    let most = |what: &str| {
        worlds
            .iter()
            .filter_map(|seen| seen.get(what).copied())
            .max()
    };
    for what in PEAKS {
        assert!(
            most(what) >= Some(u64::from(TEAMS) * 3 / 4),
            "too few {what}: {worlds:?}"
        );
    }
    for what in ["remote queries", "passed", "completed", "stopped", "halts"] {
        assert!(most(what).is_some(), "no {what}: {worlds:?}");
    }
}

/// What happened in a world that kept the invariants, and had both kinds of trouble.
fn sound(seed: u64) -> BTreeMap<&'static str, u64> {
    let report = run(Plan::with_teams(seed, TEAMS));
    if let Some(broken) = &report.broken {
        panic!("repeat with MUSTER_SIM_SEED={seed}: {broken}");
    }
    let [cut, failover] = PEAKS.map(|what| report.seen.get(what).copied());
    let peak = cut.zip(failover).map(|(cut, failover)| cut.max(failover));
    assert!(
        peak >= Some(u64::from(TEAMS) / 2),
        "seed {seed} had too few rollouts at once: {:?}",
        report.seen
    );
    report.seen
}
