//! The flow check on the senders of a gateway, and on what an exporter inherits or only logs.

use fleet::evidence::{Agent, Senders, Symptom, Wave, flow};
use fleet::rollout::CheckResult;
use fleet::usage::components::Signal::Logs;
use serde_json::{Value, json};

use super::collector::{Reporter, exporter};
use super::{MINUTE, OFFERED, failure, waits};

fn config(exporter: &str) -> Value {
    json!({"service": {"pipelines": {"logs": {"receivers": ["otlp"], "exporters": [exporter]}}}})
}

/// One minute for each pair of sent records and queue fill.
fn run(collector: &mut Reporter, id: &str, minutes: &[(u64, f32)]) {
    for (sent, queue_fill) in minutes {
        collector.accept("otlp", Logs, 6_000);
        collector.send(exporter(id, Logs), *sent, 0, *queue_fill);
        collector.export(MINUTE);
    }
}

const WELL: (u64, f32) = (6_000, 0.0);
const STALLED: (u64, f32) = (0, 0.1);

/// Of one member, whose exporter has this ID after the update.
fn updated(before: (u64, f32), id: &str, after: impl FnOnce(&mut Reporter)) -> Wave {
    let mut collector = Reporter::default();
    collector.start(MINUTE, &config("vendor"));
    run(&mut collector, "vendor", &[before; 6]);
    let mut member: Agent = collector.sample(OFFERED);

    collector.start(OFFERED, &config(id));
    after(&mut collector);
    collector.read(&mut member);
    Wave {
        now_ms: collector.totals.time_ms,
        members: vec![member],
        interval_ms: Some(MINUTE),
        ..Wave::default()
    }
}

#[test]
fn logged_rejections_are_losses() {
    let report = flow(&updated(WELL, "vendor", |it| {
        let at_ms = it.totals.time_ms + 1_000;
        it.series
            .record_rejection(Some(&exporter("vendor", Logs)), 6_000, at_ms, at_ms);
        run(it, "vendor", &[WELL]);
    }));
    assert_eq!(failure(&report), Some(Symptom::Failing));
    assert!(
        report.summary.contains("exporter vendor (logs) drops 100%"),
        "{report:?}"
    );
}

#[test]
fn an_exporter_that_is_renamed_in_an_outage_is_not_blamed_for_it() {
    let wave = updated(STALLED, "renamed", |it| run(it, "renamed", &[STALLED; 3]));
    assert_eq!(flow(&wave).tally.was_losing, 1);
}

#[test]
fn senders_that_begin_to_lose_data_fail_a_gateway_unless_its_backend_is_down() {
    let senders = |minutes: &[u64], opened_ms| {
        let mut sender = Reporter::default();
        sender.start(OFFERED, &config("otlp"));
        for sent in minutes {
            sender.send(exporter("otlp", Logs), *sent, 9 - sent, 0.0);
            sender.export(MINUTE);
        }
        let mut senders = Senders::default();
        senders.add(
            [2; 16],
            "shop/agent",
            &sender.series.episodes().current,
            opened_ms,
        );
        senders
    };
    let judge = |senders, minutes: &[(u64, f32)]| {
        let gateway = updated(WELL, "vendor", |it| run(it, "vendor", minutes));
        flow(&Wave { senders, ..gateway })
    };

    let cut_off = senders(&[9, 0, 0, 0], OFFERED);
    let cause = "Data is lost on 1 agent sending to this role: in shop/agent, exporter otlp (logs) drops 100% of its data (27 records)";
    assert_eq!(
        judge(cut_off.clone(), &[WELL; 4]).answer,
        CheckResult::Fail(cause.into())
    );
    assert!(waits(&judge(senders(&[9, 0], OFFERED), &[WELL; 4])));

    for unrelated in [
        senders(&[0; 4], OFFERED),
        senders(&[9, 0, 0, 0], OFFERED + 3 * MINUTE),
        Senders {
            were_losing: 5,
            ..cut_off.clone()
        },
    ] {
        assert_eq!(judge(unrelated, &[WELL; 4]).answer, CheckResult::Pass);
    }
    assert!(waits(&judge(cut_off, &[WELL, STALLED, STALLED, STALLED])));
}
