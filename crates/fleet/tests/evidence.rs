//! The flow and resource checks: single cases, recorded edits, and seeded rollouts over simulated fleets with uneven, bursty load.

mod balance;
mod collector;
mod ends;
mod losing;
mod replay;
mod seeded;
mod senders;
mod status;

use fleet::evidence::{
    Agent, Baseline, Declared, Progress, Report, Symptom, Wave, flow, known_losses, resources,
};
use fleet::rollout::CheckResult;
use fleet::usage::Usage;
use fleet::usage::episodes::Episodes;

const MINUTE: u64 = 60_000;
const OFFERED: u64 = 8 * MINUTE;

const WELL: Usage = Usage {
    started_ms: 0,
    from_ms: 0,
    to_ms: 0,
    cpu_cores: 0.2,
    rss_bytes: 100 << 20,
    accepted: 100.0,
    refused: 0.0,
    sent: 100.0,
    failed: 0.0,
    queue_fill: 0.0,
    discarded: 0.0,
    stalled: 0,
    bytes: None,
};
const IDLE: Usage = Usage {
    accepted: 0.0,
    sent: 0.0,
    ..WELL
};
const FILTERED: Usage = Usage { sent: 0.0, ..WELL };
const REJECTED: Usage = Usage {
    failed: 100.0,
    ..FILTERED
};

fn process(started_ms: u64, minutes: &[Usage]) -> Vec<Usage> {
    let timed = |(at, usage): (u64, &Usage)| Usage {
        started_ms,
        from_ms: started_ms + at * MINUTE,
        to_ms: started_ms + (at + 1) * MINUTE,
        ..*usage
    };
    (0..).zip(minutes).map(timed).collect()
}

fn episodes(history: &[Usage]) -> Episodes {
    let mut episodes = Episodes::default();
    for usage in history {
        let seconds = usage.to_ms.saturating_sub(usage.from_ms) as f64 / 1000.0;
        episodes.record(usage, seconds, std::iter::empty());
    }
    episodes
}

/// Known only by its totals, like one with too many components.
fn member(before: Usage, after: &[Usage]) -> Agent {
    let before = process(0, &[before; 8]);
    let usage = [before.clone(), process(OFFERED, after)].concat();
    Agent {
        uid: [1; 16],
        known_losses: known_losses(&episodes(&before).current),
        baseline: Baseline::of(&before, 0, OFFERED),
        progress: Progress::Running {
            offered_ms: OFFERED,
            applied_ms: OFFERED,
        },
        episodes: episodes(&usage),
        usage,
        ..Agent::default()
    }
}

fn peer(since_the_offer: &[Usage]) -> Agent {
    let usage = process(0, &[&[WELL; 8], since_the_offer].concat());
    Agent {
        progress: Progress::Running {
            offered_ms: 0,
            applied_ms: 0,
        },
        episodes: episodes(&usage),
        usage,
        ..member(WELL, &[])
    }
}

/// Four minutes after the offer.
fn wave(members: Vec<Agent>, control: Vec<Agent>) -> Wave {
    Wave {
        members,
        control,
        interval_ms: Some(MINUTE),
        now_ms: OFFERED + 4 * MINUTE,
        ..Wave::default()
    }
}

fn canary(before: Usage, after: &[Usage]) -> Wave {
    wave(vec![member(before, after)], vec![peer(&[WELL; 4]); 3])
}

fn failure(report: &Report) -> Option<Symptom> {
    matches!(report.answer, CheckResult::Fail(_)).then(|| report.examples[0].symptom)
}

fn waits(report: &Report) -> bool {
    matches!(report.answer, CheckResult::Inconclusive(_))
}

#[test]
fn totals_alone_show_records_that_are_rejected_or_filtered() {
    assert_eq!(
        failure(&flow(&canary(WELL, &[REJECTED; 4]))),
        Some(Symptom::Failing)
    );
    assert_eq!(
        failure(&flow(&canary(WELL, &[FILTERED; 4]))),
        Some(Symptom::Dropping)
    );
    assert!(waits(&flow(&canary(WELL, &[FILTERED]))));
    assert_eq!(
        flow(&canary(WELL, &[FILTERED; 3])).summary,
        "Accepted data is not sent on 1 of 1 updated agent (100.0 of 100.0 items/s before, 0.0 of 100.0 items/s now). \
         If that is intended, set `mayDrop`"
    );
}

