//! A rollout as a log: each wave once when it ends, and the verdict last.

use proto::api::{ErrorGroup, Reason, ReasonKind, Rollout, RolloutState, WaveRollout, WaveState};

use crate::render::beside::commands::{commands, waits};
use crate::render::beside::{delivery, evidence, unconfirmed, window};
use crate::render::counts::words;
use crate::render::rollout::{change, error, rollback_scope, state_and_cause};
use crate::render::text::{age, clean, plural};
use crate::render::{Style, overlays, upgrade};

/// What changed since `before`, or the whole status without it.
pub fn lines(before: Option<&Rollout>, now: &Rollout, style: &Style) -> Vec<String> {
    let mut lines = waves(now, |role, wave| match before {
        Some(before) => !is_open(wave) && state_before(before, role, wave) != wave.wave_state(),
        None => true,
    });
    if let Some(overlay) = &now.overlay {
        let before = before.and_then(|before| before.overlay.as_ref());
        lines.extend(overlays::progress::log(before, overlay));
    }
    lines.extend(notes(before, now, style));
    // Every rollout is planned for a moment. If that lasts, the notes say what it waits for.
    let is_starting = now.rollout_state() == RolloutState::Planned && waits(now).is_empty();
    if !is_starting && before.is_none_or(|before| state_and_cause(before) != state_and_cause(now)) {
        let state = format!(
            "{} {} {}",
            clean(&now.family),
            change(now),
            state_and_cause(now)
        );
        let is_verdict = now.ended_ms != 0 || now.rollout_state() == RolloutState::Halted;
        if is_verdict {
            if now.rollout_state() != RolloutState::Completed {
                lines.extend(evidence::errors_of_failure(now, style));
            }
            lines.extend(super::restart_risks::of_rollout(now, style.wide));
        }
        let is_first = before.is_none() && !is_verdict;
        lines.insert(if is_first { 0 } else { lines.len() }, state);
    }
    lines
}

/// The waves or families that are still being updated, for a regular report.
pub fn in_progress(now: &Rollout) -> Vec<String> {
    let mut lines = waves(now, |_, wave| is_open(wave));
    let reasons = waits(now);
    let metrics = reasons.iter().filter(|it| it.kind() == ReasonKind::Metrics);
    lines.extend(metrics.map(|it| clean(&it.sentence())));
    lines.extend(now.overlay.iter().flat_map(overlays::progress::running));
    lines.extend(now.packages.as_ref().map(upgrade::progress));
    lines
}

/// New differences, errors, obstacles and commands.
fn notes(before: Option<&Rollout>, now: &Rollout, style: &Style) -> Vec<String> {
    let mut lines = delivery::new_differences(before, now, style);
    // Only at the end, since these figures change with every agent.
    if now.ended_ms != 0 && before.is_none_or(|before| before.ended_ms == 0) {
        // Where every agent converged, the timestamps of the waves already say when.
        let took = now.window.as_ref().filter(|it| style.wide || it.open > 0);
        lines.extend(took.and_then(|took| window(took, style)));
        lines.extend(delivery::totals(now, style));
        lines.extend(unconfirmed(now));
        lines.extend(now.packages.as_ref().map(upgrade::progress));
    }
    if !now.rolling_back.is_empty()
        && before.is_none_or(|before| before.rolling_back != now.rolling_back)
    {
        lines.push(rollback_scope(now));
    }
    // A reason whose numbers changed is not new, and the waves' lines already show ordinary progress.
    let key = |it: &Reason| (it.kind, it.role.clone(), it.wave, it.name.clone());
    let known: Vec<_> = before.map(waits).iter().flatten().map(key).collect();
    let is_progress = |it: &Reason| {
        use ReasonKind::{Converging, EarlierRole, EarlierWave, Families, Metrics, Soak};
        matches!(
            it.kind(),
            Converging | Metrics | Soak | Families | EarlierRole | EarlierWave
        )
    };
    let new = waits(now)
        .into_iter()
        .filter(|it| !known.contains(&key(it)) && !is_progress(it) && !now.causes.contains(it));
    lines.extend(new.map(|reason| clean(&reason.sentence())));
    let known = before.map(commands).unwrap_or_default();
    lines.extend(commands(now).into_iter().filter(|it| !known.contains(it)));
    let known = |group: &ErrorGroup| {
        let mut earlier = before.iter().flat_map(|before| &before.errors);
        earlier.any(|old| (&old.kind, &old.error) == (&group.kind, &group.error))
    };
    lines.extend(
        now.errors
            .iter()
            .filter(|group| !known(group))
            .map(|group| format!("error: {}", error(group, usize::MAX, style))),
    );
    lines
}

fn figures(role: &str, wave: &WaveRollout) -> String {
    let counts = wave.counts.unwrap_or_default();
    let soak = if wave.wave_state() == WaveState::Soaking && wave.soak_ms > 0 {
        format!(" for {}", age(wave.soak_ms))
    } else {
        String::new()
    };
    let changed = wave.agents.saturating_sub(counts.unchanged);
    let (number, agents) = (wave.number, plural(changed, "agent"));
    format!(
        "{} wave {number} {}{soak}, {agents}: {}",
        clean(role),
        super::rollout::wave_state(wave),
        words(&counts, &Style::default()),
    )
}

/// A line for each wave that has begun and is `wanted`.
fn waves(now: &Rollout, wanted: impl Fn(&str, &WaveRollout) -> bool) -> Vec<String> {
    let roles = now.roles.iter();
    let waves = roles.flat_map(|role| role.waves.iter().map(|wave| (role.role.as_str(), wave)));
    waves
        .filter(|(role, wave)| wave.wave_state() != WaveState::Waiting && wanted(role, wave))
        .map(|(role, wave)| figures(role, wave))
        .collect()
}

