//! The `resource regression` check: do most updated collectors need much more CPU or memory than before?

use super::{Agent, Baseline, Report, Status, Symptom, Wave, count, is_warm, quantile};
use crate::reasons::describe_regression;
use crate::rollout::CheckResult;
use crate::usage::Usage;

/// Use may grow by this factor, after allowing for load and for the control group.
const GROWTH_MAX: f64 = 1.5;

/// A member fails after this many intervals in a row above the limit, not counting its first.
const CONFIRM: usize = 3;

/// Growth below these amounts never fails.
const CPU_CORES_MIN: f64 = 0.05;
const RSS_BYTES_MIN: f64 = 32.0 * 1024.0 * 1024.0;

/// Judges a wave's CPU and memory.
pub fn resources(wave: &Wave) -> Report {
    let control = |symptom| {
        let latest = move |agent: &Agent| {
            growth(agent.current(), &agent.baseline?, symptom)
                .last()
                .copied()
        };
        wave.control.iter().filter_map(latest)
    };
    let limit = |symptom| {
        GROWTH_MAX * quantile(control(symptom), 0.5).map_or(1.0, |median| median.max(1.0))
    };
    let limits = [Symptom::Memory, Symptom::Cpu].map(|symptom| (symptom, limit(symptom)));
    let status = |member: &Agent| {
        let Some(baseline) = &member.baseline else {
            return Status::NoBaseline;
        };
        wave.status(member, |usage| {
            let streak = |(symptom, limit): (Symptom, f64)| {
                let growth = growth(usage, baseline, symptom);
                (
                    growth
                        .iter()
                        .rev()
                        .take_while(|growth| **growth > limit)
                        .count(),
                    symptom,
                )
            };
            match limits.into_iter().map(streak).max()? {
                (0, _) => usage.iter().any(is_warm).then_some(Status::Passed),
                (streak, symptom) => (streak >= CONFIRM).then_some(Status::Failed(symptom)),
            }
        })
    };
    let statuses: Vec<Status> = wave.members.iter().map(status).collect();
    let mut report = wave.report(&statuses);
    let affected =
        limits.map(|(symptom, _)| count(control(symptom).filter(|growth| *growth > GROWTH_MAX)));
    report.control_affected = affected[0].max(affected[1]);
    let judged = report.tally.judged();
    match report.tally.failed * 2 > judged {
        true => {
            let problem = describe_regression(&report, judged);
            report.with(CheckResult::Fail, problem)
        }
        false => report,
    }
}

/// For each interval after the first, its use as a multiple of what the baseline explains at its load.
fn growth(usage: &[Usage], baseline: &Baseline, symptom: Symptom) -> Vec<f64> {
    let before = &baseline.mean;
    let mut peak_load: f64 = 1.0;
    let growth = |usage: &Usage| {
        let load = ((usage.accepted + 1.0) / (before.accepted + 1.0)).max(1.0);
        peak_load = peak_load.max(load);
        // Memory stays high after a burst. Much of it does not depend on load, hence the root, until the data outweighs that.
        let (now, expected, negligible) = match symptom {
            Symptom::Memory => (
                usage.rss_bytes as f64,
                before.rss_bytes * peak_load.sqrt().max(peak_load / 2.0),
                RSS_BYTES_MIN,
            ),
            _ => (usage.cpu_cores, before.cpu_cores * load, CPU_CORES_MIN),
        };
        is_warm(usage).then(|| {
            if now - expected < negligible {
                1.0
            } else {
                now / expected.max(negligible / 100.0)
            }
        })
    };
    usage.iter().filter_map(growth).collect()
}
