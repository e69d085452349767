//! What the controller counts between two writes, and how often it writes that down.

use std::collections::BTreeMap;
use std::time::Duration;

use fleet::rollout::{Clock, Forgiven, Plan, Rollout};
use proto::store;

use super::churn::Churn;
use partition::control::forgive;
use partition::runtime::Instant;

/// Soak and patience that a crash of the controller may lose.
const KEEP: Duration = Duration::from_secs(5);

/// What it may lose of the time that a wave has been open, where nothing else is counted: a rollout may wait for days.
const KEEP_CLOCKS: Duration = Duration::from_secs(60);

/// Of one rollout.
pub struct Memory {
    /// The last pass over its departures.
    pub churn: Churn,
    looked: Instant,
    kept: Instant,
    /// Of the document it belongs to.
    version: u64,
    /// What that document says of it; another word, as of who resumes, makes it void.
    counted: Counted,
    /// What is being written, and may be stored or not.
    attempted: Option<Counted>,
    soaked_ms: BTreeMap<String, u64>,
    clocks: BTreeMap<String, Clock>,
    forgiven: BTreeMap<String, Vec<Forgiven>>,
    inconclusive_ms: u64,
}

/// Where a stored rollout stands, and what was counted of that when it was written.
#[derive(PartialEq)]
struct Counted {
    state: i32,
    roles: Vec<store::RoleProgress>,
    inconclusive_ms: u64,
}

// === impl Memory ===

impl Memory {
    /// Of a rollout that this controller has not looked at yet.
    pub fn of(stored: &store::Rollout, version: u64, now: Instant) -> Self {
        let soaked_ms = stored
            .roles
            .iter()
            .map(|r| (r.role.clone(), r.soaked_ms))
            .collect();
        Memory {
            churn: Churn::default(),
            looked: now,
            kept: now,
            version,
            counted: Counted::of(stored),
            attempted: None,
            soaked_ms,
            clocks: BTreeMap::new(),
            forgiven: BTreeMap::new(),
            inconclusive_ms: stored.inconclusive_ms,
        }
    }

    /// Somebody may have written the rollout. Who has written something else, as an answer to a check, has not seen what was
    /// counted since: it is not forgotten for that.
    pub fn follow(&mut self, stored: &store::Rollout, version: u64, now: Instant) {
        if self.version == version {
            return;
        }
        let counted = Counted::of(stored);
        if self.counted == counted || self.attempted.as_ref() == Some(&counted) {
            self.version = version;
            self.counted = counted;
        } else {
            *self = Memory::of(stored, version, now);
        }
    }

    /// How long ago the last look was.
    pub fn looks(&mut self, now: Instant) -> Duration {
        now.duration_since(std::mem::replace(&mut self.looked, now))
    }

    /// Puts what was counted since the last write into the rollout.
    pub fn count_in(&self, rollout: &mut Rollout) {
        for role in &mut rollout.roles {
            if let Some(clock) = self.clocks.get(&role.name) {
                role.clock = *clock;
            }
            if let Some(soaked_ms) = self.soaked_ms.get(&role.name) {
                role.soaked_ms = *soaked_ms;
            }
            if let Some(forgiven) = self.forgiven.get(&role.name) {
                role.forgiven.clone_from(forgiven);
            }
        }
        rollout.inconclusive_ms = self.inconclusive_ms;
    }

    /// Remembers what a plan has counted.
    pub fn learn(&mut self, plan: &Plan) {
        self.soaked_ms.extend(plan.soaked_ms.clone());
        self.clocks.extend(plan.clocks.clone());
        self.forgiven.extend(plan.forgiven.clone());
        self.inconclusive_ms = plan.inconclusive_ms;
    }

    /// This is being written, and may be stored without an answer.
    pub fn writes(&mut self, kept: &store::Rollout, now: Instant) {
        self.kept = now;
        self.attempted = Some(Counted::of(kept));
    }

    /// It is stored, as this version.
    pub fn wrote(&mut self, kept: &store::Rollout, version: u64) {
        self.version = version;
        self.counted = Counted::of(kept);
    }

