//! Rolls back exactly the members that were offered the revision, with the roles in reverse order.

use super::plan::{Plan, Step};
use super::{Observed, Role, Rollout};
use crate::bucket::{Bucket, Counts};
use crate::desired_state::Scope;
use crate::reasons::{Cause, Located, Waiting};

/// The members that a rollback covers, by status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RollbackCounts {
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
pub(super) fn plan_rollback(rollout: &Rollout, observed: &Observed) -> Plan {
    let mut plan = Plan {
        inconclusive_ms: rollout.inconclusive_ms,
        ..Plan::default()
    };
    let Some(rollback) = &rollout.rollback else {
        return plan;
    };
    // Without fresh counts no role finishes. The first still starts, since the revision may be why a partition is down.
    let is_fresh = observed.is_fresh();
    if !is_fresh {
        plan.waiting.push(Waiting::StatusUnavailable.into());
    }
    let remaining =
        |role: &Role| RollbackCounts::of_roles([role], &rollback.scope, observed).in_flight;
    let is_covered = |role: &&Role| match &rollback.scope {
        Scope::All => true,
        Scope::Wave { role: of, .. } => role.name == *of,
    };
    for role in rollout.in_order().into_iter().rev().filter(is_covered) {
        let waiting = |reason| Located::role(&role.name, reason);
        if rollback.open_roles.contains(&role.name) {
            let agents = remaining(role);
            plan.waiting
                .extend((agents > 0).then(|| waiting(Waiting::Rollback { agents })));
            continue;
        }
        // A failed member counts as in flight only after its role's rollback has opened.
        let is_finished = |other: &Role| {
            is_fresh && rollback.open_roles.contains(&other.name) && remaining(other) == 0
        };
        let later = rollout.roles.iter().filter(is_covered).find(|other| {
            let before = rollout.before(other);
            before.iter().any(|before| before.name == role.name) && !is_finished(other)
        });
        match later {
            Some(other) => {
                let name = other.name.clone();
                plan.waiting.push(waiting(Waiting::EarlierRole { name }));
            }
            None => plan.steps.push(Step::OpenRollback {
                role: role.name.clone(),
            }),
        }
    }
    if is_fresh && plan.steps.is_empty() && rollout.roles.iter().all(|role| remaining(role) == 0) {
        plan.steps
            .push(Step::FinishRollback(RollbackCounts::of(rollout, observed)));
    }
    plan
}

// === impl Return ===

impl RollbackCounts {
    /// Zeros if there is no rollback.
    pub fn of(rollout: &Rollout, observed: &Observed) -> Self {
        let rollback = rollout.rollback.as_ref();
        rollback.map_or_else(RollbackCounts::default, |rollback| {
            RollbackCounts::of_roles(&rollout.roles, &rollback.scope, observed)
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
        RollbackCounts {
            returned,
            in_flight,
            failed,
            unreachable,
            exceptions,
            untouched,
        }
    }

    /// The reason recorded for a rollback that ends with these counts.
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
    /// Whether the rollback covers this wave.
    pub fn has(&self, role: &str, wave: usize) -> bool {
        match self {
            Scope::All => true,
            Scope::Wave { role: r, wave: w } => r == role && *w as usize == wave,
        }
    }
}
