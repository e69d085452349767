//! Episodes of loss, from a collector's exports to its status and the gate.

use fleet::evidence::{Agent, Baseline, Progress, Report, Symptom, Wave, flow, known_losses};
use fleet::rollout::CheckResult;
use fleet::usage::account::{Before, Cause};
use fleet::usage::components::{Counters, Key, Kind, Layouts, Signal};
use fleet::usage::series::{Export, Series, Totals};

use super::collector::troubles;
use super::{MINUTE, failure, waits};

/// A collector with one receiver, and an exporter for logs and metrics.
#[derive(Default)]
struct Collector {
    series: Series,
    layouts: Layouts,
    totals: Totals,
    components: Vec<Counters>,
}

impl Collector {
    /// Starts a process. Each string has one letter for each minute of the receiver, the logs and the metrics: `+` passes
    /// its data, `x` fails it, `%` fails a hundredth, `q` queues it, `b` passes some and queues much, `f` finds its queue full, and `.` is idle.
    fn run(&mut self, minutes: [&str; 3]) -> &mut Self {
        let start_ms = self.totals.time_ms + 2_000;
        self.totals = Totals {
            start_ms,
            time_ms: start_ms,
            ..Totals::default()
        };
        let keys = [
            (Kind::Receiver, Signal::Logs),
            (Kind::Exporter, Signal::Logs),
            (Kind::Exporter, Signal::Metrics),
        ];
        let counters = |(kind, signal)| Counters {
            key: Key {
                kind,
                id: "otlp".into(),
                signal,
            },
            passed: 0,
            other: 0,
            queue_fill: 0.0,
            queue_size: 0,
            has_overflowed: false,
            bytes: 0,
            by_protocol: vec![],
        };
        self.components = keys.map(counters).into();
        self.go_on(minutes)
    }

    fn go_on(&mut self, minutes: [&str; 3]) -> &mut Self {
        for minute in 0..minutes[0].len() {
            for (it, letters) in self.components.iter_mut().zip(minutes) {
                let (passed, failed, queued) = match letters.as_bytes()[minute] {
                    b'+' => (100, 0, 0),
                    b'x' => (0, 100, u64::from(it.key.kind == Kind::Exporter)),
                    b'%' => (99, 1, 0),
                    b'q' => (0, 0, it.queue_size + 1),
                    b'f' => (0, 100, 1000),
                    b'b' => (60, 0, 40),
                    _ => (0, 0, 0),
                };
                (it.passed, it.other) = (it.passed + passed, it.other + failed);
                (it.queue_size, it.queue_fill) = (queued, queued as f32 / 1000.0);
            }
            self.export(MINUTE, false);
        }
        self
    }

    fn export(&mut self, after_ms: u64, without_queues: bool) {
        let [input, logs, metrics] = &self.components[..] else {
            panic!("not started")
        };
        self.totals.time_ms += after_ms;
        self.totals.items = [
            input.passed,
            input.other,
            logs.passed + metrics.passed,
            logs.other + metrics.other,
        ];
        let export = Export {
            totals: self.totals,
            components: self.components.clone(),
            received_ms: self.totals.time_ms,
            without_queues,
            ..Export::default()
        };
        self.series.record(export, &mut self.layouts);
    }

    /// As it is stored when its wave opens.
    fn sample(&self) -> Agent {
        let usage: Vec<_> = self.series.history().collect();
        Agent {
            uid: [1; 16],
            baseline: Baseline::of(&usage, 0, self.totals.time_ms),
            known_losses: known_losses(&self.series.episodes().current),
            progress: Progress::Pending,
            usage,
            ..Agent::default()
        }
    }

    fn read(&self, sample: Agent) -> Agent {
        let at_ms = self.totals.start_ms;
        Agent {
            progress: Progress::Running {
                offered_ms: at_ms,
                applied_ms: at_ms,
            },
            usage: self.series.history().collect(),
            episodes: self.series.episodes().clone(),
            ..sample
        }
    }
}

const NEVER_SEEN: [&str; 3] = [""; 3];
const HEALTHY: [&str; 3] = ["++++"; 3];
const METRICS_FAIL: [&str; 3] = ["++++", "++++", "xxxx"];
const LOGS_FAIL: [&str; 3] = ["++++", "xxxx", "++++"];

fn updated(before: [&str; 3], after: [&str; 3]) -> Agent {
    let mut collector = Collector::default();
    let sample = collector.run(before).sample();
    collector.run(after).read(sample)
}

fn wave(members: Vec<Agent>) -> Wave {
    Wave {
        now_ms: members[0].usage.last().expect("an interval").to_ms,
        members,
        interval_ms: Some(MINUTE),
        ..Wave::default()
    }
}

fn canary(before: [&str; 3], after: [&str; 3]) -> Report {
    flow(&wave(vec![updated(before, after)]))
}

fn is_listed(minutes: [&str; 3]) -> bool {
    let mut collector = Collector::default();
    let troubles = troubles(&collector.run(minutes).series, &Default::default());
    troubles.iter().any(|it| it.is_failing())
}

