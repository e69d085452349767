//! Gate evidence as the API shows it.

use fleet::evidence::{Cost, Example, Mean, Report, Symptom};
use fleet::reasons::{Cause, Waiting};
use fleet::rollout::{Check, CheckResult, Verdict};
use primitives::wording::plural;
use proto::api;
use proto::uid::Uid;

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
        asks,
        tenants,
        ..
    } = report;

    let outcome = match answer {
        CheckResult::Fail(_) if !accepted => api::Outcome::Fail,
        CheckResult::Inconclusive(_) if !accepted => api::Outcome::Inconclusive,
        _ => api::Outcome::Pass,
    };
    api::CheckEvidence {
        asks: asks && outcome == api::Outcome::Inconclusive,
        tenants: tenants
            .into_iter()
            .map(|(team, detail)| api::TenantFailure { team, detail })
            .collect(),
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
        no_baseline: tally.no_baseline + tally.was_losing + tally.unverifiable,
        no_samples: tally.no_samples,
        control,
        control_affected,
        examples: examples.into_iter().map(example).collect(),
        accepted,
    }
}

/// The verdict that a check's evidence amounts to. Recorded evidence exists only in this form.
pub(super) fn verdict(check: &Check, evidence: &api::CheckEvidence) -> Verdict {
    let agents = evidence.failed.into();
    let total = evidence.sampled.into();
    let peers = evidence.control_affected.into();
    let detail = evidence.summary.clone();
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
        _ if evidence.asks => Verdict::Inconclusive(Waiting::Difference { detail }),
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
        let agents = u64::from(check.waiting);
        // Other reasons to wait have these counts too, and evidence records its reason only as text.
        if check.summary == (Waiting::Metrics { agents }).to_string() {
            let agents = plural(agents, "agent");
            check.summary =
                format!("The rollout ended before enough metrics arrived from {agents}");
        }
    }
}

/// Whether the check is undecided because members lose data.
pub(super) fn holds_for_loss(evidence: &api::CheckEvidence) -> bool {
    let first = evidence.examples.first().map(api::AgentEvidence::symptom);
    evidence.outcome() == api::Outcome::Inconclusive
        && !evidence.asks
        && matches!(
            first,
            Some(api::Symptom::Failing | api::Symptom::Stalled | api::Symptom::QueueGrowing)
        )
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
        Symptom::Repeating => api::Symptom::Repeating,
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
                waiting: 2,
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
