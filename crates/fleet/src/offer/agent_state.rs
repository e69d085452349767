//! How far an agent is with the config that it should run.

/// [`AgentState::name`] is released: filters take it, and nodes send it to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AgentState {
    Unassigned,
    ReportOnly,
    PendingPickup,
    NotReached,
    Applying,
    Soaking,
    Converged,
    Unchanged,
    Failed,
    RolledBack,
    Refused,
    NoAnswer,
    Drifted,
    Pinned,
    Stopped,
    /// The name of a state that a node of a newer release has sent.
    Other(&'static str),
}

impl AgentState {
    pub const ALL: [AgentState; 15] = [
        Self::Unassigned,
        Self::ReportOnly,
        Self::PendingPickup,
        Self::NotReached,
        Self::Applying,
        Self::Soaking,
        Self::Converged,
        Self::Unchanged,
        Self::Failed,
        Self::RolledBack,
        Self::Refused,
        Self::NoAnswer,
        Self::Drifted,
        Self::Pinned,
        Self::Stopped,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Unassigned => "unassigned",
            Self::ReportOnly => "report only",
            Self::PendingPickup => "pending pickup",
            Self::NotReached => "not reached",
            Self::Applying => "applying",
            Self::Soaking => "soaking",
            Self::Converged => "converged",
            Self::Unchanged => "unchanged",
            Self::Failed => "failed",
            Self::RolledBack => "rolled back",
            Self::Refused => "refused",
            Self::NoAnswer => "no answer",
            Self::Drifted => "drifted",
            Self::Pinned => "pinned",
            Self::Stopped => "stopped",
            Self::Other(name) => name,
        }
    }

    pub fn named(name: &'static str) -> Self {
        let known = Self::ALL.into_iter().find(|it| it.name() == name);
        known.unwrap_or(Self::Other(name))
    }

    /// Whether the agent's config did not take.
    pub fn is_failing(self) -> bool {
        matches!(
            self,
            Self::Failed | Self::RolledBack | Self::NoAnswer | Self::Refused
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_read_back_and_a_newer_one_is_kept() {
        for state in AgentState::ALL {
            assert_eq!(AgentState::named(state.name()), state);
        }
        assert_eq!(AgentState::named("something new").name(), "something new");
    }
}
