//! Reads states in the CLI's words, which keeps the tests' expectations short.

use proto::api::{Agent, Rollout};
use proto::enums::words;
use serde_json::Value;

/// The fields that hold a state, in the CLI's JSON and in the API's.
const FIELDS: [&str; 6] = [
    "agent_state",
    "agentState",
    "revision_state",
    "revisionState",
    "rollout_state",
    "rolloutState",
];

pub trait StateName {
    /// For example, `rolled back`.
    fn state_name(&self) -> String;
}

impl StateName for Agent {
    fn state_name(&self) -> String {
        words(self.agent_state())
    }
}

impl StateName for Rollout {
    fn state_name(&self) -> String {
        words(self.rollout_state())
    }
}

/// Of an agent, a revision or a rollout. Empty for any other value, such as the `null` of a missing object.
impl StateName for Value {
    fn state_name(&self) -> String {
        let constant = FIELDS.iter().find_map(|field| self[field].as_str());
        let name = constant.and_then(|it| it.split_once("_STATE_"));
        name.map_or_else(String::new, |it| it.1.replace('_', " ").to_lowercase())
    }
}
