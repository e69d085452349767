//! One screen of `muster rollout watch` and `rollout get`: a progress bar for each wave, the status and the errors.

use itertools::Itertools;
use proto::api::{Reason, RoleState, Rollout, RolloutState, WaveRollout, WaveState};
use proto::enums;

use crate::render::beside::commands::{commands, waits};
use crate::render::beside::{account, checks, evidence, origin};
use crate::render::counts::{Kind, bar, sum, words};
use crate::render::rollout::{cause, change, error, rollback_scope, wave_state};
use crate::render::text::{age, clean, indent, plural, thousands, timestamp};
use crate::render::{Style, Tone, leak_tests, overlays, upgrade};

const BAR: usize = 24;
/// The server sorts error groups by frequency, so the most common ones are shown.
const ERRORS: usize = 8;
const ERROR_WIDTH: usize = 160;

/// The result has no trailing newline.
pub fn frame(rollout: &Rollout, style: &Style) -> String {
    let mut lines = vec![title(rollout, style)];
    let below = |line: String| format!("  {line}");
    lines.extend(origin(rollout, style).into_iter().map(below));
    let waits = waits(rollout);
    // While it awaits approval, the cause only has an older count of the approvals.
    let is_outdated =
        rollout.rollout_state() == RolloutState::AwaitingApproval && !waits.is_empty();
    let cause = cause(rollout);
    if !cause.is_empty() && !is_outdated {
        lines.push(below(cause));
    }
    if !rollout.rolling_back.is_empty() {
        lines.push(below(
            style.paint(Tone::InProgress, &rollback_scope(rollout)),
        ));
    }
    if is_being_prepared(rollout) {
        lines.push("  building member lists".to_owned());
    } else {
        lines.extend(figures(rollout, &waits, style));
    }
    lines.extend(rollout.packages.map(|it| below(upgrade::progress(&it))));
    let outside_waves = waits.iter().filter(|reason| reason.wave == 0);
    lines.extend(outside_waves.map(|reason| below(clean(&reason.sentence()))));
    lines.extend(commands(rollout).into_iter().map(below));
    lines.extend(account(rollout, style).into_iter().map(below));
    if !rollout.errors.is_empty() {
        lines.push(style.paint(Tone::Title, "  errors"));
        lines.extend(
            rollout
                .errors
                .iter()
                .take(ERRORS)
                .map(|group| format!("    {}", error(group, ERROR_WIDTH, style))),
        );
        let more = rollout.errors.len().saturating_sub(ERRORS);
        if more > 0 {
            lines.push(format!("    … and {} more", plural(more as u64, "group")));
        }
    }
    lines.join("\n")
}

fn title(rollout: &Rollout, style: &Style) -> String {
    let what = format!("{} {}", clean(&rollout.family), change(rollout));
    let mut facts = vec![
        format!(
            "{}  {}",
            style.paint(Tone::Title, &what),
            style.state(&enums::words(rollout.rollout_state()))
        ),
        clean(&rollout.id),
    ];
    if !rollout.plan.is_empty() {
        facts.push(format!("plan {}", clean(&rollout.plan)));
    }
    if !rollout.actor.is_empty() {
        facts.push(format!("by {}", clean(&rollout.actor)));
    }
    if rollout.ended_ms != 0 {
        facts.push(format!("ended {} ago", style.age(rollout.ended_ms)));
    } else if rollout.started_ms != 0 {
        facts.push(format!("for {}", style.age(rollout.started_ms)));
    }
    facts.join("  ")
}

/// `rollout get`: the frame of `watch`, and the timestamps.
pub fn detail(rollout: &Rollout, style: &Style) -> String {
    let mut text = frame(rollout, style);
    if !text.ends_with('\n') {
        text.push('\n');
    }
    if let Some(overlay) = rollout.overlay.as_ref().filter(|it| !it.tests.is_empty()) {
        text += &style.paint(Tone::Title, "  leak tests");
        text += &format!(
            "\n{}",
            indent(&leak_tests::results(&overlay.tests, style), 4)
        );
    }
    let mut times = vec![format!("created {}", timestamp(rollout.created_ms))];
    if rollout.started_ms != 0 {
        times.push(format!("started {}", timestamp(rollout.started_ms)));
    }
    if rollout.ended_ms != 0 {
        times.push(format!("ended {}", timestamp(rollout.ended_ms)));
        // A rollout that was aborted before it started has no duration.
        if rollout.started_ms != 0 {
            let took = rollout.ended_ms.saturating_sub(rollout.started_ms);
            times.push(format!("took {}", age(took)));
        }
    }
    text += &style.paint(Tone::Quiet, &times.join(", "));
    text.push('\n');
    text
}

/// Right after the start, the server is still listing the rollout's agents and every count is 0.
fn is_being_prepared(rollout: &Rollout) -> bool {
    rollout.rollout_state() == RolloutState::Planned
        && rollout.overlay.is_none()
        && rollout.total.unwrap_or_default().members == 0
}

