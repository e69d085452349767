//! Weighs the members' episodes of loss against the control group.

use super::{Member, is_blamed, quorum};
use crate::evidence::losing::shares;
use crate::evidence::{Report, Status, Wave, count, first_sample_ms};
use crate::reasons::{describe_control_group, describe_loss};
use crate::rollout::CheckResult;
use crate::usage::Usage;
use crate::usage::episodes::{Episode, Fault};

/// The report of a wave that losses fail or hold. `None` if they do neither.
pub(super) fn judge(wave: &Wave, members: &[Member<'_>], report: &Report) -> Option<Report> {
    let losing = members
        .iter()
        .filter_map(|it| Some((it.episode.as_ref()?, it.status)));
    let failing = losing
        .clone()
        .filter(|it| matches!(it.1, Status::Failed(_)));
    let (episode, _) = failing.clone().chain(losing.clone()).next()?;

    let peers = Vec::from_iter(wave.control.iter().filter_map(|it| shares(it, episode)));
    let control = count(peers.iter());
    let control_affected = count(peers.iter().filter(|it| **it));

    // A config that has passed is blamed only in comparison with other agents.
    let (failed, judged) = (count(failing), report.tally.judged());
    let has_quorum = failed >= quorum(judged);
    let cannot_tell = awaits_control(wave, episode) || wave.has_passed && control == 0;
    let answer =
        if has_quorum && !cannot_tell && is_blamed(failed, judged, [control_affected, control]) {
            CheckResult::Fail
        } else if has_quorum && cannot_tell || losing.clone().any(|it| it.0.is_open) {
            CheckResult::Inconclusive
        } else {
            return None;
        };

    let report = Report {
        control,
        control_affected,
        ..report.clone()
    };
    let mut problem = describe_loss(episode, count(losing), judged);
    let refused = episode.signal().filter(|_| episode.fault == Fault::Refuses);
    if let Some(id) = refused.and_then(|signal| {
        members
            .iter()
            .find_map(|it| it.agent.failing_processor(signal))
    }) {
        problem += &format!(", because processor {id} returns errors");
    }
    let comparison = describe_control_group(&report, wave.control_updated);
    Some(report.with(answer, format!("{problem}. {comparison}")))
}

/// A backend's bad moment shows in the control group only with its next export.
fn awaits_control(wave: &Wave, episode: &Episode) -> bool {
    let overdue_ms = first_sample_ms(wave.interval_ms.unwrap_or(0));
    let is_due = |it: &&Usage| it.to_ms < episode.seen_ms && wave.now_ms < it.to_ms + overdue_ms;

    let latest = wave.control.iter().filter_map(|it| it.current().last());
    count(latest.clone().filter(is_due)) * 2 > count(latest)
}
