//! An agent's delivery status, as the server gives it.

use itertools::Itertools;
use proto::api::{Agent, DeliveryProblem, DeliveryState, DeliveryStatus, ReasonKind};

use crate::render::text::clean;
use crate::render::{Style, Tone};

/// The server repeats the problems as these conditions.
const CONDITIONS: [ReasonKind; 3] = [
    ReasonKind::LosingData,
    ReasonKind::Backlogged,
    ReasonKind::SourceStopped,
];

fn state_label(state: DeliveryState) -> (Tone, &'static str) {
    match state {
        DeliveryState::Unspecified | DeliveryState::Unknown => (Tone::Quiet, "unknown"),
        DeliveryState::Idle => (Tone::Quiet, "idle"),
        DeliveryState::Flowing => (Tone::Good, "flowing"),
        DeliveryState::SourceStopped => (Tone::InProgress, "source stopped"),
        DeliveryState::Backlog => (Tone::InProgress, "backlog"),
        DeliveryState::Losing => (Tone::Bad, "losing data"),
    }
}

fn problem_label(problem: &DeliveryProblem) -> (Tone, &'static str) {
    match problem.state() {
        DeliveryState::Backlog if problem.failing && problem.on_disk => {
            (Tone::Bad, "queuing on disk")
        }
        DeliveryState::Backlog if problem.failing => (Tone::Bad, "stalled backlog"),
        state => state_label(state),
    }
}

/// One or two words, for a table.
pub fn label(status: &DeliveryStatus) -> (Tone, &'static str) {
    let failing = status.problems.iter().find(|it| it.failing);
    failing.map_or_else(|| state_label(status.state()), problem_label)
}

/// The label of an agent that has a problem.
pub fn alarm(agent: &Agent) -> Option<(Tone, &'static str)> {
    let status = agent.delivery_status.as_ref()?;
    (!status.problems.is_empty()).then(|| label(status))
}

/// The problems with their amounts, or else the state. Empty if that is unknown.
pub fn describe(status: Option<&DeliveryStatus>, style: &Style) -> String {
    let Some(status) = status.filter(|it| it.state() > DeliveryState::Unknown) else {
        return String::new();
    };
    if status.problems.is_empty() {
        let (tone, label) = label(status);
        return style.paint(tone, label);
    }

    let problems = status.problems.iter();
    problems
        .map(|it| style.paint(problem_label(it).0, &clean(&it.summary)))
        .join("; ")
}

/// The conditions that the status does not already state.
pub fn other_conditions(agent: &Agent) -> Vec<String> {
    let others = agent.condition_reasons.iter();
    let others = others.filter(|it| !CONDITIONS.contains(&it.kind()));
    others.map(|it| it.message.clone()).collect()
}

#[cfg(test)]
mod tests {
    use proto::api::Reason;

    use super::*;
    use crate::render::agents::{health, tests::agent};

    fn problem(state: DeliveryState, failing: bool, on_disk: bool) -> DeliveryProblem {
        DeliveryProblem {
            state: state.into(),
            failing,
            on_disk,
            summary: "exporter otlp\u{1b} is behind".into(),
            ..DeliveryProblem::default()
        }
    }

    fn with(problems: &[DeliveryProblem]) -> Agent {
        let delivery_status = Some(DeliveryStatus {
            state: problems[0].state,
            problems: problems.to_vec(),
        });
        Agent {
            delivery_status,
            ..agent()
        }
    }

    #[test]
    fn health_names_the_worst_problem() {
        use DeliveryState::{Backlog, Losing, SourceStopped};
        let behind = problem(Backlog, false, false);
        for (problems, expected) in [
            (vec![problem(Losing, true, false)], "losing data"),
            (vec![problem(Backlog, true, false)], "stalled backlog"),
            (vec![behind.clone()], "backlog"),
            (
                vec![behind.clone(), problem(Backlog, true, true)],
                "queuing on disk",
            ),
            (vec![problem(SourceStopped, false, false)], "source stopped"),
        ] {
            assert_eq!(health(&with(&problems)).1, expected);
        }

        let unhealthy = Agent {
            healthy: false,
            ..with(&[behind])
        };
        assert!(health(&unhealthy).1.starts_with("unhealthy"));
    }

    #[test]
    fn a_problem_is_not_repeated_among_the_conditions() {
        let mut agent = with(&[problem(DeliveryState::Backlog, true, true)]);
        let conditions = [
            (ReasonKind::LosingData, "losing data: exporter otlp"),
            (ReasonKind::DuplicateUid, "duplicate uid"),
        ];
        agent.condition_reasons = Vec::from(conditions.map(|(kind, message)| Reason {
            kind: kind.into(),
            message: message.into(),
            ..Reason::default()
        }));

        let described = describe(agent.delivery_status.as_ref(), &Style::default());
        assert!(described.ends_with("is behind") && !described.contains('\u{1b}'));
        assert_eq!(other_conditions(&agent), ["duplicate uid"]);
    }
}
