//! The commands that resolve a reason. The server's sentences name none.

use itertools::Itertools;
use proto::api::{FamilyStatus, MemberStatus, Reason, ReasonKind as Kind, Rollout, RolloutState};

use crate::render::governance::with_plan;
use crate::render::text::{clean, shell_quote};

/// What an operator can run next, one `to resume: muster …` a line.
pub fn commands(rollout: &Rollout) -> Vec<String> {
    let kind = |kind: Kind| Reason {
        kind: kind.into(),
        ..Reason::default()
    };
    // The state is known before the controller has found out what the rollout waits for.
    let by_state = match rollout.rollout_state() {
        RolloutState::AwaitingApproval => vec![kind(Kind::Approvals)],
        RolloutState::Paused if asks(rollout) => vec![kind(Kind::Difference)],
        RolloutState::Paused | RolloutState::Halted => {
            [&rollout.causes[..], &[kind(Kind::Decision)]].concat()
        }
        RolloutState::Completed => rollout.causes.clone(),
        _ => vec![],
    };
    let waits = waits(rollout);
    let reasons = by_state.iter().chain(&waits);
    let mut lines = reasons
        .flat_map(|reason| for_reason(rollout, reason))
        .map(|(purpose, command)| clean(&format!("to {purpose}: muster {command}")))
        .unique()
        .collect_vec();
    lines.extend(for_overlay(rollout).map(|line| clean(&line)));
    lines
}

/// Whether it, or one of an overlay's families, has paused for a difference that the change does not explain.
pub fn asks(rollout: &Rollout) -> bool {
    let has = |reasons: &[Reason], kind| reasons.iter().any(|it| it.kind() == kind);
    match rollout.overlay {
        Some(_) => has(&waits(rollout), Kind::Difference),
        None => {
            rollout.rollout_state() == RolloutState::Paused
                && has(&rollout.causes, Kind::Unexplained)
        }
    }
}

/// How to get past a family that waits for something else, and what follows the rollout of an overlay.
fn for_overlay(rollout: &Rollout) -> Option<String> {
    let (id, overlay) = (&rollout.id, rollout.overlay.as_ref()?);
    let mut families = overlay.families.iter();
    let busy = families.find(|it| it.status() == FamilyStatus::Busy);
    match (rollout.rollout_state(), busy) {
        (RolloutState::Running, Some(busy)) => Some(format!(
            "to go on without {0}: muster rollout skip {id} {0} --reason TEXT",
            busy.family
        )),
        (RolloutState::Completed, _) if !overlay.removal => Some(format!(
            "to export the certificate: muster rollout certificate {id} --json certificate.json --html certificate.html"
        )),
        _ => None,
    }
}

/// `regions` are separated by commas.
fn without_regions(rollout: &Rollout, regions: &str) -> String {
    let is_rollback = rollout.rollout_state() == RolloutState::RollingBack;
    let verb = if is_rollback { "rollback" } else { "resume" };
    let (id, regions) = (&rollout.id, regions.split(',').map(shell_quote).join(","));
    format!("rollout {verb} {id} --without-region {regions} --reason TEXT")
}

