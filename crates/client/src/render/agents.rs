//! The output of `muster agents list`.

pub mod delivery;
pub mod usage;

use comfy_table::Cell;
use proto::api::{self, AgentState, Connection};
use proto::enums::words;

use crate::render::table::table;
use crate::render::text::{
    age, assignment, clean, key_values, name_or_uid, or_dash, plural, thousands,
};
use crate::render::{Style, Tone};

/// Column widths in characters. `-o wide` does not truncate.
const ERROR_WIDTH: usize = 80;
const LABELS_WIDTH: usize = 40;

/// The LABELS and ERROR columns appear only if some agent has a value. `filtered` selects the hint for an empty list.
pub fn list(response: &api::ListAgentsResponse, filtered: bool, style: &Style) -> String {
    let agents = &response.agents;
    if agents.is_empty() {
        return no_agents(filtered).to_owned();
    }
    let extra = Extra {
        labels: style.wide || agents.iter().any(|agent| !agent.labels.is_empty()),
        error: style.wide || agents.iter().any(|agent| !agent.error.is_empty()),
    };
    let mut headers = vec![
        "NAME",
        "VERSION",
        "OS/ARCH",
        "ROLE",
        "STATE",
        "HEALTH",
        "LAST SEEN",
    ];
    if style.wide {
        headers.extend(["UID", "SERVICE", "TRANSPORT", "CONDITIONS"]);
    }
    headers.extend(extra.labels.then_some("LABELS"));
    headers.extend(extra.error.then_some("ERROR"));
    table(
        &headers,
        agents.iter().map(|agent| row(agent, extra, style)),
    )
}

fn no_agents(filtered: bool) -> &'static str {
    if filtered {
        "no agents match; `muster agents list` shows all, `muster agents count --by state` their states\n"
    } else {
        "no agents yet; `muster supervisor-config --version V` prints a config that connects one\n"
    }
}

/// A notice for stderr if the list is truncated or some partitions could not be read.
pub fn list_note(response: &api::ListAgentsResponse) -> Option<String> {
    let shown = response.agents.len() as u64;
    let mut notes = Vec::new();
    if shown < response.total {
        notes.push(format!(
            "{} of {}; --limit 0 prints all",
            thousands(shown),
            plural(response.total, "agent")
        ));
    }
    notes.extend(super::unreadable::warnings(&response.unreadable));
    (!notes.is_empty()).then(|| notes.join("\n"))
}

/// A disconnected agent's last health report is outdated, so its health is shown as unknown.
pub fn health(agent: &api::Agent) -> (Tone, String) {
    if is_disconnected(agent) {
        return (Tone::Quiet, "unknown".to_owned());
    }

    // A collector's own bad report says more than a warning about delivery.
    let alarm = delivery::alarm(agent).filter(|it| agent.healthy || matches!(it.0, Tone::Bad));
    match (alarm, agent.healthy, agent.health_status.is_empty()) {
        (Some((tone, label)), ..) => (tone, label.to_owned()),
        (None, true, _) => (Tone::Good, "healthy".to_owned()),
        (None, false, true) => (Tone::Bad, "unhealthy".to_owned()),
        (None, false, false) => (
            Tone::Bad,
            format!("unhealthy ({})", clean(&agent.health_status)),
        ),
    }
}

/// The problems with delivery, then the other conditions.
fn conditions(agent: &api::Agent) -> Vec<String> {
    let problems = agent.delivery_status.iter().flat_map(|it| &it.problems);
    let problems = problems.map(|it| it.summary.clone());
    problems.chain(delivery::other_conditions(agent)).collect()
}

fn is_disconnected(agent: &api::Agent) -> bool {
    matches!(agent.connection(), Connection::Lost | Connection::Left)
}

/// The time since the agent's last report, such as `12s`, or `3m (lost)` if it is disconnected.
pub fn last_seen(agent: &api::Agent) -> String {
    let seen = age(agent.last_seen_ms_ago);
    match is_disconnected(agent) {
        true => format!("{seen} ({})", words(agent.connection())),
        false => seen,
    }
}

/// A suffix for the STATE column, such as ` (drift: content, version)`. Empty without drift.
fn drift(agent: &api::Agent) -> String {
    if agent.drift_kinds.is_empty() {
        return String::new();
    }
    let kinds = Vec::from_iter(agent.drift_kinds().map(words)).join(", ");
    if agent.agent_state() == AgentState::Drifted {
        format!(" ({kinds})")
    } else {
        format!(" (drift: {kinds})")
    }
}

/// Which optional columns the table has.
#[derive(Clone, Copy)]
struct Extra {
    labels: bool,
    error: bool,
}

