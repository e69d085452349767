//! The parts of a rollout's display around its counts: its origin, its checks and how long it took.

pub mod commands;
pub mod delivery;
pub mod evidence;

use proto::api::{
    CheckAnswer, CheckEvidence, CheckKind, Debt, Outcome, Reason, Rollout, RolloutState,
    WaveRollout, WaveState, Window,
};

use crate::render::text::{age, clean, plural, prefixed, revision, timestamp};
use crate::render::{Style, Tone, restart_risks};

/// Longer times are shown in minutes or hours.
const SECONDS_MAX_MS: u64 = 120_000;

/// The lines above the counts.
pub fn origin(rollout: &Rollout, style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    if !rollout.parent.is_empty() {
        let parent = clean(&rollout.parent);
        lines.push(format!("part of overlay rollout {parent}"));
    }
    if rollout.overlay.as_ref().is_some_and(|it| it.removal) {
        lines.push("removes the overlay from every family".to_owned());
    }
    if rollout.restart {
        lines.push(
            "restarts collectors; Muster cannot see what they then read from files or variables"
                .to_owned(),
        );
    }
    if rollout.back {
        let to = revision(rollout.to);
        lines.push(format!("returns agents to {to}"));
    }
    if !rollout.supersedes.is_empty() {
        lines.push(format!("replaces rollout {}", clean(&rollout.supersedes)));
    }
    lines.extend(
        rollout
            .debt
            .as_ref()
            .map(|debt| debt_words(rollout, debt, style)),
    );
    lines
}

/// The lines below the counts.
pub fn account(rollout: &Rollout, style: &Style) -> Vec<String> {
    let mut lines = crate::render::unreadable::warnings(&rollout.unreadable);
    lines.extend(remaining(rollout, style).map(|it| style.paint(Tone::Bad, &it).to_string()));
    lines.extend(delivery::lines(rollout, style));
    lines.extend(unconfirmed(rollout));
    lines.extend(past_failures(rollout));
    lines.extend(restart_risks::of_rollout(rollout, style.wide));
    if rollout.left_behind > 0 {
        let agents = plural(rollout.left_behind, "agent");
        let family = clean(&rollout.family);
        let stable = match rollout.rollout_state() {
            RolloutState::Completed => rollout.to,
            _ => rollout.from,
        };
        let way = match stable {
            0 => "the next rollout updates them".to_owned(),
            _ => format!("`muster rollout back {family} {stable}` updates them"),
        };
        lines.push(format!(
            "left behind: an earlier rollout or a pin left {agents} at another revision; {way}"
        ));
    }
    if rollout.absent > 0 {
        let agents = plural(rollout.absent, "agent");
        lines.push(format!(
            "absent: {agents} left or lost at the start (not included in these counts)"
        ));
    }
    if rollout.late > 0 {
        let agents = plural(rollout.late, "agent");
        lines.push(format!(
            "late: {agents} joined after the start (not included in these counts)"
        ));
    }
    lines.extend(rollout.window.as_ref().and_then(|w| window(w, style)));
    if matches!(
        rollout.rollout_state(),
        RolloutState::Planned | RolloutState::AwaitingApproval
    ) {
        lines.extend(rollout.schedule.iter().map(|line| clean(line)));
    }
    lines
}

/// What a rollout ended without seeing, and the command that shows it now.
pub fn unconfirmed(rollout: &Rollout) -> Option<String> {
    let waves = rollout.roles.iter().flat_map(|role| &role.waves);
    match rollout.rollout_state() {
        RolloutState::Completed => {
            let mut flows = waves.filter_map(|wave| wave.evidence.as_ref()?.flow.as_ref());
            let text = "the rollout ended before it could verify data flow; `muster flows` shows whether data flows now";
            flows
                .any(|it| it.outcome() == Outcome::Inconclusive)
                .then(|| text.to_owned())
        }
        RolloutState::RolledBack => {
            let returned = waves.filter(|wave| wave.wave_state() == WaveState::Returned);
            let counts = returned.filter_map(|wave| wave.counts.as_ref());
            let agents: u64 = counts.map(|it| it.was_unhealthy).sum();
            (agents > 0).then(|| {
                format!(
                    "{} got the previous config, but had not recovered when the rollback ended; `muster agents list --state unhealthy` shows which are unhealthy now",
                    plural(agents, "agent")
                )
            })
        }
        _ => None,
    }
}

