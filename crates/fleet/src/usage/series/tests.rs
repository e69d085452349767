use super::*;
use crate::usage::components::{Key, Kind, SHOWN_MAX, Signal};

/// The server's clock is this far ahead of the collector's.
const SKEW_MS: u64 = 7_000_000;
const START_MS: u64 = 1_000_000_000;

/// Of a process that uses half a core and accepts 100 items a second.
fn cumulative(start_ms: u64, uptime: u64) -> Export {
    let time_ms = start_ms + uptime * 1000;
    Export {
        totals: Totals {
            start_ms,
            time_ms,
            uptime_seconds: uptime as f64,
            cpu_seconds: uptime as f64 / 2.0,
            rss_bytes: 64 << 20,
            items: [uptime * 100, 0, uptime * 90, uptime * 10],
            ..Totals::default()
        },
        received_ms: time_ms + SKEW_MS,
        ..Export::default()
    }
}

fn delta(start_ms: u64, reported_start_ms: u64) -> Export {
    let mut export = cumulative(start_ms, 60);
    export.totals.delta = true;
    export.reported_start_ms = reported_start_ms;
    export
}

fn series(exports: impl IntoIterator<Item = Export>) -> Series {
    let (mut series, mut layouts) = (Series::default(), Layouts::default());
    for export in exports {
        series.record(export, &mut layouts);
    }
    series
}

fn history(exports: impl IntoIterator<Item = Export>) -> Vec<Usage> {
    let history: Vec<Usage> = series(exports).history().collect();
    for usage in &history {
        let rates = (usage.cpu_cores, usage.accepted, usage.sent, usage.failed);
        assert_eq!(rates, (0.5, 100.0, 90.0, 10.0), "{usage:?}");
    }
    history
}

fn counters(kind: Kind, id: &str, passed: u64, other: u64) -> Counters {
    let (id, signal) = (id.to_owned(), Signal::Logs);
    Counters {
        key: Key { kind, id, signal },
        passed,
        other,
        queue_fill: 0.0,
        queue_size: 0,
        has_overflowed: false,
        bytes: 0,
        by_protocol: vec![],
    }
}

#[test]
fn the_first_export_is_an_interval_from_the_start_of_the_process() {
    let history = history([cumulative(START_MS, 60), cumulative(START_MS, 120)]);
    let times = |usage: &Usage| (usage.started_ms, usage.from_ms, usage.to_ms);
    let start = START_MS + SKEW_MS;
    assert_eq!(times(&history[0]), (start, start, start + 60_000));
    assert_eq!(times(&history[1]), (start, start + 60_000, start + 120_000));
}

#[test]
fn repeated_and_overtaken_exports_are_ignored() {
    let exports = [10, 20, 20, 15, 30].map(|uptime| cumulative(START_MS, uptime));
    assert_eq!(history(exports).len(), 3);
}

#[test]
fn a_counter_reset_without_a_start_time_is_a_restart() {
    let mut exports = [cumulative(START_MS, 600), cumulative(START_MS + 601_000, 5)];
    for export in &mut exports {
        export.totals.start_ms = 0;
    }
    assert_eq!(history(exports)[1].started_ms, START_MS + 601_000 + SKEW_MS);
}

#[test]
fn a_clock_that_is_set_back_changes_no_rate() {
    let mut later = cumulative(START_MS, 120);
    later.totals.time_ms -= 3_600_000;
    let history = history([cumulative(START_MS, 60), later]);
    assert_eq!(history[1].started_ms, history[0].started_ms);
}

#[test]
fn a_gap_between_deltas_is_a_restart_only_if_the_supervisor_reports_one() {
    let restart = START_MS + 250_000;
    let history = history([
        delta(START_MS, START_MS),
        delta(START_MS + 60_000, 0),
        delta(START_MS + 180_000, START_MS),
        delta(restart, restart),
    ]);
    let starts: Vec<u64> = history.iter().map(|u| u.started_ms - SKEW_MS).collect();
    assert_eq!(starts, [START_MS, START_MS, START_MS, restart]);
}

#[test]
fn history_covers_an_hour_and_keeps_recent_intervals_unmerged() {
    for step in [1, 15, 60, 170, 600] {
        let history = history((1..=3 * 3600 / step).map(|n| cumulative(START_MS, n * step)));
        let (first, last) = (history[0], history[history.len() - 1]);
        assert!(history.len() <= INTERVALS_MAX);
        assert!(last.to_ms - first.from_ms >= 3_600_000, "every {step} s");
        assert!(history.windows(2).all(|w| w[0].to_ms == w[1].from_ms));
        let mut recent = history.iter().rev().take(RECENT);
        assert!(recent.all(|usage| usage.to_ms - usage.from_ms == step * 1000));
    }
}

#[test]
fn intervals_of_two_processes_are_never_merged() {
    let run = |start_ms| (1..=20).map(move |uptime| cumulative(start_ms, uptime));
    let history = history(run(START_MS).chain(run(START_MS + 21_000)));
    assert_eq!(history.len(), 2 + RECENT);
    assert_eq!(history[0].to_ms - history[0].from_ms, 20_000);
    assert_eq!(history[1].from_ms, history[1].started_ms);
}

