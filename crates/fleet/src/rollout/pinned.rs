//! Refuses a rollout in which so many agents are pinned that it would prove nothing, or would break a dependent role.

use super::{Direction, Role, Rollout};
use primitives::wording::plural;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeldByPins {
    /// The revision would become stable although no agent runs it.
    #[error(
        "every agent that would change is pinned ({}): end the pins first (`muster pin list`)",
        plural(*.0, "agent")
    )]
    AllAgents(u64),
    /// A dependent role would send data that the pinned role cannot accept yet.
    #[error(
        "pins hold all of role {role} that would change ({}), and role {dependent} relies on it: end them first (`muster pin \
         list`), or leave role {role} as it is",
        plural(*agents, "agent")
    )]
    Role {
        role: String,
        agents: u64,
        dependent: String,
    },
}

impl Rollout {
    /// Refuses a forward rollout if pins hold every changing agent, or all those of a role that another depends on.
    ///
    /// `pinned` counts a role's pinned members that would change, or returns 0 if any member already has the config.
    pub fn check_pins(&self, pinned: impl Fn(&Role) -> u64) -> Result<(), HeldByPins> {
        if self.direction == Direction::Back {
            return Ok(());
        }
        let idle = self.roles.iter().filter(|role| role.wave_ends.is_empty());
        let pinned: Vec<(&Role, u64)> = idle.map(|role| (role, pinned(role))).collect();
        let all: u64 = pinned.iter().map(|(_, agents)| agents).sum();
        if all > 0 && pinned.len() == self.roles.len() {
            return Err(HeldByPins::AllAgents(all));
        }
        for (role, agents) in pinned.into_iter().filter(|(_, agents)| *agents > 0) {
            let changing = self
                .roles
                .iter()
                .filter(|other| !other.wave_ends.is_empty());
            let mut dependent = changing.filter(|other| {
                self.predecessors(other, self.direction, |_| true)
                    .contains(&role)
            });
            if let Some(dependent) = dependent.next() {
                return Err(HeldByPins::Role {
                    role: role.name.clone(),
                    agents,
                    dependent: dependent.name.clone(),
                });
            }
        }
        Ok(())
    }
}
