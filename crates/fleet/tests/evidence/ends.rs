//! What the flow check takes for a source and for a destination, and what it means for a return.

use fleet::evidence::{Report, Wave, flow};
use fleet::rollout::CheckResult;
use fleet::usage::components::Signal::Logs;
use serde_json::{Value, json};

use super::collector::{Reporter, exporter};

const INTERVAL_MS: u64 = 10_000;
const GRPC: usize = 0;
const HTTP: usize = 1;

/// A config, and what its collector counts in one interval.
type Process<'a> = (&'a Value, &'a dyn Fn(&mut Reporter));

fn config(receivers: &Value, processors: &[&str], exporter: &str) -> Value {
    let ids = Vec::from_iter(receivers.as_object().expect("a map of receivers").keys());
    json!({
        "receivers": receivers,
        "exporters": {exporter: {"endpoint": "https://vendor.example"}},
        "service": {"pipelines": {"logs": {"receivers": ids, "processors": processors, "exporters": [exporter]}}},
    })
}

fn otlp(protocols: &Value) -> Value {
    config(&json!({"otlp": {"protocols": protocols}}), &[], "otlp_http")
}

fn send(collector: &mut Reporter, records: u64) {
    collector.send(exporter("otlp_http", Logs), records, 0, 0.0);
}

fn over_grpc(collector: &mut Reporter) {
    collector.accept_over("otlp", Logs, GRPC, 230);
    send(collector, 230);
}

fn over_both(collector: &mut Reporter) {
    over_grpc(collector);
    collector.accept_over("otlp", Logs, HTTP, 100);
    send(collector, 100);
}

fn asking() -> Wave {
    Wave {
        may_ask: true,
        ..Wave::default()
    }
}

/// The report that fails, asks, or passes after a minute. `peer` is what the control group counts before and after.
fn judge_beside(
    mut wave: Wave,
    before: Process<'_>,
    after: Process<'_>,
    peer: [&dyn Fn(&mut Reporter); 2],
) -> Report {
    let mut collectors = [Reporter::default(), Reporter::default()];
    let interval = |collectors: &mut [Reporter; 2], counts: [&dyn Fn(&mut Reporter); 2]| {
        for (collector, count) in collectors.iter_mut().zip(counts) {
            count(collector);
            collector.export(INTERVAL_MS);
        }
    };
    collectors
        .iter_mut()
        .for_each(|it| it.start(1_000, before.0));
    (0..30).for_each(|_| interval(&mut collectors, [before.1, peer[0]]));

    let now_ms = collectors[0].totals.time_ms;
    [wave.members, wave.control] = collectors.each_ref().map(|it| vec![it.sample(now_ms)]);
    wave.interval_ms = Some(INTERVAL_MS);
    collectors[0].start(now_ms + 1_000, after.0);

    for intervals in 1..90 {
        interval(&mut collectors, [after.1, peer[1]]);
        collectors[0].read(&mut wave.members[0]);
        collectors[1].read(&mut wave.control[0]);
        wave.now_ms = collectors[0].totals.time_ms;

        let report = flow(&wave);
        match report.answer {
            CheckResult::Pass if intervals < 6 => {}
            CheckResult::Inconclusive(_) if !report.asks => {}
            _ => return report,
        }
    }
    panic!("undecided: {:#?}", flow(&wave));
}

fn judge(before: Process<'_>, after: Process<'_>) -> Report {
    judge_beside(asking(), before, after, [before.1; 2])
}

fn said(report: &Report) -> String {
    match report.answer {
        CheckResult::Pass => format!("passes: {}", report.summary),
        CheckResult::Fail(_) => format!("fails: {}", report.summary),
        CheckResult::Inconclusive(_) => format!("asks: {}", report.summary),
    }
}