fn is_open(wave: &WaveRollout) -> bool {
    use WaveState::{InFlight, RollingBack, Soaking};
    matches!(wave.wave_state(), InFlight | Soaking | RollingBack)
}

fn state_before(before: &Rollout, role: &str, wave: &WaveRollout) -> WaveState {
    let roles = before.roles.iter().filter(|old| old.role == role);
    let mut waves = roles.flat_map(|old| &old.waves);
    let old = waves.find(|old| old.number == wave.number);
    old.map_or(WaveState::Waiting, WaveRollout::wave_state)
}

#[cfg(test)]
mod tests {
    use fleet::reasons::{Located, Waiting};

    use super::*;
    use crate::render::frame::tests::{in_state, running, waiting_for};

    #[test]
    fn first_look_tells_all_but_what_has_not_begun() {
        assert_eq!(
            lines(None, &running(), &Style::default()),
            [
                "pii r3 → r4 running",
                "agent wave 1 passed, 1 agent: 1 converged",
                "agent wave 2 in flight, 99 agents: 49 converged, 49 applying, 1 rejected",
                "error: 1 agent rejected: unknown key `foo`, e.g. web-7",
            ]
        );
    }

    #[test]
    fn nothing_is_said_where_nothing_changed() {
        let mut soaked = running();
        soaked.roles[0].waves[1].soaked_ms += 1_000;
        soaked.waiting_reasons[0].why.as_mut().unwrap().done += 1;
        assert_eq!(
            lines(Some(&running()), &soaked, &Style::default()),
            Vec::<String>::new()
        );
    }

    #[test]
    fn a_wait_for_metrics_is_only_in_the_regular_report() {
        let waiting = Rollout {
            waiting_reasons: waiting_for([Located::role("agent", Waiting::Metrics { agents: 1 })]),
            ..running()
        };
        assert!(lines(Some(&running()), &waiting, &Style::default()).is_empty());
        assert_eq!(
            in_progress(&waiting)[1],
            "role agent: Waiting for metrics from 1 agent"
        );
    }

    #[test]
    fn countdown_is_no_news() {
        let waits = |reason| Rollout {
            waiting_reasons: waiting_for([Located::role("agent", reason)]),
            ..running()
        };
        let [two, one] = [2, 1].map(|agents| waits(Waiting::Rollback { agents }));
        assert!(lines(Some(&two), &one, &Style::default()).is_empty());
        assert_eq!(
            lines(
                Some(&one),
                &waits(Waiting::Quota { agents: 1 }),
                &Style::default()
            ),
            [
                "role agent: 1 agent is queued, because the budget or maxInFlight allows no more updates at once",
                "to see the budget: muster budget get"
            ]
        );
    }

    #[test]
    fn a_wave_is_printed_once_when_it_ends_and_reported_until_then() {
        let mut soaking = running();
        let wave = &mut soaking.roles[0].waves[1];
        wave.set_wave_state(WaveState::Soaking);
        wave.soak_ms = 600_000;
        assert!(lines(Some(&running()), &soaking, &Style::default()).is_empty());
        let mut passed = soaking.clone();
        passed.roles[0].waves[1].set_wave_state(WaveState::Passed);
        assert_eq!(lines(Some(&soaking), &passed, &Style::default()).len(), 1);
        assert!(in_progress(&passed).is_empty());
        let told = in_progress(&soaking);
        assert_eq!(told.len(), 1);
        assert!(
            told[0].starts_with("agent wave 2 soaking for 10m, 99 agents: "),
            "{told:?}"
        );
    }

    #[test]
    fn change_is_said_alone() {
        let halted = Rollout {
            causes: vec![proto::api::Reason {
                message: "2 failures in wave 2".into(),
                ..Default::default()
            }],
            ..in_state(RolloutState::Halted)
        };
        assert_eq!(
            lines(Some(&running()), &halted, &Style::default()),
            [
                "to resume: muster rollout resume r1",
                "to undo: muster rollout undo r1",
                "pii r3 → r4 halted. 2 failures in wave 2",
            ]
        );
    }

    #[test]
    fn wait_for_approval_tells_the_way_on_and_an_end_how_long_it_took() {
        let waiting = in_state(RolloutState::AwaitingApproval);
        let told = lines(Some(&running()), &waiting, &Style::default());
        assert_eq!(told[1], "pii r3 → r4 awaiting approval");
        assert!(told[0].ends_with("muster approve pii --revision 4 --plan careful"));
        let ended = Rollout {
            rollout_state: RolloutState::Completed.into(),
            ended_ms: 120_000,
            window: Some(proto::api::Window {
                p50_ms: 1_000,
                p99_ms: 2_000,
                last_ms: 3_000,
                converged: 1_000,
                ..Default::default()
            }),
            ..running()
        };
        assert_eq!(
            lines(Some(&running()), &ended, &Style::default()),
            ["pii r3 → r4 completed"]
        );
        let wide = Style {
            wide: true,
            ..Style::default()
        };
        assert_eq!(
            lines(Some(&running()), &ended, &wide),
            [
                "converged after: p50 1 s, p99 2 s, last agent 3 s",
                "pii r3 → r4 completed",
            ]
        );
        assert!(lines(Some(&ended), &ended, &Style::default()).is_empty());
    }

    #[test]
    fn error_that_more_agents_have_is_no_new_error() {
        let mut more = running();
        more.errors[0].agents = 5;
        assert!(lines(Some(&running()), &more, &Style::default()).is_empty());
    }
}
