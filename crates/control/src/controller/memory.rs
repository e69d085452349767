//! A rollout's progress since it was last stored, and when to store it again.

use std::collections::BTreeMap;
use std::time::Duration;

use fleet::rollout::{AcceptedFailures, Clock, Plan, Rollout, Verdict};
use proto::store;

use super::churn::Churn;
use super::rest::Rest;
use partition::control::forgive;
use partition::runtime::Instant;

/// The soak time and inconclusive time that a failover may lose.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// The same for a wave's clocks if nothing else changes. It is longer because a rollout may wait for days.
const CLOCKS_SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// With many open rollouts, both intervals grow to stay within this rate.
const SAVES_PER_SECOND: u64 = 20;
/// A longer time between two passes counts as missing evidence.
const UNOBSERVED_MAX: Duration = Duration::from_secs(15);

/// The controller's in-memory state for one rollout.
pub struct Memory {
    /// The result of the last churn pass.
    pub churn: Churn,
    /// The gates' verdicts in the last pass.
    pub verdicts: Vec<Verdict>,
    /// Its last plan had a step, which may be waiting for a turn.
    pub has_step: bool,
    /// That step completes it.
    pub completes: bool,
    /// When it was first observed after its last step.
    pub since: Instant,
    /// When it last had its turn to be sampled.
    pub sampled: Option<Instant>,
    /// Set while its last plan only waits for soak time.
    pub rest: Option<Rest>,
    /// The time that the current pass adds to its clocks.
    pub elapsed_ms: u64,
    /// How long the process had run at the last pass.
    awake_ms: u64,
    /// The least time between two writes of its progress.
    save_interval: Duration,
    pub last_pass: Instant,
    last_write: Instant,
    /// The version of the rollout document that this state extends.
    version: u64,
    /// The progress in that document. If another writer changes it, as a resume does, this state is discarded.
    saved: Progress,
    /// The progress in the last proposal, whose outcome may be unknown.
    attempted: Option<Progress>,
    soaked_ms: BTreeMap<String, u64>,
    clocks: BTreeMap<String, Clock>,
    forgiven: BTreeMap<String, Vec<AcceptedFailures>>,
    inconclusive_ms: u64,
}

/// A rollout's state and progress as they are stored.
#[derive(PartialEq)]
struct Progress {
    state: i32,
    roles: Vec<store::RoleProgress>,
    inconclusive_ms: u64,
}

// === impl Memory ===

impl Memory {
    /// Starts from the stored progress.
    pub fn of(stored: &store::Rollout, version: u64, now: Instant) -> Self {
        let soaked_ms = stored
            .roles
            .iter()
            .map(|r| (r.role.clone(), r.soaked_ms))
            .collect();
        Memory {
            churn: Churn::default(),
            verdicts: vec![],
            has_step: true,
            completes: false,
            since: now,
            sampled: None,
            rest: None,
            elapsed_ms: 0,
            awake_ms: 0,
            save_interval: SAVE_INTERVAL,
            last_pass: now,
            last_write: now,
            version,
            saved: Progress::of(stored),
            attempted: None,
            soaked_ms,
            clocks: BTreeMap::new(),
            forgiven: BTreeMap::new(),
            inconclusive_ms: stored.inconclusive_ms,
        }
    }

    /// Follows a new version of the document. Unsaved progress survives a write that left the stored progress unchanged,
    /// such as the result of a manual approval.
    pub fn sync_with(&mut self, stored: &store::Rollout, version: u64, now: Instant) {
        if self.version == version {
            return;
        }
        let saved = Progress::of(stored);
        if self.saved == saved || self.attempted.as_ref() == Some(&saved) {
            self.version = version;
            self.saved = saved;
        } else {
            *self = Memory::of(stored, version, now);
        }
    }

    /// Measures the time since the previous pass, without stalls of the process. `open` is the number of open rollouts.
    pub fn start_pass(&mut self, rollout: &Rollout, now: Instant, awake_ms: u64, open: usize) {
        self.rest = None;
        let elapsed = now.duration_since(std::mem::replace(&mut self.last_pass, now));
        let awake =
            Duration::from_millis(awake_ms - std::mem::replace(&mut self.awake_ms, awake_ms));
        // A wave that was not soaking yet may have converged just now.
        let is_soaking = rollout
            .roles
            .iter()
            .all(|it| it.done || it.open_waves == 0 || it.soaked_ms > 0);
        self.elapsed_ms =
            partition::millis(elapsed.min(if is_soaking && awake <= UNOBSERVED_MAX {
                awake.max(super::STALL)
            } else {
                super::STALL
            }));
        self.save_interval = SAVE_INTERVAL.max(Duration::from_secs(open as u64 / SAVES_PER_SECOND));
    }

