//! A chosen canary goes first: if the plan's first wave has a selector or zone, every other wave waits until it has
//! passed in all roles.
//!
//! Role order takes priority. A role that must finish before some of the canary can start is updated in full first.

use super::{Observed, Role, Rollout, Verdict};
use crate::bucket::Bucket;
use crate::reasons::Waiting;

/// How far the canary is in one role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    Pending,
    /// It lacks only its promotion.
    Tested,
    Passed,
}

impl Rollout {
    /// Whether this wave of the role is part of a chosen canary.
    pub(super) fn is_canary(&self, role: &Role, wave: u32) -> bool {
        let first = self.plan.waves.first();
        first.is_some_and(|it| it.selector.is_some() || it.zone.is_some())
            && !role.wave_ends.is_empty()
            && role.plan_wave(wave as usize) == 0
    }

    /// By role, the number of agents outside a chosen canary that role order updates before some of it.
    pub fn before_canary(&self) -> Vec<(&str, u64)> {
        let roles = self.in_order().into_iter();
        let first = roles.filter(|role| self.precedes_canary(role));
        first
            .map(|role| (role.name.as_str(), self.outside_canary(role)))
            .collect()
    }

    /// The other roles whose canary must pass before this role updates agents outside it. A role that precedes some of
    /// the canary waits only for the parts that no role precedes, so two such roles never wait for each other.
    pub(super) fn awaited_canaries(&self, role: &Role) -> Vec<&Role> {
        let precedes = self.precedes_canary(role);
        let others = self.canaries().filter(|other| other.name != role.name);
        others
            .filter(|other| !precedes || self.prerequisites(other).is_empty())
            .collect()
    }

    /// Orders waves for display: the canary, then roles that precede the rest of it with that rest, then all others.
    pub(super) fn canary_phase(&self, role: &Role, wave: u32) -> u8 {
        match self.is_canary(role, wave) {
            true if self.prerequisites(role).is_empty() => 0,
            false if !self.precedes_canary(role) => 2,
            _ => 1,
        }
    }

    pub(super) fn canary_progress(&self, role: &Role, observed: &Observed) -> Progress {
        if role.done || role.open_waves > 1 {
            return Progress::Passed;
        }
        let counts = observed.waves(&role.name).first();
        let has_soaked = role.soaked_ms >= self.soak_ms(role, 0, observed)
            || counts.is_none_or(|it| it.members() == it.of(Bucket::Unchanged));
        let churn = observed.churn.get(&(role.name.clone(), 0));
        if role.open_waves == 0 || !has_soaked || churn.is_some_and(|it| it.unconfirmed) {
            return Progress::Pending;
        }
        match self.judge(role, 0, observed) {
            Verdict::Pass => Progress::Passed,
            Verdict::Inconclusive(Waiting::Promotion) => Progress::Tested,
            _ => Progress::Pending,
        }
    }

    fn canaries(&self) -> impl Iterator<Item = &Role> {
        self.roles.iter().filter(|role| self.is_canary(role, 0))
    }

    fn precedes_canary(&self, role: &Role) -> bool {
        let mut first = self.canaries().flat_map(|it| self.prerequisites(it));
        first.any(|it| it.name == role.name)
    }

    /// The roles whose agents outside the canary are updated before this role starts. Interleaving has none.
    fn prerequisites(&self, role: &Role) -> Vec<&Role> {
        let mut before = self.predecessors(role, self.direction, |_| true);
        before.retain(|it| !self.plan.interleave && self.outside_canary(it) > 0);
        before
    }

    fn outside_canary(&self, role: &Role) -> u64 {
        let all = role.wave_ends.last().copied().unwrap_or(0);
        match self.is_canary(role, 0) {
            true => all.saturating_sub(role.wave_size(0)),
            false => all,
        }
    }
}
