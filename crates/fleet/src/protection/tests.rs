use otelconfig::sensitive::gap::Gap;

use super::period::{Extent, Summary};
use super::{Grade, Protection};

/// 48 collectors for an hour, with a tolerance of 0.1%.
fn healthy() -> Summary {
    Summary {
        masks: true,
        tolerance_ppm: 1_000,
        collectors: 48,
        examined: 809_197,
        examined_from_s: 100,
        watched_ms: 48 * 3_600_000,
        ..Summary::default()
    }
}

fn with_gap(grade: Grade, gap: Gap, agent_s: u64) -> Summary {
    let extent = Extent {
        from_s: 200,
        to_s: 300,
        agent_ms: agent_s * 1000,
    };
    Summary {
        gaps: [((grade, gap as u32), extent)].into(),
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
            "Protected: 48 collectors, no match in 809,197 records since T100",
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
                ..with_gap(Grade::Exposed, Gap::Starting, 1)
            },
            "Exposed: 1 collector could export without masking, until T300",
        ),
        (
            Summary {
                masks: false,
                matched: 7,
                ..healthy()
            },
            "Found: 7 matching records among 809,197 from 48 collectors since T100",
        ),
        (
            with_gap(Grade::Unknown, Gap::Restored, 0),
            "Unknown: a restore from a backup lost the evidence, from T200 to T300",
        ),
        (
            Summary {
                examined: 0,
                ..healthy()
            },
            "Unknown: no record was examined",
        ),
    ] {
        assert_eq!(summary.conclude(clock).headline, headline);
    }
}

#[test]
fn a_tolerance_covers_only_brief_unknown_time() {
    for (grade, agent_s, tolerance_ppm, expected) in [
        (Grade::Brief, 172, 1_000, Protection::Protected),
        (Grade::Brief, 173, 1_000, Protection::Unknown),
        (Grade::Brief, 1, 0, Protection::Unknown),
        (Grade::Unknown, 1, 100_000, Protection::Unknown),
        (Grade::Updating, 173, 1_000, Protection::Unknown),
        (Grade::Exposed, 1, 100_000, Protection::Exposed),
    ] {
        let summary = Summary {
            tolerance_ppm,
            ..with_gap(grade, Gap::NoCounts, agent_s)
        };
        assert_eq!(summary.conclude(clock).protection, expected, "{summary:?}");
    }
}

#[test]
fn time_before_a_rule_is_stated_apart() {
    for (grade, agent_s, is_recent, is_incomplete) in [
        (Grade::BeforeMasking, 1, false, true),
        (Grade::BeforeMasking, 1, true, false),
        (Grade::Updating, 100, false, false),
        (Grade::Updating, 1_000, true, false),
    ] {
        let found = Summary {
            is_recent,
            ..with_gap(grade, Gap::NoOverlay, agent_s)
        }
        .conclude(clock);
        assert_eq!(
            (found.protection, found.incomplete.is_some()),
            (Protection::Protected, is_incomplete)
        );
    }
}

#[test]
fn stored_grades_keep_their_numbers_and_older_gaps_are_unknown() {
    use Grade::*;
    assert_eq!(
        [Unknown, Brief, Exposed, BeforeMasking, Updating, Apart].map(Grade::number),
        [0, 1, 2, 3, 4, 5]
    );
    let older = [Gap::NoOverlay, Gap::Outage, Gap::Excepted, Gap::NotRecorded];
    assert_eq!(
        older.map(|it| Grade::of_stored(it as u32, 0)),
        [Unknown, Unknown, Apart, BeforeMasking]
    );
}

#[test]
fn a_killed_pod_is_within_the_tolerance_and_a_collector_that_stays_blind_is_not() {
    for (grade, expected) in [
        (Grade::Brief, Protection::Protected),
        (Grade::Unknown, Protection::Unknown),
    ] {
        let summary = Summary {
            blind_now: 1,
            ..with_gap(grade, Gap::NoCounts, 125)
        };
        assert_eq!(summary.conclude(clock).protection, expected);
    }
}
