use super::*;

const INTERVAL_MS: u64 = 60_000;
const UNMASKED: Setup = Setup::Lacking(Lapse {
    gap: Gap::NoOverlay,
    grade: Grade::Exposed,
});

/// An agent that has had the counter since second 100, and its time as `100-160 watched`.
struct Agent(Watch, Vec<String>, Shown);

impl Agent {
    fn new() -> Self {
        Agent::of(Watch::new(100_000, 100_000))
    }

    fn of(mut watch: Watch) -> Self {
        watch.set(Setup::Counter(7), 0, 0);
        Agent(watch, vec![], Shown::default())
    }

    fn note(&mut self, stretch: Option<Stretch>) {
        self.1.extend(stretch.map(|it| {
            let name = it.lapse.map_or("watched", |it| Gap::words(it.gap as u32).0);
            format!("{}-{} {name}", it.from_ms / 1000, it.to_ms / 1000)
        }));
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
        let stretch = self.0.advance(now_s * 1000, INTERVAL_MS);
        self.note(stretch);
    }
}

#[test]
fn a_clean_restart_leaves_no_gap_and_a_kill_does() {
    let mut agent = Agent::new();
    agent.export([100, 160], true, Queued::Flowing);
    agent.export([160, 170], false, Queued::Stopped);
    agent.export([172, 232], true, Queued::Flowing);
    agent.export([250, 310], true, Queued::Flowing);
    assert_eq!(
        agent.1,
        [
            "100-160 watched",
            "160-170 watched",
            "172-232 watched",
            "232-250 no counts",
            "250-310 watched"
        ]
    );
}

#[test]
fn a_collector_whose_only_export_is_lost_leaves_a_gap() {
    for (starts_s, expected) in [
        (&[180][..], "180-240 watched"),
        (&[171, 180], "170-180 no counts"),
    ] {
        let mut agent = Agent::new();
        agent.export([100, 170], true, Queued::Stopped);
        for start_s in starts_s {
            agent.0.note_start(start_s * 1000);
            agent.0.note_running(start_s * 1000);
        }
        agent.export([180, 240], true, Queued::Flowing);
        assert_eq!(agent.1[1], expected);
    }
}

#[test]
fn a_long_pause_between_collectors_is_a_gap_only_during_an_outage() {
    let stopped = Position {
        until_ms: 100_000,
        has_stopped: true,
        ..Position::default()
    };
    for (down_s, start_s, expected) in [
        (100, 101, "101-170 watched"),
        (100, 110, "100-110 outage"),
        (115, 110, "110-170 watched"),
    ] {
        let watch = Watch::resume(stopped, Gap::Outage, 120_000).unseen_since(down_s * 1000);
        let mut agent = Agent::of(watch);
        agent.2.recovers_matches = true;
        agent.export([start_s, 170], true, Queued::Flowing);
        assert_eq!(agent.1[0], expected);
    }
}

#[test]
fn a_departure_is_a_gap_unless_the_collector_sent_its_last_counts() {
    for (queued, expected) in [
        (Queued::Stopped, None),
        (Queued::Nothing, Some("160-203 no counts")),
    ] {
        let mut agent = Agent::new();
        agent.export([100, 160], true, queued);
        agent.0.disconnect(200_000);
        agent.advance(900);
        assert_eq!(
            (agent.1.get(1).map(String::as_str), agent.0.open_since_ms()),
            (expected, None)
        );
    }
}

#[test]
fn silence_becomes_a_gap_once_an_export_is_overdue() {
    let mut agent = Agent::new();
    agent.export([100, 160], true, Queued::Nothing);
    agent.advance(285);
    assert_eq!(agent.0.open_since_ms(), Some(160_000));
    agent.advance(286);
    assert_eq!(agent.1[1], "160-286 no counts");
}

#[test]
fn a_config_without_the_counter_is_a_gap_since_the_last_export() {
    let mut agent = Agent::new();
    agent.export([100, 160], true, Queued::Nothing);
    assert_eq!(agent.0.set(UNMASKED, 179_000, 180_000), None);
    let stretch = agent.0.set(Setup::Counter(7), 199_000, 200_000);
    agent.note(stretch);
    agent.export([198, 258], true, Queued::Nothing);
    assert_eq!(agent.1[1..], ["160-200 no overlay", "200-258 watched"]);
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
            "100-110 backlog",
            "110-120 backlog",
            "120-130 backlog",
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
    agent.0.set(UNMASKED, 100_000, 100_000);
    agent.0.set(Setup::Counter(7), 119_000, 122_000);
    agent.export([110, 120], false, Queued::Nothing);
    agent.export([121, 131], true, Queued::Stalled);
    assert_eq!(agent.1, ["122-131 backlog"]);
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
fn a_restart_just_before_an_outage_leaves_no_gap() {
    let mut agent = Agent::new();
    agent.export([100, 160], true, Queued::Flowing);
    assert_eq!(agent.0.position(150_000, 161_000), None);
    agent.export([160, 170], false, Queued::Stopped);
    let mut agent = Agent::of(Watch::resume(
        agent.0.position(150_000, 175_000).unwrap(),
        Gap::Outage,
        200_000,
    ));
    agent.2.recovers_matches = true;
    agent.export([173, 233], true, Queued::Flowing);
    assert_eq!(agent.1, ["173-233 watched"]);
}

#[test]
fn a_job_is_watched_by_its_only_export_and_unknown_without_one() {
    for (exports, expected) in [(true, "101-110 watched"), (false, "100-113 starting")] {
        let mut agent = Agent::new();
        agent.0.expect_first_collector(101_000);
        agent.0.disconnect(110_000);
        if exports {
            let last = Interval {
                from_ms: 101_000,
                to_ms: 110_000,
                is_first: true,
                without_queues: true,
                ..Interval::default()
            };
            agent
                .0
                .record(&last, Shown::default(), INTERVAL_MS)
                .into_iter()
                .for_each(|it| agent.note(it));
        }
        agent.advance(120);
        assert_eq!(agent.1, [expected]);
    }
}

#[test]
fn a_new_persistent_queue_is_a_gap_only_if_it_had_records() {
    for (has_surplus, expected) in [(false, "100-160 watched"), (true, "100-160 backlog")] {
        let mut agent = Agent::new();
        (agent.2.has_persistent_queue, agent.2.has_surplus) = (true, has_surplus);
        agent.export([100, 160], true, Queued::Flowing);
        assert_eq!(agent.1, [expected]);
    }
}

#[test]
fn unknown_time_is_brief_for_ten_minutes() {
    let mut watch = Agent::new().0;
    let grades = [400, 700, 830].map(|now_s| {
        watch
            .advance(now_s * 1000, INTERVAL_MS)
            .unwrap()
            .lapse
            .unwrap()
            .grade
    });
    assert_eq!(grades, [Grade::Brief, Grade::Brief, Grade::Unknown]);
}