#[test]
fn a_protocol_that_had_senders_asks_once_it_is_closed_or_silenced() {
    let both = otlp(&json!({"grpc": {}, "http": {}}));
    let closed = otlp(&json!({"grpc": {}}));
    let moved = otlp(&json!({"grpc": {}, "http": {"endpoint": "0.0.0.0:4319"}}));

    assert_eq!(
        said(&judge((&both, &over_both), (&closed, &over_grpc))),
        "asks: On 1 of 1 updated agent, source otlp over http is removed: 10 → 0 logs/s"
    );
    assert_eq!(
        said(&judge((&both, &over_both), (&moved, &over_grpc))),
        "asks: On 1 of 1 updated agent, source otlp over http: 10 → 0 logs/s"
    );
    assert_eq!(
        judge((&both, &over_grpc), (&closed, &over_grpc)).answer,
        CheckResult::Pass
    );
    assert_eq!(
        judge((&both, &over_both), (&moved, &over_both)).answer,
        CheckResult::Pass
    );
}

#[test]
fn a_listener_that_had_senders_asks_once_it_is_removed_and_not_when_it_is_renamed() {
    let with = |id: &str| {
        config(
            &json!({"otlp": {}, id: {"endpoint": "0.0.0.0:9411"}}),
            &[],
            "otlp_http",
        )
    };
    let counting = |id: &'static str| {
        move |collector: &mut Reporter| {
            over_grpc(collector);
            collector.accept(id, Logs, 50);
            send(collector, 50);
        }
    };
    let (config, counts) = (with("zipkin"), counting("zipkin"));
    let without = self::config(&json!({"otlp": {}}), &[], "otlp_http");

    assert!(
        said(&judge((&config, &counts), (&without, &over_grpc)))
            .starts_with("asks: On 1 of 1 updated agent, source zipkin is removed")
    );
    assert_eq!(
        judge(
            (&config, &counts),
            (&with("zipkin/old"), &counting("zipkin/old"))
        )
        .answer,
        CheckResult::Pass
    );
}

#[test]
fn a_processor_that_returns_errors_is_no_filter() {
    let receivers = json!({"otlp": {}});
    let refusing = |collector: &mut Reporter| {
        collector.refuse("otlp", Logs, 900);
        collector.process("transform", Logs, 900, 0);
    };
    let report = judge(
        (&config(&receivers, &[], "otlp_http"), &over_grpc),
        (&config(&receivers, &["transform"], "otlp_http"), &refusing),
    );

    let said = said(&report);
    assert!(
        said.starts_with("fails: ") && said.contains("because processor transform returns errors"),
        "{said}"
    );
    assert!(
        report.missing.is_empty() && !format!("{:?}", report.differences).contains("Filter"),
        "{report:#?}"
    );
}

#[test]
fn a_filter_that_removes_one_of_forty_sources_asks() {
    let ids = Vec::from_iter((0..40).map(|it| format!("file_log/{it}")));
    let teams = |processors: &[&str]| {
        let pipeline = |id: &String| {
            let own = if id == "file_log/9" { processors } else { &[] };
            (
                id.replace("file_log", "logs"),
                json!({"receivers": [id], "processors": own, "exporters": ["otlp_http"]}),
            )
        };
        json!({
            "receivers": Value::from_iter(ids.iter().map(|id| (id.clone(), json!({"include": [id]})))),
            "exporters": {"otlp_http": {}},
            "service": {"pipelines": Value::from_iter(ids.iter().map(pipeline))},
        })
    };
    let counting = |removed: u64| {
        let ids = &ids;
        move |collector: &mut Reporter| {
            ids.iter().for_each(|id| collector.accept(id, Logs, 20));
            collector.process("filter", Logs, removed, 0);
            send(collector, 800 - removed);
        }
    };

    assert_eq!(
        said(&judge(
            (&teams(&[]), &counting(0)),
            (&teams(&["filter"]), &counting(20))
        )),
        "asks: On 1 of 1 updated agent, processor filter removes 2.0 of 2.0 logs/s (100%)"
    );
}