    /// The rollout with what was counted since it was written last, so that whoever controls it next goes on from there:
    /// soak, patience, clocks. None: nothing was, or it is not time yet.
    pub fn to_keep(&self, stored: &store::Rollout, now: Instant) -> Option<store::Rollout> {
        let mut kept = stored.clone();
        self.write_to(&mut kept);
        let mut roles = kept.roles.iter().zip(&stored.roles);
        let decides = kept.inconclusive_ms != stored.inconclusive_ms
            || roles.any(|(now, before)| {
                now.soaked_ms != before.soaked_ms || forgiven(now) != forgiven(before)
            });
        // Who recovers is forgiven no more: whoever fails next must not be, whoever controls then.
        let forgives_less = kept.roles.iter().zip(&stored.roles).any(|(now, before)| {
            let (now, before) = (forgiven(now), forgiven(before));
            let mut kinds = now.into_iter().zip(before);
            kinds.any(|(now, before)| now.iter().zip(before).any(|(now, before)| now < before))
        });
        let every = match (forgives_less, decides) {
            (true, _) => Duration::ZERO,
            (false, true) => KEEP,
            (false, false) => KEEP_CLOCKS,
        };
        (now.duration_since(self.kept) >= every && kept != *stored).then_some(kept)
    }

    /// Puts what was counted into the document.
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

/// By wave, what a person has resumed in spite of: failures, those that spread, restart loops, drifted members.
fn forgiven(role: &store::RoleProgress) -> [&[u64]; 4] {
    [
        &role.forgiven,
        &role.forgiven_spreading,
        &role.forgiven_loops,
        &role.forgiven_drifted,
    ]
}

impl Counted {
    fn of(stored: &store::Rollout) -> Self {
        Counted {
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

    fn failed(failures: u64) -> Forgiven {
        Forgiven {
            failures,
            ..Forgiven::default()
        }
    }

    #[test]
    fn whoever_controls_a_rollout_next_goes_on_with_its_patience_and_its_deadline() {
        let stored = stored();
        let now = Instant::now();
        let mut memory = Memory::of(&stored, 1, now);
        let kept_by = |memory: &Memory, ago| memory.to_keep(&stored, now + ago);
        assert_eq!(kept_by(&memory, KEEP_CLOCKS), None, "nothing was counted");
        // The soak stands still, as it does without evidence.
        memory.inconclusive_ms = 840_000;
        let clock = Clock {
            open_ms: 3_000_000,
            quiet_ms: 500,
            outcomes: 3,
        };
        memory.clocks.insert("agent".into(), clock);
        assert_eq!(kept_by(&memory, KEEP / 2), None, "it is not time yet");
        memory.forgiven.insert("agent".into(), vec![failed(1)]);
        let kept = kept_by(&memory, KEEP).expect("it is kept");
        let next = Memory::of(&kept, 2, now);
        assert_eq!(next.inconclusive_ms, 840_000);
        assert_eq!(
            (kept.roles[0].open_ms, kept.roles[0].quiet_ms),
            (3_000_000, 500)
        );
        assert_eq!(kept.roles[0].forgiven, [1]);
        assert_eq!(memory.to_keep(&kept, now + KEEP_CLOCKS), None);
        // Who recovers is forgiven no more, at once.
        memory.forgiven.insert("agent".into(), vec![failed(0)]);
        assert!(memory.to_keep(&kept, now).is_some());
        memory.forgiven.insert("agent".into(), vec![failed(1)]);
        // In a freeze of days the clocks alone go on.
        let open_ms = clock.open_ms + 5_000;
        memory
            .clocks
            .insert("agent".into(), Clock { open_ms, ..clock });
        assert_eq!(memory.to_keep(&kept, now + KEEP), None);
        assert!(memory.to_keep(&kept, now + KEEP_CLOCKS).is_some());
    }

    #[test]
    fn who_writes_something_else_of_a_rollout_does_not_set_its_clocks_back() {
        let stored = stored();
        let now = Instant::now();
        let mut memory = Memory::of(&stored, 1, now);
        memory.inconclusive_ms = 840_000;
        let answered = store::Rollout {
            cause: "ben says pass".into(),
            ..stored.clone()
        };
        memory.follow(&answered, 2, now);
        assert_eq!((memory.version, memory.inconclusive_ms), (2, 840_000));
        // What it has written itself may be stored without an answer.
        let kept = store::Rollout {
            inconclusive_ms: 840_000,
            ..answered.clone()
        };
        memory.attempted = Some(Counted::of(&kept));
        memory.follow(&answered, 3, now);
        memory.follow(&kept, 4, now);
        assert_eq!((memory.version, memory.inconclusive_ms), (4, 840_000));
        let resumed = store::Rollout {
            state: RolloutState::Halted.into(),
            ..stored
        };
        memory.follow(&resumed, 5, now);
        assert_eq!((memory.version, memory.inconclusive_ms), (5, 0));
    }
}
