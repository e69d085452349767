//! Rolls back exactly the members that were offered the revision, with the roles in reverse order.

use super::plan::{Plan, Step};
use super::{Observed, Role, Rollout};
use crate::bucket::{Bucket, Counts};
use crate::desired_state::Scope;
use crate::reasons::{Cause, Located, Waiting};

/// The members that a rollback covers, by status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Return {
    /// Confirmed to run their previous config.
    pub returned: u64,
    pub in_flight: u64,
    /// The rollback does not wait for these.
    pub failed: u64,
    /// They are rolled back when they reconnect.
    pub unreachable: u64,
    /// Left, deleted and the like.
    pub exceptions: u64,
    /// Never offered the revision.
    pub untouched: u64,
}

/// A role is rolled back once every role after it has been.
pub(super) fn go_back(rollout: &Rollout, observed: &Observed) -> Plan {
    let mut plan = Plan {
        inconclusive_ms: rollout.inconclusive_ms,
        ..Plan::default()
    };
    let Some(back) = &rollout.roll_back else {
        return plan;
    };
    // Without fresh counts no role finishes. The first still starts, since the revision may be why a partition is down.
    let is_fresh = observed.is_fresh();
    if !is_fresh {
        plan.waiting.push(Waiting::StatusUnavailable.into());
    }
    let left = |role: &Role| Return::of_roles([role], &back.scope, observed).in_flight;
    let goes = |role: &&Role| match &back.scope {
        Scope::All => true,
        Scope::Wave { role: of, .. } => role.name == *of,
    };
    for role in rollout.in_order().into_iter().rev().filter(goes) {
        let waiting = |reason| Located::role(&role.name, reason);
        if back.open_roles.contains(&role.name) {
            let agents = left(role);
            plan.waiting
                .extend((agents > 0).then(|| waiting(Waiting::Rollback { agents })));
            continue;
        }
        // A failed member counts as in flight only after its role's rollback has opened.
        let is_back =
            |other: &Role| is_fresh && back.open_roles.contains(&other.name) && left(other) == 0;
        let later = rollout.roles.iter().filter(goes).find(|other| {
            let before = rollout.before(other);
            before.iter().any(|before| before.name == role.name) && !is_back(other)
        });
        match later {
            Some(other) => {
                let name = other.name.clone();
                plan.waiting.push(waiting(Waiting::EarlierRole { name }));
            }
            None => plan.steps.push(Step::OpenRollBack {
                role: role.name.clone(),
            }),
        }
    }
    if is_fresh && plan.steps.is_empty() && rollout.roles.iter().all(|role| left(role) == 0) {
        plan.steps
            .push(Step::FinishRollBack(Return::of(rollout, observed)));
    }
    plan
}

// === impl Return ===

impl Return {
    /// Zeros if there is no rollback.
    pub fn of(rollout: &Rollout, observed: &Observed) -> Self {
        let back = rollout.roll_back.as_ref();
        back.map_or_else(Return::default, |back| {
            Return::of_roles(&rollout.roles, &back.scope, observed)
        })
    }

    fn of_roles<'a>(
        roles: impl IntoIterator<Item = &'a Role>,
        scope: &Scope,
        observed: &Observed,
    ) -> Self {
        let mut counts = Counts::default();
        for role in roles {
            let waves = observed.waves(&role.name).iter().enumerate();
            let covered = waves.filter(|(wave, _)| scope.has(&role.name, *wave));
            covered.for_each(|(_, wave)| counts.merge(wave));
        }
        let in_flight = [
            Bucket::PendingPickup,
            Bucket::Applying,
            Bucket::Soaking,
            Bucket::Converged,
        ];
        let in_flight = in_flight.iter().map(|bucket| counts.of(*bucket)).sum();
        let (returned, failed) = (counts.of(Bucket::Returned), counts.failures());
        let unreachable = counts.of(Bucket::NotReached);
        let untouched = counts.of(Bucket::Waiting) + counts.of(Bucket::Unchanged);
        let exceptions = counts.members() - returned - in_flight - failed - unreachable - untouched;
        Return {
            returned,
            in_flight,
            failed,
            unreachable,
            exceptions,
            untouched,
        }
    }

    /// What a rollback that ends with these counts reports.
    pub fn cause(&self) -> Cause {
        Cause::RollbackFinished {
            agents: self.returned,
            unreachable: self.unreachable,
            failed: self.failed,
        }
    }
}

// === impl Scope ===

impl Scope {
    /// Is this wave of this role part of it?
    pub fn has(&self, role: &str, wave: usize) -> bool {
        match self {
            Scope::All => true,
            Scope::Wave { role: r, wave: w } => r == role && *w as usize == wave,
        }
    }
}