    /// Its rest, unless another writer has changed the document.
    pub fn rest_at(&self, version: u64) -> Option<Rest> {
        self.rest.filter(|_| self.version == version)
    }

    /// Overlays the unsaved progress on the rollout.
    pub fn apply_to(&self, rollout: &mut Rollout) {
        for role in &mut rollout.roles {
            if let Some(clock) = self.clocks.get(&role.name) {
                role.clock = *clock;
            }
            if let Some(soaked_ms) = self.soaked_ms.get(&role.name) {
                role.soaked_ms = *soaked_ms;
            }
            if let Some(forgiven) = self.forgiven.get(&role.name) {
                role.accepted.clone_from(forgiven);
            }
        }
        rollout.inconclusive_ms = self.inconclusive_ms;
    }

    /// Keeps the progress that a plan has calculated.
    pub fn record_plan(&mut self, plan: &Plan) {
        self.verdicts.clone_from(&plan.verdicts);
        self.soaked_ms.extend(plan.soaked_ms.clone());
        self.clocks.extend(plan.clocks.clone());
        self.forgiven.extend(plan.accepted.clone());
        self.inconclusive_ms = plan.inconclusive_ms;
    }

    /// Call it before proposing a checkpoint, which may be stored even if the proposal fails.
    pub fn begin_write(&mut self, updated: &store::Rollout, now: Instant) {
        self.last_write = now;
        self.attempted = Some(Progress::of(updated));
    }

    /// Call it once the checkpoint is committed as `version`.
    pub fn end_write(&mut self, updated: &store::Rollout, version: u64) {
        self.version = version;
        self.saved = Progress::of(updated);
    }

    /// The rollout with its unsaved progress, from which the next controller can continue. `None` if nothing has changed
    /// or no write is due yet.
    pub fn checkpoint(&self, stored: &store::Rollout, now: Instant) -> Option<store::Rollout> {
        let mut updated = stored.clone();
        self.write_to(&mut updated);
        let mut roles = updated.roles.iter().zip(&stored.roles);
        let affects_gates = updated.inconclusive_ms != stored.inconclusive_ms
            || roles.any(|(now, before)| {
                now.soaked_ms != before.soaked_ms || forgiven(now) != forgiven(before)
            });
        // When an accepted failure recovers, store that at once, or after a failover it would excuse the next failure.
        let forgives_less = updated
            .roles
            .iter()
            .zip(&stored.roles)
            .any(|(now, before)| {
                let (now, before) = (forgiven(now), forgiven(before));
                let mut kinds = now.into_iter().zip(before);
                kinds.any(|(now, before)| now.iter().zip(before).any(|(now, before)| now < before))
            });
        let interval = match (forgives_less, affects_gates) {
            (true, _) => Duration::ZERO,
            (false, true) => self.save_interval,
            (false, false) => self.save_interval.max(CLOCKS_SAVE_INTERVAL),
        };
        (now.duration_since(self.last_write) >= interval && updated != *stored).then_some(updated)
    }

    /// Copies the unsaved progress into the document.
    pub fn write_to(&self, stored: &mut store::Rollout) {
        for role in &mut stored.roles {
            role.soaked_ms = self
                .soaked_ms
                .get(&role.role)
                .copied()
                .unwrap_or(role.soaked_ms);
            if let Some(clock) = self.clocks.get(&role.role) {
                let Clock {
                    open_ms,
                    quiet_ms,
                    outcomes,
                } = *clock;
                (role.open_ms, role.quiet_ms, role.outcomes) = (open_ms, quiet_ms, outcomes);
            }
            if let Some(forgiven) = self.forgiven.get(&role.role) {
                forgive(role, forgiven);
            }
        }
        stored.inconclusive_ms = self.inconclusive_ms;
    }
}

