//! A rollout's states and the transitions between them.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum State {
    /// Its member lists are being built.
    Planned,
    #[strum(serialize = "awaiting approval")]
    AwaitingApproval,
    Running,
    /// Waits for an operator to resume it.
    Paused,
    /// Stopped by a gate, an operator or a restore.
    Halted,
    #[strum(serialize = "rolling back")]
    RollingBack,
    #[strum(serialize = "rolled back")]
    RolledBack,
    /// Every member has converged or is a named exception.
    Completed,
    /// Cancelled before anything was offered.
    Aborted,
    /// Replaced by a newer revision's rollout.
    Superseded,
}

// === impl State ===

impl State {
    pub const ALL: [State; 10] = [
        State::Planned,
        State::AwaitingApproval,
        State::Running,
        State::Paused,
        State::Halted,
        State::RollingBack,
        State::RolledBack,
        State::Completed,
        State::Aborted,
        State::Superseded,
    ];

    pub fn can_move_to(self, next: State) -> bool {
        use State::{
            Aborted, AwaitingApproval, Completed, Halted, Paused, Planned, RolledBack, RollingBack,
            Running, Superseded,
        };
        match self {
            Planned => matches!(next, AwaitingApproval | Running | Halted | Aborted),
            AwaitingApproval => matches!(next, Running | Halted | Aborted),
            Running => matches!(next, Paused | Halted | RollingBack | Completed | Superseded),
            Paused => matches!(next, Running | Halted | RollingBack | Superseded),
            // A rollout that a restore halted before it started returns to its earlier state, or is aborted.
            Halted => matches!(
                next,
                Running | RollingBack | Superseded | Planned | AwaitingApproval | Aborted
            ),
            RollingBack => matches!(next, RolledBack | Halted),
            RolledBack | Completed | Aborted | Superseded => false,
        }
    }

    /// The state after a restore; `None` if it is unchanged. An open rollout halts until an operator has reviewed it.
    /// That includes one that has not started, so that approvals from before the restore cannot start it.
    pub fn restored(self) -> Option<State> {
        let is_open = self != State::Halted && !self.is_final();
        is_open.then_some(State::Halted)
    }

    /// The state after an operator resumes it. A rollout that a restore halted before it started must start normally:
    /// it waits for any missing approvals and is checked against its preview.
    pub fn resumed(has_begun: bool, needs_approval: bool) -> State {
        match (has_begun, needs_approval) {
            (true, _) => State::Running,
            (false, true) => State::AwaitingApproval,
            (false, false) => State::Planned,
        }
    }

    /// Whether a manual check can be approved or rejected. A paused rollout may be waiting for exactly that, so the
    /// decision is stored and applies when it resumes.
    pub fn accepts_manual_checks(self) -> bool {
        matches!(self, State::Running | State::Paused)
    }

    /// Whether a rejected manual check still counts after resuming from this state. A rejection that halted the rollout
    /// is cleared, so that the check is requested again. One made during a pause has not taken effect yet.
    pub fn keeps_rejections(self) -> bool {
        self == State::Paused
    }

    pub fn is_final(self) -> bool {
        State::ALL.iter().all(|next| !self.can_move_to(*next))
    }

    pub fn name(self) -> &'static str {
        self.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_final_state_has_no_transitions() {
        let ends = State::ALL.into_iter().filter(|state| state.is_final());
        assert_eq!(
            ends.map(State::name).collect::<Vec<_>>(),
            ["rolled back", "completed", "aborted", "superseded"]
        );
        assert!(!State::Planned.can_move_to(State::Completed));
    }

    #[test]
    fn a_restore_halts_every_open_rollout() {
        for state in State::ALL {
            let restored = state.restored();
            let is_unchanged = state.is_final() || state == State::Halted;
            assert_eq!(restored.is_none(), is_unchanged, "{state:?}");
            assert!(restored.is_none_or(|to| to == state || state.can_move_to(to)));
            assert!(restored.is_none_or(|to| to == State::Halted));
        }
    }

    #[test]
    fn resuming_after_a_restore_returns_to_the_earlier_state() {
        for (has_begun, needs_approval, to) in [
            (true, false, State::Running),
            (true, true, State::Running),
            (false, true, State::AwaitingApproval),
            (false, false, State::Planned),
        ] {
            assert_eq!(State::resumed(has_begun, needs_approval), to);
            assert!(State::Halted.can_move_to(to), "{to:?}");
        }
    }

    #[test]
    fn a_manual_check_decided_during_a_pause_is_kept() {
        let states = State::ALL
            .into_iter()
            .filter(|state| state.accepts_manual_checks());
        assert_eq!(states.collect::<Vec<_>>(), [State::Running, State::Paused]);
        assert!(State::Paused.keeps_rejections() && !State::Halted.keeps_rejections());
    }

    #[test]
    fn every_state_has_a_name_and_is_reachable() {
        for state in State::ALL {
            assert!(!state.name().is_empty());
            let reached = State::ALL.iter().any(|from| from.can_move_to(state));
            assert!(reached || state == State::Planned, "{state:?}");
        }
    }
}
