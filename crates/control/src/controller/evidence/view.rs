//! Gate evidence as the API shows it.

use std::collections::BTreeMap;

use fleet::evidence::{Change, Cost, Example, Mean, Report, Symptom, Wave};
use fleet::reasons::{Cause, Waiting};
use fleet::rollout::{Check, CheckResult, Verdict};
use fleet::usage::components::Signal;
use proto::api;
use proto::uid::Uid;

/// Of one wave, and of a rollout.
const CHANGES_MAX: usize = 10;

/// `accepted`: an operator has resumed despite this check, so it passes whatever it finds.
pub(super) fn check(report: Report, accepted: bool) -> api::CheckEvidence {
    let Report {
        answer,
        summary,
        tally,
        control,
        control_affected,
        examples,
        missing,
    } = report;
    let outcome = match answer {
        CheckResult::Fail(_) if !accepted => api::Outcome::Fail,
        CheckResult::Inconclusive(_) if !accepted => api::Outcome::Inconclusive,
        _ => api::Outcome::Pass,
    };
    api::CheckEvidence {
        asks: false,
        errors: vec![],
        errors_not_collected: false,
        missing_agents: missing.len() as u32,
        missing_records: missing.into_iter().fold(0, u64::saturating_add),
        outcome: outcome.into(),
        summary,
        sampled: tally.sampled(),
        passed: tally.passed,
        failed: tally.failed,
        idle: tally.idle,
        waiting: tally.pending + tally.collecting,
        no_baseline: tally.no_baseline + tally.was_losing,
        no_samples: tally.no_samples,
        control,
        control_affected,
        examples: examples.into_iter().map(example).collect(),
        accepted,
    }
}

/// The verdict that a check's evidence amounts to. Recorded evidence exists only in this form.
pub(super) fn verdict(check: &Check, evidence: &api::CheckEvidence) -> Verdict {
    let (agents, total) = (evidence.failed.into(), evidence.sampled.into());
    let (peers, detail) = (evidence.control_affected.into(), evidence.summary.clone());
    match (evidence.outcome(), check) {
        (api::Outcome::Pass, _) => Verdict::Pass,
        (api::Outcome::Fail, Check::Flow) => Verdict::Fail(Cause::FlowRegression {
            agents,
            total,
            detail,
        }),
        (api::Outcome::Fail, Check::Leaks) => Verdict::Fail(Cause::CheckFailed {
            name: check.to_string(),
            detail,
        }),
        (api::Outcome::Fail, _) => Verdict::Fail(Cause::ResourceRegression {
            agents,
            total,
            detail,
        }),
        (_, Check::Flow) if peers > 0 => {
            let total = evidence.control.into();
            Verdict::Inconclusive(Waiting::SharedRegression {
                agents,
                peers,
                total,
            })
        }
        _ if holds_for_loss(evidence) => Verdict::Inconclusive(Waiting::Undelivered { agents }),
        _ => {
            let agents = evidence.waiting.into();
            Verdict::Inconclusive(Waiting::Metrics { agents })
        }
    }
}

/// Rewords the checks that still waited for metrics when their rollout ended. Their outcome stays inconclusive.
pub(crate) fn stop_waiting(wave: &mut api::WaveEvidence) {
    let checks = [&mut wave.flow, &mut wave.resources, &mut wave.leaks];
    for check in checks.into_iter().flatten() {
        // Recorded evidence has its reason only as text.
        if let Some(agents) = check.summary.strip_prefix("Waiting for metrics from ") {
            check.summary =
                format!("The rollout ended before enough metrics arrived from {agents}");
        }
    }
}

/// Whether the check is undecided because members lose data.
pub(super) fn holds_for_loss(evidence: &api::CheckEvidence) -> bool {
    let first = evidence.examples.first().map(api::AgentEvidence::symptom);
    evidence.outcome() == api::Outcome::Inconclusive
        && matches!(first, Some(api::Symptom::Failing | api::Symptom::Stalled))
}

