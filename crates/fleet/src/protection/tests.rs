use otelconfig::add::sensitive::gap::Gap;

use super::Protection;
use super::period::{Extent, Summary};

/// 48 collectors for an hour, with a tolerance of 0.1%.
fn healthy() -> Summary {
    Summary {
        masks: true,
        tolerance_ppm: 1_000,
        collectors: 48,
        examined: 809_197,
        examined_from_s: 100,
        patterns: vec!["email".into(), "card".into()],
        protected_ms: 48 * 3_600_000,
        ..Summary::default()
    }
}

fn with_gap(verdict: Protection, gap: Gap, agent_s: u64) -> Summary {
    let extent = Extent {
        from_s: 200,
        to_s: 300,
        agent_ms: agent_s * 1000,
    };
    Summary {
        gaps: [((verdict, gap as u32), extent)].into(),
        ..healthy()
    }
}

fn clock(second: u64) -> String {
    format!("T{second}")
}

#[test]
fn the_headline_gives_the_verdict_and_the_collectors() {
    for (summary, headline) in [
        (
            healthy(),
            "Protected: 48 collectors, no match in 809,197 records since T100 (email, card)",
        ),
        (
            Summary {
                leaked: 560,
                leakers: 2,
                last_match_s: 300,
                ..healthy()
            },
            "Exposed: 560 records leaked on 2 collectors, until T300",
        ),
        (
            Summary {
                exposed: 1,
                ..with_gap(Protection::Exposed, Gap::Starting, 1)
            },
            "Exposed: 1 collector could export without masking, until T300",
        ),
        (
            Summary {
                masks: false,
                matched: 7,
                ..healthy()
            },
            "Found: 7 matching records among 809,197 from 48 collectors since T100 (email, card)",
        ),
        (
            with_gap(Protection::Unknown, Gap::Restored, 0),
            "Unknown: a restore from a backup lost the evidence, from T200 to T300",
        ),
        (
            Summary {
                examined: 0,
                ..healthy()
            },
            "Protected: 48 collectors, by config alone, with no record counted (email, card)",
        ),
        (
            Summary {
                masks: true,
                ..Summary::default()
            },
            "Unknown: no record was examined",
        ),
    ] {
        assert_eq!(summary.conclude(clock).headline, headline);
    }
}

#[test]
fn a_tolerance_covers_only_brief_unknown_time() {
    for (verdict, agent_s, tolerance_ppm, expected) in [
        (
            Protection::BrieflyUnknown,
            172,
            1_000,
            Protection::Protected,
        ),
        (Protection::BrieflyUnknown, 173, 1_000, Protection::Unknown),
        (Protection::BrieflyUnknown, 1, 0, Protection::Unknown),
        (Protection::Unknown, 1, 100_000, Protection::Unknown),
        (Protection::Updating, 173, 0, Protection::Protected),
        (Protection::Exposed, 1, 100_000, Protection::Exposed),
    ] {
        let summary = Summary {
            tolerance_ppm,
            ..with_gap(verdict, Gap::Backlog, agent_s)
        };
        assert_eq!(summary.conclude(clock).protection, expected, "{summary:?}");
    }
}

#[test]
fn time_before_a_rule_is_stated_apart() {
    for (verdict, agent_s, is_recent, is_incomplete) in [
        (Protection::BeforeMasking, 1, false, true),
        (Protection::BeforeMasking, 1, true, false),
        (Protection::Updating, 100, false, false),
        (Protection::Updating, 1_000, true, false),
    ] {
        let found = Summary {
            is_recent,
            ..with_gap(verdict, Gap::NoOverlay, agent_s)
        }
        .conclude(clock);
        assert_eq!(
            (found.protection, found.incomplete.is_some()),
            (Protection::Protected, is_incomplete)
        );
    }
}

#[test]
fn stored_verdicts_keep_their_numbers_and_older_gaps_are_unknown() {
    use Protection::*;
    assert_eq!(
        [
            Unknown,
            BrieflyUnknown,
            Exposed,
            BeforeMasking,
            Updating,
            OutOfScope,
            Protected
        ]
        .map(Protection::number),
        [0, 1, 2, 3, 4, 5, 6]
    );
    let older = [Gap::NoOverlay, Gap::Outage, Gap::Excepted, Gap::NotRecorded];
    assert_eq!(
        older.map(|it| Protection::of_stored(it as u32, 0)),
        [Unknown, Unknown, OutOfScope, BeforeMasking]
    );
}

#[test]
fn missing_counts_change_no_verdict_and_an_unknown_config_does() {
    for (summary, expected) in [
        (
            Summary {
                uncounted_now: 48,
                ..healthy()
            },
            Protection::Protected,
        ),
        (
            Summary {
                unknown_now: 1,
                ..healthy()
            },
            Protection::Unknown,
        ),
        (
            Summary {
                silent_now: 1,
                ..healthy()
            },
            Protection::Unknown,
        ),
    ] {
        assert_eq!(summary.conclude(clock).protection, expected);
    }
}