#[test]
fn lists_and_gates_agree_with_and_without_a_baseline() {
    for (minutes, what) in [
        (["+++", "xxx", "xxx"], "drops 100% of its data"),
        (["+++", "%%%", "+++"], "exporter otlp (logs) drops"),
        (
            ["++++", "+x++", "++++"],
            "exporter otlp (logs) drops 34% of its data (100 records)",
        ),
        (
            ["+++", "qqq", "+++"],
            "exporter otlp (logs) has data and sends none",
        ),
        (
            ["++++++", "++++++", "x.x.x."],
            "exporter otlp (metrics) drops 100%",
        ),
        (
            ["+++++++++++", "+++++++++++", "x....x....x"],
            "exporter otlp (metrics)",
        ),
        (
            ["xxx", "...", "..."],
            "receiver otlp (logs) refuses 100% of its input",
        ),
    ] {
        assert!(is_listed(minutes), "{minutes:?}");
        for before in [NEVER_SEEN, HEALTHY] {
            let report = canary(before, minutes);
            assert!(
                failure(&report).is_some() && report.summary.contains(what),
                "{report:?}"
            );
        }
    }
}

#[test]
fn refusals_behind_a_queue_that_has_filled_in_an_earlier_outage_fail_no_canary() {
    let outage = ["++++", "qqqq", "++++"];
    let report = canary(outage, ["xxxx", "ffff", "++++"]);
    assert_eq!(
        (&report.answer, report.tally.was_losing),
        (&CheckResult::Pass, 1),
        "{report:?}"
    );

    // Without the earlier outage, the update is the cause.
    assert!(failure(&canary(HEALTHY, ["xxxx", "ffff", "++++"])).is_some());
}

#[test]
fn healthy_idle_and_recovered_collectors_lose_nothing() {
    for minutes in [
        HEALTHY,
        ["...."; 3],
        ["+..+", "q+.+", "...."],
        ["x++++", "+++++", "qqq+."],
        ["xx++++++++", "+xxx++++++", "qqq+......"],
    ] {
        assert!(!is_listed(minutes), "{minutes:?}");
        assert_eq!(
            canary(NEVER_SEEN, minutes).answer,
            CheckResult::Pass,
            "{minutes:?}"
        );
    }
}

#[test]
fn an_exporter_that_has_delivered_nothing_holds_its_wave_however_seldom_it_has_data() {
    let report = canary(HEALTHY, ["++++++++++", "++++++++++", ".x........"]);
    assert!(waits(&report) && report.tally.failed == 1, "{report:?}");
}

#[test]
fn one_losing_member_holds_a_large_wave() {
    let mut members = vec![updated(HEALTHY, HEALTHY); 40];
    members.push(updated(HEALTHY, METRICS_FAIL));
    assert!(waits(&flow(&wave(members))));
}

#[test]
fn a_stall_after_the_config_has_worked_holds_the_wave_without_a_rollback() {
    let report = canary(HEALTHY, ["+++++", "+qqqq", "+qqqq"]);
    assert!(waits(&report), "{report:?}");
    assert_eq!(report.examples[0].symptom, Symptom::Stalled);
}

#[test]
fn a_known_loss_excuses_only_its_own_component_and_extent() {
    let same = canary(METRICS_FAIL, METRICS_FAIL);
    assert_eq!((&same.answer, same.tally.passed), (&CheckResult::Pass, 0));
    assert_eq!(
        same.summary,
        "1 agent could not deliver before the update either"
    );
    assert!(failure(&canary(METRICS_FAIL, LOGS_FAIL)).is_some());
    let stalled = ["++++", "qqqq", "++++"];
    assert_eq!(canary(stalled, stalled).tally.was_losing, 1);
    assert!(failure(&canary(stalled, LOGS_FAIL)).is_some());
    let now_and_then = ["++++", "%+%+", "++++"];
    assert_eq!(canary(now_and_then, ["+++", "%%%", "+++"]).tally.passed, 1);
    assert!(failure(&canary(now_and_then, LOGS_FAIL)).is_some());
}

#[test]
fn an_outage_that_ended_while_the_offer_waited_excuses_nothing() {
    let mut collector = Collector::default();
    let sample = collector.run(["++++", "+qqq", "++++"]).sample();
    let member = collector.go_on(["+"; 3]).run(LOGS_FAIL).read(sample);
    assert!(failure(&flow(&wave(vec![member]))).is_some());
}

#[test]
fn an_outage_excuses_nothing_once_the_new_config_has_worked_for_five_minutes() {
    let after = |logs| canary(LOGS_FAIL, ["++++++++++", logs, "++++++++++"]);
    assert_eq!(failure(&after("++++++xxxx")), Some(Symptom::Failing));

    // It came back too soon to be another outage, or the exporter was idle and showed nothing.
    for logs in ["++xxxxxxxx", "......xxxx"] {
        assert_eq!(after(logs).tally.was_losing, 1, "{logs}");
    }
}

#[test]
fn a_new_pod_may_lose_what_its_peers_were_losing() {
    let members = [METRICS_FAIL, NEVER_SEEN].map(|before| updated(before, METRICS_FAIL));
    assert_eq!(flow(&wave(members.into())).tally.was_losing, 2);
}

