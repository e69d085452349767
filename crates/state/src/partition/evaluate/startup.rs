//! Holds back offers and restart commands while a Supervisor starts.
//!
//! A Supervisor connects before it has composed its initial config. That config overwrites any offer that arrives in
//! between, and the Supervisor still reports the offer as APPLIED.

use proto::opamp::{AgentCapabilities, AgentToServer, ComponentHealth};

use super::Evaluator;

/// Shorter than a Supervisor's 30 s interval, so that the first heartbeat ends the wait if its collector hangs.
pub(super) const STARTUP_TIMEOUT_MS: u64 = 20_000;

/// A collector reports this just before its config. Waiting for that config shows what the host runs without Muster.
const STARTING: &str = "StatusStarting";

impl Evaluator<'_> {
    /// Begins the wait at a first message that says nothing about the collector, and ends it at one that does.
    pub(super) fn track_startup(&mut self, message: &AgentToServer) {
        // Without heartbeats, there might never be a message to end the wait.
        let needed = AgentCapabilities::ReportsEffectiveConfig as u64
            | AgentCapabilities::ReportsHeartbeat as u64;
        let can_wait = self.agent.capabilities & needed == needed;
        let now_ms = self.ctx.now_ms;
        if reports_on_collector(message) {
            self.agent.starting_since_ms = 0;
        } else if can_wait && message.health.is_some() && self.starts_session(message) {
            self.agent.starting_since_ms = now_ms;
        } else if now_ms.abs_diff(self.agent.starting_since_ms) >= STARTUP_TIMEOUT_MS {
            self.agent.starting_since_ms = 0;
        }
    }

    pub(super) fn is_starting(&self) -> bool {
        // Reports under a duplicate uid are ignored, so none would end the wait.
        self.agent.starting_since_ms != 0 && !self.agent.duplicate
    }

    /// Whether the agent was starting before this report. If so, it has had no offer in this session.
    pub(super) fn was_starting(&self) -> bool {
        self.before.is_some_and(|it| it.starting_since_ms != 0)
    }
}

/// A starting Supervisor sends an empty health report. Its effective config is blank or, in newer versions, absent.
fn reports_on_collector(message: &AgentToServer) -> bool {
    let has_health = message.health.as_ref().is_some_and(|it| {
        *it != ComponentHealth::default()
            && (it.healthy || it.status != STARTING || !it.last_error.is_empty())
    });
    let has_config = message
        .effective_config
        .iter()
        .filter_map(|effective| effective.config_map.as_ref())
        .flat_map(|map| map.config_map.values())
        .any(|file| !file.body.trim_ascii().is_empty());
    has_health || has_config
}
