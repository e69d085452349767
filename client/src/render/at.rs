//! What ran where at a given time.

use comfy_table::Cell;
use proto::api;

use crate::render::Look;
use crate::render::table::table;
use crate::render::text::{clean, or_dash, revision, short, timestamp};

/// `agents at`: the time, and the agents as they were then.
pub fn at(answer: &api::AgentsAtResponse, look: &Look) -> String {
    let title = format!("at {}\n", timestamp(answer.at_ms));
    if answer.agents.is_empty() {
        return title + "no agents match\n";
    }
    let notes = look.wide || answer.agents.iter().any(|agent| !agent.note.is_empty());
    let mut headers = vec!["NAME", "ROLE", "CONFIG", "STATE", "SINCE", "HEALTH", "LINK"];
    let ran = answer.agents.iter().any(|agent| !agent.ran.is_empty());
    headers.extend(ran.then_some("RAN"));
    headers.extend(look.wide.then_some("UID"));
    headers.extend(notes.then_some("NOTE"));
    let rows = answer
        .agents
        .iter()
        .map(|agent| row(agent, (ran, notes), look));
    title + &table(&headers, rows)
}

fn row(agent: &api::AgentAt, (ran, notes): (bool, bool), look: &Look) -> Vec<Cell> {
    let role = match (agent.family.as_str(), agent.revision) {
        ("", _) => "-".to_owned(),
        (family, 0) => format!("{}/{}", clean(family), clean(&agent.role)),
        (family, number) => format!(
            "{}/{} {}",
            clean(family),
            clean(&agent.role),
            revision(number)
        ),
    };
    let name = match agent.name.as_str() {
        "" => clean(&agent.uid),
        name => clean(name),
    };
    let state = match agent.state.as_str() {
        "" => Cell::new("-"),
        state => look.state_cell(state),
    };
    let mut row = vec![
        name.into(),
        role.into(),
        short(&agent.delivery_hash).into(),
        state,
        timestamp(agent.since_ms).into(),
        or_dash(&agent.health).into(),
        or_dash(&agent.link).into(),
    ];
    row.extend(ran.then(|| Cell::new(or_dash(&agent.ran))));
    row.extend(look.wide.then(|| Cell::new(clean(&agent.uid))));
    row.extend(notes.then(|| Cell::new(or_dash(&agent.note))));
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_stand_as_they_were_and_what_is_not_known_says_why() {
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
        let mut answer = api::AgentsAtResponse {
            at_ms: 1_788_271_320_000,
            agents: vec![known, unknown],
        };
        assert_eq!(
            at(&answer, &Look::default()),
            "\
at 2026-09-01T14:02:00Z
NAME    ROLE           CONFIG         STATE       SINCE                  HEALTH    LINK        NOTE
web-1   pii/agent r3   0123456789ab   converged   2026-09-01T12:00:00Z   healthy   connected   -
u2      -              -              -           -                      -         -           not registered yet
"
        );
        answer.agents.truncate(1);
        answer.agents[0].state = "rolled back by the agent".into();
        answer.agents[0].ran = "pii/agent r2".into();
        let shown = at(&answer, &Look::default());
        assert!(
            shown.lines().nth(1).unwrap().ends_with("LINK        RAN"),
            "{shown}"
        );
        assert!(
            shown.lines().nth(2).unwrap().ends_with("pii/agent r2"),
            "{shown}"
        );
        answer.agents.clear();
        assert_eq!(
            at(&answer, &Look::default()),
            "at 2026-09-01T14:02:00Z\nno agents match\n"
        );
    }
}