#[test]
fn one_dead_exporter_fails_whatever_its_queue_and_the_other_exporters_do() {
    let two_exporters = Usage {
        sent: 200.0,
        ..WELL
    };
    let one_is_dead = Usage {
        stalled: 1,
        queue_fill: 0.000_01,
        ..WELL
    };
    let report = flow(&canary(two_exporters, &[one_is_dead; 3]));
    assert_eq!(failure(&report), Some(Symptom::Stalled));
    let dead_before = flow(&canary(one_is_dead, &[one_is_dead; 4]));
    assert_eq!(dead_before.answer, CheckResult::Pass);
}

#[test]
fn what_a_debug_exporter_takes_has_not_left_the_collector() {
    let only_debug = Usage {
        discarded: 100.0,
        ..WELL
    };
    let with_debug = Usage {
        sent: 200.0,
        ..only_debug
    };
    let report = flow(&canary(with_debug, &[only_debug; 3]));
    assert_eq!(failure(&report), Some(Symptom::Dropping));
    assert_eq!(flow(&canary(with_debug, &[WELL; 3])).tally.passed, 1);
    for members in [1, 7] {
        let members = vec![member(only_debug, &[only_debug; 4]); members];
        let never_exported = flow(&wave(members, vec![peer(&[only_debug; 4])])).summary;
        assert!(
            never_exported.ends_with("had no data to export") && !never_exported.contains(','),
            "{never_exported}"
        );
    }
}

#[test]
fn idle_collectors_old_faults_and_one_exporter_less_pass() {
    let three_exporters = Usage {
        sent: 300.0,
        ..WELL
    };
    for (before, after) in [
        (WELL, IDLE),
        (IDLE, IDLE),
        (IDLE, WELL),
        (REJECTED, REJECTED),
        (three_exporters, WELL),
    ] {
        assert_eq!(
            flow(&canary(before, &[after; 4])).answer,
            CheckResult::Pass,
            "{before:?} {after:?}"
        );
    }
}

#[test]
fn a_declared_filter_passes_unless_it_drops_much_more() {
    let declared = |sent| Wave {
        declared: Declared {
            signals: [0.9; 3],
            ..Declared::default()
        },
        ..canary(WELL, &[Usage { sent, ..WELL }; 4])
    };
    assert_eq!(flow(&declared(10.0)).answer, CheckResult::Pass);
    assert_eq!(failure(&flow(&declared(1.0))), Some(Symptom::Dropping));
    assert!(
        failure(&flow(&Wave {
            declared: Declared::default(),
            ..declared(10.0)
        }))
        .is_some()
    );
}

#[test]
fn an_outage_that_hits_the_control_group_is_not_blamed_on_the_revision() {
    let report = flow(&wave(
        vec![member(WELL, &[REJECTED; 4])],
        vec![peer(&[REJECTED; 4]); 3],
    ));
    assert!(waits(&report), "{report:?}");
    assert_eq!((report.control, report.control_affected), (3, 3));
    // The control group has reported its recovery, and the canary not yet.
    let recovered = peer(&[REJECTED, REJECTED, REJECTED, WELL]);
    assert!(waits(&flow(&wave(
        vec![member(WELL, &[REJECTED; 4])],
        vec![recovered]
    ))));
}

#[test]
fn missing_samples_delay_a_check_for_a_limited_time_and_are_named() {
    let silent = canary(WELL, &[]);
    assert!(waits(&flow(&Wave {
        now_ms: OFFERED + MINUTE,
        ..silent.clone()
    })));
    let report = flow(&silent);
    assert_eq!(report.answer, CheckResult::Pass);
    assert_eq!(
        report.summary,
        "1 agent sent too few metrics after the update"
    );
    // A new controller may have lost the samples, so it waits again.
    assert!(waits(&flow(&Wave {
        watched_ms: silent.now_ms,
        ..silent.clone()
    })));
    let off = flow(&Wave {
        interval_ms: None,
        now_ms: OFFERED,
        ..silent
    });
    assert_eq!((off.answer, off.tally.no_samples), (CheckResult::Pass, 1));
}

