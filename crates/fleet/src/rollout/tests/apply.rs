//! Applies a plan or an operator's action to the domain's rollout. The controller does the same to the stored one.

use crate::desired_state::{Rollback, Scope};
use crate::reasons::Located;
use crate::rollout::{Clock, Observed, Plan, Rollout, State, Step};

/// A change of state: one audited entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    pub from: State,
    pub to: State,
    pub cause: String,
}

impl Rollout {
    /// Returns the changes of state, in order.
    pub fn apply(&mut self, plan: &Plan) -> Vec<Transition> {
        for role in &mut self.roles {
            if let Some(soaked) = plan.soaked_ms.get(&role.name) {
                role.soaked_ms = *soaked;
            }
            if let Some(clock) = plan.clocks.get(&role.name) {
                role.clock = *clock;
            }
            if let Some(accepted) = plan.accepted.get(&role.name) {
                role.accepted.clone_from(accepted);
            }
        }
        self.inconclusive_ms = plan.inconclusive_ms;
        plan.steps
            .iter()
            .filter_map(|step| self.perform(step))
            .collect()
    }

    fn perform(&mut self, step: &Step) -> Option<Transition> {
        match step {
            Step::OpenWave { role, wave } => {
                let role = self.roles.iter_mut().find(|r| r.name == *role)?;
                role.open_waves = wave + 1;
                role.soaked_ms = 0;
                role.clock = Clock {
                    outcomes: role.clock.outcomes,
                    ..Clock::default()
                };
                None
            }
            Step::FinishRole { role } => {
                self.roles.iter_mut().find(|r| r.name == *role)?.done = true;
                None
            }
            Step::Complete => self.set(State::Completed, "No agent is outstanding"),
            Step::Stop {
                role,
                wave,
                cause,
                rollback,
            } => {
                let cause = Located::wave(role, *wave, cause).to_string();
                match rollback {
                    None => self.set(State::Halted, &cause),
                    Some(scope) => self.rollback(scope.clone(), &cause),
                }
            }
            Step::Pause { cause, blocker } => {
                let blocker = blocker
                    .as_ref()
                    .map_or(String::new(), |it| format!("{it}. "));
                self.set(State::Paused, &format!("{blocker}{cause}"))
            }
            Step::OpenRollback { role } => {
                let rollback = self.rollback.as_mut()?;
                rollback.open_roles.push(role.clone());
                None
            }
            Step::FinishRollback(result) => {
                let open: u32 = self.roles.iter().map(|role| role.open_waves).sum();
                let everything = self
                    .rollback
                    .as_ref()
                    .is_none_or(|rollback| rollback.scope == Scope::All || open <= 1);
                let next = match everything {
                    true => State::RolledBack,
                    false => State::Halted,
                };
                let moved = self.set(next, &result.cause().to_string());
                if let Some(rollback) = &mut self.rollback {
                    rollback.halted = false;
                }
                moved
            }
        }
    }

    pub fn rollback(&mut self, scope: Scope, cause: &str) -> Option<Transition> {
        let transition = self.set(State::RollingBack, cause)?;
        self.rollback = Some(Rollback {
            scope,
            open_roles: vec![],
            halted: false,
        });
        Some(transition)
    }

    /// Continues a started rollout or its rollback. The failures in `seen` no longer count: see [`Rollout::accepts`].
    pub fn resume(&mut self, seen: Option<&Observed>, cause: &str) -> Option<Transition> {
        if self.is_rollback_halted() {
            self.held = false;
            return self.set(State::RollingBack, cause);
        }
        let transition = self.set(State::Running, cause)?;
        for role in &mut self.roles {
            if let Some(seen) = seen {
                role.accepted = seen.failures_to_accept(&role.name);
            }
            role.soaked_ms = 0;
            role.clock = Clock::default();
        }
        self.inconclusive_ms = 0;
        self.rollback = None;
        self.held = false;
        Some(transition)
    }

    /// Pauses or halts it for an operator, which also suspends its gates.
    pub fn hold(&mut self, to: State, cause: &str) -> Option<Transition> {
        let moved = self.set(to, cause)?;
        self.held = true;
        Some(moved)
    }

    /// `None` if the life cycle has no such transition.
    pub fn set(&mut self, to: State, cause: &str) -> Option<Transition> {
        let from = self.state;
        if !from.can_move_to(to) {
            return None;
        }
        self.state = to;
        if let Some(rollback) = &mut self.rollback {
            rollback.halted = (from, to) == (State::RollingBack, State::Halted);
        }
        Some(Transition {
            from,
            to,
            cause: cause.to_owned(),
        })
    }
}
