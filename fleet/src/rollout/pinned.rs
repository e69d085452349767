//! Where pins hold so many that the rest of a rollout would prove nothing, or harm others.

use super::{Direction, Role, Rollout};
use crate::wording::plural;

/// Why a rollout is not opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeldByPins {
    /// Nobody would run the revision, and it would be stable all the same.
    #[error(
        "every agent that would change is pinned ({}): end the pins first (`muster pin list`)",
        plural(*.0, "agent")
    )]
    Everybody(u64),
    /// Others would send it what it does not take yet.
    #[error(
        "pins hold all of role {role} that would change ({}), and role {relies} relies on it: end them first (`muster pin \
         list`), or leave role {role} as it is",
        plural(*agents, "agent")
    )]
    Role {
        /// Who is held.
        role: String,
        /// How many of them.
        agents: u64,
        /// Who would go in spite of that.
        relies: String,
    },
}

impl Rollout {
    /// Refuses a rollout in which pins hold everybody, or a whole role that another one relies on. `held`: members of a role
    /// that would change and are held, where none of it has the config already. The way back is not held up.
    ///
    /// # Errors
    ///
    /// Who is held.
    pub fn check_pins(&self, held: impl Fn(&Role) -> u64) -> Result<(), HeldByPins> {
        if self.direction == Direction::Back {
            return Ok(());
        }
        let idle = self.roles.iter().filter(|role| role.wave_ends.is_empty());
        let held: Vec<(&Role, u64)> = idle.map(|role| (role, held(role))).collect();
        let all: u64 = held.iter().map(|(_, agents)| agents).sum();
        if all > 0 && held.len() == self.roles.len() {
            return Err(HeldByPins::Everybody(all));
        }
        for (role, agents) in held.into_iter().filter(|(_, agents)| *agents > 0) {
            let goes = self
                .roles
                .iter()
                .filter(|other| !other.wave_ends.is_empty());
            let mut relies =
                goes.filter(|other| self.reach(other, self.direction, |_| true).contains(&role));
            if let Some(relies) = relies.next() {
                return Err(HeldByPins::Role {
                    role: role.name.clone(),
                    agents,
                    relies: relies.name.clone(),
                });
            }
        }
        Ok(())
    }
}