#[test]
fn a_source_that_moves_to_another_collector_is_silent_only_if_the_whole_role_is() {
    let elected = |interval: &str| {
        let settings = json!({"k8s_leader_elector": "k8s_leader_elector", "collection_interval": "10s", "node_conditions_to_report": [interval]});
        config(&json!({"k8s_cluster": settings}), &[], "otlp_http")
    };
    let (old, new) = (elected("Ready"), elected("MemoryPressure"));
    let leading = |collector: &mut Reporter| {
        collector.accept("k8s_cluster", Logs, 100);
        send(collector, 100);
    };
    let idle = |_: &mut Reporter| {};
    let last = || Wave {
        control_updated: true,
        ..asking()
    };
    let after_the_edit = |wave, peer: &dyn Fn(&mut Reporter)| {
        judge_beside(wave, (&old, &leading), (&new, &idle), [&idle, peer]).answer
    };

    assert_eq!(after_the_edit(asking(), &idle), CheckResult::Pass);
    assert_eq!(after_the_edit(last(), &leading), CheckResult::Pass);
    assert!(matches!(
        after_the_edit(last(), &idle),
        CheckResult::Fail(_)
    ));
}

#[test]
fn what_a_load_balancer_has_queued_does_not_count_as_delivered() {
    let mut balanced = config(&json!({"otlp": {}}), &[], "loadbalancing");
    let counts = |collector: &mut Reporter| {
        collector.accept("otlp", Logs, 100);
        collector.send(exporter("loadbalancing", Logs), 100, 0, 0.0);
    };
    let report = judge((&balanced, &counts), (&balanced, &counts));
    assert_eq!(
        said(&report),
        "passes: 1 agent sent to a load balancer whose counters cannot show delivery"
    );
    assert_eq!(report.tally.passed, 0);

    balanced["exporters"]["loadbalancing"]["protocol"] =
        json!({"otlp": {"sending_queue": {"enabled": false}}});
    assert_eq!(
        judge((&balanced, &counts), (&balanced, &counts))
            .tally
            .passed,
        1
    );
}

#[test]
fn the_queue_of_a_connector_sends_nothing() {
    let mut collector = Reporter::default();
    collector.start(1_000, &otlp(&json!({})));
    collector.send(exporter("failover", Logs), 230, 0, 0.0);
    over_grpc(&mut collector);
    collector.export(INTERVAL_MS);
    assert_eq!(collector.series.latest().unwrap().exported(), 23.0);
}

#[test]
fn a_return_asks_for_a_new_loss_and_for_nothing_else() {
    let (config, filtering) = (
        otlp(&json!({})),
        self::config(
            &json!({"otlp": {"protocols": {}}}),
            &["filter"],
            "otlp_http",
        ),
    );
    let refused = |collector: &mut Reporter| {
        collector.accept("otlp", Logs, 230);
        collector.send(exporter("otlp_http", Logs), 0, 230, 0.0);
    };
    let filtered = |collector: &mut Reporter| {
        collector.accept("otlp", Logs, 230);
        collector.process("filter", Logs, 230, 10);
        send(collector, 10);
    };
    let back = |accepted: &[&str]| Wave {
        is_return: true,
        accepted: accepted.iter().map(|it| (*it).to_owned()).collect(),
        ..Wave::default()
    };
    let returning = |wave, after, peer: &dyn Fn(&mut Reporter)| {
        said(&judge_beside(
            wave,
            (&config, &over_grpc),
            after,
            [&over_grpc, peer],
        ))
    };

    assert!(
        returning(back(&[]), (&config, &refused), &over_grpc)
            .starts_with("asks: Data is lost on 1 of 1")
    );
    assert!(
        returning(
            back(&[fleet::evidence::NEW_LOSS]),
            (&config, &refused),
            &over_grpc
        )
        .starts_with("passes")
    );
    assert!(
        returning(back(&[]), (&config, &refused), &refused).starts_with("passes"),
        "an outage"
    );
    assert!(returning(back(&[]), (&filtering, &filtered), &over_grpc).starts_with("passes"));
}
