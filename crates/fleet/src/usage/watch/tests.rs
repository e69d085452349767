use super::*;
use crate::usage::counts::Queued;

const INTERVAL_MS: u64 = 60_000;
const TIMING: Timing = Timing {
    interval_ms: INTERVAL_MS,
    lost_after_ms: 90_000,
};
const MASKED: AgentVerdict = AgentVerdict {
    protection: Protection::Protected,
    gap: None,
};
const UNMASKED: AgentVerdict = AgentVerdict {
    protection: Protection::Exposed,
    gap: Some(Gap::NoOverlay),
};

/// An agent that has masked since second 100, and its time as `100-160 watched`, with the verdict unless that is protected.
struct Agent(Watch, Vec<String>, Shown);

impl Agent {
    fn new() -> Self {
        let mut watch = Watch::new(100_000, 100_000, 100_000);
        watch.may_inherit_backlog();
        Agent::of(watch)
    }

    fn of(mut watch: Watch) -> Self {
        watch.set(Some(MASKED), None, 0);
        Agent(watch, vec![], Shown::default())
    }

    fn note(&mut self, stretch: Option<Stretch>) {
        self.1.extend(stretch.map(|it| {
            let name = it.verdict.gap.map_or("watched", Gap::name);
            let text = format!("{}-{} {name}", it.from_ms / 1000, it.to_ms / 1000);
            match it.verdict.protection {
                Protection::Protected => text,
                other => format!("{text} {other:?}"),
            }
        }));
    }

    fn set(&mut self, verdict: AgentVerdict, started_s: u64, now_s: u64) {
        let stretch = self
            .0
            .set(Some(verdict), Some(started_s * 1000), now_s * 1000);
        self.note(stretch);
    }

    fn export(&mut self, [from_s, to_s]: [u64; 2], is_first: bool, queued: Queued) {
        let export = Interval {
            from_ms: from_s * 1000,
            to_ms: to_s * 1000,
            is_first,
            queued,
            process: from_s * 1000,
            totals_from_ms: is_first.then_some(from_s * 1000),
            ..Interval::default()
        };
        for stretch in self.0.record(&export, self.2, INTERVAL_MS) {
            self.note(stretch);
        }
    }

    fn advance(&mut self, now_s: u64) {
        let stretch = self.0.advance(now_s * 1000, TIMING);
        self.note(stretch);
    }
}

#[test]
fn a_restart_and_a_kill_are_uncounted_and_protected() {
    let mut agent = Agent::new();
    agent.export([100, 170], true, Queued::Stopped);
    agent.export([172, 232], true, Queued::Flowing);
    agent.0.disconnect(330_000, 90_000);
    agent.advance(900);
    assert_eq!(
        agent.1,
        [
            "100-170 watched",
            "170-172 no counts",
            "172-232 watched",
            "232-333 no counts"
        ]
    );
    assert_eq!(agent.0.open_since_ms(), None);
}

/// It is lost from second 250 to 1,000.
fn returned() -> Agent {
    let mut agent = Agent::new();
    agent.export([100, 130], true, Queued::Nothing);
    agent.export([130, 160], false, Queued::Nothing);
    agent.0.disconnect(250_000, 90_000);
    agent.advance(260);
    agent.1.clear();
    agent.0.connect(None, 1_000_000);
    agent.advance(1_001);
    agent
}

#[test]
fn totals_that_arrive_after_a_cut_link_count_its_time() {
    let mut agent = returned();
    agent.export([160, 1_030], false, Queued::Nothing);
    assert_eq!(agent.1, ["253-1030 watched"]);
}

#[test]
fn a_return_without_masking_makes_the_silence_unknown() {
    let mut agent = returned();
    agent.set(UNMASKED, 700, 1_002);
    agent.advance(1_003);
    assert_eq!(
        agent.1,
        [
            "160-700 returned unmasked Unknown",
            "700-1003 no overlay Exposed"
        ]
    );
}

#[test]
fn a_return_with_another_masked_config_keeps_the_silence_protected() {
    let mut agent = returned();
    agent.set(MASKED, 1_001, 1_002);
    agent.set(UNMASKED, 1_014, 1_015);
    agent.advance(1_016);
    assert!(
        agent.1.iter().all(|it| !it.contains("Unknown")),
        "{:?}",
        agent.1
    );
    assert!(
        agent
            .1
            .iter()
            .any(|it| it.ends_with("-1016 no overlay Exposed"))
    );
}

#[test]
fn the_start_of_the_previous_collector_does_not_backdate_an_exposure() {
    let mut agent = returned();
    agent.set(UNMASKED, 100, 1_002);
    assert_eq!(agent.1, ["160-992 returned unmasked Unknown"]);
}

#[test]
fn silence_becomes_a_gap_once_an_export_is_overdue() {
    let mut agent = Agent::new();
    agent.export([100, 160], true, Queued::Nothing);
    agent.advance(284);
    assert_eq!(agent.0.open_since_ms(), Some(160_000));
    agent.advance(286);
    assert_eq!(agent.1[1], "160-286 no counts");
}

#[test]
fn a_config_without_the_counter_is_a_gap_since_the_last_export() {
    let mut agent = Agent::new();
    agent.export([100, 160], true, Queued::Nothing);
    agent.set(UNMASKED, 179, 180);
    agent.set(MASKED, 199, 200);
    agent.export([198, 258], true, Queued::Nothing);
    assert_eq!(
        agent.1[1..],
        ["160-200 no overlay Exposed", "200-258 watched"]
    );
}

