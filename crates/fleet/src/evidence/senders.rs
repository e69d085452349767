//! What a wave does to the agents that send to its members.

use super::{Example, Mean, Progress, Report, Symptom, Wave};
use crate::reasons::{Waiting, describe_senders};
use crate::rollout::CheckResult;
use crate::usage::episodes::{Episode, Fault, PERSISTS_SECONDS, RECENT_MS};

/// In a large fleet some senders always fail for reasons of their own. New failures count once there is one for this many older ones.
const OLD_PER_NEW: u64 = 4;
/// The collector's default `retry_on_failure.max_interval`.
const BACKOFF_MS_MAX: u64 = 30_000;

/// The senders that have trouble with a role, counted by what their exporters for it do now.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Senders {
    /// They have been losing data only since the role's first wave opened.
    pub losing: u64,
    /// They have begun to fail since then, but for too short a time to tell.
    pub failing: u64,
    /// They were losing data before.
    pub were_losing: u64,
    /// One of `losing`, with its role.
    #[serde(rename = "episode")]
    pub example: Option<([u8; 16], String, Episode)>,
}

impl Senders {
    /// Adds one sender by the open episodes of its exporters for the role.
    pub fn add(&mut self, uid: [u8; 16], role: &str, episodes: &[Episode], opened_ms: u64) {
        // An exporter that has never worked has a fault of its own.
        let new = episodes
            .iter()
            .filter(|it| it.has_worked && it.seen_ms > opened_ms);
        match new.max_by(|a, b| a.lasted_seconds.total_cmp(&b.lasted_seconds)) {
            Some(episode) if episode.persists() => {
                self.losing += 1;
                self.example
                    .get_or_insert_with(|| (uid, role.to_owned(), episode.clone()));
            }
            Some(_) => self.failing += 1,
            None => self.were_losing += u64::from(episodes.iter().any(Episode::persists)),
        }
    }

    pub fn merge(&mut self, other: Senders) {
        self.losing += other.losing;
        self.failing += other.failing;
        self.were_losing += other.were_losing;
        self.example = self.example.take().or(other.example);
    }
}

/// Amends the report on a wave's members with their senders.
pub(super) fn judge(wave: &Wave, mut report: Report) -> Report {
    let Senders {
        losing,
        failing,
        were_losing,
        example,
    } = &wave.senders;

    let Some(applied_ms) = last_applied_ms(wave)
        .filter(|_| !is_outage(wave) && (losing + failing) * OLD_PER_NEW >= *were_losing)
    else {
        return report;
    };
    let is_recent = |at_ms| at_ms < applied_ms + RECENT_MS;
    let has_failed = matches!(report.answer, CheckResult::Fail(_));
    let own = report.examples.first();
    let failing = failing + losing;
    match example
        .as_ref()
        .filter(|it| !is_catching_up(&it.2, applied_ms))
    {
        Some(_) if has_failed && own.is_some_and(|it| it.symptom.is_loss()) => report,
        Some((uid, role, episode)) => {
            let example = Example {
                uid: *uid,
                symptom: Symptom::of(episode),
                before: None,
                after: Mean::default(),
            };
            report.examples = vec![example];
            report.tally.fail_updated();
            // Trouble that begins long after the update holds the rollout, but is no reason to roll back.
            let answer = if has_failed || is_recent(episode.from_ms) {
                CheckResult::Fail
            } else {
                CheckResult::Inconclusive
            };
            report.with(answer, describe_senders(episode, role, *losing))
        }
        None if failing > 0
            && report.answer == CheckResult::Pass
            && (*losing > 0 || is_recent(wave.now_ms)) =>
        {
            let tally = &mut report.tally;
            tally.collecting += std::mem::take(&mut tally.passed) + std::mem::take(&mut tally.idle);
            report.with(
                CheckResult::Inconclusive,
                Waiting::Metrics { agents: failing }.to_string(),
            )
        }
        None => report,
    }
}

/// Senders back up behind a gateway whose own backend is down. The gateway's figures decide that case.
fn is_outage(wave: &Wave) -> bool {
    wave.members.iter().chain(&wave.control).any(|it| {
        it.episodes
            .open()
            .any(|it| matches!(it.fault, Fault::Stalls | Fault::Overflows))
    })
}

/// A sender queues while its gateway restarts, and then backs off for about as long again.
fn is_catching_up(episode: &Episode, applied_ms: u64) -> bool {
    let backoff_ms = applied_ms
        .saturating_sub(episode.from_ms)
        .min(BACKOFF_MS_MAX);
    episode.fault == Fault::Stalls
        && episode.to_ms
            < applied_ms
                + backoff_ms
                + (episode.seen_ms - episode.from_ms).max((PERSISTS_SECONDS * 1000.0) as u64)
}

pub(super) fn last_applied_ms(wave: &Wave) -> Option<u64> {
    let applied = wave.members.iter().filter_map(|it| match it.progress {
        Progress::Running { applied_ms, .. } => Some(applied_ms),
        Progress::Pending | Progress::Gone => None,
    });
    applied.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_during_a_slow_restart_counts_only_if_it_outlasts_the_backoff() {
        let episode = |fault, seconds: u32| Episode {
            key: None,
            fault,
            failed: 0.0,
            passed: 0.0,
            has_worked: true,
            is_open: true,
            lasted_seconds: f64::from(seconds - 2),
            quiet_seconds: 0.0,
            from_ms: 0,
            seen_ms: 2_000,
            to_ms: 1_000 * u64::from(seconds),
        };
        assert!(is_catching_up(&episode(Fault::Stalls, 28), 10_000));
        assert!(!is_catching_up(&episode(Fault::Stalls, 30), 10_000));
        assert!(!is_catching_up(&episode(Fault::Drops, 12), 10_000));
    }
}