fn figures(rollout: &Rollout, waits: &[Reason], style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(overlay) = &rollout.overlay {
        let screen = overlays::progress::screen(overlay, style);
        lines.extend(screen.lines().map(|line| format!("  {line}")));
    }
    for role in &rollout.roles {
        let state = match role.role_state() {
            RoleState::Returned => "rolled back".to_owned(),
            state => enums::words(state),
        };
        lines.push(format!(
            "  role {}: {}, {}",
            clean(&role.role),
            style.state(&state),
            plural(role.members, "agent")
        ));
        for w in &role.waves {
            let waits = waits
                .iter()
                .find(|it| it.role == role.role && it.wave == w.number);
            lines.extend(wave(w, waits, style));
        }
        lines.extend(
            role.cost
                .iter()
                .map(|cost| format!("    {}", evidence::cost(cost))),
        );
    }
    if let Some(total) = &rollout.total {
        lines.push(format!(
            "  total   {}  {}",
            bar(total, BAR, style),
            words(total, style)
        ));
    }
    lines
}

fn rollback_waits(counts: &proto::api::Counts) -> Option<String> {
    let steps = [
        (
            counts.pending_pickup,
            "to pick up the earlier config at the next poll, or to restore it locally",
        ),
        (counts.applying, "to confirm the earlier config"),
        (counts.soaking, "to report healthy with the earlier config"),
    ];
    let steps = steps.into_iter().filter(|(agents, _)| *agents > 0);
    let steps = steps
        .map(|(agents, step)| format!("{} {step}", plural(agents, "agent")))
        .join("; ");
    (!steps.is_empty()).then(|| format!("Waiting for {steps}"))
}

fn wave(wave: &WaveRollout, waits: Option<&Reason>, style: &Style) -> Vec<String> {
    let counts = wave.counts.unwrap_or_default();
    // Like the preview, progress counts only the agents that change.
    let changed = proto::api::Counts {
        unchanged: 0,
        ..counts
    };
    let there = format!(
        "{}/{}",
        thousands(sum(&changed, Kind::Good)),
        thousands(wave.agents.saturating_sub(counts.unchanged))
    );
    let soak = if wave.wave_state() == WaveState::Soaking && wave.soak_ms > 0 {
        format!(" {} of {}", age(wave.soaked_ms), age(wave.soak_ms))
    } else {
        String::new()
    };
    let mut line = format!(
        "    wave {} {}  {there}  {}{soak}",
        wave.number,
        bar(&changed, BAR, style),
        style.state(&wave_state(wave))
    );
    // The counts add nothing if all of the wave's agents are waiting or all have converged.
    if sum(&counts, Kind::Waiting) < wave.agents && sum(&changed, Kind::Good) < wave.agents {
        let counted = match counts == Default::default() {
            // The wave's agents are in partitions that could not be read.
            true => "not counted".to_owned(),
            false => words(&counts, style),
        };
        line += &format!("  {counted}");
    }
    let mut lines = vec![line];
    let below = match wave.wave_state() {
        WaveState::RollingBack => rollback_waits(&counts),
        _ => waits.map(|reason| clean(&reason.message)),
    };
    let below = below.into_iter().chain(checks(wave, waits, style));
    lines.extend(below.map(|text| format!("           {text}")));
    lines
}

#[cfg(test)]
pub mod tests {
    use fleet::reasons::{Located, Waiting};
    use proto::api::{Counts, ErrorGroup, RoleRollout, WaitingReason};

    use super::*;

    pub fn waiting_for<const N: usize>(reasons: [Located<Waiting>; N]) -> Vec<WaitingReason> {
        let typed = |reason: Located<Waiting>| WaitingReason {
            why: Some(reason.into()),
            ..Default::default()
        };
        reasons.map(typed).into()
    }

    pub fn in_state(state: RolloutState) -> Rollout {
        Rollout {
            rollout_state: state.into(),
            ..running()
        }
    }

    #[test]
    fn a_wave_counts_only_the_agents_that_change() {
        let counts = Counts {
            members: 79,
            unchanged: 78,
            waiting: 1,
            ..Default::default()
        };
        let unopened = WaveRollout {
            agents: 79,
            counts: Some(counts),
            ..Default::default()
        };
        let line = &wave(&unopened, None, &Style::default())[0];
        assert!(
            line.contains(" 0/1 ") && line.contains("78 unchanged") && !line.contains('█'),
            "{line}"
        );
    }

