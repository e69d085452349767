//! An agent's delivery status, which must not depend on how often it exports.

use fleet::usage::components::Signal::Logs;
use fleet::usage::status::State;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::collector::{Reporter, exporter};

const INTERVALS: [u64; 2] = [5, 60];

fn config(receivers: &[&str]) -> Value {
    json!({"service": {"pipelines": {"logs": {"receivers": receivers, "exporters": ["otlp_http"]}}}})
}

fn started() -> Reporter {
    let mut collector = Reporter::default();
    collector.start(1_000, &config(&["otlp", "file_log"]));
    collector
}

/// Calls `second` for each second, and returns the state after each full minute.
fn run(
    collector: &mut Reporter,
    interval: u64,
    minutes: u64,
    mut second: impl FnMut(&mut Reporter, u64),
) -> Vec<State> {
    let mut states = Vec::new();
    for at in 1..=minutes * 60 {
        second(collector, at);
        if at % interval == 0 {
            collector.export(interval * 1000);
        }
        if at % 60 == 0 {
            states.push(collector.state());
        }
    }
    states
}

fn deliver(collector: &mut Reporter, source: &str, sent: u64, failed: u64) {
    collector.accept(source, Logs, sent + failed);
    collector.send(exporter("otlp_http", Logs), sent, failed, 0.0);
}

#[test]
fn five_backends_have_the_same_status_in_every_reading() {
    type Backend = fn(&mut Reporter, u64);
    let backends: [(Backend, State, &str); 5] = [
        (|it, _| deliver(it, "otlp", 100, 0), State::Flowing, ""),
        (
            |it, at| deliver(it, "otlp", 100, u64::from(at % 10 == 0)),
            State::Losing,
            "dropped",
        ),
        (
            |it, at| match at % 180 {
                1..=51 => deliver(it, "otlp", 0, 100),
                _ => deliver(it, "otlp", 100, 0),
            },
            State::Losing,
            "dropped",
        ),
        (
            |it, at| {
                it.accept("otlp", Logs, 100);
                it.send(exporter("otlp_http", Logs), 25, 0, at as f32 * 0.0015);
            },
            State::Backlog,
            "is behind, with about 31,500 records in its queue",
        ),
        (
            |it, at| {
                deliver(it, "otlp", 100, 0);
                let at_ms = it.totals.start_ms + at * 1000;
                it.series
                    .record_rejection(Some(&exporter("otlp_http", Logs)), 100, at_ms, at_ms);
            },
            State::Losing,
            "had at least 42,000 records rejected by its backend",
        ),
    ];

    for (backend, state, words) in backends {
        for interval in INTERVALS {
            let mut collector = started();
            assert_eq!(
                run(&mut collector, interval, 7, backend),
                [state; 7],
                "{words}, every {interval} s"
            );
            let said = collector
                .troubles()
                .first()
                .map(ToString::to_string)
                .unwrap_or_default();
            assert!(said.contains(words), "{said}");

            let (usage, (components, _)) = (
                collector.series.latest().unwrap(),
                collector.series.components(),
            );
            let exporter = components.last().unwrap();
            assert!(
                (usage.sent - exporter.outgoing).abs() + (usage.failed - exporter.failed).abs()
                    < 0.01
            );
        }
    }
}

