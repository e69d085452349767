//! An agent's delivery status, as the server gives it.

use proto::api::{Agent, DeliveryProblem, DeliveryState, DeliveryStatus, ReasonKind};

use crate::render::text::clean;
use crate::render::{Style, Tone};

/// The server repeats the problems as these conditions, for clients of earlier releases.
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

/// The label of an agent that has a problem. A server before 0.6.0 sends only a condition.
pub fn alarm(agent: &Agent) -> Option<(Tone, &'static str)> {
    let Some(status) = &agent.delivery_status else {
        let mut conditions = agent.condition_reasons.iter();
        let is_losing = conditions.any(|it| it.kind() == ReasonKind::LosingData);
        return is_losing.then(|| state_label(DeliveryState::Losing));
    };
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
    let problems = problems.map(|it| style.paint(problem_label(it).0, &clean(&it.summary)));
    Vec::from_iter(problems).join("; ")
}

/// The conditions that the status does not already state.
pub fn other_conditions(agent: &Agent) -> Vec<String> {
    let is_stated = |condition: &str| {
        let mut reasons = agent.condition_reasons.iter();
        agent.delivery_status.is_some()
            && reasons.any(|it| CONDITIONS.contains(&it.kind()) && it.message == condition)
    };
    let others = agent.conditions.iter().filter(|it| !is_stated(it));
    others.cloned().collect()
}

#[cfg(test)]
mod tests {
    use proto::api::Reason;

    use super::*;
    use crate::render::agents::{health, tests::agent};

    const RELEASED: &str = "losing data: exporter otlp (logs) has sent nothing for 2m";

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
    fn the_released_condition_is_shown_only_without_a_status() {
        let mut agent = with(&[problem(DeliveryState::Backlog, true, true)]);
        agent.conditions = vec![RELEASED.into(), "duplicate uid".into()];
        agent.condition_reasons = vec![Reason {
            kind: ReasonKind::LosingData.into(),
            message: RELEASED.into(),
            ..Reason::default()
        }];
        let described = describe(agent.delivery_status.as_ref(), &Style::default());
        assert!(described.ends_with("is behind") && !described.contains('\u{1b}'));
        assert_eq!(other_conditions(&agent), ["duplicate uid"]);

        agent.delivery_status = None;
        assert_eq!(health(&agent).1, "losing data");
        assert_eq!(other_conditions(&agent), agent.conditions);
    }
}