    pub fn running() -> Rollout {
        let passed = WaveRollout {
            number: 1,
            agents: 1,
            wave_state: WaveState::Passed.into(),
            counts: Some(Counts {
                members: 1,
                converged: 1,
                ..Default::default()
            }),
            ..Default::default()
        };
        let second = Counts {
            members: 99,
            converged: 49,
            applying: 49,
            rejected: 1,
            ..Default::default()
        };
        let open = WaveRollout {
            number: 2,
            agents: 99,
            wave_state: WaveState::InFlight.into(),
            counts: Some(second),
            ..Default::default()
        };
        let rest = Counts {
            members: 900,
            waiting: 900,
            ..Default::default()
        };
        let waiting = WaveRollout {
            number: 3,
            agents: 900,
            wave_state: WaveState::Waiting.into(),
            counts: Some(rest),
            ..Default::default()
        };
        Rollout {
            id: "r1".into(),
            family: "pii".into(),
            from: 3,
            to: 4,
            plan: "careful".into(),
            rollout_state: RolloutState::Running.into(),
            actor: "alice".into(),
            roles: vec![RoleRollout {
                role: "agent".into(),
                role_state: RoleState::Running.into(),
                members: 1_000,
                waves: vec![passed, open, waiting],
                ..Default::default()
            }],
            total: Some(Counts {
                members: 1_000,
                converged: 50,
                applying: 49,
                rejected: 1,
                waiting: 900,
                ..Default::default()
            }),
            waiting_reasons: waiting_for([
                Located::wave(
                    "agent",
                    1,
                    Waiting::Converging {
                        agents: 49,
                        done: 49,
                        needed: 99,
                    },
                ),
                Located::role(
                    "edge",
                    Waiting::EarlierRole {
                        name: "gateway".into(),
                    },
                ),
            ]),
            started_ms: 60_000,
            created_ms: 50_000,
            errors: vec![ErrorGroup {
                kind: "rejected".into(),
                error: "unknown key `foo`".into(),
                agents: 1,
                examples: vec!["web-7".into()],
            }],
            ..Default::default()
        }
    }

    #[test]
    fn picture_shows_bars_counts_waits_and_errors() {
        let text = frame(
            &running(),
            &Style {
                now_ms: 300_000,
                ..Default::default()
            },
        );
        let expected = [
            "pii r3 → r4  running  r1  plan careful  by alice  for 4m",
            "  role agent: running, 1,000 agents",
            "    wave 1 ████████████████████████  1/1  passed",
            "    wave 2 ███████████!▒▒▒▒▒▒▒▒▒▒▒▒  49/99  in flight  49 converged, 49 applying, 1 rejected",
            "           Waiting for 49 agents to run the new config (49 done, 99 needed)",
            "    wave 3 ░░░░░░░░░░░░░░░░░░░░░░░░  0/900  waiting",
            "  total   █!▒░░░░░░░░░░░░░░░░░░░░░  50 converged, 49 applying, 1 rejected, 900 waiting",
            "  role edge: Waiting for role gateway to finish first",
            "  errors",
            "    1 agent rejected: unknown key `foo`, e.g. web-7",
        ];
        let lines: Vec<&str> = text.lines().collect();
        for (line, expected) in lines
            .iter()
            .zip(expected)
            .filter(|(line, _)| !line.contains("total") && !line.contains("wave 2 "))
        {
            assert_eq!(*line, expected);
        }
        assert_eq!(lines.len(), expected.len(), "{text}");
        assert!(
            lines[3].ends_with("49/99  in flight  49 converged, 49 applying, 1 rejected"),
            "{text}"
        );
    }

    #[test]
    fn rollout_without_its_lists_says_so_instead_of_zeros() {
        let mut planned = Rollout {
            rollout_state: RolloutState::Planned.into(),
            total: Some(Counts::default()),
            ..running()
        };
        planned.waiting_reasons.clear();
        planned.errors.clear();
        let text = frame(&planned, &Style::default());
        assert!(text.ends_with("\n  building member lists"), "{text}");
    }

    #[test]
    fn halt_says_because_of_what() {
        let halted = Rollout {
            rollout_state: RolloutState::Halted.into(),
            causes: vec![proto::api::Reason {
                message: "1 failure in wave 1".into(),
                ..Default::default()
            }],
            rolling_back: "wave 1 of agent".into(),
            ..running()
        };
        let text = frame(&halted, &Style::default());
        assert!(
            text.contains("\n  1 failure in wave 1\n  Rolling back wave 1 of agent\n"),
            "{text}"
        );
    }

    #[test]
    fn soak_shows_how_far_it_is() {
        let mut rollout = running();
        rollout.roles[0].waves[1] = WaveRollout {
            wave_state: WaveState::Soaking.into(),
            soaked_ms: 180_000,
            soak_ms: 600_000,
            ..rollout.roles[0].waves[1].clone()
        };
        assert!(frame(&rollout, &Style::default()).contains("soaking 3m of 10m"));
    }

    #[test]
    fn a_rollback_says_what_it_waits_for() {
        let back = WaveRollout {
            wave_state: WaveState::RollingBack.into(),
            counts: Some(Counts {
                applying: 1,
                ..Default::default()
            }),
            ..Default::default()
        };
        let lines = wave(&back, None, &Style::default());
        assert!(
            lines[1].contains("Waiting for 1 agent to confirm the earlier config"),
            "{lines:?}"
        );
    }
}