fn for_reason(rollout: &Rollout, reason: &Reason) -> Vec<(&'static str, String)> {
    let Rollout { id, family, to, .. } = rollout;
    let (name, plan) = (shell_quote(&reason.name), with_plan(&rollout.plan));
    let lead = controlled_by(rollout);
    let roll_back = ("undo", undo(rollout));
    let accept = (
        "accept that",
        format!("rollout halt {lead} && muster rollout resume {lead}"),
    );
    let retry = ("retry an agent", "agents retry AGENT".to_owned());
    let forget = ("forget an agent", "agents forget AGENT".to_owned());
    let restart = start_over(rollout);
    let fix = match reason.status() {
        MemberStatus::NotReached => forget.clone(),
        MemberStatus::Refused => retry.clone(),
        MemberStatus::Drifted => accept.clone(),
        MemberStatus::Pinned => ("list the pins", "pin list".to_owned()),
        _ => ("list the agents", format!("agents list --rollout {id}")),
    };
    match reason.kind() {
        Kind::Approvals => vec![("approve", format!("approve {family} --revision {to}{plan}"))],
        Kind::ManualApproval => vec![
            ("approve", format!("rollout promote {id} --check {name}")),
            ("refuse", format!("rollout fail {id} --check {name}")),
        ],
        Kind::LeftOutByKey => vec![("accept a key", "agents owner AGENT --accept".to_owned())],
        Kind::Promotion => vec![("promote", format!("rollout promote {id}")), roll_back],
        Kind::Difference => vec![("go on", format!("rollout promote {lead}")), roll_back],
        Kind::Decision => vec![("resume", format!("rollout resume {lead}")), roll_back],
        Kind::FamilyStopped => vec![
            ("see why", format!("rollout get {}", reason.family)),
            skip(lead, &reason.family),
        ],
        Kind::NotStarted => vec![("cancel", format!("rollout halt {id}"))],
        Kind::RegionUnavailable => {
            vec![("proceed", without_regions(rollout, &reason.name))]
        }
        Kind::Quota | Kind::Stalled => vec![("see the budget", "budget get".to_owned())],
        Kind::Backlog => vec![("see the queues", "agents top --by queue".to_owned())],
        Kind::Undelivered => vec![("see why", "agents errors".to_owned()), accept, roll_back],
        Kind::StatusUnavailable => vec![("see why", "cluster status".to_owned())],
        Kind::InstallFailed => vec![retry],
        Kind::FailuresRemain => vec![retry, accept, roll_back],
        Kind::TooFewConverged => vec![retry, roll_back],
        Kind::LeftUntested | Kind::NoAgents => vec![accept, roll_back],
        Kind::LacksOverlay => vec![roll_back],
        Kind::Masking => vec![(
            "follow it",
            format!(
                "rollout get {}",
                otelconfig::add::overlay::qualified(&reason.name)
            ),
        )],
        Kind::Outage => vec![("go on without them", accept.1)],
        Kind::TooManyUnreachable => vec![forget],
        Kind::Refill => vec![("pick other agents if none will come", restart.1)],
        Kind::RegionSkipped => vec![restart],
        Kind::Untestable => vec![fix, restart],
        Kind::RoleBehind => vec![fix],
        _ => vec![],
    }
}

/// The command that takes an open rollout back. `rollout undo` refuses a rollout that is itself an undo, and a family's
/// part of an overlay's rollout does not show whether it is one.
pub fn undo(rollout: &Rollout) -> String {
    let removes = rollout.overlay.as_ref().is_some_and(|it| it.removal);
    let may_be_undo = rollout.back || removes || !rollout.parent.is_empty();
    let verb = if may_be_undo { "rollback" } else { "undo" };
    format!("rollout {verb} {}", controlled_by(rollout))
}

/// The ID to resume and roll back. For a rollout that an overlay started, it is that of the overlay's rollout.
pub fn controlled_by(rollout: &Rollout) -> &str {
    match rollout.parent.as_str() {
        "" => &rollout.id,
        parent => parent,
    }
}

/// An overlay's rollouts cannot be superseded, so the family is skipped instead.
fn start_over(rollout: &Rollout) -> (&'static str, String) {
    let Rollout { family, to, .. } = rollout;
    if !rollout.parent.is_empty() {
        return skip(&rollout.parent, family);
    }
    let plan = with_plan(&rollout.plan);
    let restart = format!("rollout start {family} --revision {to}{plan} --supersede restart");
    ("pick other agents", restart)
}

fn skip(id: &str, family: &str) -> (&'static str, String) {
    let command = format!("rollout skip {id} {family} --reason TEXT");
    ("leave that family out", command)
}

