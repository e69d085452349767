//! A rollout as a log: one line for each change.

use proto::api::{ErrorGroup, Reason, ReasonKind, Rollout, WaveRollout, WaveState};

use crate::compat::waits;
use crate::render::beside::commands::commands;
use crate::render::beside::window;
use crate::render::counts::words;
use crate::render::rollout::{change, error, rollback_scope, state_and_cause};
use crate::render::text::{age, clean, plural};
use crate::render::{Style, overlays, upgrade};

/// What changed since `before`, or the whole status without it.
pub fn lines(before: Option<&Rollout>, now: &Rollout, style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    if before.is_none_or(|before| state_and_cause(before) != state_and_cause(now)) {
        let family = clean(&now.family);
        lines.push(format!("{family} {} {}", change(now), state_and_cause(now)));
    }
    // Only at the end, since these figures change with every agent.
    if now.ended_ms != 0 && before.is_none_or(|before| before.ended_ms == 0) {
        lines.extend(now.window.as_ref().and_then(|took| window(took, style)));
    }
    if !now.rolling_back.is_empty()
        && before.is_none_or(|before| before.rolling_back != now.rolling_back)
    {
        lines.push(rollback_scope(now));
    }
    if let Some(overlay) = &now.overlay {
        let before = before.and_then(|before| before.overlay.as_ref());
        lines.extend(overlays::progress::log(before, overlay));
    }
    for role in &now.roles {
        for wave in role
            .waves
            .iter()
            .filter(|wave| differs(before, &role.role, wave))
        {
            lines.push(figures(&role.role, wave));
        }
    }
    if before.is_none_or(|before| before.packages != now.packages) {
        lines.extend(now.packages.as_ref().map(upgrade::progress));
    }
    // A reason whose numbers changed is not new, and the waves' lines already show ordinary progress.
    let key = |it: &Reason| (it.kind, it.role.clone(), it.wave, it.name.clone());
    let known: Vec<_> = before.map(waits).iter().flatten().map(key).collect();
    let is_progress = |it: &Reason| {
        matches!(
            it.kind(),
            ReasonKind::Converging | ReasonKind::Soak | ReasonKind::Families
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
        clean(&wave.state),
        words(&counts, &Style::default()),
    )
}

/// Ignores the soak time, and waves that have not begun.
fn differs(before: Option<&Rollout>, role: &str, now: &WaveRollout) -> bool {
    let old = before
        .and_then(|before| before.roles.iter().find(|old| old.role == role))
        .and_then(|old| old.waves.iter().find(|old| old.number == now.number));
    match old {
        Some(old) => (old.wave_state, old.counts) != (now.wave_state, now.counts),
        None => now.wave_state() != WaveState::Waiting,
    }
}

#[cfg(test)]
mod tests {
    use fleet::reasons::{Located, Waiting};
    use proto::api::RolloutState;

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
                "role edge: Waiting for role gateway to finish first",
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
    fn soak_tells_its_length_once() {
        let mut soaking = running();
        let wave = &mut soaking.roles[0].waves[1];
        wave.state = "soaking".into();
        wave.set_wave_state(WaveState::Soaking);
        wave.soak_ms = 600_000;
        let told = lines(Some(&running()), &soaking, &Style::default());
        assert_eq!(told.len(), 1);
        assert!(
            told[0].starts_with("agent wave 2 soaking for 10m, 99 agents: "),
            "{told:?}"
        );
    }

    #[test]
    fn change_is_said_alone() {
        let halted = Rollout {
            cause: "2 failures in wave 2".into(),
            ..in_state(RolloutState::Halted)
        };
        assert_eq!(
            lines(Some(&running()), &halted, &Style::default()),
            [
                "pii r3 → r4 halted. 2 failures in wave 2",
                "to resume: muster rollout resume r1",
                "to roll back: muster rollout rollback r1"
            ]
        );
    }

    #[test]
    fn wait_for_approval_tells_the_way_on_and_an_end_how_long_it_took() {
        let waiting = in_state(RolloutState::AwaitingApproval);
        let told = lines(Some(&running()), &waiting, &Style::default());
        assert_eq!(told[0], "pii r3 → r4 awaiting approval");
        assert!(told[1].ends_with("muster approve pii --revision 4 --plan careful"));
        let ended = Rollout {
            state: "completed".into(),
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
            [
                "pii r3 → r4 completed",
                "converged after: p50 1 s, p99 2 s, last agent 3 s"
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
