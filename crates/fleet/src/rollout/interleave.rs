//! Orders the waves of interleaved roles, and checks that the order is safe.
//!
//! `interleave` is for fleets whose parts do not share gateways, and only the waves define those parts. A wave with a
//! zone or selector is a part with its own gateways, as is each group of a `groupBy`. The agents of any other wave may
//! use any gateway. A wave may therefore open only after every member of an earlier role in its part has been updated.

use super::{Role, Rollout, WaveSpec};

/// Why a rollout may not be interleaved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the plan interleaves roles, but wave {wave} of role {role} would go before {} of role {before} in its part of the fleet: give each wave a zone or selector that covers both its agents and their gateways, or remove `interleave`",
    primitives::wording::plural(*late, "member")
)]
pub struct OutOfOrder {
    /// The role that would start too early.
    pub role: String,
    /// Counted from 1.
    pub wave: u32,
    /// The role that must be updated first.
    pub before: String,
    /// How many members of `before` would be updated too late.
    pub late: u64,
}

impl Rollout {
    /// How many waves of `before` must pass before this wave of `role` opens in an interleaved rollout. Waves are
    /// compared by their index in the plan, since each role skips those that select none of its members.
    pub(super) fn waves_before(&self, role: &Role, wave: u32, before: &Role) -> usize {
        let latest = role.plan_wave(wave as usize);
        let is_earlier = |at: &usize| before.plan_wave(*at) <= latest;
        (0..before.wave_ends.len()).take_while(is_earlier).count()
    }

    /// Refuses an interleaved rollout in which an agent would be updated before the agents that it sends to.
    ///
    /// `late(before, from, spec, (role, wave))` counts the changing members of `before`, in its waves from `from` on,
    /// that are in the part of the fleet which `spec` selects for this wave of `role`. See [`crate::waves::takes`].
    ///
    /// # Errors
    ///
    /// The first wave that would open too early.
    pub fn check_interleaving(
        &self,
        late: impl Fn(&Role, usize, &WaveSpec, (&Role, u32)) -> u64,
    ) -> Result<(), OutOfOrder> {
        let roles = self.roles.iter().filter(|_| self.plan.interleave);
        for role in roles {
            let waves = u32::try_from(role.wave_ends.len()).unwrap_or(u32::MAX);
            for (wave, before) in
                (0..waves).flat_map(|w| self.before(role).into_iter().map(move |b| (w, b)))
            {
                let from = self.waves_before(role, wave, before);
                if from == before.wave_ends.len() {
                    continue;
                }
                let late = late(before, from, &self.wave(role, wave), (role, wave));
                if late > 0 {
                    return Err(OutOfOrder {
                        role: role.name.clone(),
                        wave: wave + 1,
                        before: before.name.clone(),
                        late,
                    });
                }
            }
        }
        Ok(())
    }
}

impl Role {
    /// This wave's index in the plan.
    pub(super) fn plan_wave(&self, wave: usize) -> usize {
        self.wave_specs.get(wave).map_or(wave, |at| *at as usize)
    }
}