/// `2 agents may still run r3: web-1, web-7`
pub fn remaining(rollout: &Rollout, style: &Style) -> Option<String> {
    let remaining = rollout.remaining.as_ref()?;
    let mut names = Vec::from_iter(remaining.examples.iter().map(|uid| style.names.of(uid)));
    names.extend((remaining.agents > names.len() as u64).then(|| "…".to_owned()));
    let bad = match rollout.rollout_state() {
        RolloutState::Completed => revision(rollout.from),
        _ => revision(rollout.to),
    };
    let or_earlier = match rollout.supersedes.is_empty() {
        true => "",
        false => " or a revision that the rollout replaced",
    };
    let of = rollout.overlay.as_ref().map_or("", |_| " of the overlay");
    let agents = plural(remaining.agents, "agent");
    Some(format!(
        "{agents} may still run {bad}{of}{or_earlier}: {}",
        names.join(", ")
    ))
}

/// A failure that no operator has accepted is left out, because it is the rollout's cause.
fn past_failures(rollout: &Rollout) -> impl Iterator<Item = String> {
    let failures = rollout.recorded_failures.iter();
    failures.filter(|it| !it.accepted_by.is_empty()).map(|it| {
        let place = match it.rollout == rollout.id {
            true => "earlier".to_owned(),
            false => format!("in rollout {}", it.rollout),
        };
        let reason = match it.reason.as_str() {
            "" => String::new(),
            reason => format!(" ({reason})"),
        };
        clean(&format!(
            "failed {place}: {}; accepted by {}{reason}",
            it.cause, it.accepted_by
        ))
    })
}

/// `p50 12 s, p99 31 s, last agent 40 s on web-7`; `None` until an agent has converged.
pub fn window(window: &Window, style: &Style) -> Option<String> {
    if window.converged == 0 {
        return None;
    }
    let last = match window.last.as_str() {
        "" => String::new(),
        uid => format!(" on {}", style.names.of(uid)),
    };
    let open = match window.open {
        0 => String::new(),
        open => format!("; {} not converged", plural(open, "agent")),
    };
    Some(format!(
        "converged after: p50 {}, p99 {}, last agent {}{last}{open}",
        took(window.p50_ms),
        took(window.p99_ms),
        took(window.last_ms)
    ))
}

/// The results of a wave's checks, without the one that it `waits` for, which has its own line.
pub fn checks(wave: &WaveRollout, waits: Option<&Reason>, style: &Style) -> Vec<String> {
    let is_new = |text: &str| waits.is_none_or(|waits| waits.message != text);
    // The wave's own line says that it passed. A check that did not verify every sampled agent says more.
    let is_implied = |it: &CheckEvidence| {
        let all_passed = it.outcome() == Outcome::Pass && it.passed > 0 && it.passed == it.sampled;
        !style.wide && wave.wave_state() == WaveState::Passed && all_passed && !it.accepted
    };
    let measured = evidence::of_wave(wave).filter(|(_, it)| is_new(&it.summary) && !is_implied(it));
    let measured = measured.map(|found| evidence::check(wave, found, style));
    let is_judged =
        [WaveState::InFlight, WaveState::Soaking, WaveState::Stopped].contains(&wave.wave_state());
    let line = |check: &CheckAnswer| {
        let (spec, result) = (check.spec.as_ref()?, check.result.as_ref()?);
        let kind = spec.kind();
        // The counts already show how far the built-in checks are.
        let is_built_in = [
            CheckKind::Converged,
            CheckKind::Healthy,
            CheckKind::NoRestartLoop,
        ]
        .contains(&kind);
        let has_evidence = evidence::of_wave(wave).any(|(of, _)| of == kind);
        let (tone, text) = match result.outcome() {
            _ if has_evidence || !is_new(&result.reason) => return None,
            Outcome::Fail if !check.observe => (Tone::Bad, result.reason.clone()),
            Outcome::Pass | Outcome::Inconclusive if is_built_in => return None,
            Outcome::Inconclusive if kind == CheckKind::Promote => return None,
            Outcome::Pass => (
                Tone::Good,
                format!("Check {} passed", super::plans::check(spec)),
            ),
            _ => (Tone::InProgress, result.reason.clone()),
        };
        let note = if check.observe { " (not enforced)" } else { "" };
        Some(format!("{}{note}", style.paint(tone, &clean(&text))))
    };
    let checks = wave.checks.iter().filter(|_| is_judged).filter_map(line);
    checks.chain(measured).collect()
}

