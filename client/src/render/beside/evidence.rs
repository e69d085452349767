//! What a rollout's own-metrics checks rest on, and what its revision costs.

use proto::api::{CheckEvidence, MeanUsage, Outcome, RevisionCost, WaveRollout};

use crate::render::text::{clean, plural};
use crate::render::{Look, Tone};

/// The checks that have evidence, by name.
pub fn of_wave(wave: &WaveRollout) -> impl Iterator<Item = (&'static str, &CheckEvidence)> {
    let checks = wave.evidence.iter().flat_map(|evidence| {
        [
            ("flow", &evidence.flow),
            ("resource regression", &evidence.resources),
        ]
    });
    checks.filter_map(|(name, evidence)| Some((name, evidence.as_ref()?)))
}

/// A check's result with its evidence, and the members that failed it.
pub fn check(wave: &WaveRollout, (name, evidence): (&str, &CheckEvidence), look: &Look) -> String {
    let observed = wave
        .checks
        .iter()
        .any(|check| check.check == name && check.observe);
    let (tone, outcome) = match evidence.outcome() {
        Outcome::Pass if evidence.passed == 0 => (Tone::Moving, "pass"),
        Outcome::Pass => (Tone::Good, "pass"),
        Outcome::Fail => (if observed { Tone::Moving } else { Tone::Bad }, "fail"),
        _ => (Tone::Moving, "inconclusive"),
    };
    let examples: Vec<String> = evidence
        .examples
        .iter()
        .map(|example| example.uid.clone())
        .collect();
    format!(
        "check {name}{}: {}{}",
        if observed { " (only observed)" } else { "" },
        look.paint(tone, &format!("{outcome}: {}", clean(&evidence.summary))),
        look.names.such_as(&examples)
    )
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
}
