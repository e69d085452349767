//! The `leaks` check, on series that are built from collectors' exports.

use fleet::evidence::leaks::{Leaks, Updated};
use fleet::rollout::CheckResult;
use fleet::usage::components::Layouts;
use fleet::usage::counts::{Reading, Subject};
use fleet::usage::series::{Export, Series, Totals};

const MINUTE: u64 = 60_000;
const OFFERED: u64 = 10 * MINUTE;
const COUNTER: u32 = 7;
const EMAIL: Option<u8> = Some(0);
const CARD: Option<u8> = Some(1);

/// One collector process: its start, the records that it examined, and a pattern that five of them matched.
type Process = (u64, u64, Option<u8>);

const fn before(pattern: Option<u8>) -> Process {
    (MINUTE, 1000, pattern)
}

const fn after(pattern: Option<u8>) -> Process {
    (OFFERED, 1000, pattern)
}

fn series(processes: &[Process]) -> Series {
    let (mut series, mut layouts) = (Series::default(), Layouts::default());
    for &(start_ms, incoming, pattern) in processes {
        let reading = |of: Option<u8>| Reading {
            counter: COUNTER,
            subject: of.map_or(Subject::Any, Subject::Pattern),
            signal: 2,
            incoming,
            outgoing: if pattern.is_some() { 5 } else { 0 },
        };
        let any = std::iter::once(None);
        let export = Export {
            totals: Totals {
                start_ms,
                time_ms: start_ms + MINUTE,
                ..Totals::default()
            },
            readings: any.chain(pattern.map(Some)).map(reading).collect(),
            received_ms: start_ms + MINUTE,
            ..Export::default()
        };
        series.record(export, &mut layouts);
    }
    series
}

fn member(series: &Series) -> Updated<'_> {
    Updated {
        uid: [1; 16],
        series: Some(series),
        matches: series.steps(),
        had_counts: false,
        offered_ms: OFFERED,
        is_overdue: false,
    }
}

fn judge(member: &Updated<'_>, has_baseline: bool) -> Leaks {
    let mut leaks = Leaks::default();
    leaks.add(member, |counter| counter == COUNTER, has_baseline);
    leaks
}

fn of(processes: &[Process]) -> Leaks {
    judge(&member(&series(processes)), true)
}

fn assert_passes(leaks: &Leaks, summary: &str) {
    let report = leaks.report();
    assert_eq!(
        (report.answer, &*report.summary),
        (CheckResult::Pass, summary)
    );
}

fn assert_one_agent_fails(leaks: &Leaks) {
    let summary = "5 matching records left 1 agent unmasked after the update";
    assert_eq!(leaks.report().answer, CheckResult::Fail(summary.into()));
}

#[test]
fn only_matches_after_the_update_fail() {
    assert_one_agent_fails(&of(&[before(None), after(EMAIL)]));
    assert_passes(
        &of(&[before(EMAIL), after(None)]),
        "No new leak in 1,000 examined records",
    );
}

#[test]
fn an_earlier_leak_excuses_only_the_same_pattern_under_a_stable_config() {
    let same = [before(EMAIL), after(EMAIL)];
    assert_passes(
        &of(&same),
        "No new leak in 1,000 examined records; 1 agent leaked before the update too",
    );
    assert_one_agent_fails(&judge(&member(&series(&same)), false));
    assert_one_agent_fails(&of(&[before(EMAIL), after(CARD)]));
    let mended = (5 * MINUTE, 1000, None);
    assert_one_agent_fails(&of(&[before(EMAIL), mended, after(EMAIL)]));
}

#[test]
fn a_collector_that_needed_no_restart_is_judged_on_its_running_process() {
    let series = series(&[before(EMAIL)]);
    let unchanged = Updated {
        offered_ms: 0,
        ..member(&series)
    };
    assert_one_agent_fails(&judge(&unchanged, true));
}

#[test]
fn a_member_without_new_counts_is_awaited_until_they_are_overdue() {
    let series = series(&[before(None)]);
    let waiting = judge(&member(&series), true).report();
    assert!(matches!(waiting.answer, CheckResult::Inconclusive(_)));
    let overdue = Updated {
        is_overdue: true,
        ..member(&series)
    };
    assert_passes(
        &judge(&overdue, true),
        "No record was examined; 1 agent sent no counts",
    );
    assert_passes(
        &of(&[(OFFERED, 0, None)]),
        "No record was examined; 1 agent had no record to examine",
    );
}

#[test]
fn merged_parts_keep_every_failure_and_three_examples() {
    let others = [of(&[after(None)]), of(&[before(None)])];
    let parts = others.into_iter().chain(vec![of(&[after(EMAIL)]); 4]);
    let report = parts.fold(Leaks::default(), Leaks::merge).report();
    let summary = "20 matching records left 4 agents unmasked after the update";
    assert_eq!(report.answer, CheckResult::Fail(summary.into()));
    let tally = report.tally;
    assert_eq!((tally.passed, tally.collecting, tally.failed), (1, 1, 4));
    assert_eq!(report.examples.len(), 3);
}

#[test]
fn one_member_that_stops_counting_or_has_an_unstored_match_holds_a_large_wave() {
    let (silent, leaking) = (series(&[before(None)]), series(&[after(EMAIL)]));
    let silenced = Updated {
        is_overdue: true,
        had_counts: true,
        ..member(&silent)
    };
    let unstored = Updated {
        matches: &[],
        ..member(&leaking)
    };
    for member in [silenced, unstored] {
        let clean = vec![of(&[after(None)]); 100].into_iter();
        let report = clean.fold(judge(&member, true), Leaks::merge).report();
        assert!(
            matches!(report.answer, CheckResult::Inconclusive(_)),
            "{report:?}"
        );
    }
}

#[test]
fn a_stored_match_fails_on_a_node_that_never_saw_it() {
    let leaking = series(&[after(EMAIL)]);
    assert_one_agent_fails(&judge(
        &Updated {
            series: None,
            ..member(&leaking)
        },
        true,
    ));
}