fn row(agent: &api::Agent, extra: Extra, style: &Style) -> Vec<Cell> {
    let platform = match (agent.os.as_str(), agent.arch.as_str()) {
        ("", "") => "-".to_owned(),
        (os, arch) => format!("{}/{}", or_dash(os), or_dash(arch)),
    };
    let (tone, health) = health(agent);
    let mut row = vec![
        name_or_uid(&agent.name, &agent.uid).into(),
        or_dash(&agent.version).into(),
        platform.into(),
        assignment(&agent.family, &agent.role, agent.revision).into(),
        style.state_cell_with(&words(agent.agent_state()), &drift(agent)),
        style.cell(tone, &health),
        last_seen(agent).into(),
    ];
    if style.wide {
        row.extend([
            clean(&agent.uid).into(),
            or_dash(&agent.service).into(),
            or_dash(&agent.transport).into(),
            or_dash(&conditions(agent).join(", ")).into(),
        ]);
    }
    if extra.labels {
        row.push(style.fit(key_values(&agent.labels), LABELS_WIDTH).into());
    }
    if extra.error {
        row.push(style.fit(or_dash(&agent.error), ERROR_WIDTH).into());
    }
    row
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn agent() -> api::Agent {
        api::Agent {
            uid: "0192f3a0-0000-7000-8000-000000000001".into(),
            name: "web-1".into(),
            version: "0.160.0".into(),
            os: "linux".into(),
            arch: "amd64".into(),
            connection: Connection::Connected.into(),
            healthy: true,
            agent_state: AgentState::Converged.into(),
            family: "pii".into(),
            role: "agent".into(),
            revision: 7,
            last_seen_ms_ago: 12_000,
            ..Default::default()
        }
    }

    #[test]
    fn row_shows_assignment_state_and_health() {
        let lost = api::Agent {
            name: "db-1".into(),
            connection: Connection::Lost.into(),
            family: String::new(),
            agent_state: AgentState::Unassigned.into(),
            healthy: false,
            health_status: "StatusFatalError".into(),
            last_seen_ms_ago: 180_000,
            ..agent()
        };
        let unhealthy = api::Agent {
            name: "db-2".into(),
            connection: Connection::Connected.into(),
            ..lost.clone()
        };
        let response = api::ListAgentsResponse {
            agents: vec![agent(), lost, unhealthy],
            total: 3,
            ..Default::default()
        };
        assert_eq!(
            list(&response, false, &Style::default()),
            "\
NAME    VERSION   OS/ARCH       ROLE           STATE        HEALTH                         LAST SEEN
web-1   0.160.0   linux/amd64   pii/agent r7   converged    healthy                        12s
db-1    0.160.0   linux/amd64   -              unassigned   unknown                        3m (lost)
db-2    0.160.0   linux/amd64   -              unassigned   unhealthy (StatusFatalError)   3m
"
        );
        assert_eq!(list_note(&response), None);
    }

    #[test]
    fn label_and_error_columns_appear_when_needed() {
        let labelled = api::Agent {
            labels: [("env".to_owned(), "prod".to_owned())].into(),
            error: "e".repeat(200),
            ..agent()
        };
        let response = api::ListAgentsResponse {
            agents: vec![agent(), labelled],
            ..Default::default()
        };
        let text = list(&response, false, &Style::default());
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].ends_with("LAST SEEN   LABELS     ERROR"), "{text}");
        assert!(lines[1].ends_with("12s         -          -"), "{text}");
        assert!(lines[2].contains("12s         env=prod   eee"), "{text}");
        assert!(lines[2].ends_with("e…"), "{text}");
        assert!(list(&response, false, &Style::wide()).contains(&"e".repeat(200)));
    }

    #[test]
    fn drift_kinds_follow_the_state() {
        let drifted = |state: AgentState| api::Agent {
            agent_state: state.into(),
            drift_kinds: vec![
                api::DriftKind::Content.into(),
                api::DriftKind::Version.into(),
            ],
            ..agent()
        };
        let response = api::ListAgentsResponse {
            agents: vec![drifted(AgentState::Drifted), drifted(AgentState::Converged)],
            ..Default::default()
        };
        let text = list(&response, false, &Style::default());
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[1].contains("drifted (content, version)   "), "{text}");
        assert!(
            lines[2].contains("converged (drift: content, version)   "),
            "{text}"
        );
    }

    #[test]
    fn wide_adds_uid_and_error() {
        let response = api::ListAgentsResponse {
            agents: vec![agent()],
            ..Default::default()
        };
        let text = list(&response, false, &Style::wide());
        assert!(
            text.contains("UID") && text.contains("0192f3a0-0000-7000-8000-000000000001"),
            "{text}"
        );
    }

    #[test]
    fn an_incomplete_list_gets_a_notice() {
        let response = api::ListAgentsResponse {
            agents: vec![agent()],
            total: 9_412,
            unreadable: vec![api::UnreadablePartition {
                name: "eu/3".into(),
                missing: true,
                ..Default::default()
            }],
            ..Default::default()
        };
        let note = list_note(&response).unwrap();
        assert!(
            note.contains("1 of 9,412 agents; --limit 0 prints all"),
            "{note}"
        );
        assert!(note.contains("\nwarning: "), "{note}");
    }
}