#[test]
fn totals_that_reach_back_before_the_recording_are_a_gap() {
    let mut agent = Agent::new();
    agent.export([10, 130], true, Queued::Nothing);
    agent.export([130, 190], false, Queued::Nothing);
    assert_eq!(agent.1, ["100-130 starting", "130-190 watched"]);
}

#[test]
fn a_persistent_backlog_is_a_gap_until_it_has_left() {
    let mut agent = Agent::new();
    agent.2.has_persistent_queue = true;
    agent.export([100, 110], true, Queued::Stalled);
    agent.export([110, 120], false, Queued::Flowing);
    assert!(
        agent.0.has_backlog(),
        "a request can still wait for its retry"
    );
    agent.export([120, 130], false, Queued::Nothing);
    agent.export([130, 140], false, Queued::Stalled);
    assert!(!agent.0.has_backlog());
    assert_eq!(
        agent.1,
        [
            "100-110 backlog BrieflyUnknown",
            "110-120 backlog BrieflyUnknown",
            "120-130 backlog BrieflyUnknown",
            "130-140 watched"
        ]
    );
}

#[test]
fn a_backlog_that_vanishes_while_its_collector_stops_is_expected_after_the_restart() {
    for (stopped_s, expected) in [(121, true), (200, false)] {
        let mut agent = Agent::new();
        agent.2.has_persistent_queue = true;
        agent.export([100, 110], true, Queued::Stalled);
        agent.export([110, 120], false, Queued::Nothing);
        agent.export([120, stopped_s], false, Queued::Stopped);
        agent.export([stopped_s, stopped_s + 10], true, Queued::Stalled);
        assert_eq!(agent.0.has_backlog(), expected, "{:?}", agent.1);
    }
}

#[test]
fn an_empty_queue_before_the_end_of_a_gap_does_not_clear_it() {
    let mut agent = Agent::new();
    agent.2.has_persistent_queue = true;
    agent.set(UNMASKED, 100, 100);
    agent.set(MASKED, 119, 122);
    agent.export([110, 120], false, Queued::Nothing);
    agent.export([121, 131], true, Queued::Stalled);
    assert_eq!(
        agent.1,
        ["100-122 no overlay Exposed", "122-131 backlog Exposed"]
    );
    assert!(agent.0.has_backlog());
}

#[test]
fn running_totals_close_an_outage_only_for_their_own_process() {
    for (started_s, expected) in [
        (10, &["100-930 watched"][..]),
        (500, &["100-500 outage", "500-930 watched"]),
    ] {
        let mut agent = Agent::of(Watch::resume(
            Position {
                until_ms: 100_000,
                ..Position::default()
            },
            Gap::Outage,
            900_000,
        ));
        agent.2.recovers_matches = true;
        agent.advance(901);
        agent.export([started_s, 930], true, Queued::Flowing);
        assert_eq!(agent.1, expected);
    }
}

#[test]
fn a_queue_from_before_masking_is_unknown_only_if_it_is_seen_to_wait() {
    for (queued, expected) in [
        (Queued::Stalled, "BrieflyUnknown"),
        (Queued::Nothing, "BeforeMasking"),
    ] {
        let mut agent = Agent::new();
        agent.2.has_persistent_queue = true;
        agent.set(Protection::BeforeMasking.because(Gap::NoOverlay), 100, 100);
        agent.set(MASKED, 120, 120);
        agent.export([120, 180], true, queued);
        assert_eq!(agent.1[1], format!("120-180 backlog {expected}"));
    }
}

#[test]
fn a_new_agents_stalled_queue_is_no_gap_if_it_is_stored_with_the_uid() {
    for (has_own_queues, expected) in [
        (true, "100-160 watched"),
        (false, "100-160 backlog BrieflyUnknown"),
    ] {
        let mut agent = Agent::new();
        (agent.2.has_persistent_queue, agent.2.has_own_queues) = (true, has_own_queues);
        agent.export([100, 160], true, Queued::Stalled);
        assert_eq!(agent.1, [expected]);
    }
}

#[test]
fn a_new_persistent_queue_is_a_gap_only_if_it_had_records() {
    for (has_surplus, expected) in [
        (false, "100-160 watched"),
        (true, "100-160 backlog BrieflyUnknown"),
    ] {
        let mut agent = Agent::new();
        (agent.2.has_persistent_queue, agent.2.has_surplus) = (true, has_surplus);
        agent.export([100, 160], true, Queued::Flowing);
        assert_eq!(agent.1, [expected]);
    }
}

#[test]
fn unknown_time_is_brief_for_ten_minutes_unless_the_last_config_lacked_masking() {
    use Protection::{BrieflyUnknown, Unknown};
    for (gap, expected) in [
        (Gap::NoOverlay, [BrieflyUnknown, BrieflyUnknown, Unknown]),
        (Gap::Silent, [Unknown; 3]),
    ] {
        let mut agent = Agent::new();
        agent.set(Unknown.because(gap), 100, 100);
        let stretches = [400, 700, 830].map(|now_s| agent.0.advance(now_s * 1000, TIMING).unwrap());
        assert_eq!(stretches.map(|it| it.verdict.protection), expected);
    }
}
