//! What the flow check means for a return to an earlier revision.
//!
//! That revision can have gone bad since, as when its key was revoked. But a return often ends an incident, so it waits only
//! briefly, goes on through an outage, and leaves the decision to the operator.

use crate::evidence::senders::last_applied_ms;
use crate::evidence::{Agent, NEW_LOSS, Report, Wave, first_sample_ms};
use crate::rollout::CheckResult;
use crate::usage::episodes::{Fault, PERSISTS_SECONDS};

pub(super) fn ask_for_new_loss(wave: &Wave, mut report: Report) -> Report {
    let is_accepted = wave.accepted.contains(NEW_LOSS);
    report.answer = match report.answer {
        CheckResult::Fail(detail) if !is_accepted => {
            report.asks = true;
            CheckResult::Inconclusive(detail)
        }
        undecided @ CheckResult::Inconclusive(_) if !is_accepted && may_wait(wave) => undecided,
        _ => CheckResult::Pass,
    };
    report
}

/// For the first exports of its members, and for long enough to tell whether a fault persists.
fn may_wait(wave: &Wave) -> bool {
    let wait_ms =
        first_sample_ms(wave.interval_ms.unwrap_or(0)) + (PERSISTS_SECONDS * 1000.0) as u64;
    let is_early = last_applied_ms(wave).is_some_and(|it| wave.now_ms < it + wait_ms);

    // A loss that has grown takes longer to judge. One that the control group shares is an outage.
    let drops = |it: &Agent| it.episodes.open().any(|it| it.fault == Fault::Drops);
    let is_dropping = wave.members.iter().any(drops) && !wave.control.iter().any(drops);

    // After the last wave, no agent is left to protect.
    let is_last = wave.control_updated && !wave.control.is_empty();
    (is_early || is_dropping) && !is_last
}
