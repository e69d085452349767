//! How far an agent is with the config that it should run.

/// [`AgentState::name`] is released: filters take it, and nodes send it to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum AgentState {
    Unassigned,
    #[strum(serialize = "report only")]
    ReportOnly,
    #[strum(serialize = "pending pickup")]
    PendingPickup,
    #[strum(serialize = "not reached")]
    NotReached,
    Applying,
    Soaking,
    Converged,
    Unchanged,
    Failed,
    #[strum(serialize = "rolled back")]
    RolledBack,
    Refused,
    #[strum(serialize = "no answer")]
    NoAnswer,
    Drifted,
    Pinned,
    Stopped,
    /// The name of a state that a node of a newer release has sent.
    #[strum(transparent)]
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
        self.into()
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