fn example(example: Example) -> api::AgentEvidence {
    let symptom = match example.symptom {
        Symptom::Failing => api::Symptom::Failing,
        Symptom::Stalled => api::Symptom::Stalled,
        Symptom::QueueGrowing => api::Symptom::QueueGrowing,
        Symptom::Dropping => api::Symptom::Dropping,
        Symptom::NoInput => api::Symptom::NoInput,
        Symptom::Cpu => api::Symptom::Cpu,
        Symptom::Memory => api::Symptom::Memory,
        Symptom::Leaking => api::Symptom::Leaking,
    };
    api::AgentEvidence {
        uid: Uid::from_wire(&example.uid)
            .map(|uid| uid.to_string())
            .unwrap_or_default(),
        symptom: symptom.into(),
        before: example.before.map(mean_to_api),
        after: Some(mean_to_api(example.after)),
    }
}

pub(super) fn cost(cost: Cost) -> Option<api::RevisionCost> {
    (cost.agents > 0).then(|| api::RevisionCost {
        agents: cost.agents,
        before: cost.before.map(mean_to_api),
        after: cost.after.map(mean_to_api),
    })
}

/// The cost over a role's waves.
pub fn total_cost(waves: &[api::WaveRollout]) -> Option<api::RevisionCost> {
    let costs = waves
        .iter()
        .filter_map(|wave| wave.evidence.as_ref()?.cost.as_ref());
    cost(Cost::total(costs.map(|cost| Cost {
        agents: cost.agents,
        before: cost.before.map(mean),
        after: cost.after.map(mean),
    })))
}

/// The largest of a wave's volumes.
pub(super) fn changes(wave: &Wave) -> Vec<api::VolumeChange> {
    largest(
        wave.changes()
            .into_iter()
            .map(|((signal, destination), it)| {
                change(signal.map_or("", Signal::name), destination, it)
            }),
    )
}

/// Adds up the volumes of several waves, and keeps those that have changed.
pub(crate) fn total_changes(
    parts: impl Iterator<Item = api::VolumeChange>,
) -> Vec<api::VolumeChange> {
    let mut sums: BTreeMap<_, Change> = BTreeMap::new();
    for it in parts {
        let part = Change {
            records: [it.records_before, it.records_after],
            bytes: it.bytes_before.zip(it.bytes_after).map(Into::into),
        };
        sums.entry((it.signal, it.destination))
            .and_modify(|sum| sum.add(part))
            .or_insert(part);
    }
    largest(
        sums.iter()
            .map(|((signal, destination), it)| change(signal, destination, *it))
            .filter(|it| !it.summary.is_empty()),
    )
}

fn largest(changes: impl Iterator<Item = api::VolumeChange>) -> Vec<api::VolumeChange> {
    let mut all = Vec::from_iter(changes);
    all.sort_by(|a, b| b.records_before.total_cmp(&a.records_before));
    all.truncate(CHANGES_MAX);
    all
}

fn change(signal: &str, destination: &str, change: Change) -> api::VolumeChange {
    let subject = if signal.is_empty() {
        "all signals"
    } else {
        signal
    };
    api::VolumeChange {
        signal: signal.to_owned(),
        destination: destination.to_owned(),
        records_before: change.records[0],
        records_after: change.records[1],
        bytes_before: change.bytes.map(|it| it[0]),
        bytes_after: change.bytes.map(|it| it[1]),
        summary: change
            .describe()
            .map(|it| format!("{subject} to {destination}: {it}"))
            .unwrap_or_default(),
    }
}

fn mean(usage: api::MeanUsage) -> Mean {
    let api::MeanUsage {
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
    } = usage;
    Mean {
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
    }
}

fn mean_to_api(mean: Mean) -> api::MeanUsage {
    let Mean {
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
    } = mean;
    api::MeanUsage {
        cpu_cores,
        rss_bytes,
        accepted,
        sent,
        failed,
        queue_fill,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ended_rollout_waits_for_no_metrics() {
        let wave = |summary: &str| api::WaveEvidence {
            flow: Some(api::CheckEvidence {
                outcome: api::Outcome::Inconclusive.into(),
                summary: summary.to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let mut ended = wave(&Waiting::Metrics { agents: 2 }.to_string());
        stop_waiting(&mut ended);
        let expected = "The rollout ended before enough metrics arrived from 2 agents";
        assert_eq!(ended, wave(expected));
    }
}
