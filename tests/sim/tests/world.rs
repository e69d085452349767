//! Random worlds: whatever happens, the invariants of the design hold after each event.
//!
//! `MUSTER_SIM_SEED=n` repeats one run. A failure prints its seed.

use std::collections::BTreeMap;

use crate::seeds::{number, seeds};
use sim::trouble::Theme;
use sim::world::{Plan, Report, run};

/// What happens in some worlds and not in others.
const SOMETIMES: [&str; 21] = [
    "joins",
    "removals",
    "graceful stops",
    "approved",
    "superseded",
    "begun",
    "passed",
    "completed",
    "halts",
    "rollbacks",
    "went back",
    "kills",
    "voters added",
    "voters removed",
    "disks lost",
    "nodes replaced",
    "power cuts that lost something",
    "relabelled",
    "kept",
    "let go",
    "zones full",
];

#[test]
fn invariants_hold_after_each_event_whatever_happens() {
    if let Some(seed) = number("MUSTER_SIM_SEED") {
        println!("{:?}", sound(seed));
        return;
    }
    let reports: Vec<Report> = seeds(40).map(sound).collect();
    let mut dedicated = seeds(40)
        .zip(&reports)
        .filter(|(seed, _)| Plan::of(*seed).dedicated);
    let is_remote = |report: &Report| {
        ["remote queries", "completed"]
            .iter()
            .all(|what| report.seen.contains_key(what))
    };
    assert!(
        dedicated.any(|(_, report)| is_remote(report)),
        "no control leader without partitions completed a rollout"
    );
    let mut total: BTreeMap<&str, u64> = BTreeMap::new();
    for (what, times) in reports.iter().flat_map(|report| &report.seen) {
        *total.entry(what).or_default() += times;
    }
    println!("{} worlds: {total:?}", reports.len());
    // A run in which nothing happens proves nothing.
    for what in ["elections", "acknowledged", "answers", "offers", "counts"] {
        assert!(total.contains_key(what), "no {what}: {total:?}");
    }
    for what in SOMETIMES {
        assert!(total.contains_key(what), "no {what}: {total:?}");
    }
}

#[test]
fn invariants_hold_after_each_event_of_an_overlays_rollout() {
    let mut seen = BTreeMap::new();
    for seed in seeds(13) {
        let report = run(Plan::with_overlay(seed));
        assert!(report.broken.is_none(), "seed {seed}: {:?}", report.broken);
        seen.extend(report.seen);
    }
    for what in [
        "kills",
        "overlay completed",
        "overlay rolled back",
        "several families halted",
        "offered after adoption",
    ] {
        assert!(seen.contains_key(what), "no {what}: {seen:?}");
    }
}

#[test]
fn invariants_hold_after_each_event_while_the_cluster_repairs_itself() {
    let mut seen = BTreeMap::<&str, u64>::new();
    for seed in seeds(10) {
        let report = run(Plan::with_repairs(seed));
        assert!(report.broken.is_none(), "seed {seed}: {:?}", report.broken);
        for (what, times) in report.seen {
            *seen.entry(what).or_default() += times;
        }
    }
    println!("{seen:?}");
    for what in ["voters added", "nodes replaced", "completed"] {
        assert!(seen.contains_key(what), "no {what}: {seen:?}");
    }
}

/// An agent's first config comes from a wave while another family claims it. If that rollout is rolled back, the agent
/// gets its family's stable revision. If it is superseded first, the agent goes to the other family.
#[test]
fn invariants_hold_when_a_wave_gives_its_first_config_to_an_agent_that_another_family_claims() {
    for seed in [500_964, 500_178] {
        let report = run(Plan::with_repairs(seed));
        assert!(report.broken.is_none(), "seed {seed}: {:?}", report.broken);
    }
}

/// Too few rollouts of troubled worlds get that far.
#[test]
fn invariants_hold_when_a_rollout_takes_agents_over() {
    let takes_over = |seed| {
        let report = run(Plan {
            owners: true,
            theme: Theme::Calm,
            in_work: 0,
            ..Plan::of(seed)
        });
        assert!(report.broken.is_none(), "seed {seed}: {:?}", report.broken);
        report.seen.contains_key("taken over")
    };
    assert!((0..40).any(takes_over), "no takeover in 40 worlds");
}

/// In this world a node restarts, and leads the control group before it has synced a partition.
#[test]
fn a_replica_that_has_just_started_is_no_evidence() {
    let report = run(Plan {
        owners: true,
        theme: Theme::Everything,
        dedicated: false,
        ..Plan::of(16)
    });
    assert!(report.broken.is_none(), "{:?}", report.broken);
}

/// Whatever is asked or declared there has no excuse.
#[test]
fn in_a_calm_world_only_who_has_lost_a_message_is_asked_and_only_who_is_silent_is_declared_lost() {
    for seed in 1_000..1_010 {
        let plan = Plan {
            theme: Theme::Calm,
            ..Plan::of(seed)
        };
        let report = run(plan);
        assert!(report.broken.is_none(), "seed {seed}: {:?}", report.broken);
        let seen = |what| report.seen.get(what).copied().unwrap_or(0);
        let reasons = seen("lost messages") + seen("offers without an answer in time");
        assert!(seen("asked for full state") <= reasons);
    }
}

#[test]
fn the_same_seed_is_the_same_world() {
    // The control leader stores every partition in the first, and none in the second.
    let traces = [3, 21].map(|seed| {
        let (once, again) = (run(Plan::of(seed)), run(Plan::of(seed)));
        assert_eq!((once.trace, once.seen), (again.trace, again.seen));
        once.trace
    });
    assert_ne!(traces[0], traces[1]);
}

/// A world without a mistake.
fn sound(seed: u64) -> Report {
    let report = run(Plan::of(seed));
    if let Some(broken) = &report.broken {
        panic!("repeat with MUSTER_SIM_SEED={seed}: {broken}");
    }
    report
}