#[test]
fn a_wave_that_has_passed_is_still_judged_by_its_losses() {
    let passed = |after| {
        flow(&Wave {
            has_passed: true,
            control: vec![updated(HEALTHY, ["+++++"; 3])],
            ..wave(vec![updated(HEALTHY, after)])
        })
    };
    assert!(failure(&passed(["+++++", "++xxx", "+++++"])).is_some());
    assert_eq!(
        passed(["+++++", "++...", "++..."]).answer,
        CheckResult::Pass
    );
}

#[test]
fn drops_after_an_earlier_wait_for_the_same_backend_are_new() {
    let report = canary(["++++", "+q++", "++++"], ["++++", "+x++", "++++"]);
    assert_eq!(failure(&report), Some(Symptom::Failing));
}

#[test]
fn a_queue_that_keeps_growing_fails_unless_the_input_has_grown() {
    let lagging = |accepted: u64| {
        let mut collector = Collector::default();
        let sample = collector.run(HEALTHY).sample();
        collector.run(NEVER_SEEN);
        for minute in 1..=4 {
            collector.components[0].passed += accepted;
            let logs = &mut collector.components[1];
            logs.passed += 60;
            (logs.queue_size, logs.queue_fill) = (40 * minute, 0.04 * minute as f32);
            collector.totals.queue_fill = logs.queue_fill;
            collector.export(MINUTE, false);
        }
        flow(&wave(vec![collector.read(sample)]))
    };
    assert_eq!(failure(&lagging(100)), Some(Symptom::QueueGrowing));
    assert_eq!(failure(&lagging(1_000)), None);
}

#[test]
fn a_request_in_flight_is_no_backlog() {
    for (logs, expected) in [
        ("++", None),
        (".q", None),
        ("q+", None),
        ("xx", None),
        ("+q", Some(true)),
        ("qq", Some(true)),
        ("+b", Some(false)),
    ] {
        let mut collector = Collector::default();
        let series = &collector.run(["++", logs, ".."]).series;
        assert_eq!(
            series.queues(2 * MINUTE).first().map(|it| it.is_stalled),
            expected,
            "{logs}"
        );
        assert_eq!(series.queues(60 * MINUTE), []);
    }
}

#[test]
fn the_last_export_says_what_a_restart_dropped_however_soon_it_comes() {
    let mut collector = Collector::default();
    let offered_ms = collector.run(["++", "xq", ".."]).totals.time_ms + 10;

    assert_eq!(collector.series.account().exit_after(offered_ms), None);
    collector.components[1].other += 12_100;
    collector.export(50, true);
    // The next process fails to start, and exports once too.
    collector.run(NEVER_SEEN).export(500, true);
    let account = collector.series.account();
    assert!(account.exit_after(offered_ms).is_some());
    assert_eq!(
        Vec::from_iter(account.losses().iter().map(|it| (it.cause, it.records()))),
        [
            (Cause::Dropped, 100),
            (Cause::Stopped(Before::Waiting), 12_100)
        ]
    );
}

#[test]
fn a_queue_that_overflows_just_before_its_stop_is_not_taken_to_have_kept_its_backlog() {
    let mut collector = Collector::default();
    collector.run(["++", "+q", ".."]);

    let logs = &mut collector.components[1];
    (logs.other, logs.has_overflowed) = (logs.other + 500, true);
    collector.export(50, true);

    let losses = collector.series.account().losses().iter();
    assert_eq!(
        Vec::from_iter(losses.map(|it| (it.cause, it.records()))),
        [(Cause::Stopped(Before::Neither), 500)]
    );
}

#[test]
fn a_queue_overflows_from_its_first_refusal_until_it_sends_again() {
    let mut collector = Collector::default();
    collector.run(["+", "+", "."]);
    let mut export = |sent, not_sent: u64, not_queued: u64| {
        let logs = &mut collector.components[1];
        logs.passed += sent;
        logs.other += not_sent + not_queued;
        logs.has_overflowed |= not_queued > 0;
        (logs.queue_size, logs.queue_fill) = (30, 0.03);
        collector.export(10_000, false);
        collector.series.queues(0)[0].is_overflowing
    };
    assert!(!export(0, 10, 0));
    assert!(export(0, 0, 10));
    assert!(export(0, 0, 0));
    assert!(!export(100, 0, 0));
}

#[test]
fn a_backlog_lasts_until_the_queue_is_empty_or_every_retry_was_due() {
    for (queued, exports) in [(0, 0), (3, 5)] {
        let mut collector = Collector::default();
        collector.run(["+", "+", "."]);
        let mut export = |sent, size| {
            let logs = &mut collector.components[1];
            logs.passed += sent;
            (logs.queue_size, logs.queue_fill) = (size, size as f32 / 1000.0);
            collector.export(10_000, false);
            !collector.series.queues(0).is_empty()
        };
        assert!(export(0, 50));
        assert_eq!((0..9).filter(|_| export(100, queued)).count(), exports);
    }
}