#[test]
fn a_new_key_asks_until_a_member_has_delivered_with_it() {
    let asks = |before, after: &[Usage]| {
        let report = flow(&Wave {
            untested_key: Some(vec![]),
            ..canary(before, after)
        });
        assert_eq!(report.asks, report.answer != CheckResult::Pass);
        report.asks
    };

    assert!(!asks(WELL, &[WELL; 4]));
    assert!(asks(IDLE, &[IDLE; 4]) && asks(WELL, &[]));
}

#[test]
fn a_check_that_hears_from_no_member_asks_unless_that_is_accepted_or_it_may_not() {
    let blind = Wave {
        needs_metrics: true,
        may_ask: true,
        ..canary(WELL, &[])
    };
    assert!(flow(&blind).asks && waits(&flow(&blind)));

    let accepted = [fleet::evidence::WITHOUT_METRICS.to_owned()].into();
    let members = vec![member(WELL, &[]), member(WELL, &[WELL; 4])];
    for passing in [
        Wave {
            accepted,
            ..blind.clone()
        },
        Wave {
            members,
            ..blind.clone()
        },
        Wave {
            may_ask: false,
            ..blind.clone()
        },
        Wave {
            needs_metrics: false,
            ..blind.clone()
        },
    ] {
        assert_eq!(flow(&passing).answer, CheckResult::Pass, "{passing:?}");
    }
}

#[test]
fn the_old_process_counts_neither_as_the_new_one_nor_as_the_next_baseline() {
    let mut late = member(WELL, &[]);
    late.usage = process(0, &[WELL; 11]);
    late.episodes = episodes(&late.usage);
    assert_eq!(flow(&wave(vec![late], vec![])).tally.passed, 0);
    let rolled_back = process(0, &[FILTERED; 4]);
    assert_eq!(Baseline::of(&rolled_back, 4 * MINUTE, 5 * MINUTE), None);
}

#[test]
fn resource_growth_fails_unless_load_or_the_control_group_explains_it() {
    let hungry = Usage {
        rss_bytes: 200 << 20,
        ..WELL
    };
    let busy = Usage {
        cpu_cores: 0.5,
        ..WELL
    };
    assert_eq!(
        failure(&resources(&canary(WELL, &[hungry; 4]))),
        Some(Symptom::Memory)
    );
    assert_eq!(
        failure(&resources(&canary(WELL, &[busy; 4]))),
        Some(Symptom::Cpu)
    );
    let loaded = Usage {
        accepted: 250.0,
        ..busy
    };
    assert_eq!(
        resources(&canary(WELL, &[loaded; 4])).answer,
        CheckResult::Pass
    );
    let everywhere = wave(vec![member(WELL, &[busy; 4])], vec![peer(&[busy; 4])]);
    assert_eq!(resources(&everywhere).answer, CheckResult::Pass);
}

#[test]
fn the_cost_compares_the_same_agents_before_and_after() {
    let big = Usage {
        cpu_cores: 9.0,
        ..WELL
    };
    let members = vec![
        member(
            WELL,
            &[Usage {
                cpu_cores: 0.4,
                ..WELL
            }; 2],
        ),
        member(big, &[]),
    ];
    let cost = wave(members, vec![]).cost();
    let cpu = [cost.before, cost.after].map(|side| (side.unwrap().cpu_cores * 100.0).round());
    assert_eq!((cost.agents, cpu), (1, [20.0, 40.0]));
}

#[test]
fn a_collector_that_its_supervisor_rolled_back_before_the_offer_has_a_baseline() {
    let usage = process(OFFERED, &[WELL; 4]);
    let (first_ms, last_ms) = (usage[0].to_ms, usage[3].to_ms);
    let baseline = |converged_ms| {
        let since_ms = fleet::evidence::running_since(&usage, first_ms, converged_ms);
        Baseline::of(&usage, since_ms, last_ms)
    };
    assert_eq!(baseline(first_ms + 1), Baseline::of(&usage, 0, last_ms));
    assert!(baseline(first_ms + 1).is_some());
    // These could still be the exports of a process that the offer has replaced.
    assert_eq!((baseline(0), baseline(last_ms)), (None, None));
}