#[test]
fn a_steady_source_that_dies_is_named_until_it_delivers_or_is_removed() {
    for (interval, is_removed) in [(5, false), (60, false), (5, true), (60, true)] {
        let mut collector = started();
        let only_otlp = |it: &mut Reporter, _| deliver(it, "otlp", 10, 0);
        let both = |it: &mut Reporter, at| {
            only_otlp(it, at);
            deliver(it, "file_log", 18, 0);
        };
        run(&mut collector, interval, 4, both);

        let states = run(&mut collector, interval, 5, only_otlp);
        assert_eq!(
            (states[0], states[3]),
            (State::Flowing, State::SourceStopped)
        );
        assert_eq!(
            collector.troubles()[0].to_string(),
            "receiver file_log (logs) has been silent for 5m 0s, and is about 5,400 records short"
        );

        // A restart repairs nothing by itself.
        collector.start(
            collector.totals.time_ms + 1_000,
            &config(&["otlp", "file_log"]),
        );
        assert_eq!(
            run(&mut collector, interval, 1, only_otlp),
            [State::SourceStopped]
        );

        let states = match is_removed {
            true => {
                collector.start(collector.totals.time_ms + 1_000, &config(&["otlp"]));
                run(&mut collector, interval, 1, only_otlp)
            }
            false => run(&mut collector, interval, 1, both),
        };
        assert_eq!(states, [State::Flowing]);
    }
}

#[test]
fn a_sparse_source_has_not_stopped() {
    // A line now and then, a burst every ten minutes, and one burst only.
    let sources: [fn(u64) -> u64; 3] = [
        |at| u64::from([20, 70, 130, 200, 900, 930, 2_500].contains(&at)),
        |at| 500 * u64::from(at % 600 == 30),
        |at| 5_000 * u64::from(at == 30),
    ];
    for (source, interval) in sources
        .into_iter()
        .flat_map(|it| INTERVALS.map(|interval| (it, interval)))
    {
        let states = run(&mut started(), interval, 60, |it, at| {
            deliver(it, "otlp", 10, 0);
            deliver(it, "file_log", source(at), 0);
        });
        assert_eq!(states, [State::Flowing; 60]);
    }
}

#[test]
fn losses_from_before_a_restart_of_muster_are_not_recent() {
    let mut collector = started();
    deliver(&mut collector, "otlp", 1_000_000, 500);
    collector.export(86_400_000);
    assert_eq!(collector.state(), State::Flowing);

    deliver(&mut collector, "otlp", 100, 1);
    collector.export(60_000);
    assert_eq!(collector.state(), State::Losing);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Each step has its seconds, the records sent and dropped, and whether the collector restarts first.
    #[test]
    fn an_agent_is_losing_exactly_while_a_counted_loss_is_recent(
        steps in prop::collection::vec((1..120_u64, 0..500_u64, prop_oneof![4 => Just(0), 1 => 1..50_u64], prop::bool::weighted(0.1)), 1..60)
    ) {
        let (mut collector, mut lost_ms) = (started(), None);
        for (seconds, sent, dropped, restarts) in steps {
            if restarts {
                collector.start(collector.totals.time_ms + 1_000, &config(&["otlp"]));
            }
            deliver(&mut collector, "otlp", sent, dropped);
            collector.export(seconds * 1000);

            let now_ms = collector.totals.time_ms;
            lost_ms = (dropped > 0).then_some(now_ms).or(lost_ms);
            let is_recent = lost_ms.is_some_and(|it| now_ms < it + 300_000);
            prop_assert_eq!(collector.state() == State::Losing, is_recent);
        }
    }
}

#[test]
fn a_collector_that_exports_to_its_own_receiver_is_never_flowing() {
    for (receivers, expected) in [(["otlp"], State::Losing), (["file_log"], State::Flowing)] {
        // The second pipeline is a relay within the collector, whose records do leave.
        let config = json!({
            "receivers": {"otlp": {"protocols": {"http": {"endpoint": ":4318"}}}},
            "exporters": {"otlp_http": {"endpoint": "http://:4318"}},
            "service": {"pipelines": {
                "logs": {"receivers": receivers, "exporters": ["otlp_http"]},
                "logs/relay": {"receivers": ["otlp"], "exporters": ["kafka"]},
            }},
        });
        let mut collector = Reporter::default();
        collector.start(1_000, &config);

        let states = run(&mut collector, 5, 2, |it, _| {
            deliver(it, receivers[0], 4_800, 0)
        });
        assert_eq!(states, [expected; 2]);
    }
}