#[test]
fn usage_is_current_until_two_exports_are_missed() {
    let series = series([cumulative(START_MS, 86_400), cumulative(START_MS, 86_410)]);
    let last_ms = series.latest().unwrap().to_ms;
    assert!(series.current(last_ms + 25_000).is_some());
    assert!(series.current(last_ms + 31_000).is_none());
}

#[test]
fn component_rates_survive_new_counters_and_counts_above_32_bits() {
    let (mut first, mut second) = (cumulative(START_MS, 10), cumulative(START_MS, 20));
    let large = (1 << 32) - 100;
    first.components = vec![counters(Kind::Exporter, "otlp", large, 0)];
    second.components = vec![
        counters(Kind::Exporter, "otlp", large + 300, 50),
        counters(Kind::Processor, "filter", 100, 400),
    ];
    let (rates, _) = series([first, second]).components();
    let rates = rates.iter().map(|r| (r.incoming, r.outgoing, r.failed));
    assert!(rates.eq([(40.0, 10.0, 0.0), (35.0, 30.0, 5.0)]));
}

#[test]
fn an_interval_knows_its_stalled_exporters_and_what_debug_took() {
    let export = |seconds| {
        let mut export = cumulative(START_MS, seconds);
        let queued = Counters {
            queue_fill: 0.000_001,
            ..counters(Kind::Exporter, "otlphttp", 50, 0)
        };
        export.components = vec![
            queued,
            counters(Kind::Exporter, "debug/all", seconds * 5, 0),
            counters(Kind::Exporter, "otlp/idle", 50, 0),
            counters(Kind::Exporter, "otlp/refused", 50, seconds),
        ];
        export
    };
    let latest = series([export(10), export(20)]).latest().unwrap();
    assert_eq!((latest.stalled, latest.discarded), (2, 5.0));
}

#[test]
fn a_series_with_many_processors_keeps_its_exporters_and_fits_in_3_kib() {
    let export = |n: u64| {
        let mut export = cumulative(START_MS, n * 60);
        let processors = (0..40).map(|i| counters(Kind::Processor, &format!("p{i}"), n, n));
        export.components = processors.collect();
        export.components.push(counters(Kind::Exporter, "e", n, 0));
        export
    };
    let series = series((1..200).map(export));
    let (rates, omitted) = series.components();
    assert_eq!((rates.len(), omitted), (SHOWN_MAX, 17));
    assert_eq!(rates[SHOWN_MAX - 1].key.kind, Kind::Exporter);
    let intervals = series.intervals.capacity() * size_of::<Interval>();
    // The map that holds a boxed series, under a 16-byte key, can be half empty.
    let bytes = 2 * (16 + 8) + size_of::<Series>() + intervals + series.components.heap_bytes();
    assert!(bytes <= 3072, "{bytes}");
}

#[test]
fn a_processor_that_removes_records_is_kept_before_those_that_do_not() {
    let mut export = cumulative(START_MS, 60);
    let passive = (0..40).map(|i| counters(Kind::Processor, &format!("p{i}"), 9, 9));
    export.components = passive.collect();
    export
        .components
        .push(counters(Kind::Processor, "sampler", 1, 9));
    let (rates, _) = series([export]).components();
    assert!(rates.iter().any(|it| it.key.id == "sampler"));
}

#[test]
fn every_export_of_a_shutdown_counts_as_stopped() {
    let (mut series, mut layouts) = (Series::default(), Layouts::default());
    // The last two are from a process that never has a queue.
    let exports = [
        (1, 2_000, false),
        (1, 4_000, true),
        (1, 4_010, true),
        (5_000, 7_000, true),
        (5_000, 9_000, true),
    ];
    let stopped = exports.map(|(start_ms, time_ms, without_queues)| {
        let totals = Totals {
            start_ms,
            time_ms,
            ..Totals::default()
        };
        let export = Export {
            totals,
            received_ms: time_ms,
            without_queues,
            ..Export::default()
        };
        series.record(export, &mut layouts).unwrap().queued == Queued::Stopped
    });
    assert_eq!(stopped, [false, true, true, false, false]);
}

#[test]
fn a_last_export_with_the_time_of_a_periodic_one_counts_once() {
    let periodic = cumulative(START_MS, 60);
    let mut last = periodic.clone();
    last.without_queues = true;
    last.totals.items[3] += 25;
    let offered_ms = periodic.received_ms - 100;

    let (mut series, mut layouts) = (Series::default(), Layouts::default());
    let exports = [&periodic, &periodic, &last, &last, &periodic];
    let counted = exports.map(|it| series.record(it.clone(), &mut layouts).is_some());
    assert_eq!(counted, [true, false, true, false, false]);
    assert!(series.account().exit_after(offered_ms).is_some());
    assert!(
        series
            .account()
            .losses()
            .iter()
            .map(|it| it.records())
            .eq([600, 25])
    );
}
