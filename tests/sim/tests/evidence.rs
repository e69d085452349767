//! Rule 7 in random worlds, and the planted bugs that its checker must catch.

use sim::evidence::run;
use sim::fault::Fault;
use sim::world::Plan;

use crate::seeds::seeds;

#[test]
fn the_rules_hold_for_stored_evidence() {
    let (mut matches, mut only_gaps, mut failures) = (0, 0, vec![]);
    for seed in seeds(10) {
        match run(Plan::of(seed)) {
            Ok(it) => (matches, only_gaps) = (matches + it.matches, only_gaps + it.only_gaps),
            Err(what) => failures.push(format!("seed {seed}: {what}")),
        }
    }
    println!("{matches} leaks have a match, and {only_gaps} only a gap");
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(only_gaps > 0 && matches > 2 * only_gaps);
}

#[test]
fn lost_and_late_exports_leave_no_leak_in_clean_time() {
    for (seed, case) in [
        (
            25,
            "a collector starts and ends during the first of two failovers",
        ),
        (39, "a killed pod is forgotten before a failover"),
        (44, "the export before a leak is delayed"),
        (180, "a collector's only export is lost"),
    ] {
        run(Plan::of(seed)).unwrap_or_else(|what| panic!("{case}: {what}"));
    }
}

#[test]
fn planted_bugs_in_stored_evidence_are_caught() {
    for (fault, symptom) in [
        (Fault::MatchesLeaveWithAgent, "stored matches"),
        (Fault::OutageUnrecorded, "neither a match nor a gap"),
    ] {
        let is_caught = |seed: &u64| {
            run(Plan {
                fault: Some(fault),
                ..Plan::of(*seed)
            })
            .is_err_and(|it| it.contains(symptom))
        };
        let seed = (0..30)
            .find(is_caught)
            .unwrap_or_else(|| panic!("{fault:?} was not caught"));
        println!("{fault:?} was caught by seed {seed}");
        run(Plan::of(seed)).unwrap();
    }
}
