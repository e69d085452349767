//! What was lost during a rollout, and how it changed the flow of records.

use proto::api::{DifferenceResult, FlowComparison, FlowDifference, QueueLoss, Rollout};

use crate::render::text::{clean, plural};
use crate::render::{Style, Tone};

/// Without `-o wide`. The server puts the most serious first.
const DIFFERENCES_SHOWN: usize = 5;

pub fn lines(rollout: &Rollout, style: &Style) -> Vec<String> {
    let mut lines = totals(rollout, style);
    lines.extend(new_differences(None, rollout, style));
    lines
}

/// The loss, and the volumes of a rollout that has no comparison.
pub fn totals(rollout: &Rollout, style: &Style) -> Vec<String> {
    let lost = rollout.queue_loss.as_ref().and_then(|it| loss(it, style));
    let volumes = rollout.volume_changes.iter();
    let volumes = volumes.filter(|_| rollout.comparison.is_none());
    (lost.into_iter())
        .chain(volumes.map(|it| clean(&it.summary)))
        .collect()
}

/// The part of the comparison that `before` did not show. A difference whose figures have changed is not new.
pub fn new_differences(before: Option<&Rollout>, now: &Rollout, style: &Style) -> Vec<String> {
    let Some(comparison) = &now.comparison else {
        return vec![];
    };
    let known = before.and_then(|it| it.comparison.as_ref());
    if comparison.differences.is_empty() {
        let is_new = known.is_none_or(|it| it.summary.is_empty()) && !comparison.summary.is_empty();
        return Vec::from_iter(is_new.then(|| clean(&comparison.summary)));
    }

    let (shown, hidden) = split(comparison, style);
    let (were_shown, were_hidden) = known.map(|it| split(it, style)).unwrap_or_default();
    let new = shown.iter();
    let new = new.filter(|it| !were_shown.iter().any(|old| is_same(old, it)));
    let mut lines = Vec::from_iter(new.map(|it| difference(it, now.roles.len() > 1, style)));

    if !hidden.is_empty() && were_hidden.is_empty() {
        let (more, id) = (
            plural(hidden.len() as u64, "more difference"),
            clean(&now.id),
        );
        lines.push(format!("and {more}: muster rollout get {id} -o wide"));
    }
    lines
}

/// The differences that are shown, and the rest.
fn split<'a>(
    comparison: &'a FlowComparison,
    style: &Style,
) -> (&'a [FlowDifference], &'a [FlowDifference]) {
    let all = &comparison.differences;
    all.split_at(all.len().min(style.limit(DIFFERENCES_SHOWN)))
}

fn is_same(a: &FlowDifference, b: &FlowDifference) -> bool {
    (a.kind, a.result, &a.role, &a.name, &a.signal)
        == (b.kind, b.result, &b.role, &b.name, &b.signal)
}

fn difference(difference: &FlowDifference, names_role: bool, style: &Style) -> String {
    let agents = plural(difference.agents.into(), "agent");
    let role = match names_role && !difference.role.is_empty() {
        true => format!(" of role {}", difference.role),
        false => String::new(),
    };
    let text = |note: &str| clean(&format!("{} ({agents}{role}{note})", difference.summary));

    match difference.result() {
        DifferenceResult::Fails => style.paint(Tone::Bad, &text(", fails the check")),
        DifferenceResult::Asks => style.paint(Tone::InProgress, &text(", not explained")),
        DifferenceResult::Accepted => text(", accepted"),
        DifferenceResult::Stated | DifferenceResult::Unspecified => text(""),
    }
}

fn loss(loss: &QueueLoss, style: &Style) -> Option<String> {
    let text = clean(&loss.summary);
    if text.is_empty() {
        None
    } else if loss.records > 0 || loss.estimated_records > 0 {
        Some(style.paint(Tone::Bad, &format!("data lost: {text}")))
    } else if loss.unknown_agents > 0 {
        Some(format!("data loss unknown: {text}"))
    } else {
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use proto::api::VolumeChange;

    use super::*;

    #[test]
    fn a_measured_zero_is_plain_text_before_the_volumes() {
        let texts = [
            "0 of 48,200 records dropped",
            "logs to vendor.example: 26% fewer bytes",
        ];
        let rollout = Rollout {
            queue_loss: Some(QueueLoss {
                summary: texts[0].into(),
                ..QueueLoss::default()
            }),
            volume_changes: vec![VolumeChange {
                summary: texts[1].into(),
                ..VolumeChange::default()
            }],
            ..Rollout::default()
        };
        let style = Style {
            colour: true,
            ..Style::default()
        };
        assert_eq!(lines(&rollout, &style), texts);
    }

    fn compared(differences: &[(&str, DifferenceResult)], rate: u32) -> Rollout {
        let difference = |(name, result): &(&str, DifferenceResult)| FlowDifference {
            name: (*name).into(),
            result: (*result).into(),
            agents: 1,
            summary: format!("source {name}: 24 → {rate} logs/s"),
            ..FlowDifference::default()
        };
        let summary = if differences.is_empty() { "same" } else { "" };
        Rollout {
            id: "r1".into(),
            comparison: Some(FlowComparison {
                agents: 1,
                differences: differences.iter().map(difference).collect(),
                summary: summary.into(),
            }),
            volume_changes: vec![VolumeChange::default()],
            ..Rollout::default()
        }
    }

    #[test]
    fn a_comparison_replaces_the_volumes_and_is_cut_to_a_few_lines() {
        let mut style = Style::default();
        assert_eq!(lines(&compared(&[], 0), &style), ["same"]);

        let many = ["a", "b", "c", "d", "e", "f", "g"].map(|it| (it, DifferenceResult::Stated));
        let shown = lines(&compared(&many, 3), &style);
        assert_eq!(
            shown[4..],
            [
                "source e: 24 → 3 logs/s (1 agent)",
                "and 2 more differences: muster rollout get r1 -o wide"
            ]
        );

        style.wide = true;
        assert_eq!(lines(&compared(&many, 3), &style).len(), many.len());
    }

    #[test]
    fn a_log_repeats_a_difference_only_when_its_result_changes() {
        use DifferenceResult::{Accepted, Asks};
        let new = |before, now| new_differences(Some(before), now, &Style::default());
        let (same, asks) = (compared(&[], 0), compared(&[("a", Asks)], 3));
        let (later, accepted) = (compared(&[("a", Asks)], 2), compared(&[("a", Accepted)], 2));

        assert_eq!(new(&same, &same), [""; 0]);
        assert_eq!(
            new(&same, &asks),
            ["source a: 24 → 3 logs/s (1 agent, not explained)"]
        );
        assert_eq!(new(&asks, &later), [""; 0]);
        assert_eq!(
            new(&later, &accepted),
            ["source a: 24 → 2 logs/s (1 agent, accepted)"]
        );
        assert_eq!(new(&accepted, &same), ["same"]);
    }

    #[test]
    fn an_estimate_is_a_loss() {
        let stranded = QueueLoss {
            estimated_records: 4_475,
            unknown_agents: 1,
            summary: "about 4,475 records".into(),
            ..QueueLoss::default()
        };
        assert_eq!(
            loss(&stranded, &Style::default()).unwrap(),
            "data lost: about 4,475 records"
        );
    }
}
