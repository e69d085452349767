//! `rollout list` and `rollout get`.

use comfy_table::Cell;
use itertools::Itertools;
use proto::api::{ErrorGroup, ListRolloutsResponse, Reason, Rollout, WaveRollout, WaveState};
use proto::enums::words;

use crate::render::beside::evidence;
use crate::render::counts::{Kind, sum};
use crate::render::table::table;
use crate::render::text::{clean, cut, or_dash, plural, prefixed, revision, thousands};
use crate::render::{Style, Tone};

/// The table of `rollout list`.
pub fn list(answer: &ListRolloutsResponse, style: &Style) -> String {
    if answer.rollouts.is_empty() {
        return "no rollouts; start one: muster rollout start FAMILY\n".to_owned();
    }
    let debts = answer.rollouts.iter().any(|rollout| rollout.debt.is_some());
    let mut headers = vec![
        "ID",
        "FAMILY",
        "REVISION",
        "PLAN",
        "STATE",
        ">MEMBERS",
        ">CONVERGED",
        ">FAILED",
        "STARTED",
        "BY",
    ];
    headers.extend(debts.then_some("REVIEW"));
    table(
        &headers,
        answer.rollouts.iter().map(|rollout| {
            let counts = rollout.total.unwrap_or_default();
            let mut row = vec![
                clean(&rollout.id).into(),
                clean(&rollout.family).into(),
                change(rollout).into(),
                or_dash(&rollout.plan).into(),
                style.state_cell(&words(rollout.rollout_state())),
                thousands(counts.members).into(),
                thousands(counts.converged + counts.unchanged).into(),
                thousands(sum(&counts, Kind::Failed).max(rollout.failed)).into(),
                style.age(rollout.started_ms).into(),
                or_dash(&rollout.actor).into(),
            ];
            row.extend(debts.then(|| review(rollout, style)));
            row
        }),
    )
}

/// Whether a rollout that was started without its approvals has been reviewed since.
fn review(rollout: &Rollout, style: &Style) -> Cell {
    match &rollout.debt {
        None => Cell::new("-"),
        Some(debt) if debt.reviewed_by.is_empty() => style.cell(Tone::Bad, "owed"),
        Some(debt) => Cell::new(format!("by {}", clean(&debt.reviewed_by))),
    }
}

/// `r3 → r4`; `r4` where there was nothing before.
pub fn change(rollout: &Rollout) -> String {
    match rollout.from {
        _ if rollout.restart => format!("{} restart", revision(rollout.to)),
        _ if !rollout.tenants.is_empty() => format!(
            "{} for {}",
            revision(rollout.to),
            plural(rollout.tenants.len() as u64, "tenant")
        ),
        0 => revision(rollout.to),
        from => format!("{} → {}", revision(from), revision(rollout.to)),
    }
}

/// What is being rolled back. The API says `all`, or names a wave.
pub fn rollback_scope(rollout: &Rollout) -> String {
    match rollout.rolling_back.as_str() {
        "all" => "Rolling back every agent that was updated".to_owned(),
        wave => format!("Rolling back {}", clean(wave)),
    }
}

/// One group of equal errors in a line, the error cut after `width` characters.
pub fn error(group: &ErrorGroup, width: usize, style: &Style) -> String {
    let text = prefixed(": ", &cut(&clean(&group.error), width));
    format!(
        "{} {}{text}{}",
        plural(group.agents, "agent"),
        clean(&group.kind),
        style.names.examples(&group.examples)
    )
}

/// The agents that a rollout's errors are shown with.
pub fn examples(rollout: &Rollout) -> impl Iterator<Item = &str> {
    let groups = rollout.errors.iter();
    let errors = groups.flat_map(|group| group.examples.iter().map(String::as_str));
    let last = rollout.window.iter().map(|window| window.last.as_str());
    let waves = rollout.roles.iter().flat_map(|role| &role.waves);
    let failed = waves
        .flat_map(evidence::of_wave)
        .flat_map(|(_, check)| &check.examples);
    errors
        .chain(last.filter(|uid| !uid.is_empty()))
        .chain(failed.map(|example| example.uid.as_str()))
        .chain((rollout.remaining.iter()).flat_map(|it| it.examples.iter().map(String::as_str)))
}

pub fn wave_state(wave: &WaveRollout) -> String {
    match wave.wave_state() {
        WaveState::RollingBack => "going back".to_owned(),
        WaveState::RollbackHalted => "halted on its way back".to_owned(),
        state => words(state),
    }
}

/// Why the rollout entered its state. Empty if it has no cause.
pub fn cause(rollout: &Rollout) -> String {
    clean(&rollout.causes.iter().map(Reason::sentence).join(". "))
}

/// `halted. agent wave 1: 1 agent rejected the new config`
pub fn state_and_cause(rollout: &Rollout) -> String {
    words(rollout.rollout_state()) + &prefixed(". ", &cause(rollout))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::frame::detail;
    use crate::render::frame::tests::running;

    #[test]
    fn list_has_a_line_for_each_rollout() {
        let first = Rollout {
            from: 0,
            ..running()
        };
        let text = list(
            &ListRolloutsResponse {
                rollouts: vec![running(), first],
                ..Default::default()
            },
            &Style {
                now_ms: 300_000,
                ..Default::default()
            },
        );
        assert_eq!(
            text,
            "\
ID   FAMILY   REVISION   PLAN      STATE     MEMBERS   CONVERGED   FAILED   STARTED   BY
r1   pii      r3 → r4    careful   running     1,000          50        1   4m        alice
r1   pii      r4         careful   running     1,000          50        1   4m        alice
"
        );
    }

    #[test]
    fn list_says_which_reviews_are_owed() {
        let debt = |reviewed_by: &str| {
            Some(proto::api::Debt {
                reviewed_by: reviewed_by.into(),
                ..Default::default()
            })
        };
        let with = |debt| Rollout { debt, ..running() };
        let answer = ListRolloutsResponse {
            rollouts: vec![with(debt("")), with(debt("bob")), running()],
            ..Default::default()
        };
        let text = list(&answer, &Style::default());
        let ends: Vec<&str> = text
            .lines()
            .map(|line| line.rsplit("   ").next().unwrap())
            .collect();
        assert_eq!(ends, ["REVIEW", "owed", "by bob", "-"]);
    }

    #[test]
    fn last_agent_of_a_window_is_named() {
        let window = proto::api::Window {
            last: "u7".into(),
            ..Default::default()
        };
        let rollout = Rollout {
            window: Some(window),
            ..running()
        };
        assert_eq!(examples(&rollout).collect::<Vec<_>>(), ["web-7", "u7"]);
    }

    #[test]
    fn ended_rollout_tells_how_long_it_took() {
        let ended = Rollout {
            ended_ms: 60_000 + 7_200_000,
            ..running()
        };
        assert!(
            detail(&ended, &Style::default()).ends_with("ended 1970-01-01T02:01:00Z, took 2h\n")
        );
    }
}
