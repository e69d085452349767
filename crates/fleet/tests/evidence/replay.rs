//! Replays what real collectors exported while they ran generated edits, and scores the flow check by what their backends got.
//!
//! `make mutants` records them. `MUSTER_RECORDINGS=DIRECTORY` replays others than those in `recordings`, and `--nocapture`
//! prints each verdict.

use std::path::PathBuf;

use fleet::evidence::{Difference, DifferenceKind, Progress, Report, Wave, flow};
use fleet::rollout::CheckResult;
use fleet::usage::components::{Counters, Kind, Signal};
use fleet::usage::series::{Export, Totals};
use serde_json::Value;

use super::collector::{Reporter, key};

const SOAK_MS: u64 = 60_000;

fn number(value: &Value) -> u64 {
    value.as_u64().expect("a whole number")
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn counters(row: &Value) -> Counters {
    let kind = match row[0].as_str() {
        Some("receiver") => Kind::Receiver,
        Some("processor") => Kind::Processor,
        _ => Kind::Exporter,
    };
    let signal = row[2].as_str().and_then(Signal::named).expect("a signal");
    let [passed, other, not_queued, size, capacity] = [3, 4, 5, 6, 7].map(|at| number(&row[at]));
    Counters {
        passed,
        other: other + not_queued,
        has_overflowed: not_queued > 0,
        queue_fill: size as f32 / capacity.max(1) as f32,
        queue_size: size,
        ..Counters::zero(key(kind, row[1].as_str().expect("an ID"), signal))
    }
}

fn export(recorded: &Value) -> Export {
    let components = Vec::from_iter(list(&recorded["components"]).iter().map(counters));
    let sum = |kind, field: fn(&Counters) -> u64| {
        components
            .iter()
            .filter(|it| it.key.kind == kind)
            .map(field)
            .sum()
    };
    Export {
        totals: Totals {
            start_ms: number(&recorded["start_ms"]),
            time_ms: number(&recorded["time_ms"]),
            uptime_seconds: recorded["uptime_seconds"].as_f64().unwrap_or(0.0),
            items: [
                sum(Kind::Receiver, |it| it.passed),
                sum(Kind::Receiver, |it| it.other),
                sum(Kind::Exporter, |it| it.passed),
                sum(Kind::Exporter, |it| it.other),
            ],
            queue_fill: components
                .iter()
                .map(|it| it.queue_fill)
                .fold(0.0, f32::max),
            ..Totals::default()
        },
        received_ms: number(&recorded["received_ms"]),
        without_queues: recorded["without_queues"] == true,
        components,
        ..Export::default()
    }
}

/// The report that decides the canary's wave, or else the last.
fn replay(recording: &Value) -> Report {
    let [opened_ms, offered_ms, applied_ms] =
        ["opened_ms", "offered_ms", "applied_ms"].map(|it| number(&recording[it]));
    let mut exports = Vec::new();
    for (at, name) in ["canary", "control"].into_iter().enumerate() {
        exports.extend(list(&recording[name]).iter().map(|it| (at, export(it))));
    }
    exports.sort_by_key(|(_, it)| it.received_ms);
    let later = exports.split_off(exports.partition_point(|(_, it)| it.received_ms <= opened_ms));

    let mut collectors = [Reporter::default(), Reporter::default()];
    collectors
        .iter_mut()
        .for_each(|it| it.configure(&recording["before"]));
    for (at, export) in exports {
        collectors[at].record(export);
    }
    let mut wave = Wave {
        members: vec![collectors[0].sample(opened_ms)],
        control: vec![collectors[1].sample(opened_ms)],
        interval_ms: Some(number(&recording["interval_ms"])),
        may_ask: true,
        now_ms: opened_ms,
        ..Wave::default()
    };

    let old_start_ms = collectors[0].totals.start_ms;
    for (at, export) in later {
        if at == 0 && export.totals.start_ms != old_start_ms {
            collectors[0].configure(&recording["after"]);
        }
        wave.now_ms = export.received_ms;
        collectors[at].record(export);
        collectors[0].read(&mut wave.members[0]);
        collectors[1].read(&mut wave.control[0]);
        wave.members[0].progress = Progress::Running {
            offered_ms,
            applied_ms,
        };

        let report = flow(&wave);
        let has_passed = report.answer == CheckResult::Pass && wave.now_ms >= applied_ms + SOAK_MS;
        if has_passed || report.asks || matches!(report.answer, CheckResult::Fail(_)) {
            return report;
        }
    }
    flow(&wave)
}

/// Whether a difference gives the amount of this harm.
fn states(difference: &Difference, harm: &Value) -> bool {
    let [before, after] = [difference.before, difference.after].map(Option::unwrap_or_default);
    let is_loss = match difference.kind {
        DifferenceKind::Source | DifferenceKind::Destination | DifferenceKind::Repeated => {
            after < before
        }
        DifferenceKind::Filter | DifferenceKind::Undelivered => after > before,
        DifferenceKind::Reread => false,
    };
    harm["signal"] == difference.signal.name()
        && !difference.is_within_variation
        && is_loss == (harm["kind"] == "lost")
}

#[test]
fn recorded_edits_are_judged_as_their_backends_judged_them() {
    let own = PathBuf::from(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/evidence/recordings"
    ));
    let directory = std::env::var_os("MUSTER_RECORDINGS").map_or(own, PathBuf::from);
    let mut paths = Vec::from_iter(
        std::fs::read_dir(directory)
            .unwrap()
            .map(|it| it.unwrap().path()),
    );
    paths.retain(|it| it.extension().is_some_and(|it| it == "json"));
    paths.sort();

    let [mut harmful, mut missed, mut same, mut failed, mut asked] = [0_u32; 5];
    for path in paths {
        let recording: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        // The gate's other checks stop a collector that does not start.
        if recording["started"] != true {
            continue;
        }

        let report = replay(&recording);
        let fails = matches!(report.answer, CheckResult::Fail(_));
        let is_stated = |harm| report.differences.iter().any(|it| states(it, harm));
        let is_right = match recording["truth"].as_str() {
            Some("harmful") => {
                let is_caught =
                    fails || report.asks || list(&recording["harms"]).iter().any(is_stated);
                (harmful, missed) = (harmful + 1, missed + u32::from(!is_caught));
                is_caught
            }
            Some("same") => {
                (same, failed, asked) = (
                    same + 1,
                    failed + u32::from(fails),
                    asked + u32::from(report.asks),
                );
                report.answer == CheckResult::Pass
            }
            _ => true,
        };

        let mark = if is_right { "ok" } else { "WRONG" };
        println!(
            "{mark} {} {}: {} {}",
            recording["name"], recording["truth"], recording["edit"], recording["harms"]
        );
        println!("    {}", report.answer);
        report
            .differences
            .iter()
            .for_each(|it| println!("    - {it}"));
    }

    println!(
        "{missed} of {harmful} harmful edits missed; of {same} without effect, {failed} failed and {asked} asked"
    );
    assert!(harmful > 0 && same > 0);
    assert!(missed * 20 <= harmful && failed == 0 && asked * 50 <= same);
}
