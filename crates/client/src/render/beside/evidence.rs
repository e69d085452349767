//! What a rollout's own-metrics checks rest on, and what its revision costs.

use proto::api::{
    CheckEvidence, CheckKind, MeanUsage, Outcome, RevisionCost, Rollout, WaveRollout,
};

use crate::render::logged::of_check;
use crate::render::text::{clean, plural};
use crate::render::{Style, Tone};

/// The checks that have evidence.
pub fn of_wave(wave: &WaveRollout) -> impl Iterator<Item = (CheckKind, &CheckEvidence)> {
    let checks = wave.evidence.iter();
    let checks = checks.flat_map(|it| {
        [
            (CheckKind::Flow, &it.flow),
            (CheckKind::Resources, &it.resources),
            (CheckKind::Leaks, &it.leaks),
        ]
    });
    checks.filter_map(|(kind, evidence)| Some((kind, evidence.as_ref()?)))
}

/// A check's result with its evidence, and the members that failed it.
pub fn check(
    wave: &WaveRollout,
    (kind, evidence): (CheckKind, &CheckEvidence),
    style: &Style,
) -> String {
    let mut specs = wave
        .spec
        .iter()
        .flat_map(|it| &it.gate)
        .flat_map(|gate| &gate.checks);
    let observed = specs.any(|spec| spec.kind() == kind && spec.observe);
    let (tone, outcome) = match evidence.outcome() {
        _ if evidence.accepted => (Tone::InProgress, "overridden by an operator"),
        _ if evidence.asks => (Tone::InProgress, "needs a decision"),
        Outcome::Pass if evidence.passed == 0 => (Tone::InProgress, "skipped"),
        Outcome::Pass => (Tone::Good, "passed"),
        Outcome::Fail => (
            if observed {
                Tone::InProgress
            } else {
                Tone::Bad
            },
            "failed",
        ),
        _ => (Tone::InProgress, "undecided"),
    };
    let name = match kind {
        CheckKind::Flow => "Data-flow",
        CheckKind::Leaks => "Leak",
        _ => "Resource",
    };
    let note = if observed { " (not enforced)" } else { "" };
    let text = format!("{name} check {outcome}{note}. {}", clean(&evidence.summary));
    let examples: Vec<String> = evidence.examples.iter().map(|it| it.uid.clone()).collect();
    match examples.is_empty() {
        true => style.paint(tone, &text),
        false => format!(
            "{}. Affected{}{}",
            style.paint(tone, &text),
            style.names.examples(&examples),
            logged(evidence, style)
        ),
    }
}

/// The lines that follow the check's own.
fn logged(evidence: &CheckEvidence, style: &Style) -> String {
    let text = of_check(evidence, style);
    text.lines().map(|line| format!("\n    {line}")).collect()
}

/// What collectors logged in the first `flow` check that failed and was not overridden.
pub fn errors_of_failure(rollout: &Rollout, style: &Style) -> Vec<String> {
    let waves = rollout.roles.iter().flat_map(|role| &role.waves);
    let mut checks = waves.filter_map(|wave| wave.evidence.as_ref()?.flow.as_ref());
    let failed = checks.find(|it| it.outcome() == Outcome::Fail && !it.accepted);
    let text = failed.map(|it| of_check(it, style)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// For example `cost per agent (12 agents sampled): CPU 0.100 → 0.120 cores (+20%), …`.
pub fn cost(cost: &RevisionCost) -> String {
    let figure = |value: fn(&MeanUsage) -> f64, decimals: usize, unit: &str| {
        let [before, after] = [&cost.before, &cost.after].map(|side| side.as_ref().map(value));
        let text =
            |side: Option<f64>| side.map_or("?".to_owned(), |value| format!("{value:.decimals$}"));
        let change = before.filter(|before| *before > 0.0).zip(after);
        let change = change.map(|(before, after)| {
            format!(" ({:+}%)", ((after / before - 1.0) * 100.0).round() as i64)
        });
        format!(
            "{} → {} {unit}{}",
            text(before),
            text(after),
            change.unwrap_or_default()
        )
    };
    format!(
        "cost per agent ({} sampled): CPU {}, memory {}, input {}",
        plural(cost.agents.into(), "agent"),
        figure(|usage| usage.cpu_cores, 3, "cores"),
        figure(|usage| usage.rss_bytes / f64::from(1 << 20), 0, "MiB"),
        figure(|usage| usage.accepted, 0, "items/s")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cost_shows_both_sides_or_marks_the_missing_one() {
        let usage = |cpu_cores, mib: u32| MeanUsage {
            cpu_cores,
            rss_bytes: f64::from(mib << 20),
            accepted: 50.0,
            ..MeanUsage::default()
        };
        let both = RevisionCost {
            agents: 2,
            before: Some(usage(0.1, 80)),
            after: Some(usage(0.12, 60)),
        };
        assert_eq!(
            cost(&both),
            "cost per agent (2 agents sampled): CPU 0.100 → 0.120 cores (+20%), memory 80 → 60 MiB (-25%), input 50 → 50 items/s (+0%)"
        );
        assert!(
            cost(&RevisionCost {
                before: None,
                ..both
            })
            .contains("CPU ? → 0.120 cores, memory ? → 60 MiB,")
        );
    }

    #[test]
    fn a_failed_check_says_that_errors_are_not_collected() {
        let evidence = CheckEvidence {
            outcome: Outcome::Fail.into(),
            examples: vec![Default::default()],
            errors_not_collected: true,
            ..CheckEvidence::default()
        };
        let shown = check(
            &WaveRollout::default(),
            (CheckKind::Flow, &evidence),
            &Style::default(),
        );
        assert_eq!(
            shown.lines().last().unwrap(),
            "    collectors' errors are not collected"
        );
    }
}
