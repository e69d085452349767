//! Reads the API's enum fields. A server of the first release fills only the deprecated string beside each enum, so an
//! unspecified value falls back to that string. Responses are not modified, because `-o json` prints them as received.

use proto::api::{self, AgentState, Connection, RolloutState, Severity, WindowState};

pub fn agent_state(agent: &api::Agent) -> AgentState {
    let legacy = AgentState::from_str_name(&proto_name("AGENT_STATE", &agent.state));
    or_legacy(agent.agent_state(), legacy)
}

/// What the rollout waits for. The sentences of an older server become reasons without a kind.
pub fn waits(rollout: &api::Rollout) -> Vec<api::Reason> {
    let typed = |waiting: &api::WaitingReason| waiting.why.clone();
    let untyped = |what| api::Reason {
        message: format!("waits for {what}"),
        ..api::Reason::default()
    };
    match rollout
        .waiting_reasons
        .iter()
        .map(typed)
        .collect::<Option<Vec<_>>>()
    {
        Some(reasons) if !reasons.is_empty() => reasons,
        _ => rollout.waiting.iter().map(untyped).collect(),
    }
}

pub fn connection(agent: &api::Agent) -> Connection {
    let legacy = Connection::from_str_name(&proto_name("CONNECTION", &agent.link));
    or_legacy(agent.connection(), legacy)
}

pub fn is_error(finding: &api::Finding) -> bool {
    let legacy = Severity::from_str_name(&proto_name("SEVERITY", &finding.severity));
    or_legacy(finding.level(), legacy) == Severity::Error
}

pub fn rollout_state(rollout: &api::Rollout) -> RolloutState {
    let legacy = RolloutState::from_str_name(&proto_name("ROLLOUT_STATE", &rollout.state));
    or_legacy(rollout.rollout_state(), legacy)
}

pub fn freeze_state(freeze: &api::Freeze) -> WindowState {
    or_legacy(freeze.freeze_state(), window_state(&freeze.state))
}

pub fn pin_state(pin: &api::Pin) -> WindowState {
    or_legacy(pin.pin_state(), window_state(&pin.state))
}

fn window_state(name: &str) -> Option<WindowState> {
    match name {
        "holds" => Some(WindowState::Active),
        "over" => Some(WindowState::Ended),
        _ => None,
    }
}

fn proto_name(prefix: &str, name: &str) -> String {
    format!("{prefix}_{}", name.replace(' ', "_").to_uppercase())
}

fn or_legacy<E: Default + PartialEq>(typed: E, legacy: Option<E>) -> E {
    legacy.filter(|_| typed == E::default()).unwrap_or(typed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_string_is_read_only_if_the_enum_is_unspecified() {
        let read = |typed: RolloutState, name: &str| {
            rollout_state(&api::Rollout {
                rollout_state: typed.into(),
                state: name.into(),
                ..Default::default()
            })
        };
        use RolloutState::*;
        assert_eq!(read(Halted, "running"), Halted);
        assert_eq!(read(Unspecified, "awaiting approval"), AwaitingApproval);
        assert_eq!(read(Unspecified, "from a newer release"), Unspecified);
    }
}