fn debt_words(rollout: &Rollout, debt: &Debt, style: &Style) -> String {
    let missing = match clean(&debt.missing) {
        missing if missing.is_empty() => missing,
        missing => format!(" ({missing})"),
    };
    let started = format!(
        "started with break-glass by {}: {}{missing}",
        clean(&debt.actor),
        clean(&debt.reason)
    );
    if debt.reviewed_ms == 0 && debt.reviewed_by.is_empty() {
        let id = clean(&rollout.id);
        let owed = format!("review pending: muster rollout review {id} --note TEXT");
        return format!("{started}; {}", style.paint(Tone::Bad, &owed));
    }
    let note = prefixed(": ", &debt.note);
    let (by, at) = (clean(&debt.reviewed_by), timestamp(debt.reviewed_ms));
    format!("{started}; reviewed by {by} at {at}{note}")
}

fn took(ms: u64) -> String {
    if ms < SECONDS_MAX_MS {
        format!("{} s", ms.div_ceil(1000))
    } else {
        age(ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::frame::detail;
    use crate::render::frame::{
        frame,
        tests::{in_state, running},
    };

    #[test]
    fn window_names_the_last_agent() {
        let converged = Window {
            p50_ms: 11_500,
            p99_ms: 31_000,
            last_ms: 40_000,
            converged: 98,
            open: 2,
            last: "u7".into(),
        };
        let mut style = Style::default();
        style.names.insert("u7".into(), "web-7".into());
        assert_eq!(
            window(&converged, &style).unwrap(),
            "converged after: p50 12 s, p99 31 s, last agent 40 s on web-7 (…u7); 2 agents not converged"
        );
        assert_eq!(window(&Window::default(), &style), None);
        assert_eq!(took(7_200_000), "2h");
    }

    #[test]
    fn rollout_tells_where_it_comes_from_and_who_joined_late() {
        let rollout = Rollout {
            back: true,
            supersedes: "r0".into(),
            late: 3,
            ..running()
        };
        let text = frame(&rollout, &Style::default());
        assert!(
            text.contains("\n  returns agents to r4\n  replaces rollout r0\n"),
            "{text}"
        );
        assert!(
            text.contains(
                "\n  late: 3 agents joined after the start (not included in these counts)\n"
            ),
            "{text}"
        );
    }

    #[test]
    fn debt_is_owed_until_somebody_has_reviewed_it() {
        let debt = Debt {
            actor: "alice".into(),
            reason: "cards leak".into(),
            missing: "0 of 1 approvals".into(),
            ..Default::default()
        };
        let owed = Rollout {
            debt: Some(debt.clone()),
            ..running()
        };
        assert_eq!(
            origin(&owed, &Style::default()),
            [
                "started with break-glass by alice: cards leak (0 of 1 approvals); review pending: muster rollout review r1 --note TEXT"
            ]
        );
        let paid = Rollout {
            debt: Some(Debt {
                reviewed_by: "bob".into(),
                reviewed_ms: 1_788_271_320_000,
                note: "fine".into(),
                ..debt
            }),
            ..running()
        };
        assert!(
            origin(&paid, &Style::default())[0]
                .ends_with("; reviewed by bob at 2026-09-01T14:02:00Z: fine")
        );
    }

    #[test]
    fn rollout_that_awaits_approval_names_the_command_and_its_schedule() {
        let waiting = Rollout {
            schedule: vec!["1. agent wave 1/1: 1 agent".into()],
            ..in_state(RolloutState::AwaitingApproval)
        };
        let text = detail(&waiting, &Style::default());
        assert!(
            text.contains("muster approve pii --revision 4 --plan careful\n"),
            "{text}"
        );
        assert!(text.contains("\n  1. agent wave 1/1: 1 agent\n"), "{text}");
        let runs = Rollout {
            schedule: waiting.schedule,
            ..running()
        };
        assert!(!detail(&runs, &Style::default()).contains("wave 1/1"));
        assert!(!detail(&runs, &Style::default()).contains("muster approve"));
    }

    #[test]
    fn built_in_checks_are_shown_only_when_they_fail() {
        let check = |kind: CheckKind, observe, outcome: Outcome, reason: &str| CheckAnswer {
            observe,
            spec: Some(proto::api::Check {
                kind: kind.into(),
                argument: "up".into(),
                observe,
            }),
            result: Some(proto::api::Verdict {
                outcome: outcome.into(),
                reason: reason.into(),
                why: None,
            }),
        };
        let mut rollout = running();
        let wave = &mut rollout.roles[0].waves[1];
        wave.checks = vec![
            check(CheckKind::Converged, false, Outcome::Pass, ""),
            check(CheckKind::Healthy, false, Outcome::Inconclusive, "too few"),
            check(CheckKind::NoRestartLoop, false, Outcome::Fail, "2 loop"),
            check(CheckKind::Promql, false, Outcome::Pass, ""),
            check(CheckKind::Flow, true, Outcome::Fail, "3 lose data"),
            check(
                CheckKind::Manual,
                false,
                Outcome::Inconclusive,
                "Needs approval",
            ),
        ];
        let all = [
            "2 loop",
            "Check promql `up` passed",
            "3 lose data (not enforced)",
            "Needs approval",
        ];
        assert_eq!(checks(wave, None, &Style::default()), all);
        let waits = Reason {
            message: "Needs approval".into(),
            ..Reason::default()
        };
        assert_eq!(checks(wave, Some(&waits), &Style::default()), all[..3]);
        let mut passed = wave.clone();
        passed.set_wave_state(WaveState::Passed);
        assert!(checks(&passed, None, &Style::default()).is_empty());
        assert!(
            frame(&rollout, &Style::default()).contains("\n           Check promql `up` passed\n")
        );
    }

    #[test]
    fn an_ended_rollout_says_where_to_see_what_it_did_not_confirm() {
        let mut wave = WaveRollout::default();
        wave.set_wave_state(WaveState::Returned);
        wave.counts.get_or_insert_default().was_unhealthy = 1;
        let flow = &mut wave.evidence.get_or_insert_default().flow;
        flow.get_or_insert_default()
            .set_outcome(Outcome::Inconclusive);
        let text = |state: RolloutState, wave: &WaveRollout| {
            let mut rollout = running();
            rollout.set_rollout_state(state);
            rollout.roles[0].waves = vec![wave.clone()];
            unconfirmed(&rollout).unwrap_or_default()
        };
        assert_eq!(text(RolloutState::Running, &wave), "");
        for (state, expected) in [
            (RolloutState::Completed, "`muster flows`"),
            (RolloutState::RolledBack, "1 agent got the previous config"),
        ] {
            assert!(text(state, &wave).contains(expected));
            assert_eq!(text(state, &WaveRollout::default()), "");
        }
    }
}