/// What an operator has accepted by resuming, by wave: failures, spreading failures, restart loops and drifted members.
fn forgiven(role: &store::RoleProgress) -> [&[u64]; 4] {
    [
        &role.forgiven,
        &role.forgiven_spreading,
        &role.forgiven_loops,
        &role.forgiven_drifted,
    ]
}

impl Progress {
    fn of(stored: &store::Rollout) -> Self {
        Progress {
            state: stored.state,
            roles: stored.roles.clone(),
            inconclusive_ms: stored.inconclusive_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::store::RolloutState;

    use super::*;

    fn stored() -> store::Rollout {
        let role = store::RoleProgress {
            role: "agent".into(),
            open_waves: 1,
            ..store::RoleProgress::default()
        };
        store::Rollout {
            roles: vec![role],
            ..store::Rollout::default()
        }
    }

    fn failed(failures: u64) -> AcceptedFailures {
        AcceptedFailures {
            failures,
            ..AcceptedFailures::default()
        }
    }

    #[test]
    fn the_next_controller_continues_the_timeout_and_the_deadline() {
        let stored = stored();
        let now = Instant::now();
        let mut memory = Memory::of(&stored, 1, now);
        let checkpoint_after = |memory: &Memory, ago| memory.checkpoint(&stored, now + ago);
        assert_eq!(
            checkpoint_after(&memory, CLOCKS_SAVE_INTERVAL),
            None,
            "nothing was counted"
        );
        // The soak time does not advance, as when evidence is missing.
        memory.inconclusive_ms = 840_000;
        let clock = Clock {
            open_ms: 3_000_000,
            quiet_ms: 500,
            outcomes: 3,
        };
        memory.clocks.insert("agent".into(), clock);
        assert_eq!(
            checkpoint_after(&memory, SAVE_INTERVAL / 2),
            None,
            "it is not time yet"
        );
        memory.forgiven.insert("agent".into(), vec![failed(1)]);
        let updated = checkpoint_after(&memory, SAVE_INTERVAL).expect("it is kept");
        let next = Memory::of(&updated, 2, now);
        assert_eq!(next.inconclusive_ms, 840_000);
        assert_eq!(
            (updated.roles[0].open_ms, updated.roles[0].quiet_ms),
            (3_000_000, 500)
        );
        assert_eq!(updated.roles[0].forgiven, [1]);
        assert_eq!(
            memory.checkpoint(&updated, now + CLOCKS_SAVE_INTERVAL),
            None
        );
        // The recovery of an accepted failure is stored at once.
        memory.forgiven.insert("agent".into(), vec![failed(0)]);
        assert!(memory.checkpoint(&updated, now).is_some());
        memory.forgiven.insert("agent".into(), vec![failed(1)]);
        // During a long freeze only the clocks advance.
        let open_ms = clock.open_ms + 5_000;
        memory
            .clocks
            .insert("agent".into(), Clock { open_ms, ..clock });
        assert_eq!(memory.checkpoint(&updated, now + SAVE_INTERVAL), None);
        assert!(
            memory
                .checkpoint(&updated, now + CLOCKS_SAVE_INTERVAL)
                .is_some()
        );
    }

    #[test]
    fn an_unrelated_write_does_not_reset_unsaved_progress() {
        let stored = stored();
        let now = Instant::now();
        let mut memory = Memory::of(&stored, 1, now);
        memory.inconclusive_ms = 840_000;
        let answered = store::Rollout {
            cause: "ben says pass".into(),
            ..stored.clone()
        };
        memory.sync_with(&answered, 2, now);
        assert_eq!((memory.version, memory.inconclusive_ms), (2, 840_000));
        // The controller's own write may be stored even though its proposal failed.
        let updated = store::Rollout {
            inconclusive_ms: 840_000,
            ..answered.clone()
        };
        memory.attempted = Some(Progress::of(&updated));
        memory.sync_with(&answered, 3, now);
        memory.sync_with(&updated, 4, now);
        assert_eq!((memory.version, memory.inconclusive_ms), (4, 840_000));
        let resumed = store::Rollout {
            state: RolloutState::Halted.into(),
            ..stored
        };
        memory.sync_with(&resumed, 5, now);
        assert_eq!((memory.version, memory.inconclusive_ms), (5, 0));
    }
}
