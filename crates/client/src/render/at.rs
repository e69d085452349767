//! The output of `muster agents at`: what each agent was running at a past time.

use comfy_table::Cell;
use proto::api;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{assignment, clean, name_or_uid, or_dash, short, timestamp};

pub fn at(response: &api::AgentsAtResponse, style: &Style) -> String {
    let title = format!("at {}\n", timestamp(response.at_ms));
    if response.agents.is_empty() {
        return title + "no agents match\n";
    }
    let notes = style.wide || response.agents.iter().any(|agent| !agent.note.is_empty());
    let mut headers = vec!["NAME", "ROLE", "CONFIG", "STATE", "SINCE", "HEALTH", "LINK"];
    let ran = response.agents.iter().any(|agent| !agent.ran.is_empty());
    headers.extend(ran.then_some("RAN"));
    headers.extend(style.wide.then_some("UID"));
    headers.extend(notes.then_some("NOTE"));
    let rows = response
        .agents
        .iter()
        .map(|agent| row(agent, (ran, notes), style));
    title + &table(&headers, rows)
}

fn row(agent: &api::AgentAt, (ran, notes): (bool, bool), style: &Style) -> Vec<Cell> {
    let role = assignment(&agent.family, &agent.role, agent.revision);
    let state = match agent.state.as_str() {
        "" => Cell::new("-"),
        state => style.state_cell(state),
    };
    let mut row = vec![
        name_or_uid(&agent.name, &agent.uid).into(),
        role.into(),
        short(&agent.delivery_hash).into(),
        state,
        timestamp(agent.since_ms).into(),
        or_dash(&agent.health).into(),
        or_dash(&agent.link).into(),
    ];
    row.extend(ran.then(|| Cell::new(or_dash(&agent.ran))));
    row.extend(style.wide.then(|| Cell::new(clean(&agent.uid))));
    row.extend(notes.then(|| Cell::new(or_dash(&agent.note))));
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn past_states_are_listed_and_unknown_ones_have_a_note() {
        let known = api::AgentAt {
            uid: "u1".into(),
            name: "web-1".into(),
            link: "connected".into(),
            health: "healthy".into(),
            delivery_hash: "0123456789abcdef".into(),
            family: "pii".into(),
            role: "agent".into(),
            revision: 3,
            state: "converged".into(),
            since_ms: 1_788_264_000_000,
            ..Default::default()
        };
        let unknown = api::AgentAt {
            uid: "u2".into(),
            note: "not registered yet".into(),
            ..Default::default()
        };
        let mut response = api::AgentsAtResponse {
            at_ms: 1_788_271_320_000,
            agents: vec![known, unknown],
        };
        assert_eq!(
            at(&response, &Style::default()),
            "\
at 2026-09-01T14:02:00Z
NAME    ROLE           CONFIG         STATE       SINCE                  HEALTH    LINK        NOTE
web-1   pii/agent r3   0123456789ab   converged   2026-09-01T12:00:00Z   healthy   connected   -
u2      -              -              -           -                      -         -           not registered yet
"
        );
        response.agents.truncate(1);
        response.agents[0].state = "rolled back by the agent".into();
        response.agents[0].ran = "pii/agent r2".into();
        let shown = at(&response, &Style::default());
        assert!(
            shown.lines().nth(1).unwrap().ends_with("LINK        RAN"),
            "{shown}"
        );
        assert!(
            shown.lines().nth(2).unwrap().ends_with("pii/agent r2"),
            "{shown}"
        );
        response.agents.clear();
        assert_eq!(
            at(&response, &Style::default()),
            "at 2026-09-01T14:02:00Z\nno agents match\n"
        );
    }
}