/// The command that ends an agent's condition.
pub fn for_condition(uid: &str, condition: &Reason) -> Option<String> {
    let Reason {
        family, revision, ..
    } = condition;
    match condition.kind() {
        Kind::LeftBehind if *revision > 0 => {
            Some(format!("muster rollout back {family} {revision}"))
        }
        Kind::OwnerChanging => Some(format!("muster agents owner {uid} --accept, or --keep")),
        Kind::TokenNotAccepted => Some(format!(
            "muster tokens accept {} {family}/{}",
            condition.name, condition.detail
        )),
        Kind::Conflict => Some(format!(
            "to send the restored config, which lacks any later change or masking: muster agents retry {uid}"
        )),
        Kind::NotUpgraded => Some(format!(
            "to offer a failed package again: muster agents retry {uid}"
        )),
        Kind::LosingData => Some(format!(
            "the cause is under \"Logged\" if its family sets `telemetry.errors`; `muster agents usage {uid}` shows each component"
        )),
        Kind::NoCounts => Some(format!("see why: muster agents usage {uid}")),
        Kind::SourceStopped => Some(
            "check that the source still has data and that the collector may read it".to_owned(),
        ),
        _ => None,
    }
}

pub fn waits(rollout: &Rollout) -> Vec<Reason> {
    let reasons = rollout.waiting_reasons.iter();
    reasons.filter_map(|it| it.why.clone()).collect()
}

#[cfg(test)]
mod tests {
    use fleet::reasons::{Cause, Located, Waiting};

    use super::*;
    use crate::render::frame::tests::{in_state, running, waiting_for};

    #[test]
    fn a_rollout_that_paused_for_an_approval_offers_the_approval_before_the_resume() {
        let approval = Waiting::ManualApproval {
            name: "sre on call".into(),
        };
        let paused = Rollout {
            causes: vec![
                Located::wave("agent", 1, approval).into(),
                Cause::NoProgress { duration_ms: 1 }.into(),
            ],
            waiting_reasons: waiting_for([Waiting::Decision.into()]),
            ..in_state(RolloutState::Paused)
        };
        assert_eq!(
            commands(&paused),
            [
                "to approve: muster rollout promote r1 --check 'sre on call'",
                "to refuse: muster rollout fail r1 --check 'sre on call'",
                "to resume: muster rollout resume r1",
                "to undo: muster rollout undo r1",
            ]
        );
        assert_eq!(commands(&running()), [""; 0]);
    }

    #[test]
    fn a_question_has_one_command_to_go_on_and_one_to_undo() {
        let detail = || "Source otlp fell".to_owned();
        let unexplained = Cause::Unexplained { detail: detail() };
        let paused = Rollout {
            causes: vec![Located::wave("agent", 0, unexplained).into()],
            waiting_reasons: vec![],
            ..in_state(RolloutState::Paused)
        };
        let parent = Rollout {
            overlay: Some(Default::default()),
            waiting_reasons: waiting_for([Waiting::Difference { detail: detail() }.into()]),
            ..running()
        };

        for rollout in [paused, parent] {
            assert!(asks(&rollout));
            assert_eq!(
                commands(&rollout),
                [
                    "to go on: muster rollout promote r1",
                    "to undo: muster rollout undo r1"
                ]
            );
        }
        assert!(!asks(&in_state(RolloutState::Paused)));
    }

    #[test]
    fn an_undo_is_taken_back_with_a_rollback() {
        let back = Rollout {
            back: true,
            ..running()
        };
        assert_eq!(undo(&back), "rollout rollback r1");
    }

    #[test]
    fn a_region_is_skipped_in_the_direction_of_the_rollout() {
        let region = Waiting::RegionUnavailable {
            name: "ap,eu".into(),
        };
        let rollout = Rollout {
            waiting_reasons: waiting_for([region.into()]),
            ..in_state(RolloutState::RollingBack)
        };
        assert_eq!(
            commands(&rollout),
            ["to proceed: muster rollout rollback r1 --without-region ap,eu --reason TEXT"]
        );
    }
}
