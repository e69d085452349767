//! What Muster is told: one OpAMP session that outlasts the Supervisors behind it.

use std::collections::VecDeque;

use proto::opamp::{AgentCapabilities, AgentToServer, PackageStatuses};
use proto::{cancel, pair};

const PACKAGES: u64 =
    AgentCapabilities::AcceptsPackages as u64 | AgentCapabilities::ReportsPackageStatuses as u64;

/// More messages than this are replaced by the latest state.
const QUEUED_MAX: usize = 16;

#[derive(Default)]
pub struct Session {
    /// The Supervisor stops only to start again, so the agent does not leave.
    pub is_swapping: bool,
    /// Nothing follows what is queued.
    pub is_over: bool,
    /// The latest value of each field. It has no package status until the first offer, so after a restart Muster still
    /// has the status of an interrupted install, and offers it again.
    state: AgentToServer,
    queue: VecDeque<AgentToServer>,
    sequence: u64,
}

impl Session {
    pub fn relay(&mut self, mut message: AgentToServer) {
        if self.is_swapping {
            message.agent_disconnect = None;
        }
        let state = &mut self.state;
        // Each full report has a description.
        let is_full = message.agent_description.is_some();
        message.package_statuses = state.package_statuses.clone().filter(|_| is_full);
        if message.capabilities != 0 {
            state.capabilities = message.capabilities | PACKAGES;
        }
        state.instance_uid = message.instance_uid.clone();
        state.agent_disconnect = message.agent_disconnect;
        keep(&mut state.agent_description, &message.agent_description);
        keep(&mut state.health, &message.health);
        keep(&mut state.effective_config, &message.effective_config);
        keep(
            &mut state.remote_config_status,
            &message.remote_config_status,
        );
        keep(&mut state.custom_capabilities, &message.custom_capabilities);
        keep(
            &mut state.available_components,
            &message.available_components,
        );
        self.push(message);
    }

    pub fn report(&mut self, statuses: PackageStatuses) {
        self.state.package_statuses = Some(statuses.clone());
        self.push(AgentToServer {
            instance_uid: self.state.instance_uid.clone(),
            package_statuses: Some(statuses),
            ..Default::default()
        });
    }

    fn push(&mut self, message: AgentToServer) {
        self.queue.push_back(message);
        if self.queue.len() > QUEUED_MAX {
            self.catch_up();
        }
    }

    /// Whether a Supervisor has said who the agent is.
    pub fn has_begun(&self) -> bool {
        !self.state.instance_uid.is_empty()
    }

    pub fn instance_uid(&self) -> Vec<u8> {
        self.state.instance_uid.to_vec()
    }

    /// Replaces the queue with one full report, so that Muster does not take old messages for news.
    pub fn catch_up(&mut self) {
        self.queue = [self.state.clone()].into();
    }

    pub fn pop(&mut self) -> Option<AgentToServer> {
        let mut message = self.queue.pop_front()?;
        message.capabilities = self.state.capabilities;
        // Each list replaces the one before, so it has the Supervisor's capabilities too.
        if message.agent_description.is_some() || message.custom_capabilities.is_some() {
            let mut custom = self.state.custom_capabilities.clone().unwrap_or_default();
            let own = [cancel::CAPABILITY, pair::CAPABILITY];
            custom.capabilities.extend(own.map(str::to_owned));
            message.custom_capabilities = Some(custom);
        }
        message.sequence_num = self.sequence;
        self.sequence += 1;
        Some(message)
    }
}

fn keep<T: Clone>(known: &mut Option<T>, reported: &Option<T>) {
    if reported.is_some() {
        known.clone_from(reported);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first() -> AgentToServer {
        AgentToServer {
            capabilities: 1,
            agent_description: Some(Default::default()),
            ..Default::default()
        }
    }

    #[test]
    fn a_swap_neither_ends_the_session_nor_begins_one() {
        let goodbye = AgentToServer {
            agent_disconnect: Some(Default::default()),
            ..Default::default()
        };
        let mut session = Session::default();
        session.relay(first());
        session.report(PackageStatuses::default());
        session.is_swapping = true;
        session.relay(goodbye.clone());
        session.relay(first());
        session.is_swapping = false;
        session.relay(goodbye);
        for number in 0..5 {
            let sent = session.pop().unwrap();
            assert_eq!((sent.sequence_num, sent.capabilities), (number, 0x19));
            assert_eq!(sent.package_statuses.is_some(), number == 1 || number == 3);
            assert_eq!(
                sent.custom_capabilities.is_some(),
                number == 0 || number == 3
            );
            assert_eq!(sent.agent_disconnect.is_some(), number == 4);
        }
    }

    #[test]
    fn a_long_outage_keeps_the_state_and_a_bounded_queue() {
        let mut session = Session::default();
        session.relay(first());
        session.report(PackageStatuses::default());
        (0..1000).for_each(|_| session.relay(AgentToServer::default()));
        assert!(session.queue.len() <= QUEUED_MAX);
        let sent = session.pop().unwrap();
        assert!(sent.agent_description.is_some() && sent.package_statuses.is_some());
    }
}
